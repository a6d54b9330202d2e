//! Decides for each tick of an input whether it is sent.
//!
//! A gate goes through four phases:
//!
//! 1. A feed's route or a restore chooses its mode, and tells it what earlier attempts have stored.
//! 2. After `begin`, `take` gets each tick, and sends it, leaves it out, or holds it back.
//! 3. At the end of the input, `release` compares the held ticks, and sends the missing ones.
//! 4. Once all are acknowledged, `close` or `abandon` counts what the input overlaps.

use super::compare::Comparison;
use super::extent::Extent;
use super::mixture::{self, Before, Quoted};
use super::pairing::Equality;
use super::replace::Coverage;
use super::retention::Room;
use super::{Counts, Names, OverlapError, Passed, Replacement, record, review};
use crate::deleted::Deleted;
use crate::survey::deletions;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;
use zepto_client::blocking::Blocking;
use zepto_client::scan::{Cut, Selection};
use zepto_client::sending::{KnownPositions, STALLED_AFTER, SendError, Sending};
use zepto_client::{ClientError, FeedPosition};
use zepto_cluster::view::View;
use zepto_core::Tick;
use zepto_feed::Position;
use zepto_rows::TickCount;

/// Time for the cut before an input. Only a warning depends on it.
const CUT_WITHIN: Duration = Duration::from_secs(2);

/// The leading rows of an input that an earlier feed has stored. Such a row is sent again only if a
/// data loss removed it, not if a deletion or retention did.
pub(crate) struct FedBefore {
    pub position: FeedPosition,
    /// The number of the first row after them.
    pub end: u64,
    /// All deletions that the cluster remembers.
    pub deleted: Deleted,
    /// The deletions whose rows stay out even in a partition that has lost ticks.
    pub respected: Deleted,
    /// The log index of the newest of these deletions.
    pub index: u64,
}

impl FedBefore {
    /// Respects the deletions since the survey, whose rows a later read has found missing.
    #[cold]
    fn follow_deletions(&mut self, cluster: Blocking<'_>) -> Result<(), ClientError> {
        for (index, selector) in deletions(cluster)?.list {
            if index > self.index {
                self.index = index;
                self.deleted.add(selector.clone());
                self.respected.add(selector);
            }
        }
        Ok(())
    }
}

/// Which ticks a gate sends. All modes but the first compare the input with the stored ticks.
#[derive(Default)]
enum Mode<'a> {
    /// All but the [`StoredRows`].
    #[default]
    Append,
    /// Sends the ticks that are not stored yet, by this input or any other.
    SkipStored {
        /// With retention limits: the missing ticks that might push out newer ones.
        room: Option<Room<'a>>,
    },
    /// Sends the ticks that no earlier feed of the same input has stored.
    SkipOwn,
    /// Sends every tick within the ranges that the replacement stands for. Outside these ranges,
    /// sends only the ticks that are not stored yet.
    Replace { sent: Arc<Coverage> },
}

/// The rows that an earlier attempt has stored, known by their numbers. Only [`Mode::Append`]
/// consults them for a tick.
#[derive(Default)]
struct StoredRows {
    /// All rows below this number. The sender counts them, and sends only lost ones again.
    end: u64,
    /// By partition: how many of the next rows an interrupted attempt has stored. May be empty.
    further: Vec<u64>,
}

/// What an input has touched. The review at its end compares that with the older ticks.
#[derive(Default)]
struct Footprint {
    /// The ticks that were sent.
    sent: TickCount,
    /// Their symbols, kinds and times.
    extent: Extent,
    /// The books that the input changes.
    quoted: Quoted,
    passed_ns: Passed,
}

/// Filters the ticks of one input on their way into the cluster. The default sends all ticks, and
/// asks the cluster nothing.
#[derive(Default)]
pub struct Gate<'a> {
    mode: Mode<'a>,
    /// Holds the ticks that may be stored already, until [`Self::release`].
    comparison: Option<Comparison<'a>>,
    stored: StoredRows,
    fed_before: Option<FedBefore>,
    /// Deletions that may cover rows outside any saved feed position. Such rows are sent, and count
    /// as [`Counts::revived`].
    suspected: Deleted,
    /// The position to keep at the end, if the sender keeps none.
    record: Option<FeedPosition>,
    /// Whether the feed has an id that no kept position had. It must then check that no concurrent
    /// command has begun to feed the same input.
    has_new_id: bool,
    /// The feed positions from which the route was chosen.
    known: Option<KnownPositions>,
    /// The view in which the stored rows were examined. A later loss makes the findings void.
    view: Option<Arc<View>>,
    /// Separates the older ticks from those of the input. Without it, there is no review.
    cut: Option<Cut>,
    footprint: Footprint,
    counts: Counts,
    rows_read: u64,
}

