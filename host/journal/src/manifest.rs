//! The manifest of a shard: its state at the last checkpoint, and the files with its ticks.
//!
//! The fields never change within a format.

use crate::copies::CopyState;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use zepto_core::slot::Expired;
use zepto_core::{PartitionId, ProducerId};

/// Marks the table of one entry of [`Retained::firsts`]. No series has such a table, so earlier
/// releases pass over it.
const FORGOTTEN: u16 = 1 << 15;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Manifest {
    /// The position at which the log goes on.
    pub position: u64,
    pub copies: BTreeMap<PartitionId, SavedCopy>,
    /// The one that was seen longest ago first.
    pub producers: Vec<SavedProducer>,
    /// The oldest first. A series has higher sequences in each of them than in those before.
    pub layers: Vec<Layer>,
    /// The number of the next file with ticks.
    pub next_file: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SavedCopy {
    pub state: CopyState,
    /// The next sequence of the partition.
    pub end: u64,
    /// What retention has left; `None` if there is none, and nothing was dropped.
    pub retained: Option<Retained>,
}

/// The files may have more ticks of a partition than this, which have left the memory since.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Retained {
    /// No tick from this sequence on was dropped.
    pub kept_from: u64,
    /// By table and symbol: the ticks from this sequence on are left. Other series have none.
    pub firsts: BTreeMap<(u16, u32), u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SavedProducer {
    /// Its index in the shard, which the ticks in the log have.
    pub index: u32,
    pub producer: ProducerId,
    /// Its last number in each partition.
    pub numbers: Vec<(PartitionId, u64)>,
}

/// The ticks that one checkpoint has written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Layer {
    pub files: Vec<SavedFile>,
    /// The sequences of each partition that count: from the first one up to, but without, the
    /// second. Other ticks in the files were deleted, cut off, or written again since.
    pub ranges: BTreeMap<PartitionId, (u64, u64)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SavedFile {
    pub number: u64,
    pub bytes: u64,
    /// The xxh3 of all bytes.
    pub checksum: u64,
    pub rows: u64,
}

impl Retained {
    /// Without series, but with the last one that retention has removed.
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
    pub fn files(&self) -> impl Iterator<Item = &SavedFile> {
        self.layers.iter().flat_map(|layer| &layer.files)
    }

    pub fn bytes(&self) -> u64 {
        self.files().fold(0, |sum, file| sum.saturating_add(file.bytes))
    }
}
