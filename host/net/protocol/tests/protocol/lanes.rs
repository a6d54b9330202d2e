//! The lanes of a producer on one connection, with threads that sleep until they are woken.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "tests")]

use core::time::Duration;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, mpsc};
use std::task::Wake;
use zepto_core::hash::mix;
use zepto_core::time::Nanos;
use zepto_core::{Incarnation, NodeId};
use zepto_protocol::lane::accept_lane;
use zepto_protocol::lane::ucx::{Dialer, LaneList, NodeAddress};
use zepto_protocol::message::{self, LanePurpose, LaneRequest};
use zepto_rpc::{
    Config, Handler, HandlerError, Hello, HelloRefusal, Identity, OfferedLane, PeerInfo, Peers,
    Server, Welcome,
};
use zepto_transport::mailbox::{LaneReceiver, LaneSender};
use zepto_transport::waiting::Poller;
use zepto_transport::{AnyTransport, Shm};

const SHARDS: u16 = 4;
const SLOTS: u32 = 1 << 10;
/// A thread that sleeps so long has missed its wakeup.
const LONG: Duration = Duration::from_secs(60);
/// The slot that tells a shard to drop its lane.
const LEAVE: u64 = u64::MAX;

#[derive(Clone)]
struct Node {
    shards: Vec<(Arc<Poller>, mpsc::Sender<LaneReceiver<Shm>>)>,
    connections: Arc<AtomicUsize>,
}

impl Node {
    fn give(&self, shard: u16, mut lane: LaneReceiver<Shm>) {
        let (poller, lanes) = &self.shards[usize::from(shard)];
        lane.link().watch(poller).unwrap();
        assert!(lanes.send(lane).is_ok());
        poller.wake();
    }
}

impl Handler for Node {
    fn hello(&self, _: &Hello, _: SocketAddr) -> Result<Welcome, (HelloRefusal, String)> {
        Ok(Welcome { identity: Identity::client("node"), extra: Vec::new() })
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
        self.connections.fetch_add(1, SeqCst);
        let request = message::decode::<LaneRequest>(offered.request());
        let node = self.clone();
        let further = Box::new(move |shard, lane| node.give(shard, lane));
        self.give(request.unwrap().shard, accept_lane(offered, SLOTS, Some(further)).unwrap());
    }
}

#[derive(Default)]
struct Rests(AtomicBool);

impl Wake for Rests {
    fn wake(self: Arc<Self>) {
        assert!(self.0.swap(false, SeqCst), "a lane is roused once");
    }
}

/// Settles all slots, and lets lanes rest as soon as they can.
fn shard(poller: &Poller, new: &mpsc::Receiver<LaneReceiver<Shm>>, is_over: &AtomicBool) {
    let mut lanes: Vec<(LaneReceiver<Shm>, Arc<Rests>)> = Vec::new();
    let mut random = 0;
    while !is_over.load(SeqCst) {
        poller.check(Nanos(0)).unwrap();
        for mut lane in new.try_iter() {
            lane.load().unwrap();
            assert_eq!(lane.tail(), 0, "slots have come before the lane had its place");
            lanes.push((lane, Arc::default()));
        }
        let mut has_work = false;
        lanes.retain_mut(|(lane, rests)| {
            if rests.0.load(SeqCst) {
                return true;
            }
            lane.set_parked(true);
            let is_left = lane.is_left();
            let count = lane.poll().unwrap();
            for index in lane.consumed()..lane.tail() {
                match lane.slot(index)[0] {
                    LEAVE => return false,
                    word => assert_eq!(word, index),
                }
            }
            lane.consume(count);
            let end = lane.tail();
            lane.settle(end);
            lane.publish();
            has_work |= count > 0 || lane.needs_polling() || lane.is_left();
            random = mix(random + 1);
            if count == 0 && random.is_multiple_of(2) {
                rests.0.store(true, SeqCst);
                if !lane.rest(|| Arc::clone(rests).into()) {
                    rests.0.store(false, SeqCst);
                    has_work = true;
                }
            }
            !is_left
        });
        if !has_work {
            poller.wait(2 * LONG).unwrap();
        }
    }
}