impl<'a> Gate<'a> {
    /// A gate that sends all ticks, and finds out afterwards what they overlap.
    pub(crate) fn open(cluster: Blocking<'a>) -> Self {
        let mut gate = Self { view: Some(cluster.client.view()), ..Self::default() };
        let cut = cluster.wait(cluster.client.within(CUT_WITHIN).allowing_gaps().cut());
        gate.cut = if cluster.gauges.is_stopped() { None } else { gate.note_failure(cut) };
        gate
    }

    /// Lets only those ticks through that the cluster lacks.
    pub(crate) fn skip_stored(&mut self, cluster: Blocking<'a>) {
        let room = self.note_failure(Room::new(cluster)).filter(Room::is_limited);
        let comparison = self.comparison.insert(Comparison::new(cluster, Equality::Market));
        comparison.outlasts_deletions = self.fed_before.is_some();
        self.mode = Mode::SkipStored { room };
    }

    /// Skips the ticks that an earlier feed of this input has stored. Row numbers must match too,
    /// so an equal trade from another input counts as a distinct trade.
    pub(crate) fn skip_own(&mut self, cluster: Blocking<'a>) {
        self.comparison = Some(Comparison::new(cluster, Equality::Numbered));
        self.mode = Mode::SkipOwn;
    }

    /// Takes a new cut, after a wait for other commands.
    pub fn begin_now(&mut self, cluster: Blocking<'a>) {
        let fresh = Self::open(cluster);
        self.view = fresh.view;
        self.cut = fresh.cut;
        self.counts = fresh.counts;
    }

    /// Sends all rows within the ranges that `replacement` deletes. A row outside them (a *stray*
    /// row) is sent only if it is not stored yet.
    pub fn replace(&mut self, cluster: Blocking<'a>, replacement: &Replacement) {
        self.mode = Mode::Replace { sent: Arc::clone(&replacement.sent) };
        self.comparison = Some(Comparison::new(cluster, Equality::Market));
    }

    /// Skips the rows numbered below `end`, without counting them as stored before.
    pub(crate) fn pass_rows_below(&mut self, end: u64) {
        self.stored.end = end;
    }

    /// Skips the rows before the position `from`. They count as stored before, unless a survey has
    /// found them absent. Only a survey tells how many are parts of wide rows.
    pub(crate) fn continue_at(&mut self, from: &FeedPosition, first_row: u64) {
        self.pass_rows_below(first_row + from.rows);
        let before = TickCount { ticks: from.rows, ..self.counts.stored_before };
        self.counts.stored_before = before.without(self.counts.absent());
    }

    /// Also skips, for each partition, this many rows after the position.
    pub(crate) fn pass_further_rows(&mut self, by_partition: Vec<u64>) {
        self.stored.further = by_partition;
    }

    /// Starts from the counts of a survey. `failure` says why these are incomplete.
    pub(crate) fn adopt_counts(&mut self, counts: Counts, failure: Option<impl ToString>) {
        let unchecked = failure.map(|error| error.to_string()).or(self.counts.unchecked.take());
        self.counts = Counts { unchecked, ..counts };
    }

    /// Keeps [`Self::skip_stored`] from sending rows again that were fed and then removed.
    pub(crate) fn note_fed_before(&mut self, rows: FedBefore) {
        self.fed_before = Some(rows);
    }

    /// Counts the missing rows that these deletions cover as revived.
    pub(crate) fn suspect_deletions(&mut self, deletions: Deleted) {
        self.suspected = deletions;
    }

    /// Names the view in which the stored rows were examined, if that was before the gate opened.
    pub(crate) fn rely_on(&mut self, view: Arc<View>) {
        self.view = Some(view);
    }

    /// Has [`Self::close`] keep a position.
    pub(crate) fn record_at_close(&mut self, position: FeedPosition) {
        self.record = Some(position);
    }

    pub(crate) fn has_record(&self) -> bool {
        self.record.is_some()
    }

