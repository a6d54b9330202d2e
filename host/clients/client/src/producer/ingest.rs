//! Takes a tick: into the lane of its partition, or into the backlog.
//!
//! Nothing here allocates, also while lanes or owners change. The backlog has its memory from the
//! start, and the next poll sorts its ticks into their partitions.

use super::feed::Feed;
use super::parked::Waiting;
use super::{IngestError, Lanes, NO_LANE, Producer};
use zepto_cluster::view::OFFLINE;
use zepto_core::limits::PARKED_TICKS_MAX;
use zepto_core::slot::{self, AsSlot, Slot};
use zepto_core::{Kind, PartitionId, Refusal};

impl<L: Lanes> Producer<L> {
    /// Takes one tick: routes it, numbers it, and writes it into the lane to its owner. Ignores its
    /// `sequence`. Returns at once.
    ///
    /// # Errors
    /// Why the tick was not taken. It may be offered again.
    #[inline(always)]
    pub fn ingest<T: AsSlot>(&mut self, tick: &T) -> Result<(), IngestError> {
        if self.ingest_now(tick) { Ok(()) } else { self.ingest_slowly(tick) }
    }

    /// Takes one tick if the lane is open and has room. Otherwise nothing happens: call
    /// [`Self::ingest`], which takes the tick or returns the reason. It calls no function, so a
    /// small function that inlines it needs no stack frame.
    #[inline(always)]
    pub fn ingest_now<T: AsSlot>(&mut self, tick: &T) -> bool {
        let (table, symbol) = tick.series();
        if symbol >= self.fast_symbols || tick.kind() == Kind::CONTROL {
            return false;
        }
        let partition = self.installed.partition(table, symbol);
        let Some(stream) = self.streams.get_mut(partition.0 as usize) else { return false };
        let Some(Some(window)) = self.windows.get_mut(stream.lane as usize) else {
            return false;
        };
        let taken = window.push_plainly(stream.next_word(), &tick.as_slot());
        if taken {
            stream.sequence += 1;
            self.account.accepted += 1;
        }
        taken
    }

    /// Numbers a tick and writes it into the lane of its partition; `None` if there is no lane.
    #[inline(always)]
    fn push<T: AsSlot>(
        &mut self,
        tick: &T,
        partition: PartitionId,
    ) -> Option<Result<(), IngestError>> {
        let stream = &mut self.streams[partition.0 as usize];
        let window = self.windows.get_mut(stream.lane as usize)?.as_mut()?;
        let mut slot = tick.as_slot();
        slot[0] = stream.next_word();
        let Ok(index) = window.push(&slot) else { return Some(Err(IngestError::Busy)) };
        stream.sequence += 1;
        self.account.accepted += 1;
        if let Some(tickets) = &mut self.tickets {
            tickets.issue(self.account.accepted);
            window.set_ticket(index, self.account.accepted);
        }
        Some(Ok(()))
    }

    #[cold]
    #[inline(never)]
    fn ingest_slowly<T: AsSlot>(&mut self, tick: &T) -> Result<(), IngestError> {
        self.feed.as_ref().map_or(Ok(()), Feed::check)?;
        self.take(tick)
    }

    pub(super) fn take<T: AsSlot>(&mut self, tick: &T) -> Result<(), IngestError> {
        let (table, symbol) = tick.series();
        if symbol >= self.symbols {
            return Err(IngestError::UnknownSymbol);
        }
        if tick.kind() == Kind::CONTROL {
            return Err(IngestError::Malformed);
        }
        if self.refuses_offline(self.installed.partition(table, symbol)) {
            // A caller that only repeats the tick must get further once the partition has an owner.
            self.install();
        }
        // The first view from the log has more partitions than the empty one before it.
        let partition = self.installed.partition(table, symbol);
        match self.push(tick, partition) {
            Some(Ok(())) => Ok(()),
            Some(Err(_full)) => {
                self.make_room(self.streams[partition.0 as usize].lane);
                self.push(tick, partition).unwrap_or(Err(IngestError::Busy))
            }
            None => self.park(partition, tick.as_slot()),
        }
    }

    /// Frees the acknowledged slots of a full lane. Refusals are left to the next poll.
    fn make_room(&mut self, lane: u16) {
        self.publish();
        let Some(Some(window)) = self.windows.get_mut(lane as usize) else { return };
        let Some(cursors) = window.poll_acknowledgements() else { return };
        let settled = self.account.settled;
        self.account.settled += window.release(cursors, &mut self.observer, &mut self.tickets);
        window.wake();
        self.report_acknowledged(settled, self.installed.index());
    }

    fn refuses_offline(&self, partition: PartitionId) -> bool {
        self.installed.destination(partition) == OFFLINE
            && (self.sends_whole_input || self.installed.index() == 0)
    }

    /// Takes a tick that cannot be sent yet into the backlog.
    pub(super) fn park(&mut self, partition: PartitionId, slot: Slot) -> Result<(), IngestError> {
        if self.lanes.are_symbols_void() || self.refuses_offline(partition) {
            return Err(IngestError::Offline);
        }
        if self.installed.destination(partition) == OFFLINE {
            self.account.parked_for = Some(Refusal::Offline);
        }
        if self.parked_count >= PARKED_TICKS_MAX {
            return Err(IngestError::Busy);
        }
        self.parked_count += 1;
        self.account.accepted += 1;
        let ticket = self.account.accepted;
        if let Some(tickets) = &mut self.tickets {
            tickets.issue(ticket);
        }
        self.backlog.push(Waiting { slot, ticket });
        Ok(())
    }

    /// Moves the backlog to its partitions. That must precede whatever gives a partition a lane,
    /// or later ticks would overtake these.
    #[inline]
    pub(super) fn sort_backlog(&mut self) {
        for tick in self.backlog.drain(..) {
            let (table, symbol) = slot::series_of(&tick.slot);
            let partition = self.installed.partition(table, symbol);
            debug_assert_eq!(self.streams[partition.0 as usize].lane, NO_LANE, "a tick was passed");
            self.parked.entry(partition).or_default().fresh.push_back(tick);
        }
    }
}
