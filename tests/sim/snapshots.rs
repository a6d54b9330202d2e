//! The leader of the log leads snapshots to their end, with the controller of a real node. It may
//! be paused, lost or replaced at any step, while its questions and requests are on their way.

use super::disks::Disk;
use super::oracle::{Oracle, Verdict, ensure};
use super::world::{Event, World};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use zepto_cluster::controllers::part::PartReport;
use zepto_cluster::controllers::snapshot::{Answer, Effect, cut_of, next};
use zepto_cluster::topology::jobs::JobId;
use zepto_cluster::topology::snapshots::{Snapshot, SnapshotStep, Stage};
use zepto_cluster::topology::{Applied, Command, Member};
use zepto_cluster::view::View;
use zepto_core::partitions::Partitions;
use zepto_core::{Incarnation, NodeId, PartitionId};
use zepto_snapshot::manifest::{Manifest, Part};

/// Time until the deadline of a snapshot that begins after the faults.
const LAST_WITHIN_MS: u64 = 2_000;
/// Time for a node to tell how far it is, besides that for messages.
const ANSWER_WITHIN_NS: u64 = 1_000_000;
/// Time for a node to do what the leader asks for. A copy may have to wait for its last ticks.
const WORK_WITHIN_NS: u64 = 10_000_000;
/// Time for the log to begin a snapshot.
const BEGIN_WITHIN_NS: u64 = 50_000_000;

/// Something that happens to a snapshot.
#[derive(Clone, Debug)]
pub(super) enum Step {
    /// A leader looks at the running snapshot.
    Look(Leader),
    /// A request reaches a node.
    Request { question: u64, to: NodeId, request: Request, until: u64 },
    /// An answer reaches the leader.
    Answer { question: u64, from: NodeId, reply: Reply },
    /// The leader waits no longer for answers.
    GiveUp(u64),
    /// A node continues to write.
    Write(usize, Incarnation),
    /// A node acts on the entries of the log.
    Follow(usize, Incarnation),
}

/// A request of a leader.
#[derive(Clone, Debug)]
pub(super) enum Request {
    Part { id: JobId },
    Prepare { id: JobId },
    Ends { id: JobId },
    Write { id: JobId, cut: u64, partitions: Partitions },
    Files { id: JobId },
    Seal { id: JobId, round: u64, manifest: Rc<Manifest> },
}

/// The answer of a node.
#[derive(Clone, Debug)]
pub(super) enum Reply {
    Part(Option<PartReport>),
    Ends(Vec<(PartitionId, u64)>),
    Files(Part, BTreeMap<PartitionId, u64>),
}

/// A node that leads the log, or has led it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Leader {
    node: usize,
    incarnation: Incarnation,
    term: u64,
}

/// A leader asks nodes and waits for their answers.
pub(super) struct Question {
    leader: Leader,
    view: Arc<View>,
    snapshot: Snapshot,
    waiting: BTreeSet<NodeId>,
    replies: BTreeMap<NodeId, Reply>,
    then: Then,
}

/// What follows the answers.
#[derive(Clone, Debug)]
enum Then {
    Decide,
    Cut,
    Seal(Vec<NodeId>, u64),
    Commit(u64),
    LookAgain,
}

/// The snapshots of a schedule.
#[derive(Default)]
pub(super) struct Snapshots {
    leader: Option<Leader>,
    questions: BTreeMap<u64, Question>,
    asked: u64,
    /// By base directory.
    pub disks: BTreeMap<usize, Disk>,
    /// Number of snapshots that were begun.
    begun: u64,
    /// The snapshot that an operator begins after the faults, and when.
    last: Option<(String, u64)>,
    /// Snapshots that were made while all partitions had all their copies.
    safe: BTreeSet<String>,
    /// A node that does not return.
    pub lost: Option<usize>,
}

impl Snapshots {
    /// A node does not return. An operator begins another snapshot.
    pub fn lose(&mut self, node: usize) {
        (self.lost, self.last) = (Some(node), None);
    }
}

impl World {
    /// The wall clock, in milliseconds.
    pub(super) fn wall_ms(&self) -> u64 {
        1 + self.now() / 1_000_000
    }