    /// Moves the position that [`Self::close`] keeps to the end of what was read.
    pub(crate) fn advance_record(&mut self, Position { bytes, checksum }: Position, rows: u64) {
        if let Some(record) = &mut self.record {
            *record = FeedPosition { bytes, checksum, rows, ..*record };
        }
    }

    /// See [`Sending::rely_on_positions`].
    pub(crate) fn rely_on_positions(&mut self, known: KnownPositions) {
        self.known = Some(known);
    }

    /// Notes that the feed does not continue under the id of an earlier one.
    pub(crate) fn note_new_id(&mut self) {
        self.has_new_id = true;
    }

    /// After a position was kept: a feed with a new id checks once that it has no rival.
    pub(crate) fn check_alone(&mut self, sending: &mut Sending<'_>) -> Result<(), SendError> {
        if core::mem::take(&mut self.has_new_id) { sending.check_alone() } else { Ok(()) }
    }

    /// The counts so far.
    pub fn counts(&self) -> &Counts {
        &self.counts
    }

    /// The rows that a feed has read, also those that an error has kept from the gate.
    pub fn rows_read(&self) -> u64 {
        self.rows_read
    }

    pub(crate) fn add_rows_read(&mut self, rows: u64) {
        self.rows_read += rows;
    }

    /// With debug assertions, asserts what holds from [`Self::begin`] on. It is called after each
    /// batch and between the phases.
    ///
    /// * A gate goes by row numbers or by comparison, never by both. A comparison sends rows out of
    ///   order, so owners could not recognise them by their numbers.
    /// * What is known by partition comes with a view. Without one, it would be ignored.
    /// * Only [`Mode::SkipStored`] leaves out ticks that the cluster lacks.
    /// * Only [`Mode::Replace`] has stray rows, and it sends each of them.
    pub(crate) fn check(&self) {
        if matches!(self.mode, Mode::Append) {
            debug_assert!(self.comparison.is_none(), "an appending gate compares");
            debug_assert_eq!(self.counts.revived, 0, "revived rows without a comparison");
        } else {
            debug_assert!(self.stored.further.is_empty(), "a comparing gate passes rows by number");
            debug_assert!(!self.has_new_id, "a comparing gate begins a numbered feed");
        }
        if !self.stored.further.is_empty() || self.fed_before.is_some() {
            debug_assert!(self.view.is_some(), "no view tells the partitions of stored rows");
        }
        if !matches!(self.mode, Mode::SkipStored { .. }) {
            debug_assert!(self.fed_before.is_none(), "missing rows would be left out");
            debug_assert_eq!(self.counts.without_room.ticks, 0, "missing rows were left out");
        }
        if matches!(self.mode, Mode::Replace { .. }) {
            debug_assert!(
                self.counts.stray <= self.footprint.sent.ticks,
                "a stray row was not sent"
            );
        } else {
            debug_assert_eq!(self.counts.stray, 0, "stray rows without a replacement");
        }
    }

    /// Extends the input's time range to the time of a quote. An unchanged quote produces no tick,
    /// so the gate would not see its time otherwise.
    pub(crate) fn include(&mut self, table: u16, time_ns: u64) {
        self.footprint.extent.include(table, time_ns);
    }

    /// Before the first row: checks that what was found out about stored rows still holds.
    pub(crate) fn begin(&self, sending: &mut Sending<'_>) -> Result<(), SendError> {
        self.check();
        let Some(view) = &self.view else { return Ok(()) };
        sending.rely_on(view.clone());
        if let Some(known) = &self.known {
            sending.rely_on_positions(known.clone());
        }
        if !self.has_new_id {
            sending.check_not_overtaken()?;
        }
        let passes_rows =
            self.stored.end > sending.row() || self.stored.further.iter().any(|rows| *rows > 0);
        if passes_rows { sending.check_position() } else { Ok(()) }
    }

    /// Sends the next tick of the input, leaves it out, or holds it for the comparison.
    #[inline]
    pub(crate) fn take(
        &mut self,
        sending: &mut Sending<'_>,
        names: Names<'_>,
        tick: &Tick,
    ) -> Result<(), OverlapError> {
        if let Some(comparison) = &mut self.comparison {
            let name = &names.texts[tick.symbol as usize];
            if let Mode::Replace { sent } = &self.mode
                && sent.find(name, tick).is_some()
            {
                sending.go_to(tick.sequence);
                return self.send(sending, names, tick);
            }
            if comparison.holds(names, tick)? {
                return Ok(());
            }
            if let Some(before) = &mut self.fed_before
                && core::mem::take(&mut comparison.has_read)
            {
                before.follow_deletions(comparison.cluster)?;
            }
            return self.take_missing(sending, names, tick);
        }
        self.take_by_number(sending, names, tick)
    }

