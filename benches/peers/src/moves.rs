//! Moves partitions under load, and measures what producers notice.
//!
//! Three nodes become four, and then three again, while a producer sends ticks at a fixed rate.
//! Nine of ten ticks go to partitions that move. Each acknowledged tick gives a latency. They are
//! compared with those of partitions that stay, in the same phase. The longest latency of a
//! partition that moves includes the time in which it takes no ticks.
//!
//! With `--copies`, all three nodes stay, and every partition gets a third copy and loses it again.

use crate::compare::Settings;
use crate::failure::{Context as _, Failure, Result, check_interrupted, fail};
use crate::histogram::Histogram;
use crate::nodes::{self, ANSWER_WITHIN, Nodes, Setup, describe, is_fair};
use crate::server::wait_until;
use crate::{machine, server};
use clap::Args;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use zepto_client::message::Operation;
use zepto_client::{ProducerOptions, TickProducer};
use zepto_cluster::forecast::Forecast;
use zepto_cluster::topology::{Assignment, Command, Placement, Topology};
use zepto_core::{Incarnation, Kind, PartitionId, Tick, slot};

const MEMORY: u64 = 4 << 30;
/// Symbols, so that nearly every partition has some.
const SYMBOLS: u32 = 4096;
/// Pause of the producer between two looks at the clock.
const PAUSE: Duration = Duration::from_micros(100);
/// Time for all moves.
const MOVED_WITHIN: Duration = Duration::from_secs(300);
/// Time before and after the moves.
const STEADY: Duration = Duration::from_secs(3);

/// Move partitions under load, and measure the latency of acknowledgements
#[derive(Args, Clone, Debug)]
pub struct MovesArgs {
    /// Ticks per second
    #[arg(long, value_name = "N", default_value_t = 1_000_000)]
    rate: u64,
    /// Bytes per second that each node may send to balance the cluster; 0 without a limit
    #[arg(long, value_name = "N", default_value_t = 0)]
    limit: u64,
    /// Kill the leader of the control log in the middle of the moves
    #[arg(long)]
    kill: bool,
    /// Instead of moving partitions, raise the copies of all partitions from 2 to 3, and lower them
    /// again
    #[arg(long, conflicts_with_all = ["kill", "limit"])]
    copies: bool,
    /// Path of zepto-host; without it, a program beside this one is used, or built
    #[arg(long, value_name = "ZEPTO-HOST")]
    nodes: Option<PathBuf>,
}

/// Latencies of the partitions in each phase.
struct Latencies {
    phases: Vec<Vec<Histogram>>,
}

/// A change of the cluster under load.
#[derive(Clone, Copy, Debug)]
enum Change {
    Join,
    Drain,
    Copies(u8),
}

impl Change {
    /// The phases of a run: before the first change, and so on.
    fn phases(self) -> [&'static str; 2] {
        match self {
            Self::Join => ["before", "three nodes become four"],
            Self::Drain => ["between", "four become three"],
            Self::Copies(3..) => ["before", "two copies become three"],
            Self::Copies(_) => ["between", "three copies become two"],
        }
    }
}