    /// An operator begins a snapshot.
    pub(super) fn begin_snapshot(&mut self, within_ms: u64) -> String {
        self.snapshots.begun += 1;
        let name = format!("s{}", self.snapshots.begun);
        let at_ms = self.wall_ms();
        let directory = String::new();
        let asked_by = "operator".into();
        let deadline_ms = at_ms + within_ms;
        let begun = name.clone();
        let begin = SnapshotStep::Begin { name, directory, asked_by, at_ms, deadline_ms };
        self.propose_step(begin);
        begun
    }

    /// An operator cancels the running snapshot.
    pub(super) fn cancel_snapshot(&mut self) {
        let Some(id) = self.log.snapshots().running().map(|running| running.id) else { return };
        let at_ms = self.wall_ms();
        let why = "cancelled".into();
        self.propose_step(SnapshotStep::Abort { id, at_ms, why });
    }

    fn propose_step(&mut self, step: SnapshotStep) {
        self.propose(Command::Snapshot(Box::new(step)));
    }

    /// Passes a step that the log has accepted to the oracle.
    pub(super) fn note_snapshot(&mut self, command: &Command, applied: &Applied) {
        let (Command::Snapshot(step), Applied::Changed(_)) = (command, applied) else { return };
        let Some(snapshot) = self.log.snapshots().iter().next_back() else { return };
        let sent = self.feeders.iter().map(|feeder| feeder.sent);
        self.exactness.step(snapshot, step, self.durability.acknowledged(), sent);
    }

    /// Checks all snapshots, as the nodes see them that run.
    pub(super) fn check_snapshots(&self) -> Verdict {
        let lost = self.snapshots.lost.filter(|_| !self.plan.shares_folder);
        let disks = |lost: Option<usize>| -> Vec<&Disk> {
            let disks = self.snapshots.disks.iter().filter(|(node, _)| Some(**node) != lost);
            disks.map(|(_, disk)| disk).collect()
        };
        let known = self.log.snapshots();
        for snapshot in known.iter() {
            // Snapshots that were made during the faults may have only one copy of a partition.
            let is_safe = self.snapshots.safe.contains(&snapshot.name);
            let without =
                lost.filter(|_| is_safe || !matches!(snapshot.stage, Stage::Complete { .. }));
            self.exactness.at_end(snapshot, &disks(without), self.plan.bits)?;
        }
        let is_complete = |name: &String| {
            matches!(known.named(name).map(|one| &one.stage), Some(Stage::Complete { .. }))
        };
        let failed = self.snapshots.safe.iter().find(|name| !is_complete(name));
        ensure(Oracle::Liveness, failed.is_none() || self.lost_data, || {
            format!("a snapshot without faults was given up: {failed:?} of {known:?}")
        })
    }

    /// Replaces a leader of the log that does not answer, and sometimes another one.
    pub(super) fn elect(&mut self) {
        let now = self.now();
        let answers = |node: usize, incarnation| {
            let machine = &self.machines[node];
            machine.holds_memory_of(incarnation) && machine.paused_until <= now
        };
        let leader = self.snapshots.leader;
        let is_led = leader.is_some_and(|leader| answers(leader.node, leader.incarnation));
        if is_led && (self.healed || !self.rng.chance(50_000)) {
            return;
        }
        let all = 0..self.machines.len();
        let able: Vec<usize> =
            all.filter(|node| answers(*node, self.machines[*node].incarnation)).collect();
        if !able.is_empty() {
            let node = *self.rng.pick(&able);
            let term = leader.map_or(1, |leader| leader.term + 1);
            let leader = Leader { node, incarnation: self.machines[node].incarnation, term };
            self.snapshots.leader = Some(leader);
            self.after(1, Event::Snapshot(Step::Look(leader)));
        }
    }

    /// Handles a step of a snapshot.
    pub(super) fn step_snapshot(&mut self, step: Step) {
        match step {
            Step::Look(leader) => self.look(leader),
            Step::Request { question, to, request, until } => {
                self.receive_request(question, to, request, until);
            }
            Step::Answer { question, from, reply } => self.receive_answer(question, from, reply),
            Step::GiveUp(question) => self.conclude(question),
            Step::Write(node, incarnation) => self.go_on_writing(node, incarnation),
            Step::Follow(node, incarnation) => self.follow(node, incarnation),
        }
    }

    /// If a leader runs, returns until when it is paused.
    fn leads(&self, leader: Leader) -> Option<u64> {
        let machine = &self.machines[leader.node];
        machine.holds_memory_of(leader.incarnation).then_some(machine.paused_until)
    }

