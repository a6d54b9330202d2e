//! Reads a file that was fed before, to find out which of its rows are still stored.

use crate::deleted::Deleted;
use crate::overlap::checksums::Checksums;
use crate::overlap::compare::Comparison;
use crate::overlap::gate::FedBefore;
use crate::overlap::pairing::Equality;
use crate::overlap::{Counts, Names, OverlapError};
use crate::pump::{BATCH_ROWS, tick_of};
use crate::start::StartError;
use zepto_client::blocking::Blocking;
use zepto_client::message::KnownDeletions;
use zepto_client::scan::{Selection, Symbols};
use zepto_client::sending::STALLED_AFTER;
use zepto_client::{ClientError, FeedPosition, Tick};
use zepto_cluster::view::View;
use zepto_core::limits::FEED_SAMPLE_ROWS;
use zepto_core::selector::Selector;
use zepto_core::symbols::for_programs;
use zepto_feed::{Feed, Row};

/// So many rows at the beginning of a file show whether a version of it is stored.
const BEGINNING_ROWS: u64 = 1 << 16;
/// The most attempts of a read beside deletions.
const READS_MAX: u32 = 16;

/// A file, and the position that fits it.
pub(crate) struct Survey<'a> {
    cluster: Blocking<'a>,
    view: &'a View,
    from: FeedPosition,
    /// The number of its first row.
    first_row: u64,
    deletions: KnownDeletions,
}

/// What one pass over the file has shown.
#[derive(Default)]
pub(crate) struct Reading {
    ids: Vec<u32>,
    /// Whether there are rows after the position.
    pub has_more: bool,
    /// Whether the previous feed may have begun to send rows after the position.
    pub was_interrupted: bool,
    /// Whether it has ended at an error, which the feed will report.
    pub has_failed: bool,
}

/// Which rows of a file are stored, assuming that no partition has lost ticks since its feed.
pub(crate) struct Findings {
    pub reading: Reading,
    /// Rows before the position that are absent: they lie outside the stored time range of their
    /// series.
    pub counts: Counts,
    /// The sums of the other rows before the position.
    sums: Checksums,
    /// By partition: how many rows after the position are stored. `None` if the stored rows are not
    /// a prefix, or some may be deleted: owners would then discard missing rows as duplicates.
    pub found: Option<Vec<u64>>,
    /// Whether any row after the position lies within the stored times of its symbol.
    pub meets_stored: bool,
    /// The number of stored ticks in the time range of the rows after the position that match no
    /// row.
    others: u64,
}

/// The deletions that the log remembers.
pub(crate) fn deletions(cluster: Blocking<'_>) -> Result<KnownDeletions, ClientError> {
    cluster.persist(|| cluster.client.deletions())
}

/// Repeats reads that fail while ticks are being deleted, because a deletion ends every scan of its
/// ticks. `is_of_scan` tells whether an error may have that cause.
pub(crate) fn despite_deletions<T, E>(
    cluster: Blocking<'_>,
    is_of_scan: fn(&E) -> bool,
    mut read: impl FnMut() -> Result<T, E>,
) -> Result<T, E> {
    let mut known = None;
    for _ in 1..READS_MAX {
        let error = match read() {
            Err(error) if is_of_scan(&error) => error,
            done => return done,
        };
        let newest = deletions(cluster).ok().and_then(|all| Some(all.list.last()?.0));
        if newest <= known {
            return Err(error);
        }
        known = newest;
    }
    read()
}

impl<'a> Survey<'a> {
    pub fn new(
        cluster: Blocking<'a>,
        view: &'a View,
        from: FeedPosition,
        first_row: u64,
    ) -> Result<Self, ClientError> {
        Ok(Self { cluster, view, from, first_row, deletions: deletions(cluster)? })
    }

    fn end(&self) -> u64 {
        self.first_row + self.from.rows
    }

    fn selectors(&self, has_index: impl Fn(u64) -> bool) -> impl Iterator<Item = Selector> {
        let all = self.deletions.list.iter().filter(|(_, one)| one.table == self.from.table);
        all.filter(move |(index, _)| has_index(*index)).map(|(_, one)| one.clone())
    }

    /// The deletions whose log index satisfies `has_index`. If the log has dropped deletions newer
    /// than the position, they are assumed to cover the whole table.
    fn deleted(&self, has_index: impl Fn(u64) -> bool) -> Deleted {
        let is_unknown = self.deletions.forgotten > self.from.since.0;
        let anything = is_unknown.then(|| Selector::new(self.from.table, None, 0..=u64::MAX));
        Deleted::new(self.selectors(has_index).chain(anything))
    }

