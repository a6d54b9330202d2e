//! The simulated transport: writes reach the peer late, and in any order that the contract allows.
//!
//! `write` changes only local memory. What `put` and `store` write arrives after a random time.
//! Only two things are ordered: the values of one word or line, and everything before a fence
//! against the stores after it. A stalled link delivers writes late, and a cut link drops them.
//! Reads see the writes that have arrived.
//!
//! Arrivals need no events: a link applies all due writes when its memory is read.
//!
//! Invariant: one thread, one clock, and no randomness except the network's own generator.

use super::rng::Rng;
use super::trace::Trace;
use core::cell::{Cell, RefCell};
use core::cmp::Reverse;
use core::ops::Range;
use std::collections::BinaryHeap;
use std::rc::Rc;
use zepto_core::limits::REGION_LINES_MAX;
use zepto_transport::{Line, Region, Remote, Transport, TransportError};

/// An end of a link: a node or a producer, by number.
pub type Party = u32;

/// The latency of writes.
#[derive(Clone, Copy, Debug)]
pub struct Latency {
    /// Shortest time in nanoseconds.
    pub min_ns: u64,
    /// Longest time in nanoseconds.
    pub max_ns: u64,
    /// Writes per million that take ten times as long.
    pub slow_ppm: u64,
}

/// The state that all links of a schedule share.
#[derive(Debug)]
pub struct Network {
    now: Cell<u64>,
    latency: Cell<Latency>,
    rng: RefCell<Rng>,
    links: RefCell<Vec<Rc<Link>>>,
    taps: RefCell<Vec<Tap>>,
    /// The trace of the schedule.
    pub trace: Trace,
}

/// A word stored into a tapped link, at the moment it was stored.
#[derive(Clone, Copy, Debug)]
pub struct Tap {
    /// The link.
    pub link: u32,
    /// The line.
    pub line: usize,
    /// The word in it.
    pub word: usize,
    /// Its value.
    pub value: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Write {
    Line(Line),
    Word(u64),
}

/// Time of arrival, order of issue, word of the region, write.
type Op = (u64, u64, usize, Write);

/// The memory that one party writes and another one reads.
#[derive(Debug)]
pub struct Link {
    /// The number of the link.
    pub id: u32,
    from: Party,
    to: Cell<Option<Party>>,
    memory: RefCell<Vec<Line>>,
    queue: RefCell<BinaryHeap<Reverse<Op>>>,
    stalled_until: Cell<u64>,
    cut_at: Cell<u64>,
    tapped: Cell<bool>,
}

impl Network {
    /// A network without links.
    pub fn new(rng: Rng, latency: Latency, trace: Trace) -> Rc<Self> {
        Rc::new(Self {
            now: Cell::new(0),
            latency: Cell::new(latency),
            rng: RefCell::new(rng),
            links: RefCell::default(),
            taps: RefCell::default(),
            trace,
        })
    }

    /// The virtual time in nanoseconds.
    pub fn now(&self) -> u64 {
        self.now.get()
    }

    /// Sets the virtual time, which only grows.
    pub fn advance_to(&self, now: u64) {
        self.now.set(now.max(self.now.get()));
    }

    /// The transport of one party.
    pub fn transport(self: &Rc<Self>, party: Party) -> SimTransport {
        SimTransport { network: Rc::clone(self), party }
    }

    /// Number of links so far, which is the id of the next link.
    pub fn links(&self) -> u32 {
        self.links.borrow().len() as u32
    }

    /// The link with this id.
    pub fn link(&self, id: u32) -> Rc<Link> {
        Rc::clone(&self.links.borrow()[id as usize])
    }

    /// Delays the writes from one party to another until a time.
    pub fn stall(&self, from: Party, to: Party, until: u64) {
        for link in self.links.borrow().iter() {
            if link.from == from && link.to.get() == Some(to) {
                link.stall(until);
            }
        }
    }

    /// Ends all stalls.
    pub fn heal(&self) {
        self.links.borrow().iter().for_each(|link| link.stalled_until.set(0));
    }

    /// Drops the writes of a party that arrive after a time.
    pub fn cut(&self, from: Party, at: u64) {
        for link in self.links.borrow().iter().filter(|link| link.from == from) {
            link.cut(at);
        }
    }

