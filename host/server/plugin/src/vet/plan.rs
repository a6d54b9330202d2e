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
    nodes: Vec<AskedNode>,
    /// In ascending order of ids.
    partitions: Vec<AskedPartition>,
}

/// A node as the question describes it.
#[derive(Clone, Debug)]
struct AskedNode {
    used_bytes: u64,
    capacity_bytes: u64,
    /// Whether the node takes partitions.
    is_active: bool,
}

/// A partition as the question describes it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct AskedPartition {
    id: u64,
    bytes: u64,
    owner: u32,
    flags: u32,
}

/// Why the move of the partition `id` is invalid.
#[derive(Debug, thiserror::Error)]
enum BadMove {
    #[error("partition {id} is not in the question")]
    UnknownPartition { id: u64 },
    #[error("partition {id}: {from} to {to}, but there are {nodes} nodes")]
    UnknownNode { id: u64, from: u32, to: u32, nodes: usize },
    #[error("partition {id} is owned by node {owner}, not {from}")]
    WrongOwner { id: u64, owner: u32, from: u32 },
    #[error("partition {id}: there is no role {role}")]
    UnknownRole { id: u64, role: u32 },
    #[error("partition {id} moves twice")]
    Repeated { id: u64 },
    #[error("partition {id} stays where it is; leave it out, or set `rest`")]
    Stays { id: u64 },
    #[error("partition {id} cannot move to node {to}: it is not active")]
    InactiveNode { id: u64, to: u32 },
    #[error("partition {id} is pinned")]
    Pinned { id: u64 },
    #[error("partition {id} is moving already")]
    AlreadyMoving { id: u64 },
}

impl Question {
    /// The part of a request that the answer is checked against.
    pub fn of(request: &PlanRequest<'_>) -> Self {
        let partition = |p: &zepto_message::Partition| AskedPartition {
            id: p.id,
            bytes: p.bytes,
            owner: p.owner,
            flags: p.flags,
        };
        let mut partitions: Vec<_> = request.partitions.iter().map(partition).collect();
        partitions.sort_unstable();
        let nodes = request.nodes.iter().map(|node| AskedNode {
            used_bytes: node.used_bytes,
            capacity_bytes: node.capacity_bytes,
            is_active: node.state == NODE_ACTIVE,
        });
        Self {
            index: request.index,
            max_moves: request.max_moves,
            nodes: nodes.collect(),
            partitions,
        }
    }

    /// The bytes that a valid move takes from one node to another.
    fn check(
        &self,
        one: &ScheduledMove,
        rest: Rest,
        moved: &mut BTreeSet<u64>,
    ) -> Result<u64, BadMove> {
        let found = self.partitions.binary_search_by_key(&one.partition, |it| it.id);
        let partition = found.ok().and_then(|at| self.partitions.get(at));
        let &AskedPartition { id, bytes, owner, flags } =
            partition.ok_or(BadMove::UnknownPartition { id: one.partition })?;
        let nodes = self.nodes.len();
        if one.from as usize >= nodes || one.to as usize >= nodes {
            return Err(BadMove::UnknownNode { id, from: one.from, to: one.to, nodes });
        }
        if one.from != owner {
            return Err(BadMove::WrongOwner { id, owner, from: one.from });
        }
        if one.role > ROLE_COPY {
            return Err(BadMove::UnknownRole { id, role: one.role });
        }
        if !moved.insert(id) {
            return Err(BadMove::Repeated { id });
        }
        if one.to == one.from {
            return match rest {
                Rest::Unspecified => Err(BadMove::Stays { id }),
                Rest::Stays | Rest::Copies | Rest::Balanced => Ok(0),
            };
        }
        if !self.nodes[one.to as usize].is_active {
            return Err(BadMove::InactiveNode { id, to: one.to });
        }
        if flags & PARTITION_PINNED != 0 {
            return Err(BadMove::Pinned { id });
        }
        if flags & PARTITION_COPYING != 0 {
            return Err(BadMove::AlreadyMoving { id });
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
    let mut used: Vec<u64> = question.nodes.iter().map(|node| node.used_bytes).collect();
    for (number, one) in plan.moves.iter().enumerate() {
        match question.check(one, rest, &mut moved) {
            Ok(bytes) => {
                let at = |node: u32| node as usize;
                used[at(one.from)] = used[at(one.from)].saturating_sub(bytes);
                used[at(one.to)] = used[at(one.to)].saturating_add(bytes);
            }
            Err(error) => wrong.push(format!("move {number}: {error}")),
        }
    }
    // Capacity counts only after all moves: a plan may exchange partitions between full nodes.
    for (node, (&used, before)) in used.iter().zip(&question.nodes).enumerate() {
        let capacity = before.capacity_bytes;
        if used > capacity && used > before.used_bytes {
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
