//! Ticks, rows and other [records] as CSV, JSON Lines and Parquet.
//!
//! * [`Writer`] encodes the blocks of scans on several threads, and writes them in order.
//! * [`Encoder`] writes an answer page by page, on the thread of its caller.
//! * [`Lines`] makes the text of single ticks, and [`Text::rows`] that of rows with fields.
//! * [`Output`] is a file that gets its name when it is complete, or a stream.
//!
//! Architecture invariant: the crate asks no cluster, and holds a bounded number of blocks.
#![forbid(unsafe_code)]

mod digits;
mod encoder;
mod groups;
mod job;
mod lines;
mod output;
mod record_groups;
pub mod records;
mod row_groups;
mod row_lines;
mod writer;

pub use encoder::Encoder;
pub use job::Content;
pub use lines::{Lines, Text};
pub use output::Output;
pub use writer::Writer;

use parquet::errors::ParquetError;
use std::io;
use thiserror::Error;

/// The format of an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// A line for each tick.
    Text(Text),
    /// Parquet with the columns of a snapshot, and the sequence.
    Parquet {
        /// Whether prices and sizes may have more than 18 digits. They are then slower to write and
        /// to read.
        is_long: bool,
    },
}

/// The columns that come only on request, behind all others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extras {
    /// `buy` or `sell`, for trades and orders.
    pub side: bool,
    /// The id of a trade or an order.
    pub id: bool,
}

/// Why ticks were not written.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ExportError {
    /// The system refuses a write.
    #[error(transparent)]
    Write(#[from] io::Error),
    /// The format has no room for a number. Start again with `is_long`.
    #[error("a price or a size has more than 18 digits")]
    LongNumber,
    /// A tick of this symbol has a time that Parquet cannot hold.
    #[error(
        "a tick of {0:?} has an event or receive time after 2262-04-11, the last day that Parquet \
         holds in nanoseconds; export CSV or JSON Lines, or select other ticks"
    )]
    LateTime(String),
}

impl From<ParquetError> for ExportError {
    fn from(error: ParquetError) -> Self {
        Self::Write(match error {
            ParquetError::External(cause) => {
                cause.downcast().map_or_else(io::Error::other, |error| *error)
            }
            error => io::Error::other(error),
        })
    }
}