    /// Takes the words that were stored into tapped links since the last call, in order.
    pub fn take_taps(&self) -> Vec<Tap> {
        core::mem::take(&mut *self.taps.borrow_mut())
    }

    fn draw_latency(&self) -> u64 {
        let latency = self.latency.get();
        let mut rng = self.rng.borrow_mut();
        let time = rng.within(latency.min_ns, latency.max_ns + 1);
        if latency.slow_ppm > 0 && rng.chance(latency.slow_ppm) { time * 10 } else { time }
    }
}

impl Link {
    /// Drops writes that arrive after a time.
    pub fn cut(&self, at: u64) {
        self.cut_at.set(at.min(self.cut_at.get()));
    }

    /// Delays all writes until a time.
    pub fn stall(&self, until: u64) {
        self.stalled_until.set(until);
    }

    /// Records every word that is stored from now on.
    pub fn tap(&self) {
        self.tapped.set(true);
    }

    /// Applies all due writes.
    fn deliver(&self, network: &Network) {
        let now = network.now.get().min(self.cut_at.get());
        if now < self.stalled_until.get() {
            return;
        }
        let mut queue = self.queue.borrow_mut();
        while let Some(Reverse((due, _, place, write))) = queue.peek().copied() {
            if due > now {
                break;
            }
            queue.pop();
            let line = &mut self.memory.borrow_mut()[place / 8];
            match write {
                Write::Line(value) => {
                    *line = value;
                    network.trace.mix(&[u64::from(self.id), due, place as u64, value[6]]);
                }
                Write::Word(value) => {
                    line[place % 8] = value;
                    network.trace.mix(&[u64::from(self.id), due, place as u64, value]);
                }
            }
        }
    }
}

/// One party's transport.
#[derive(Clone, Debug)]
pub struct SimTransport {
    network: Rc<Network>,
    party: Party,
}

/// Memory written by one party.
pub struct SimRegion {
    network: Rc<Network>,
    link: Rc<Link>,
    local: Vec<Line>,
    /// By word: when the latest value arrives.
    due: Vec<u64>,
    /// When everything before the last fence has arrived.
    fenced: u64,
    /// When everything has arrived.
    latest: u64,
    issued: u64,
}

/// The same memory, read by the other party.
pub struct SimRemote {
    network: Rc<Network>,
    link: Rc<Link>,
}

/// The address of a region.
pub struct SimAddress(Rc<Link>);

impl Transport for SimTransport {
    type Region = SimRegion;
    type Remote = SimRemote;
    type Address = SimAddress;

    fn register(&self, lines: usize) -> Result<(SimRegion, SimAddress), TransportError> {
        if lines == 0 || lines > REGION_LINES_MAX {
            let bytes = bytes_of(lines);
            let bytes_max = bytes_of(REGION_LINES_MAX);
            return Err(TransportError::TooLarge { bytes, bytes_max });
        }
        let mut links = self.network.links.borrow_mut();
        let link = Rc::new(Link {
            id: links.len() as u32,
            from: self.party,
            to: Cell::new(None),
            memory: RefCell::new(vec![[0; 8]; lines]),
            queue: RefCell::default(),
            stalled_until: Cell::new(0),
            cut_at: Cell::new(u64::MAX),
            tapped: Cell::new(false),
        });
        links.push(Rc::clone(&link));
        let region = SimRegion {
            network: Rc::clone(&self.network),
            link: Rc::clone(&link),
            local: vec![[0; 8]; lines],
            due: vec![0; lines * 8],
            fenced: 0,
            latest: 0,
            issued: 0,
        };
        Ok((region, SimAddress(link)))
    }

    fn connect(&self, address: SimAddress, lines: usize) -> Result<SimRemote, TransportError> {
        let found = address.0.memory.borrow().len();
        if found != lines {
            let expected = bytes_of(lines);
            let found = bytes_of(found);
            return Err(TransportError::WrongSize { expected, found });
        }
        address.0.to.set(Some(self.party));
        Ok(SimRemote { network: Rc::clone(&self.network), link: address.0 })
    }

