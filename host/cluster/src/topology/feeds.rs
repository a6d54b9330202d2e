//! Feed positions: how far each feed got, so that a feed of the same input continues there.

use super::{Placement, Refused};
use std::collections::{BTreeSet, VecDeque};
use zepto_abi::{Epoch, PartitionId, ProducerId};
use zepto_core::feeds::BaseEpochs;
pub use zepto_core::feeds::FeedPosition;
use zepto_core::limits::{FEED_POSITIONS_MAX, TABLES_MAX};

/// The last position of each feed, in the order in which they were written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FeedPositions(VecDeque<FeedPosition>);

impl BaseEpochs for Placement {
    fn base_epoch_of(&self, partition: PartitionId) -> Option<Epoch> {
        self.assignment(partition).map(|assignment| assignment.base_epoch)
    }

    fn base_epochs(&self) -> impl Iterator<Item = Epoch> {
        self.assignments.iter().map(|assignment| assignment.base_epoch)
    }
}

impl FeedPositions {
    /// The positions of a snapshot, the oldest first; `None` if there are too many, or two of one
    /// feed.
    pub fn restore(positions: Vec<FeedPosition>) -> Option<Self> {
        let feeds: BTreeSet<ProducerId> = positions.iter().map(|position| position.feed).collect();
        let is_valid = feeds.len() == positions.len() && positions.len() <= FEED_POSITIONS_MAX;
        is_valid.then(|| Self(positions.into()))
    }

    /// Keeps a position in place of the feed's earlier one. If there are too many feeds, the one
    /// that was written longest ago is forgotten.
    fn keep(&mut self, position: FeedPosition) {
        self.0.retain(|earlier| earlier.feed != position.feed);
        if self.0.len() >= FEED_POSITIONS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(position);
    }

    /// Takes back how far feeds were when a snapshot was made, as its ticks return. `is_back` tells
    /// whether those of a partition do. Otherwise the feeds would send all their rows again.
    pub(crate) fn bring_back(
        &mut self,
        epoch: Epoch,
        positions: &[FeedPosition],
        placement: &Placement,
        is_back: impl Fn(PartitionId) -> bool,
    ) {
        let all = (0u32..).map(PartitionId).zip(&placement.assignments);
        let others = all.filter(|(partition, _)| !is_back(*partition));
        let emptied = others.map(|(_, assignment)| assignment.base_epoch).max().unwrap_or_default();
        for position in positions {
            let known = self.0.iter().find(|known| known.feed == position.feed).copied();
            // The feed may have gone on since, and have sent the lost rows again.
            if known.is_some_and(|known| known.is_whole(placement)) {
                continue;
            }
            // The other partitions may have got their rows back with an earlier automatic restore.
            let renewed = known.filter(|known| placement.has_histories() && emptied <= known.since);
            let back = match renewed {
                _ if emptied <= position.since => *position,
                Some(known) if known.rows < position.rows => known,
                Some(_) => *position,
                None => continue,
            };
            self.keep(FeedPosition { since: epoch, ..back });
        }
    }

    /// Lets the positions that began at `kept_since` or later count as of `epoch`: all partitions
    /// still have their rows.
    pub(crate) fn renew(&mut self, kept_since: Epoch, epoch: Epoch) {
        for position in self.0.iter_mut().filter(|position| position.since >= kept_since) {
            position.since = position.since.max(epoch);
        }
    }

    /// The feed positions to save in a snapshot of ticks. A feed that has lost rows is saved under
    /// another id, only to mark its input as known: a restore must neither take it for complete nor
    /// overwrite its real position.
    pub fn for_snapshot(&self, placement: &Placement) -> Vec<FeedPosition> {
        let saved = |position: &FeedPosition| match position {
            _ if placement.has_rows(position) => Some(*position),
            FeedPosition { bytes: 0, .. } => {
                (position.checksum == FeedPosition::TO_COMPARE).then_some(*position)
            }
            _ => {
                let feed = ProducerId(!position.feed.0);
                Some(FeedPosition {
                    feed,
                    bytes: 0,
                    rows: 0,
                    checksum: FeedPosition::TO_COMPARE,
                    ..*position
                })
            }
        };
        let mut ids = BTreeSet::new();
        self.iter().filter_map(saved).filter(|position| ids.insert(position.feed)).collect()
    }

    /// All positions, the oldest first.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &FeedPosition> + DoubleEndedIterator {
        self.0.iter()
    }

    /// Keeps a proposed position, unless it is invalid. `epoch` is the index of its entry.
    pub(super) fn apply(&mut self, epoch: Epoch, position: FeedPosition) -> Result<(), Refused> {
        if position.since >= epoch {
            let text = format!("a feed cannot have begun at the future index {}", position.since);
            return Err(Refused::Invalid(text));
        }
        if position.table >= TABLES_MAX {
            return Err(Refused::Invalid(format!("a table is a number below {TABLES_MAX}")));
        }
        self.keep(position);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::{Assignment, Topology};

    fn position(feed: u64, rows: u64, since: u64) -> FeedPosition {
        let feed = ProducerId(feed);
        let since = Epoch(since);
        FeedPosition { feed, table: 0, first_row: 0, bytes: rows * 40, checksum: 7, rows, since }
    }

    #[test]
    fn newest_position_of_each_feed_is_kept() {
        let mut feeds = FeedPositions::default();
        for feed in 0..FEED_POSITIONS_MAX as u64 {
            feeds.apply(Epoch(9), position(feed, 10, 8)).unwrap();
        }
        feeds.apply(Epoch(10), position(0, 20, 8)).unwrap();
        feeds.apply(Epoch(11), position(u64::MAX, 5, 8)).unwrap();
        assert_eq!(feeds.iter().len(), FEED_POSITIONS_MAX);
        assert_eq!(feeds.iter().next().unwrap().feed, ProducerId(2), "feed 1 was the oldest");
        let last: Vec<_> = feeds.iter().rev().take(2).map(|kept| kept.rows).collect();
        assert_eq!(last, [5, 20]);
    }

    #[test]
    fn invalid_position_is_refused() {
        let mut feeds = FeedPositions::default();
        assert!(matches!(feeds.apply(Epoch(9), position(1, 1, 9)), Err(Refused::Invalid(_))));
        let unknown = FeedPosition { table: TABLES_MAX, ..position(1, 1, 8) };
        assert!(matches!(feeds.apply(Epoch(9), unknown), Err(Refused::Invalid(_))));
        assert_eq!(feeds, FeedPositions::default());
    }

    #[test]
    fn emptied_partition_has_lost_rows() {
        let mut placement = Topology::empty().placement;
        placement.assignments = [3, 5].map(|since| Assignment::of(Epoch(since), &[])).to_vec();
        let kept = [0, 1, 2].map(|p| position(1, 1, 4).is_kept(PartitionId(p), &placement));
        assert_eq!(kept, [true, false, false]);
    }
}