    /// Computes checksums of the rows before the position, and compares the later rows with the
    /// stored ticks.
    pub fn examine(&self, feed: &mut dyn Feed) -> Result<Findings, OverlapError> {
        // When partitions begin again without a loss, `since` moves past the earlier deletions.
        let renewed = self.view.placement().assignments.iter().map(|it| it.base_epoch.0).max();
        let mut later = self.deleted(|index| index > self.from.since.0 || Some(index) < renewed);
        let mut any = self.deleted(|_| true);
        let mut sums = Checksums::new();
        let mut counts = Counts::default();
        let mut rest = Comparison::new(self.cluster, Equality::Exact);
        let mut first_missing = vec![u64::MAX; self.view.partitions()];
        let mut is_rest_selected = false;
        let mut is_trimmed = false;
        let mut meets_stored = false;
        let reading = self.read(feed, u64::MAX, |names, row, tick| {
            if tick.sequence >= self.end() {
                is_rest_selected = is_rest_selected || later.covers(&names.resolve(tick));
                if rest.holds(names, tick)? {
                    meets_stored = true;
                } else {
                    is_trimmed |= rest.is_before_stored(tick);
                    let first = &mut first_missing[names.partition(tick, self.view).0 as usize];
                    *first = tick.sequence.min(*first);
                }
                return Ok(());
            }
            rest.pass(tick);
            counts.stored_before.count(tick);
            if row.first_word.is_some() {
                // This row's tick is stored without a row number, so it could be mistaken for a
                // later row unless both are compared.
                rest.holds(names, tick)?;
            }
            if rest.may_have(names, tick)? {
                sums.add(names, tick)
            } else {
                counts.add_absent(tick, any.covers(&names.resolve(tick)))
            }
            Ok(())
        })?;
        let names = Names { texts: feed.names(), ids: &reading.ids };
        let mut found = vec![0; self.view.partitions()];
        // The first rows are read ahead, so their bytes prove nothing once the file has grown.
        let may_be_sent = reading.was_interrupted || self.from.rows < FEED_SAMPLE_ROWS as u64;
        let mut can_continue = !(is_rest_selected && may_be_sent);
        let mut others = 0;
        if reading.has_more && can_continue {
            others = rest.finish(names, |tick, is_stored| {
                let at = names.partition(tick, self.view).0 as usize;
                match is_stored {
                    _ if tick.sequence < self.end() => {}
                    true if tick.sequence < first_missing[at] => found[at] += 1,
                    // Owners still know the numbers of the rows that retention has dropped.
                    true => can_continue = is_trimmed && reading.was_interrupted,
                    false => first_missing[at] = tick.sequence.min(first_missing[at]),
                }
                Ok(())
            })?;
            // Other stored ticks may be rows that were edited since, or that had other numbers.
            can_continue &= others == 0 || !reading.was_interrupted;
        }
        Ok(Findings {
            reading,
            counts,
            sums,
            found: can_continue.then_some(found),
            meets_stored,
            others,
        })
    }

    /// Completes the counts of absent rows. Where the sums differ from those of the stored ticks,
    /// it reads the rows before the position again.
    pub fn count_absent(
        &self,
        findings: &mut Findings,
        texts: &[String],
        open: impl Fn() -> Result<Box<dyn Feed>, StartError>,
    ) -> Result<(), StartError> {
        let Findings { reading, counts, sums, .. } = findings;
        if !sums.subtract_stored(self.cluster, Names { texts, ids: &reading.ids })? {
            return Ok(());
        }
        let feed = &mut *open()?;
        let mut comparison = Comparison::new(self.cluster, Equality::Market);
        comparison.within = Some(sums);
        let reading = self.read(feed, self.end(), |names, _, tick| {
            if sums.differ_at(&names.resolve(tick)) {
                comparison.holds(names, tick)?;
            }
            Ok(())
        })?;
        let names = Names { texts: feed.names(), ids: &reading.ids };
        let mut deleted = self.deleted(|_| true);
        comparison.finish(names, |tick, is_stored| {
            if !is_stored {
                counts.add_absent(tick, deleted.covers(&names.resolve(tick)));
            }
            Ok(())
        })?;
        Ok(())
    }

    /// Whether matching by value finds more or fewer stored rows than matching by row number did.
    /// Call it after [`Self::count_absent`].
    ///
    /// Example: a file loses its first row, and gains a trade equal to its last trade. The new
    /// trade has the row number under which the old trade is stored, so it wrongly seems stored.
    pub fn have_numbers_misled(
        &self,
        findings: &Findings,
        feed: &mut dyn Feed,
    ) -> Result<bool, OverlapError> {
        let found: u64 = findings.found.iter().flatten().sum();
        let by_numbers = self.from.rows.saturating_sub(findings.counts.absent().ticks) + found;
        let mut by_values = 0;
        self.compare(feed, u64::MAX, Equality::Market, &mut |_, is_stored| {
            by_values += u64::from(is_stored)
        })?;
        Ok(match by_values.checked_sub(by_numbers) {
            // If only a few of the unmatched stored ticks equal rows of the file, they are taken
            // for distinct trades from another source.
            Some(unnoticed) => 2 * unnoticed > findings.others,
            None => found > 0,
        })
    }

