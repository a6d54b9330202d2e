//! The shared-memory handshake: accepted, refused and invalid requests and answers.
#![cfg(not(loom))]
#![expect(clippy::unwrap_used, reason = "a test may panic")]

use std::io::IoSlice;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::net::{
    AddressFamily, SendAncillaryBuffer, SendAncillaryMessage, SendFlags, SocketAddrUnix,
    SocketFlags, SocketType,
};
use zepto_transport::{
    Accepted, ConnectError, ConnectRequest, Connected, LaneError, LaneSpec, Listener,
    ListenerCounts, Receiver, Shm, Transport, TransportError, Wakeup, connect_shm,
};

/// Only a hang takes that long.
const TIMEOUT: Duration = Duration::from_secs(30);
const SPEC: LaneSpec = LaneSpec { nonce: 0xfeed_0000_0000_0000_0000_0000_0000_beef, slots: 64 };
const SLOT_LINES: usize = 68;
const REQUEST_BYTES: usize = 32;

fn name() -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let next = NEXT.fetch_add(1, Ordering::Relaxed);
    format!("zepto-test-{}-{next}", std::process::id())
}

fn listen() -> (Listener, String) {
    let name = name();
    (Listener::bind(&name).unwrap(), name)
}

fn next(listener: &mut Listener) -> ConnectRequest {
    listener.accept(TIMEOUT).unwrap().expect("a request")
}

/// Connects without sending a request.
fn connect(name: &str) -> OwnedFd {
    let flags = SocketFlags::CLOEXEC;
    let socket =
        rustix::net::socket_with(AddressFamily::UNIX, SocketType::SEQPACKET, flags, None).unwrap();
    let address = SocketAddrUnix::new_abstract_name(name.as_bytes()).unwrap();
    rustix::net::connect(&socket, &address).unwrap();
    socket
}

fn send(socket: &OwnedFd, bytes: &[u8], descriptors: &[BorrowedFd<'_>]) {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(8))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if !descriptors.is_empty() {
        assert!(control.push(SendAncillaryMessage::ScmRights(descriptors)));
    }
    let io = [IoSlice::new(bytes)];
    rustix::net::sendmsg(socket, &io, &mut control, SendFlags::NOSIGNAL).unwrap();
}

/// A valid request for [`SPEC`].
fn request() -> Vec<u8> {
    let mut bytes = b"zknk\x01\0\0\0".to_vec();
    bytes.extend_from_slice(&SPEC.slots.to_le_bytes());
    bytes.extend_from_slice(&[0; 4]);
    bytes.extend_from_slice(&SPEC.nonce.to_le_bytes());
    assert_eq!(bytes.len(), REQUEST_BYTES);
    bytes
}

fn readable(fd: &OwnedFd, timeout: Duration) -> bool {
    let timeout = Timespec::try_from(timeout).unwrap();
    rustix::event::poll(&mut [PollFd::new(fd, PollFlags::IN)], Some(&timeout)).unwrap() == 1
}

/// Reads the answer: status and text.
fn answer(socket: &OwnedFd) -> (u16, String) {
    assert!(readable(socket, TIMEOUT));
    let mut bytes = [0; 2048];
    let length = rustix::io::read(socket, &mut bytes).unwrap();
    assert_eq!(&bytes[..6], b"zans\x01\0", "{length} bytes");
    let text = String::from_utf8(bytes[8..length].to_vec()).unwrap();
    (u16::from_le_bytes([bytes[6], bytes[7]]), text)
}

#[test]
fn shm_connect_opens_working_lane() {
    let (mut listener, name) = listen();
    thread::scope(|scope| {
        let client = scope.spawn(|| connect_shm(&name, SPEC, b"shard 3", TIMEOUT).unwrap());
        let request = next(&mut listener);
        assert_eq!((request.spec(), request.request()), (SPEC, &b"shard 3"[..]));
        let wakeup = Wakeup::new().unwrap();
        let Accepted { mut receiver, .. } = request.accept(&wakeup, b"welcome").unwrap();
        let Connected { mut sender, wakeup: theirs, answer, .. } = client.join().unwrap();
        assert_eq!(answer, b"welcome");

        receiver.set_parked(true);
        assert_eq!(receiver.poll().unwrap(), 0);
        assert_eq!(sender.push(&[7; 8]), Ok(0));
        assert!(sender.publish(), "the receiver sleeps");
        theirs.wake().unwrap();
        assert!(wakeup.clear().unwrap());
        assert_eq!(receiver.poll().unwrap(), 1);
        assert_eq!(receiver.slot(0), [7; 8]);
    });
    assert_eq!(listener.counts(), ListenerCounts::default());
}

