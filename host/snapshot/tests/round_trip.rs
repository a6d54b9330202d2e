//! Ticks go from a store into files, and come back the same.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use zepto_abi::{Epoch, Kind, PartitionId, Tick};
use zepto_core::partitions::Partitions;
use zepto_snapshot::manifest::{FORMAT, Manifest, Part, choose};
use zepto_snapshot::read::{Selection, Ticks};
use zepto_snapshot::verify::verify;
use zepto_snapshot::write::{Source, Target, Written, write};
use zepto_snapshot::{SnapshotError, directory};
use zepto_store::query::TimeRange;
use zepto_store::{Retention, Store, StoreConfig, StoreReader};

const DAY_NS: u64 = 86_400_000_000_000;
const START_NS: u64 = 1_723_075_200_000_000_000;

fn store() -> (Store, StoreReader) {
    let retention = Retention::default();
    let config = StoreConfig { partition_bits: 2, bytes_max: 512 << 20, retention };
    let (mut store, reader) = zepto_store::open(config).expect("a store");
    (0..4).for_each(|id| store.open_partition(PartitionId(id), Epoch(1), 1).expect("a partition"));
    (store, reader)
}

fn append(store: &mut Store, tick: &Tick) {
    let series = store.create_series(tick.table, tick.symbol).expect("a series");
    store.append(series, tick).expect("room");
}

/// Ticks of some symbols and days, also late ones and such with unusual values.
fn ticks(count: u64, price: i64) -> Vec<Tick> {
    let tick = |n: u64| Tick {
        event_time_ns: START_NS + n % 3 * DAY_NS + 4_000_000 + n * 1_000 - n % 7 * 500_000,
        receive_time_ns: if n.is_multiple_of(2) { START_NS + n } else { 0 },
        symbol: (n % 13) as u32,
        table: (n % 2) as u16,
        kind: if n.is_multiple_of(5) { Kind::BID } else { Kind::TRADE },
        flags: (n % 3) as u8,
        price: if n.is_multiple_of(11) { -5 } else { price + n as i64 },
        size: n * 1_000,
        user: [n, if n.is_multiple_of(4) { u64::MAX } else { 0 }],
        ..Tick::default()
    };
    (1..=count).map(tick).collect()
}

fn name(symbol: u32) -> String {
    format!("spot:S{symbol}")
}

fn sources(reader: &StoreReader, partitions: impl IntoIterator<Item = u32>) -> Vec<Source> {
    let held = partitions.into_iter().map(PartitionId).flat_map(|partition| {
        let held = reader
            .hold(partition, reader.watermark(partition).expect("a partition"))
            .expect("a partition");
        held.into_iter().map(move |held| Source { symbol: name(held.symbol()), partition, held })
    });
    held.collect()
}

fn written(base: &Path, prefix: &str, sources: Vec<Source>, is_long: bool) -> Written {
    let directory = directory::partial(base, "n");
    let target = Target { directory: &directory, prefix, is_long };
    write(target, sources, &mut |_| Ok(()), &|| ()).expect("a writable directory")
}

/// Completes a snapshot with one folder, and returns its directory.
fn complete(base: &Path, parts: Vec<(&str, Written, Partitions)>) -> PathBuf {
    let ticks = parts.iter().flat_map(|(_, written, _)| written.ticks.values()).sum();
    let folder = directory::begin(base, "n", "aa").expect("a directory");
    let parts = parts.into_iter().map(|(node, written, partitions)| Part {
        node: node.into(),
        folder: folder.clone(),
        partitions,
        files: written.files,
    });
    let manifest = Manifest {
        format: FORMAT,
        name: "n".into(),
        partitions: 4,
        ticks,
        parts: parts.collect(),
        folder: folder.clone(),
        ..Manifest::default()
    };
    directory::seal(base, &manifest).expect("a writable directory");
    assert!(directory::publish(base, "n").expect("a directory"));
    base.join("n")
}

/// Everything that was read, with the names of the symbols, in order of its numbers.
fn read(directories: &[PathBuf], selection: Selection) -> Vec<(String, Tick)> {
    let (_, sources) = choose(directories).expect("a whole snapshot");
    let mut ticks = Ticks::new(&sources, selection).expect("readable files");
    let mut all = Vec::new();
    while ticks.next_batch(&mut all).expect("readable files") {}
    let named = |tick: Tick| (ticks.names()[tick.symbol as usize].clone(), tick);
    let mut all: Vec<(String, Tick)> = all.into_iter().map(named).collect();
    all.sort_by_key(|(_, tick)| tick.user[0]);
    all.iter_mut().for_each(|(_, tick)| tick.symbol = 0);
    all
}

fn expected(ticks: &[Tick]) -> Vec<(String, Tick)> {
    ticks.iter().map(|tick| (name(tick.symbol), Tick { symbol: 0, ..*tick })).collect()
}