    /// The deletions since the last feed began.
    pub fn deleted_since(&self) -> Deleted {
        Deleted::new(self.selectors(|index| index > self.from.since.0))
    }

    /// Determines which rows before the position must not be sent again, because they were deleted.
    ///
    /// A deletion older than the file's last feed may have run before or after the rows were
    /// stored. It is respected, unless the data loss has left nothing of the file, or it selects
    /// rows that are still stored.
    pub fn fed_before(&self, feed: &mut dyn Feed) -> Result<FedBefore, OverlapError> {
        let since = self.from.since.0;
        let mut respected = Vec::from_iter(self.selectors(|index| index > since));
        let earlier = || self.selectors(move |index| index <= since);
        if earlier().next().is_some() {
            let mut unsure = Deleted::new(earlier());
            let mut has_survivors = false;
            let mut stored = Comparison::new(self.cluster, Equality::Exact);
            let Reading { ids, .. } = self.read(feed, self.end(), |names, _, tick| {
                let is_lost =
                    !self.from.is_kept(names.partition(tick, self.view), self.view.placement());
                has_survivors |= is_lost && stored.holds(names, tick)?;
                Ok(())
            })?;
            let names = Names { texts: feed.names(), ids: &ids };
            let others = stored.finish(names, |tick, is_stored| {
                if is_stored {
                    unsure.note_stored(&names.resolve(tick));
                }
                Ok(())
            })?;
            match others {
                _ if !has_survivors => {}
                0 => respected.extend(unsure.into_later()),
                // Another version of the file may have replaced this one, with many equal rows.
                _ => respected.extend(earlier()),
            }
        }
        let respected = Deleted::new(respected);
        Ok(FedBefore {
            position: self.from,
            end: self.end(),
            deleted: self.deleted(|_| true),
            respected,
            index: self.deletions.list.last().map_or(0, |(index, _)| *index),
        })
    }

    /// Whether more than half of the file's rows are stored, or more than half of the position's
    /// row count if that is smaller. A single match is not enough: consecutive files may contain
    /// equal but distinct trades.
    pub fn shares_most_rows(&self, feed: &mut dyn Feed) -> Result<bool, OverlapError> {
        let mut rows = 0;
        let mut stored = 0;
        self.compare(feed, u64::MAX, Equality::Market, &mut |_, is_stored| {
            rows += 1;
            stored += u64::from(is_stored);
        })?;
        Ok(stored > 1 && 2 * stored > self.from.rows.min(rows))
    }

    /// Whether the cluster has most rows of some beginning of the file. That recognises another
    /// version of a stored file without its position, also one that has grown.
    ///
    /// A file that only follows a stored one may begin with trades that equal the last ones of that
    /// file. So stored rows of a single time count only if they are most of those examined.
    pub fn begins_with_stored_rows(&self, feed: &mut dyn Feed) -> Result<bool, OverlapError> {
        let mut examined = 0;
        let mut stored = Vec::new();
        let end = self.first_row + BEGINNING_ROWS;
        self.compare(feed, end, Equality::Market, &mut |tick, is_stored| {
            examined += 1;
            stored.extend(is_stored.then_some(*tick));
        })?;
        stored.sort_unstable_by_key(|tick| tick.sequence);
        let has_stored_beginning = stored.iter().zip(1..).any(|(tick, stored_so_far)| {
            let rows_so_far = tick.sequence - self.first_row + 1;
            2 * stored_so_far > rows_so_far && tick.event_time_ns != stored[0].event_time_ns
        });
        Ok(has_stored_beginning || stored.len() > 1 && 2 * stored.len() > examined)
    }

    /// Whether the cluster has rows of the file, from a feed that may have been interrupted.
    ///
    /// A file may begin with trades that equal the last ones of the file before it. So stored rows
    /// of its first time count only if they are most of the file.
    pub fn has_stored_rows(&self, feed: &mut dyn Feed) -> Result<bool, OverlapError> {
        let mut rows = 0u64;
        let mut first_ns = u64::MAX;
        let mut stored = 0u64;
        let mut last_stored_ns = 0;
        self.compare(feed, u64::MAX, Equality::Market, &mut |tick, is_stored| {
            rows += 1;
            first_ns = first_ns.min(tick.event_time_ns);
            if is_stored {
                stored += 1;
                last_stored_ns = last_stored_ns.max(tick.event_time_ns);
            }
        })?;
        Ok(last_stored_ns > first_ns || 2 * stored > rows)
    }

