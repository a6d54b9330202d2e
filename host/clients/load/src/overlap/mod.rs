//! Inputs whose ticks fall into times that the cluster already has.
//!
//! Every tick of an input goes through a [`Gate`], which sends it, leaves it out, or holds it back
//! for a comparison with the stored ticks. A [`Replacement`] deletes the old ticks afterwards.
//!
//! Until it is sent, the `symbol` of a tick is an index into the [`Names`] of its input, and its
//! `sequence` is the number of its row.

mod books;
pub(crate) mod checksums;
pub(crate) mod compare;
pub(crate) mod extent;
pub(crate) mod gate;
mod mixture;
pub(crate) mod pairing;
pub(crate) mod record;
mod replace;
pub(crate) mod retention;
mod review;
mod sorter;
mod wide;

pub use gate::Gate;
pub use replace::{Ambiguity, Narrowed, Replacement};

use core::str::FromStr;
use zepto_client::ClientError;
use zepto_client::sending::SendError;
use zepto_cluster::topology::deletions::{UNCOUNTED, in_words};
use zepto_cluster::view::View;
use zepto_core::symbols::for_cluster;
use zepto_core::{PartitionId, Tick};
use zepto_feed::Flag;
use zepto_market::Venue;
use zepto_rows::TickCount;

/// What happens where the cluster has ticks of the same symbols, kinds and times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Overlap {
    /// All ticks are added.
    #[default]
    Append,
    /// Only those that the cluster lacks are added.
    Skip,
    /// All are added, and then the old ones are deleted.
    Replace,
}

impl FromStr for Overlap {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "append" => Ok(Self::Append),
            "skip" => Ok(Self::Skip),
            "replace" => Ok(Self::Replace),
            _ => Err("write append, skip or replace"),
        }
    }
}

/// How the ticks of an input relate to those of the cluster. A plain tick is a row.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Ticks that were not sent, because they were stored before.
    pub stored_before: TickCount,
    /// Ticks that were not sent, because they were stored and then deleted.
    pub deleted_since: TickCount,
    /// Ticks that were not sent, because they were stored, and that are missing for another reason.
    pub missing: TickCount,
    /// Ticks that were not sent, because retention would have dropped newer ones for them.
    pub without_room: TickCount,
    /// The least number of the sent ticks that were gone at the end, as by retention.
    pub gone: u64,
    /// Rows that were sent, although they may have been stored and deleted before.
    pub revived: u64,
    /// Rows that were added between the first and the last old tick of their symbol and kind, as
    /// far as these are within the times of the input.
    pub overlapping: u64,
    /// Rows that other producers have stored in its symbols, kinds and times meanwhile.
    pub concurrent: u64,
    /// The books in which its ticks do not fit the old ones; `None` if that was not checked.
    pub mixed: Option<Vec<Mixed>>,
    /// Why a check has failed, so that `overlapping`, `concurrent` and `mixed` may be unknown.
    pub unchecked: Option<String>,
    /// Old rows that a replacement has deleted.
    pub replaced: u64,
    /// Rows that a replacement has added outside the times that it replaces.
    pub stray: u64,
    /// The inputs of that replacement that have spared ticks of other inputs.
    pub narrowed: Vec<Narrowed>,
}

/// An order book whose stored ticks yield neither the input's book nor the previously stored book.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mixed {
    /// Its table.
    pub table: u16,
    /// Its symbol.
    pub symbol: String,
    /// The first time at which that was found.
    pub time_ns: u64,
    /// That of the input's last quote for the book, if it is later.
    pub last_ns: u64,
}

impl Counts {
    /// The ticks that were left out on purpose.
    pub fn left_out(&self) -> TickCount {
        self.stored_before + self.absent()
    }

    /// Those of them that the cluster lacks.
    pub(crate) fn absent(&self) -> TickCount {
        self.deleted_since + self.missing + self.without_room
    }

    /// Counts a tick of an earlier feed that the cluster no longer has.
    pub(crate) fn add_absent(&mut self, tick: &Tick, is_deleted: bool) {
        if is_deleted { self.deleted_since.count(tick) } else { self.missing.count(tick) }
    }
}