    fn look(&mut self, leader: Leader) {
        let Some(paused_until) = self.leads(leader) else { return };
        if paused_until > self.now() {
            return self.at(paused_until, Event::Snapshot(Step::Look(leader)));
        }
        if self.snapshots.leader != Some(leader) {
            return;
        }
        let view = self.machines[leader.node].view.load_full();
        let known = Arc::clone(self.log.snapshots_at(view.index()));
        let Some(snapshot) = known.running().cloned() else {
            let pause = self.rng.within(100_000, 1_000_000) + self.lull();
            return self.after(pause, Event::Snapshot(Step::Look(leader)));
        };
        let request = Request::Part { id: snapshot.id };
        self.ask_all(leader, &view, snapshot, request, Then::Decide);
    }

    fn ask_all(
        &mut self,
        leader: Leader,
        view: &Arc<View>,
        snapshot: Snapshot,
        request: Request,
        then: Then,
    ) {
        let members = view.placement().members.iter().filter(|member| member.takes_part());
        let requests = members.map(|member: &Member| (member.id, request.clone())).collect();
        self.ask_nodes(leader, view, snapshot, requests, then);
    }

    fn ask_nodes(
        &mut self,
        leader: Leader,
        view: &Arc<View>,
        snapshot: Snapshot,
        requests: Vec<(NodeId, Request)>,
        then: Then,
    ) {
        self.snapshots.asked += 1;
        let question = self.snapshots.asked;
        let is_work = requests
            .iter()
            .any(|(_, request)| !matches!(request, Request::Part { .. } | Request::Files { .. }));
        let within = if is_work { WORK_WITHIN_NS } else { ANSWER_WITHIN_NS };
        let until = self.now() + 4 * self.plan.message_ns_max + within;
        let waiting = requests.iter().map(|(node, _)| *node).collect();
        for (to, request) in requests {
            if self.healed || !self.rng.chance(self.plan.loss_ppm) {
                let delay = self.delay();
                let step = Step::Request { question, to, request, until };
                self.after(delay, Event::Snapshot(step));
            }
        }
        let view = Arc::clone(view);
        let replies = BTreeMap::new();
        let asked = Question { leader, view, snapshot, waiting, replies, then };
        self.snapshots.questions.insert(question, asked);
        self.at(until, Event::Snapshot(Step::GiveUp(question)));
    }

    /// Sends the answer of a node to the leader.
    pub(super) fn reply(&mut self, question: u64, from: NodeId, reply: Reply) {
        if self.healed || !self.rng.chance(self.plan.loss_ppm) {
            let delay = self.delay();
            self.after(delay, Event::Snapshot(Step::Answer { question, from, reply }));
        }
    }

    fn receive_answer(&mut self, question: u64, from: NodeId, reply: Reply) {
        let Some(asked) = self.snapshots.questions.get_mut(&question) else { return };
        asked.waiting.remove(&from);
        asked.replies.insert(from, reply);
        if asked.waiting.is_empty() {
            self.conclude(question);
        }
    }

    /// The leader has its answers, or waits no longer for the rest.
    fn conclude(&mut self, question: u64) {
        let Some(asked) = self.snapshots.questions.get(&question) else { return };
        let leader = asked.leader;
        match self.leads(leader) {
            None => drop(self.snapshots.questions.remove(&question)),
            Some(until) if until > self.now() => {
                self.at(until, Event::Snapshot(Step::GiveUp(question)));
            }
            Some(_) => {
                if let Some(asked) = self.snapshots.questions.remove(&question) {
                    self.act(asked);
                }
            }
        }
    }

    fn act(&mut self, asked: Question) {
        let Question { leader, view, snapshot, replies, then, .. } = asked;
        let id = snapshot.id;
        let at_ms = self.wall_ms();
        match then {
            Then::Decide => return self.decide(leader, &view, snapshot, replies),
            Then::LookAgain => {}
            Then::Cut => {
                let told = replies.into_values().flat_map(|reply| match reply {
                    Reply::Ends(ends) => ends,
                    _ => Vec::new(),
                });
                if let Some(ends) = cut_of(view.placement().assignments.len(), told) {
                    self.propose_step(SnapshotStep::Cut { id, at_ms, is_long: false, ends });
                }
            }
            Then::Seal(nodes, wanted) => {
                if let Some(manifest) = gather(&snapshot, &view, replies, wanted) {
                    let manifest = Rc::new(manifest);
                    let request = Request::Seal { id, round: wanted, manifest };
                    let requests = nodes.into_iter().map(|node| (node, request.clone())).collect();
                    return self.ask_nodes(leader, &view, snapshot, requests, Then::LookAgain);
                }
            }
            Then::Commit(wanted) => {
                if let Some(manifest) = gather(&snapshot, &view, replies, wanted) {
                    let ticks = manifest.ticks;
                    let bytes = manifest.bytes();
                    self.propose_step(SnapshotStep::Commit { id, at_ms, ticks, bytes });
                }
            }
        }
        let pause = self.rng.within(50_000, 500_000);
        self.after(pause, Event::Snapshot(Step::Look(leader)));
    }

