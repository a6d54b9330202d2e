//! A node with history writes snapshots while its partitions come and go.

use proptest::prelude::*;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::thread;
use tempfile::TempDir;
use zepto_abi::{Epoch, NodeId, PartitionId, Tick};
use zepto_core::hash::partition_of;
use zepto_core::partitions::Partitions;
use zepto_core::snapshots::{self, Header};
use zepto_core::time::DAY_NS;
use zepto_snapshot::history::{self, Earlier, History, Reuse};
use zepto_snapshot::manifest::{Manifest, Part, Told, digest_of};
use zepto_snapshot::read::{Selection, Ticks};
use zepto_snapshot::schema::Numbers;
use zepto_snapshot::verify::verify;
use zepto_snapshot::write::{Progress, Target, Written};
use zepto_snapshot::{SnapshotError, directory};
use zepto_store::query::NO_PRICE;
use zepto_store::{HeldPartition, Retention, Store, StoreConfig, StoreReader};

const BITS: u8 = 3;
const SYMBOLS: u32 = 40;
const DAYS: u64 = 3;
const DAY_MS: u64 = DAY_NS / 1_000_000;
const FOLDER: &str = "a";

type Held = BTreeMap<PartitionId, HeldPartition>;

/// A node. Its store has all partitions, and each snapshot takes some of them.
struct Node {
    base: TempDir,
    store: Store,
    reader: StoreReader,
    ticks: Vec<Tick>,
    now_ms: u64,
    reuse: Reuse,
}

/// A complete snapshot.
struct Made {
    directory: PathBuf,
    manifest: Manifest,
    written_bytes: u64,
}

/// What one node has written for a snapshot.
#[derive(Default)]
struct Writer {
    node: u32,
    name: String,
    now_ms: Cell<u64>,
    step_ms: u64,
    dead_writers: usize,
    partitions: Partitions,
    written: Written,
    /// Of each write.
    progress: Vec<Progress>,
}

impl Writer {
    fn new(node: u32, name: &str, now_ms: u64) -> Self {
        Self { node, name: name.into(), now_ms: now_ms.into(), ..Self::default() }
    }

    fn write(&mut self, held: Held, base: &Path, reuse: Reuse) -> Result<(), SnapshotError> {
        self.partitions = self.partitions.iter().chain(held.keys().copied()).collect();
        let history = History {
            held,
            name_of: &|symbol| symbol.to_string(),
            earlier: Earlier::find(base, 0)?,
            reuse,
            leftovers: &self.written.leftovers,
            dead_writers: &|| self.dead_writers,
            now_ms: &|| self.now_ms.replace(self.now_ms.get() + self.step_ms),
        };
        let target = Target {
            directory: &directory::partial(base, &self.name),
            prefix: &format!("{}-{}", self.node, self.progress.len()),
            numbers: Numbers { is_long: false, has_nulls: true },
        };
        let mut progress = Progress::default();
        let mut step = |now| {
            progress = now;
            Ok(())
        };
        let written = history::write(target, history, &mut step, &|| ())?;
        self.progress.push(progress);
        self.written.files.extend(written.files);
        self.written.ticks.extend(written.ticks);
        self.written.leftovers.extend(written.leftovers);
        Ok(())
    }

    fn told(&self) -> Told {
        let mut part = Part {
            node: self.node.to_string(),
            folder: FOLDER.into(),
            partitions: self.partitions.clone(),
            files: self.written.files.clone(),
            leftovers: self.written.leftovers.partitions().without(&self.partitions),
            ..Part::default()
        };
        part.count_leftovers(&self.written.ticks);
        (part, self.written.ticks.clone())
    }
}

fn partition(tick: &Tick) -> PartitionId {
    partition_of(0, tick.symbol, BITS)
}

fn set(text: &str) -> Partitions {
    text.parse().expect("partitions")
}

