//! Watches when partitions acknowledge ticks, with a symbol and a producer for each of them.
//!
//! Each partition has its own producer, because an account counts settled ticks but does not name
//! them. One thread runs all producers and offers each of them a tick from time to time. After a
//! mark, the watch records when each partition acknowledges a tick that was offered after the mark.

use crate::failure::{Context as _, Failure, Result, fail};
use crate::nodes::{ANSWER_WITHIN, Nodes};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use zepto_client::producer::IngestError;
use zepto_client::{ProducerOptions, TickProducer};
use zepto_core::{Kind, NodeId, PartitionId, Tick};

/// Number of names that are tried to find symbols of different partitions.
const NAMES: u32 = 1024;
/// Time between two ticks of a partition.
const TICK_EVERY: Duration = Duration::from_millis(2);
/// Time between two checks of the acknowledgements, and so the precision of the times.
const CHECK_EVERY: Duration = Duration::from_micros(250);
/// Maximum number of unacknowledged ticks of a partition.
const OPEN_MAX: u64 = 256;
/// Slots of each lane.
const LANE_SLOTS: u32 = 1024;
/// Time for the watching thread to set a mark.
const MARK_WITHIN: Duration = Duration::from_secs(5);

/// The watched partitions. Dropping this ends the watch.
pub struct Watch {
    partitions: Vec<PartitionId>,
    shared: Arc<Shared>,
    thread: Option<JoinHandle<Result<()>>>,
}

struct Shared {
    origin: Instant,
    stop: AtomicBool,
    /// Number of marks that were requested, and that were set.
    requested: AtomicU64,
    marked: AtomicU64,
    /// For each watched partition: when it acknowledged a tick after the mark, in nanoseconds since
    /// `origin`; zero if it has not.
    acknowledged_ns: Vec<AtomicU64>,
    refused: AtomicU64,
}

impl Watch {
    /// Watches up to `per_group` partitions of every group of members that share partitions.
    pub fn start(nodes: &Nodes, per_group: usize) -> Result<Self> {
        let (client, runtime) = nodes.with_runtime()?;
        let names: Vec<String> = (0..NAMES).map(|number| format!("watched-{number}")).collect();
        let ids = runtime.block_on(client.intern(&names, ANSWER_WITHIN)).doing("the symbols")?;
        let view = client.view();
        let mut groups: BTreeMap<Vec<NodeId>, usize> = BTreeMap::new();
        let mut partitions = Vec::new();
        let mut lines = Vec::new();
        for symbol in ids {
            let partition = view.route(0, symbol).partition;
            let Some(assignment) = view.placement().assignment(partition) else { continue };
            let members = assignment.owner().into_iter().chain(assignment.replicas()).collect();
            let watched = groups.entry(members).or_default();
            if *watched == per_group || partitions.contains(&partition) {
                continue;
            }
            *watched += 1;
            partitions.push(partition);
            let options = ProducerOptions { lane_slots: LANE_SLOTS, ..ProducerOptions::default() };
            lines.push(Line::new(client.producer(options), symbol));
        }
        let shared = Arc::new(Shared {
            origin: Instant::now(),
            stop: AtomicBool::new(false),
            requested: AtomicU64::new(0),
            marked: AtomicU64::new(0),
            acknowledged_ns: partitions.iter().map(|_| AtomicU64::new(0)).collect(),
            refused: AtomicU64::new(0),
        });
        let of_thread = Arc::clone(&shared);
        let thread = std::thread::Builder::new().name("watch".into());
        let thread = thread.spawn(move || watch(&of_thread, lines)).doing("a thread to watch")?;
        Ok(Self { partitions, shared, thread: Some(thread) })
    }

    /// The watched partitions.
    pub fn partitions(&self) -> &[PartitionId] {
        &self.partitions
    }

    /// Number of ticks that were refused so far.
    pub fn refused(&self) -> u64 {
        self.shared.refused.load(Ordering::Relaxed)
    }