    /// Passes the answers to the controller, and begins the effects that it returns.
    fn decide(
        &mut self,
        leader: Leader,
        view: &Arc<View>,
        snapshot: Snapshot,
        replies: BTreeMap<NodeId, Reply>,
    ) {
        let id = snapshot.id;
        let now_ms = self.wall_ms();
        let members = view.placement().members.iter().filter(|member| member.takes_part());
        let answer = |member: &Member| match replies.get(&member.id) {
            Some(Reply::Part(Some(part))) => (member.id, Answer::Part(part.clone())),
            Some(Reply::Part(None)) => (member.id, Answer::Absent),
            _ => (member.id, Answer::Silent),
        };
        let effects = next(view.placement(), &snapshot, &members.map(answer).collect(), now_ms);
        self.network.trace.note(|| format!("{:>12} {leader:?}: {effects:?}", self.now()));
        let mut requests = Vec::new();
        let mut to_seal = Vec::new();
        for effect in effects {
            match effect {
                Effect::Prepare(node) => requests.push((node, Request::Prepare { id })),
                Effect::Cut => {
                    return self.ask_all(leader, view, snapshot, Request::Ends { id }, Then::Cut);
                }
                Effect::Write(node, partitions) => {
                    let Stage::Writing(cut) = &snapshot.stage else { continue };
                    requests.push((node, Request::Write { id, cut: cut.index, partitions }));
                }
                Effect::Seal(node, round) => to_seal.push((node, round)),
                Effect::Commit(round) => {
                    let then = Then::Commit(round);
                    return self.ask_all(leader, view, snapshot, Request::Files { id }, then);
                }
                Effect::Abort(why) => {
                    self.propose_step(SnapshotStep::Abort { id, at_ms: now_ms, why });
                }
            }
        }
        if let Some((_, round)) = to_seal.first().copied() {
            let then = Then::Seal(to_seal.into_iter().map(|(node, _)| node).collect(), round);
            return self.ask_all(leader, view, snapshot, Request::Files { id }, then);
        }
        self.ask_nodes(leader, view, snapshot, requests, Then::LookAgain);
    }

    /// After the faults, begins one more snapshot. Returns whether all have ended, on every node.
    pub(super) fn has_ended_snapshots(&mut self) -> bool {
        if !self.plan.has_snapshots {
            return true;
        }
        let known = Arc::clone(self.log.snapshots());
        let now = self.now();
        if known.running().is_some() {
            return false;
        }
        let last = self.snapshots.last.as_ref();
        if last.is_none_or(|(name, _)| known.named(name).is_none()) {
            // Each partition shall have all its copies. Another snapshot may be in the way.
            let copies = usize::from(self.log.placement().copies);
            let is_whole = self.log.assignments().all(|(_, a)| a.in_sync().count() >= copies);
            if is_whole && last.is_none_or(|(_, at)| at + BEGIN_WITHIN_NS < now) {
                self.snapshots.last = Some((self.begin_snapshot(LAST_WITHIN_MS), now));
            }
            return false;
        }
        let is_over = self.have_followed();
        if let (true, Some((name, _))) = (is_over, &self.snapshots.last) {
            self.snapshots.safe.insert(name.clone());
        }
        is_over
    }
}

/// The manifest of what the nodes have told about their files, if it is that of a round.
fn gather(
    snapshot: &Snapshot,
    view: &View,
    replies: BTreeMap<NodeId, Reply>,
    round: u64,
) -> Option<Manifest> {
    let told = replies.into_iter().filter_map(|(node, reply)| match reply {
        Reply::Files(part, ticks) => Some((node, (part, ticks))),
        _ => None,
    });
    Manifest::of(snapshot.header()?, 1, view.partitions() as u32, told.collect(), round)
}