    /// Sends a tick, unless its row is among the [`StoredRows`].
    #[inline(always)]
    fn take_by_number(
        &mut self,
        sending: &mut Sending<'_>,
        names: Names<'_>,
        tick: &Tick,
    ) -> Result<(), OverlapError> {
        // If rows were deleted, the review cannot rebuild the input's books from the stored ticks.
        let lacks_rows = self.counts.deleted_since.ticks > 0;
        if lacks_rows {
            self.footprint.quoted.add_compared(tick)?;
        }
        if tick.sequence < self.stored.end {
            sending.take(&names.resolve(tick))?;
        } else if self.take_further_row(names, tick) {
            sending.pass_found(&names.resolve(tick))?;
            self.counts.stored_before.count(tick);
        } else {
            return self.send(sending, names, tick);
        }
        self.footprint.passed_ns.add(tick);
        if !lacks_rows {
            self.footprint.quoted.add_passed(tick);
        }
        Ok(())
    }

    /// Whether an interrupted attempt has stored this row after its position. Counts it off if so.
    #[inline]
    fn take_further_row(&mut self, names: Names<'_>, tick: &Tick) -> bool {
        let Some(view) = self.view.as_ref().filter(|_| !self.stored.further.is_empty()) else {
            return false;
        };
        let found = &mut self.stored.further[names.partition(tick, view).0 as usize];
        found.checked_sub(1).map(|left| *found = left).is_some()
    }

    #[inline]
    fn send(
        &mut self,
        sending: &mut Sending<'_>,
        names: Names<'_>,
        tick: &Tick,
    ) -> Result<(), OverlapError> {
        self.footprint.extent.add(tick);
        self.footprint.quoted.add_sent(tick);
        self.footprint.sent.count(tick);
        Ok(sending.take(&names.resolve(tick))?)
    }

    /// Sends a tick that the cluster lacks, unless it was fed and removed before, or has to wait
    /// for room.
    fn take_missing(
        &mut self,
        sending: &mut Sending<'_>,
        names: Names<'_>,
        tick: &Tick,
    ) -> Result<(), OverlapError> {
        let is_row = !zepto_rows::is_part(tick);
        self.counts.stray += u64::from(is_row && matches!(self.mode, Mode::Replace { .. }));
        if let (Some(before), Some(view)) = (&mut self.fed_before, &self.view)
            && tick.sequence < before.end
        {
            let is_kept = before.position.is_kept(names.partition(tick, view), view.placement());
            let is_selected = before.deleted.covers(&names.resolve(tick));
            if is_kept || before.respected.covers(&names.resolve(tick)) {
                self.counts.add_absent(tick, is_selected);
                return Ok(());
            }
            self.counts.revived += u64::from(is_row && is_selected);
        } else {
            self.counts.revived += u64::from(is_row && self.suspected.covers(&names.resolve(tick)));
        }
        // Once the comparison is over, the input itself may have pushed this tick out.
        if let Mode::SkipStored { room: Some(room) } = &mut self.mode
            && self.comparison.as_ref().is_none_or(|it| it.is_before_stored(tick))
        {
            return room.hold(tick);
        }
        sending.go_to(tick.sequence);
        self.send(sending, names, tick)
    }

    /// At the end of the input: sends those of the held ticks that the cluster lacks.
    pub(crate) fn release(
        &mut self,
        sending: &mut Sending<'_>,
        names: Names<'_>,
    ) -> Result<(), OverlapError> {
        self.check();
        let Some(comparison) = self.comparison.take() else { return Ok(()) };
        let mut unasked = Some(comparison.cluster);
        comparison.finish(names, |tick, is_stored| {
            if let (Some(cluster), Some(before)) = (unasked.take(), &mut self.fed_before) {
                before.follow_deletions(cluster)?;
            }
            if is_stored {
                self.counts.stored_before.count(tick);
            }
            self.footprint.quoted.add_compared(tick)?;
            if is_stored { Ok(()) } else { self.take_missing(sending, names, tick) }
        })?;
        if let Mode::SkipStored { room } = &mut self.mode
            && let Some(room) = room.take()
        {
            sending.settle(STALLED_AFTER)?;
            self.counts.without_room = room.finish(names, |tick| {
                sending.go_to(tick.sequence);
                self.send(sending, names, tick)
            })?;
        }
        self.check();
        Ok(())
    }

