//! Journals of format 1, which are only read. `docs/dev/journal-format.md` has their bytes.
//!
//! * [`read`] loads their checkpoints and knows their blocks, for a start and for a salvage.
//! * [`migrate`] makes sure that a start has the room to write their ticks again.
//!
//! A running journal has no such file. Formats 2 and 3 need no code here, because each of them is
//! the next one without its last field.

pub(crate) mod migrate;
pub(crate) mod read;

/// The format in the seal of such a manifest.
pub(crate) const FORMAT: u32 = 1;

/// A file of a stream that only format 1 has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OldFile {
    /// Blocks from this position on.
    Log(u64),
    /// Ticks of a checkpoint in Parquet, with this number.
    Rows(u64),
}

impl OldFile {
    /// The file whose name has this number and ending after its stream.
    pub fn of(number: u64, ending: &str) -> Option<Self> {
        match ending {
            "log" => Some(Self::Log(number)),
            "parquet" => Some(Self::Rows(number)),
            _ => None,
        }
    }

    /// Its name after the stream.
    pub fn name(self) -> String {
        match self {
            Self::Log(start) => format!("{start:016}.log"),
            Self::Rows(number) => format!("{number:06}.parquet"),
        }
    }
}
