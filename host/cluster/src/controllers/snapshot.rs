//! Leads a snapshot to its end. Runs at the leader of the log.
//!
//! It remembers nothing: what to do next follows from the log and from what the nodes tell about
//! their parts. So any leader goes on where the last one was. The nodes prepare, the log fixes the
//! cut, they write, they *seal* (everything is on disk, with the manifest), and the log makes the
//! snapshot complete.
//!
//! Nodes may have folders of their own, or share one. Each folder gets each partition once, from a
//! replica if there is one. If a node dies, others write what is missing. If a node cannot write,
//! the snapshot is given up.

use super::part::{PartReport, PartStage};
use crate::topology::snapshots::{RETURNING, Snapshot, Stage};
use crate::topology::{Member, Placement};
use std::collections::{BTreeMap, BTreeSet};
use zepto_abi::{NodeId, PartitionId};
use zepto_core::partitions::Partitions;
pub use zepto_core::snapshots::{Written, round};

/// The answer of a node to the question for its part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The node did not answer.
    Silent,
    /// The node does not take part yet.
    Absent,
    /// The node's report on its part.
    Part(PartReport),
}

/// What the leader has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Tell a node to prepare.
    Prepare(NodeId),
    /// Ask the owners how far their partitions are, and propose the cut.
    Cut,
    /// Tell a node to write these partitions.
    Write(NodeId, Partitions),
    /// Send a node the manifest of a round.
    Seal(NodeId, u64),
    /// Propose to make the snapshot complete, with the manifest of a round.
    Commit(u64),
    /// Propose to give the snapshot up, for this reason.
    Abort(String),
}

/// The ends of a cut, from what owners have told. `None` while an owner is missing.
pub fn cut_of(
    partitions: usize,
    told: impl IntoIterator<Item = (PartitionId, u64)>,
) -> Option<Vec<u64>> {
    let mut ends = vec![0; partitions];
    for (partition, end) in told {
        if let Some(known) = ends.get_mut(partition.0 as usize) {
            *known = end.max(*known);
        }
    }
    (!ends.contains(&0)).then_some(ends)
}

/// The running members that hold a copy of any partition.
fn holders(placement: &Placement) -> BTreeSet<NodeId> {
    let all = placement.assignments.iter().flat_map(|assignment| assignment.in_sync());
    let mut holders: BTreeSet<NodeId> = all.collect();
    holders.retain(|node| placement.member(*node).is_some_and(Member::takes_part));
    holders
}

/// What to do next for a running snapshot. `answers` has what members have told just now.
pub fn next(
    placement: &Placement,
    snapshot: &Snapshot,
    answers: &BTreeMap<NodeId, Answer>,
    now_ms: u64,
) -> Vec<Effect> {
    if now_ms >= snapshot.deadline_ms {
        let seconds = snapshot.deadline_ms.saturating_sub(snapshot.begun_ms) / 1000;
        return vec![Effect::Abort(format!("it was not complete after {seconds} s"))];
    }
    let is_running = |node: &NodeId| placement.member(*node).is_some_and(Member::takes_part);
    let mut parts: BTreeMap<NodeId, &PartReport> = BTreeMap::new();
    for (node, answer) in answers.iter().filter(|(node, _)| is_running(node)) {
        match answer {
            Answer::Part(PartReport { stage: PartStage::Failed(why), .. }) => {
                let name = placement.member(*node).map_or("", |member| &member.name);
                return vec![Effect::Abort(format!("node {name}: {why}"))];
            }
            Answer::Part(part) => drop(parts.insert(*node, part)),
            Answer::Silent | Answer::Absent => {}
        }
    }
    let offline = placement.offline().count();
    if offline > 0 {
        return vec![Effect::Abort(format!("{offline} partitions are offline"))];
    }
    if let Some(partition) =
        placement.assignments.iter().position(|a| a.base_epoch.0 > snapshot.id.0)
    {
        return vec![Effect::Abort(format!("partition {partition} has lost its ticks"))];
    }
    if placement.auto_restores.closed().next().is_some() {
        return vec![Effect::Abort(RETURNING.into())];
    }
    let holders = holders(placement);
    let is_absent = |node: &&NodeId| answers.get(*node) == Some(&Answer::Absent);
    let absent: Vec<Effect> =
        holders.iter().filter(is_absent).map(|node| Effect::Prepare(*node)).collect();
    if !absent.is_empty() {
        return absent;
    }
    if !holders.iter().all(|node| parts.contains_key(node)) {
        // The log will tell whether a silent node is dead.
        return Vec::new();
    }
    match &snapshot.stage {
        Stage::Preparing => vec![Effect::Cut],
        Stage::Writing(_) => write(placement, &parts),
        Stage::Complete { .. } | Stage::Aborted { .. } => Vec::new(),
    }
}

