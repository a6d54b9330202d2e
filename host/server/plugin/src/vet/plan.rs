//! Checks the plan of a migration strategy. It is accepted as a whole, or refused with the reason
//! for each bad move.

use super::Rejected;
use std::collections::BTreeSet;
use zepto_abi::plugin::{
    NODE_ACTIVE, PARTITION_COPYING, PARTITION_PINNED, PluginStatus, ROLE_COPY,
};
use zepto_message::{PlanRequest, Rest, Schedule, ScheduledMove};

/// Bad moves that a refusal lists.
const LISTED_MAX: usize = 8;

/// The question that a plan answers.
#[derive(Clone, Debug)]
pub struct Question {
    index: u64,
    max_moves: u32,
    /// Used bytes and capacity of each node.
    nodes: Vec<(u64, u64)>,
    /// Whether each node takes partitions.
    is_active: Vec<bool>,
    /// Number, bytes, owner and flags, in ascending order of numbers.
    partitions: Vec<(u64, u64, u32, u32)>,
}

impl Question {
    /// The part of a request that the answer is checked against.
    pub fn of(request: &PlanRequest<'_>) -> Self {
        let partition = |p: &zepto_message::Partition| (p.id, p.bytes, p.owner, p.flags);
        let mut partitions: Vec<_> = request.partitions.iter().map(partition).collect();
        partitions.sort_unstable();
        Self {
            index: request.index,
            max_moves: request.max_moves,
            nodes: request.nodes.iter().map(|n| (n.used_bytes, n.capacity_bytes)).collect(),
            is_active: request.nodes.iter().map(|n| n.state == NODE_ACTIVE).collect(),
            partitions,
        }
    }

    /// The bytes that a valid move takes from one node to another.
    fn check(
        &self,
        one: &ScheduledMove,
        rest: Rest,
        moved: &mut BTreeSet<u64>,
    ) -> Result<u64, String> {
        let found = self.partitions.binary_search_by_key(&one.partition, |(id, ..)| *id);
        let partition = found.ok().and_then(|at| self.partitions.get(at));
        let &(id, bytes, owner, flags) = partition
            .ok_or_else(|| format!("partition {} is not in the question", one.partition))?;
        let nodes = self.nodes.len();
        if one.from as usize >= nodes || one.to as usize >= nodes {
            return Err(format!(
                "partition {id}: {} to {}, but there are {nodes} nodes",
                one.from, one.to
            ));
        }
        if one.from != owner {
            return Err(format!("partition {id} is owned by node {owner}, not {}", one.from));
        }
        if one.role > ROLE_COPY {
            return Err(format!("partition {id}: there is no role {}", one.role));
        }
        if !moved.insert(id) {
            return Err(format!("partition {id} moves twice"));
        }
        if one.to == one.from {
            return match rest {
                Rest::Unspecified => {
                    Err(format!("partition {id} stays where it is; leave it out, or set `rest`"))
                }
                Rest::Stays | Rest::Copies | Rest::Balanced => Ok(0),
            };
        }
        if !self.is_active[one.to as usize] {
            return Err(format!("partition {id} cannot move to node {}: it is not active", one.to));
        }
        if flags & PARTITION_PINNED != 0 {
            return Err(format!("partition {id} is pinned"));
        }
        if flags & PARTITION_COPYING != 0 {
            return Err(format!("partition {id} is moving already"));
        }
        Ok(bytes)
    }
}

