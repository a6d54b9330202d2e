//! Collects the answers of all owners until they belong to one view.
//!
//! Partitions move while owners answer. If two owners were asked with different views, both may
//! have answered for a partition, or neither. So an answer counts only in a view in which its owner
//! owns exactly the partitions that it answered for.

use std::collections::BTreeMap;
use zepto_cluster::view::View;
use zepto_core::NodeId;
use zepto_store::query::Summary;

/// (table, symbol, summary).
pub type Rows = Vec<(u16, u32, Summary)>;

/// Answers by owner, each with the digest of the partitions and epochs that it covers.
#[derive(Default)]
pub struct Gathered(BTreeMap<NodeId, (u64, Rows)>);

impl Gathered {
    /// Adds the answer of an owner. `ownership` is the digest of its partitions and epochs.
    pub fn put(&mut self, owner: NodeId, ownership: u64, rows: Rows) {
        self.0.insert(owner, (ownership, rows));
    }

    /// Owners in a view without an answer that counts; `None` stands for partitions without an
    /// owner.
    pub fn missing(&self, view: &View) -> Vec<Option<NodeId>> {
        let mut owners: Vec<Option<NodeId>> =
            view.placement().assignments.iter().map(|assignment| assignment.owner()).collect();
        owners.sort_unstable();
        owners.dedup();
        owners.retain(|owner| !owner.is_some_and(|owner| self.counts(view, owner)));
        owners
    }

    /// All rows that count in a view.
    pub fn rows(self, view: &View) -> Rows {
        let counting = self
            .0
            .into_iter()
            .filter(|(owner, (ownership, _))| *ownership == view.ownership(*owner));
        counting.flat_map(|(_, (_, rows))| rows).collect()
    }

    fn counts(&self, view: &View, owner: NodeId) -> bool {
        self.0.get(&owner).is_some_and(|(ownership, _)| *ownership == view.ownership(owner))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_cluster::topology::{Assignment, Placement, Topology};
    use zepto_core::limits::{COPIES_MAX, IN_SYNC_MAX};
    use zepto_core::{Epoch, PartitionId};

    const A: NodeId = NodeId(1);
    const B: NodeId = NodeId(2);
    const C: NodeId = NodeId(3);

    /// A view of four partitions, each with its owner and epoch.
    fn view(owners: [(NodeId, u64); 4]) -> View {
        let assignments = owners.map(|(owner, epoch)| {
            let mut copies = [NodeId(0); IN_SYNC_MAX];
            copies[0] = owner;
            let epoch = Epoch(epoch);
            Assignment {
                epoch,
                base_epoch: epoch,
                copies,
                filling: [NodeId(0); COPIES_MAX],
                target: NodeId(0),
            }
        });
        let placement = Topology::empty().placement;
        View::compile(Placement { bits: 2, assignments: assignments.to_vec(), ..placement })
    }

    /// Adds the answer of an owner as of a view: one row for each of its partitions.
    fn answer(gathered: &mut Gathered, view: &View, owner: NodeId) {
        let row = |partition: PartitionId| (0, partition.0, Summary::default());
        let rows = view.placement().owned_by(owner).map(row).collect();
        gathered.put(owner, view.ownership(owner), rows);
    }

    fn partitions(rows: Rows) -> Vec<u32> {
        let mut partitions: Vec<u32> = rows.into_iter().map(|row| row.1).collect();
        partitions.sort_unstable();
        partitions
    }

    #[test]
    fn moving_partition_is_counted_once() {
        let before = view([(A, 1), (A, 1), (B, 1), (C, 1)]);
        let after = view([(A, 1), (B, 2), (B, 1), (C, 1)]);
        for (first, second) in [(&before, &after), (&after, &before)] {
            let mut gathered = Gathered::default();
            answer(&mut gathered, first, A);
            answer(&mut gathered, second, B);
            answer(&mut gathered, first, C);
            assert_eq!(gathered.missing(second), [Some(A)], "the answer of C counts in both views");
            answer(&mut gathered, second, A);
            assert_eq!(gathered.missing(second), []);
            assert_eq!(partitions(gathered.rows(second)), [0, 1, 2, 3]);
        }
    }

    #[test]
    fn former_owner_is_left_out() {
        let before = view([(A, 1), (A, 1), (B, 1), (C, 1)]);
        let after = view([(A, 1), (A, 1), (B, 1), (B, 2)]);
        let mut gathered = Gathered::default();
        for owner in [A, B, C] {
            answer(&mut gathered, &before, owner);
        }
        assert_eq!(gathered.missing(&after), [Some(B)]);
        answer(&mut gathered, &after, B);
        assert_eq!(partitions(gathered.rows(&after)), [0, 1, 2, 3]);
    }

    #[test]
    fn partition_without_owner_stays_missing() {
        let view = view([(A, 1), (NodeId(0), 0), (A, 1), (A, 1)]);
        let mut gathered = Gathered::default();
        answer(&mut gathered, &view, A);
        assert_eq!(gathered.missing(&view), [None]);
    }
}
