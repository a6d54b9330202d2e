//! Compares clusters with a journal with one that has none, with the disk, and with peers that
//! write to it. All of them use the temporary directory.

use super::choice::{Choice, peer};
use super::disk::Disk;
use super::engine::{Idle, Load, Pace};
use super::latency::{self, Case, RatesArgs};
use super::nats::{Nats, Storage};
use super::ours::Shape;
use super::redis::{Fsync, Redis};
use super::system::System;
use super::throughput::{self, TicksArgs};
use crate::compare::Settings;
use crate::failure::Result;
use crate::machine;
use clap::Args;
use std::time::Duration;
use zepto_client::Durability;

const NODES: usize = 3;
const COPIES: u8 = 2;
/// Parts of the names of the systems that wait for the disk before they acknowledge.
const SYNCING: [&str; 3] = ["journal synced", "appendfsync always", "the disk"];

/// Compare throughput and latency with a journal with the disk, Redis Streams and NATS JetStream
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
TMPDIR chooses the disk. Peers must be installed; missing ones are left out:
  apt-get install -y --no-install-recommends fio redis-server nats-server")]
pub struct JournalArgs {
    #[command(flatten)]
    most: TicksArgs,
    /// Maximum seconds of sending in a measurement
    #[arg(long, value_name = "S", default_value = "2", value_parser = machine::seconds)]
    seconds: Duration,
    /// Measure only the latency
    #[arg(long)]
    latency: bool,
    #[command(flatten)]
    paces: RatesArgs,
    #[command(flatten)]
    choice: Choice,
}

/// Runs the comparisons and prints them.
pub fn run(settings: Settings, args: &JournalArgs) -> Result<()> {
    machine::pin_to_two_cores();
    let pace = |&rate| Case::Paced(Pace { rate, lasts: args.seconds, idle: Idle::Blocks });
    let cases: Vec<Case> = args.paces.rates.iter().map(pace).collect();
    let ticks = (2 * args.most.ticks).max(cases.iter().map(|case| case.ticks()).sum());
    let load = Load { ticks: args.most.ticks, within: args.seconds };
    if !args.latency {
        throughput::compare(settings, load, systems(&args.choice, ticks)?)?;
    }
    let (syncing, others): (Vec<_>, Vec<_>) = systems(&args.choice, ticks)?
        .into_iter()
        .partition(|system| SYNCING.iter().any(|part| system.name().contains(part)));
    for (systems, divisor) in [(others, "Redis"), (syncing, "the disk")] {
        if !systems.is_empty() {
            latency::compare(settings, &systems, &cases, divisor)?;
        }
    }
    Ok(())
}

fn systems(choice: &Choice, ticks: u64) -> Result<Vec<Box<dyn System>>> {
    let levels = [None, Some(Durability::Replicated), Some(Durability::Synced)];
    let shapes = levels.map(|journal| Shape { journal, ..Shape::of(NODES, COPIES) });
    let mut systems = choice.ours(&shapes, ticks)?;
    if let Some(program) = peer("fio") {
        systems.push(Box::new(Disk { program, copies: COPIES }));
    }
    if let Some(program) = peer("redis-server") {
        systems.push(Box::new(Redis { program: program.clone(), fsync: Some(Fsync::EverySecond) }));
        systems.push(Box::new(Redis { program, fsync: Some(Fsync::Always) }));
    }
    if let Some(program) = peer("nats-server") {
        systems.push(Box::new(Nats { program, storage: Storage::File }));
    }
    choice.select(systems, &[""])
}
