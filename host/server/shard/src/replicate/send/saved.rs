//! What an owner knows about the disk of a replica.
//!
//! A new copy is complete only once it is synced. A lane has one position for acknowledgements, so
//! a record that waited for the sync would hold up new ticks. Instead, the owner polls the replica
//! until it reports the sync.
//!
//! Copies that end while others are fetched share a sync, and so an entry of the control log. Every
//! entry costs all shards and clients time for all partitions.

use core::time::Duration;
use zepto_core::slot::Control;
use zepto_core::time::Nanos;

/// Time between two questions about the same slots.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(1);
/// Longest time for which a copy waits to share its sync.
const SHARE_WITHIN: Duration = Duration::from_millis(500);

/// The disk at the other end of one lane.
#[derive(Debug, Default)]
pub(crate) struct Saved {
    /// The replica has synced the slots below this index.
    pub below: u64,
    /// The end of the slots that the replica is syncing, and the time of the next question about
    /// them.
    syncing: Option<(u64, Nanos)>,
    /// The slot of the question without an answer.
    asked: Option<u64>,
    /// Since when a finished copy has waited for others to share its sync.
    sharing: Option<Nanos>,
}

impl Saved {
    /// The question for the slot with this index, if one is due. A new sync `may_wait` for more
    /// copies.
    pub fn question(&mut self, index: u64, now: Nanos, may_wait: bool) -> Option<Control> {
        if self.asked.is_some() || self.syncing.is_some_and(|(_, due)| now < due) {
            return None;
        }
        let is_new = self.syncing.is_none();
        if is_new && may_wait && now.since(*self.sharing.get_or_insert(now)) < SHARE_WITHIN {
            return None;
        }
        self.sharing = None;
        let end = self.syncing.map_or(index, |(end, _)| end);
        self.syncing = Some((end, now.after(ASK_AGAIN_AFTER)));
        self.asked = Some(index);
        Some(Control::IsSynced { again: end < index })
    }

    /// The replica has refused the question.
    pub fn note_refusal(&mut self) {
        self.asked = None;
    }

    /// The replica has acknowledged the slots below `position`.
    pub fn acknowledge(&mut self, position: u64) {
        if self.asked.take_if(|index| *index < position).is_some()
            && let Some((end, _)) = self.syncing.take()
        {
            self.below = end;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_share_a_sync_until_the_last_one_or_the_deadline() {
        let mut saved = Saved::default();
        let start = Nanos(1);
        assert!(saved.question(10, start, true).is_none());
        assert!(saved.question(20, start, false).is_some());
        saved.acknowledge(21);
        assert_eq!(saved.below, 20);
        assert!(saved.question(30, start, true).is_none());
        assert!(saved.question(40, start.after(SHARE_WITHIN), true).is_some());
    }
}
