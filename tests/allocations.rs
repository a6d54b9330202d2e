//! The path of a replicated tick allocates nothing: producer, owner and replica, over shared memory
//! and over TCP with the secret, and with journals. The allocator counts for the whole process, so
//! its tests run one at a time. Nor do producers that have ended keep their places, nor does a
//! checkpoint need memory for the whole history.

use arc_swap::ArcSwap;
use core::time::Duration;
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};
use std::alloc::System;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use tokio::runtime::Runtime;
use zepto_client::message::{LanePurpose, LaneRequest};
use zepto_client::producer::{Lanes, Producer};
use zepto_cluster::topology::{Command, Topology};
use zepto_cluster::view::{Destination, View};
use zepto_core::hash::partition_of;
use zepto_core::limits::PRODUCERS_PER_SHARD_MAX;
use zepto_core::slot::{Control, slot_of};
use zepto_core::time::Nanos;
use zepto_core::{Epoch, Incarnation, Kind, NodeId, PartitionId, ProducerId, Tick};
use zepto_journal::{Folder, Found, Grain, Journal, Parts, Record, Recovered, Setup, Writer};
use zepto_market::word::{self, mark, side};
use zepto_market::{Arrival, Follower};
use zepto_protocol::lane::{accept_lane, open_rpc_lane};
use zepto_rpc::{
    ClusterSecret, Config, Handler, HandlerError, Hello, HelloRefusal, Identity, OfferedLane,
    PeerInfo, Peers, Server, Welcome,
};
use zepto_shard::{IngestLaneTerms, ReceiveLaneTerms, Shard, ShardCommand};
use zepto_store::{Store, StoreConfig};
use zepto_transport::mailbox::{self, LaneReceiver, LaneSender, Opened, Silent};
use zepto_transport::{LaneSpec, Shm};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;
static ALONE: Mutex<()> = Mutex::new(());

const SLOTS: u32 = 1024;
const INCARNATION: Incarnation = Incarnation(1);
const SYMBOLS: u32 = 4;

type Lane = (Opened<Shm>, LaneReceiver<Shm>);

fn shared_lane(to: Destination) -> Lane {
    let spec = LaneSpec { nonce: 1, slots: SLOTS };
    let (sender, receiver) = mailbox::lane(&Shm, &Shm, spec).expect("a lane");
    let sender = LaneSender::new(sender, Silent::default());
    (
        Opened { to, incarnation: INCARNATION, sender },
        LaneReceiver::new(receiver, Silent::default()),
    )
}

/// A server that only takes lanes.
struct Taker(SyncSender<LaneReceiver<Shm>>);

impl Handler for Taker {
    fn hello(&self, _: &Hello, _: SocketAddr) -> Result<Welcome, (HelloRefusal, String)> {
        Ok(Welcome { identity: Identity::client("server"), extra: Vec::new() })
    }

    async fn call(
        &self,
        _: Arc<PeerInfo>,
        _: Vec<u8>,
        _: tokio::time::Instant,
    ) -> Result<Vec<u8>, HandlerError> {
        Err(HandlerError::Unknown("only lanes".into()))
    }

    fn take_lane(&self, _: &PeerInfo, offered: OfferedLane) {
        let mut receiver = accept_lane(offered, SLOTS, None).expect("a lane");
        assert_eq!(receiver.poll().expect("an open lane"), 0);
        assert!(self.0.send(receiver).is_ok());
    }
}

/// The runtime that opens the lane is gone afterwards.
fn tcp_lane(to: Destination) -> Lane {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, "0123456789abcdef".repeat(2)).expect("a file");
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o600)).expect("a file");
    let secret = Some(ClusterSecret::open(file.path()).expect("a secret"));
    let config = Config { secret, ..Config::default() };
    let (taker, taken) = sync_channel(1);
    let opened = Runtime::new().expect("a runtime").block_on(async {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let never = std::future::pending();
        tokio::spawn(Server::serve(listener, Arc::new(Taker(taker)), config.clone(), never));
        let peers = Peers::new(config, 1, || Hello::new(Identity::client("test")));
        let purpose = LanePurpose::Producer { memory_only: false };
        let incarnation = INCARNATION;
        let request = LaneRequest { node: to.node, incarnation, shard: 0, slots: SLOTS, purpose };
        open_rpc_lane(&peers, &address, request).await.expect("a lane")
    });
    (opened, taken.recv().expect("a lane"))
}

