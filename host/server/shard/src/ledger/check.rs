//! The invariants of the ledger.

use super::Ledger;
use super::role::PartitionRole;
use zepto_journal::Recorder;

impl Ledger {
    /// Panics unless the records of the partitions agree with each other, the store and the
    /// journal. This holds between any two rounds of the shard, whatever its peers send:
    ///
    /// 1. The count of waiting rows is the number of rows that the fills hold.
    /// 2. `uncommitted` has exactly the partitions with a commit watermark.
    /// 3. No tick settles in a copy that is kept, filled or repaired. So a fill never drops or cuts
    ///    off the ticks of an owner.
    /// 4. Only a copy in the store has deletions to carry out.
    /// 5. A copy in the store has a role, or is kept.
    ///
    /// A sealed journal no longer follows the store. Without one, also:
    ///
    /// 6. A copy that is kept, filled or repaired is in the store.
    /// 7. The journal, if any, has exactly the copies of the store.
    pub fn check(&self) {
        assert!(self.partitions.counts_waiting());
        let is_sealed = self.journal.as_ref().is_some_and(Recorder::is_sealed);
        for id in self.partitions.ids() {
            let one = &self.partitions[id];
            let is_open = self.store.is_open(id);
            let has_role = one.role != PartitionRole::Outside;
            assert_eq!(one.commit_watermark.is_some(), self.uncommitted.contains(&id), "{one:?}");
            assert!(one.is_current() || !one.role.settles(), "{id}: {one:?}");
            assert!(is_open || !self.undeleted.contains(&id), "{id}: {one:?}");
            assert!(!is_open || has_role || one.is_kept(), "{id}: {one:?}");
            if is_sealed {
                continue;
            }
            assert!(one.is_current() || is_open, "{id}: {one:?}");
            if let Some(journal) = &self.journal {
                assert_eq!(journal.copy(id).is_some(), is_open, "{id}: {one:?}");
            }
        }
    }

    /// As [`Self::check`], right after a view. Then invariant 6 holds with a sealed journal, too,
    /// and only kept copies have ticks to set aside.
    pub(super) fn check_installed(&self) {
        self.check();
        for id in self.partitions.ids() {
            let one = &self.partitions[id];
            assert!(one.is_current() || self.store.is_open(id), "{id}: {one:?}");
            assert!(one.is_kept() || one.aside.is_none(), "{id}: {one:?}");
        }
    }
}