#[test]
fn every_tick_comes_back() {
    for price in [61_700_000_000_000, i64::MAX - 1_000_000] {
        let (mut store, reader) = store();
        let all = ticks(300_000, price);
        all.iter().for_each(|tick| append(&mut store, tick));
        store.publish();
        let base = tempfile::tempdir().unwrap();
        directory::begin(base.path(), "n", "aa").unwrap();
        let is_long = price > 10i64.pow(18);
        let half = written(base.path(), "1-0", sources(&reader, 0..2), is_long);
        let rest = written(base.path(), "2-0", sources(&reader, 2..4), is_long);
        let parts = vec![("a", half, "0-1".parse().unwrap()), ("b", rest, "2-3".parse().unwrap())];
        let directory = complete(base.path(), parts);
        assert_eq!(read(core::slice::from_ref(&directory), Selection::default()), expected(&all));
        let manifest = Manifest::read(&directory).unwrap();
        let verified = verify(&directory, &manifest).unwrap();
        assert_eq!((verified.ticks, verified.symbols), (300_000, 26));
        let days: BTreeSet<String> = fs::read_dir(directory.join("ticks"))
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        let dates = ["date=2024-08-08", "date=2024-08-09", "date=2024-08-10"];
        assert!(days.iter().eq(dates), "{days:?}");
    }
}

#[test]
fn part_of_a_snapshot_is_read() {
    let (mut store, reader) = store();
    let all = ticks(20_000, 1);
    all.iter().for_each(|tick| append(&mut store, tick));
    store.publish();
    let base = tempfile::tempdir().unwrap();
    let whole = written(base.path(), "1-0", sources(&reader, 0..4), false);
    let directory = complete(base.path(), vec![("a", whole, "0-3".parse().unwrap())]);
    let range = TimeRange { from_ns: START_NS + DAY_NS, to_ns: START_NS + 2 * DAY_NS };
    let symbols = [name(3), name(7)].into();
    let selection = Selection { table: Some(1), symbols, range };
    let wanted = |tick: &&Tick| {
        [3, 7].contains(&tick.symbol) && tick.table == 1 && range.contains(tick.event_time_ns)
    };
    let some: Vec<Tick> = all.iter().filter(wanted).copied().collect();
    assert!(some.len() > 100);
    assert_eq!(read(&[directory], selection), expected(&some));
}

/// Two folders with copies of the same partitions.
#[test]
fn copies_are_read_once() {
    let (mut store, reader) = store();
    let all = ticks(20_000, 1);
    all.iter().for_each(|tick| append(&mut store, tick));
    store.publish();
    let (mut parts, mut bases) = (Vec::new(), Vec::new());
    for (node, partitions) in [("a", "0-2"), ("b", "1-3")] {
        let base = tempfile::tempdir().unwrap();
        let folder = directory::begin(base.path(), "n", node).unwrap();
        let partitions: Partitions = partitions.parse().unwrap();
        let held = sources(&reader, partitions.iter().map(|partition| partition.0));
        let files = written(base.path(), "1-0", held, false).files;
        parts.push(Part { node: node.into(), folder, partitions, files });
        bases.push(base);
    }
    let mut directories = Vec::new();
    for (part, base) in parts.iter().zip(&bases) {
        let (folder, parts) = (part.folder.clone(), parts.clone());
        let manifest = Manifest {
            format: FORMAT,
            name: "n".into(),
            partitions: 4,
            folder,
            parts,
            ..Manifest::default()
        };
        directory::seal(base.path(), &manifest).unwrap();
        directory::publish(base.path(), "n").unwrap();
        directories.push(base.path().join("n"));
    }
    assert_eq!(read(&directories, Selection::default()), expected(&all));
    directories.reverse();
    assert_eq!(read(&directories, Selection::default()), expected(&all));
}

#[test]
fn changed_file_is_found() {
    let (mut store, reader) = store();
    ticks(1_000, 1).iter().for_each(|tick| append(&mut store, tick));
    store.publish();
    let base = tempfile::tempdir().unwrap();
    let whole = written(base.path(), "1-0", sources(&reader, 0..4), false);
    let files = whole.files.clone();
    let directory = complete(base.path(), vec![("a", whole, "0-3".parse().unwrap())]);
    let manifest = Manifest::read(&directory).unwrap();
    for file in &files {
        let path = directory.join(&file.path);
        let bytes = fs::read(&path).unwrap();
        for at in [4, bytes.len() / 2, bytes.len() - 9] {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            fs::write(&path, changed).unwrap();
            let error = verify(&directory, &manifest).unwrap_err();
            assert!(matches!(&error, SnapshotError::Damaged { path: at, .. } if *at == path));
            // Reading it may fail, but does not panic.
            let (_, sources) = choose(core::slice::from_ref(&directory)).unwrap();
            let mut all = Vec::new();
            let read = Ticks::new(&sources, Selection::default());
            read.map(|mut ticks| while ticks.next_batch(&mut all).is_ok_and(|more| more) {}).ok();
        }
        fs::remove_file(&path).unwrap();
        assert!(matches!(verify(&directory, &manifest), Err(SnapshotError::File { .. })));
        fs::write(&path, bytes).unwrap();
    }
    assert!(verify(&directory, &manifest).is_ok());
}

#[test]
fn stopped_write_says_why() {
    let (mut store, reader) = store();
    ticks(1_000, 1).iter().for_each(|tick| append(&mut store, tick));
    store.publish();
    let base = tempfile::tempdir().unwrap();
    let target = Target { directory: base.path(), prefix: "1-0", is_long: false };
    let stopped = write(target, sources(&reader, 0..4), &mut |_| Err("cancelled".into()), &|| ());
    assert_eq!(stopped.unwrap_err().to_string(), "cancelled");
}
