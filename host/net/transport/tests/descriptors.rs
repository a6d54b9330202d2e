//! File descriptors: connections leak none, and a listener survives without free ones.
//!
//! Both tests check the whole process, so they run one after the other in their own test program.
#![cfg(not(loom))]
#![expect(clippy::unwrap_used, reason = "a test may panic")]

use std::fs::File;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType};
use zepto_transport::{ConnectError, LaneSpec, Listener, Wakeup, connect_shm};

const TIMEOUT: Duration = Duration::from_secs(30);
static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

fn open_descriptors() -> usize {
    std::fs::read_dir("/proc/self/fd").unwrap().count()
}

fn mapped_lanes() -> usize {
    std::fs::read_to_string("/proc/self/maps").unwrap().matches("memfd:zepto-lane").count()
}

#[test]
fn shm_thousand_connections_leak_nothing() {
    let _guard = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let name = format!("zepto-test-{}-leaks", std::process::id());
    let mut listener = Listener::bind(&name).unwrap();
    let wakeup = Wakeup::new().unwrap();
    let before = (open_descriptors(), mapped_lanes());
    for round in 0..1000u32 {
        let spec = LaneSpec { nonce: round.into(), slots: 64 };
        thread::scope(|scope| {
            let client = scope.spawn(|| connect_shm(&name, spec, b"", TIMEOUT));
            let request = listener.accept(TIMEOUT).unwrap().expect("a request");
            match round % 4 {
                0 => request.refuse(1, "busy").unwrap(),
                1 => drop(request),
                _ => {
                    let accepted = request.accept(&wakeup, b"").unwrap();
                    assert!(client.join().unwrap().is_ok());
                    drop(accepted);
                    return;
                }
            }
            let error = client.join().unwrap().err().unwrap();
            assert!(
                matches!(error, ConnectError::Refused { .. } | ConnectError::Closed),
                "{error}"
            );
        });
    }
    assert_eq!((open_descriptors(), mapped_lanes()), before);
}

#[test]
fn shm_listener_survives_missing_descriptors() {
    let _guard = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let name = format!("zepto-test-{}-exhausted", std::process::id());
    let mut listener = Listener::bind(&name).unwrap();
    let flags = SocketFlags::CLOEXEC;
    let pending =
        rustix::net::socket_with(AddressFamily::UNIX, SocketType::SEQPACKET, flags, None).unwrap();
    let address = SocketAddrUnix::new_abstract_name(name.as_bytes()).unwrap();
    rustix::net::connect(&pending, &address).unwrap();

    let files: Vec<File> = std::iter::from_fn(|| File::open("/dev/null").ok()).collect();
    assert!(listener.accept(Duration::from_millis(50)).unwrap().is_none());
    assert_eq!(listener.counts().exhausted, 1, "one attempt, then a wait");
    drop(files);

    thread::scope(|scope| {
        let spec = LaneSpec { nonce: 1, slots: 64 };
        let client = scope.spawn(move || connect_shm(&name, spec, b"", TIMEOUT));
        let accepted = listener.accept(TIMEOUT).unwrap().expect("a request");
        let accepted = accepted.accept(&Wakeup::new().unwrap(), b"");
        assert!(client.join().unwrap().is_ok() && accepted.is_ok());
    });
    drop(pending);
    assert!(listener.accept(Duration::from_millis(1)).unwrap().is_none());
    assert_eq!(listener.counts().silent, 1, "the pending client was accepted, and disconnected");
}