/// Node 1 owns all partitions, and node 2 has their copies.
fn view() -> View {
    let mut topology = Topology::empty();
    topology.apply(1, 0, &Command::Bootstrap { cluster: 1, bits: 2, copies: 2 });
    for (node, name) in [(1, "a"), (2, "b")] {
        let (name, address, zone) = (name.into(), format!("{name}:1"), String::new());
        let incarnation = INCARNATION;
        let join = Command::Join { name, incarnation, address, shards: 1, weight: 100, zone };
        topology.apply(2 * u64::from(node), 0, &join);
        let activate = Command::Activate { node: NodeId(node), incarnation };
        topology.apply(2 * u64::from(node) + 1, 0, &activate);
    }
    for assignment in &mut topology.placement.assignments {
        assignment.copies[..2].copy_from_slice(&[NodeId(1), NodeId(2)]);
        (assignment.filling, assignment.target) = Default::default();
    }
    topology.placement.check().expect("a valid placement");
    View::compile(topology.placement)
}

struct OneLane(Option<Opened<Shm>>);

impl Lanes for OneLane {
    type Transport = Shm;

    fn request(&mut self, _: Destination, _: Incarnation, _: &View) {}

    fn poll(&mut self) -> Option<Result<Opened<Shm>, Destination>> {
        self.0.take().map(Ok)
    }
}

fn shard(
    node: u32,
    views: &Arc<ArcSwap<View>>,
    commands: Receiver<ShardCommand<Shm>>,
    journals: Option<&Path>,
) -> (Shard<Shm>, Option<Writer>) {
    let identity = zepto_shard::Identity { node: NodeId(node), incarnation: INCARNATION, shard: 0 };
    let config =
        StoreConfig { partition_bits: 2, bytes_max: 64 << 20, retention: Default::default() };
    let (mut store, _) = zepto_store::open(config).expect("a store");
    let parts = journals.map(|folder| journal(&folder.join(node.to_string()), &mut store));
    let mut shard = Shard::new(identity, Arc::clone(views), store, commands);
    let writer = parts.map(|Parts { recorder, producers, writer, .. }| {
        shard.recover(recorder, producers);
        writer
    });
    shard.do_work(Nanos(0), 0);
    (shard, writer)
}

/// A new journal in which no further checkpoint is due.
fn journal(folder: &Path, store: &mut Store) -> Parts {
    let folder = Folder::new(folder);
    folder.make().expect("a folder");
    let found = Found::read(Arc::new(folder), "a", "boot").expect("an empty folder");
    let node = "a".into();
    let names = Arc::new(|_| String::new());
    let incarnation = INCARNATION;
    let interval = 1 << 30;
    let setup = Setup {
        cluster: 1,
        bits: 2,
        node,
        incarnation,
        interval,
        reserve: 0,
        history_bytes_max: u64::MAX,
        scrub_bytes_per_s: 16 << 20,
        grain: <_>::default(),
        names,
    };
    let opened = Journal::open(&found, &setup, vec![Recovered::default()]);
    let (_journal, mut parts) = opened.expect("a journal");
    let mut parts = parts.remove(0);
    parts.complete(store).expect("a checkpoint");
    parts
}

