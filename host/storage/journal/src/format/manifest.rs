//! The manifest of a shard: its state at the last checkpoint, and the files with its ticks.
//!
//! The fields never change within a format.

use crate::checkpoint::compat::Layer;
use crate::copies::{CopyState, Holes};
use crate::error::Result;
use crate::format::names::{Format, Kind};
use crate::format::sealed::{Unsealed, WITH_HISTORY, seal_as, unseal_with};
use crate::slices::catalog::Catalog;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;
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
    /// The number of the next file with ticks.
    pub next_file: u64,
    /// The cold holes, if the store has history. Then only masks hide ticks of the slices. Without
    /// history, the manifest ends before this.
    #[serde(skip_serializing_if = "Option::is_none", skip_deserializing)]
    pub history: Option<Holes>,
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
        let Self { position, copies, producers, ticks, next_file, history } = self;
        Manifest { position, copies, producers, ticks: tag(ticks), next_file, history }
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
        }
    }

    /// Asserts what holds for each manifest that a checkpoint writes. A start does not call this:
    /// no content of a file may make it panic.
    pub fn check(&self) {
        for file in self.files().values() {
            assert!(file.number < self.next_file, "the next file has an unused number");
        }
        let Some(catalog) = self.catalog() else {
            assert!(self.history.is_none(), "history needs slices");
            return;
        };
        catalog.check();
        for partition in catalog.slices.keys() {
            assert!(self.copies.contains_key(partition), "a closed copy leaves no slices");
        }
    }

    /// The log files that sort before this one are obsolete.
    pub fn first_log(&self) -> Kind {
        Kind::Log(self.position, self.format())
    }

    pub fn seal(&self, name: &str) -> Result<Vec<u8>> {
        seal_as(
            name,
            if self.history.is_some() { WITH_HISTORY } else { self.format() as u32 },
            self,
        )
    }

    pub fn unseal(name: &str, bytes: &[u8]) -> Result<Unsealed<Self>> {
        unseal_with(name, bytes, |format, body| match format {
            Format::One => Ok(Manifest::tagged(postcard::from_bytes(body)?, Ticks::Layers)),
            Format::Two => {
                let (manifest, rest) = postcard::take_from_bytes(body)?;
                let history = if rest.is_empty() { None } else { postcard::from_bytes(rest)? };
                Ok(Self { history, ..Manifest::tagged(manifest, Ticks::Slices) })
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

    pub fn files(&self) -> BTreeMap<Kind, SavedFile> {
        let entry = |file: &SavedFile| (Kind::Rows(file.number, self.format()), *file);
        match &self.ticks {
            Ticks::Layers(all) => all.iter().flat_map(|layer| &layer.files).map(entry).collect(),
            Ticks::Slices(catalog) => catalog.files.iter().map(entry).collect(),
        }
    }

    pub fn file(&self, kind: Kind) -> Option<SavedFile> {
        match self.catalog() {
            Some(all) => {
                all.files.iter().find(|it| Kind::Rows(it.number, Format::Two) == kind).copied()
            }
            None => self.files().remove(&kind),
        }
    }

    pub fn bytes(&self) -> u64 {
        self.files().values().fold(0, |sum, file| sum.saturating_add(file.bytes))
    }
}
