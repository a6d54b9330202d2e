//! A node with history writes snapshots while its partitions come and go.

use proptest::prelude::*;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use tempfile::TempDir;
use zepto_abi::{Epoch, PartitionId, Tick};
use zepto_core::hash::partition_of;
use zepto_core::partitions::Partitions;
use zepto_core::time::DAY_NS;
use zepto_snapshot::history::{self, Earlier, History, Leftovers};
use zepto_snapshot::manifest::{Manifest, Part, format_of};
use zepto_snapshot::read::{Selection, Ticks};
use zepto_snapshot::schema::Numbers;
use zepto_snapshot::verify::verify;
use zepto_snapshot::write::{Progress, Target, Written};
use zepto_snapshot::{SnapshotError, directory};
use zepto_store::{Retention, Store, StoreConfig, StoreReader};

const BITS: u8 = 3;
const SYMBOLS: u32 = 40;
const DAYS: u64 = 3;
const DAY_MS: u64 = DAY_NS / 1_000_000;

/// A node. Its store has all partitions, and each snapshot takes some of them.
struct Node {
    base: TempDir,
    store: Store,
    reader: StoreReader,
    ticks: Vec<Tick>,
    now_ms: u64,
    allows_leftovers: bool,
}

/// A complete snapshot.
struct Made {
    directory: PathBuf,
    manifest: Manifest,
    written_bytes: u64,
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
            Self { base, store, reader, ticks: Vec::new(), now_ms: 0, allows_leftovers: true };
        (0..DAYS).for_each(|day| (0..SYMBOLS).for_each(|symbol| node.add(symbol, day)));
        node
    }

    fn add(&mut self, symbol: u32, day: u64) {
        self.now_ms += 1;
        let event_time_ns = (20_000 + day) * DAY_NS + self.now_ms;
        let tick = Tick { symbol, event_time_ns, ..Tick::default() };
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

    fn write(
        &mut self,
        name: &str,
        partitions: &Partitions,
        first: Option<&Written>,
        progress: &mut Progress,
    ) -> Result<Written, SnapshotError> {
        let hold = |id| {
            let end = self.store.next_sequence(id).expect("a partition");
            self.store.raise_watermark(id, end).expect("a partition");
            (id, self.reader.hold(id, end).expect("a partition"))
        };
        let none = Leftovers::default();
        let history = History {
            held: partitions.iter().map(hold).collect(),
            name_of: &|symbol| symbol.to_string(),
            earlier: Earlier::find(self.base.path(), 0)?,
            allows_leftovers: self.allows_leftovers && first.is_none(),
            leftovers: first.map_or(&none, |first| &first.leftovers),
            now_ms: self.now_ms,
        };
        let target = Target {
            directory: &directory::partial(self.base.path(), name),
            prefix: if first.is_none() { "1" } else { "2" },
            numbers: Numbers { is_long: false, has_nulls: false },
        };
        let mut step = |now| {
            *progress = now;
            Ok(())
        };
        history::write(target, history, &mut step, &|| ())
    }

    /// Makes a snapshot of some partitions, and of `later` ones that come meanwhile. Checks that it
    /// has exactly their ticks.
    fn snapshot(&mut self, own: &Partitions, later: &Partitions) -> Result<Made, SnapshotError> {
        self.now_ms += 1_000;
        let name = directory::name_of(self.now_ms, "");
        let base = self.base.path().to_owned();
        let folder = directory::begin(&base, &name, "a")?;
        let mut progress = [Progress::default(); 2];
        let mut written = self.write(&name, own, None, &mut progress[0])?;
        let later = later.without(own);
        if !later.is_empty() {
            let more = self.write(&name, &later, Some(&written), &mut progress[1])?;
            written.files.extend(more.files);
        }
        let partitions: Partitions = own.iter().chain(later.iter()).collect();
        let leftovers = written.leftovers.partitions().without(&partitions);
        let files = written.files;
        let parts =
            vec![Part { node: "a".into(), folder: folder.clone(), partitions, files, leftovers }];
        let manifest = Manifest {
            format: format_of(&parts),
            name: name.clone(),
            cluster: format!("{:032x}", 0),
            cut_ms: self.now_ms,
            folder,
            parts,
            ..Manifest::default()
        };
        directory::seal(&base, &manifest)?;
        assert!(directory::publish(&base, &name)?);
        let written_bytes = progress.iter().map(|it| it.bytes).sum();
        let made = Made { directory: base.join(name), manifest, written_bytes };
        assert_eq!(self.check(&made)?, progress.iter().map(|it| it.ticks).sum::<u64>());
        Ok(made)
    }

    /// Returns the number of ticks.
    fn check(&self, Made { directory, manifest, .. }: &Made) -> Result<u64, SnapshotError> {
        let mut reader = Ticks::new(&manifest.sources(directory, |_| true), Selection::default())?;
        let mut read = Vec::new();
        while reader.next_batch(&mut read)? {}
        let mut times = Vec::from_iter(read.iter().map(|tick| tick.event_time_ns));
        let own = &manifest.parts[0].partitions;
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
        let files = self.manifest.parts[0].files.iter();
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
    assert_eq!((fewer.written_bytes, fewer.manifest.format), (0, 3));
    assert_eq!(fewer.manifest.parts[0].leftovers, set("2,5"));
    let more = node.of("0-6");
    let new = node.ticks.iter().filter(|tick| partition(tick) == PartitionId(6)).count() as u64;
    assert_eq!((more.rows(), more.manifest.format), (first.rows() + new, 1));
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
    let mut manifest = node.of("0-5").manifest;
    manifest.parts.push(Part { folder: "a".into(), partitions: set("7"), ..Part::default() });
    let sealed = directory::seal(node.base.path(), &manifest);
    assert!(matches!(sealed, Err(SnapshotError::CameBack(PartitionId(7)))), "{sealed:?}");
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
    let index = node.of("0-7").directory.join("days/1.index");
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
        let mut node = Node { allows_leftovers, ..Node::new() };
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
}