/// The fewest allocations in any run of 300 batches, after enough of them for every buffer to have
/// grown. In some runs the stores grow: each symbol needs a segment for every 1,024 ticks. And
/// once a second, a journal records which ticks are settled.
fn allocations(lane: fn(Destination) -> Lane, journals: Option<&Path>) -> usize {
    let views = Arc::new(ArcSwap::from_pointee(view()));
    let [(to_owner, (mut owner, first)), (to_replica, (mut replica, second))] =
        [1, 2].map(|node| {
            let (sender, commands) = sync_channel(4);
            (sender, shard(node, &views, commands, journals))
        });
    let mut writers: Vec<Writer> = first.into_iter().chain(second).collect();
    let [first, second] = [1, 2].map(|node| lane(Destination { node: NodeId(node), shard: 0 }));
    let terms = ReceiveLaneTerms { node: NodeId(1), incarnation: INCARNATION };
    assert!(
        to_owner
            .send(ShardCommand::IngestLane(first.1, IngestLaneTerms::default(), Default::default()))
            .is_ok()
    );
    assert!(to_owner.send(ShardCommand::SendLane(second.0)).is_ok());
    assert!(to_replica.send(ShardCommand::ReceiveLane(second.1, terms)).is_ok());
    let mut producer = Producer::new(ProducerId(7), views, OneLane(Some(first.0)));
    producer.know_symbols(SYMBOLS);
    let mut now = Nanos(0);
    let mut batches = |count: u32, ticks: u32| {
        for _ in 0..count {
            for symbol in (0..SYMBOLS).cycle().take(ticks as usize) {
                let event_time_ns = now.0;
                let kind = Kind::TRADE;
                let tick = Tick { event_time_ns, symbol, kind, size: 1, ..Tick::default() };
                producer.ingest(&tick).expect("room");
            }
            while !producer.is_final() {
                now = now.after(Duration::from_micros(100));
                producer.publish();
                owner.do_work(now, 0);
                replica.do_work(now, 0);
                writers.iter_mut().for_each(|writer| assert_eq!(writer.step(), None));
                producer.poll(now);
            }
        }
    };
    batches(2000, 2 * SYMBOLS);
    let runs = [(); 3].map(|()| {
        let region = Region::new(ALLOCATOR);
        batches(300, SYMBOLS);
        region.change().allocations + region.change().reallocations
    });
    assert_eq!(replica.counters().replicated, owner.counters().appended);
    assert_eq!(producer.account().settled, u64::from(4900 * SYMBOLS));
    runs.into_iter().fold(usize::MAX, usize::min)
}

#[test]
fn replicated_batches_allocate_nothing() {
    let _alone = ALONE.lock();
    assert_eq!([allocations(shared_lane, None), allocations(tcp_lane, None)], [0, 0]);
    let journals = tempfile::tempdir().expect("a folder");
    assert_eq!(allocations(shared_lane, Some(journals.path())), 0);
}

/// The bytes that a checkpoint of one tick allocates, in a history of so many slices.
fn bytes_of_checkpoint(slices: u64) -> usize {
    let folder = tempfile::tempdir().expect("a folder");
    let partition = PartitionId(0);
    let config = StoreConfig { partition_bits: 2, bytes_max: 64 << 20, retention: <_>::default() };
    let (mut store, _) = zepto_store::open(config).expect("a store");
    store.keep_history();
    store.evict_beyond(0);
    let mut parts = journal(folder.path(), &mut store);
    let symbol = (0..).find(|it| partition_of(0, *it, 2) == partition).expect("a symbol");
    store.open_partition(partition, Epoch(1), 1).expect("a partition");
    parts.recorder.record(Record::Open { partition, base_epoch: Epoch(1), began: Epoch(1) });
    // Ticks that are a span apart get a slice each.
    let mut add_slices = |count: u64| {
        let from = store.next_sequence(partition).expect("a partition");
        let end = from + count * Grain::default().span;
        store.truncate(partition, from).expect("a partition");
        parts.recorder.record(Record::Fill { partition, from });
        for sequence in (from..end).step_by(Grain::default().span as usize) {
            let tick = Tick { symbol, sequence, ..Tick::default() };
            store.backfill(&tick).expect("room");
            parts.recorder.row(&slot_of(&tick));
        }
        store.resume(partition, end).expect("a partition");
        parts.recorder.record(Record::Filled { partition, end });
        parts.recorder.record(Record::Settled { partition, end });
        parts.recorder.want_checkpoint();
        parts.recorder.hand_over(&store, &parts.producers);
        parts.writer.step();
        parts.recorder.poll();
        let region = Region::new(ALLOCATOR);
        parts.checkpointer.step(Nanos(0));
        while parts.recorder.evict(&mut store) {}
        region.change().bytes_allocated
    };
    let first = add_slices(slices);
    assert!(first as u64 > slices * 100, "the slices are saved");
    [1; 4].map(add_slices).into_iter().fold(usize::MAX, usize::min)
}

