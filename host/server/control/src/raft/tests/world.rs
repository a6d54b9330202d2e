//! A simulated cluster of voters. Its clock is paused, its network loses, duplicates, delays and
//! reorders messages, and its voters lose power. The seed determines everything that happens.

use crate::file::LogError;
use crate::file::builder;
use crate::raft::disk::Disk;
use crate::raft::runtime::Runtime;
use crate::raft::types::Contact;
use crate::raft::{Compaction, Demoted, LinkFailure, Peer, PeerLink, Raft, Times, seeded};
use crate::testing::LONG;
use crate::{ControlLog, Event};
use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use openraft::AsyncRuntime;
use redb::{BackendError, StorageBackend};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex};
use tokio::task::JoinHandle;
use tokio::time::sleep;
use zepto_core::hash::mix;

/// Runs a simulation on a paused clock.
pub fn simulate<F: Future>(seed: u64, world: F) -> F::Output {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    runtime.block_on(seeded(seed, world))
}

/// The address of a voter is its number, plus this for each time that all voters have moved.
const ADDRESSES_PER_MOVE: usize = 100;

/// A disk that outlives the process that writes it.
#[derive(Clone, Debug, Default)]
pub struct Image {
    bytes: Arc<Mutex<Vec<u8>>>,
    is_full: Arc<AtomicBool>,
}

impl Image {
    /// The disk as the next process finds it, with free space again.
    fn copy(&self) -> Self {
        let bytes = self.bytes.lock().unwrap().clone();
        Self { bytes: Arc::new(Mutex::new(bytes)), is_full: Arc::default() }
    }

    fn check_space(&self) -> io::Result<()> {
        if self.is_full.load(Ordering::Relaxed) {
            Err(io::ErrorKind::StorageFull.into())
        } else {
            Ok(())
        }
    }
}

impl StorageBackend for Image {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.bytes.lock().unwrap().len() as u64)
    }
    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let start = offset as usize;
        out.copy_from_slice(&self.bytes.lock().unwrap()[start..start + out.len()]);
        Ok(())
    }
    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.check_space()?;
        self.bytes.lock().unwrap().resize(len as usize, 0);
        Ok(())
    }
    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }
    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.check_space()?;
        let start = offset as usize;
        self.bytes.lock().unwrap()[start..start + data.len()].copy_from_slice(data);
        Ok(())
    }
}

/// Percentages of lost and duplicated messages, and the longest delay.
#[derive(Clone, Copy, Debug, Default)]
pub struct Faults {
    pub lost: u64,
    pub duplicated: u64,
    pub delay_ms: u64,
}

#[derive(Debug, Default)]
struct NetState {
    chance: u64,
    faults: Faults,
    cut: BTreeSet<(usize, usize)>,
    listeners: BTreeMap<String, Arc<Raft>>,
}

/// The network. Shared by all ports.
#[derive(Clone, Debug)]
pub struct Net(Arc<Mutex<NetState>>);

/// The link of one voter.
#[derive(Debug)]
pub struct Port {
    me: usize,
    net: Net,
}

impl Net {
    pub fn below(&self, limit: u64) -> u64 {
        let mut net = self.0.lock().unwrap();
        net.chance = net.chance.wrapping_add(1);
        mix(net.chance) % limit.max(1)
    }

    pub fn faults(&self) -> Faults {
        self.0.lock().unwrap().faults
    }

    pub fn set_faults(&self, faults: Faults) {
        self.0.lock().unwrap().faults = faults;
    }

    /// Cuts connections between voters, each in one direction.
    pub fn cut(&self, pairs: impl IntoIterator<Item = (usize, usize)>) {
        self.0.lock().unwrap().cut.extend(pairs);
    }

    pub fn heal(&self) {
        self.0.lock().unwrap().cut.clear();
    }

    fn is_lost(&self, from: usize, to: usize) -> bool {
        let lost = self.below(100) < self.faults().lost;
        lost || self.0.lock().unwrap().cut.contains(&(from, to))
    }

    async fn delay(&self) {
        let limit = self.faults().delay_ms;
        if limit > 0 {
            sleep(Duration::from_micros(self.below(limit * 1000))).await;
        }
    }

    /// The voter that listens at an address.
    pub fn at(&self, address: &str) -> Option<Arc<Raft>> {
        self.0.lock().unwrap().listeners.get(address).cloned()
    }

