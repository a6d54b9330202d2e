//! The names of the files.
//!
//! All files of a shard begin with its *stream*: the generation of the journal, and the number of
//! the shard. A node begins a new generation when it writes everything again: with another number
//! of shards, and after damage.

use zepto_core::hash::mix;

/// The file that says which generation is the current one.
pub(crate) const ROOT: &str = "journal";
/// With this begins the name of a file that is kept for the operator.
pub(crate) const DAMAGED: &str = "damaged-";

/// The files of one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
    Manifest,
    Position,
}

impl Stream {
    /// The stream and the kind of a file; `None` if it is no file of a shard.
    pub fn of(name: &str) -> Option<(Self, Kind)> {
        let (stem, ending) = name.split_once('.')?;
        let numbers: Option<Vec<u64>> = stem.split('-').map(|part| part.parse().ok()).collect();
        let (generation, shard, kind) = match (numbers?.as_slice(), ending) {
            (&[generation, shard, position], "log") => (generation, shard, Kind::Log(position)),
            (&[generation, shard, number], "parquet") => (generation, shard, Kind::Rows(number)),
            (&[generation, shard], "manifest" | "manifest.new") => {
                (generation, shard, Kind::Manifest)
            }
            (&[generation, shard], "position" | "position.new") => {
                (generation, shard, Kind::Position)
            }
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

    /// The stream of a file that was set aside.
    pub fn of_damaged(name: &str) -> Option<Self> {
        Some(Self::of(name.strip_prefix(DAMAGED)?)?.0)
    }

    pub fn name(self, kind: Kind) -> String {
        match kind {
            Kind::Log(position) => self.log(position),
            Kind::Rows(number) => self.rows(number),
            Kind::Manifest => self.manifest(),
            Kind::Position => self.position(),
        }
    }

    pub fn manifest(self) -> String {
        format!("{}-{}.manifest", self.generation, self.shard)
    }

    pub fn position(self) -> String {
        format!("{}-{}.position", self.generation, self.shard)
    }

    pub fn log(self, position: u64) -> String {
        format!("{}-{}-{position:016}.log", self.generation, self.shard)
    }

    pub fn rows(self, number: u64) -> String {
        format!("{}-{}-{number:06}.parquet", self.generation, self.shard)
    }

    /// The seed of checksums, so that bytes of another stream or from another place fail.
    pub fn seed(self, place: u64) -> u64 {
        mix(mix(mix(self.generation) ^ u64::from(self.shard)) ^ place)
    }
}
