//! The tests that need a process of their own. The tests in `main.rs` start it.

use super::writer::{WRITER_SLOTS, Writer, bytes, hex};
use super::{ENDED, exchange_grants, lane, options, pattern, spec, ucx, until};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use zepto_transport::ucx::{Paired, UcxAddress, UcxOptions, Way, report};
use zepto_transport::{LaneError, Receiver, Sender, TransportError, Ucx};

/// Whether the open UCX can abort when a connection of its TCP is reset during the handshake.
fn may_abort() -> bool {
    let version = report().expect("it is open").version;
    version.split('.').nth(1).and_then(|it| it.parse::<u32>().ok()).expect("a version") < 24
}

/// The regions that a worker writes through mapped memory, and by message.
fn ways(ucx: &Ucx) -> (usize, usize) {
    (ucx.regions(Way::Mapped), ucx.regions(Way::Messages))
}

/// Descriptors, resident pages, mappings and System V segments of this process.
fn footprint() -> [usize; 4] {
    let entries = |path: &str| std::fs::read_dir(path).map_or(0, Iterator::count);
    let text = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
    let resident = text("/proc/self/statm").split(' ').nth(1).and_then(|it| it.parse().ok());
    let maps = text("/proc/self/maps");
    let segments = maps.lines().filter(|line| line.contains("/SYSV")).count();
    [entries("/proc/self/fd"), resident.unwrap_or(0), maps.lines().count(), segments]
}

/// Checks that no resource of this process has grown since `before`.
#[track_caller]
fn assert_same(before: [usize; 4]) {
    let after = footprint();
    let [descriptors, resident, maps, segments] = after;
    assert!(descriptors <= before[0] + 2, "descriptors: {before:?} to {after:?}");
    assert!(resident <= before[1] + 512, "pages: {before:?} to {after:?}");
    assert!(maps <= before[2] + 16, "mappings: {before:?} to {after:?}");
    assert!(segments <= before[3], "segments: {before:?} to {after:?}");
}

/// Opens a lane, sends ten slots until they are settled, and drops both ends.
fn carry(here: &Ucx, there: &Ucx) {
    let (mut tx, mut rx) = lane(here, there, spec(64)).expect("a lane");
    for index in 0..10 {
        assert_eq!(tx.push(&pattern(index)), Ok(index));
    }
    assert!(!tx.publish());
    until("slots settle", || {
        here.progress();
        there.progress();
        let available = rx.poll().expect("a valid tail");
        rx.consume(available);
        rx.settle(rx.consumed());
        rx.publish();
        tx.poll().expect("valid cursors").settled == 10
    });
    drop((tx, rx));
    for _ in 0..100 {
        here.progress();
        there.progress();
    }
}

/// Builds a library that reports a version of UCX and has no other function.
fn library(dir: &Path, name: &str, major: u32, minor: u32) -> PathBuf {
    let source = dir.join(format!("{name}.c"));
    let path = dir.join(format!("{name}.so"));
    let text = format!(
        "void ucp_get_version(unsigned *a, unsigned *b, unsigned *c) {{ *a = {major}; \
         *b = {minor}; *c = 0; }}\n"
    );
    std::fs::write(&source, text).expect("it is written");
    let built =
        Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(&path).arg(&source).status();
    assert!(built.expect("a C compiler").success());
    path
}

fn check(rx: &mut Receiver<Paired>, count: u64) {
    for index in rx.consumed()..rx.consumed() + count {
        assert_eq!(rx.slot(index), pattern(index), "slot {index}");
    }
    rx.consume(count);
    rx.settle(rx.consumed());
    rx.publish();
}

/// Consumes and checks at least `count` slots.
fn take(here: &Ucx, rx: &mut Receiver<Paired>, count: u64) {
    until("slots arrive", || {
        here.progress();
        let available = rx.poll().expect("a valid tail");
        check(rx, available);
        rx.consumed() >= count
    });
}

#[test]
#[ignore = "needs its own process"]
fn thousand_lanes() {
    let here = ucx();
    let there = ucx();
    (0..100).for_each(|_| carry(&here, &there));
    let before = footprint();
    (0..1_000).for_each(|_| carry(&here, &there));
    assert_same(before);
}