/// Why ticks could not be compared or sent.
#[derive(Debug, thiserror::Error)]
pub enum OverlapError {
    /// The cluster does not give its ticks.
    #[error("cannot compare with the stored ticks: {0}")]
    Cluster(#[from] ClientError),
    /// The temporary files have no room.
    #[error(
        "a temporary file for the comparison has failed: {0}; set TMPDIR to a folder with room"
    )]
    Temporary(#[from] std::io::Error),
    /// The stored ticks give no book.
    #[error(transparent)]
    Book(#[from] zepto_market::BookError),
    /// A tick was not taken.
    #[error(transparent)]
    Send(#[from] SendError),
    /// The inputs of a replacement lack the levels of this symbol.
    #[error(
        "the replacement would also delete the levels of `{0}`; name their file too, leave out {depth} \
         if this one has them, or delete them first",
        depth = Flag::On("best-only")
    )]
    ReplacesLevels(String),
    /// The inputs of a replacement have venues, but not this one.
    #[error(
        "the replacement would also delete ticks of `{symbol}` from venue {venue}; name that \
         venue's file too, or delete them first"
    )]
    ReplacesVenue {
        /// The symbol of a stored tick.
        symbol: String,
        /// Its venue.
        venue: Venue,
    },
    /// The replacement would delete another day's ticks of this symbol. The orders of a book
    /// snapshot keep their original event times, so the time ranges of different days overlap.
    #[error(
        "the replacement would also delete ticks of `{0}` from another day, because the orders of \
         a snapshot have old times; name the files of all these days, or delete them first"
    )]
    ReplacesOtherDay(String),
    /// No row lies in the time range that the user gave, so the range is probably a mistake.
    #[error(
        "no row lies between {} and {}, so nothing was changed; correct them, or use `delete`",
        Flag::Named("replace-from"),
        Flag::Named("replace-to")
    )]
    NoRowInTimes,
    /// The user gave a time range, but this input is still being written and may lack rows of it.
    #[error(
        "{0} is still being written, so it may lack rows of the named times; nothing was changed; \
         feed it when it is complete, or add {flag} if it is",
        flag = Flag::On("complete")
    )]
    Unfinished(String),
    /// The times that an input replaces would be a guess.
    #[error(
        "it is not clear which times {input} replaces: {why}; nothing was changed; {} and {} name \
         the times, which from its first row to its last deletes {}",
        Flag::Named("replace-from"),
        Flag::Named("replace-to"),
        in_words(.ticks.unwrap_or(UNCOUNTED))
    )]
    UnclearPeriod {
        /// What messages call the input.
        input: String,
        /// The reason.
        why: Ambiguity,
        /// The stored ticks of its symbols and kinds from its first row to its last, if known.
        ticks: Option<u64>,
    },
    /// A replacement by symbol and time would leave fewer rows at a time than are stored.
    #[error(
        "{stored} rows of `{symbol}` are stored at {time}, and the input has only {given}, so rows \
         would be lost; nothing was changed; give all rows of that time; {} and {} delete a whole \
         range instead, which from the first row to the last has {in_range} stored rows",
        Flag::Named("replace-from"),
        Flag::Named("replace-to")
    )]
    FewerRows {
        /// The symbol.
        symbol: String,
        /// The time.
        time: String,
        /// The rows of the inputs with this symbol and time.
        given: u64,
        /// The stored ones.
        stored: u64,
        /// The stored rows of the inputs' symbols, from their first time to their last.
        in_range: u64,
    },
    /// The replaced rows lie between so many others that they need this number of deletions.
    #[error(
        "the rows to replace lie in {0} separate places, and one command replaces at most {most}; \
         nothing was changed; feed them in parts, or together with the rows between them",
        most = replace::DELETIONS_MAX
    )]
    Scattered(usize),
}

impl OverlapError {
    /// Whether a scan may have ended because its ticks are gone.
    pub(crate) fn is_of_scan(&self) -> bool {
        matches!(self, Self::Cluster(ClientError::Failed(_)))
    }
}

/// The symbols of an input so far.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Names<'a> {
    pub texts: &'a [String],
    /// The id of each.
    pub ids: &'a [u32],
}

impl Names<'_> {
    /// Returns `tick` ready to send: with the symbol id instead of the name index, and sequence
    /// zero.
    #[inline]
    pub fn resolve(&self, tick: &Tick) -> Tick {
        let symbol = self.ids.get(tick.symbol as usize).copied().unwrap_or(u32::MAX);
        Tick { symbol, sequence: 0, ..*tick }
    }

    pub fn partition(&self, tick: &Tick, view: &View) -> PartitionId {
        view.partition(tick.table, for_cluster(self.resolve(tick).symbol))
    }
}

/// By name: the last time of the rows that an earlier feed has stored.
#[derive(Default)]
struct Passed(Vec<u64>);

impl Passed {
    #[inline]
    fn add(&mut self, tick: &Tick) {
        let last_ns = grown(&mut self.0, tick.symbol as usize);
        *last_ns = tick.event_time_ns.max(*last_ns);
    }
}

/// The item at an index of a list, which grows as needed.
#[inline]
fn grown<T: Default>(list: &mut Vec<T>, index: usize) -> &mut T {
    if list.len() <= index {
        list.resize_with(index + 1, T::default);
    }
    &mut list[index]
}