#[test]
fn shm_each_end_notices_disconnect() {
    let (mut listener, name) = listen();
    for sender_leaves in [true, false] {
        thread::scope(|scope| {
            let client = scope.spawn(|| connect_shm(&name, SPEC, b"", TIMEOUT).unwrap());
            let accepted = next(&mut listener).accept(&Wakeup::new().unwrap(), b"").unwrap();
            let connected = client.join().unwrap();
            assert!(!readable(&accepted.peer, Duration::ZERO), "both ends are open");
            assert!(!readable(&connected.peer, Duration::ZERO), "both ends are open");
            if sender_leaves {
                drop(connected);
                assert!(readable(&accepted.peer, TIMEOUT));
            } else {
                drop(accepted);
                assert!(readable(&connected.peer, TIMEOUT));
            }
        });
    }
}

#[test]
fn shm_refusal_carries_reason() {
    let (mut listener, name) = listen();
    thread::scope(|scope| {
        let client = scope.spawn(|| connect_shm(&name, SPEC, b"", TIMEOUT).err().unwrap());
        next(&mut listener).refuse(12, "draining").unwrap();
        let error = client.join().unwrap();
        let ConnectError::Refused { reason, text } = error else { panic!("{error}") };
        assert_eq!((reason, text.as_str()), (12, "draining"));
    });
}

#[test]
fn shm_refusal_needs_reason() {
    let (mut listener, name) = listen();
    let socket = connect(&name);
    let (_region, fd) = Shm.register(SLOT_LINES).unwrap();
    send(&socket, &request(), &[fd.as_fd()]);
    assert!(matches!(next(&mut listener).refuse(0, ""), Err(ConnectError::Malformed { .. })));
}

#[test]
fn shm_dropped_request_closes_connection() {
    let (mut listener, name) = listen();
    thread::scope(|scope| {
        let client = scope.spawn(|| connect_shm(&name, SPEC, b"", TIMEOUT).err().unwrap());
        drop(next(&mut listener));
        let error = client.join().unwrap();
        assert!(matches!(error, ConnectError::Closed), "{error}");
    });
}

#[test]
fn shm_connect_reports_missing_listener() {
    let error = connect_shm(&name(), SPEC, b"", TIMEOUT).err().unwrap();
    assert!(matches!(error, ConnectError::Absent), "{error}");
}

#[test]
fn shm_connect_times_out() {
    let (_listener, name) = listen();
    let error = connect_shm(&name, SPEC, b"", Duration::from_millis(20)).err().unwrap();
    assert!(matches!(error, ConnectError::Deadline), "{error}");
}

#[test]
fn shm_name_is_bound_once() {
    let (_listener, name) = listen();
    assert!(matches!(Listener::bind(&name), Err(ConnectError::Name { .. })));
    assert!(matches!(Listener::bind(&"x".repeat(200)), Err(ConnectError::Name { .. })));
}

#[test]
fn shm_oversized_request_is_not_sent() {
    let (mut listener, name) = listen();
    let error = connect_shm(&name, SPEC, &[0; 1025], TIMEOUT).err().unwrap();
    assert!(matches!(error, ConnectError::TooLong { bytes: 1025, bytes_max: 1024 }), "{error}");
    assert!(listener.accept(Duration::ZERO).unwrap().is_none());
}

#[test]
fn shm_longest_request_and_answer_fit() {
    let (mut listener, name) = listen();
    thread::scope(|scope| {
        let client = scope.spawn(|| connect_shm(&name, SPEC, &[1; 1024], TIMEOUT).unwrap());
        let request = next(&mut listener);
        assert_eq!(request.request(), [1; 1024]);
        let accepted = request.accept(&Wakeup::new().unwrap(), &[2; 1024]);
        assert!(accepted.is_ok());
        assert_eq!(client.join().unwrap().answer, [2; 1024]);
    });
}