    async fn deliver(&self, from: usize, to: &Peer, request: Vec<u8>) -> Option<Vec<u8>> {
        self.delay().await;
        let listener = self.at(&to.address)?;
        let answer = listener.handle(request).await.ok()?;
        self.delay().await;
        (!self.is_lost(number(to), from)).then_some(answer)
    }
}

impl PeerLink for Port {
    /// Lost messages are lost silently: the sender gets an error only at its deadline.
    async fn call(
        &self,
        to: &Peer,
        request: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, LinkFailure> {
        if self.net.below(100) < self.net.faults().duplicated {
            let net = self.net.clone();
            let me = self.me;
            let to = to.clone();
            let copy = request.clone();
            drop(Runtime::spawn(async move {
                net.delay().await;
                net.deliver(me, &to, copy).await
            }));
        }
        let answer = if self.net.is_lost(self.me, number(to)) {
            None
        } else {
            self.net.deliver(self.me, to, request).await
        };
        match answer {
            Some(answer) => Ok(answer),
            None => {
                sleep(deadline).await;
                Err(LinkFailure::Unknown("the message was lost".into()))
            }
        }
    }
}

/// A voter's number.
fn number(peer: &Peer) -> usize {
    peer.address.parse::<usize>().unwrap() % ADDRESSES_PER_MOVE
}

/// A running voter.
struct Process {
    raft: Arc<Raft>,
    worker: JoinHandle<Result<(), LogError>>,
    image: Image,
    index_seen: u64,
}

/// What all voters must agree on, across restarts.
#[derive(Debug, Default)]
pub struct History {
    hashes: BTreeMap<u64, u64>,
    leaders: BTreeMap<u64, u64>,
    events: BTreeMap<u64, Vec<Event>>,
    /// Broken rules. A panic in a task of openraft would not be noticed.
    pub violations: Vec<String>,
    /// Names whose entries were acknowledged.
    pub acknowledged: BTreeSet<String>,
}

pub struct World {
    pub net: Net,
    processes: BTreeMap<usize, Process>,
    images: BTreeMap<usize, Image>,
    pub history: Arc<Mutex<History>>,
    voters: usize,
    moves: usize,
    compaction: Compaction,
}

impl World {
    /// Starts voters on a network without faults, and waits for a leader.
    pub async fn of(voters: usize, seed: u64, compaction: Compaction) -> Self {
        let net = NetState { chance: mix(seed ^ 0x51), ..NetState::default() };
        let mut world = Self {
            net: Net(Arc::new(Mutex::new(net))),
            processes: BTreeMap::new(),
            images: BTreeMap::new(),
            history: Arc::default(),
            voters,
            moves: 0,
            compaction,
        };
        for voter in 0..voters {
            world.start(voter).await;
        }
        let first = world.raft(0);
        first.bootstrap().await.unwrap();
        world.leader().await;
        let mut ids = BTreeSet::new();
        for voter in 0..voters {
            let raft = world.raft(voter);
            ids.insert(raft.id());
            super::fleet::committed(first.admit(world.peer(voter), false, LONG).await);
        }
        super::fleet::committed(first.set_voters(ids, Demoted::Removed, LONG).await);
        world
    }

    /// The address of a voter from its next start on.
    pub fn address(&self, voter: usize) -> String {
        (voter + self.moves * ADDRESSES_PER_MOVE).to_string()
    }

    /// A voter as a peer of the log, with its current address.
    pub fn peer(&self, voter: usize) -> Peer {
        let id = self.raft(voter).id();
        let name = format!("n{voter}");
        Peer { id, name, address: self.address(voter) }
    }

    /// Gives each voter another address for its next start. No voter may be running.
    pub fn move_all(&mut self) {
        assert!(self.processes.is_empty());
        self.moves += 1;
    }

    /// Restarts a voter without its disk, so that it comes back as another voter.
    pub async fn replace(&mut self, voter: usize) {
        self.crash(voter).await;
        self.images.remove(&voter);
        self.start(voter).await;
        let (_, leader) = self.leader().await;
        super::fleet::committed(leader.admit(self.peer(voter), true, LONG).await);
        let voters = leader.peers().into_iter().map(|(peer, _)| peer.id).collect();
        super::fleet::committed(leader.set_voters(voters, Demoted::Removed, LONG).await);
    }

    pub fn alive(&self) -> Vec<usize> {
        self.processes.keys().copied().collect()
    }

