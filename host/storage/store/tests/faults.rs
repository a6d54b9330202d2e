//! Which thread takes the page faults of a store. The test is alone in its process, because it
//! turns huge pages off, so that it counts the same on every machine.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::thread;
use zepto_abi::{Epoch, PartitionId, Tick};
use zepto_store::{Retention, Store, StoreConfig};

const LIMIT_BYTES: u64 = 64 << 20;
const PAGES: u64 = LIMIT_BYTES >> 12;
const REGION_PAGES: u64 = 512;
/// Ticks that fill a quarter of a region.
const BATCH: u64 = 16 << 10;

/// The state and the minor faults of a thread.
fn stat(thread: i32) -> (String, u64) {
    let stat = fs::read_to_string(format!("/proc/self/task/{thread}/stat")).expect("a thread");
    let fields: Vec<&str> = stat.rsplit_once(") ").expect("a name").1.split(' ').collect();
    (fields[0].into(), fields[7].parse().expect("a number"))
}

fn this_thread() -> i32 {
    rustix::thread::gettid().as_raw_pid()
}

fn empty_store() -> Store {
    let retention = Retention::default();
    let config = StoreConfig { partition_bits: 2, bytes_max: LIMIT_BYTES, retention };
    let (mut store, _) = zepto_store::open(config).expect("a store");
    (0..4).for_each(|id| store.open_partition(PartitionId(id), Epoch(1), 1).expect("room"));
    store
}

/// Fills a store, with a call after each batch. Returns the ticks, and the faults of this thread.
fn fill(mut store: Store, mut after_batch: impl FnMut()) -> (u64, u64) {
    let series = store.create_series(0, 0).expect("a series");
    let before = stat(this_thread()).1;
    let mut ticks = 0;
    while store.append(series, &Tick { event_time_ns: ticks, ..Tick::default() }).is_ok() {
        ticks += 1;
        if ticks % BATCH == 0 {
            after_batch();
        }
    }
    (ticks, stat(this_thread()).1 - before)
}

#[test]
fn preparer_takes_the_faults_within_the_limit() {
    rustix::thread::disable_transparent_huge_pages(true).expect("small pages");
    let (ticks_alone, alone) = fill(empty_store(), || {});
    let store = empty_store();
    let stop = &AtomicBool::new(false);
    let preparer = store.preparer();
    let (sender, started) = mpsc::channel();
    let (mut history, (ticks, helped)) = thread::scope(|scope| {
        let helper = scope.spawn(move || {
            sender.send(this_thread()).expect("the test");
            preparer.run(stop, false);
        });
        let id = started.recv().expect("the thread");
        let faults_once_parked = || loop {
            match stat(id) {
                (state, faults) if state == "S" => break faults,
                _ => thread::yield_now(),
            }
        };
        let mut history = vec![faults_once_parked()];
        let filled = fill(store, || history.push(faults_once_parked()));
        stop.store(true, Ordering::Release);
        helper.thread().unpark();
        (history, filled)
    });
    let prepared = history.pop().expect("a count");
    println!("faults of the writer: {alone} alone, {helped} with {prepared} of the preparer");
    assert_eq!(ticks, ticks_alone, "prepared memory is room for ticks");
    assert!(history[0] < REGION_PAGES, "an empty store takes nothing");
    assert!(history[1] < 2 * REGION_PAGES, "a small store takes one more region");
    assert!(alone > PAGES * 3 / 4 && helped < alone / 8);
    assert!(helped + prepared <= PAGES + REGION_PAGES / 4, "the limit holds");
}
