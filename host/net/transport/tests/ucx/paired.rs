//! Lanes whose grants travel beside UCX. On a machine with RDMA, `ZEPTO_UCX_WAY=puts` makes these
//! tests insist on puts.

use super::{exchange_grants, pattern, spec, ucx, until};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};
use std::alloc::System;
use std::sync::Arc;
use std::time::Duration;
use zepto_transport::conformance::Pair;
use zepto_transport::mailbox::{LaneReceiver, LaneSender, lane};
use zepto_transport::ucx::{Paired, Path, Way};
use zepto_transport::waiting::Poller;
use zepto_transport::{Region, Remote, Transport, Ucx};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

zepto_transport::conformance!(suite, || {
    // With a lane, the workers are connected before the suite counts its steps.
    let ends = Lane::new().workers.map(Paired::new);
    Pair::new(ends[0].clone(), ends[1].clone(), move || exchange_grants(&ends))
});

/// An open lane between two workers. Of each pair, the sender's is the first.
struct Lane {
    tx: LaneSender<Paired>,
    rx: LaneReceiver<Paired>,
    paths: [Path; 2],
    workers: [Ucx; 2],
    pollers: [Arc<Poller>; 2],
}

impl Lane {
    fn new() -> Self {
        Self::between([ucx(), ucx()])
    }

    fn between(workers: [Ucx; 2]) -> Self {
        let ends = workers.clone().map(Paired::new);
        let (mut tx, mut rx) = lane(&ends[0], &ends[1], spec(256)).expect("a lane");
        exchange_grants(&ends);
        until("both ends are open", || {
            workers.iter().for_each(Ucx::help);
            assert!(!tx.is_left() && !rx.is_left());
            tx.open().expect("our credit") & rx.open().expect("our slots")
        });
        let paths = [Path::new(tx.region(), tx.remote()), Path::new(rx.region(), rx.remote())]
            .map(|it| it.expect("an open end"));
        if std::env::var_os("ZEPTO_UCX_WAY").is_some() {
            assert_eq!(paths.each_ref().map(Path::way_out), [Way::Puts; 2]);
        }
        let pollers = workers.clone().map(|worker| {
            let poller = Poller::new().expect("a poller");
            poller.drive(worker).expect("a descriptor");
            poller
        });
        let tx = LaneSender::new(tx, paths[0].link(false));
        Self { tx, rx: LaneReceiver::new(rx, paths[1].link(false)), paths, workers, pollers }
    }

    fn send(&mut self, count: u64) {
        for index in self.tx.head()..self.tx.head() + count {
            self.tx.push(&pattern(index)).expect("room");
        }
        self.tx.publish();
    }

    /// Checks and settles the slots that have arrived.
    fn take(&mut self) {
        self.rx.poll().expect("a valid tail");
        let first = self.rx.consumed();
        let end = self.rx.tail();
        (first..end).for_each(|index| assert_eq!(self.rx.slot(index), pattern(index)));
        self.rx.consume(end - first);
        self.rx.settle(end);
        self.rx.publish();
    }

    fn settle(&mut self) {
        until("all is settled", || {
            self.workers.iter().for_each(Ucx::help);
            self.take();
            self.tx.poll().expect("valid cursors").settled == self.tx.head()
        });
        let head = self.tx.head();
        self.tx.release(head);
    }

    /// Parks both ends, until neither wakes the other any more.
    fn fall_asleep(&mut self) {
        let is_quiet = |_| {
            self.tx.set_parked(true);
            self.rx.set_parked(true);
            self.tx.poll().expect("valid cursors");
            self.rx.poll().expect("a valid tail");
            self.pollers.iter().filter(|it| is_woken(it, 20)).count() == 0
        };
        assert!((0..100).any(is_quiet), "the ends keep each other awake");
    }
}

fn is_woken(poller: &Poller, within_ms: u64) -> bool {
    poller.wait(Duration::from_millis(within_ms)).expect("a wait")
}

#[test]
fn batch_takes_two_operations_and_no_wakeup() {
    let mut lane = Lane::new();
    // The fifth one wraps.
    for (slots, expected) in [(1, 2), (64, 2), (64, 2), (64, 2), (64, 3)] {
        let before = lane.paths[0].sent();
        lane.send(slots);
        lane.settle();
        let after = lane.paths[0].sent();
        let puts = after.puts - before.puts;
        let messages = after.messages - before.messages;
        match lane.paths[0].way_out() {
            Way::Puts => assert_eq!((puts, messages), (expected, 0)),
            Way::Messages => assert!(puts == 0 && messages <= expected),
            Way::Mapped => assert_eq!((puts, messages), (0, 0)),
        }
    }
}

