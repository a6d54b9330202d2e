//! The names of the files.
//!
//! All files of a shard begin with its *stream*: the generation of the journal, and the number of
//! the shard. A node begins a new generation with another number of shards, after damage to a log
//! or a manifest, and to migrate from format 1.

use crate::old::OldFile;
use std::collections::BTreeSet;
use zepto_core::hash::mix;

/// The file that says which generation is the current one.
pub(crate) const ROOT: &str = "journal";
/// The name prefix of a damaged file that is kept for the operator.
pub(crate) const DAMAGED: &str = "damaged-";

/// The files of one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Stream {
    pub generation: u64,
    pub shard: u16,
}

/// What a file of a stream is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// Blocks from this position on.
    Log(u64),
    /// Ticks of a checkpoint, with this number.
    Rows(u64),
    /// Edits of the catalog, with this number.
    Catalog(u64),
    Manifest,
    Position,
    /// A file of format 1. Only a start and a salvage meet it.
    Old(OldFile),
}

impl Kind {
    /// The position of the first block, if the file is a part of a log.
    pub fn log_start(self) -> Option<u64> {
        match self {
            Self::Log(start) | Self::Old(OldFile::Log(start)) => Some(start),
            _ => None,
        }
    }
}

impl Stream {
    /// The stream and the kind of a file; `None` if it is no file of a shard.
    pub fn of(name: &str) -> Option<(Self, Kind)> {
        let (stem, ending) = name.split_once('.')?;
        let numbers: Option<Vec<u64>> = stem.split('-').map(|part| part.parse().ok()).collect();
        let numbers = numbers?;
        let (&[generation, shard], rest) = numbers.split_first_chunk()?;
        let kind = match (rest, ending) {
            (&[position], "blocks") => Kind::Log(position),
            (&[number], "ticks") => Kind::Rows(number),
            (&[number], "catalog") => Kind::Catalog(number),
            (&[number], _) => Kind::Old(OldFile::of(number, ending)?),
            ([], "manifest" | "manifest.new") => Kind::Manifest,
            ([], "position" | "position.new") => Kind::Position,
            _ => return None,
        };
        Some((Self { generation, shard: shard.try_into().ok()? }, kind))
    }

    /// The files of this stream among some names.
    pub fn files(self, names: &[String]) -> impl Iterator<Item = (&str, Kind)> {
        names.iter().filter_map(move |name| {
            let (stream, kind) = Self::of(name)?;
            (stream == self).then_some((name.as_str(), kind))
        })
    }

    /// The stream of a file that was set aside with all others of its stream.
    pub fn of_damaged(name: &str) -> Option<Self> {
        let (stream, kind) = Self::of(name.strip_prefix(DAMAGED)?)?;
        (!matches!(kind, Kind::Rows(_))).then_some(stream)
    }

    pub fn name(self, kind: Kind) -> String {
        let Self { generation, shard } = self;
        match kind {
            Kind::Log(start) => format!("{generation}-{shard}-{start:016}.blocks"),
            Kind::Rows(number) => format!("{generation}-{shard}-{number:06}.ticks"),
            Kind::Catalog(number) => format!("{generation}-{shard}-{number:06}.catalog"),
            Kind::Manifest => format!("{generation}-{shard}.manifest"),
            Kind::Position => format!("{generation}-{shard}.position"),
            Kind::Old(file) => format!("{generation}-{shard}-{}", file.name()),
        }
    }

    pub fn manifest(self) -> String {
        self.name(Kind::Manifest)
    }

    pub fn position(self) -> String {
        self.name(Kind::Position)
    }

    /// The seed of checksums, so that bytes of another stream or from another position fail
    /// verification.
    pub fn seed(self, place: u64) -> u64 {
        mix(mix(mix(self.generation) ^ u64::from(self.shard)) ^ place)
    }
}

/// The name of a file on disk: with the prefix [`DAMAGED`] if `aside` lists the file.
pub(crate) fn stored(aside: Option<&BTreeSet<String>>, name: String) -> String {
    if aside.is_some_and(|aside| aside.contains(&name)) { format!("{DAMAGED}{name}") } else { name }
}
