//! Compares the throughput of clusters. First, the best batch or window of every peer is found.

use super::choice::Choice;
use super::engine::Load;
use super::ours::Shape;
use super::report;
use super::system::{Role, System};
use crate::compare::Settings;
use crate::failure::{Failure, Result, check_interrupted, fail};
use crate::machine::{self, Disturbance};
use clap::Args;
use std::time::Duration;

/// Number of producers of the second measurement.
pub const MANY: usize = 8;
/// Longest measurement while the settings are tuned.
const TUNE_WITHIN: Duration = Duration::from_secs(2);

/// Compare the throughput of a cluster with Redis Streams and NATS JetStream
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Peers must be installed; missing ones are left out:
  apt-get install -y --no-install-recommends redis-server nats-server")]
pub struct ClusterArgs {
    #[command(flatten)]
    most: TicksArgs,
    /// Maximum seconds of sending in a measurement
    #[arg(long, value_name = "S", default_value = "5", value_parser = machine::seconds)]
    seconds: Duration,
    /// Numbers of copies that zepto is measured with
    #[arg(
        long,
        value_name = "N",
        value_delimiter = ',',
        default_values_t = [1, 2],
        value_parser = clap::value_parser!(u8).range(1..=3)
    )]
    copies: Vec<u8>,
    #[command(flatten)]
    choice: Choice,
}

/// How much a measurement of throughput sends.
#[derive(Args, Clone, Debug)]
pub struct TicksArgs {
    /// Maximum number of ticks in a measurement of throughput
    #[arg(
        long,
        value_name = "N",
        default_value_t = 10_000_000,
        value_parser = clap::value_parser!(u64).range(1000..=100_000_000)
    )]
    pub ticks: u64,
}

/// A system, its best settings, and its figures.
pub struct Contender {
    /// What is measured.
    pub system: Box<dyn System>,
    /// The best batch or window for one producer, and for many.
    pub knobs: [usize; 2],
    /// Ticks per second in each round, with one producer and with many.
    pub per_second: [Vec<f64>; 2],
}

/// Runs the comparison and prints it. Fails afterwards if a zepto cluster could not be measured.
pub fn run(settings: Settings, args: &ClusterArgs) -> Result<()> {
    machine::pin_to_two_cores();
    let mut shapes = Vec::new();
    for &copies in &args.copies {
        shapes.extend((copies == 1).then_some(Shape { shards: Some(2), ..Shape::of(1, 1) }));
        shapes.extend((copies.into()..=3).map(|nodes| Shape::of(nodes, copies)));
    }
    let systems = args.choice.systems(&shapes, 2 * args.most.ticks, &[""])?;
    compare(settings, Load { ticks: args.most.ticks, within: args.seconds }, systems)
}

/// Measures these systems alternately, and prints the figures. Fails as [`run`] does.
pub fn compare(settings: Settings, load: Load, systems: Vec<Box<dyn System>>) -> Result<()> {
    let contender = |system| Contender { system, knobs: [0; 2], per_second: Default::default() };
    let mut ready: Vec<Contender> = systems.into_iter().map(contender).collect();
    let mut disturbance = Disturbance::default();
    let mut is_ours_left_out = false;
    for round in 1..=settings.rounds {
        for mut contender in std::mem::take(&mut ready) {
            let name = contender.system.name();
            eprintln!("round {round} of {}: {name}", settings.rounds);
            disturbance.look();
            let tuned = if round == 1 { contender.tune(load) } else { Ok(()) };
            let done = tuned.and_then(|()| contender.measure(load));
            check_interrupted()?;
            match done {
                Ok(()) => ready.push(contender),
                Err(Failure(why)) => {
                    is_ours_left_out |= contender.system.role() != Role::Peer;
                    report::print_left_out(settings, &name, &why);
                }
            }
        }
    }
    report::print(settings, load, &ready);
    disturbance.print(settings);
    if is_ours_left_out { fail("a cluster of zepto was left out") } else { Ok(()) }
}

impl Contender {
    /// Finds the best settings.
    fn tune(&mut self, load: Load) -> Result<()> {
        let Some((what, knobs)) = self.system.knob() else { return Ok(()) };
        let load = Load { within: load.within.min(TUNE_WITHIN), ..load };
        let mut best = [0.0; 2];
        for knob in knobs {
            let mut running = self.system.start(*knob)?;
            for (which, producers) in [1, MANY].into_iter().enumerate() {
                let per_second = running.flat_out(producers, load)?.per_second;
                eprintln!("  {what} {knob}, {producers} producers: {per_second:.0} ticks/s");
                if per_second > best[which] {
                    best[which] = per_second;
                    self.knobs[which] = *knob;
                }
            }
        }
        Ok(())
    }

    /// Measures one round.
    fn measure(&mut self, load: Load) -> Result<()> {
        for (which, producers) in [1, MANY].into_iter().enumerate() {
            let mut running = self.system.start(self.knobs[which])?;
            self.per_second[which].push(running.flat_out(producers, load)?.per_second);
        }
        Ok(())
    }
}