/// Each peer is a new worker, as after a restart.
#[test]
#[ignore = "needs its own process"]
fn restarted_peers() {
    let here = ucx();
    (0..100).for_each(|_| carry(&here, &ucx()));
    let before = footprint();
    (0..200).for_each(|_| carry(&here, &ucx()));
    assert_same(before);
}

#[test]
#[ignore = "needs its own process"]
fn ends_are_dropped() {
    let here = ucx();
    let there = ucx();
    let open = || {
        let (mut tx, mut rx) = lane(&here, &there, spec(64)).expect("a lane");
        until("both ends are open", || {
            here.progress();
            there.progress();
            let sender = tx.open();
            let receiver = rx.open();
            sender.expect("our credit") && receiver.expect("our slots")
        });
        assert!(!tx.is_left() && !rx.is_left());
        (tx, rx)
    };
    let progress = || here.progress() + there.progress();
    let (tx, rx) = open();
    drop(tx);
    until("the receiver notices the drop", || progress() < usize::MAX && rx.is_left());
    let (tx, rx) = open();
    drop(rx);
    until("the sender notices the drop", || progress() < usize::MAX && tx.is_left());
    // The same if the sender is dropped before it has used the receiver's grant.
    let ends = [here.clone(), there.clone()].map(Paired::new);
    let (offer, address) = Sender::offer(&ends[0], spec(64)).expect("an offer");
    let (rx, _credit) = Receiver::accept(&ends[1], address, spec(64)).expect("a receiver");
    exchange_grants(&ends);
    drop(offer);
    until("the receiver notices the drop", || progress() < usize::MAX && rx.is_left());
}

/// The sender then gets the endpoint that UCX created itself when the receiver connected.
#[test]
#[ignore = "needs its own process"]
fn receiver_connects_first() {
    let here = ucx();
    let connect_shm = |_| {
        let there = ucx();
        let progress = || here.progress() + there.progress();
        let ends = [here.clone(), there.clone()].map(Paired::new);
        let (offer, address) = Sender::offer(&ends[0], spec(64)).expect("an offer");
        let (mut rx, credit) = Receiver::accept(&ends[1], address, spec(64)).expect("a receiver");
        (0..20_000).for_each(|_| _ = progress());
        let mut tx = offer.complete(&ends[0], credit).expect("a sender");
        exchange_grants(&ends);
        until("both ends are open", || {
            progress();
            let sender = tx.open();
            let receiver = rx.open();
            sender.expect("our credit") && receiver.expect("our slots")
        });
        assert_eq!((ways(&here), ways(&there)), ((1, 0), (1, 0)));
        drop((tx, rx));
        (0..100).for_each(|_| _ = progress());
    };
    (0..20).for_each(connect_shm);
    let before = footprint();
    (0..100).for_each(connect_shm);
    assert_same(before);
}

#[test]
#[ignore = "needs its own process"]
fn writers_are_killed() {
    const KILLS: usize = 30;
    let here = ucx();
    let has_tcp = std::env::var("UCX_TLS").is_ok_and(|transports| transports.contains("tcp"));
    let must_connect = has_tcp && may_abort();
    let mut before = None;
    for round in 0..KILLS {
        let mut writer = Writer::start();
        let mut rx = writer.accept(&here);
        // Kill some writers right after the start, others while they stream. A writer that has
        // sent more slots than the lane holds has received messages from here, so it has
        // connected.
        let laps = 2 * (round as u64 % 3 + u64::from(must_connect));
        take(&here, &mut rx, laps * u64::from(WRITER_SLOTS));
        writer.kill();
        for _ in 0..1_000 {
            here.progress();
        }
        // Slots that have arrived are complete and can still be consumed.
        let available = rx.poll().expect("a valid tail");
        check(&mut rx, available);
        drop(rx);
        here.progress();
        if round == 5 {
            before = Some(footprint()[0]);
        }
    }
    let before = before.expect("rounds");
    let after = footprint()[0];
    // UCX 1.13 leaves a descriptor behind for a peer that was killed while it connected.
    assert!(after <= before + KILLS / 3, "descriptors: {before} to {after}");
    // Other writers are still served.
    let mut writer = Writer::start();
    let mut rx = writer.accept(&here);
    take(&here, &mut rx, 200_000);
    writer.kill();
}

