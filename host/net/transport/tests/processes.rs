//! Two real processes exchange a million slots, and each survives the death of the other.
//!
//! The second process is this test program again; an environment variable selects its role.
#![cfg(not(loom))]
#![expect(clippy::unwrap_used, reason = "a test may panic")]

use std::process::{Child, Command, ExitStatus};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags};
use zepto_transport::waiting::Poller;
use zepto_transport::{
    Accepted, ConnectError, Connected, Full, LaneSpec, Line, Listener, Receiver, Sender, Shm,
    Wakeup, connect_shm,
};

const TIMEOUT: Duration = Duration::from_secs(60);
const SLOTS: u64 = 1_000_000;
const ROLE: &str = "ZEPTO_TEST_ROLE";
const LISTENER: &str = "ZEPTO_TEST_LISTENER";
const SPEC: LaneSpec = LaneSpec { nonce: 42, slots: 4096 };

fn name(test: &str) -> String {
    format!("zepto-test-{}-{test}", std::process::id())
}

fn pattern(index: u64) -> Line {
    std::array::from_fn(|word| index.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(word as u32))
}

fn start(role: &str, listener: &str) -> Child {
    Command::new(std::env::current_exe().unwrap())
        .args(["--ignored", "--exact", "second_process", "--nocapture"])
        .env(ROLE, role)
        .env(LISTENER, listener)
        .spawn()
        .unwrap()
}

/// Connects as soon as the other process listens.
fn connect(name: &str) -> Connected {
    for _ in 0..6_000 {
        match connect_shm(name, SPEC, b"", TIMEOUT) {
            Ok(connected) => return connected,
            Err(ConnectError::Absent) => pause(),
            Err(error) => panic!("{error}"),
        }
    }
    panic!("the other process never listened");
}

fn pause() {
    #[expect(clippy::disallowed_methods, reason = "two real processes wait for one another")]
    std::thread::sleep(Duration::from_millis(10));
}

fn accept(name: &str, wakeup: &Wakeup) -> Accepted {
    let mut listener = Listener::bind(name).unwrap();
    listener.accept(TIMEOUT).unwrap().expect("a request").accept(wakeup, b"").unwrap()
}

fn make_room(sender: &mut Sender<Shm>, wakeup: &Wakeup) {
    if sender.publish() {
        wakeup.wake().unwrap();
    }
    let settled = sender.poll().unwrap().settled;
    sender.release(settled);
    std::thread::yield_now();
}

fn send(connected: &mut Connected, count: u64) {
    let Connected { sender, wakeup, .. } = connected;
    while sender.head() < count {
        if sender.push(&pattern(sender.head())) == Err(Full) {
            make_room(sender, wakeup);
        }
    }
    while sender.cursors().settled < count {
        make_room(sender, wakeup);
    }
}

/// Consumes all available slots. If there are none, sleeps until the wakeup, as a shard does.
fn take(receiver: &mut Receiver<Shm>, poller: &Poller) {
    let mut available = receiver.poll().unwrap();
    if available == 0 {
        receiver.set_parked(true);
        if receiver.poll().unwrap() == 0 {
            assert!(poller.wait(TIMEOUT).unwrap(), "no wakeup");
        }
        receiver.set_parked(false);
        available = receiver.poll().unwrap();
    }
    let first = receiver.consumed();
    for index in first..first + available {
        assert_eq!(receiver.slot(index), pattern(index), "slot {index}");
    }
    receiver.consume(available);
    receiver.settle(first + available);
    receiver.publish();
}

fn kill(mut process: Child) -> ExitStatus {
    process.kill().unwrap();
    process.wait().unwrap()
}

fn is_gone(peer: &std::os::fd::OwnedFd) -> bool {
    let timeout = rustix::event::Timespec::try_from(TIMEOUT).unwrap();
    rustix::event::poll(&mut [PollFd::new(peer, PollFlags::IN)], Some(&timeout)).unwrap() == 1
}

#[test]
fn shm_million_slots_cross_processes() {
    let name = name("million");
    let mut child = start("send", &name);
    let poller = Poller::new().unwrap();
    let Accepted { mut receiver, peer: _peer } = accept(&name, poller.wakeup());
    while receiver.consumed() < SLOTS {
        take(&mut receiver, &poller);
    }
    assert_eq!(receiver.consumed(), SLOTS);
    assert!(child.wait().unwrap().success(), "the sender saw all slots settle");
}

#[test]
fn shm_window_survives_killed_receiver() {
    let name = name("receiver");
    let child = start("receive", &name);
    let Connected { mut sender, wakeup, peer, .. } = connect(&name);
    while sender.cursors().settled < 10_000 {
        if sender.push(&pattern(sender.head())) == Err(Full) {
            make_room(&mut sender, &wakeup);
        }
    }
    assert!(!kill(child).success());
    assert!(is_gone(&peer));
    while sender.push(&pattern(sender.head())).is_ok() {}
    let _no_receiver = sender.publish();
    let cursors = sender.poll().unwrap();
    assert!(cursors.settled <= cursors.consumed && cursors.consumed <= sender.tail());
    assert_eq!(sender.head() - sender.released(), u64::from(SPEC.slots));
    for index in sender.released()..sender.head() {
        assert_eq!(sender.slot(index), Some(pattern(index)), "slot {index}");
    }
    let error = connect_shm(&name, SPEC, b"", TIMEOUT).err().unwrap();
    assert!(matches!(error, ConnectError::Absent), "the listener ended with its process: {error}");
}

#[test]
fn shm_published_slots_survive_killed_sender() {
    let name = name("sender");
    let child = start("send", &name);
    let poller = Poller::new().unwrap();
    let Accepted { mut receiver, peer } = accept(&name, poller.wakeup());
    while receiver.consumed() < 10_000 {
        take(&mut receiver, &poller);
    }
    assert!(!kill(child).success());
    assert!(is_gone(&peer));
    while receiver.poll().unwrap() > 0 {
        take(&mut receiver, &poller);
    }
    assert!(receiver.consumed() < SLOTS, "killed in the middle");
    assert_eq!(receiver.consumed(), receiver.tail());
}

#[test]
#[ignore = "the other tests run this as their second process"]
fn second_process() {
    // There is no role when the test is run by hand.
    let Ok(role) = std::env::var(ROLE) else { return };
    let name = std::env::var(LISTENER).unwrap();
    match role.as_str() {
        "send" => send(&mut connect(&name), SLOTS),
        "receive" => {
            let poller = Poller::new().unwrap();
            let Accepted { mut receiver, peer: _peer } = accept(&name, poller.wakeup());
            loop {
                take(&mut receiver, &poller);
            }
        }
        other => panic!("no such role: {other}"),
    }
}