#[test]
fn each_end_wakes_the_other() {
    let mut lane = Lane::new();
    for _ in 0..5 {
        lane.fall_asleep();
        assert!(!lane.rx.needs_polling());
        lane.send(1);
        assert!(!lane.tx.needs_polling());
        until("the receiver has the slot", || {
            assert!(is_woken(&lane.pollers[1], 10_000));
            lane.rx.poll().expect("a valid tail") == 1
        });
        lane.fall_asleep();
        lane.take();
        until("the sender has the answer", || {
            assert!(is_woken(&lane.pollers[0], 10_000));
            lane.tx.poll().expect("valid cursors").settled == lane.tx.head()
        });
    }
}

#[test]
fn request_that_passes_a_put_is_answered() {
    let mut lane = Lane::new();
    lane.send(1);
    let before = lane.paths[0].sent().messages;
    lane.rx.set_parked(true);
    let expected = before + u64::from(lane.paths[0].way_out() == Way::Puts);
    until("the sender answers", || {
        lane.workers.iter().for_each(Ucx::help);
        lane.tx.poll().expect("valid cursors");
        lane.paths[0].sent().messages >= expected
    });
}

#[test]
fn closed_lane_leaves_the_others_alone() {
    let mut first = Lane::new();
    let mut second = Lane::between(first.workers.clone());
    let before = first.paths[0].sent();
    first.paths[0].beat(7);
    assert_ne!(first.paths[0].sent(), before, "a heartbeat tests UCX, also beside mapped memory");
    first.paths.iter().for_each(Path::close);
    until("both have closed", || {
        first.workers.iter().for_each(Ucx::help);
        first.paths.iter().all(Path::is_closed)
    });
    assert_eq!(first.paths[1].beats(), 7);
    drop((first.rx, first.paths));
    first.tx.push(&pattern(0)).expect("room");
    first.tx.publish();
    second.send(64);
    second.settle();
    assert!(!second.tx.is_left());
}

#[test]
fn late_writer_reaches_no_memory() {
    let Lane { mut tx, rx, paths: [path, other], workers, .. } = Lane::new();
    drop((rx, other));
    // The system is likely to give this region the addresses of the last one.
    let ends = workers.clone().map(Paired::new);
    let (_region, address) = ends[0].register(tx.region().lines()).expect("a region");
    let next = ends[1].connect(address, tx.region().lines()).expect("its reader");
    (1..=64).for_each(|index| assert!(tx.push(&pattern(index)).is_ok()));
    let mut rounds = 0;
    until("the device refuses the key", || {
        workers.iter().for_each(Ucx::help);
        rounds += 1;
        if path.way_out() == Way::Puts { path.has_failed() } else { rounds > 1_000 }
    });
    assert!((0..next.lines()).all(|line| next.get(line) == [0; 8]));
}

#[test]
fn endpoint_can_be_aborted_while_it_connects() {
    let workers = [ucx(), ucx()];
    let ends = workers.clone().map(Paired::new);
    let (mut tx, _rx) = lane(&ends[0], &ends[1], spec(256)).expect("a lane");
    exchange_grants(&ends);
    tx.open().expect("our credit");
    Path::new(tx.region(), tx.remote()).expect("an open end").abort();
    let mut next = Lane::between([workers[0].clone(), ucx()]);
    next.send(1);
    next.settle();
}

#[test]
fn worker_can_end_while_it_connects() {
    let stays = ucx();
    for rounds in 0..4 {
        let workers = [ucx(), stays.clone()];
        let ends = workers.clone().map(Paired::new);
        let (mut tx, mut rx) = lane(&ends[0], &ends[1], spec(256)).expect("a lane");
        exchange_grants(&ends);
        assert!(tx.open().is_ok() && rx.open().is_ok());
        (0..rounds).for_each(|_| workers.iter().for_each(Ucx::help));
    }
    let mut next = Lane::between([ucx(), stays]);
    next.send(1);
    next.settle();
}

#[test]
fn batches_allocate_nothing() {
    let mut lane = Lane::new();
    let is_clean = |_| {
        let region = stats_alloc::Region::new(ALLOCATOR);
        for _ in 0..8 {
            lane.rx.set_parked(true);
            lane.send(64);
            lane.settle();
        }
        region.change().allocations + region.change().reallocations == 0
    };
    // The first run lets queues grow, and other tests of this process allocate, too.
    assert!((0..10_000).any(is_clean));
}