    pub fn dead(&self) -> Vec<usize> {
        (0..self.voters).filter(|voter| !self.processes.contains_key(voter)).collect()
    }

    pub fn raft(&self, voter: usize) -> Arc<Raft> {
        Arc::clone(&self.processes[&voter].raft)
    }

    pub async fn start(&mut self, voter: usize) {
        let kept = self.images.remove(&voter);
        let image = kept.clone().unwrap_or_default();
        let database = builder().create_with_backend(image.clone()).unwrap();
        let disk = if kept.is_some() { Disk::opened(database) } else { Disk::init(database) };
        let me = Contact { name: format!("n{voter}"), address: self.address(voter) };
        let port = Port { me: voter, net: self.net.clone() };
        let history = Arc::clone(&self.history);
        let mut last = 0;
        let events = Box::new(move |index, events: Vec<Event>, _| {
            let mut history = history.lock().unwrap();
            let known = history.events.entry(index).or_insert_with(|| events.clone());
            if *known != events || index <= last {
                history.violations.push(format!("entry {index} after {last}: {events:?} (C1)"));
            }
            last = index;
        });
        let (log, worker) = Raft::on(disk.unwrap(), me, port, Times::FAST, events).unwrap();
        let net = self.net.clone();
        let slow = move || {
            let net = net.clone();
            async move { sleep(Duration::from_micros(200 + net.below(3000))).await }
        };
        let worker = Runtime::spawn(worker.run_here(slow));
        let raft = log.with_compaction(self.compaction).start().await.unwrap();
        let address = self.address(voter);
        self.net.0.lock().unwrap().listeners.insert(address, Arc::clone(&raft));
        self.processes.insert(voter, Process { raft, worker, image, index_seen: 0 });
    }

    /// Ends a voter at any point. Changes that wait for its disk are lost.
    pub async fn crash(&mut self, voter: usize) {
        let Some(process) = self.processes.remove(&voter) else { return };
        self.net.0.lock().unwrap().listeners.remove(&self.address(voter));
        process.worker.abort();
        self.images.insert(voter, process.image.copy());
        drop(process.worker.await);
        drop(process.raft.core.shutdown().await);
    }

    /// Makes all further writes to a voter's disk fail.
    pub fn fill_disk(&self, voter: usize) {
        self.processes[&voter].image.is_full.store(true, Ordering::Relaxed);
    }

    /// Stops a voter cleanly. Returns the result of its disk worker.
    pub async fn stop(&mut self, voter: usize) -> Result<(), LogError> {
        let process = self.processes.remove(&voter).unwrap();
        process.raft.stop().await;
        self.net.0.lock().unwrap().listeners.remove(&self.address(voter));
        self.images.insert(voter, process.image.copy());
        process.worker.await.unwrap()
    }

    /// Checks what must hold at every moment.
    pub fn check(&mut self) {
        let mut history = self.history.lock().unwrap();
        assert!(history.violations.is_empty(), "{:?}", history.violations);
        for process in self.processes.values_mut() {
            assert_eq!(process.raft.failure(), None, "a voter ended by itself");
            let position = process.raft.state().position();
            assert!(position.index >= process.index_seen, "the index went back (C4)");
            process.index_seen = position.index;
            let known = *history.hashes.entry(position.index).or_insert(position.hash);
            assert_eq!(known, position.hash, "equal index {}, two hashes (C3)", position.index);
            let metrics = process.raft.metrics();
            if metrics.state.is_leader() {
                let known = *history.leaders.entry(metrics.current_term).or_insert(metrics.id);
                assert_eq!(known, metrics.id, "term {} has two leaders", metrics.current_term);
            }
        }
    }

    /// Waits for a leader that a majority follows. Returns it with its number.
    pub async fn leader(&self) -> (usize, Arc<Raft>) {
        loop {
            for (voter, process) in &self.processes {
                let raft = &process.raft;
                if raft.is_leader() && raft.read_barrier(Duration::from_millis(400)).await.is_ok() {
                    return (*voter, Arc::clone(raft));
                }
            }
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// The highest term of the running voters.
    pub fn term(&self) -> u64 {
        self.processes.values().map(|process| process.raft.term()).max().unwrap_or_default()
    }

    pub fn terms(&self) -> usize {
        self.history.lock().unwrap().leaders.len()
    }

    pub fn trace(&self) -> String {
        let history = self.history.lock().unwrap();
        format!("{:?} {:?} {:?}", history.hashes, history.leaders, history.acknowledged)
    }
}