impl Node {
    /// Each symbol has a tick on each day.
    fn new() -> Self {
        let retention = Retention::default();
        let config = StoreConfig { partition_bits: BITS, bytes_max: 64 << 20, retention };
        let (mut store, reader) = zepto_store::open(config).expect("a store");
        for id in Partitions::all(1 << BITS).iter() {
            store.open_partition(id, Epoch(1), 1).expect("a partition");
        }
        let base = tempfile::tempdir().expect("a directory");
        let mut node =
            Self { base, store, reader, ticks: Vec::new(), now_ms: 0, reuse: Reuse::WithLeftovers };
        (0..DAYS).for_each(|day| (0..SYMBOLS).for_each(|symbol| node.add(symbol, day)));
        node
    }

    fn add(&mut self, symbol: u32, day: u64) {
        self.add_with(symbol, day, 0);
    }

    fn add_with(&mut self, symbol: u32, day: u64, flags: u8) {
        self.now_ms += 1;
        let event_time_ns = (20_000 + day) * DAY_NS + self.now_ms;
        let tick = Tick { symbol, event_time_ns, flags, ..Tick::default() };
        let series = self.store.create_series(0, symbol).expect("a series");
        self.store.append(series, &tick).expect("room");
        self.ticks.push(tick);
    }

    /// Takes the last tick of a partition away.
    fn remove_last(&mut self, id: PartitionId) {
        let Some(place) = self.ticks.iter().rposition(|tick| partition(tick) == id) else { return };
        self.ticks.remove(place);
        let left = self.ticks.iter().filter(|it| partition(it) == id).count();
        self.store.truncate(id, 1 + left as u64).expect("a partition");
    }

    fn hold(&mut self, partitions: &Partitions) -> Held {
        let hold = |id| {
            let end = self.store.next_sequence(id).expect("a partition");
            self.store.raise_watermark(id, end).expect("a partition");
            (id, self.reader.hold(id, end).expect("a partition"))
        };
        partitions.iter().map(hold).collect()
    }

    /// Begins a snapshot, and returns its name.
    fn begin(&mut self, writers: usize) -> String {
        self.now_ms += 1_000;
        let name = directory::name_of(self.now_ms, "");
        for own in [FOLDER, "b", "c"].into_iter().take(writers) {
            directory::begin(self.base.path(), &name, own).expect("a directory");
        }
        name
    }

    /// Makes a snapshot of some partitions, and of `later` ones that come meanwhile.
    fn snapshot(&mut self, own: &Partitions, later: &Partitions) -> Result<Made, SnapshotError> {
        let name = self.begin(1);
        let mut writer = Writer::new(0, &name, self.now_ms);
        writer.write(self.hold(own), self.base.path(), self.reuse)?;
        let later = later.without(own);
        if !later.is_empty() {
            writer.write(self.hold(&later), self.base.path(), Reuse::OnlyOwn)?;
        }
        self.complete(&name, vec![writer])
    }

    /// Lets some writers write into one directory at the same time. Their clocks advance by
    /// `step_ms` at each look.
    fn write_shared(&mut self, name: &str, all: &[Partitions], step_ms: u64) -> Vec<Writer> {
        let held = Vec::from_iter(all.iter().map(|partitions| self.hold(partitions)));
        let base = self.base.path();
        let now_ms = self.now_ms;
        let write = |(node, held)| {
            let mut writer = Writer { step_ms, ..Writer::new(node, name, now_ms) };
            writer.write(held, base, Reuse::Jointly).map(|()| writer).expect("a part")
        };
        thread::scope(|scope| {
            let threads = Vec::from_iter((0..).zip(held).map(|it| scope.spawn(move || write(it))));
            threads.into_iter().map(|thread| thread.join().expect("no panic")).collect()
        })
    }

    /// Makes a snapshot in a shared directory. Checks that a plain query finds each tick once.
    fn shared(&mut self, all: &[Partitions]) -> Made {
        let name = self.begin(all.len());
        let writers = self.write_shared(&name, all, 0);
        let made = self.complete(&name, writers).expect("a snapshot");
        let is_written = |tick: &&Tick| all.iter().any(|own| own.contains(partition(tick)));
        assert_eq!(made.rows(), self.ticks.iter().filter(is_written).count() as u64);
        made
    }