/// Runs the moves, and prints the figures.
pub fn run(settings: Settings, args: &MovesArgs) -> Result<()> {
    machine::pin_to_two_cores();
    let program = nodes::program(args.nodes.as_deref())?;
    eprintln!("{}: {}", program.display(), server::version(&program));
    // A killed node is noticed sooner.
    let profile = if args.kill { "fast" } else { "default" };
    let setup = Setup::new(program, 2, profile, MEMORY);
    let mut nodes = Nodes::start(setup, 3)?;
    let client = nodes.client()?.clone();
    let (_, runtime) = nodes.with_runtime()?;
    if args.limit > 0 {
        let limit = Operation::LimitBalancing { bytes_per_s: args.limit };
        runtime.block_on(client.operate(limit, ANSWER_WITHIN)).doing("the limit")?;
    }
    let names: Vec<String> = (0..SYMBOLS).map(|number| format!("moving-{number}")).collect();
    let ids = runtime.block_on(client.intern(&names, ANSWER_WITHIN)).doing("the symbols")?;
    let moving = will_move(client.view().placement());
    let (hot, cold): (Vec<u32>, Vec<u32>) =
        ids.iter().partition(|id| moving.contains(&client.view().route(0, **id).partition));
    let partitions = client.view().partitions();
    let changes = if args.copies {
        [Change::Copies(3), Change::Copies(2)]
    } else {
        [Change::Join, Change::Drain]
    };
    let empty = vec![vec![Histogram::new(); partitions]; 2 * changes.len()];
    let latencies = Arc::new(Mutex::new(Latencies { phases: empty }));
    let phase = Arc::new(AtomicUsize::new(0));
    let stop = Arc::new(AtomicBool::new(false));
    let producer = client.producer(ProducerOptions::default());
    let load = Load { producer, hot, cold, rate: args.rate };
    let sending = {
        let latencies = latencies.clone();
        let phase = phase.clone();
        let stop = stop.clone();
        std::thread::spawn(move || send(load, &latencies, &phase, &stop))
    };
    std::thread::sleep(STEADY);
    let mut placements = vec![client.view().placement().clone()];
    let mut took = Vec::new();
    for (number, change) in changes.into_iter().enumerate() {
        phase.store(2 * number + 1, Ordering::Release);
        let begun = Instant::now();
        let operation = match change {
            Change::Join => None,
            Change::Drain => Some(Operation::Drain { node: "node-4".into() }),
            Change::Copies(copies) => Some(Operation::Copies { copies }),
        };
        match operation {
            Some(operation) => {
                let (_, runtime) = nodes.with_runtime()?;
                runtime.block_on(client.operate(operation, ANSWER_WITHIN)).doing("the change")?;
            }
            None => nodes.add()?,
        }
        let mut kills = args.kill && matches!(change, Change::Join);
        let waited = wait_until("the moves", MOVED_WITHIN, || {
            check_interrupted()?;
            // A report of all moves takes the nodes long, and would be measured, too.
            let is_filling = |assignment: &Assignment| assignment.filling().next().is_some();
            if !kills && client.view().placement().assignments.iter().any(is_filling) {
                return Ok(false);
            }
            let (_, runtime) = nodes.with_runtime()?;
            let jobs = runtime.block_on(client.jobs(false, ANSWER_WITHIN));
            let Ok(jobs) = jobs else { return Ok(false) };
            if kills && jobs.jobs.iter().any(|job| job.kind == "balance" && job.done > 0) {
                kills = false;
                nodes.kill_leader()?;
            }
            let view = client.view();
            if let Change::Copies(copies) = change {
                let has_copies = |assignment: &Assignment| {
                    assignment.in_sync().count() == usize::from(copies)
                        && assignment.filling().next().is_none()
                };
                return Ok(view.placement().assignments.iter().all(has_copies));
            }
            let owners = view.placement().members.iter().map(|member| member.id);
            let owners = owners.filter(|node| view.placement().owned_by(*node).count() > 0);
            let owners = owners.count();
            if kills && owners == 4 && jobs.jobs.is_empty() && is_fair(view.placement()) {
                return fail("the moves ended before the leader was killed; try again");
            }
            let wanted = 3 + usize::from(matches!(change, Change::Join)) - usize::from(args.kill);
            let is_done = owners == wanted && is_fair(view.placement());
            Ok(jobs.jobs.is_empty() && is_done)
        });
        waited.map_err(|Failure(why)| {
            Failure(format!("{why} ({})", describe(client.view().placement())))
        })?;
        took.push(begun.elapsed().as_secs_f64());
        placements.push(client.view().placement().clone());
        phase.store(2 * number + 2, Ordering::Release);
        std::thread::sleep(STEADY);
    }
    let frozen = frozen_ms(&nodes)?;
    stop.store(true, Ordering::Release);
    let Ok((sent, refused, lost)) = sending.join() else { return fail("the producer panicked") };
    let latencies = latencies.lock().unwrap_or_else(PoisonError::into_inner);
    if !settings.json {
        println!("{sent} ticks sent, {refused} refused, {lost} not acknowledged; µs:");
    }
    for (number, (pair, took)) in placements.windows(2).zip(took).enumerate() {
        let [before, during] = changes[number].phases();
        print(settings, before, &latencies.phases[2 * number], pair, 0.0);
        print(settings, during, &latencies.phases[2 * number + 1], pair, took);
    }
    if settings.json {
        println!("{}", json!({ "moves": "frozen", "p50_ms": frozen.0, "p99_ms": frozen.1 }))
    } else {
        println!("no ticks taken: p50 <= {} ms, p99 <= {} ms", frozen.0, frozen.1)
    }
    Ok(())
}

/// Percentiles of the times in which partitions took no ticks: the median and the 99th.
fn frozen_ms(nodes: &Nodes) -> Result<(f64, f64)> {
    let samples = nodes.samples("zepto_owner_change_seconds_bucket")?;
    let mut buckets = BTreeMap::new();
    for (name, count) in samples {
        let bound = name.split('"').nth(1).and_then(|bound| bound.parse::<f64>().ok());
        let bound = bound.filter(|bound| bound.is_finite()).unwrap_or(f64::MAX / 1e3);
        // Times are positive, so the bits have the same order.
        *buckets.entry(bound.to_bits()).or_insert(0.0) += count;
    }
    let all = buckets.values().copied().fold(0.0, f64::max);
    let percentile = |part: f64| {
        let found = buckets.iter().find(|(_, count)| **count >= all * part);
        found.map_or(0.0, |(bound, _)| f64::from_bits(*bound) * 1e3)
    };
    Ok((percentile(0.5), percentile(0.99)))
}

