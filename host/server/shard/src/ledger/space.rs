//! Whether the memory and the disk have room for more ticks, and how the store makes room.

use super::Ledger;
use core::time::Duration;
use zepto_core::Refusal;
use zepto_core::time::Nanos;
use zepto_journal::Recorder;

impl Ledger {
    /// Whether the store or the disk has no room for new ticks.
    #[inline]
    fn is_full(&self) -> bool {
        self.store.is_full() || self.disk_refuses()
    }

    /// Whether the disk of the journal is full or has failed.
    #[inline]
    pub fn disk_refuses(&self) -> bool {
        self.journal.as_ref().is_some_and(Recorder::refuses)
    }

    /// Why new ticks find no room, if so. [`Refusal::NotReady`] makes their producer keep them, and
    /// send them again.
    #[inline]
    pub fn lack_of_room(&self) -> Option<Refusal> {
        self.is_full().then(|| {
            let is_coming = self.journal.as_ref().is_some_and(Recorder::expects_room);
            if is_coming && !self.store.is_full() { Refusal::NotReady } else { Refusal::Overloaded }
        })
    }

    /// See [`Recorder::takes_copies`].
    pub fn disk_takes_copies(&mut self) -> bool {
        self.journal.as_mut().is_none_or(Recorder::takes_copies)
    }

    /// Whether lanes have to wait because the writer of the journal is behind. They do not wait for
    /// a full or failed disk: it may never recover, and refusals and reads must go on.
    #[inline]
    pub fn waits_for_disk(&self) -> bool {
        self.journal.as_ref().is_some_and(|journal| !journal.has_room() && !journal.refuses())
    }

    /// Whether producers and fetched pages have to wait, for the disk or for eviction. Lanes from
    /// owners never wait for eviction: they report which ticks are settled, and only settled ticks
    /// can be evicted.
    #[inline]
    pub fn holds_up_new_ticks(&self) -> bool {
        self.waits_for_disk() || self.store.awaits_room() && !self.disk_refuses()
    }

    /// See [`Recorder::evict`].
    #[inline]
    pub fn evict(&mut self, now: Nanos) -> bool {
        let Some(journal) = &mut self.journal else { return false };
        let has_worked = journal.evict(&mut self.store);
        self.store.watch_room(now, !journal.has_room());
        has_worked
    }

    /// See [`Store::evict_beyond`](zepto_store::Store::evict_beyond).
    pub fn evict_beyond(&mut self, bytes: u64) {
        self.store.evict_beyond(bytes);
    }

    /// See [`Store::set_overdraft`](zepto_store::Store::set_overdraft).
    #[inline]
    pub fn set_overdraft(&mut self, is_allowed: bool) {
        self.store.set_overdraft(is_allowed);
    }

    /// See [`Store::make_room_for_copies`](zepto_store::Store::make_room_for_copies).
    pub fn make_room_for_copies(&mut self) {
        self.store.make_room_for_copies();
    }

    /// See [`Store::set_clock_jump`](zepto_store::Store::set_clock_jump).
    #[inline]
    pub fn set_clock_jump(&mut self, jump_ns: impl FnOnce(Duration) -> u64) {
        self.store.set_clock_jump(jump_ns);
    }
}
