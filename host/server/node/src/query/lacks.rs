//! Whether a read touches ticks that are lost, or that have not returned from a snapshot yet.

use core::ops::Range;
use std::collections::BTreeMap;
use std::sync::Arc;
use zepto_cluster::recovery::losses::Loss;
use zepto_cluster::view::View;
use zepto_core::partitions::Partitions;
use zepto_core::{PartitionId, slot, text};
use zepto_protocol::message::{Figure, PartialResult, SeriesQuery};
use zepto_store::query::TimeRange;
use zepto_store::reading::{Cursor, End, Page, Part, Step, Wanted};

/// What the cluster lacks in one view.
pub(crate) struct Lacks {
    pub view: Arc<View>,
    /// The number of symbols.
    pub symbols: u32,
    /// The partitions whose ticks are being restored.
    pub returning: Partitions,
    pub losses: Vec<Loss>,
}

/// Why a read is refused.
pub(crate) enum Lack<'a> {
    Returning,
    /// With the first symbol that it has touched, if the read has named one.
    Lost(&'a Loss, Option<u32>),
}

impl Lacks {
    /// Whether no read can be refused.
    pub fn is_empty(&self) -> bool {
        self.returning.is_empty() && self.losses.is_empty()
    }

    /// What a cut of these partitions would lack. Losses depend on what is read at the cut.
    pub fn of_cut(&self, partitions: &Partitions) -> Option<Lack<'_>> {
        self.returning.iter().any(|id| partitions.contains(id)).then_some(Lack::Returning)
    }

    /// The partitions of these ends that may have lost ticks.
    pub fn lost_among(&self, ends: &[End]) -> Partitions {
        let is_lost = |id: &PartitionId| self.losses.iter().any(|it| it.partitions.contains(*id));
        ends.iter().map(|end| end.partition).filter(is_lost).collect()
    }

    /// What an answer about all ticks lacks.
    pub fn of_all(&self) -> Option<Lack<'_>> {
        let has_taken = |loss: &&Loss| loss.symbols() > 0 && !loss.times().is_empty();
        let lost = || self.losses.iter().find(has_taken).map(|loss| Lack::Lost(loss, None));
        self.of_cut(&self.returning).or_else(lost)
    }

    /// What the answer to a query about one series lacks.
    pub fn of_query(
        &self,
        (table, symbol): (u16, u32),
        mut times: TimeRange,
        of: &SeriesQuery,
        answer: Option<&PartialResult>,
    ) -> Option<Lack<'_>> {
        let partition = self.view.partition(table, symbol);
        match (of, answer) {
            // It follows new ticks.
            (SeriesQuery::Since { .. }, _) => return None,
            _ if self.returning.contains(partition) => return Some(Lack::Returning),
            (
                SeriesQuery::Last(_)
                | SeriesQuery::UnconfirmedLast(_)
                | SeriesQuery::Counted { figure: Figure::Last, .. },
                Some(PartialResult::Last(Some(tick))),
            ) => times.from_ns = slot::tick_of(tick).event_time_ns,
            _ => {}
        }
        let mut losses = self.losses_in(partition, times);
        losses.find(|loss| symbol < loss.symbols()).map(|loss| Lack::Lost(loss, Some(symbol)))
    }

    /// What a step of a scan lacks. One that reads backwards needs only the times from its answer
    /// on, and so is judged by its page; any other by all that it asks for.
    pub fn of_step(&self, step: &Step, page: &Page) -> Option<Lack<'_>> {
        let question = step.question;
        let (parts, needed_from) = match question.wanted {
            Wanted::Last(_) => (page.done as usize, first_times(page, 1)),
            Wanted::Tail(ticks) => (page.done as usize, first_times(page, ticks)),
            Wanted::Book(_) => {
                let symbols = step.parts.iter().flat_map(|part| part.symbols.iter().flatten());
                let first_ns = page.book.as_ref()?.first_ns;
                (step.parts.len(), symbols.map(|symbol| (*symbol, first_ns)).collect())
            }
            _ => (step.parts.len(), BTreeMap::new()),
        };
        // A page may begin and end within a part. Its other series are judged with their pages.
        let is_backwards = matches!(question.wanted, Wanted::Last(_) | Wanted::Tail(_));
        let symbol_at =
            |cursor: Option<Cursor>| cursor.filter(|_| is_backwards).map(|cursor| cursor.series.1);
        step.parts.iter().enumerate().take(parts + 1).find_map(|(at, part)| {
            let from = symbol_at(step.cursor).filter(|_| at == 0).unwrap_or(0);
            let to = if at < parts { u32::MAX } else { symbol_at(page.cursor)? };
            self.losses_in(part.end.partition, question.times).find_map(|loss| {
                let ids = from..to.min(loss.symbols()).min(self.symbols);
                let Some(table) = question.table else {
                    return (!ids.is_empty()).then_some(Lack::Lost(loss, None));
                };
                let is_touched =
                    |id: &u32| needed_from.get(id).is_none_or(|from| *from < loss.times().end);
                let symbol = self.symbols_of(part, table, ids).find(is_touched)?;
                Some(Lack::Lost(loss, part.symbols.is_some().then_some(symbol)))
            })
        })
    }

    fn losses_in(&self, partition: PartitionId, times: TimeRange) -> impl Iterator<Item = &Loss> {
        self.losses.iter().filter(move |loss| {
            let lost = loss.times();
            loss.partitions.contains(partition)
                && lost.start.max(times.from_ns) < lost.end.min(times.to_ns)
        })
    }

    /// The symbols among `ids` that a part reads, with those whose series is lost as a whole.
    fn symbols_of(&self, part: &Part, table: u16, ids: Range<u32>) -> impl Iterator<Item = u32> {
        let all = if part.symbols.is_none() { ids.clone() } else { 0..0 };
        let all = all.filter(move |id| self.view.partition(table, *id) == part.end.partition);
        all.chain(part.symbols.iter().flatten().copied().filter(move |id| ids.contains(id)))
    }
}

/// By symbol: the time of its first tick in a page, if that has at least so many of them.
fn first_times(page: &Page, least: u32) -> BTreeMap<u32, u64> {
    let mut row = 0;
    let first = page.block.series.iter().filter_map(|series| {
        let time_ns = page.block.event_times_ns.get(row).filter(|_| series.rows >= least);
        row += series.rows as usize;
        Some((series.symbol, *time_ns?))
    });
    first.collect()
}

impl Lack<'_> {
    /// Says what is missing, and what to do.
    pub fn explain(&self, name_of: impl Fn(u32) -> Option<String>) -> String {
        let Self::Lost(loss, symbol) = self else {
            return "the answer would be incomplete: ticks are still returning from snapshots; wait \
                    for them, `zepto-host snapshot list` shows how far they are"
                .into();
        };
        let of = symbol.and_then(name_of).map(|name| format!(" of {name:?}")).unwrap_or_default();
        format!(
            "the answer may be incomplete: ticks{of} {} may be lost; `zepto-host losses` says why, \
             and its --clear ends this once they are back or given up",
            text::times(loss.times())
        )
    }
}