#[test]
fn shm_silent_client_delays_no_other() {
    let (mut listener, name) = listen();
    let silent = connect(&name);
    let active = connect(&name);
    let (_region, slots) = Shm.register(SLOT_LINES).unwrap();
    send(&active, &request(), &[slots.as_fd()]);
    // No call waits, so the listener cannot have waited for the silent client.
    let found = (0..10).find_map(|_| listener.accept(Duration::ZERO).unwrap());
    assert!(found.is_some());
    while listener.counts().silent == 0 {
        assert!(listener.accept(Duration::from_millis(50)).unwrap().is_none());
    }
    assert!(readable(&silent, TIMEOUT), "the connection is closed");
}

#[test]
fn shm_many_silent_clients_time_out() {
    let (mut listener, name) = listen();
    let silent: Vec<_> = (0..40).map(|_| connect(&name)).collect();
    while listener.counts().silent < silent.len() as u64 {
        assert!(listener.accept(Duration::from_millis(50)).unwrap().is_none());
    }
    thread::scope(|scope| {
        let client = scope.spawn(|| connect_shm(&name, SPEC, b"", TIMEOUT));
        let accepted = next(&mut listener).accept(&Wakeup::new().unwrap(), b"");
        assert!(client.join().unwrap().is_ok() && accepted.is_ok());
    });
}

#[test]
fn shm_invalid_requests_are_refused() {
    let (mut listener, name) = listen();
    let (_region, fd) = Shm.register(SLOT_LINES).unwrap();
    let fd = fd.as_fd();
    let altered = |at: usize, byte: u8| {
        let mut bytes = request();
        bytes[at] = byte;
        bytes
    };
    let cases = [
        (b"GET / HTTP/1.1".to_vec(), vec![fd], "wrong magic"),
        (vec![b'z'], vec![fd], "too short"),
        (request()[..31].to_vec(), vec![fd], "too short"),
        ([request(), vec![0; 1025]].concat(), vec![fd], "too long"),
        (altered(13, 1), vec![fd], "reserved"),
        (altered(4, 2), vec![fd], "uses handshake version 2, this process uses 1"),
        (request(), vec![], "wrong number of descriptors"),
        (request(), vec![fd, fd], "wrong number of descriptors"),
        (request(), vec![fd; 8], "descriptors"),
    ];
    let count = cases.len() as u64;
    for (bytes, descriptors, expected) in cases {
        let socket = connect(&name);
        send(&socket, &bytes, &descriptors);
        assert!(listener.accept(Duration::from_millis(1)).unwrap().is_none());
        let (status, text) = answer(&socket);
        assert_eq!(status, zepto_transport::shm::REFUSED_UNUSABLE, "{text}");
        assert!(text.contains(expected), "{text:?} should contain {expected:?}");
    }
    assert_eq!(listener.counts(), ListenerCounts { malformed: count, ..ListenerCounts::default() });
}

#[test]
fn shm_unusable_slots_are_refused() {
    let (mut listener, name) = listen();
    let unsealed = rustix::fs::memfd_create("test", rustix::fs::MemfdFlags::CLOEXEC).unwrap();
    rustix::fs::ftruncate(&unsealed, (SLOT_LINES * 64) as u64).unwrap();
    let (_small, small) = Shm.register(SLOT_LINES - 1).unwrap();
    let (_blank, blank) = Shm.register(SLOT_LINES).unwrap();
    let cases =
        [(unsealed, "not sealed"), (small, "the agreed 4352"), (blank, "the slots have no header")];
    for (fd, expected) in cases {
        let socket = connect(&name);
        send(&socket, &request(), &[fd.as_fd()]);
        let error = next(&mut listener).accept(&Wakeup::new().unwrap(), b"").err().unwrap();
        let (status, text) = answer(&socket);
        assert_eq!((status, text), (u16::MAX, error.to_string()));
        assert!(error.to_string().contains(expected), "{error} should contain {expected:?}");
    }
}

