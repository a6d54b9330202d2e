//! Finds ticks of a partition by their values, on any thread.

use core::ops::Range;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use zepto_abi::{PartitionId, Tick};
use zepto_core::fetch::SeriesKey;
use zepto_core::kinds::is_of_row;

use crate::cold::walk::{ALL_SERIES, ALL_TIMES, Patience};
use crate::partition::SeriesList;
use crate::query::{Position, TimeRange};
use crate::read::{range, since};
use crate::series::ReadView;
use crate::{ReadError, Store};

/// Ticks that are read at a time.
const PAGE_ROWS: usize = 128;

/// The ticks that a partition had at one moment, also those that readers did not see yet.
#[derive(Debug)]
pub struct Search {
    series: SeriesList,
    end: u64,
    /// The series that retention has removed had only sequences below this one.
    forgotten_below: u64,
}

/// By series: the stored ticks that follow the last search. It saves most look-ups by time, if
/// searches come in order of sequence.
#[derive(Debug, Default)]
pub struct ReadAhead(BTreeMap<SeriesKey, VecDeque<Tick>>);

impl Store {
    /// Begins a search in an open partition.
    pub fn search(&self, id: PartitionId) -> Option<Search> {
        let end = self.next_sequence(id)?;
        let local = &self.partitions[id.0 as usize];
        let series = local.shared.as_ref()?.series_list();
        Some(Search { series, end, forgotten_below: local.forgotten_below })
    }
}

/// Receive times do not count: a program stamps a message each time that it gets it. But a row
/// keeps a field in that place.
fn is_same(stored: &Tick, wanted: &Tick) -> bool {
    let receive_time_ns = if is_of_row(wanted) { wanted } else { stored }.receive_time_ns;
    *stored == Tick { sequence: stored.sequence, receive_time_ns, ..*wanted }
}

impl Search {
    /// The next sequence of the partition.
    pub fn end(&self) -> u64 {
        self.end
    }

    /// The lowest of some sequences at which a tick is stored. Among the calls that
    /// share `ahead`, the start of the sequences must not fall.
    ///
    /// # Errors
    /// Evicted ticks are damaged, or cannot be read.
    pub fn find(
        &self,
        wanted: &Tick,
        sequences: Range<u64>,
        ahead: &mut ReadAhead,
    ) -> Result<Option<u64>, ReadError> {
        let key = (wanted.table, wanted.symbol);
        let is_first = !ahead.0.contains_key(&key);
        let next = ahead.0.entry(key).or_default();
        next.drain(..next.partition_point(|tick| tick.sequence < sequences.start));
        // The first search may begin far too early, among ticks that are on the disk.
        if next.is_empty() && !is_first {
            *next =
                since::page(&self.view(wanted), sequences.start, PAGE_ROWS, self.end)?.ticks.into();
        }
        let found = match next.iter().find(|tick| is_same(tick, wanted)) {
            Some(tick) => Some(tick.sequence),
            None => self.find_by_time(wanted, sequences.start)?,
        };
        Ok(found.filter(|sequence| sequences.contains(sequence)))
    }

    fn find_by_time(&self, wanted: &Tick, from: u64) -> Result<Option<u64>, ReadError> {
        let view = self.view(wanted);
        let from_ns = wanted.event_time_ns;
        let times = TimeRange { from_ns, to_ns: from_ns.saturating_add(1) };
        let mut after = Some(Position::of(&Tick { sequence: from.saturating_sub(1), ..*wanted }));
        while after.is_some() {
            let page = range::page(&view, times, after, PAGE_ROWS)?;
            if let Some(tick) = page.ticks.iter().find(|tick| is_same(tick, wanted)) {
                return Ok(Some(tick.sequence));
            }
            after = page.next;
        }
        Ok(None)
    }

    /// Whether retention may have dropped a tick whose sequence was `lowest` or more.
    pub fn may_have_dropped(&self, tick: &Tick, lowest: u64) -> bool {
        let series = self.series.find((tick.table, tick.symbol));
        let below = series.map_or(0, |series| series.expired_below()).max(self.forgotten_below);
        let is_among = |kept: ReadView| {
            kept.ordered && kept.first_time().is_some_and(|first| first < tick.event_time_ns)
        };
        below > lowest && !is_among(self.view(tick))
    }

    /// The highest of some sequences that no tick has any more. It reads all their ticks.
    ///
    /// # Errors
    /// As for [`Self::find`].
    pub fn last_unused(&self, sequences: Range<u64>) -> Result<Option<u64>, ReadError> {
        let mut used = BTreeSet::new();
        for key in self.series.keys(ALL_SERIES, ALL_TIMES, usize::MAX, &Patience::Endless)? {
            let view = self.series.view(key, sequences.end, &Patience::Endless);
            let mut from = sequences.start;
            while from < sequences.end {
                let page = since::page(&view, from, usize::MAX, sequences.end)?;
                used.extend(page.ticks.iter().map(|tick| tick.sequence));
                from = page.next;
            }
        }
        Ok(sequences.rev().find(|sequence| !used.contains(sequence)))
    }

    fn view(&self, tick: &Tick) -> ReadView {
        self.series.view((tick.table, tick.symbol), self.end, &Patience::Endless)
    }
}
