//! Decides for each tick of an input whether it is sent.

use super::compare::{Comparison, Equality};
use super::extent::Extent;
use super::mixture::{Before, Quoted};
use super::replace::Coverage;
use super::room::Room;
use super::{Counts, Names, OverlapError, Passed, Replacement, record, review};
use crate::deleted::Deleted;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;
use zepto_client::blocking::Blocking;
use zepto_client::scan::{Cut, Selection};
use zepto_client::sending::{STALLED_AFTER, SendError, Sending};
use zepto_client::{ClientError, FeedPosition};
use zepto_cluster::view::View;
use zepto_core::Tick;

/// Time for the cut before an input. Only a warning depends on it.
const CUT_WITHIN: Duration = Duration::from_secs(2);

/// The rows at the beginning of an input that an earlier feed has stored. Of those that are gone,
/// only the lost ones are sent again.
pub(crate) struct FedBefore {
    pub position: FeedPosition,
    /// The number of the first row after them.
    pub end: u64,
    /// All deletions that the cluster remembers.
    pub deleted: Deleted,
    /// Those that count also in partitions with a loss.
    pub respected: Deleted,
}

/// The way of one input into the cluster. The default sends all ticks, and asks nothing.
#[derive(Default)]
pub struct Gate<'a> {
    /// The counts so far.
    pub counts: Counts,
    /// The rows that a feed has read, also those that an error has kept from the gate.
    pub rows_read: u64,
    /// With a comparison, only missing ticks are sent.
    comparison: Option<Comparison<'a>>,
    room: Option<Room<'a>>,
    pub(crate) fed_before: Option<FedBefore>,
    /// Deletions that may have taken other rows, of which no position tells.
    pub(crate) suspected: Deleted,
    /// The sender passes the rows below this number.
    pub(crate) passed: u64,
    /// By partition: how many of the next rows an interrupted feed has stored.
    pub(crate) found: Vec<u64>,
    /// The position to keep at the end, if the sender keeps none.
    pub(crate) record: Option<FeedPosition>,
    /// Whether the cluster knew no feed of the input, so that another one must not begin beside it.
    pub(crate) is_first: bool,
    /// The view and the cut before the input.
    pub(crate) view: Option<Arc<View>>,
    cut: Option<Cut>,
    skips: bool,
    /// The ticks that were sent.
    extent: Extent,
    /// What a replacement deletes. Rows in there are sent without a comparison.
    replaced: Option<Arc<Coverage>>,
    quoted: Quoted,
    sent: u64,
    passed_ns: Passed,
}

impl<'a> Gate<'a> {
    /// A gate that sends all ticks, and finds out afterwards what they overlap.
    pub(crate) fn open(cluster: Blocking<'a>) -> Self {
        let mut gate = Self { view: Some(cluster.client.view()), ..Self::default() };
        let cut = cluster.wait(cluster.client.within(CUT_WITHIN).cut());
        gate.cut = if cluster.gauges.is_stopped() { None } else { gate.checked(cut) };
        gate
    }

    /// Lets only those ticks through that the cluster lacks.
    pub(crate) fn skip_stored(&mut self, cluster: Blocking<'a>) {
        self.room = self.checked(Room::new(cluster)).filter(Room::is_limited);
        self.comparison = Some(Comparison::new(cluster, Equality::Market));
        self.skips = true;
    }

    /// Leaves out the ticks that the same input has stored: they have the numbers of their rows,
    /// too. An equal trade of another input is another trade.
    pub(crate) fn skip_own(&mut self, cluster: Blocking<'a>) {
        self.comparison = Some(Comparison::new(cluster, Equality::Numbered));
    }

    /// Takes a new cut, after a wait for other commands.
    pub fn begin_now(&mut self, cluster: Blocking<'a>) {
        Self { view: self.view, cut: self.cut, counts: self.counts, .. } = Self::open(cluster);
    }

    /// Sends the rows whose stored versions a replacement deletes, and of the stray ones those that
    /// the cluster lacks.
    pub fn replace(&mut self, cluster: Blocking<'a>, replacement: &Replacement) {
        self.replaced = Some(Arc::clone(&replacement.deleted));
        self.comparison = Some(Comparison::new(cluster, Equality::Market));
    }

    /// Notes the time of a quote, which may have needed no tick.
    pub(crate) fn include(&mut self, table: u16, time_ns: u64) {
        self.extent.include(table, time_ns);
    }

    /// Before the first row: checks that what was found out about stored rows still holds.
    pub(crate) fn begin(&self, sending: &mut Sending<'_>) -> Result<(), SendError> {
        let Some(view) = &self.view else { return Ok(()) };
        sending.rely_on(view.clone());
        let passes_rows = self.passed > sending.row() || self.found.iter().any(|rows| *rows > 0);
        if passes_rows { sending.check_position() } else { Ok(()) }
    }

