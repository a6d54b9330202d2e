//! Runs the retention of the store, and records what it drops.

use super::Ledger;
use zepto_cluster::topology::{Assignment, Member, MemberState, Placement};
use zepto_core::PartitionId;

impl Ledger {
    /// See [`Store::expire`](zepto_store::Store::expire).
    pub fn expire(&mut self, wall_ns: u64) -> u64 {
        if self.replaces_lost_copies {
            self.store.make_room_for_copies();
        }
        let ticks = self.store.expire(wall_ns);
        self.journal.iter_mut().for_each(|journal| journal.dropped(&self.store));
        ticks
    }

    /// See [`Store::expire_surplus`](zepto_store::Store::expire_surplus).
    #[inline]
    pub fn expire_surplus(&mut self) -> Option<u64> {
        let ticks = self.store.expire_surplus();
        self.journal.iter_mut().for_each(|journal| journal.dropped(&self.store));
        ticks
    }

    /// Lets the store remove empty series again where all repairs are done. A commit watermark may
    /// last much longer.
    pub fn release_empty_series(&mut self, is_confirmed: impl Fn(PartitionId) -> bool) {
        for &partition in self.uncommitted.iter().filter(|it| is_confirmed(**it)) {
            self.store.keep_empty_series(partition, None);
        }
    }

    /// Compares the next placement with the installed one. The copies of a member that dies without
    /// leaving are worth more than old ticks: their partitions take no ticks without them.
    pub(super) fn follow_failures(&mut self, next: &Placement) {
        let is_dead =
            |it: &Member| next.member(it.id).is_some_and(|it| it.state == MemberState::Dead);
        let mut before = self.view.iter().flat_map(|view| &view.placement().members);
        let has_failed = before.any(|member| member.is_active() && is_dead(member));
        let is_short = |it: &Assignment| it.in_sync().count() < next.copies.into();
        self.replaces_lost_copies =
            (self.replaces_lost_copies || has_failed) && next.assignments.iter().any(is_short);
    }
}