#[test]
#[ignore = "needs its own process"]
fn writer_is_stopped() {
    let close_timeout = Duration::from_secs(1);
    let options = UcxOptions { close_timeout, ..options() };
    let here = Ucx::open(&options).expect("UCX, for these tests");
    let mut writer = Writer::start();
    let mut rx = writer.accept(&here);
    until("every slot of the lane has arrived", || {
        here.progress();
        rx.load().expect("a valid tail");
        rx.tail() == u64::from(WRITER_SLOTS)
    });
    writer.stop();
    // This sends two messages of at least one line for each slot, and none of them replaces an
    // earlier one: 2 MiB in total. The sockets hold a few hundred KiB, so most messages have to
    // wait, however long the system continues to take some.
    for slots in 1..=u64::from(WRITER_SLOTS) {
        rx.consume(1);
        rx.publish();
        rx.settle(slots);
        rx.publish();
    }
    drop(rx);
    assert_eq!(ways(&here), (0, 1), "the closed channel still waits");
    until("the messages are dropped", || {
        here.progress();
        ways(&here) == (0, 0)
    });
    until("the endpoint is closed, too", || {
        here.progress();
        here.lanes().is_empty()
    });
    writer.kill();
}

/// The second process of the tests above.
#[test]
#[ignore = "started by another test"]
fn writer() {
    let there = ucx();
    let end = Paired::new(there.clone());
    let (offer, address) = Sender::offer(&end, spec(WRITER_SLOTS)).expect("an offer");
    println!("address {}", hex(&address.0));
    let mut line = String::new();
    std::io::stdin().read_line(&mut line).expect("an answer");
    let (credit, grant) = line.trim().split_once(' ').expect("an address and a grant");
    let mut tx = offer.complete(&end, UcxAddress(bytes(credit))).expect("a sender");
    end.give_grant(&bytes(grant)).expect("a grant");
    println!("grant {}", hex(&end.take_grant().expect("a grant")));
    loop {
        there.progress();
        while tx.push(&pattern(tx.head())).is_ok() {}
        assert!(!tx.publish());
        let settled = tx.poll().expect("valid cursors").settled;
        tx.release(settled);
    }
}

#[test]
#[ignore = "started by another test"]
fn exits_during_calls() {
    /// Opens a lane between two new workers, uses it, and drops it.
    fn round() -> Result<(), Box<dyn std::error::Error>> {
        let options = options();
        let here = Ucx::open(&options)?;
        let there = Ucx::open(&options)?;
        let (mut tx, mut rx) = lane(&here, &there, spec(64))?;
        for index in 0..50 {
            if tx.push(&pattern(index)).is_ok() && tx.publish() {
                return Ok(());
            }
            here.progress();
            there.progress();
            rx.poll()?;
        }
        Ok(())
    }
    let rounds = Arc::new(AtomicUsize::new(0));
    for _ in 0..2 {
        let rounds = Arc::clone(&rounds);
        let thread = std::thread::Builder::new().spawn(move || {
            while round().is_ok() {
                rounds.fetch_add(1, Ordering::Relaxed);
            }
        });
        drop(thread.expect("a thread"));
    }
    let enough = 4 + std::process::id() as usize % 4;
    until("some lanes were used", || {
        std::thread::yield_now();
        rounds.load(Ordering::Relaxed) >= enough
    });
    std::process::exit(ENDED);
}

#[test]
#[ignore = "needs its own process"]
fn signal_handlers_stay() {
    extern "C" fn mine(_: libc::c_int) {}
    let signals = [libc::SIGHUP, libc::SIGILL, libc::SIGBUS, libc::SIGFPE, libc::SIGSEGV];
    let handler = mine as extern "C" fn(libc::c_int) as usize;
    let disposition = |signal, new: Option<usize>| {
        // SAFETY: zeroes are a valid sigaction.
        let mut old: libc::sigaction = unsafe { std::mem::zeroed() };
        // SAFETY: as above.
        let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
        action.sa_sigaction = new.unwrap_or_default();
        let wanted = if new.is_some() { &raw const action } else { std::ptr::null() };
        // SAFETY: the handler does nothing, and both pointers are valid.
        assert_eq!(unsafe { libc::sigaction(signal, wanted, &raw mut old) }, 0);
        old.sa_sigaction
    };
    for signal in signals {
        disposition(signal, Some(handler));
    }
    let _ucx = ucx();
    for signal in signals {
        assert_eq!(disposition(signal, None), handler, "signal {signal}");
    }
    let report = report().expect("it is open");
    assert!(report.variables.contains(&"UCX_TLS=tcp,shm".to_owned()), "{report:?}");
    assert!(report.version.starts_with("1."), "{report:?}");
}