    /// Makes a snapshot visible, and checks that it has exactly the ticks of its partitions.
    fn complete(&self, name: &str, writers: Vec<Writer>) -> Result<Made, SnapshotError> {
        let told = BTreeMap::from_iter(writers.iter().map(|it| (NodeId(it.node), it.told())));
        let round = snapshots::round(told.iter().map(|(node, (part, _))| snapshots::Written {
            node: *node,
            folder: FOLDER,
            partitions: &part.partitions,
            files: digest_of(&part.files),
        }));
        let header =
            Header { name, is_scheduled: false, index: 1, cut_ms: self.now_ms, feeds: &[] };
        let manifest = Manifest::of(header, 0, 1 << BITS, told, round).expect("the same round");
        let manifest = Manifest { folder: FOLDER.into(), ..manifest };
        let base = self.base.path();
        directory::seal(base, &manifest)?;
        assert!(directory::publish(base, name)?);
        let progress = || writers.iter().flat_map(|writer| &writer.progress);
        let written_bytes = progress().map(|it| it.bytes).sum();
        let made = Made { directory: base.join(name), manifest, written_bytes };
        assert_eq!(self.check(&made)?, progress().map(|it| it.ticks).sum::<u64>());
        Ok(made)
    }

    /// Returns the number of ticks.
    fn check(&self, Made { directory, manifest, .. }: &Made) -> Result<u64, SnapshotError> {
        let mut reader = Ticks::new(&manifest.sources(directory, |_| true), Selection::default())?;
        let mut read = Vec::new();
        while reader.next_batch(&mut read)? {}
        let mut times = Vec::from_iter(read.iter().map(|tick| tick.event_time_ns));
        let own: Partitions = manifest.parts.iter().flat_map(|it| it.partitions.iter()).collect();
        let wanted = self.ticks.iter().filter(|it| own.contains(partition(it)));
        let wanted = BTreeSet::from_iter(wanted.map(|tick| tick.event_time_ns));
        times.sort_unstable();
        assert_eq!(times, Vec::from_iter(wanted));
        Ok(verify(directory, manifest)?.ticks)
    }

    fn of(&mut self, partitions: &str) -> Made {
        self.snapshot(&set(partitions), &Partitions::default()).expect("a snapshot")
    }
}

impl Made {
    fn rows(&self) -> u64 {
        let files = self.manifest.parts.iter().flat_map(|part| &part.files);
        files.filter(|file| file.path.starts_with("ticks/")).map(|file| file.rows).sum()
    }

    /// Flips a bit as a disk does, so that the file keeps its time.
    fn rot(&self) -> PathBuf {
        let path = self.directory.join(&self.manifest.parts[0].files[1].path);
        let file = fs::File::options().write(true).open(&path).expect("a file");
        let modified = file.metadata().and_then(|it| it.modified()).expect("a time");
        file.write_all_at(b"Q", 0).expect("a file");
        file.set_modified(modified).expect("a file");
        path
    }
}

#[test]
fn only_partitions_that_are_new_to_a_node_are_written() {
    let mut node = Node::new();
    let first = node.of("0-5");
    let fewer = node.of("0-1,3-4");
    assert_eq!(fewer.written_bytes, 0);
    assert_eq!(fewer.manifest.parts[0].leftovers, set("2,5"));
    let more = node.of("0-6");
    let new = node.ticks.iter().filter(|tick| partition(tick) == PartitionId(6)).count() as u64;
    assert_eq!(more.rows(), first.rows() + new);
    assert!(more.manifest.parts[0].leftovers.is_empty());
    assert_eq!(more.manifest.parts[0].files.len() as u64, 2 * DAYS + 1);
    assert_eq!(node.of("0-6").written_bytes, 0);
}

#[test]
fn files_that_are_mostly_leftovers_are_written_again() {
    let mut node = Node::new();
    node.of("0-7");
    assert!(node.of("0").manifest.parts[0].leftovers.is_empty());
}

#[test]
fn partition_that_comes_back_during_a_snapshot_is_not_doubled() {
    let mut node = Node::new();
    let first = node.of("0-7");
    let second = node.snapshot(&set("0-5"), &set("6-7")).unwrap();
    assert_eq!(second.rows(), first.rows());
    node.remove_last(PartitionId(7));
    let changed = node.snapshot(&set("0-5"), &set("6-7")).err();
    assert!(matches!(changed, Some(SnapshotError::CameBack(PartitionId(7)))), "{changed:?}");
    node.of("0-7");
}

