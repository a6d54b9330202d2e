//! Keeps the feed position of an input in the cluster, and gives way to other senders of the input.
//!
//! Owners recognise the rows of two senders only while they remember the feed, and they may forget
//! it soon after one sender has finished. So a sender reads the kept position before its first row,
//! and again after each pause.

use super::{KnownPositions, STALLED_AFTER, SendError, Sending};
use crate::producer::KEEP_EVERY;
use crate::producer::pauses::GAP_MAX;
use crate::{Client, ClientError, FeedPosition};
use core::time::Duration;
use tokio::time::{Instant, timeout_at};
use zepto_core::time::Nanos;

/// Time for the control log to keep a position that the sender can do without.
const KEEP_WITHIN: Duration = Duration::from_secs(5);
/// Time after its deadline in which a request may still end with an error of its own.
const GRACE: Duration = Duration::from_millis(100);

/// A position that the cluster was asked to keep.
pub(super) struct Offer {
    position: FeedPosition,
    at: Nanos,
    kept: Result<(), ClientError>,
}

impl Sending<'_> {
    /// Names the positions from which the start of this feed was chosen. Others of its input are
    /// then those of rivals.
    pub fn rely_on_positions(&mut self, known: KnownPositions) {
        self.known = Some(known);
    }

    /// Whether the cluster should keep a position before the next rows are sent. There is nothing
    /// to keep before the position at which the input continues.
    pub fn is_keep_due(&self) -> bool {
        let now = self.producer.now();
        self.from.is_some()
            && self.row >= self.first_sent_row
            && self.offer.as_ref().is_none_or(|last| now.since(last.at) > KEEP_EVERY)
    }

    /// Waits until all rows are acknowledged and synced, so that a position can be saved. A node
    /// also syncs before it saves a position, but with a short timeout. This sync only does that
    /// work in advance, so its failure is not fatal.
    ///
    /// # Errors
    /// As for [`Self::settle`].
    pub fn prepare_position(&mut self) -> Result<(), SendError> {
        self.settle(STALLED_AFTER)?;
        if self.producer.account().settled > 0 {
            match self.sync() {
                Err(SendError::NotSynced(error)) => {
                    tracing::warn!(%error, "the rows were not synced");
                }
                synced => drop(synced?),
            }
        }
        // The new position would hide how far another sender has got during a pause.
        self.producer.poll();
        self.check_pauses()
    }

    /// Saves the feed position in the cluster, if all rows so far are acknowledged. A failure is
    /// not fatal: a later sender of the same input then resumes from an earlier position.
    pub fn keep_position(&mut self, bytes: u64, checksum: u64) {
        let position = self.from.and_then(|_| self.producer.feed_position(bytes, checksum));
        let Some(position) = position else { return };
        let at = self.producer.now();
        // No row can be sent without the first position, so it waits for nodes that restart.
        let is_first = self.offer.is_none();
        let client = self.producer.client();
        let within = if is_first { client.timeout } else { KEEP_WITHIN };
        let client = if is_first { client.patient() } else { client.clone() };
        for _ in 0..within.as_millis().div_ceil(GAP_MAX.as_millis()).max(1) {
            let kept = self.try_to_keep(client.clone(), position);
            let may_succeed_later = kept.as_ref().is_err_and(|error| client.may_pass(error));
            self.offer = Some(Offer { position, at, kept });
            if !may_succeed_later || self.gauges.is_stopped() || self.check_pauses().is_err() {
                break;
            }
        }
        if let Some(Offer { kept: Err(error), .. }) = self.offer.as_ref().filter(|_| !is_first) {
            tracing::warn!(%error, rows = position.rows, "the position of the feed was not kept");
        }
    }

    /// Asks the cluster to keep a position. It sends no request after a pause, because that might
    /// overwrite the position of another sender.
    fn try_to_keep(&mut self, client: Client, position: FeedPosition) -> Result<(), ClientError> {
        let until = Instant::now() + GAP_MAX;
        let keep = async move {
            let left = until.saturating_duration_since(Instant::now());
            // A patient client would ask again after a pause.
            let kept = timeout_at(until + GRACE, client.keep_feed_position(&position, left)).await;
            kept.unwrap_or_else(|_| Err(ClientError::Unknown("no answer in time".into())))
        };
        self.producer.wait_unless(keep, || self.gauges.is_abandoned())?;
        self.producer.producer.note_kept(&position);
        Ok(())
    }

    /// At the end of the input: repeats the last position until the cluster has kept it. Otherwise,
    /// if the last rows are deleted, a later sender would conclude that they were never sent.
    ///
    /// # Errors
    /// [`SendError::NotKept`] or [`SendError::Stopped`].
    pub fn insist_on_position(&mut self) -> Result<(), SendError> {
        let Some(Offer { position, at, kept: Err(_) }) = self.offer else { return Ok(()) };
        let keep = move |client: Client| async move {
            client.patient().keep_feed_position(&position, STALLED_AFTER.max(client.timeout)).await
        };
        self.ask_or(SendError::NotKept, keep)?;
        self.producer.producer.note_kept(&position);
        self.offer = Some(Offer { position, at, kept: Ok(()) });
        Ok(())
    }

    /// Checks that the cluster has kept the first position of this sender. Without it, no other
    /// sender of the same input would know which rows are on their way.
    ///
    /// # Errors
    /// [`SendError::Unknown`].
    pub fn check_known(&self) -> Result<(), SendError> {
        match &self.offer {
            // Another identity has the id of this feed. The owners deny its rows, too.
            Some(Offer { position, kept: Err(ClientError::Denied(_)), .. })
                if position.rows > 0 =>
            {
                Ok(())
            }
            Some(Offer { kept: Err(error), .. }) if !self.producer.producer.has_kept_position() => {
                Err(SendError::Unknown(error.to_string()))
            }
            _ => Ok(()),
        }
    }

    /// After the first position of a new id: gives way to a sender of the same input that has
    /// begun earlier. Each has its own id, so owners would store the rows of both.
    ///
    /// # Errors
    /// [`SendError::Replaced`], [`SendError::Forgotten`], or the control log does not answer.
    pub fn check_alone(&mut self) -> Result<(), SendError> {
        let Some(own) = self.from else { return Ok(()) };
        let mut kept = self.kept_positions()?;
        if self.may_miss_rivals(&kept) {
            // This position stays, so that a repeated command looks for the rows after it.
            self.from = None;
            return Err(SendError::Forgotten { row: self.row_of_input() });
        }
        kept.retain(|other| other.feed == own.feed || self.is_rival(&own, other));
        let is_earliest = kept.first().is_none_or(|it| it.feed == own.feed);
        if is_earliest && kept.iter().all(|it| it.rows <= own.rows) {
            return Ok(());
        }
        self.from = None;
        // The other sender may have continued this very position.
        if kept.iter().any(|it| it.feed == own.feed && it.rows > own.rows) {
            return Err(SendError::Replaced { row: self.row_of_input() });
        }
        // Withdraw this position, so that a repeated command continues the other sender's.
        let of_no_input = FeedPosition { first_row: 0, ..own };
        match self.producer.keep_feed_position(&of_no_input, KEEP_WITHIN) {
            Ok(()) => Err(SendError::Replaced { row: self.row_of_input() }),
            Err(error) => Err(SendError::Unknown(error.to_string())),
        }
    }

    /// Gives way to a sender that has got further than the position that this one has continued or
    /// saved.
    ///
    /// # Errors
    /// [`SendError::Replaced`], [`SendError::Forgotten`], or the control log does not answer.
    pub fn check_not_overtaken(&mut self) -> Result<(), SendError> {
        let Some(from) = self.from else { return Ok(()) };
        let own = self.offer.as_ref().map_or(from, |offer| offer.position);
        let was_kept = self.producer.producer.has_kept_position();
        let kept = self.kept_positions()?;
        let is_listed = kept.iter().any(|it| it.feed == own.feed);
        let overtakes = |other: &FeedPosition| {
            let is_further = other.rows > own.rows;
            // A rival that cannot see this sender's position will not give way.
            other.feed == own.feed && is_further
                || self.is_rival(&own, other) && (is_further || !is_listed)
        };
        let row = self.row_of_input();
        let error = if kept.iter().any(overtakes) {
            SendError::Replaced { row }
        } else if !is_listed && (was_kept || self.may_miss_rivals(&kept)) {
            SendError::Forgotten { row }
        } else {
            return Ok(());
        };
        self.from = None;
        Err(error)
    }

    fn is_rival(&self, own: &FeedPosition, other: &FeedPosition) -> bool {
        self.known.as_ref().is_some_and(|known| known.is_rival(own, other))
    }

    fn may_miss_rivals(&self, kept: &[FeedPosition]) -> bool {
        self.known.as_ref().is_some_and(|known| known.may_miss_rivals(kept))
    }

    /// Lets a producer that has paused open lanes again, unless another sender has overtaken it.
    pub(super) fn check_pauses(&mut self) -> Result<(), SendError> {
        // The check may be followed by another pause, or be interrupted by one.
        while let Some(pauses) = self.producer.producer.unchecked_pauses() {
            if self.from.is_none() {
                return Err(SendError::Replaced { row: self.row_of_input() });
            }
            self.check_not_overtaken()?;
            self.producer.producer.note_checked(pauses);
        }
        Ok(())
    }

    fn kept_positions(&mut self) -> Result<Vec<FeedPosition>, SendError> {
        let read =
            |client: Client| async move { client.patient().feed_positions(STALLED_AFTER).await };
        self.ask_or(SendError::Unconfirmed, read)
    }
}