/// Checks a plan as the answer to a question. If it leaves a [`Rest`] to the built-in policy, a
/// move to the owner itself says that the partition stays.
///
/// # Errors
/// The reason why the whole plan is refused.
pub fn vet_plan(question: &Question, bytes: &[u8]) -> Result<Schedule, Rejected> {
    let plan = Schedule::read(bytes, question.max_moves)?;
    if plan.index != question.index {
        let text = format!(
            "the plan is for index {}, the question for index {}",
            plan.index, question.index
        );
        return Err(Rejected::new("stale", PluginStatus::Conflict, text));
    }
    let rest = Rest::read(bytes)?;
    let mut wrong = Vec::new();
    let mut moved = BTreeSet::new();
    let mut used: Vec<u64> = question.nodes.iter().map(|(used, _)| *used).collect();
    for (number, one) in plan.moves.iter().enumerate() {
        match question.check(one, rest, &mut moved) {
            Ok(bytes) => {
                let at = |node: u32| node as usize;
                used[at(one.from)] = used[at(one.from)].saturating_sub(bytes);
                used[at(one.to)] = used[at(one.to)].saturating_add(bytes);
            }
            Err(text) => wrong.push(format!("move {number}: {text}")),
        }
    }
    // After all moves: a plan may exchange partitions between two full nodes.
    for (node, (used, (before, capacity))) in used.iter().zip(&question.nodes).enumerate() {
        if used > capacity && used > before {
            wrong.push(format!("node {node} would hold {used} bytes of {capacity}"));
        }
    }
    if wrong.is_empty() {
        return Ok(plan);
    }
    let more = wrong.len().saturating_sub(LISTED_MAX);
    wrong.truncate(LISTED_MAX);
    if more > 0 {
        wrong.push(format!("and {more} more"));
    }
    Err(Rejected::new("bad_moves", PluginStatus::Invalid, wrong.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_message::{Move, NodeLoad, Partition, Plan};

    fn question() -> Question {
        let node = |id| NodeLoad {
            id,
            state: NODE_ACTIVE,
            used_bytes: 50,
            capacity_bytes: 100,
            ..NodeLoad::default()
        };
        let partition =
            |id, owner, flags| Partition { id, bytes: 30, ticks_per_s: 1, owner, flags };
        Question::of(&PlanRequest {
            index: 9,
            reason: 1,
            max_moves: 4,
            nodes: vec![node("a"), node("b")],
            partitions: vec![
                partition(3, 0, 0),
                partition(1, 0, PARTITION_PINNED),
                partition(2, 1, 0),
                partition(4, 0, 0),
            ],
        })
    }

    fn vet(index: u64, moves: &[(u64, u32, u32)]) -> Result<Schedule, Rejected> {
        let one = |&(partition, from, to)| Move { partition, from, to, priority: 0 };
        let plan = Plan { index, moves: moves.iter().map(one).collect() };
        vet_plan(&question(), &plan.write())
    }

    #[test]
    fn valid_plan_is_accepted() {
        assert_eq!(vet(9, &[]).unwrap().moves.len(), 0);
        assert_eq!(vet(9, &[(3, 0, 1)]).unwrap().moves.len(), 1);
        let exchange = [(3, 0, 1), (4, 0, 1), (2, 1, 0)];
        assert_eq!(vet(9, &exchange).unwrap().moves.len(), 3, "no node ends above its capacity");
    }

    #[test]
    fn bad_move_rejects_the_whole_plan() {
        for (moves, text) in [
            (&[(3, 0, 1), (3, 0, 1)][..], "move 1: partition 3 moves twice"),
            (&[(3, 0, 2)], "0 to 2, but there are 2 nodes"),
            (&[(3, u32::MAX, 1)], "but there are 2 nodes"),
            (&[(3, 1, 0)], "owned by node 0, not 1"),
            (&[(3, 0, 0)], "stays where it is"),
            (&[(1, 0, 1)], "partition 1 is pinned"),
            (&[(7, 0, 1)], "partition 7 is not in the question"),
            (&[(3, 0, 1), (4, 0, 1)], "node 1 would hold 110 bytes of 100"),
        ] {
            let wrong = vet(9, moves).unwrap_err();
            assert_eq!(wrong.reason, "bad_moves");
            assert!(wrong.text.contains(text), "{wrong}");
        }
    }

    #[test]
    fn partition_may_stay_beside_a_balanced_rest() {
        let vet = |partitions: &[u64]| {
            let stay = |&partition| ScheduledMove { partition, ..ScheduledMove::default() };
            let moves = partitions.iter().map(stay).collect();
            let plan = Schedule { index: 9, moves, ..Schedule::default() };
            vet_plan(&question(), &plan.write_with(Rest::Balanced))
        };
        assert_eq!(vet(&[1, 3]).unwrap().moves.len(), 2, "also a pinned one");
        assert!(vet(&[3, 3]).unwrap_err().text.contains("twice"));
        assert!(vet(&[2]).unwrap_err().text.contains("owned by node 1"));
    }

    #[test]
    fn stale_or_long_plan_is_rejected() {
        assert_eq!(vet(8, &[]).unwrap_err().reason, "stale");
        assert_eq!(vet(9, &[(3, 0, 1); 5]).unwrap_err().reason, "too_many");
    }
}
