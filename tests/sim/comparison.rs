//! Compares copies before partitions change their owners. Both members answer at some later time,
//! or not at all.

use super::lanes::{reply, send};
use super::world::World;
use std::sync::mpsc::{Receiver, TryRecvError};
use zepto_cluster::controllers::comparison::Outcome;
use zepto_cluster::view::shard_of;
use zepto_core::copying::{Contents, ContentsOf};
use zepto_core::{Epoch, NodeId};
use zepto_shard::{ShardCommand, Uncounted};

/// A comparison of one partition.
pub struct Comparing {
    of: ContentsOf,
    epoch: Epoch,
    next_owner: NodeId,
    /// The last deletion of the log when it began, or if the members were not at it, none.
    deletion: Option<u64>,
    /// What the owner has; `None` until it has answered.
    own: Option<Contents>,
    answer: Receiver<Vec<Option<Uncounted>>>,
}

impl World {
    /// Continues the comparisons of a node, and begins those that are due.
    pub(super) fn compare(&mut self, node: usize) {
        let Some(process) = &mut self.machines[node].process else { return };
        for comparing in core::mem::take(&mut process.comparing) {
            self.go_on(node, comparing);
        }
        let machine = &mut self.machines[node];
        let me = machine.id;
        let view = machine.view.load_full();
        let Some(process) = &mut machine.process else { return };
        for question in process.comparisons.begin(view.placement(), me) {
            for (of, epoch) in question.partitions.into_iter().zip(question.epochs) {
                let answer = self.ask(node, of);
                let next_owner = question.next_owner;
                let deletion = self.common_deletion([me, next_owner]);
                let comparing = Comparing { of, epoch, deletion, next_owner, own: None, answer };
                let Some(process) = &mut self.machines[node].process else { return };
                process.comparing.push(comparing);
            }
        }
    }

    /// The last deletion of the log, if all shards of some members know it.
    fn common_deletion(&self, members: [NodeId; 2]) -> Option<u64> {
        let last = self.log.placement().deletions.last();
        let processes = members.iter().flat_map(|id| &self.machines[id.0 as usize - 1].process);
        let mut shards = processes.flat_map(|process| &process.shards);
        shards.all(|handle| handle.shard.view_index() >= last).then_some(last)
    }

    fn ask(&self, node: usize, of: ContentsOf) -> Receiver<Vec<Option<Uncounted>>> {
        let (sender, answer) = reply();
        let shard = shard_of(of.partition, self.plan.shards);
        if self.machines[node].process.is_some() {
            send(&self.machines[node], shard, ShardCommand::Contents(vec![of], sender));
        }
        answer
    }

    fn go_on(&mut self, node: usize, mut comparing: Comparing) {
        let told = match comparing.answer.try_recv() {
            Ok(mut answers) => answers.pop().map(|one| one?.count()),
            Err(TryRecvError::Disconnected) => None,
            Err(TryRecvError::Empty) => {
                let Some(process) = &mut self.machines[node].process else { return };
                return process.comparing.push(comparing);
            }
        };
        if let (None, Some(Some(own))) = (comparing.own, told) {
            let of = ContentsOf { range: Some((own.from, own.to)), ..comparing.of };
            comparing.answer = self.ask(comparing.next_owner.0 as usize - 1, of);
            comparing.own = Some(own);
            let Some(process) = &mut self.machines[node].process else { return };
            return process.comparing.push(comparing);
        }
        let Comparing { of, epoch, deletion, next_owner, own, .. } = comparing;
        let outcome = own.zip(told).map_or(Outcome::Unknown, |(own, told)| Outcome::of(own, told));
        // As in a node, a comparison is repeated if one member may have been ahead with a deletion.
        let is_unsure = deletion != Some(self.log.placement().deletions.last());
        let differs = matches!(outcome, Outcome::Different(_));
        let outcome = if is_unsure && differs { Outcome::Unknown } else { outcome };
        // No memory is damaged here, so a difference is a defect.
        assert!(is_unsure || !differs, "{of:?}: {next_owner} has {told:?}, not {own:?}");
        let Some(process) = &mut self.machines[node].process else { return };
        process.comparisons.end(of.partition, epoch, next_owner, outcome);
    }
}