#[test]
fn shm_invalid_capacity_is_refused() {
    let (mut listener, name) = listen();
    for slots in [0, 3, 1 << 21, u32::MAX] {
        let socket = connect(&name);
        let mut bytes = request();
        bytes[8..12].copy_from_slice(&slots.to_le_bytes());
        let (_region, fd) = Shm.register(SLOT_LINES).unwrap();
        send(&socket, &bytes, &[fd.as_fd()]);
        let error = next(&mut listener).accept(&Wakeup::new().unwrap(), b"").err().unwrap();
        assert!(matches!(error, ConnectError::Lane(LaneError::Slots { .. })), "{slots}: {error}");
    }
}

/// Lets a client connect to a listener whose answer is written by hand.
fn connect_fake(reply: impl FnOnce(&OwnedFd, LaneSpec) + Send) -> ConnectError {
    let name = name();
    let flags = SocketFlags::CLOEXEC;
    let listener =
        rustix::net::socket_with(AddressFamily::UNIX, SocketType::SEQPACKET, flags, None).unwrap();
    rustix::net::bind(&listener, &SocketAddrUnix::new_abstract_name(name.as_bytes()).unwrap())
        .unwrap();
    rustix::net::listen(&listener, 1).unwrap();
    thread::scope(|scope| {
        let client = scope.spawn(|| connect_shm(&name, SPEC, b"", TIMEOUT).err().unwrap());
        let socket = rustix::net::accept(&listener).unwrap();
        reply(&socket, SPEC);
        client.join().unwrap()
    })
}

/// A valid credit, as the receiver of a lane would send it.
fn credit(spec: LaneSpec) -> OwnedFd {
    let (_offer, slots) = zepto_transport::Sender::offer(&Shm, spec).unwrap();
    Receiver::accept(&Shm, slots, spec).unwrap().1
}

#[test]
fn shm_client_rejects_invalid_answers() {
    let accepted = b"zans\x01\0\0\0";
    let wakeup = Wakeup::new().unwrap();

    let error = connect_fake(|socket, _| send(socket, b"hello", &[]));
    assert!(matches!(error, ConnectError::Malformed { .. }), "{error}");
    let error = connect_fake(|socket, _| send(socket, b"zans\x07\0\0\0", &[]));
    assert!(matches!(error, ConnectError::Version { found: 7, ours: 1 }), "{error}");
    let error = connect_fake(|socket, spec| send(socket, accepted, &[credit(spec).as_fd()]));
    assert!(matches!(error, ConnectError::Malformed { .. }), "{error}");

    let error = connect_fake(|socket, spec| {
        let credit = credit(spec);
        send(socket, accepted, &[credit.as_fd(), credit.as_fd()]);
    });
    let no_wakeup =
        matches!(error, ConnectError::Lane(LaneError::Transport(TransportError::NotAnEventFd)));
    assert!(no_wakeup, "{error}");

    let error = connect_fake(|socket, spec| {
        let other = LaneSpec { nonce: spec.nonce + 1, ..spec };
        send(socket, accepted, &[credit(other).as_fd(), wakeup.as_fd()]);
    });
    assert!(matches!(error, ConnectError::Lane(LaneError::Nonce)), "{error}");
}

/// Changing the user needs root; without it this test checks nothing.
#[test]
fn shm_other_user_is_rejected() {
    if !rustix::process::geteuid().is_root() {
        return;
    }
    let (mut listener, name) = listen();
    thread::scope(|scope| {
        let client = scope.spawn(|| {
            let nobody = rustix::thread::Uid::from_raw(65_534);
            // This changes only the calling thread, which ends here.
            rustix::thread::set_thread_res_uid(nobody, nobody, nobody).unwrap();
            connect_shm(&name, SPEC, b"", TIMEOUT).err().unwrap()
        });
        while !client.is_finished() {
            assert!(listener.accept(Duration::from_millis(10)).unwrap().is_none());
        }
        let error = client.join().unwrap();
        assert!(matches!(error, ConnectError::Foreign { .. } | ConnectError::Closed), "{error}");
    });
    while listener.counts().foreign == 0 {
        assert!(listener.accept(Duration::from_millis(10)).unwrap().is_none());
    }
}