    #[inline]
    pub(crate) fn take(
        &mut self,
        sending: &mut Sending<'_>,
        names: Names<'_>,
        tick: &Tick,
    ) -> Result<(), OverlapError> {
        if let Some(comparison) = &mut self.comparison {
            let name = &names.texts[tick.symbol as usize];
            if self.replaced.as_ref().is_some_and(|it| it.find(name, tick).is_some()) {
                sending.go_to(tick.sequence);
                return self.send(sending, names, tick);
            }
            if comparison.holds(names, tick)? {
                return Ok(());
            }
            return self.take_missing(sending, names, tick);
        }
        // Then the stored ticks no longer give the books of the input.
        let lacks_rows = self.counts.deleted_since > 0;
        if lacks_rows {
            self.quoted.add_compared(tick)?;
        }
        if tick.sequence < self.passed {
            sending.take(&names.resolve(tick))?;
        } else if self.is_found(names, tick) {
            sending.pass_found(&names.resolve(tick))?;
            self.counts.stored_before += 1;
        } else {
            return self.send(sending, names, tick);
        }
        self.passed_ns.add(tick);
        if !lacks_rows {
            self.quoted.add_passed(tick);
        }
        Ok(())
    }

    #[inline]
    fn is_found(&mut self, names: Names<'_>, tick: &Tick) -> bool {
        let Some(view) = self.view.as_ref().filter(|_| !self.found.is_empty()) else {
            return false;
        };
        let found = &mut self.found[names.partition(tick, view).0 as usize];
        found.checked_sub(1).map(|left| *found = left).is_some()
    }

    #[inline]
    fn send(
        &mut self,
        sending: &mut Sending<'_>,
        names: Names<'_>,
        tick: &Tick,
    ) -> Result<(), OverlapError> {
        self.extent.add(tick);
        self.quoted.add_sent(tick);
        self.sent += 1;
        Ok(sending.take(&names.resolve(tick))?)
    }

    fn take_missing(
        &mut self,
        sending: &mut Sending<'_>,
        names: Names<'_>,
        tick: &Tick,
    ) -> Result<(), OverlapError> {
        self.counts.stray += u64::from(self.replaced.is_some());
        if let (Some(before), Some(view)) = (&mut self.fed_before, &self.view)
            && tick.sequence < before.end
        {
            let is_kept = before.position.is_kept(names.partition(tick, view), view.placement());
            let is_selected = before.deleted.covers(&names.resolve(tick));
            if is_kept || before.respected.covers(&names.resolve(tick)) {
                self.counts.add_absent(is_selected);
                return Ok(());
            }
            self.counts.revived += u64::from(is_selected);
        } else {
            self.counts.revived += u64::from(self.suspected.covers(&names.resolve(tick)));
        }
        // Once the comparison is over, the input itself may have pushed this tick out.
        if let Some(room) = &mut self.room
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
        let Some(comparison) = self.comparison.take() else { return Ok(()) };
        comparison.finish(names, |tick, is_stored| {
            self.counts.stored_before += u64::from(is_stored);
            self.quoted.add_compared(tick)?;
            if is_stored { Ok(()) } else { self.take_missing(sending, names, tick) }
        })?;
        if let Some(room) = self.room.take() {
            sending.settle(STALLED_AFTER)?;
            self.counts.without_room = room.finish(names, |tick| {
                sending.go_to(tick.sequence);
                self.send(sending, names, tick)
            })?;
        }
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
        let selections = self.extent.selections(names);
        let replaced = replacement.as_ref().map(|replacement| &replacement.cut);
        let reviewed = cluster.wait(self.review(cluster, names, &selections, replaced));
        self.checked(reviewed);
        match (replacement, self.record) {
            (Some(replacement), position) => {
                replacement.add(self.sent + self.counts.stored_before, position);
            }
            (None, Some(position)) => record::keep(cluster, &position)?,
            (None, None) => {}
        }
        Ok(())
    }

    /// Completes the counts of an input that a malformed row has ended: a later feed passes the
    /// rows before that one. Call it only when all ticks are acknowledged.
    pub fn abandon(&mut self, cluster: Blocking<'_>, names: &[String]) {
        let selections = self.extent.selections(names);
        let reviewed = cluster.wait(self.review(cluster, names, &selections, None));
        self.checked(reviewed);
    }

    async fn review(
        &mut self,
        Blocking { client, .. }: Blocking<'_>,
        names: &[String],
        selections: &[Selection],
        replaced: Option<&Cut>,
    ) -> Result<(), OverlapError> {
        let Some(cut) = &self.cut else { return Ok(()) };
        let passed_ns: BTreeMap<&str, u64> =
            names.iter().map(String::as_str).zip(self.passed_ns.0.iter().copied()).collect();
        let mut stored = 0;
        let mut added = 0;
        for selection in selections {
            let count =
                async |cut| client.uncounted_scan(cut, selection.clone()).await?.count().await;
            let before = count(Some(cut)).await?;
            let now = count(None).await?;
            stored += now;
            added += now.saturating_sub(before);
            let going = if replaced.is_some() { count(replaced).await? } else { 0 };
            if before > going && !self.skips {
                self.counts.overlapping +=
                    review::overlapping(client, selection, cut, replaced, &passed_ns).await?;
            }
        }
        self.counts.gone = self.sent.saturating_sub(stored);
        if self.skips || replaced.is_some() || !self.quoted.is_empty() {
            self.counts.concurrent = added.saturating_sub(self.sent);
        }
        let quoted = core::mem::take(&mut self.quoted);
        let before = Before { client, cut, replaced };
        self.counts.mixed = Some(quoted.check(before, names).await?);
        Ok(())
    }

    /// Notes why a check has failed.
    fn checked<T>(&mut self, result: Result<T, impl ToString>) -> Option<T> {
        result.inspect_err(|error| self.counts.unchecked = Some(error.to_string())).ok()
    }
}
