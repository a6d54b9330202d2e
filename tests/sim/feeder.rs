//! A program that feeds ticks to a [`Producer`]. It sends bursts, publishes and polls, and keeps
//! the ids of accepted ticks.
//!
//! The ticks may be the rows of a feed. Then the program may be killed at any time. It starts again
//! at one of the positions that it has kept, and reads the same rows.

use super::machine::{Clock, empty_view};
use super::plan::ProducerPlan;
use super::rng::Rng;
use super::transport::{Party, SimTransport};
use arc_swap::ArcSwap;
use core::ops::Range;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use zepto_client::producer::{IngestError, Lanes, Producer};
use zepto_cluster::topology::writers::{Numbers, Writer, WriterStep};
use zepto_cluster::topology::{Command, FeedPosition};
use zepto_cluster::view::{Destination, View};
use zepto_core::hash::partition_of;
use zepto_core::{Epoch, Incarnation, Kind, ProducerId, Refusal, Tick};
use zepto_transport::mailbox::Opened;

/// Symbols from which producers choose. They have only trades.
const SYMBOLS: Range<u32> = 0..64;
/// Symbols that have ticks of several kinds.
pub const MIXED: Range<u32> = 64..128;
/// Symbols that are used in each partition.
const SYMBOLS_PER_PARTITION: usize = 2;

/// Requests of producers for lanes, and the answers of the simulated network.
#[derive(Default)]
pub struct Exchange {
    /// New requests: (producer, destination, incarnation).
    pub requests: Vec<(usize, Destination, Incarnation)>,
    /// Requests without an answer.
    pub pending: BTreeSet<(usize, Destination)>,
    /// Answers by producer.
    pub answers: Vec<VecDeque<Result<Opened<SimTransport>, Destination>>>,
    /// By named producer: the entry that keeps its next position.
    pub keeps: BTreeMap<usize, Command>,
    /// By named producer: the position that the log has after that entry.
    pub kept: BTreeMap<usize, u64>,
}

/// Requests lanes for one producer.
pub struct SimLanes {
    exchange: Rc<RefCell<Exchange>>,
    producer: usize,
}

impl Lanes for SimLanes {
    type Transport = SimTransport;

    fn request(&mut self, to: Destination, incarnation: Incarnation, _: &View) {
        let mut exchange = self.exchange.borrow_mut();
        if exchange.pending.insert((self.producer, to)) {
            exchange.requests.push((self.producer, to, incarnation));
        }
    }

    fn poll(&mut self) -> Option<Result<Opened<SimTransport>, Destination>> {
        self.exchange.borrow_mut().answers[self.producer].pop_front()
    }

    fn keep_position(&mut self, holder: u64, step: WriterStep) {
        self.exchange.borrow_mut().keeps.insert(self.producer, Command::Writer { holder, step });
    }

    fn poll_position(&mut self) -> Option<Result<u64, Refusal>> {
        self.exchange.borrow_mut().kept.remove(&self.producer).map(Ok)
    }
}

/// A producer with its load.
pub struct Feeder {
    /// The number of the producer, from 0.
    pub number: usize,
    /// The load.
    pub plan: ProducerPlan,
    /// The producer.
    pub producer: Producer<SimLanes>,
    /// The newest view that has arrived.
    pub view: Arc<ArcSwap<View>>,
    /// The producer is paused until this time.
    pub paused_until: u64,
    /// The producer's clock.
    pub clock: Clock,
    /// Consecutive steps without progress.
    pub idle: u32,
    /// Ids of the ticks that this producer has accepted, in order.
    pub accepted: Vec<u64>,
    /// By symbol: the ids of the ticks that were sent, in order.
    pub series: BTreeMap<u32, Vec<u64>>,
    /// Number of ticks to send.
    pub goal: u64,
    /// Ticks sent or passed so far.
    pub sent: u64,
    /// The symbols of all rows, if the ticks are a feed.
    pub rows: Vec<u32>,
    /// Why the producer has ended the feed.
    pub refused: Option<Refusal>,
    /// The symbols of its ticks.
    pub symbols: Vec<u32>,
    /// How the producer began, if it has a name. Its positions are numbers of rows.
    pub named: Option<Writer>,
    /// Every position that the program has kept.
    kept: Vec<FeedPosition>,
    exchange: Rc<RefCell<Exchange>>,
    rng: Rng,
}

impl Feeder {
    /// A producer without a view.
    pub fn new(
        number: usize,
        plan: ProducerPlan,
        bits: u8,
        exchange: &Rc<RefCell<Exchange>>,
        mut rng: Rng,
    ) -> Self {
        exchange.borrow_mut().answers.push(VecDeque::new());
        let id = ProducerId(rng.bits());
        let view = empty_view();
        let start = new_feed(id);
        let feed = plan.is_feed.then_some(start);
        let producer = producer(number, id, &view, exchange, feed);
        Self {
            number,
            plan,
            producer,
            view,
            paused_until: 0,
            clock: Clock::draw(&mut rng),
            idle: 0,
            accepted: Vec::new(),
            series: BTreeMap::new(),
            goal: plan.ticks,
            sent: 0,
            rows: Vec::new(),
            refused: None,
            named: None,
            kept: vec![start],
            exchange: Rc::clone(exchange),
            symbols: symbols_of(if plan.has_kinds { MIXED } else { SYMBOLS }, bits),
            rng,
        }
    }

    /// Starts the program of a feed again. It has asked for the newest view.
    pub fn start_again(&mut self, newest: Arc<View>) {
        let position = *self.rng.pick(&self.kept);
        self.continue_at(position, newest);
    }