/// What to do once the cut is fixed.
fn write(placement: &Placement, parts: &BTreeMap<NodeId, &PartReport>) -> Vec<Effect> {
    // Shortcut for the usual case, in which all nodes are writing: the search for missing
    // partitions takes milliseconds.
    if parts.values().all(|part| part.stage == PartStage::Writing) {
        return Vec::new();
    }
    let mut missing: BTreeMap<NodeId, Vec<PartitionId>> = BTreeMap::new();
    let mut is_missing = false;
    for (partition, assignment) in (0u32..).map(PartitionId).zip(&placement.assignments) {
        let mut written = BTreeSet::new();
        for part in parts.values().filter(|part| part.partitions.contains(partition)) {
            if !written.insert(part.folder.as_str()) {
                let why = format!("two nodes have written partition {partition} to one folder");
                return vec![Effect::Abort(why)];
            }
        }
        // The owner is the first holder, and writes only where no replica can.
        let holders: Vec<NodeId> = assignment.in_sync().collect();
        let folder = |node: &NodeId| parts.get(node).map(|part| part.folder.as_str());
        let folders: BTreeSet<&str> = holders.iter().filter_map(folder).collect();
        if written.len() >= folders.len() {
            continue;
        }
        is_missing = true;
        for wanted in folders.difference(&written) {
            let is_free = |node: &&NodeId| {
                let part = parts.get(*node);
                part.is_some_and(|part| part.folder == *wanted && part.stage != PartStage::Writing)
            };
            let load = |node: &&NodeId| missing.get(*node).map_or(0, Vec::len);
            let replicas = holders[1..].iter().filter(is_free).min_by_key(load);
            if let Some(node) = replicas.or_else(|| holders[..1].iter().find(is_free)) {
                missing.entry(*node).or_default().push(partition);
            }
        }
    }
    if is_missing {
        let write = |(node, partitions): (NodeId, Vec<PartitionId>)| {
            Effect::Write(node, partitions.into_iter().collect())
        };
        return missing.into_iter().map(write).collect();
    }
    if parts.values().any(|part| part.stage == PartStage::Writing) {
        return Vec::new();
    }
    let written = parts.iter().map(|(node, part)| part.written(*node));
    let round = round(written);
    let lacks_manifest = |(_, part): &(&NodeId, &&PartReport)| {
        !part.partitions.is_empty() && part.stage != PartStage::Sealed(round)
    };
    let unsealed: Vec<Effect> =
        parts.iter().filter(lacks_manifest).map(|(node, _)| Effect::Seal(*node, round)).collect();
    if unsealed.is_empty() { vec![Effect::Commit(round)] } else { unsealed }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::jobs::JobId;
    use crate::topology::snapshots::SnapshotStep;
    use crate::topology::{Applied, AssignmentChange, ChangeKind, Command, Topology};
    use zepto_abi::Incarnation;
    use zepto_core::version::Version;

    const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
    const INCARNATION: Incarnation = Incarnation(1);

    /// Three nodes with two copies of each partition, a log, and the folders.
    struct World {
        topology: Topology,
        id: JobId,
        is_shared: bool,
        parts: BTreeMap<NodeId, PartReport>,
        /// By folder: the partitions that its last manifest lists, and that have files there.
        sealed: BTreeMap<String, Partitions>,
        now_ms: u64,
    }

    /// A node dies before or after an effect, or its answer is lost.
    #[derive(Clone, Copy, Debug)]
    enum Fault {
        Before(NodeId),
        After(NodeId),
        Full(NodeId),
    }

    impl World {
        fn new(is_shared: bool) -> Self {
            let topology = Topology::empty();
            let parts = BTreeMap::new();
            let sealed = BTreeMap::new();
            let mut world = Self { topology, id: JobId(0), is_shared, parts, sealed, now_ms: 1 };
            world.apply(Command::Bootstrap { cluster: 7, bits: 4, copies: 2 });
            world.apply(Command::Upgrade { version: Version::NEWEST });
            for (name, node) in ["a", "b", "c"].into_iter().zip(NODES) {
                let incarnation = INCARNATION;
                let shards = 1;
                let weight = 100;
                let name = name.into();
                let address = "h:1".into();
                let zone = String::new();
                let join = Command::Join { name, incarnation, address, shards, weight, zone };
                world.apply(join);
                world.apply(Command::Activate { node, incarnation });
            }
            world.admit();
            let name = "n".into();
            let directory = String::new();
            let asked_by = String::new();
            let begin =
                SnapshotStep::Begin { name, directory, asked_by, at_ms: 0, deadline_ms: 1_000 };
            world.apply(Command::Snapshot(Box::new(begin)));
            world.id = JobId(world.topology.placement.index);
            world
        }

        fn apply(&mut self, command: Command) {
            let index = self.topology.placement.index + 1;
            let applied = self.topology.apply(index, 1, &command);
            assert!(matches!(applied, Applied::Changed(_)), "{command:?}: {applied:?}");
        }

        /// Completes all copies, and gives partitions to other owners.
        fn admit(&mut self) {
            for node in NODES {
                for what in [ChangeKind::Admit, ChangeKind::Switch] {
                    let placement = &self.topology.placement;
                    let change = |partition| {
                        let assignment = placement.assignment(partition)?;
                        let to = match what(node) {
                            ChangeKind::Admit(_) => assignment.filling().next()?,
                            _ => assignment.replicas().next().filter(|_| partition.0 % 3 != 0)?,
                        };
                        Some(AssignmentChange {
                            partition,
                            epoch: assignment.epoch,
                            what: what(to),
                        })
                    };
                    let changes: Vec<_> = placement.owned_by(node).filter_map(change).collect();
                    if !changes.is_empty() {
                        self.apply(Command::Change { node, incarnation: INCARNATION, changes });
                    }
                }
            }
        }

        fn is_alive(&self, node: NodeId) -> bool {
            self.topology.placement.member(node).is_some_and(Member::takes_part)
        }

        fn kill(&mut self, node: NodeId) {
            if self.is_alive(node) {
                self.apply(Command::DeclareDead { node, incarnation: INCARNATION });
                self.parts.remove(&node);
                self.admit();
            }
        }

        fn snapshot(&self) -> &Snapshot {
            self.topology.snapshots.get(self.id).unwrap()
        }

        fn effects(&self) -> Vec<Effect> {
            let answer = |node: &NodeId| match self.parts.get(node) {
                Some(part) => (*node, Answer::Part(part.clone())),
                None => (*node, Answer::Absent),
            };
            let answers = NODES.iter().map(answer).collect();
            next(&self.topology.placement, self.snapshot(), &answers, self.now_ms)
        }

        fn perform(&mut self, effect: &Effect) {
            let id = self.id;
            let at_ms = self.now_ms;
            let step = |step| Command::Snapshot(Box::new(step));
            match effect {
                Effect::Prepare(node) => {
                    let folder = if self.is_shared { "s".into() } else { node.to_string() };
                    self.parts.insert(*node, PartReport::new(folder));
                }
                Effect::Cut => {
                    let ends = vec![9; self.topology.placement.assignments.len()];
                    self.apply(step(SnapshotStep::Cut { id, at_ms, is_long: false, ends }));
                }
                Effect::Write(node, partitions) => {
                    let placement = &self.topology.placement;
                    let holds = |p: &PartitionId| placement.assignment(*p).unwrap().holds(*node);
                    assert!(partitions.iter().all(|partition| holds(&partition)));
                    let part = self.parts.get_mut(node).unwrap();
                    part.partitions = part.partitions.iter().chain(partitions.iter()).collect();
                    part.stage = PartStage::Written;
                    part.files += 1;
                }
                Effect::Seal(node, round) => {
                    let folder = self.parts[node].folder.clone();
                    let same = self.parts.values().filter(|part| part.folder == folder);
                    let partitions = same.flat_map(|part| part.partitions.iter()).collect();
                    self.sealed.insert(folder, partitions);
                    self.parts.get_mut(node).unwrap().stage = PartStage::Sealed(*round);
                }
                Effect::Commit(_) => {
                    self.apply(step(SnapshotStep::Commit { id, at_ms, ticks: 0, bytes: 0 }))
                }
                Effect::Abort(why) => {
                    self.apply(step(SnapshotStep::Abort { id, at_ms, why: why.clone() }))
                }
            }
        }

        /// Runs to the end with a fault at one of the effects. Returns the number of effects.
        fn run(&mut self, fault: Option<(usize, Fault)>) -> usize {
            let mut count = 0;
            while self.snapshot().is_running() {
                self.now_ms += 1;
                // Each effect may come from another leader, which sees only what is there.
                let Some(effect) = self.effects().into_iter().next() else { continue };
                let due = fault.filter(|(at, _)| *at == count).map(|(_, fault)| fault);
                count += 1;
                match due {
                    Some(Fault::Before(node)) => self.kill(node),
                    Some(Fault::Full(node)) => {
                        if let Some(part) = self.parts.get_mut(&node) {
                            part.stage = PartStage::Failed("no space left".into());
                        }
                    }
                    _ => {
                        self.perform(&effect);
                        if let Some(Fault::After(node)) = due {
                            self.kill(node);
                        }
                    }
                }
            }
            count
        }
    }

    #[test]
    fn snapshot_survives_every_death() {
        for is_shared in [false, true] {
            let effects = World::new(is_shared).run(None);
            for at in 0..effects {
                for node in NODES {
                    for fault in [Fault::Before(node), Fault::After(node)] {
                        let mut world = World::new(is_shared);
                        world.run(Some((at, fault)));
                        let case = format!("{fault:?} at effect {at}, shared {is_shared}");
                        assert!(matches!(world.snapshot().stage, Stage::Complete { .. }), "{case}");
                        // What living nodes see is enough.
                        let is_seen = |folder: &&String| {
                            is_shared
                                || NODES
                                    .iter()
                                    .any(|n| world.is_alive(*n) && n.to_string() == **folder)
                        };
                        let seen = world.sealed.iter().filter(|(folder, _)| is_seen(folder));
                        let all: Partitions = seen.flat_map(|(_, parts)| parts.iter()).collect();
                        assert_eq!(all, Partitions::all(16), "{case}");
                    }
                }
            }
        }
    }

    #[test]
    fn node_that_cannot_write_ends_the_snapshot() {
        let mut world = World::new(false);
        world.run(Some((5, Fault::Full(NodeId(2)))));
        let Stage::Aborted { why, .. } = &world.snapshot().stage else { panic!() };
        assert_eq!(why, "node b: no space left");
    }

    #[test]
    fn shared_folder_has_each_partition_once() {
        for (is_shared, copies) in [(true, 1), (false, 2)] {
            let mut world = World::new(is_shared);
            world.run(None);
            let written: usize = world.parts.values().map(|part| part.partitions.len()).sum();
            assert_eq!(written, 16 * copies);
            let owners = world.parts.iter().flat_map(|(node, part)| {
                let placement = &world.topology.placement;
                let own =
                    move |p: &PartitionId| placement.assignment(*p).unwrap().owner() == Some(*node);
                part.partitions.iter().filter(own)
            });
            assert_eq!(
                owners.count(),
                if is_shared { 0 } else { 16 },
                "replicas write if they can"
            );
        }
    }

    /// Two leaders in turn may choose different nodes, before the first one has answered.
    #[test]
    fn partition_written_twice_ends_the_snapshot() {
        let mut world = World::new(true);
        while !matches!(world.snapshot().stage, Stage::Writing(_)) {
            world.perform(&world.effects()[0]);
        }
        for node in &NODES[..2] {
            world.parts.get_mut(node).unwrap().partitions = Partitions::all(1);
        }
        let why = "two nodes have written partition 0 to one folder".to_owned();
        assert_eq!(world.effects(), [Effect::Abort(why)]);
    }

    #[test]
    fn snapshot_ends_at_its_deadline() {
        let mut world = World::new(false);
        world.perform(&Effect::Prepare(NodeId(1)));
        let silent = NODES.map(|node| (node, Answer::Silent)).into();
        let at = |now_ms| next(&world.topology.placement, world.snapshot(), &silent, now_ms);
        assert_eq!(at(999), []);
        assert_eq!(at(1_000), [Effect::Abort("it was not complete after 1 s".into())]);
    }
}
