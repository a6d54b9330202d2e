//! A program takes a cut: it asks one owner after the other, until it has the end of every
//! partition.

use crate::lanes::{Progress, collect};
use crate::oracle::reading::Taken;
use crate::parts::reader_of;
use crate::plan::MS;
use crate::world::World;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::Receiver;
use zepto_client::scan::Cut;
use zepto_cluster::view::View;
use zepto_core::{NodeId, PartitionId};
use zepto_shard::cut;
use zepto_store::reading::End;

/// Time after which a program asks again.
pub(crate) const ANSWER_WITHIN_NS: u64 = 30 * MS;

/// A cut that is being taken.
pub(crate) struct Cutting {
    /// The ticks that were acknowledged when it began.
    acknowledged: BTreeSet<u64>,
    index: u64,
    ends: BTreeMap<PartitionId, End>,
    asked: Option<Asked>,
}

/// The answer of an owner, which waits for its copies.
pub(crate) struct Asked {
    index: u64,
    pub ends: Vec<End>,
    pub confirmations: Vec<Receiver<bool>>,
    until: u64,
}

impl World {
    pub(crate) fn begin_cut(&self) -> Cutting {
        let acknowledged = self.durability.acknowledged().keys().copied();
        let acknowledged = acknowledged.chain(self.journals.levels.acknowledged_ids()).collect();
        Cutting { acknowledged, index: u64::MAX, ends: BTreeMap::new(), asked: None }
    }

    /// Returns the cut once it is complete.
    pub(crate) fn go_on_cutting(&mut self, view: &View, it: &mut Cutting) -> Option<Taken> {
        if let Some(mut asked) = it.asked.take() {
            match collect(&mut asked.confirmations, |is_confirmed| is_confirmed) {
                Progress::Waits if self.now() < asked.until => it.asked = Some(asked),
                Progress::Waits | Progress::Failed => {}
                Progress::Done => {
                    it.index = it.index.min(asked.index);
                    it.ends.extend(asked.ends.into_iter().map(|end| (end.partition, end)));
                }
            }
        }
        let all = (0..1 << self.plan.bits).map(PartitionId);
        let left: Vec<PartitionId> = all.filter(|id| !it.ends.contains_key(id)).collect();
        if !left.is_empty() {
            if it.asked.is_none() {
                let owner = view.owner(*self.rng.pick(&left))?;
                it.asked = self.ask_for_ends(owner.id, &left);
            }
            return None;
        }
        let cluster = view.placement().cluster;
        let cut = Cut {
            cluster,
            index: it.index,
            ends: it.ends.values().copied().collect(),
            lost: <_>::default(),
        };
        let sent = self.feeders.iter().map(|one| one.sent.max(one.rows.len() as u64)).collect();
        let mut acknowledged = core::mem::take(&mut it.acknowledged);
        // A feed stores lost ticks again, at any later time.
        acknowledged.retain(|_| !self.lost_data);
        Some(Taken { cut, acknowledged, sent })
    }

    /// Has a node ask its copies to confirm its ends; `None` if it does not answer now.
    pub(crate) fn ask_for_ends(&self, node: NodeId, left: &[PartitionId]) -> Option<Asked> {
        let (process, view) = self.answering(node)?;
        let ends = cut::ends(&view, node, &left.iter().copied().collect(), reader_of(process));
        // Like a real node, it asks only where there is another copy.
        let mut shared = cut::to_confirm(&ends);
        shared.retain(|partition| {
            let assignment = view.placement().assignment(*partition);
            assignment.is_some_and(|it| it.replicas().chain(it.filling()).next().is_some())
                || view.placement().is_unreleased(*partition)
        });
        Some(Asked {
            index: view.index(),
            ends: cut::with_base_epochs(&view, &ends),
            confirmations: self.ask_copies(node.0 as usize - 1, &shared),
            until: self.now() + ANSWER_WITHIN_NS,
        })
    }
}
