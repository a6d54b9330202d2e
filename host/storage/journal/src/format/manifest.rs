//! The manifest of a shard: its state at the last checkpoint, and the files with its ticks.
//!
//! The fields never change within a format.

use crate::copies::{CopyState, Holes};
use crate::disk::Disk;
use crate::error::{JournalError, Result};
use crate::format::catalog_log::{CatalogLog, Edit};
use crate::format::names::Kind;
use crate::format::sealed::{FORMAT, Unsealed, WITH_CATALOG_LOG, seal, unseal_with};
use crate::old;
use crate::old::read::Layer;
use crate::slices::catalog::Catalog;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;
use zepto_core::decoding::{self, Malformed};
use zepto_core::fetch::SeriesKey;
use zepto_core::slot::Expired;
use zepto_core::{PartitionId, ProducerId};
use zepto_store::Left;

/// Set in the table number of the entry of [`Retained::firsts`] that names the last series removed
/// by retention. No real table has this bit, so earlier releases ignore the entry.
const FORGOTTEN: u16 = 1 << 15;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Manifest<T = Catalog> {
    /// The position at which the log goes on.
    pub position: u64,
    pub copies: BTreeMap<PartitionId, SavedCopy>,
    /// The producers of the shard, the least recently seen first.
    pub producers: Vec<SavedProducer>,
    /// Where the ticks are. Only format 1 has another type here.
    pub catalog: T,
    /// The number of the next file with ticks or edits.
    pub next_file: u64,
    /// The cold holes, if the store has history. Then only masks hide ticks of the slices. Without
    /// history, the manifest ends before this.
    #[serde(skip_serializing_if = "Option::is_none", skip_deserializing)]
    pub history: Option<Holes>,
    /// With history. The log then has the files, slices and masks of the catalog, and these are
    /// stored nowhere else. A manifest of format 3 ends before this, and has its whole catalog.
    #[serde(skip_serializing_if = "Option::is_none", skip_deserializing)]
    pub catalog_log: Option<CatalogLog>,
}

