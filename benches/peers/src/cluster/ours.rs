//! zepto: real nodes, and producers that use the client like any other program.
//!
//! Throughput needs only the settled counts of the producers. Latency needs to know which tick was
//! acknowledged, so its producer has an observer.

use super::engine::{Flow, Idle, Ledger, Load, Pace, Publisher, flat_out, paced};
use super::system::{Role, Running, SYMBOLS, System, tick};
use super::wire::wait_for;
use crate::failure::{Context as _, Result, fail};
use crate::nodes::{ANSWER_WITHIN, Nodes, Setup, keep_journals};
use crate::percentiles::Percentiles;
use crate::server::wait_until;
use rustix::event::PollFlags;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};
use zepto_abi::Tick;
use zepto_client::producer::IngestError;
use zepto_client::{Durability, ProducerOptions, TickProducer};
use zepto_core::slot::tick_of;

/// Length of the sequence of symbols that is repeated.
const STREAM: usize = 1 << 16;

/// What distinguishes the clusters of one program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    /// Number of nodes.
    pub nodes: usize,
    /// Copies of every tick.
    pub copies: u8,
    /// Shards of each node, unless the node chooses.
    pub shards: Option<u8>,
    /// As [`Setup::is_apart`].
    pub is_apart: bool,
    /// The level of the producers, if the nodes keep a journal.
    pub journal: Option<Durability>,
}

impl Shape {
    /// Nodes with their default settings.
    pub fn of(nodes: usize, copies: u8) -> Self {
        let journal = keep_journals().then_some(Durability::Replicated);
        Self { nodes, copies, shards: None, is_apart: false, journal }
    }
}

/// A zepto cluster that can be started.
pub struct Ours {
    /// The configuration of its nodes.
    pub setup: Setup,
    /// Its nodes and copies.
    pub shape: Shape,
    /// The number of its program, if there are several.
    pub build: Option<usize>,
}

impl System for Ours {
    fn name(&self) -> String {
        let plural = |count: usize, one: &str, more: &str| {
            format!("{count} {}", if count == 1 { one } else { more })
        };
        let Shape { nodes, copies, shards, is_apart, journal } = self.shape;
        format!(
            "zepto{}, {}, {}{}, {}{}",
            self.build.map(|number| format!(" #{number}")).unwrap_or_default(),
            plural(copies.into(), "copy", "copies"),
            plural(nodes, "node", "nodes"),
            shards.map(|shards| format!(" of {shards} shards")).unwrap_or_default(),
            if is_apart { "TCP, secret" } else { "shm" },
            journal.map(|level| format!(", journal {level:?}").to_lowercase()).unwrap_or_default(),
        )
    }

    fn role(&self) -> Role {
        Role::Ours { shape: self.shape, build: self.build }
    }

    fn knob(&self) -> Option<(&'static str, &'static [usize])> {
        None
    }

    fn start(&self, _knob: usize) -> Result<Box<dyn Running>> {
        let nodes = Nodes::start(self.setup.clone(), self.shape.nodes)?;
        let (client, runtime) = nodes.with_runtime()?;
        let names: Vec<String> = (0..SYMBOLS).map(|number| format!("symbol-{number}")).collect();
        let ids = runtime.block_on(client.intern(&names, ANSWER_WITHIN)).doing("the symbols")?;
        let stream = zepto_benches::symbols(STREAM, SYMBOLS, false).into_iter();
        let stream = stream.map(|index| ids[index as usize]).collect();
        let level = self.shape.journal.unwrap_or(Durability::Replicated);
        Ok(Box::new(Started { nodes, level, names, stream, sent: 0 }))
    }
}

struct Started {
    nodes: Nodes,
    level: Durability,
    names: Vec<String>,
    /// The symbol ids of consecutive ticks.
    stream: Vec<u32>,
    sent: u64,
}

impl Running for Started {
    fn flat_out(&mut self, producers: usize, load: Load) -> Result<Flow> {
        let publishers = (0..producers).map(|place| self.publisher(place, producers));
        let flow = flat_out(publishers.collect::<Result<_>>()?, load)?;
        self.check_stored(flow.ticks)?;
        Ok(flow)
    }

    fn paced(&mut self, pace: Pace) -> Result<Percentiles> {
        let mut observed =
            Observed { counting: self.publisher(0, 1)?, numbers: Arc::default(), descriptor: None };
        if pace.idle == Idle::Sleeps {
            let descriptor = observed.counting.producer.descriptor();
            observed.descriptor =
                Some(descriptor.and_then(|fd| fd.try_clone_to_owned()).doing("a descriptor")?);
        }
        let numbers = Arc::clone(&observed.numbers);
        observed.counting.producer.observe(Box::new(move |slot| {
            numbers.lock().unwrap_or_else(PoisonError::into_inner).push(tick_of(slot).user[0]);
        }));
        let (latency, sent) = paced(&mut observed, pace)?;
        self.check_stored(sent)?;
        Ok(latency)
    }

