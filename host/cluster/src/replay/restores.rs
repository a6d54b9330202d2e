//! The entries by which ticks came back from snapshots before
//! [`RETURNS`](super::EarlierVersions::RETURNS).

use crate::topology::jobs::JobId;
use crate::topology::restores::{Restore, RestoreEnd, RestorePart, RestoreStep};
use crate::topology::{Event, Member, Refused, Topology};
use std::collections::BTreeSet;
use std::sync::Arc;
use zepto_abi::{Epoch, PartitionId};
use zepto_core::limits::JOB_TEXT_BYTES_MAX;

impl Topology {
    pub(crate) fn restore(
        &mut self,
        index: u64,
        step: &RestoreStep,
    ) -> Result<Vec<Event>, Refused> {
        match step {
            RestoreStep::Begin { at_ms, is_foreign, parts, feeds } => {
                self.check_restore(*is_foreign, parts)?;
                let restores = &mut Arc::make_mut(&mut self.snapshots).restores;
                let id = JobId(index);
                let at_ms = *at_ms;
                let is_foreign = *is_foreign;
                restores.push(Restore { id, at_ms, is_foreign, parts: parts.clone() });
                let restores = &self.snapshots.restores;
                let placement = &self.placement;
                let is_back = |partition: PartitionId| {
                    let base_epoch = placement.assignments[partition.0 as usize].base_epoch;
                    is_foreign || restores.has_returned(partition, base_epoch.0)
                };
                self.feeds.bring_back(Epoch(index), feeds, &self.placement, is_back);
                let partitions = parts.iter().map(|part| part.partitions.len()).sum();
                Ok(vec![Event::RestoreBegan(partitions)])
            }
            RestoreStep::End { id, node, end } => {
                let restores = &mut Arc::make_mut(&mut self.snapshots).restores;
                let restore = restores.0.iter_mut().find(|restore| restore.id == *id);
                let mut parts = restore.into_iter().flat_map(|restore| &mut restore.parts);
                let Some(part) = parts.find(|part| part.node == *node && part.end.is_none()) else {
                    return Err(Refused::Invalid(format!("node {node} has no part in it")));
                };
                let end = match end {
                    RestoreEnd::Failed(why) => {
                        RestoreEnd::Failed(why.chars().take(JOB_TEXT_BYTES_MAX).collect())
                    }
                    complete => complete.clone(),
                };
                part.end = Some(end.clone());
                Ok(vec![Event::RestoreEnded(*node, part.snapshot.clone(), end)])
            }
        }
    }

    fn check_restore(&self, is_foreign: bool, parts: &[RestorePart]) -> Result<(), Refused> {
        let invalid = |text: String| Err(Refused::Invalid(text));
        let restores = &self.snapshots.restores;
        if self.placement.has_histories() {
            return invalid("the cluster version has returns".into());
        }
        if parts.is_empty() {
            return invalid("nothing returns".into());
        }
        if is_foreign && !restores.0.is_empty() {
            return invalid("the cluster has restored ticks already".into());
        }
        let mut seen = BTreeSet::new();
        for part in parts {
            if !self.placement.member(part.node).is_some_and(Member::takes_part) {
                return Err(Refused::NoMember(part.node));
            }
            for partition in part.partitions.iter() {
                let assignment = self.placement.assignment(partition);
                let has_returned = !is_foreign
                    && assignment.is_none_or(|a| restores.has_returned(partition, a.base_epoch.0));
                if !seen.insert(partition) || has_returned {
                    return invalid(format!("the ticks of partition {partition} return already"));
                }
            }
        }
        Ok(())
    }
}
