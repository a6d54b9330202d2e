//! The positions of a named producer.
//!
//! Its ticks are a feed that cannot be read from its beginning, so a position has the number of its
//! last tick in each partition. From time to time, the producer notes these at a mark, waits until
//! those ticks are acknowledged, and has the log keep them. Later ticks go on meanwhile.

use super::{IngestError, KEEP_EVERY, Lanes, Producer};
use core::time::Duration;
use zepto_cluster::topology::FeedPosition;
use zepto_cluster::topology::writers::{Numbers, Writer, WriterStep};
use zepto_core::PartitionId;
use zepto_core::Refusal;
use zepto_core::time::Nanos;

pub(super) struct Marks {
    holder: u64,
    /// The position that the log has.
    kept: u64,
    /// The position that is on its way there, or else the same.
    noted: u64,
    /// By partition: the numbers of that one.
    numbers: Vec<u64>,
    /// Those that differ from the kept ones, while its ticks are not all acknowledged.
    changed: Option<Numbers>,
    /// Whether these ticks are all below the marks of the windows.
    is_in_lanes: bool,
    /// The last position that the program has marked, and its last ticket then.
    last: u64,
    last_ticket: u64,
    /// When the next position may be noted.
    due: Nanos,
}

impl Marks {
    /// Whether the last mark can be noted once it is time.
    #[inline]
    fn has_next(&self, ticket: u64) -> bool {
        self.kept == self.noted && self.last > self.kept && self.last_ticket == ticket
    }
}

impl<L: Lanes> Producer<L> {
    /// Makes this the holder of a name. Must be called first, with a view that has its token.
    pub fn continue_named(&mut self, writer: &Writer, numbers: &Numbers) {
        let Writer { holder, token, producer: feed, position, .. } = *writer;
        let (table, first_row, bytes, checksum, rows) = Default::default();
        self.continue_feed(FeedPosition {
            feed,
            table,
            first_row,
            bytes,
            checksum,
            rows,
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
            noted: position,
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
        (marks.last, marks.last_ticket) = (position, ticket);
        self.note_if_due();
        Ok(())
    }

    /// Has the last mark kept as soon as possible.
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
    fn note_if_due(&mut self) {
        if self
            .marks
            .as_ref()
            .is_some_and(|it| it.due <= self.now && it.has_next(self.account.accepted))
        {
            self.note();
        }
    }

    #[cold]
    fn note(&mut self) {
        let Some(marks) = &mut self.marks else { return };
        let mut numbers: Vec<u64> = self.streams.iter().map(|stream| stream.sequence).collect();
        for (partition, parked) in &self.parked {
            numbers[partition.0 as usize] += parked.fresh.len() as u64;
        }
        let all = (0..).map(PartitionId).zip(numbers.iter().copied());
        marks.changed =
            Some(all.filter(|(id, last)| marks.numbers[id.0 as usize] != *last).collect());
        (marks.noted, marks.numbers, marks.is_in_lanes) = (marks.last, numbers, false);
        marks.due = self.now.after(KEEP_EVERY);
    }

    /// Advances the position that is on its way. Call it before waiting ticks are sent, so that it
    /// sees all that were taken out of their lanes.
    pub(super) fn poll_marks(&mut self) -> u64 {
        if self.open_marks().is_err() {
            return 0;
        }
        let answer = self.lanes.poll_position();
        if let (Some(answer), Some(marks)) = (answer, &mut self.marks) {
            match answer {
                Ok(position) if position == marks.noted => marks.kept = position,
                // The log keeps none after a loss.
                other => self.end(other.err().unwrap_or(Refusal::OutOfOrder)),
            }
        }
        self.note_if_due();
        self.keep_if_acknowledged();
        answer.is_some().into()
    }

    fn keep_if_acknowledged(&mut self) {
        let Some(marks) = self.marks.as_mut().filter(|it| it.changed.is_some()) else { return };
        let waits = self.parked.iter().any(|(partition, parked)| {
            let at = partition.0 as usize;
            parked.settled(&self.streams[at]) < marks.numbers[at]
        });
        if !core::mem::replace(&mut marks.is_in_lanes, !waits) {
            self.windows.iter_mut().flatten().for_each(|window| window.marked = window.ticks_end());
        }
        let is_settled = self.windows.iter().flatten().all(|it| it.settled() >= it.marked);
        if let Some(numbers) = marks.changed.take_if(|_| !waits && is_settled) {
            self.lanes
                .keep_position(marks.holder, WriterStep::Keep { position: marks.noted, numbers });
        }
    }

    /// The time until a mark is due, for which nobody wakes the producer.
    pub(super) fn next_mark(&self) -> Option<Duration> {
        let marks = self.marks.as_ref().filter(|_| self.ended().is_none())?;
        marks.has_next(self.account.accepted).then(|| marks.due.since(self.now))
    }
}