#[test]
fn node_that_joins_a_directory_late_does_not_double_leftovers() {
    let mut node = Node::new();
    node.of("0-7");
    let name = node.begin(2);
    let mut first = Writer::new(1, &name, node.now_ms);
    first.write(node.hold(&set("0-5")), node.base.path(), Reuse::WithLeftovers).unwrap();
    let mut writers = node.write_shared(&name, &[set("7")], DAY_MS);
    writers.push(first);
    let sealed = node.complete(&name, writers).err();
    assert!(matches!(sealed, Some(SnapshotError::Doubled(_))), "{sealed:?}");
}

#[test]
fn verify_notices_ticks_that_are_neither_listed_nor_leftovers() {
    let mut node = Node::new();
    node.of("0-7");
    let Made { directory, mut manifest, .. } = node.of("0-5");
    manifest.parts[0].leftover_rows -= 1;
    let error = verify(&directory, &manifest).unwrap_err().to_string();
    assert!(error.contains("ticks, expected"), "{error}");
}

#[test]
fn writers_in_one_directory_reuse_the_files_of_moved_partitions() {
    let mut node = Node::new();
    let first = node.shared(&["0-3", "4-7"].map(set));
    let moved = ["0-2", "4-6", "3,7"].map(set);
    let Made { directory, manifest, written_bytes } = node.shared(&moved);
    assert_eq!(written_bytes, 0);
    assert!(manifest.parts.iter().all(|part| part.leftovers.is_empty()));
    assert!(manifest.spare().is_empty() && !directory.join("ballots").exists());
    assert_eq!(node.shared(&moved).written_bytes, 0);

    // Only one of its two writers knows that a file has changed.
    let symbol = (0..SYMBOLS).find(|it| partition_of(0, *it, BITS) == PartitionId(3)).unwrap();
    node.add(symbol, 1);
    assert!((1..first.written_bytes / 2).contains(&node.shared(&moved).written_bytes));
}

#[test]
fn writer_that_dies_in_a_shared_directory_leaves_no_tick_twice() {
    for has_voted in [false, true] {
        let mut node = Node::new();
        node.shared(&["0-3", "4-7"].map(set));
        let name = node.begin(3);
        let all = ["0-2", "4-5", "3,6-7"].map(set);
        let mut writers = match has_voted {
            true => node.write_shared(&name, &all, 0),
            false => node.write_shared(&name, &all[..2], 10_000),
        };
        writers.truncate(2);
        writers[0].write(node.hold(&all[2]), node.base.path(), Reuse::Jointly).unwrap();
        let made = node.complete(&name, writers).unwrap();
        assert_eq!((made.rows(), made.written_bytes == 0), (node.ticks.len() as u64, has_voted));
    }
}

/// The clock of this writer stands still, so it would wait forever.
#[test]
fn writer_does_not_wait_for_one_that_is_known_to_be_dead() {
    let mut node = Node::new();
    node.shared(&["0-7"].map(set));
    let name = node.begin(2);
    let mut writer = Writer { dead_writers: 1, ..Writer::new(0, &name, node.now_ms) };
    for partitions in ["0-3", "4-7"] {
        writer.write(node.hold(&set(partitions)), node.base.path(), Reuse::Jointly).unwrap();
    }
    assert_eq!(node.complete(&name, vec![writer]).unwrap().rows(), node.ticks.len() as u64);
}

/// The clocks of these writers stand still, so they would wait forever.
#[test]
fn writers_do_not_wait_for_a_partition_that_has_left_their_directory() {
    let mut node = Node::new();
    let first = node.shared(&["0-3", "4-7"].map(set));
    let fewer = node.shared(&["0-2", "3-6"].map(set));
    assert!((1..first.written_bytes * 2 / 3).contains(&fewer.written_bytes));
}

