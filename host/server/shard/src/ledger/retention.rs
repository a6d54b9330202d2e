//! Decides when the retention of the store runs, and records in the journal what it drops.

use super::Ledger;
use super::role::PartitionRole;
use core::time::Duration;
use zepto_cluster::topology::{Assignment, Member, MemberState, Placement};
use zepto_core::PartitionId;
use zepto_core::time::Nanos;

/// Replicated ticks after which more copies note their settled ticks. By the clock alone, ticks at
/// full speed would fill the memory before retention may drop them.
const SETTLE_EVERY_TICKS: u64 = 1024;
/// Pause after a round that could drop none of the surplus ticks, because they are unsettled.
const SURPLUS_AGAIN_AFTER: Duration = Duration::from_millis(1);
/// Most partitions that a call of [`Retention::settle_copies`] visits.
const SETTLE_COPIES_MAX: usize = 64;

/// The progress of retention on one shard.
#[derive(Default)]
pub(crate) struct Retention {
    /// The partition at which [`Self::settle_copies`] continues.
    next_copy: usize,
    /// The number of replicated ticks at the last step of [`SETTLE_EVERY_TICKS`].
    settled_at: u64,
    /// When the last round found no surplus ticks to drop.
    no_surplus: Nanos,
    /// Whether partitions are short of copies since a member has failed.
    replaces_lost_copies: bool,
    /// Whether [`Self::expire`] runs in the next round.
    is_due: bool,
}

impl Retention {
    /// Compares the next placement with the installed one. After a member has failed, retention may
    /// drop old ticks to make room for replacement copies, because a partition with too few copies
    /// takes no ticks.
    pub fn install(&mut self, next: &Placement, ledger: &Ledger) {
        let is_dead =
            |it: &Member| next.member(it.id).is_some_and(|it| it.state == MemberState::Dead);
        let mut before = ledger.view.iter().flat_map(|view| &view.placement().members);
        let has_failed = before.any(|member| member.is_active() && is_dead(member));
        let is_short = |it: &Assignment| it.in_sync().count() < next.copies.into();
        self.replaces_lost_copies =
            (self.replaces_lost_copies || has_failed) && next.assignments.iter().any(is_short);
    }

    /// The work of every round: see [`Store::expire_surplus`](zepto_store::Store::expire_surplus).
    /// Returns whether ticks were dropped.
    #[inline]
    pub fn expire_surplus(&mut self, ledger: &mut Ledger, now: Nanos) -> bool {
        if ledger.counters.replicated - self.settled_at >= SETTLE_EVERY_TICKS
            && ledger.store.has_retention()
        {
            self.settled_at = ledger.counters.replicated;
            self.settle_copies(ledger);
        }
        if now.since(self.no_surplus) < SURPLUS_AGAIN_AFTER {
            return false;
        }
        let dropped = ledger.store.expire_surplus();
        record_dropped(ledger);
        if dropped.is_none() {
            self.no_surplus = now;
        }
        dropped.is_some_and(|ticks| ticks > 0)
    }

    /// Makes the next round do the periodic work.
    pub fn make_due(&mut self, ledger: &mut Ledger) {
        self.settle_copies(ledger);
        self.is_due = true;
    }

    /// The periodic work: see [`Store::expire`](zepto_store::Store::expire). Returns whether ticks
    /// were dropped. A call drops only some segments, so it is due again until one drops none:
    /// otherwise a fast feed would outrun it.
    #[inline]
    pub fn expire(&mut self, ledger: &mut Ledger, wall_ns: u64) -> bool {
        if !self.is_due {
            return false;
        }
        if self.replaces_lost_copies {
            ledger.store.make_room_for_copies();
        }
        let dropped = ledger.store.expire(wall_ns);
        record_dropped(ledger);
        self.is_due = dropped > 0;
        self.is_due
    }

    /// Lets retention drop those ticks of some in-sync copies that came more than a lap ago. Each
    /// call visits the next partitions.
    ///
    /// Commit watermarks do not count here: an owner does not raise them while all goes well, so
    /// they would keep all later ticks from expiring. They still say what a promoted copy sends to
    /// other copies.
    fn settle_copies(&mut self, ledger: &mut Ledger) {
        for _ in 0..ledger.partitions.count().min(SETTLE_COPIES_MAX) {
            let partition = PartitionId((self.next_copy % ledger.partitions.count()) as u32);
            self.next_copy = partition.0 as usize + 1;
            let is_copy = ledger.role(partition) == PartitionRole::Replica;
            if is_copy
                && !ledger.is_incoming(partition)
                && let Some(end) = ledger.store.next_sequence(partition)
            {
                ledger.raise(
                    partition,
                    ledger.partitions[partition].lap_start.unsettled(&ledger.laps, end),
                );
            }
        }
    }
}

#[inline]
fn record_dropped(ledger: &mut Ledger) {
    if let Some(journal) = &mut ledger.journal {
        journal.dropped(&ledger.store);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_core::limits::{EXPIRE_SEGMENTS_MAX, SEGMENT_ROWS_MAX};
    use zepto_core::{Epoch, Tick};
    use zepto_store::StoreConfig;

    #[test]
    fn one_period_drops_the_surplus_of_any_burst() {
        let retention =
            zepto_store::Retention { rows_per_series_max: Some(10), ..Default::default() };
        let config = StoreConfig { partition_bits: 1, bytes_max: 64 << 20, retention };
        let (mut store, _reader) = zepto_store::open(config).unwrap();
        for partition in [0, 1].map(PartitionId) {
            store.open_partition(partition, Epoch(1), 1).unwrap();
        }
        let series = store.create_series(0, 0).unwrap();
        for _ in 0..4 * EXPIRE_SEGMENTS_MAX * SEGMENT_ROWS_MAX {
            store.append(series, &Tick::default()).unwrap();
        }
        store.publish();
        let mut ledger = Ledger::new(store);
        let mut retention = Retention::default();
        retention.make_due(&mut ledger);
        while retention.expire(&mut ledger, 0) {}
        assert!(ledger.store.rows() <= 2 * SEGMENT_ROWS_MAX as u64, "{}", ledger.store.rows());
    }
}