    /// Replaces the producer with one that continues a feed.
    pub fn continue_at(&mut self, position: FeedPosition, view: Arc<View>) {
        self.view.store(view);
        let number = self.number;
        let id = position.feed;
        self.producer = producer(number, id, &self.view, &self.exchange, Some(position));
        self.accepted.clear();
        self.series.clear();
        (self.sent, self.refused) = (0, None);
    }

    /// Replaces the producer with the next holder of its name.
    pub fn continue_named(&mut self, (writer, numbers): &(Writer, Numbers), view: Arc<View>) {
        self.continue_at(new_feed(writer.producer), view);
        self.producer.continue_named(writer, numbers);
        (self.sent, self.named) = (writer.position, Some(writer.clone()));
        self.exchange.borrow_mut().keeps.remove(&self.number);
        self.exchange.borrow_mut().kept.remove(&self.number);
    }

    /// The position behind all rows, once they are acknowledged.
    pub fn position(&self) -> Option<FeedPosition> {
        self.producer.feed_position(0, 0)
    }

    /// The producer's number in the network.
    pub fn party(&self) -> Party {
        100 + self.number as Party
    }

    /// Whether all ticks were sent, and each was acknowledged or refused.
    pub fn is_done(&self) -> bool {
        self.sent >= self.goal && self.producer.account().is_final()
    }

    /// A number that grows when ticks are accepted, settled or refused.
    pub fn progress(&self) -> u64 {
        let account = self.producer.account();
        self.sent + account.settled + account.refused_total()
    }

    /// Sends a burst until the producer takes no more ticks, then polls.
    pub fn step(&mut self, now: u64) -> Result<(), String> {
        let burst = 1 + self.rng.below(self.plan.burst_max);
        for _ in 0..burst.min(self.goal.saturating_sub(self.sent)) {
            let symbol = self.next_symbol();
            let id = self.id_of(self.sent + 1);
            match self.send(&tick_of(id, symbol)) {
                Ok(()) => {
                    self.sent += 1;
                    self.series.entry(symbol).or_default().push(id);
                    if self.producer.last_ticket() > self.accepted.len() as u64 {
                        self.accepted.push(id);
                    }
                }
                Err(IngestError::Busy | IngestError::Offline) => break,
                Err(IngestError::Refused(reason)) => {
                    self.refused = Some(reason);
                    break;
                }
                Err(error) => return Err(format!("the producer rejected a valid tick: {error}")),
            }
        }
        if self.named.is_some() {
            match self.producer.mark(self.sent).and_then(|()| self.producer.hurry()) {
                Ok(()) | Err(IngestError::Busy) => {}
                Err(IngestError::Refused(reason)) => self.refused = Some(reason),
                Err(error) => return Err(format!("the producer rejected a valid mark: {error}")),
            }
        }
        // A program does not publish after every burst.
        if self.rng.chance(900_000) {
            self.producer.publish();
        }
        self.producer.poll(self.clock.read(now));
        self.producer.check();
        self.kept.extend(self.position());
        Ok(())
    }

    /// The id of a tick. They are numbered from 1.
    pub fn id_of(&self, tick: u64) -> u64 {
        ((self.number as u64 + 1) << 32) | tick
    }

    /// The symbol of the next tick. The rows of a feed are always the same.
    fn next_symbol(&mut self) -> u32 {
        if let Some(symbol) = self.rows.get(self.sent as usize) {
            return *symbol;
        }
        let symbol = *self.rng.pick(&self.symbols);
        if self.plan.is_feed {
            self.rows.push(symbol);
        }
        symbol
    }

    fn send(&mut self, tick: &Tick) -> Result<(), IngestError> {
        match self.producer.ingest(tick) {
            Err(IngestError::Misplaced) => self.producer.pass(tick),
            sent => sent,
        }
    }
}

/// The position before the first row of a feed.
pub fn new_feed(feed: ProducerId) -> FeedPosition {
    FeedPosition { feed, table: 0, first_row: 0, bytes: 0, checksum: 0, rows: 0, since: Epoch(0) }
}

fn producer(
    number: usize,
    id: ProducerId,
    view: &Arc<ArcSwap<View>>,
    exchange: &Rc<RefCell<Exchange>>,
    feed: Option<FeedPosition>,
) -> Producer<SimLanes> {
    let lanes = SimLanes { exchange: Rc::clone(exchange), producer: number };
    let mut producer = Producer::new(id, Arc::clone(view), lanes);
    if let Some(position) = feed {
        producer.continue_feed(position);
    }
    producer.know_symbols(MIXED.end);
    producer.keep_tickets();
    producer
}

/// A tick whose content follows from its id, so that oracles notice any change.
pub fn tick_of(id: u64, symbol: u32) -> Tick {
    let kinds: &[u8] =
        if MIXED.contains(&symbol) { &[Kind::TRADE, Kind::BID, Kind::ASK] } else { &[Kind::TRADE] };
    Tick {
        sequence: 0,
        // Many ticks share a time, so that only the sequence orders them.
        event_time_ns: 1_000 + (id & 0xFFFF_FFFF) / 4,
        receive_time_ns: id % 3,
        symbol,
        table: 0,
        kind: kinds[id as usize % kinds.len()],
        flags: id as u8,
        price: id as i64 * 7 - 1_000,
        size: id % 5,
        user: [id, !id],
    }
}

/// Symbols for every partition.
pub fn symbols(bits: u8) -> Vec<u32> {
    symbols_of(SYMBOLS, bits)
}

/// The same from a range.
pub fn symbols_of(range: Range<u32>, bits: u8) -> Vec<u32> {
    let mut found = vec![0; 1 << bits];
    range
        .filter(|symbol| {
            let count = &mut found[partition_of(0, *symbol, bits).0 as usize];
            *count += 1;
            *count <= SYMBOLS_PER_PARTITION
        })
        .collect()
}