    /// Completes the counts, and has the cluster remember the input; a replacement does that at its
    /// end. Call it only when all ticks are acknowledged and synced.
    ///
    /// # Errors
    /// The cluster has not kept the position.
    pub fn close(
        &mut self,
        cluster: Blocking<'_>,
        names: &[String],
        replacement: Option<&mut Replacement>,
    ) -> Result<(), ClientError> {
        let selections = self.footprint.extent.selections(names);
        let replaced = replacement.as_ref().map(|replacement| &replacement.cut);
        let reviewed = cluster.wait(self.review(cluster, names, &selections, replaced));
        self.note_failure(reviewed);
        self.check();
        match (replacement, self.record) {
            (Some(replacement), position) => {
                replacement.add((self.footprint.sent + self.counts.stored_before).ticks, position);
            }
            (None, Some(position)) => record::keep(cluster, &position)?,
            (None, None) => {}
        }
        Ok(())
    }

    /// Deletes the ticks that a command replaces, and counts them for this input. Call it after
    /// [`Self::close`] of the last input.
    ///
    /// # Errors
    /// Some of the old ticks may be left.
    pub fn finish_replacement(
        &mut self,
        cluster: Blocking<'_>,
        replacement: Replacement,
    ) -> Result<(), ClientError> {
        replacement.finish(cluster, &mut self.counts)
    }

    /// Completes the counts of an input that ended at a malformed row. This cannot be left to a
    /// later feed, which skips the rows sent so far. Call it only when all ticks are acknowledged.
    pub fn abandon(&mut self, cluster: Blocking<'_>, names: &[String]) {
        let selections = self.footprint.extent.selections(names);
        let reviewed = cluster.wait(self.review(cluster, names, &selections, None));
        self.note_failure(reviewed);
        self.check();
    }

    /// Scans what the input has touched, and counts overlapping, dropped and concurrent ticks, and
    /// mixed books. `replaced` is the cut of a replacement, whose ticks are about to be deleted.
    async fn review(
        &mut self,
        Blocking { client, .. }: Blocking<'_>,
        names: &[String],
        selections: &[Selection],
        replaced: Option<&Cut>,
    ) -> Result<(), OverlapError> {
        let Some(cut) = &self.cut else { return Ok(()) };
        let passed_ns: BTreeMap<&str, u64> = names
            .iter()
            .map(String::as_str)
            .zip(self.footprint.passed_ns.0.iter().copied())
            .collect();
        let skips_stored = matches!(self.mode, Mode::SkipStored { .. });
        let mut stored = 0;
        let mut added = 0;
        for selection in selections {
            let count =
                async |cut| client.scan_what_is_left(cut, selection.clone()).await?.count().await;
            let before = count(Some(cut)).await?;
            let now = count(None).await?;
            stored += now;
            added += now.saturating_sub(before);
            let to_replace = if replaced.is_some() { count(replaced).await? } else { 0 };
            if before > to_replace && !skips_stored {
                self.counts.overlapping +=
                    review::overlapping(client, selection, cut, replaced, &passed_ns).await?;
            }
        }
        self.counts.gone = self.footprint.sent.ticks.saturating_sub(stored);
        if skips_stored || replaced.is_some() || !self.footprint.quoted.is_empty() {
            let sent = self.footprint.sent;
            self.counts.concurrent = if added > sent.ticks && sent.parts > 0 {
                review::added_rows(client, selections, cut).await?.saturating_sub(sent.rows())
            } else {
                added.saturating_sub(sent.ticks)
            };
        }
        let quoted = core::mem::take(&mut self.footprint.quoted);
        let before = Before { client, cut, replaced };
        let mixed = self.counts.mixed.insert(quoted.check(before, names).await?);
        mixture::keep(client, mixed).await
    }

    /// Keeps the error of an optional check for the report, instead of failing the input.
    fn note_failure<T>(&mut self, result: Result<T, impl ToString>) -> Option<T> {
        result.inspect_err(|error| self.counts.unchecked = Some(error.to_string())).ok()
    }
}