/// Partitions that will get another owner when one more node joins.
fn will_move(placement: &Placement) -> BTreeSet<PartitionId> {
    let mut topology = Topology { placement: placement.clone(), ..Topology::empty() };
    let incarnation = Incarnation(1);
    let join = Command::Join {
        name: "node-4".into(),
        incarnation,
        address: "h:1".into(),
        shards: 1,
        weight: 100,
        zone: String::new(),
    };
    topology.apply(placement.index + 1, 0, &join);
    if let Some(node) = topology.placement.member_named("node-4").map(|member| member.id) {
        topology.apply(placement.index + 2, 0, &Command::Activate { node, incarnation });
    }
    Forecast::of(topology.placement).owners().map(|transfer| transfer.partition).collect()
}

struct Load {
    producer: TickProducer,
    hot: Vec<u32>,
    cold: Vec<u32>,
    rate: u64,
}

/// Sends ticks at the fixed rate until it is told to stop. Returns the ticks sent, refused and
/// lost.
fn send(
    load: Load,
    latencies: &Arc<Mutex<Latencies>>,
    phase: &Arc<AtomicUsize>,
    stop: &AtomicBool,
) -> (u64, u64, u64) {
    let Load { mut producer, hot, cold, rate } = load;
    let origin = Instant::now();
    let bits = producer.view().placement().bits;
    let of_observer = latencies.clone();
    let phase = phase.clone();
    producer.observe(Box::new(move |tick| {
        let (table, symbol) = slot::series_of(tick);
        let partition = zepto_core::hash::partition_of(table, symbol, bits);
        let latency =
            (origin.elapsed().as_nanos() as u64).saturating_sub(slot::tick_of(tick).event_time_ns);
        let mut latencies = of_observer.lock().unwrap_or_else(PoisonError::into_inner);
        latencies.phases[phase.load(Ordering::Relaxed).min(3)][partition.0 as usize].add(latency);
    }));
    let mut sent = 0u64;
    while !stop.load(Ordering::Acquire) {
        let due = (origin.elapsed().as_secs_f64() * rate as f64) as u64;
        while sent < due {
            let from = if sent.is_multiple_of(10) { &cold } else { &hot };
            let tick = Tick {
                event_time_ns: origin.elapsed().as_nanos() as u64,
                symbol: from[(sent.wrapping_mul(0x9E37_79B9) % from.len() as u64) as usize],
                kind: Kind::TRADE,
                price: 1,
                size: 1,
                ..Tick::default()
            };
            if producer.ingest(&tick).is_err() {
                break;
            }
            sent += 1;
        }
        producer.poll();
        // Leaves the processor to the nodes.
        std::thread::sleep(PAUSE);
    }
    let account = producer.flush(Duration::from_secs(30));
    (sent, account.refused_total(), sent - account.settled - account.refused_total())
}

fn print(settings: Settings, phase: &str, all: &[Histogram], pair: &[Placement], took: f64) {
    let moved = |partition: usize| {
        let [before, after] = [0, 1].map(|step| pair[step].assignments[partition]);
        before.owner() != after.owner() || before.in_sync().count() != after.in_sync().count()
    };
    let sum = |is_moved: bool| {
        let mut sum = Histogram::new();
        let mine = all.iter().enumerate().filter(|(partition, _)| moved(*partition) == is_moved);
        mine.for_each(|(_, histogram)| sum.merge(histogram));
        sum
    };
    let moving = sum(true);
    let staying = sum(false);
    let mut pauses: Vec<u64> = all
        .iter()
        .enumerate()
        .filter(|(partition, histogram)| moved(*partition) && histogram.longest_ns > 0)
        .map(|(_, histogram)| histogram.longest_ns / 1000)
        .collect();
    pauses.sort_unstable();
    let pause = |part: usize| pauses.get(pauses.len() * part / 100).copied().unwrap_or_default();
    let all_move = staying.longest_ns == 0;
    let ratio = moving.percentile(0.99) / staying.percentile(0.99);
    if settings.json {
        let of = |histogram: &Histogram| {
            let p50 = histogram.percentile(0.5);
            let p99 = histogram.percentile(0.99);
            json!({ "p50_us": p50, "p99_us": p99 })
        };
        println!(
            "{}",
            json!({ "moves": phase, "partitions": pauses.len(), "seconds": took,
                "moving": of(&moving), "staying": (!all_move).then(|| of(&staying)),
                "ratio_p99": (!all_move).then_some(ratio),
                "longest_us": { "p50": pause(50), "p99": pause(99) } })
        );
        return;
    }
    println!("{phase}: {} partitions in {took:.1} s", pauses.len());
    let both = [("moving", &moving), ("staying", &staying)];
    for (what, histogram) in both.into_iter().filter(|(_, histogram)| histogram.longest_ns > 0) {
        let p50 = histogram.percentile(0.5);
        let p99 = histogram.percentile(0.99);
        println!("  partitions that are {what:<8} p50 {p50:>10.1}  p99 {p99:>10.1}");
    }
    if !all_move {
        println!("  ratio of p99 {ratio:.2}");
    }
    println!("  longest latency of a moving partition: p50 {}, p99 {}", pause(50), pause(99));
}
