//! When a snapshot has taken too long. With history, no fixed time suits all sizes: unless its
//! operator names one, a snapshot goes on while it makes progress.

use super::part::PartReport;
use super::snapshot::{Answer, Effect};
use crate::topology::jobs::JobId;
use crate::topology::snapshots::Snapshot;
use std::collections::BTreeMap;
use zepto_abi::NodeId;

/// The timeout that clients send if the operator has named none. Earlier releases take it
/// literally, as an hour.
pub const USUAL_MS: u64 = 3_600_001;
/// The deadline of a snapshot that goes on while it makes progress.
pub const NO_DEADLINE: u64 = u64::MAX;

/// The deadline of a snapshot that begins now, and for which this time was asked.
pub fn deadline_ms(now_ms: u64, within_ms: u64, has_history: bool) -> u64 {
    if has_history && within_ms == USUAL_MS {
        NO_DEADLINE
    } else {
        now_ms.saturating_add(within_ms)
    }
}

/// What a leader has seen of the running snapshot. A new leader begins again.
#[derive(Debug, Default)]
pub struct Watch {
    id: Option<JobId>,
    parts: BTreeMap<NodeId, PartReport>,
    changed_ms: u64,
}

impl Watch {
    /// Gives up a snapshot without a deadline if no part has changed for an hour.
    pub fn check(
        &mut self,
        snapshot: &Snapshot,
        answers: &BTreeMap<NodeId, Answer>,
        now_ms: u64,
    ) -> Option<Effect> {
        if self.id != Some(snapshot.id) {
            *self = Self { id: Some(snapshot.id), parts: BTreeMap::new(), changed_ms: now_ms };
        }
        for (node, answer) in answers {
            if let Answer::Part(part) = answer
                && self.parts.get(node) != Some(part)
            {
                self.parts.insert(*node, part.clone());
                self.changed_ms = now_ms;
            }
        }
        let why = "it has made no progress for an hour; check the disks of the nodes";
        let has_stalled = now_ms.saturating_sub(self.changed_ms) >= USUAL_MS;
        (has_stalled && snapshot.deadline_ms == NO_DEADLINE).then(|| Effect::Abort(why.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::snapshots::Stage;

    #[test]
    fn named_time_holds_and_so_does_the_hour_without_history() {
        assert_eq!(deadline_ms(5, 3_600_000, true), 3_600_005);
        assert_eq!(deadline_ms(0, USUAL_MS, false) / 1000, 3600);
    }

    #[test]
    fn snapshot_of_history_goes_on_while_it_makes_progress() {
        let id = JobId(1);
        let stage = Stage::Preparing;
        let deadline_ms = deadline_ms(0, USUAL_MS, true);
        let snapshot = Snapshot {
            id,
            name: String::new(),
            directory: String::new(),
            asked_by: String::new(),
            begun_ms: 0,
            deadline_ms,
            stage,
            feeds: Default::default(),
        };
        let mut watch = Watch::default();
        let mut ends = |answer, minutes: u64| {
            watch.check(&snapshot, &[(NodeId(1), answer)].into(), minutes * 60_000).is_some()
        };
        let part = |ticks| Answer::Part(PartReport { ticks, ..PartReport::new("f".into()) });
        assert!((0..=10).all(|step| !ends(part(step), 50 * step)));
        assert!(!ends(Answer::Silent, 530) && !ends(part(10), 559));
        assert!(ends(part(10), 561), "answering again is no progress");
    }
}