    fn progress(&self) -> usize {
        0
    }
}

impl SimRegion {
    fn issue(&mut self, place: usize, write: Write, not_before: u64) {
        let arrival = self.network.now() + self.network.draw_latency();
        let due = arrival.max(not_before).max(self.due[place]);
        self.due[place] = due;
        self.latest = self.latest.max(due);
        self.issued += 1;
        self.link.queue.borrow_mut().push(Reverse((due, self.issued, place, write)));
    }
}

impl Region for SimRegion {
    fn lines(&self) -> usize {
        self.local.len()
    }

    fn write(&mut self, line: usize, value: &Line) {
        self.local[line] = *value;
    }

    fn read(&self, line: usize) -> Line {
        self.local[line]
    }

    fn put(&mut self, lines: Range<usize>) {
        assert!(lines.start <= lines.end && lines.end <= self.local.len());
        for line in lines {
            // A fence delays later stores, but not later puts.
            self.issue(line * 8, Write::Line(self.local[line]), 0);
        }
    }

    fn fence(&mut self) {
        self.fenced = self.latest;
    }

    fn store(&mut self, line: usize, word: usize, value: u64) {
        assert!(line < self.local.len() && word < 8);
        self.issue(line * 8 + word, Write::Word(value), self.fenced);
        if self.link.tapped.get() {
            let tap = Tap { link: self.link.id, line, word, value };
            self.network.taps.borrow_mut().push(tap);
        }
    }
}

impl Remote for SimRemote {
    fn lines(&self) -> usize {
        self.link.memory.borrow().len()
    }

    fn get(&self, line: usize) -> Line {
        self.link.deliver(&self.network);
        self.link.memory.borrow()[line]
    }

    fn load(&self, line: usize, word: usize) -> u64 {
        self.link.deliver(&self.network);
        self.link.memory.borrow()[line][word]
    }
}

impl Link {
    /// The content of a line at the reader, for observers.
    pub fn arrived(&self, network: &Network, line: usize) -> Line {
        self.deliver(network);
        self.memory.borrow()[line]
    }
}

fn bytes_of(lines: usize) -> u64 {
    (lines as u64).saturating_mul(size_of::<Line>() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_transport::conformance::Pair;

    fn pair() -> Pair<SimTransport> {
        let latency = Latency { min_ns: 1, max_ns: 10_000, slow_ppm: 50_000 };
        let network = Network::new(Rng::new(5), latency, Trace::new(false));
        let a = network.transport(1);
        let b = network.transport(2);
        Pair::new(a, b, move || network.advance_to(network.now() + 1_000))
    }

    zepto_transport::conformance!(simulated, super::pair);

    #[test]
    fn only_fence_stops_overtaking_store() {
        for (fence, expected) in [(false, true), (true, false)] {
            let latency = Latency { min_ns: 1, max_ns: 1_000, slow_ppm: 0 };
            let network = Network::new(Rng::new(1), latency, Trace::new(false));
            let mut overtaken = false;
            for _ in 0..200 {
                let (mut region, address) = network.transport(1).register(2).unwrap();
                let remote = network.transport(2).connect(address, 2).unwrap();
                region.write(0, &[7; 8]);
                region.put(0..1);
                if fence {
                    region.fence();
                }
                region.store(1, 0, 1);
                while remote.load(1, 0) == 0 {
                    network.advance_to(network.now() + 50);
                }
                overtaken |= remote.get(0) != [7; 8];
            }
            assert_eq!(overtaken, expected);
        }
    }

    #[test]
    fn stall_delays_and_cut_drops_writes() {
        let latency = Latency { min_ns: 10, max_ns: 10, slow_ppm: 0 };
        let network = Network::new(Rng::new(1), latency, Trace::new(false));
        let (mut region, address) = network.transport(1).register(1).unwrap();
        let remote = network.transport(2).connect(address, 1).unwrap();
        region.store(0, 0, 1);
        network.stall(1, 2, 100);
        network.advance_to(99);
        assert_eq!(remote.load(0, 0), 0);
        network.advance_to(100);
        assert_eq!(remote.load(0, 0), 1);
        region.store(0, 0, 2);
        network.cut(1, 105);
        network.advance_to(1_000);
        assert_eq!(remote.load(0, 0), 1);
    }
}