#[test]
fn damaged_file_of_several_writers_is_written_again_once() {
    for lacks_a_price in [false, true] {
        let mut node = Node::new();
        let file = fs::File::open(node.shared(&["0-7"].map(set)).rot()).unwrap();
        file.set_modified(std::time::UNIX_EPOCH).unwrap();
        if lacks_a_price {
            // The next files get another type of column.
            node.add_with(0, DAYS, NO_PRICE);
        }
        let writers = if lacks_a_price { vec![set("0-7")] } else { vec![set("0-3"), set("4-7")] };
        assert!(node.shared(&writers).written_bytes > 0);
        assert_eq!(node.shared(&writers).written_bytes, 0);
    }
}

#[test]
fn reused_file_is_read_only_after_weeks_or_once_it_is_touched() {
    let mut node = Node::new();
    let first = node.of("0-7");
    first.rot();
    node.now_ms += 6 * DAY_MS;
    let unread = node.snapshot(&set("0-7"), &Partitions::default()).err().expect("damage");
    assert!(unread.to_string().contains("`touch` the file"), "{unread}");
    node.now_ms += 8 * DAY_MS;
    let mended = node.of("0-7");
    assert!(mended.written_bytes > 0);

    let file = fs::File::open(mended.rot()).unwrap();
    file.set_modified(std::time::UNIX_EPOCH).unwrap();
    assert_eq!(node.of("0-7").written_bytes, mended.written_bytes);
}

#[test]
fn damaged_index_costs_only_the_reuse() {
    let mut node = Node::new();
    let index = node.of("0-7").directory.join("days/0-0.index");
    let mut bytes = fs::read(&index).unwrap();
    bytes[5] ^= 1;
    fs::write(index, bytes).unwrap();
    assert_eq!(node.of("0-7").written_bytes, 0);
    assert_eq!(node.of("0-6").written_bytes, 0);
}

/// What happens before and during a snapshot.
#[derive(Clone, Debug)]
struct Round {
    added: Vec<(u32, u64)>,
    removed: Option<u32>,
    away: Vec<u32>,
    later: Vec<u32>,
}

fn rounds() -> impl Strategy<Value = Vec<Round>> {
    let some = |most| prop::collection::vec(0u32..1 << BITS, 0..most);
    let added = prop::collection::vec((0..SYMBOLS, 0..=DAYS), 0..3);
    let round = (added, prop::option::of(0u32..1 << BITS), some(6), some(2))
        .prop_map(|(added, removed, away, later)| Round { added, removed, away, later });
    prop::collection::vec(round, 2..8)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]
    #[test]
    fn each_snapshot_has_exactly_its_ticks(rounds in rounds(), allows_leftovers: bool) {
        let reuse = if allows_leftovers { Reuse::WithLeftovers } else { Reuse::OnlyOwn };
        let mut node = Node { reuse, ..Node::new() };
        let ids = |all: Vec<u32>| Partitions::from_iter(all.into_iter().map(PartitionId));
        for Round { added, removed, away, later } in rounds {
            added.into_iter().for_each(|(symbol, day)| node.add(symbol, day));
            removed.into_iter().for_each(|id| node.remove_last(PartitionId(id)));
            let own = Partitions::all(1 << BITS).without(&ids(away));
            match node.snapshot(&own, &ids(later)) {
                Ok(made) if !allows_leftovers => prop_assert_eq!(made.rows(), node.check(&made)?),
                Ok(_) | Err(SnapshotError::CameBack(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    #[test]
    fn shared_directory_has_each_tick_once(rounds in rounds()) {
        let mut node = Node::new();
        for Round { added, removed, away, later } in rounds {
            added.into_iter().for_each(|(symbol, day)| node.add(symbol, day));
            removed.into_iter().for_each(|id| node.remove_last(PartitionId(id)));
            let writer = |id: &u32| if later.contains(id) { 2 } else { away.contains(id).into() };
            let of = |one| (0..1 << BITS).filter(|id| writer(id) == one).map(PartitionId).collect();
            let all = [0, 1, 2].map(of).into_iter().filter(|it: &Partitions| !it.is_empty());
            node.shared(&Vec::from_iter(all));
        }
    }
}