/// A manifest from the disk.
pub(crate) struct Read {
    pub manifest: Manifest,
    /// What a manifest of format 1 has instead of a catalog.
    pub layers: Option<Vec<Layer>>,
    /// What is wrong with those of its files in which one of the two copies is damaged.
    pub flaws: BTreeMap<Kind, String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SavedCopy {
    pub state: CopyState,
    /// The next sequence of the partition.
    pub end: u64,
    /// What retention has left; `None` if no retention is configured, and nothing was dropped.
    pub retained: Option<Retained>,
}

/// Which ticks of a partition retention has kept. The files may still contain ticks that retention
/// has dropped since they were written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Retained {
    /// No tick from this sequence on was dropped.
    pub kept_from: u64,
    /// By table and symbol: the ticks from this sequence on are left. Other series have none.
    pub firsts: BTreeMap<SeriesKey, u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SavedProducer {
    /// Its index in the shard, which the ticks in the log have.
    pub index: u32,
    pub producer: ProducerId,
    /// Its last number in each partition.
    pub numbers: Vec<(PartitionId, u64)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SavedFile {
    pub number: u64,
    pub bytes: u64,
    /// The xxh3 of all bytes.
    pub checksum: u64,
    pub rows: u64,
}

impl SavedFile {
    /// The file with a number, among files that are in order.
    pub fn find(files: &[Self], number: u64) -> Option<Self> {
        Some(files[files.binary_search_by_key(&number, |file| file.number).ok()?])
    }

    pub fn matches(&self, bytes: &[u8]) -> bool {
        (bytes.len() as u64, xxh3_64(bytes)) == (self.bytes, self.checksum)
    }
}

impl SavedCopy {
    /// Notes what retention had left of a series when it was written.
    pub fn note_left(&mut self, series: SeriesKey, left: Left) {
        let Some(retained) = &mut self.retained else { return };
        retained.kept_from = retained.kept_from.max(left.expired_below);
        // The files may have ticks from before retention removed the series.
        let forgotten = retained.forgotten().map_or(0, |ticks| ticks.below);
        retained.firsts.insert(series, left.expired_below.max(left.first.min(forgotten)));
    }

    /// The sequence from which the ticks of a series in the files count, if any do.
    pub fn first(&self, series: SeriesKey) -> Option<u64> {
        self.retained.as_ref().map_or(Some(0), |retained| retained.firsts.get(&series).copied())
    }
}

impl Retained {
    /// Lists no series yet, apart from the entry for the last one that retention has removed.
    pub fn new(kept_from: u64, Expired { table, symbol, below }: Expired) -> Self {
        Self { kept_from, firsts: [((table | FORGOTTEN, symbol), below)].into() }
    }

    /// The last series that retention has removed; `None` in a manifest of an earlier release.
    pub fn forgotten(&self) -> Option<Expired> {
        let (&(table, symbol), &below) = self.firsts.range((FORGOTTEN, 0)..).next()?;
        Some(Expired { table: table & !FORGOTTEN, symbol, below })
    }

    /// Each series, with the ticks that it may have lost.
    pub fn series(&self) -> impl Iterator<Item = Expired> {
        self.firsts.range(..(FORGOTTEN, 0)).map(|(&(table, symbol), first)| Expired {
            table,
            symbol,
            below: self.kept_from.min(*first),
        })
    }
}

impl Manifest {
    /// Asserts what holds for each manifest that a checkpoint writes. A start does not call this:
    /// no content of a file may make it panic.
    pub fn check(&self) {
        for (_, file) in self.files() {
            assert!(file.number < self.next_file, "the next file has an unused number");
        }
        let catalog = &self.catalog;
        catalog.check();
        if self.catalog_log.is_some() {
            assert!(self.history.is_some(), "only a history has a log for its catalog");
        } else {
            let mut slices = catalog.slices.values().flatten();
            assert!(slices.all(|it| it.hidden == 0), "only a log stores counts of deleted ticks");
        }
        for partition in catalog.slices.keys() {
            assert!(self.copies.contains_key(partition), "a closed copy leaves no slices");
        }
    }

    pub fn seal(&self, name: &str) -> Result<Vec<u8>> {
        let Self { position, copies, producers, catalog, next_file, history, catalog_log } = self;
        assert_eq!(history.is_some(), catalog_log.is_some(), "a history is written with a log");
        if history.is_none() {
            return seal(name, FORMAT, self);
        }
        let unlogged = catalog.unlogged();
        let fields = (position, copies, producers, unlogged, next_file, history, catalog_log);
        seal(name, WITH_CATALOG_LOG, &fields)
    }

    /// Reads a manifest, with the files of its catalog. `name_of` tells their names on the disk.
    pub fn read(disk: &(dyn Disk + 'static), name_of: impl Fn(Kind) -> String) -> Result<Read> {
        let name = name_of(Kind::Manifest);
        let Unsealed { value: (mut manifest, layers), flaw } =
            Self::unseal(&name, &disk.read(&name)?)?;
        let mut flaws = BTreeMap::from_iter(flaw.map(|flaw| (Kind::Manifest, flaw)));
        if let Some(log) = &manifest.catalog_log {
            let catalog = &mut manifest.catalog;
            let is_empty = catalog.entries() == 0 && catalog.slices.is_empty();
            if manifest.history.is_none() || !is_empty {
                return Err(JournalError::damaged(&name, "its fields do not fit together"));
            }
            for file in &log.files {
                let kind = Kind::Catalog(file.number);
                let name = name_of(kind);
                let edits = Edit::read_all(&name, file, &disk.read(&name)?)?;
                Edit::apply_all(&name, &edits.value, catalog)?;
                flaws.extend(edits.flaw.map(|flaw| (kind, flaw)));
            }
            Edit::apply_all(&name, &log.tail, catalog)?;
            catalog.prune();
        }
        Ok(Read { manifest, layers, flaws })
    }

    fn unseal(name: &str, bytes: &[u8]) -> Result<Unsealed<(Self, Option<Vec<Layer>>)>> {
        unseal_with(name, bytes, |format, body| {
            if format == old::FORMAT {
                let (manifest, layers) = old::read::manifest(body)?;
                return Ok((manifest, Some(layers)));
            }
            let (manifest, rest) = decoding::take::<Self>(body)?;
            let (history, rest) = take_optional(rest)?;
            let (catalog_log, _) = take_optional(rest)?;
            Ok((Self { history, catalog_log, ..manifest }, None))
        })
    }

    /// The files with ticks.
    pub fn files(&self) -> impl Iterator<Item = (Kind, SavedFile)> {
        self.catalog.files.iter().map(|file| (Kind::Rows(file.number), *file))
    }

    /// A file with ticks or edits, if the manifest names it.
    pub fn file(&self, kind: Kind) -> Option<SavedFile> {
        match kind {
            Kind::Rows(number) => self.catalog.file(number),
            Kind::Catalog(number) => SavedFile::find(&self.catalog_log.as_ref()?.files, number),
            _ => None,
        }
    }

    /// The bytes of the files with ticks or edits.
    pub fn bytes(&self) -> u64 {
        let edits = self.catalog_log.iter().flat_map(|log| &log.files).map(|file| file.bytes);
        self.files().map(|(_, file)| file.bytes).chain(edits).fold(0, u64::saturating_add)
    }
}

/// Takes a field at the end of a manifest, which earlier formats lack.
fn take_optional<T: DeserializeOwned>(
    bytes: &[u8],
) -> core::result::Result<(Option<T>, &[u8]), Malformed> {
    if bytes.is_empty() { Ok((None, bytes)) } else { decoding::take(bytes) }
}
