//! The manifest of a shard: its state at the last checkpoint, and the files with its ticks.
//!
//! The fields never change within a format.

use crate::checkpoint::compat::Layer;
use crate::copies::{CopyState, Holes};
use crate::disk::Disk;
use crate::error::{JournalError, Result};
use crate::format::catalog_log::{CatalogLog, Edit};
use crate::format::names::{Format, Kind};
use crate::format::sealed::{Unsealed, WITH_CATALOG_LOG, WITH_HISTORY, seal_as, unseal_with};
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

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Manifest<T = Ticks> {
    /// The position at which the log goes on.
    pub position: u64,
    pub copies: BTreeMap<PartitionId, SavedCopy>,
    /// The producers of the shard, the least recently seen first.
    pub producers: Vec<SavedProducer>,
    pub ticks: T,
    /// The number of the next file with ticks or edits.
    pub next_file: u64,
    /// The cold holes, if the store has history. Then only masks hide ticks of the slices. Without
    /// history, the manifest ends before this.
    #[serde(skip_serializing_if = "Option::is_none", skip_deserializing)]
    pub history: Option<Holes>,
    /// With history in format 4. The log then has the files, slices and masks of the catalog, and
    /// these are stored nowhere else.
    #[serde(skip_serializing_if = "Option::is_none", skip_deserializing)]
    pub catalog_log: Option<CatalogLog>,
}

/// A manifest from the disk.
pub(crate) struct Read {
    pub manifest: Manifest,
    /// What is wrong with those of its files in which one of the two copies is damaged.
    pub flaws: BTreeMap<Kind, String>,
}

/// Where the ticks are. The format of the manifest tells which kind it has.
#[derive(Clone, Debug, Serialize)]
#[serde(untagged)]
pub(crate) enum Ticks {
    /// The oldest first. A series has higher sequences in each of them than in those before.
    Layers(Vec<Layer>),
    Slices(Catalog),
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

impl<T> Manifest<T> {
    fn tagged(self, tag: fn(T) -> Ticks) -> Manifest {
        let Self { position, copies, producers, ticks, next_file, history, catalog_log } = self;
        Manifest { position, copies, producers, ticks: tag(ticks), next_file, history, catalog_log }
    }
}

impl Manifest {
    pub fn empty(format: Format) -> Self {
        let ticks = match format {
            Format::One => Ticks::Layers(Vec::new()),
            Format::Two => Ticks::Slices(Catalog::default()),
        };
        Self {
            position: 0,
            copies: BTreeMap::new(),
            producers: Vec::new(),
            ticks,
            next_file: 0,
            history: None,
            catalog_log: None,
        }
    }

    /// Asserts what holds for each manifest that a checkpoint writes. A start does not call this:
    /// no content of a file may make it panic.
    pub fn check(&self) {
        for (_, file) in self.files() {
            assert!(file.number < self.next_file, "the next file has an unused number");
        }
        let Some(catalog) = self.catalog() else {
            assert!(self.history.is_none(), "history needs slices");
            return;
        };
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

    /// The log files that sort before this one are obsolete.
    pub fn first_log(&self) -> Kind {
        Kind::Log(self.position, self.format())
    }

    pub fn seal(&self, name: &str) -> Result<Vec<u8>> {
        let Some(catalog) = self.catalog().filter(|_| self.catalog_log.is_some()) else {
            let format = if self.history.is_some() { WITH_HISTORY } else { self.format() as u32 };
            return seal_as(name, format, self);
        };
        let unlogged = catalog.unlogged();
        let Self { position, copies, producers, next_file, history, catalog_log, .. } = self;
        let fields = (position, copies, producers, unlogged, next_file, history, catalog_log);
        seal_as(name, WITH_CATALOG_LOG, &fields)
    }

    /// Reads a manifest, with the files of its catalog. `name_of` tells their names on the disk.
    pub fn read(disk: &(dyn Disk + 'static), name_of: impl Fn(Kind) -> String) -> Result<Read> {
        let name = name_of(Kind::Manifest);
        let Unsealed { value: mut manifest, flaw, .. } = Self::unseal(&name, &disk.read(&name)?)?;
        let mut flaws = BTreeMap::from_iter(flaw.map(|flaw| (Kind::Manifest, flaw)));
        if let (Some(log), Ticks::Slices(catalog)) = (&manifest.catalog_log, &mut manifest.ticks) {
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
        Ok(Read { manifest, flaws })
    }

    fn unseal(name: &str, bytes: &[u8]) -> Result<Unsealed<Self>> {
        unseal_with(name, bytes, |format, body| match format {
            Format::One => Ok(Manifest::tagged(decoding::first(body)?, Ticks::Layers)),
            Format::Two => {
                let (manifest, rest) = decoding::take(body)?;
                let (history, rest) = take_optional(rest)?;
                let (catalog_log, _) = take_optional(rest)?;
                Ok(Self { history, catalog_log, ..Manifest::tagged(manifest, Ticks::Slices) })
            }
        })
    }

    pub fn format(&self) -> Format {
        if self.catalog().is_some() { Format::Two } else { Format::One }
    }

    pub fn catalog(&self) -> Option<&Catalog> {
        match &self.ticks {
            Ticks::Layers(_) => None,
            Ticks::Slices(catalog) => Some(catalog),
        }
    }

    /// The files with ticks.
    pub fn files(&self) -> impl Iterator<Item = (Kind, SavedFile)> {
        let (layers, slices): (&[Layer], &[SavedFile]) = match &self.ticks {
            Ticks::Layers(layers) => (layers, &[]),
            Ticks::Slices(catalog) => (&[], &catalog.files),
        };
        let all = layers.iter().flat_map(|layer| &layer.files).chain(slices);
        all.map(|file| (Kind::Rows(file.number, self.format()), *file))
    }

    /// A file with ticks or edits, if the manifest names it.
    pub fn file(&self, kind: Kind) -> Option<SavedFile> {
        match (kind, &self.ticks) {
            (Kind::Rows(number, Format::Two), Ticks::Slices(catalog)) => catalog.file(number),
            (Kind::Catalog(number), _) => {
                SavedFile::find(&self.catalog_log.as_ref()?.files, number)
            }
            (_, Ticks::Slices(_)) => None,
            (_, Ticks::Layers(_)) => self.files().find(|it| it.0 == kind).map(|it| it.1),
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
