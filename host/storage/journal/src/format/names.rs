//! The names of the files.
//!
//! All files of a shard begin with its *stream*: the generation of the journal, and the number of
//! the shard. A node begins a new generation with another number of shards, and after damage to a
//! log or a manifest.

use std::collections::BTreeSet;
use zepto_core::hash::mix;
use zepto_core::version::Version;

/// The file that says which generation is the current one.
pub(crate) const ROOT: &str = "journal";
/// The name prefix of a damaged file that is kept for the operator.
pub(crate) const DAMAGED: &str = "damaged-";

/// The format of a file. A journal that is being converted has files of both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Format {
    /// Records of 64 bytes, and checkpoints in Parquet.
    #[default]
    One = 1,
    /// Dense records, and checkpoints in chunks.
    Two = 2,
}

impl Format {
    /// The newest format that all programs of a cluster can read.
    pub fn of(version: Version) -> Self {
        if version.has_chunks() { Self::Two } else { Self::One }
    }
}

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
    Log(u64, Format),
    /// Ticks of a checkpoint, with this number.
    Rows(u64, Format),
    /// Edits of the catalog, with this number.
    Catalog(u64),
    Manifest,
    Position,
}

impl Stream {
    /// The stream and the kind of a file; `None` if it is no file of a shard.
    pub fn of(name: &str) -> Option<(Self, Kind)> {
        let (stem, ending) = name.split_once('.')?;
        let numbers: Option<Vec<u64>> = stem.split('-').map(|part| part.parse().ok()).collect();
        let numbers = numbers?;
        let (&[generation, shard], rest) = numbers.split_first_chunk()?;
        let kind = match (rest, ending) {
            (&[position], "log") => Kind::Log(position, Format::One),
            (&[position], "blocks") => Kind::Log(position, Format::Two),
            (&[number], "parquet") => Kind::Rows(number, Format::One),
            (&[number], "ticks") => Kind::Rows(number, Format::Two),
            (&[number], "catalog") => Kind::Catalog(number),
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
        (!matches!(kind, Kind::Rows(_, Format::Two))).then_some(stream)
    }

    pub fn name(self, kind: Kind) -> String {
        let Self { generation, shard } = self;
        match kind {
            Kind::Log(start, Format::One) => format!("{generation}-{shard}-{start:016}.log"),
            Kind::Log(start, Format::Two) => format!("{generation}-{shard}-{start:016}.blocks"),
            Kind::Rows(number, Format::One) => format!("{generation}-{shard}-{number:06}.parquet"),
            Kind::Rows(number, Format::Two) => format!("{generation}-{shard}-{number:06}.ticks"),
            Kind::Catalog(number) => format!("{generation}-{shard}-{number:06}.catalog"),
            Kind::Manifest => format!("{generation}-{shard}.manifest"),
            Kind::Position => format!("{generation}-{shard}.position"),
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