#[test]
fn checkpoint_does_not_copy_the_catalog_of_a_long_history() {
    let _alone = ALONE.lock();
    let [short, long] = [2_000, 20_000].map(bytes_of_checkpoint);
    assert!(long * 10 <= short * 13, "{long} bytes, and {short} with a tenth of the slices");
}

#[test]
fn warm_book_allocates_nothing() {
    let _alone = ALONE.lock();
    let event = |row: u64| {
        let random = zepto_core::hash::mix(row);
        let (kind, action) = match row {
            0 => (Kind::CLEAR, mark::RESET),
            _ if random & 1 == 0 => (Kind::OTHER, mark::ADD),
            _ => (Kind::OTHER, mark::CANCEL),
        };
        let user = [0, word::of(action, side::BUY, 1 + (random >> 8) % 3_000)];
        Tick { kind, price: (random >> 52) as i64, size: 1, user, ..Tick::default() }
    };
    let mut book = Follower::default();
    let mut allocations_of_a_day = || {
        let region = Region::new(ALLOCATOR);
        (0..20_000).for_each(|row| assert_eq!(book.add(&event(row)), Ok(Arrival::InOrder)));
        region.change().allocations + region.change().reallocations
    };
    let days = [(); 4].map(|()| allocations_of_a_day());
    assert_eq!(days[2..], [0, 0]);
}

#[test]
fn replica_forgets_producers_that_have_ended() {
    let _alone = ALONE.lock();
    let views = Arc::new(ArcSwap::from_pointee(view()));
    let [(to_owner, mut owner), (to_replica, mut replica)] = [1, 2].map(|node| {
        let (sender, commands) = sync_channel(4);
        (sender, shard(node, &views, commands, None).0)
    });
    let lane = |node| shared_lane(Destination { node: NodeId(node), shard: 0 });
    let copies = lane(2);
    let terms = ReceiveLaneTerms { node: NodeId(1), incarnation: INCARNATION };
    assert!(to_owner.send(ShardCommand::SendLane(copies.0)).is_ok());
    assert!(to_replica.send(ShardCommand::ReceiveLane(copies.1, terms)).is_ok());
    let (opened, receiver) = lane(1);
    assert!(
        to_owner
            .send(ShardCommand::IngestLane(receiver, Default::default(), Default::default()))
            .is_ok()
    );
    let mut sender = opened.sender;
    let mut now = Nanos(0);
    for _ in 0..3 {
        owner.do_work(now, 0);
        replica.do_work(now, 0);
    }
    // Each takes the place of the one before, and sends its first tick.
    for id in 1..=3 * PRODUCERS_PER_SHARD_MAX as u64 {
        let bind = Control::BindProducer { index: 0, producer: ProducerId(id) };
        for slot in [bind.slot(), slot_of(&Tick { sequence: 1, ..Tick::default() })] {
            sender.push(&slot).expect("room");
        }
        sender.publish();
        for _ in 0..10 {
            now = now.after(Duration::from_millis(100));
            owner.do_work(now, 0);
            replica.do_work(now, 0);
        }
        let settled = sender.poll().expect("a lane").settled;
        assert_eq!((settled, replica.counters().replicated), (2 * id, id));
        sender.release(settled);
    }
}