    /// Sets a mark: [`Watch::acknowledged`] then ignores ticks that were offered earlier.
    pub fn mark(&mut self) -> Result<()> {
        let requested = self.shared.requested.fetch_add(1, Ordering::AcqRel) + 1;
        let until = Instant::now() + MARK_WITHIN;
        while self.shared.marked.load(Ordering::Acquire) < requested {
            self.check()?;
            if Instant::now() > until {
                return fail("the watching thread does not answer");
            }
            std::thread::sleep(CHECK_EVERY);
        }
        Ok(())
    }

    /// When a partition, by its index, first acknowledged a tick that was offered after the mark.
    pub fn acknowledged(&self, index: usize) -> Option<Instant> {
        let nanoseconds = self.shared.acknowledged_ns.get(index)?.load(Ordering::Acquire);
        let since = Duration::from_nanos(nanoseconds);
        (nanoseconds > 0).then(|| self.shared.origin + since)
    }

    /// Fails if the thread has ended.
    pub fn check(&mut self) -> Result<()> {
        let ended = self.thread.take_if(|thread| thread.is_finished());
        match ended.map(JoinHandle::join) {
            None => Ok(()),
            Some(Ok(result)) => result.and_then(|()| fail("the watching thread has ended")),
            Some(Err(_)) => fail("the watching thread panicked"),
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Release);
        // `check` reports the error of the thread, if there is one.
        self.thread.take().map(JoinHandle::join);
    }
}

/// One watched partition.
struct Line {
    producer: TickProducer,
    symbol: u32,
    /// Ticks accepted and settled at the mark. `None` after a later tick was acknowledged.
    mark: Option<(u64, u64)>,
}

impl Line {
    fn new(producer: TickProducer, symbol: u32) -> Self {
        Self { producer, symbol, mark: None }
    }

    fn offer(&mut self, number: u64) -> Result<()> {
        let account = self.producer.account();
        if account.in_flight + account.parked >= OPEN_MAX {
            return Ok(());
        }
        let tick = Tick {
            event_time_ns: number,
            symbol: self.symbol,
            kind: Kind::TRADE,
            price: 1,
            size: 1,
            ..Tick::default()
        };
        match self.producer.ingest(&tick) {
            // A full lane or a missing owner is what the watch measures.
            Ok(()) | Err(IngestError::Busy | IngestError::Offline) => Ok(()),
            Err(error) => Err(Failure(format!("a watched tick was not taken: {error}"))),
        }
    }

    /// True once a tick that was offered after the mark is acknowledged. Ticks of a partition
    /// settle in order.
    fn is_acknowledged(&mut self) -> bool {
        let Some((accepted, settled)) = self.mark else { return false };
        let account = self.producer.account();
        let is_acknowledged =
            account.settled + account.refused_total() > accepted && account.settled > settled;
        if is_acknowledged {
            self.mark = None;
        }
        is_acknowledged
    }
}

fn watch(shared: &Shared, mut lines: Vec<Line>) -> Result<()> {
    let mut next = Instant::now();
    let mut number = 0;
    while !shared.stop.load(Ordering::Acquire) {
        let requested = shared.requested.load(Ordering::Acquire);
        if requested != shared.marked.load(Ordering::Relaxed) {
            for (line, acknowledged) in lines.iter_mut().zip(&shared.acknowledged_ns) {
                let account = line.producer.account();
                line.mark = Some((account.accepted, account.settled));
                acknowledged.store(0, Ordering::Release);
            }
            shared.marked.store(requested, Ordering::Release);
        }
        let now = Instant::now();
        if now >= next {
            number += 1;
            lines.iter_mut().try_for_each(|line| line.offer(number))?;
            // Skip late ticks; their number does not matter.
            next = now + TICK_EVERY;
        }
        let mut refused = 0;
        for (line, acknowledged) in lines.iter_mut().zip(&shared.acknowledged_ns) {
            line.producer.poll();
            if line.is_acknowledged() {
                let since = shared.origin.elapsed().as_nanos() as u64;
                acknowledged.store(since, Ordering::Release);
            }
            refused += line.producer.account().refused_total();
        }
        shared.refused.store(refused, Ordering::Relaxed);
        std::thread::sleep(CHECK_EVERY);
    }
    Ok(())
}
