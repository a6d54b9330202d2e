//! How ticks come back from snapshots in a cluster from before the version with automatic restores.

use crate::recovery::files::Saved;
use crate::recovery::restore::{Inputs, next};
use crate::topology::auto_restores::{AutoRestoreStep, AutoRestores, Awaited};
use crate::topology::jobs::JobId;
use crate::topology::restores::{Restore, RestoreEnd, RestorePart, RestoreStep, Restores};
use crate::topology::{Event, Member, Placement, Refused, Topology};
use std::collections::BTreeSet;
use std::sync::Arc;
use zepto_abi::{Epoch, PartitionId};
use zepto_core::limits::JOB_TEXT_BYTES_MAX;
use zepto_core::partitions::Partitions;

/// What to propose in a cluster of a version without automatic restores, if anything. There, a
/// partition gets one part at most, and the log does not tell what the leader waits for.
pub fn next_before_returns(input: &Inputs<'_>, restores: &Restores) -> Option<RestoreStep> {
    let placement = inherited(input.placement, restores);
    let AutoRestoreStep::Assign { at_ms, sources, .. } =
        next(&Inputs { placement: &placement, ..*input })?
    else {
        return None;
    };
    let oldest = sources.iter().min_by_key(|source| source.index)?;
    let feeds = input.saved(oldest).map(|saved| saved.offer.feeds.clone()).unwrap_or_default();
    let is_foreign = oldest.is_foreign;
    let parts = sources.iter().map(RestorePart::of).collect();
    Some(RestoreStep::Begin { at_ms, is_foreign, parts, feeds })
}

/// The partitions that will get a part in a cluster version without automatic restores. Its log
/// does not tell, so each node finds out by itself.
pub fn expected_before_returns(input: &Inputs<'_>, restores: &Restores) -> Partitions {
    let placement = inherited(input.placement, restores);
    let input = Inputs { placement: &placement, is_patient: false, ..*input };
    let is_expected = |(partition, awaited): &(PartitionId, &Awaited)| {
        let is_earlier = |saved: &Saved| {
            saved.offer.cluster == placement.cluster && saved.offer.index < awaited.to
        };
        input.all_saved().any(is_earlier) && input.may_get_part(*partition, awaited)
    };
    placement.auto_restores.awaited().filter(is_expected).map(|(partition, _)| partition).collect()
}

fn inherited(placement: &Placement, restores: &Restores) -> Placement {
    Placement {
        auto_restores: Arc::new(AutoRestores::inherited(placement, restores)),
        ..placement.clone()
    }
}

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