    /// For an input that the cluster may have forgotten: counts the rows that it lacks, and that a
    /// deletion may have taken.
    pub fn count_perhaps_deleted(&self, feed: &mut dyn Feed) -> Result<u64, OverlapError> {
        let mut selectors = Vec::new();
        for selector in self.selectors(|_| true) {
            selectors.push(self.up_to_later_ticks(selector)?);
        }
        let mut rows = 0;
        if !selectors.is_empty() {
            let mut deleted = Deleted::new(selectors);
            self.compare(feed, u64::MAX, Equality::Numbered, &mut |tick, is_stored| {
                rows += u64::from(!is_stored && deleted.takes(tick));
            })?;
        }
        Ok(rows)
    }

    /// Shortens an open-ended deletion to end just before the first tick now stored in its range.
    /// Otherwise it would cover all future rows.
    fn up_to_later_ticks(&self, selector: Selector) -> Result<Selector, ClientError> {
        if selector.last_ns < u64::MAX - 1 || selector.single.is_some() {
            return Ok(selector);
        }
        let client = self.cluster.client;
        let summaries = self.cluster.persist(async || {
            let symbols = match &selector.symbols {
                None => Symbols::All,
                Some(ids) => {
                    let ids = Vec::from_iter(ids.iter().copied().map(for_programs));
                    Symbols::Named(client.symbol_names(&ids).await?.into_iter().flatten().collect())
                }
            };
            let selection = Selection { table: selector.table, ..Selection::of(symbols) };
            client
                .scan_what_is_left(None, selection.during(selector.first_ns..))
                .await?
                .summaries()
                .await
        })?;
        let first_ns = summaries.iter().filter_map(|(_, summary)| summary.first_time_ns).min();
        Ok(Selector { last_ns: first_ns.unwrap_or(u64::MAX).saturating_sub(1), ..selector })
    }

    /// Calls `give` for each row numbered below `end`, with its tick and whether that tick is
    /// stored. The sequence of the tick is the number of the row.
    fn compare(
        &self,
        feed: &mut dyn Feed,
        end: u64,
        equality: Equality,
        give: &mut dyn FnMut(&Tick, bool),
    ) -> Result<(), OverlapError> {
        let numbered =
            |names: Names<'_>, tick: &Tick| Tick { sequence: tick.sequence, ..names.resolve(tick) };
        let mut comparison = Comparison::new(self.cluster, equality);
        let Reading { ids, .. } = self.read(feed, end, |names, _, tick| {
            if !comparison.holds(names, tick)? {
                give(&numbered(names, tick), false);
            }
            Ok(())
        })?;
        let names = Names { texts: feed.names(), ids: &ids };
        comparison.finish(names, |tick, is_stored| {
            give(&numbered(names, tick), is_stored);
            Ok(())
        })?;
        Ok(())
    }

    /// Gives the rows with numbers below `end`.
    fn read(
        &self,
        feed: &mut dyn Feed,
        end: u64,
        mut give: impl FnMut(Names<'_>, &Row, &Tick) -> Result<(), OverlapError>,
    ) -> Result<Reading, OverlapError> {
        let mut reading = Reading::default();
        let mut rows = Vec::new();
        let mut number = self.first_row;
        while !reading.has_failed && number < end {
            self.cluster.check()?;
            rows.clear();
            // One batch ends with the first row after the position.
            let most = self.end().checked_sub(number).map_or(usize::MAX, |left| left as usize + 1);
            reading.has_failed = feed.next_batch(&mut rows, most.min(BATCH_ROWS)).is_err();
            if rows.is_empty() {
                break;
            }
            if let new @ [_, ..] = &feed.names()[reading.ids.len()..] {
                let client = self.cluster.client.patient();
                reading.ids.extend(self.cluster.wait(client.intern(new, STALLED_AFTER))?);
            }
            let names = Names { texts: feed.names(), ids: &reading.ids };
            let exchanges = feed.exchanges();
            for row in rows.iter().take((end - number) as usize) {
                let tag = exchanges.map_or(0, |all| all.tag(row.symbol as usize));
                give(names, row, &tick_of(row, self.from.table, number, tag))?;
                number += 1;
            }
            if number > self.end() && !core::mem::replace(&mut reading.has_more, true) {
                // Before a feed sends a batch, it saves a position whose bytes include the batch.
                // So if the saved bytes include this row, the previous feed was about to send it.
                reading.was_interrupted = self.from.rows == 0
                    || feed.position().is_some_and(|at| at.bytes <= self.from.bytes);
            }
        }
        Ok(reading)
    }
}