/// Sleeps until all slots are settled, or their lanes have ended.
fn settle(poller: &Poller, lanes: &mut [Option<LaneSender<AnyTransport>>]) {
    loop {
        let mut waits = false;
        for lane in lanes.iter_mut().flatten() {
            let settled = lane.poll().unwrap().settled;
            lane.release(settled);
            waits |= settled < lane.tail() && !lane.is_left();
        }
        if !waits {
            return;
        }
        assert!(poller.wait(LONG).unwrap(), "a slot was never settled");
    }
}

/// Lanes come and go at both ends, also those whose shards read the socket for the others.
#[test]
fn lanes_share_one_connection_and_miss_no_wakeup() {
    let is_over = Arc::new(AtomicBool::new(false));
    let start = |_| {
        let poller = Poller::new().unwrap();
        let (lanes, new) = mpsc::channel();
        let own = Arc::clone(&poller);
        let is_over = Arc::clone(&is_over);
        ((poller, lanes), std::thread::spawn(move || shard(&own, &new, &is_over)))
    };
    let (shards, threads): (_, Vec<_>) = (0..SHARDS).map(start).unzip();
    let node = Node { shards, connections: Arc::default() };
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let at = NodeAddress { name: "a".into(), address: listener.local_addr().unwrap().to_string() };
    let never = std::future::pending();
    runtime.spawn(Server::serve(listener, Arc::new(node.clone()), Config::default(), never));
    for seed in 0..10 {
        let peers = Peers::new(Config::default(), 1, || Hello::new(Identity::client("producer")));
        let poller = Poller::new().unwrap();
        let dialer = Dialer::new(peers, Vec::new(), poller.clone(), None, LaneList::default());
        let open = |shard| {
            let node = NodeId(1);
            let incarnation = Incarnation(1);
            let purpose = LanePurpose::Producer { memory_only: false };
            let request = LaneRequest { node, incarnation, shard, slots: SLOTS, purpose };
            let mut lane = runtime.block_on(dialer.open_lane(&at, request)).unwrap().sender;
            lane.link().watch(&poller).unwrap();
            Some(lane)
        };
        node.connections.store(0, SeqCst);
        let mut lanes = Vec::from_iter((0..SHARDS).map(open));
        for step in 0..300 {
            let random = mix(seed << 32 | step);
            for (shard, lane) in (0..).zip(&mut lanes) {
                let lane = lane.as_mut().unwrap();
                assert!(!lane.is_left(), "seed {seed}, step {step}");
                let first = lane.tail();
                let slots = [0, 0, 1, 900][(random >> (2 * shard) & 3) as usize];
                for index in first..first + slots {
                    lane.push_and_tell(&[index; 8]).unwrap();
                }
                lane.publish();
            }
            settle(&poller, &mut lanes);
            if (random >> 32).is_multiple_of(20) {
                let shard = (random >> 16) as u16 % SHARDS;
                lanes[usize::from(shard)] = None;
                lanes[usize::from(shard)] = open(shard);
            }
        }
        assert_eq!(node.connections.load(SeqCst), 1);
        for ended in 0..lanes.len() {
            for (shard, lane) in lanes.iter_mut().flatten().enumerate().skip(ended) {
                assert!(!lane.is_left(), "seed {seed}");
                let word = if shard == ended { LEAVE } else { lane.tail() };
                lane.push(&[word; 8]).unwrap();
                lane.publish();
            }
            settle(&poller, &mut lanes);
        }
    }
    is_over.store(true, SeqCst);
    node.shards.iter().for_each(|(poller, _)| poller.wake());
    threads.into_iter().for_each(|thread| thread.join().unwrap());
}
