//! The positions of a named producer.
//!
//! A *mark* is a position in the source that the program has reported. Unlike a file, the source
//! cannot be reread from its beginning to recompute sequence numbers, so a saved position includes
//! the last sequence number of each partition. Periodically, the producer captures these numbers at
//! a mark, waits until the ticks up to them are acknowledged, and saves them in the control log.
//! Later ticks are sent meanwhile.

use super::{IngestError, KEEP_EVERY, Lanes, Producer};
use core::time::Duration;
use zepto_cluster::topology::FeedPosition;
use zepto_cluster::topology::writers::{Numbers, Writer, WriterStep};
use zepto_core::PartitionId;
use zepto_core::Refusal;
use zepto_core::time::Nanos;

pub(super) struct Marks {
    /// The random id under which this process holds the name in the control log.
    holder: u64,
    /// The position that the log has.
    kept: u64,
    /// The position that the log is to keep next. It equals `kept` if there is none.
    pending: u64,
    /// By partition: the number of the last tick before the pending position.
    numbers: Vec<u64>,
    /// The entries of `numbers` that differ from the kept position. They go to the log once all
    /// ticks before the pending position are acknowledged; then this is `None`.
    changed: Option<Numbers>,
    /// Whether no tick before the pending position is parked. Then each unsettled one is below the
    /// `position_end` of its window.
    is_in_lanes: bool,
    /// The last position that the program has marked, and its last ticket then.
    last: u64,
    last_ticket: u64,
    /// The earliest time for the next pending position.
    due: Nanos,
}

impl Marks {
    /// Whether the last mark can become the pending position: none is pending, the mark is new, and
    /// no tick was taken after it, so the current numbers are those of the mark.
    #[inline]
    fn has_next(&self, ticket: u64) -> bool {
        self.kept == self.pending && self.last > self.kept && self.last_ticket == ticket
    }
}

impl<L: Lanes> Producer<L> {
    /// Makes this the holder of a name. Must be called first, with a view that has its token.
    pub fn continue_named(&mut self, writer: &Writer, numbers: &Numbers) {
        let Writer { holder, token, producer: feed, position, .. } = *writer;
        self.continue_feed(FeedPosition {
            feed,
            table: 0,
            first_row: 0,
            bytes: 0,
            checksum: 0,
            rows: 0,
            since: token,
        });
        self.set_token(token);
        self.sends_whole_input = false;
        for (partition, stream) in (0..).map(PartitionId).zip(&mut self.streams) {
            stream.sequence = numbers.get(&partition).copied().unwrap_or(0);
        }
        self.marks = Some(Box::new(Marks {
            holder,
            kept: position,
            pending: position,
            numbers: self.streams.iter().map(|stream| stream.sequence).collect(),
            changed: None,
            is_in_lanes: false,
            last: position,
            last_ticket: 0,
            due: Nanos(0),
        }));
    }

    /// The position that the log has kept.
    pub fn position(&self) -> u64 {
        self.marks.as_ref().map_or(0, |marks| marks.kept)
    }

    /// Notes that all ticks of the source up to a position are taken.
    ///
    /// # Errors
    /// The position is not valid, or the producer has ended.
    #[inline]
    pub fn mark(&mut self, position: u64) -> Result<(), IngestError> {
        let ticket = self.account.accepted;
        let marks = self.open_marks()?;
        if position < marks.last || position == marks.last && ticket != marks.last_ticket {
            return Err(IngestError::Position);
        }
        marks.last = position;
        marks.last_ticket = ticket;
        self.begin_position_if_due();
        Ok(())
    }

    /// Requests that the last marked position be saved as soon as possible.
    ///
    /// # Errors
    /// `Busy` until it is kept, and `Position` if ticks follow it.
    pub fn hurry(&mut self) -> Result<(), IngestError> {
        let ticket = self.account.accepted;
        let marks = self.open_marks()?;
        if marks.last_ticket != ticket {
            return Err(IngestError::Position);
        }
        if marks.kept == marks.last {
            return Ok(());
        }
        marks.due = Nanos(0);
        Err(IngestError::Busy)
    }

    #[inline]
    fn open_marks(&mut self) -> Result<&mut Marks, IngestError> {
        match self.ended() {
            Some(reason) => Err(IngestError::Refused(reason)),
            None => self.marks.as_deref_mut().ok_or(IngestError::Position),
        }
    }

    #[inline]
    fn begin_position_if_due(&mut self) {
        if self
            .marks
            .as_ref()
            .is_some_and(|it| it.due <= self.now && it.has_next(self.account.accepted))
        {
            self.begin_position();
        }
    }

    /// Makes the last mark the pending position. Parked ticks count with the numbers that they will
    /// get.
    #[cold]
    fn begin_position(&mut self) {
        self.sort_backlog();
        let Some(marks) = &mut self.marks else { return };
        let mut numbers: Vec<u64> = self.streams.iter().map(|stream| stream.sequence).collect();
        for (partition, parked) in &self.parked {
            numbers[partition.0 as usize] += parked.fresh.len() as u64;
        }
        let all = (0..).map(PartitionId).zip(numbers.iter().copied());
        marks.changed =
            Some(all.filter(|(id, last)| marks.numbers[id.0 as usize] != *last).collect());
        marks.pending = marks.last;
        marks.numbers = numbers;
        marks.is_in_lanes = false;
        marks.due = self.now.after(KEEP_EVERY);
    }

    /// Advances the pending position. Call it before parked ticks are sent again, so that it sees
    /// every tick that was taken out of its lane.
    pub(super) fn poll_marks(&mut self) -> u64 {
        if self.open_marks().is_err() {
            return 0;
        }
        let answer = self.lanes.poll_position();
        if let (Some(answer), Some(marks)) = (answer, &mut self.marks) {
            match answer {
                Ok(position) if position == marks.pending => marks.kept = position,
                // After a loss of ticks, the log keeps no new position.
                other => self.end(other.err().unwrap_or(Refusal::OutOfOrder)),
            }
        }
        self.begin_position_if_due();
        self.keep_if_acknowledged();
        answer.is_some().into()
    }

    /// Asks the log to keep the pending position, once all ticks before it are acknowledged.
    fn keep_if_acknowledged(&mut self) {
        let Some(marks) = self.marks.as_mut().filter(|it| it.changed.is_some()) else { return };
        let has_parked_ticks = self.parked.iter().any(|(partition, parked)| {
            let at = partition.0 as usize;
            parked.settled(&self.streams[at]) < marks.numbers[at]
        });
        let was_in_lanes = core::mem::replace(&mut marks.is_in_lanes, !has_parked_ticks);
        if !was_in_lanes {
            self.windows
                .iter_mut()
                .flatten()
                .for_each(|window| window.position_end = window.ticks_end());
        }
        let is_settled = self.windows.iter().flatten().all(|it| it.settled() >= it.position_end);
        if let Some(numbers) = marks.changed.take_if(|_| !has_parked_ticks && is_settled) {
            self.lanes
                .keep_position(marks.holder, WriterStep::Keep { position: marks.pending, numbers });
        }
    }

    /// The time until a mark is due, for which nobody wakes the producer.
    pub(super) fn next_mark(&self) -> Option<Duration> {
        let marks = self.marks.as_ref().filter(|_| self.ended().is_none())?;
        marks.has_next(self.account.accepted).then(|| marks.due.since(self.now))
    }
}
