//! How far a scan is, and what it asks for next. No I/O: the simulator runs it, too.

use super::Cut;
use std::collections::{BTreeMap, VecDeque};
use zepto_cluster::view::View;
use zepto_core::PartitionId;
use zepto_core::limits::{BLOCK_ROWS_MAX, SCAN_SYMBOLS_MAX};
use zepto_store::reading::{Cursor, Page, Part, Question, Step, Wanted};

/// The most parts in one request. Few owners have this many partitions, so the limit rarely
/// shortens a page.
const PARTS_MAX: usize = 4096;

/// The parts of a scan that are left.
#[derive(Clone, Debug)]
pub struct Progress {
    /// What is read.
    pub question: Question,
    /// Most ticks of a page.
    pub rows_max: u32,
    /// The log index of the cut.
    index: u64,
    parts: VecDeque<Part>,
    cursor: Option<Cursor>,
    /// The index of the view by which `parts` was last grouped by owner.
    sorted_in: Option<u64>,
}

/// Symbols of a table by partition, in order and each once.
pub(crate) fn by_partition(
    view: &View,
    table: u16,
    ids: &[u32],
) -> BTreeMap<PartitionId, Vec<u32>> {
    let mut all: Vec<_> = ids.iter().map(|id| (view.partition(table, *id), *id)).collect();
    all.sort_unstable();
    all.dedup();
    let of_one = all.chunk_by(|a, b| a.0 == b.0);
    of_one.map(|of| (of[0].0, of.iter().map(|(_, id)| *id).collect())).collect()
}

impl Progress {
    /// The beginning of a scan of these symbols, or of all. The ids are those of the cluster.
    pub fn new(question: Question, cut: &Cut, view: &View, symbols: Option<&[u32]>) -> Self {
        let named = symbols.map(|ids| by_partition(view, question.table.unwrap_or(0), ids));
        let mut parts = VecDeque::new();
        for &end in
            cut.ends.iter().filter(|end| end.sequence > 1 || cut.lost.contains(end.partition))
        {
            let Some(named) = &named else {
                parts.push_back(Part { end, symbols: None });
                continue;
            };
            let ids = named.get(&end.partition).map_or(&[][..], Vec::as_slice);
            let part = |ids: &[u32]| Part { end, symbols: Some(ids.to_vec()) };
            parts.extend(ids.chunks(SCAN_SYMBOLS_MAX).map(part));
        }
        let rows_max = BLOCK_ROWS_MAX as u32;
        let index = cut.index;
        Self { question, rows_max, index, parts, cursor: None, sorted_in: None }
    }

    /// The number of parts that are left.
    pub(super) fn parts(&self) -> usize {
        self.parts.len()
    }

    /// Divides a scan that has not begun into *runs*, which can be read at the same time: about
    /// `count` of equal size, and at least one for each owner. The owners take turns in the result.
    pub fn divide(&self, view: &View, count: u64) -> Vec<Self> {
        debug_assert!(self.cursor.is_none(), "the scan has begun");
        // The ticks that a partition has ever had stand for those that are selected.
        let size = |part: &Part| u128::from(part.end.sequence);
        let full = self.parts.iter().map(size).sum::<u128>().div_ceil(count.max(1).into());
        let mut by_owner = BTreeMap::<_, Vec<&Part>>::new();
        for part in &self.parts {
            by_owner.entry(view.owner(part.end.partition).map(|it| it.id)).or_default().push(part);
        }
        let mut by_turn = BTreeMap::<_, VecDeque<Part>>::new();
        for (owner, parts) in by_owner {
            let mut before = 0;
            for part in parts {
                by_turn.entry((before / full.max(1), owner)).or_default().push_back(part.clone());
                before += size(part);
            }
        }
        by_turn.into_values().map(|parts| Self { parts, ..*self }).collect()
    }

    /// The request for the next page, which goes to the owner of its first part. `None` at the end.
    pub fn step(&mut self, view: &View) -> Option<Step> {
        let owner = |part: &Part| view.owner(part.end.partition).map(|owner| owner.id);
        let first = owner(self.parts.front()?);
        if self.sorted_in.replace(view.index()) != Some(view.index()) {
            // The first part stays first, for it may have begun.
            self.parts.make_contiguous().sort_by_key(|part| (owner(part) != first, owner(part)));
        }
        let mut symbols = 0;
        let fits = |part: &&Part| {
            symbols += part.symbols.as_ref().map_or(1, Vec::len);
            owner(part) == first && symbols <= SCAN_SYMBOLS_MAX
        };
        // If the last page ended inside a series, that series is likely to fill the next page too,
        // so request only its part.
        let is_within = self.cursor.is_some_and(|cursor| cursor.within.is_some());
        let most = if is_within { 1 } else { PARTS_MAX };
        let parts = self.parts.iter().take(most).take_while(fits).cloned().collect();
        let Self { question, index, cursor, rows_max, .. } = *self;
        Some(Step { question, index, parts, cursor, rows_max, allows_gaps: false })
    }

    /// Takes the page that answers the last step. Returns false if it does not fit: then nothing
    /// has changed.
    #[must_use]
    pub fn advance(&mut self, page: &Page) -> bool {
        let place = |cursor: Option<Cursor>| cursor.map(|it| (it.series, it.within.map(|it| it.0)));
        let done = page.done as usize;
        let has_columns = match self.question.wanted {
            Wanted::Ticks(columns) => page.block.has_columns(columns),
            // The columns of chunks are checked when they are decoded.
            Wanted::Chunks(columns) => !page.chunks.is_empty() || page.block.has_columns(columns),
            Wanted::Last(_) | Wanted::Tail(_) | Wanted::First(_) => {
                page.block.has_columns(super::ColumnSet::ALL)
            }
            Wanted::Summaries(_)
            | Wanted::PresentSummaries
            | Wanted::Spans
            | Wanted::Bars { .. }
            | Wanted::Book(_)
            | Wanted::Count => page.block.is_empty(),
        };
        let fits = has_columns
            && done + usize::from(page.cursor.is_some()) <= self.parts.len()
            && (done > 0 || place(page.cursor) > place(self.cursor));
        if fits {
            self.parts.drain(..done);
            self.cursor = page.cursor;
        }
        fits
    }

    /// Gives up the parts that have the same owner as the first one.
    pub(super) fn skip_owner(&mut self, view: &View) {
        let owner = |part: &Part| view.owner(part.end.partition).map(|owner| owner.id);
        let first = self.parts.front().map(owner);
        self.parts.retain(|part| Some(owner(part)) != first);
        self.cursor = None;
    }
}