    /// Asks in a task on the client's runtime, as an async program does.
    fn last(&mut self, lasts: Duration, is_confirmed: bool) -> Result<Percentiles> {
        let (client, _) = self.nodes.with_runtime()?;
        let client = if is_confirmed { client.clone() } else { client.unconfirmed() };
        // The first query about a symbol learns its id.
        for name in &self.names {
            client.blocking_last(name.as_str(), ..).doing("the last tick")?;
        }
        Percentiles::of_calls(lasts, |call| {
            let name = self.names[call as usize % self.names.len()].as_str();
            match client.blocking_last(name, ..).doing("the last tick")? {
                Some(_) => Ok(()),
                None => fail(format!("{name} has no last tick")),
            }
        })
    }
}

impl Started {
    /// One of several producers. Each has its own symbols, as the handlers of a feed do.
    fn publisher(&self, place: usize, producers: usize) -> Result<Counting> {
        let (client, runtime) = self.nodes.with_runtime()?;
        let producer = client.producer_for(self.level, ProducerOptions::default());
        let producer = runtime.block_on(producer).doing("a producer")?;
        let own = self.stream.iter().filter(|id| **id as usize % producers == place);
        let stream = Vec::from_iter(own.copied().cycle().take(STREAM));
        if stream.is_empty() {
            return fail(format!("{SYMBOLS} symbols are too few for {producers} producers"));
        }
        Ok(Counting { producer, stream, settled: 0 })
    }

    /// Checks that the owners have appended exactly the acknowledged ticks.
    fn check_stored(&mut self, more: u64) -> Result<()> {
        self.nodes.check()?;
        self.sent += more;
        // Shards publish their counters from time to time.
        let mut appended = 0;
        let waited = wait_until("counters", ANSWER_WITHIN, || {
            appended = self.nodes.counted(|shard| shard.appended)?;
            Ok(appended >= self.sent)
        });
        if waited.is_err() || appended != self.sent {
            return fail(format!("{} ticks acknowledged, {appended} appended", self.sent));
        }
        Ok(())
    }
}

/// A producer that counts its acknowledged ticks.
struct Counting {
    producer: TickProducer,
    stream: Vec<u32>,
    settled: u64,
}

impl Counting {
    /// Number of newly settled ticks. Fails if a tick was refused.
    fn newly_settled(&mut self) -> Result<u64> {
        let account = self.producer.account();
        if account.refused_total() > 0 {
            return fail(format!("ticks were refused: {:?}", account.refused));
        }
        Ok(account.settled - std::mem::replace(&mut self.settled, account.settled))
    }
}

impl Publisher for Counting {
    #[inline]
    fn offer(&mut self, number: u64) -> Result<bool> {
        let now_ns = SystemTime::UNIX_EPOCH.elapsed().doing("the clock")?.as_nanos() as u64;
        let numbered = tick(self.stream[number as usize % STREAM], number);
        let tick = Tick { event_time_ns: now_ns, receive_time_ns: now_ns, ..numbered };
        match self.producer.ingest(&tick) {
            Ok(()) => Ok(true),
            Err(IngestError::Busy) => Ok(false),
            Err(error) => fail(format!("a tick was not taken: {error}")),
        }
    }

    fn poll(&mut self, ledger: &mut Ledger) -> Result<bool> {
        let moved = self.producer.poll() > 0;
        ledger.count(self.newly_settled()?);
        Ok(moved)
    }

    fn sleep(&mut self, within: Duration) -> Result<()> {
        self.producer.wait(within);
        Ok(())
    }
}

/// A producer that knows which of its ticks are acknowledged.
struct Observed {
    counting: Counting,
    /// The ticks that the observer has seen since the last poll.
    numbers: Arc<Mutex<Vec<u64>>>,
    /// What the producer sleeps on, unless it waits in the client.
    descriptor: Option<OwnedFd>,
}

impl Publisher for Observed {
    fn offer(&mut self, number: u64) -> Result<bool> {
        self.counting.offer(number)
    }

    fn poll(&mut self, ledger: &mut Ledger) -> Result<bool> {
        self.counting.producer.poll();
        let mut numbers = self.numbers.lock().unwrap_or_else(PoisonError::into_inner);
        numbers.drain(..).for_each(|number| ledger.acknowledge(number));
        Ok(self.counting.newly_settled()? > 0)
    }

    fn sleep(&mut self, within: Duration) -> Result<()> {
        if let Some(descriptor) = &self.descriptor {
            return wait_for(descriptor, PollFlags::IN, within);
        }
        self.counting.producer.wait(within);
        Ok(())
    }
}
