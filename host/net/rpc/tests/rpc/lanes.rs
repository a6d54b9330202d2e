//! Lanes over real sockets: every slot arrives once and in order, refusals come before the settled
//! index, and both sides are notified of the end.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::sync::{Arc, Mutex, MutexGuard};

use crate::common::*;
use zepto_abi::Refusal;
use zepto_core::hash::mix;
use zepto_rpc::frame::{Kind, decode_reason};
use zepto_rpc::lane::FIRST_LANE;
use zepto_rpc::{
    CallError, CloseReason, Config, Hello, LaneEnd, LaneFailure, LaneSink, OfferedLane, Peers,
    ReceivingConnection, RefusedRange, SendingConnection,
};

fn slot(index: u64) -> [u8; 64] {
    let mut slot = [0; 64];
    for (word, bytes) in slot.as_chunks_mut::<8>().0.iter_mut().enumerate() {
        *bytes = mix(index * 8 + word as u64).to_le_bytes();
    }
    slot
}

/// What a sink has seen.
#[derive(Default)]
struct Seen {
    consumed: u64,
    settled: u64,
    refusals: Vec<RefusedRange>,
    received: u64,
    unsettled_max: u64,
    ends: Vec<LaneEnd>,
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Seen>>);

impl Log {
    fn get(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

/// Checks every slot; consumes, settles and refuses at random.
struct Sink {
    log: Log,
    random: u64,
    capacity: u64,
    /// Never settle beyond this index.
    settle_max: u64,
    fail_at: u64,
}

impl Sink {
    fn new(capacity: u64) -> (Sink, Log) {
        let log = Log::default();
        let sink =
            Sink { log: log.clone(), random: 2, capacity, settle_max: u64::MAX, fail_at: u64::MAX };
        (sink, log)
    }
}

impl LaneSink for Sink {
    fn capacity(&self) -> u64 {
        self.capacity
    }

    fn push(&mut self, slots: &[u8]) -> Result<usize, LaneFailure> {
        let mut seen = self.log.get();
        let slots = slots.as_chunks::<64>().0;
        for bytes in slots {
            assert_eq!(*bytes, slot(seen.received), "slot {}", seen.received);
            seen.received += 1;
            if seen.received > self.fail_at {
                return Err(LaneFailure("the disk is full".to_owned()));
            }
        }
        seen.unsettled_max = seen.unsettled_max.max(seen.received - seen.settled);
        assert!(seen.received - seen.settled <= self.capacity, "the window was exceeded");
        Ok(slots.len())
    }

    fn poll_credit(
        &mut self,
        refusals: &mut Vec<RefusedRange>,
    ) -> Result<Option<(u64, u64)>, LaneFailure> {
        let mut seen = self.log.get();
        self.random = mix(self.random);
        if self.random.is_multiple_of(3) {
            return Ok(None);
        }
        let step = 1 + self.random % 200;
        let consumed = seen.consumed.saturating_add(step).min(seen.received);
        if self.random.is_multiple_of(7) && consumed > seen.consumed {
            let count = ((consumed - seen.consumed) / 2).max(1) as u32;
            let range =
                RefusedRange { first: seen.consumed, count, reason: Refusal::NotOwner.code() };
            seen.refusals.push(range);
            refusals.push(range);
        }
        let behind = self.random % 50;
        let settled = consumed.saturating_sub(if consumed == seen.received { 0 } else { behind });
        let settled = settled.max(seen.settled).min(self.settle_max);
        let moved = (consumed, settled) != (seen.consumed, seen.settled);
        (seen.consumed, seen.settled) = (consumed, settled);
        Ok(moved.then_some((consumed, settled)))
    }

    fn closed(&mut self, end: &LaneEnd) {
        self.log.get().ends.push(end.clone());
    }
}

async fn open(address: &str, config: Config) -> Result<SendingConnection, CallError> {
    Peers::new(config, 1, hello).open_lane(address, b"shard 3", LONG).await
}

async fn offered(node: &Node) -> OfferedLane {
    until("a lane is offered", || !node.handler.offered.lock().unwrap().is_empty()).await;
    let offered = node.handler.offered.lock().unwrap().remove(0);
    assert_eq!(offered.request(), b"shard 3");
    offered
}

/// Both ends of a lane. The server has stopped: an open lane needs no task.
async fn lane(config: Config, sink: Sink) -> (SendingConnection, ReceivingConnection) {
    let node = Node::start(config.clone()).await;
    let (outgoing, incoming) = tokio::join!(open(&node.address, config), async {
        let mut incoming = offered(&node).await.accept(Box::new(sink)).unwrap();
        incoming.answer().unwrap();
        incoming
    });
    assert!(node.stopped().await.is_complete());
    (outgoing.unwrap(), incoming)
}

fn alone(_: u64, _: &[u8]) -> Result<Box<dyn LaneSink>, LaneEnd> {
    Err(LaneEnd::Failed("no further lane".to_owned()))
}

/// Calls `step` until it fails, and returns why.
async fn end_of(mut step: impl FnMut() -> Result<(), LaneEnd>) -> LaneEnd {
    within(async {
        loop {
            match step() {
                Ok(()) => tokio::task::yield_now().await,
                Err(end) => return end,
            }
        }
    })
    .await
}

/// Publishes `total` slots in random amounts. Each arrives once and in order, and each refusal
/// before the settled index passes its slots.
async fn every_slot_arrives_once(config: Config, window: u64, total: u64) -> Log {
    let (sink, there) = Sink::new(window);
    let (mut outgoing, mut incoming) = lane(config, sink).await;
    let mut random = 1;
    let mut published = 0;
    let mut refusals = Vec::new();
    let end = end_of(|| {
        random = mix(random);
        // Often none, sometimes one, sometimes more than a frame.
        published = total.min(published + [0, 0, 1, 7, 300, 3000][(random % 6) as usize]);
        outgoing.send(FIRST_LANE, published, slot)?;
        incoming.receive(alone)?;
        incoming.answer()?;
        let settled = outgoing.sending(FIRST_LANE).unwrap().settled();
        outgoing.receive()?;
        let sending = outgoing.sending(FIRST_LANE).unwrap();
        assert!(sending.refusals.iter().all(|range| range.first >= settled));
        refusals.extend(sending.refusals.drain(..));
        if sending.settled() == total { Err(LaneEnd::Finished) } else { Ok(()) }
    });
    assert_eq!(end.await, LaneEnd::Finished);
    assert_eq!(there.get().received, total);
    assert_eq!(refusals, there.get().refusals, "each refusal once, in order");
    outgoing.close(&LaneEnd::Finished);
    assert_eq!(end_of(|| incoming.receive(alone)).await, LaneEnd::Finished);
    there
}

#[tokio::test]
async fn slots_arrive_once_in_order() {
    let there = every_slot_arrives_once(Config::default(), 4096, 200_000).await;
    assert!(there.get().refusals.len() > 100, "the test refuses a lot");
    assert!(there.get().unsettled_max > 4000, "the window was used to its end");
}

#[tokio::test]
async fn encrypted_slots_arrive_once_in_order() {
    every_slot_arrives_once(secure(OLD_KEY), 4096, 200_000).await;
}

#[tokio::test]
async fn window_of_one_slot_works() {
    every_slot_arrives_once(Config::default(), 1, 50).await;
}

#[tokio::test]
async fn full_socket_neither_blocks_nor_loses_slots() {
    for config in [Config::default(), secure(OLD_KEY)] {
        let (sink, there) = Sink::new(1 << 20);
        let (mut outgoing, mut incoming) = lane(config, sink).await;
        outgoing.send(FIRST_LANE, 1 << 20, slot).unwrap();
        assert!(outgoing.is_blocked(), "no socket holds 64 MiB");
        let total = outgoing.sending(FIRST_LANE).unwrap().sent() + 5000;
        end_of(|| {
            incoming.receive(alone).unwrap();
            outgoing.send(FIRST_LANE, total, slot).unwrap();
            if there.get().received == total { Err(LaneEnd::Finished) } else { Ok(()) }
        })
        .await;
        assert!(!outgoing.is_blocked());
    }
}

#[tokio::test]
async fn lost_connection_ends_lane_on_both_sides() {
    let (mut outgoing, incoming) = lane(Config::default(), Sink::new(16).0).await;
    drop(incoming);
    let end =
        end_of(|| outgoing.send(FIRST_LANE, 16, slot).and_then(|()| outgoing.receive())).await;
    assert!(matches!(end, LaneEnd::Connection(_)), "{end}");

    let (sink, there) = Sink::new(16);
    let (mut outgoing, mut incoming) = lane(Config::default(), sink).await;
    outgoing.send(FIRST_LANE, 10, slot).unwrap();
    drop(outgoing);
    assert_eq!(
        end_of(|| incoming.receive(alone)).await,
        LaneEnd::Connection(CloseReason::PeerClosed)
    );
    assert_eq!(there.get().received, 10, "what was sent before has arrived");
}

#[tokio::test]
async fn sender_learns_why_its_lane_failed() {
    let (mut sink, there) = Sink::new(4096);
    sink.fail_at = 50;
    let (mut outgoing, mut incoming) = lane(Config::default(), sink).await;
    outgoing.send(FIRST_LANE, 100, slot).unwrap();
    let end = end_of(|| incoming.receive(alone)).await;
    incoming.close(&end);
    assert_eq!(there.get().ends, [LaneEnd::Failed("the disk is full".to_owned())]);
    let end = end_of(|| outgoing.receive()).await;
    assert_eq!(end, LaneEnd::Peer("failed: the disk is full".to_owned()));
}

/// The first lane has a full window all the time, and leaves in the end, as does one of the others.
#[tokio::test]
async fn lanes_of_a_connection_neither_wait_for_nor_end_each_other() {
    for config in [Config::default(), secure(OLD_KEY)] {
        let (sink, first) = Sink::new(64);
        let (mut outgoing, mut incoming) = lane(config, Sink { settle_max: 0, ..sink }).await;
        let lanes = [FIRST_LANE, outgoing.join(b"2"), outgoing.join(b"3")];
        let mut logs = Vec::new();
        outgoing.send(lanes[1], 1, slot).unwrap();
        assert_eq!(outgoing.sending(lanes[1]).unwrap().sent(), 0, "it is not confirmed yet");
        for total in [5_000, 10_000] {
            let end = end_of(|| {
                lanes.iter().try_for_each(|lane| outgoing.send(*lane, total, slot))?;
                incoming.receive(|lane, open| {
                    assert_eq!(open, lane.to_string().as_bytes());
                    let (sink, log) = Sink::new(64);
                    logs.push(log);
                    Ok(Box::new(sink))
                })?;
                lanes[1..=logs.len()].iter().for_each(|lane| incoming.confirm(*lane));
                incoming.answer()?;
                outgoing.receive()?;
                let is_done = lanes[1..].iter().all(|lane| {
                    let is_open = outgoing.is_open(*lane);
                    let sending = outgoing.sending(*lane);
                    sending.map(|it| (it.refusals.clear(), it.settled()).1) == Some(total)
                        || !is_open
                });
                if is_done { Err(LaneEnd::Finished) } else { Ok(()) }
            });
            assert_eq!(end.await, LaneEnd::Finished);
            outgoing.leave(FIRST_LANE);
            incoming.leave(lanes[1]);
        }
        let received = [&first, &logs[0], &logs[1]].map(|log| log.get().received);
        assert_eq!(received, [64, 5_000, 10_000]);
        assert_eq!(first.get().ends, [LaneEnd::Peer("dropped".to_owned())]);
    }
}

#[tokio::test]
async fn too_many_lanes_end_their_connection() {
    let (mut outgoing, mut incoming) = lane(Config::default(), Sink::new(1).0).await;
    for _ in 0..100 {
        let lane = outgoing.join(b"");
        outgoing.leave(lane);
    }
    assert_eq!(outgoing.flush(), Ok(true));
    let end = end_of(|| incoming.receive(|_, _| Ok(Box::new(Sink::new(1).0)))).await;
    assert!(matches!(end, LaneEnd::Protocol(_)), "{end}");
}

#[tokio::test]
async fn refused_lane_reports_reason() {
    let node = Node::start(Config::default()).await;
    let refusing = async { offered(&node).await.refuse(Refusal::NotReady, "not now") };
    let (refused, ()) = tokio::join!(open(&node.address, Config::default()), refusing);
    let text = "not now".to_owned();
    assert_eq!(refused.err(), Some(CallError::Refused { reason: Refusal::NotReady, text }));
    for capacity in [0, u64::MAX] {
        let (sink, there) = Sink::new(capacity);
        let accepting = async { offered(&node).await.accept(Box::new(sink)).is_none() };
        let (refused, is_refused) = tokio::join!(open(&node.address, Config::default()), accepting);
        let text = format!("a window of {capacity} slots is not supported");
        let error = CallError::Refused { reason: Refusal::LimitReached, text: text.clone() };
        assert_eq!((refused.err(), is_refused), (Some(error), true));
        assert_eq!(there.get().ends, [LaneEnd::Failed(text)]);
    }
    let peers = Peers::new(Config::default(), 1, hello);
    let long = peers.open_lane(&node.address, &[0; 5000], LONG).await.err();
    assert!(matches!(long, Some(CallError::NotSent(_))), "{long:?}");
    node.stopped().await;
}

fn data(first: u64, slots: u64) -> Vec<u8> {
    let slots = (0..slots).flat_map(|at| slot(first.wrapping_add(at) % 1000));
    first.to_le_bytes().into_iter().chain(slots).collect()
}

#[tokio::test]
async fn invalid_data_ends_lane_with_reason() {
    let node = Node::start(Config::default()).await;
    let cases = [
        (1, 1, "received slot 1, expected 0"),
        (0, 17, "17 unsettled slots in a window of 16"),
        (u64::MAX, 1, "received slot 18446744073709551615, expected 0"),
        (0, 0, "invalid slot data of 0 bytes"),
        (7, 0, "invalid slot data of 0 bytes"),
    ];
    for (first, slots, text) in cases {
        let for_lanes = Hello { extra: b"lane".to_vec(), ..hello() };
        let mut peer = Raw::greeting(&node.address, &for_lanes).await;
        peer.send(Kind::LaneOpen, FIRST_LANE, 1000, b"shard 3").await;
        let (sink, there) = Sink::new(16);
        let mut incoming = offered(&node).await.accept(Box::new(sink)).unwrap();
        incoming.answer().unwrap();
        let window = 16u64.to_le_bytes().to_vec();
        assert_eq!(peer.next().await, Some((Kind::LaneOpened, FIRST_LANE, window)));
        peer.send(Kind::LaneData, FIRST_LANE, 0, &data(first, slots)).await;
        let end = end_of(|| incoming.receive(alone)).await;
        incoming.close(&end);
        let (kind, id, reason) = peer.next().await.unwrap();
        assert_eq!((kind, id), (Kind::LaneClose, FIRST_LANE));
        let expected = format!("protocol violation: {text}");
        assert_eq!(decode_reason(&reason).unwrap().1, expected);
        assert_eq!(there.get().ends, [LaneEnd::Protocol(text.to_owned())]);
    }
    node.stopped().await;
}