#[test]
#[ignore = "needs its own process"]
fn mmap_is_patched() {
    let _ucx = ucx();
    let report = report().expect("it is open");
    assert!(report.is_hooked, "UCX_MEM_EVENTS is not set: {report:?}");
}

#[test]
#[ignore = "needs its own process"]
fn mmap_is_unchanged() {
    let _ucx = ucx();
    let report = report().expect("it is open");
    assert!(!report.is_hooked, "{report:?}");
}

#[test]
#[ignore = "needs its own process"]
fn unusable_libraries() {
    let dir = std::env::temp_dir().join(format!("zepto-ucx-{}", std::process::id()));
    std::fs::create_dir(&dir).expect("a directory");
    let old = library(&dir, "old", 1, 11);
    let new = library(&dir, "new", 2, 0);
    let poor = library(&dir, "poor", 1, 12);
    let error = |path: &Path| {
        let library = path.to_string_lossy().into_owned();
        let opened = Ucx::open(&UcxOptions { library, ..UcxOptions::default() });
        opened.expect_err("an error").to_string()
    };
    assert!(error(&old).contains("is UCX 1.11.0; zepto needs 1.12"), "{}", error(&old));
    assert!(error(&new).contains("is UCX 2.0.0"), "{}", error(&new));
    assert!(error(&poor).contains("has no ucp_config_read"), "{}", error(&poor));
    let missing = error(&dir.join("missing.so"));
    assert!(missing.contains("libucx0"), "{missing}");
    std::fs::remove_dir_all(&dir).expect("it is removed");
    // After these errors the right library can still be opened.
    ucx();
    let devices = Some("lo".to_owned());
    let other = Ucx::open(&UcxOptions { devices, ..UcxOptions::default() });
    let error = other.expect_err("an error").to_string();
    assert!(error.contains("this process uses UCX already"), "{error}");
}

#[test]
#[ignore = "needs its own process"]
fn tcp_is_avoided() {
    let inherited = listeners();
    let [here, there] = [(); 2].map(|()| Ucx::open(&UcxOptions::default()).expect("UCX"));
    let report = report().expect("it is open");
    let may_abort = may_abort();
    assert_eq!(report.avoids_tcp, may_abort, "{report:?}");
    let opened = lane(&here, &there, spec(64));
    assert_eq!(matches!(opened, Err(LaneError::Transport(TransportError::NoRdma))), may_abort);
    assert_eq!(listeners() == inherited, may_abort);
}

#[test]
#[ignore = "needs its own process"]
fn tcp_is_used() {
    let inherited = listeners();
    let [here, there] = [(); 2].map(|()| Ucx::open(&UcxOptions::default()).expect("UCX"));
    carry(&here, &there);
    assert!(here.lanes().contains(&"tcp".to_owned()) && listeners() > inherited);
}

/// The number of sockets with which this process accepts TCP connections.
fn listeners() -> usize {
    const LISTEN: &str = "0A";
    let table = std::fs::read_to_string("/proc/self/net/tcp").expect("the system's sockets");
    let rows = table.lines().map(|line| Vec::from_iter(line.split_whitespace()));
    let listeners = rows.filter(|row| row[3] == LISTEN);
    let listeners =
        Vec::from_iter(listeners.map(|row| PathBuf::from(format!("socket:[{}]", row[9]))));
    let own = std::fs::read_dir("/proc/self/fd").expect("the descriptors").flatten();
    own.filter_map(|entry| entry.path().read_link().ok())
        .filter(|it| listeners.contains(it))
        .count()
}

#[test]
#[ignore = "needs its own process"]
fn unknown_transport() {
    let error = Ucx::open(&UcxOptions::default()).expect_err("an error").to_string();
    assert!(error.contains("UCX_TLS") && !error.contains('\n'), "{error}");
}
