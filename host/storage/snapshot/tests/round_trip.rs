//! Ticks go from a store into files, and come back the same.

use parquet::file::reader::{FileReader, SerializedFileReader};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use zepto_abi::{Epoch, Kind, PartitionId, Tick};
use zepto_core::partitions::Partitions;
use zepto_core::time::DAY_NS;
use zepto_snapshot::manifest::{FORMAT, Manifest, Part, choose};
use zepto_snapshot::read::{Selection, Ticks};
use zepto_snapshot::schema::Numbers;
use zepto_snapshot::verify::{check, verify};
use zepto_snapshot::write::{Source, Target, Written, write};
use zepto_snapshot::{SnapshotError, choice, directory, totals};
use zepto_store::query::{NO_PRICE, TimeRange};
use zepto_store::{Retention, Store, StoreConfig, StoreReader};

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
        held.into_series().expect("in memory").into_iter().map(move |held| Source {
            symbol: name(held.symbol()),
            partition,
            held,
        })
    });
    held.collect()
}

fn written(base: &Path, prefix: &str, sources: Vec<Source>, is_long: bool) -> Written {
    let directory = directory::partial(base, "n");
    let target =
        Target { directory: &directory, prefix, numbers: Numbers { is_long, has_nulls: true } };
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
        ..Part::default()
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
    let mut parts = Vec::new();
    let mut bases = Vec::new();
    for (node, partitions) in [("a", "0-2"), ("b", "1-3")] {
        let base = tempfile::tempdir().unwrap();
        let folder = directory::begin(base.path(), "n", node).unwrap();
        let partitions: Partitions = partitions.parse().unwrap();
        let held = sources(&reader, partitions.iter().map(|partition| partition.0));
        let files = written(base.path(), "1-0", held, false).files;
        parts.push(Part { node: node.into(), folder, partitions, files, ..Part::default() });
        bases.push(base);
    }
    let mut directories = Vec::new();
    for (part, base) in parts.iter().zip(&bases) {
        let folder = part.folder.clone();
        let parts = parts.clone();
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

/// A snapshot of these ticks.
fn snapshot_of(base: &Path, ticks: &[Tick]) -> (PathBuf, Manifest) {
    let (mut store, reader) = store();
    ticks.iter().for_each(|tick| append(&mut store, tick));
    store.publish();
    let whole = written(base, "1-0", sources(&reader, 0..4), false);
    let directory = complete(base, vec![("a", whole, Partitions::all(4))]);
    let manifest = Manifest::read(&directory).expect("a manifest");
    (directory, manifest)
}

#[test]
fn changed_file_is_found() {
    let base = tempfile::tempdir().unwrap();
    let all = ticks(1_000, 1);
    let (directory, manifest) = snapshot_of(base.path(), &all);
    // Without all partitions, the reader needs the totals, too.
    let sources = manifest.sources(&directory, |partition| partition.0 > 0);
    let mut rows_before = 0;
    for file in &manifest.parts[0].files {
        let path = directory.join(&file.path);
        let assert_found = || {
            let mut read = Vec::new();
            let ticks = Ticks::new(&sources, Selection::default()).and_then(|mut ticks| {
                while ticks.next_batch(&mut read)? {}
                Ok(())
            });
            assert!(read.len() as u64 <= rows_before, "ticks of {} were read", file.path);
            for result in [ticks, check(&sources[0]), verify(&directory, &manifest).map(drop)] {
                let error = result.unwrap_err();
                assert!(matches!(&error, SnapshotError::Damaged { path: at, .. } if *at == path));
            }
            assert_eq!(totals::of(&sources).is_err(), file.path.starts_with("symbols/"));
        };
        let bytes = fs::read(&path).unwrap();
        for at in [4, bytes.len() / 2, bytes.len() - 9] {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            fs::write(&path, changed).unwrap();
            assert_found();
        }
        fs::remove_file(&path).unwrap();
        assert_found();
        fs::create_dir(&path).unwrap();
        assert!(matches!(check(&sources[0]), Err(SnapshotError::File { .. })));
        fs::remove_dir(&path).unwrap();
        fs::write(&path, bytes).unwrap();
        rows_before += file.rows;
    }
    assert!(verify(&directory, &manifest).is_ok() && check(&sources[0]).is_ok());
}

#[test]
fn other_days_are_read_beside_a_damaged_one() {
    let base = tempfile::tempdir().unwrap();
    let mut all = ticks(1_000, 1);
    let (directory, manifest) = snapshot_of(base.path(), &all);
    fs::write(directory.join(&manifest.parts[0].files[0].path), "x").unwrap();
    let chosen = |from_ns| {
        let range = TimeRange { from_ns, to_ns: TimeRange::NO_END };
        let selection = Selection { range, ..Selection::default() };
        let choice = choice::choose(core::slice::from_ref(&directory), &selection)?;
        Ticks::new(&choice.sources, selection)
    };
    assert!(matches!(chosen(START_NS + DAY_NS - 1), Err(SnapshotError::NoCopy { .. })));
    let mut ticks = chosen(START_NS + DAY_NS).unwrap();
    let mut read = Vec::new();
    while ticks.next_batch(&mut read).unwrap() {}
    all.retain(|tick| tick.event_time_ns >= START_NS + DAY_NS);
    assert_eq!(read.len(), all.len());
}

#[test]
fn file_that_the_manifest_does_not_name_is_found() {
    let base = tempfile::tempdir().unwrap();
    let (directory, manifest) = snapshot_of(base.path(), &ticks(100, 1));
    let file = directory.join(&manifest.parts[0].files[0].path);
    let extra = file.with_file_name("copy.parquet");
    fs::copy(file, &extra).unwrap();
    let error = verify(&directory, &manifest).unwrap_err();
    assert!(matches!(&error, SnapshotError::Damaged { path, .. } if *path == extra), "{error}");
}

#[test]
fn empty_snapshot_has_files_without_rows() {
    let base = tempfile::tempdir().unwrap();
    let (directory, manifest) = snapshot_of(base.path(), &[]);
    let files = manifest.parts[0].files.iter().map(|file| (file.path.as_str(), file.rows));
    assert!(files.eq([("ticks/date=1970-01-01/1-0-0.parquet", 0), ("symbols/1-0.parquet", 0)]));
    assert_eq!(verify(&directory, &manifest).unwrap().ticks, 0);
}

#[test]
fn times_after_2262_come_back_and_are_counted() {
    let base = tempfile::tempdir().unwrap();
    let mut all = ticks(4, 1);
    all[2].receive_time_ns = u64::MAX;
    all[0].event_time_ns = 1 << 63;
    all[1].event_time_ns = u64::MAX - 1;
    let (directory, manifest) = snapshot_of(base.path(), &all);
    assert_eq!(verify(&directory, &manifest).unwrap().symbols_after_2262, 3);
    assert_eq!(read(&[directory], Selection::default()), expected(&all));
}

#[test]
fn numbers_of_every_width_come_back() {
    let tick = |n: u64| {
        let bits = |seed| xxhash_rust::xxh3::xxh3_64_with_seed(&n.to_le_bytes(), seed);
        Tick {
            // Each day is a file, so there are few.
            event_time_ns: bits(0) & !(u64::MAX >> 2) | bits(1) >> 24,
            receive_time_ns: bits(2) >> (n % 64),
            price: bits(3).cast_signed() >> (n % 61),
            size: bits(4) >> (n % 59),
            table: (n % 2) as u16,
            kind: (bits(5) % 255) as u8,
            flags: bits(6) as u8,
            user: [n, bits(7)],
            ..Tick::default()
        }
    };
    let all = (0..2000).map(tick).collect::<Vec<_>>();
    let (mut store, reader) = store();
    all.iter().for_each(|tick| append(&mut store, tick));
    store.publish();
    let base = tempfile::tempdir().unwrap();
    directory::begin(base.path(), "n", "aa").unwrap();
    let part = written(base.path(), "1-0", sources(&reader, 0..4), true);
    let directory = complete(base.path(), vec![("a", part, "0-3".parse().unwrap())]);
    assert_eq!(read(&[directory], Selection::default()), expected(&all));
}

#[test]
fn missing_price_is_null_and_both_formats_come_back() {
    for (is_long, has_nulls) in [(false, false), (false, true), (true, false), (true, true)] {
        let base = tempfile::tempdir().unwrap();
        let mut all = ticks(9, 1);
        // Only the first has no price.
        all[0].price = 0;
        all[0].size = 0;
        all[0].flags = NO_PRICE;
        all[3].price = 0;
        all[3].size = 0;
        all[3].flags = 0;
        let (mut store, reader) = store();
        all.iter().for_each(|tick| append(&mut store, tick));
        store.publish();
        let directory = directory::partial(base.path(), "n");
        let numbers = Numbers { is_long, has_nulls };
        let target = Target { directory: &directory, prefix: "1-0", numbers };
        let whole = write(target, sources(&reader, 0..4), &mut |_| Ok(()), &|| ()).unwrap();
        let nulls = whole.files.iter().filter(|file| file.path.starts_with("ticks/")).map(|file| {
            let file = fs::File::open(directory.join(&file.path)).unwrap();
            let file = SerializedFileReader::new(file).unwrap();
            file.metadata().row_group(0).column(4).statistics().unwrap().null_count_opt().unwrap()
        });
        assert_eq!(nulls.sum::<u64>(), u64::from(has_nulls));
        assert_eq!(whole.files.iter().any(|file| file.has_nulls), has_nulls);
        let directory = complete(base.path(), vec![("a", whole, Partitions::all(4))]);
        assert_eq!(read(&[directory], Selection::default()), expected(&all));
    }
}

#[test]
fn pandas_is_told_that_user_words_are_integers() {
    let base = tempfile::tempdir().unwrap();
    let (directory, manifest) = snapshot_of(base.path(), &ticks(1, 1));
    let file = fs::File::open(directory.join(&manifest.parts[0].files[0].path)).unwrap();
    let file = SerializedFileReader::new(file).unwrap();
    let hint = &file.metadata().file_metadata().key_value_metadata().unwrap()[0];
    assert!(!manifest.parts[0].files[0].has_nulls, "no price is missing");
    let told: serde_json::Value = serde_json::from_str(hint.value.as_ref().unwrap()).unwrap();
    assert!(hint.key == "pandas" && told["columns"][1]["numpy_type"] == "UInt64");
}

#[test]
fn stopped_write_says_why() {
    let (mut store, reader) = store();
    ticks(1_000, 1).iter().for_each(|tick| append(&mut store, tick));
    store.publish();
    let base = tempfile::tempdir().unwrap();
    let numbers = Numbers { is_long: false, has_nulls: true };
    let target = Target { directory: base.path(), prefix: "1-0", numbers };
    let stopped = write(target, sources(&reader, 0..4), &mut |_| Err("cancelled".into()), &|| ());
    assert_eq!(stopped.unwrap_err().to_string(), "cancelled");
}
