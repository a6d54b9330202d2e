//! One step of a scan: a page of the ticks below a cut.
//!
//! A step holds nothing once it has returned, and its request says all that the next one needs. So
//! a slow reader takes no memory from producers, and any copy can continue a scan.

use core::num::NonZeroU64;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use zepto_abi::{Epoch, PartitionId};
use zepto_core::counting::Counting;

use crate::query::{KindSet, Position, Summary, TimeRange};
pub use crate::read::block::{Block, BlockSeries, ColumnSet, StoredChunk};
pub use crate::read::books::{BookImage, BookQuestion, BookStart};
pub use crate::read::flagged::Flagged;
pub use crate::read::packed_bars::PackedBars;
pub use crate::read::step::{Visible, read, read_among};
pub use crate::read::tail::TailSearch;

/// What a scan returns of each series.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Wanted {
    /// Its ticks, with these columns.
    Ticks(ColumnSet),
    /// Its last tick that counts.
    Last(Counting),
    /// Its summary, which covers all kinds.
    Summaries(Counting),
    /// Nothing but its share of the [`Count`] of its table.
    Count,
    /// As [`Self::Ticks`], but those on the disk may come as [`Page::chunks`]. They are a sixth of
    /// the bytes, and the reader decodes them instead of the node.
    Chunks(ColumnSet),
    /// As [`Self::Summaries`], but only if it has a tick at the selected times. So series that have
    /// ended long ago cost nothing.
    PresentSummaries,
    /// Its first bars, if it has any. The reader asks for later ones with a later start.
    Bars {
        /// The length of a bar in nanoseconds.
        interval_ns: NonZeroU64,
        /// The most bars of a series.
        limit: u32,
        /// The venue, and the rule for trades.
        counting: Counting,
    },
    /// The [`BookStart`] of the book at the end of the times. A step names one series. The node
    /// finds it from other pages; the store knows no books.
    Book(BookQuestion),
    /// At least so many of its last ticks, or all, with all columns. A time is never divided.
    Tail(u32),
    /// As [`Self::PresentSummaries`], with only the first and the last time. No tick is summed.
    Spans,
    /// Its earliest tick that has some flags, among those that were stored and received late.
    First(Flagged),
}

impl Wanted {
    pub(crate) fn counting(self) -> Counting {
        match self {
            Self::Last(counting) | Self::Summaries(counting) | Self::Bars { counting, .. } => {
                counting
            }
            _ => Counting::default(),
        }
    }
}

/// What a scan reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    /// The table. `None` means all, which only summaries and counts can tell apart.
    pub table: Option<u16>,
    /// Event times.
    pub times: TimeRange,
    /// Kinds.
    pub kinds: KindSet,
    /// What to return.
    pub wanted: Wanted,
}

/// How far a partition was when a cut was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// The partition.
    pub partition: PartitionId,
    /// Its base epoch. Sequences count from there. The field is called `life` because stored cuts
    /// and client programs depend on that name.
    pub life: Epoch,
    /// The first sequence beyond the cut.
    pub sequence: u64,
}

/// Series of one partition, below its end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The partition and its end.
    pub end: End,
    /// The symbols; `None` for all.
    pub symbols: Option<Vec<u32>>,
}

/// Where a scan continues within a part, whose series it reads in order of (table, symbol).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// Table and symbol of the next series.
    pub series: (u16, u32),
    /// If that series is partly read: the last position that was read, and a lower bound for the
    /// sequences of its unread ticks.
    pub within: Option<(Position, u64)>,
}

/// The request for a page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// What is read.
    pub question: Question,
    /// The index of the log at the cut.
    pub index: u64,
    /// The parts that are left, or the first of them.
    #[serde(with = "zepto_core::packed")]
    pub parts: Vec<Part>,
    /// Where the first part continues; `None` at its beginning.
    pub cursor: Option<Cursor>,
    /// Most ticks of the page.
    pub rows_max: u32,
    /// Whether the reader takes a page that may lack lost ticks. The store knows of no losses.
    pub allows_gaps: bool,
}

/// How much a table has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Count {
    /// Symbols with a series. If only some times are counted: those with a counted tick.
    pub symbols: u64,
    /// Ticks.
    pub ticks: u64,
}

impl Count {
    /// Adds another count.
    pub fn add(&mut self, other: Self) {
        self.symbols = self.symbols.saturating_add(other.symbols);
        self.ticks = self.ticks.saturating_add(other.ticks);
    }
}

/// The first bars of a series.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeriesBars {
    /// The id of its symbol.
    pub symbol: u32,
    /// At least one bar.
    pub bars: PackedBars,
}

/// The answer to a [`Step`]. It may be empty, but it always advances. The store leaves the names of
/// symbols empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// To [`Wanted::Ticks`], [`Wanted::Last`] and [`Wanted::Tail`].
    pub block: Block,
    /// To [`Wanted::Chunks`]. The series of the block count their rows.
    pub chunks: Vec<StoredChunk>,
    /// To [`Wanted::Bars`].
    pub bars: Vec<SeriesBars>,
    /// To [`Wanted::Book`], in the last page.
    pub book: Option<BookStart>,
    /// To [`Wanted::Summaries`]: table, symbol, its name, and the summary.
    #[serde(with = "zepto_core::packed")]
    pub summaries: Vec<(u16, u32, String, Summary)>,
    /// To [`Wanted::Count`], by table.
    pub counts: BTreeMap<u16, Count>,
    /// How many of the parts are complete.
    pub done: u32,
    /// Where the next part continues.
    pub cursor: Option<Cursor>,
}

/// Why a step has no page.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum StepError {
    /// Ask again with a newer view.
    #[error("partition {0} is moving to another node")]
    Moved(PartitionId),
    /// The ticks of the cut are gone.
    #[error("partition {0} has lost ticks since the scan began; read again")]
    BeganAgain(PartitionId),
    /// A deletion ran during the scan, so later pages would be inconsistent with earlier pages.
    #[error("ticks were deleted since the scan began; read again")]
    Deleted,
    /// The series would have a hole.
    #[error(
        "retention has dropped ticks of a symbol while it was read; read faster, or begin at a \
         later time"
    )]
    Overtaken,
    /// The times would select all ticks of a named symbol or none, because of their unit.
    #[error("{0}")]
    WrongUnit(String),
}
