//! Jobs: what moves between members, why, how far it is, and what went wrong.
//!
//! A job lists its moves. The owners of the partitions carry them out ([`crate::balance`]), and the
//! log advances them ([`advance`]): a move is pending, has begun, is done, or has failed. It is
//! tried [`MOVE_ATTEMPTS`] times. The session of an attempt is the epoch that the partition got
//! when the attempt began, so that messages of earlier attempts are refused like all others of an
//! old epoch.
//!
//! Members that leave and copies that are missing have jobs without a list: their owners decide by
//! themselves, because nothing may hold them up.

mod advance;
mod requester;
mod words;

pub use requester::Requester;

use super::{AssignmentChange, ChangeKind, Member, MemberState, Placement};
use core::fmt;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use zepto_abi::{Epoch, Incarnation, NodeId, PartitionId};
use zepto_core::limits::{JOB_MOVES_MAX, JOB_TEXT_BYTES_MAX, JOBS_KEPT_MAX};

/// Identifies a job: the index of the entry that began it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct JobId(pub u64);

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// What a job is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// Gives every member its share. The leader of the log plans it.
    Balance,
    /// Carries out a plan of an operator.
    Plan,
    /// Returns partitions to the members that owned them before this job.
    Undo(JobId),
    /// Moves everything away from a member that leaves.
    Leave(NodeId),
    /// Makes copies that are missing.
    Refill,
}

/// Why the members' shares may have changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Trigger {
    /// An operator asked, or the cluster has just learned to keep jobs.
    #[default]
    Asked,
    /// A member joined or came back.
    Joined(NodeId),
    /// A member is leaving.
    Leaving(NodeId),
    /// A member is dead or has left.
    Gone(NodeId),
    /// An operator changed weights, zones or pins.
    Rules,
    /// Nothing has changed, and the strategy was asked again. Since
    /// [`PLUGINS`](crate::replay::EarlierVersions::PLUGINS).
    Again,
    /// The room on the disk of a member has changed. Since
    /// [`CHECKS`](crate::replay::EarlierVersions::CHECKS).
    Room,
}

/// What a move gives to its member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// The member becomes the owner.
    Owner,
    /// The member gets a copy.
    Copy,
}

/// A move in a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedMove {
    /// The partition.
    pub partition: PartitionId,
    /// Its owner when the move was planned.
    pub from: NodeId,
    /// The member that gets it.
    pub to: NodeId,
    /// What the member gets.
    pub role: Role,
    /// Moves with a higher priority go first.
    pub priority: u32,
    /// Moves of the same group change owners together, or not at all. Zero: no group.
    pub group: u32,
    /// The move begins at this time or later: milliseconds since 1970, UTC.
    pub not_before_ms: u64,
}

impl PlannedMove {
    /// A move that may begin at once.
    pub fn new(partition: PartitionId, from: NodeId, to: NodeId, role: Role) -> Self {
        Self { partition, from, to, role, priority: 0, group: 0, not_before_ms: 0 }
    }

    /// Whether the move only says that the partition stays where it is.
    pub fn stays(&self) -> bool {
        self.from == self.to
    }

    /// The change that begins the move, if it can begin.
    pub(crate) fn begin(&self, placement: &Placement) -> Option<AssignmentChange> {
        let Self { partition, to, role, .. } = *self;
        let assignment = placement.assignment(partition)?;
        let has = assignment.holds(to) || assignment.is_filling(to);
        let has_room = assignment.count() <= usize::from(placement.copies);
        let (fits, what) = match role {
            Role::Owner => (assignment.target == NodeId(0), ChangeKind::Move(to)),
            Role::Copy => (!has, ChangeKind::Fill(to)),
        };
        let epoch = assignment.epoch;
        (fits && (has || has_room)).then_some(AssignmentChange { partition, epoch, what })
    }
}

/// Why an attempt to move a partition ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Obstacle {
    /// The receiving member has no room in its memory or on its disk.
    #[error("the new node has no room")]
    NoRoom,
    /// New ticks arrive faster than the earlier ones are copied.
    #[error("ticks arrive faster than they are copied")]
    TooSlow,
    /// The copy was not the same as the owner's.
    #[error("the copy differed from the owner's")]
    Differs,
    /// The receiving member left, died or restarted.
    #[error("the new node is gone")]
    Gone,
    /// Another move of the same group has failed.
    #[error("another move of its group has failed")]
    Group,
}

/// A move of a job that is not done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    /// The move.
    pub planned: PlannedMove,
    /// The epoch at which the current attempt began; zero while none has.
    pub session: Epoch,
    /// Attempts that have failed.
    pub failures: u8,
    /// Why the last attempt failed.
    pub obstacle: Option<Obstacle>,
}

/// A move that is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Done {
    /// The partition.
    pub partition: PartitionId,
    /// Its owner before.
    pub from: NodeId,
    /// The member that got it.
    pub to: NodeId,
    /// What the member got.
    pub role: Role,
}

/// How a job ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ending {
    /// All moves were carried out, or have failed for good.
    Done,
    /// An operator cancelled it.
    Cancelled,
}

/// The end of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// When: milliseconds since 1970, UTC.
    pub at_ms: u64,
    /// How.
    pub how: Ending,
}

/// A job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    /// Its id.
    pub id: JobId,
    /// What it is for.
    pub purpose: Purpose,
    /// Index of the last change of the shares that the job takes into account.
    pub changed: u64,
    /// The cause of the change at `changed`.
    pub trigger: Trigger,
    /// Who asked for it.
    pub asked_by: Requester,
    /// The reason that was given for it, or empty.
    pub why: String,
    /// When it began: milliseconds since 1970, UTC; zero if that is not known yet.
    pub begun_ms: u64,
    /// Partitions to take care of at the beginning, for a job without a list of moves; or all moves
    /// of a cancelled job.
    pub partitions: u32,
    /// Moves that an owner may carry out at a time; zero for the default.
    pub parallel: u16,
    /// The moves that are pending or have begun.
    pub open: BTreeMap<PartitionId, Move>,
    /// The moves that have failed for good.
    pub failed: BTreeMap<PartitionId, Move>,
    /// The moves that are done, as long as the job can be undone.
    pub done: Vec<Done>,
    /// Number of moves that are done.
    pub done_count: u32,
    /// Its end, once it has ended.
    pub end: Option<End>,
}

/// How far a job is, in moves or partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The size of the whole job.
    pub total: usize,
    /// Done.
    pub done: usize,
    /// Failed for good.
    pub failed: usize,
}

impl Job {
    /// Whether the job has a list of moves.
    pub fn has_moves(&self) -> bool {
        matches!(self.purpose, Purpose::Balance | Purpose::Plan | Purpose::Undo(_))
    }

    /// How far the job is.
    pub fn progress(&self, placement: &Placement) -> Progress {
        if self.has_moves() {
            let done = self.done_count as usize;
            let failed = self.failed.len();
            let total = (done + failed + self.open.len()).max(self.partitions as usize);
            return Progress { total, done, failed };
        }
        let left = if self.end.is_some() { 0 } else { self.left(placement) };
        let total = left.max(self.partitions as usize);
        Progress { total, done: total - left, failed: 0 }
    }

    /// What is left of the job.
    pub fn left(&self, placement: &Placement) -> usize {
        match self.purpose {
            Purpose::Leave(node) => held_by_leaving(placement, node),
            Purpose::Refill => refilling(placement),
            Purpose::Balance | Purpose::Plan | Purpose::Undo(_) => self.open.len(),
        }
    }

    /// The last reason why an attempt failed.
    pub fn obstacle(&self) -> Option<Obstacle> {
        let all = self.failed.values().chain(self.open.values());
        all.filter_map(|one| one.obstacle).next()
    }
}

/// Partitions of which a leaving member has copies.
fn held_by_leaving(placement: &Placement, node: NodeId) -> usize {
    let is_leaving = |member: &Member| member.state == MemberState::Leaving;
    if !placement.member(node).is_some_and(is_leaving) {
        return 0;
    }
    let holds = |a: &&super::Assignment| a.holds(node) || a.is_filling(node);
    placement.assignments.iter().filter(holds).count()
}

/// Partitions that are getting a copy that they lack.
fn refilling(placement: &Placement) -> usize {
    let lacks = |a: &&super::Assignment| {
        a.in_sync().count() < usize::from(placement.copies) && a.filling().next().is_some()
    };
    placement.assignments.iter().filter(lacks).count()
}

/// A plan, as an entry of the log. The log takes all of it or nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// What the plan is for: all but `Leave` and `Refill`.
    pub purpose: Purpose,
    /// Who asked for it.
    pub asked_by: Requester,
    /// A reason for operators, or empty.
    pub why: String,
    /// The time of the proposal: milliseconds since 1970, UTC.
    pub at_ms: u64,
    /// The topology that the plan belongs to ([`super::Topology::placed`]). The leader's own plan
    /// belongs to the last change of the shares ([`Jobs::changed`]) instead.
    pub for_index: u64,
    /// Members that are told to leave.
    pub leave: Vec<(NodeId, Incarnation)>,
    /// Moves that an owner may carry out at a time; zero for the default.
    pub parallel: u16,
    /// The moves, at most one for each partition.
    pub moves: Vec<PlannedMove>,
}

/// All jobs, and what they depend on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Jobs {
    /// In the order in which they began.
    list: Vec<Job>,
    /// Bytes per second that a node may send to balance the cluster; zero without a limit.
    pub bytes_per_s: u64,
    /// Index of the last entry that changed the members' shares.
    pub changed: u64,
    /// The cause of the change at `changed`.
    pub trigger: Trigger,
    /// The value of `changed` for which the members have their shares, or an operator's plan holds.
    pub balanced: u64,
}

impl Jobs {
    /// The id of a job that begins with an entry. Several may begin with one.
    fn next_id(&self, epoch: Epoch) -> JobId {
        JobId(epoch.0.max(self.list.last().map_or(0, |job| job.id.0) + 1))
    }

    /// All jobs, in the order in which they began.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Job> {
        self.list.iter()
    }

    /// The jobs that have not ended.
    pub fn running(&self) -> impl Iterator<Item = &Job> {
        self.list.iter().filter(|job| job.end.is_none())
    }

    /// The job with an id.
    pub fn get(&self, id: JobId) -> Option<&Job> {
        self.list.iter().find(|job| job.id == id)
    }

    /// The running job that gives every member its share.
    pub fn balance(&self) -> Option<&Job> {
        self.list.iter().find(|job| job.is_balancing())
    }

    /// Whether the members' shares have changed, and nothing was decided about it yet.
    pub fn is_due(&self) -> bool {
        self.changed > self.balanced
    }

    /// Every move that is pending or has begun, with its job.
    pub fn open(&self) -> impl Iterator<Item = (&Job, &Move)> {
        self.running().flat_map(|job| job.open.values().map(move |one| (job, one)))
    }

    /// The changes that `owner` should propose now to begin pending moves, at most `room`. Moves
    /// whose group has begun are not limited: the others of their group wait for them.
    pub fn to_begin(
        &self,
        placement: &Placement,
        owner: NodeId,
        now_ms: u64,
        mut room: usize,
    ) -> Vec<AssignmentChange> {
        let mut changes = Vec::new();
        // Once the shares have changed, pending moves wait for the next plan.
        let is_current = |job: &&Job| {
            job.has_moves() && (job.purpose != Purpose::Balance || job.changed == self.changed)
        };
        for job in self.running().filter(is_current) {
            let mine = |one: &&Move| {
                let assignment = placement.assignment(one.planned.partition);
                assignment.is_some_and(|assignment| assignment.owner() == Some(owner))
            };
            let begun = |one: &&Move| one.has_begun();
            let groups: BTreeSet<u32> =
                job.open.values().filter(begun).map(|one| one.planned.group).collect();
            let mut pending: Vec<&Move> = job.open.values().filter(mine).collect();
            let mut parallel = match job.parallel {
                0 => usize::MAX,
                most => {
                    usize::from(most).saturating_sub(pending.iter().filter(|o| begun(o)).count())
                }
            };
            pending.retain(|one| !begun(one) && !one.waits(now_ms));
            pending.sort_by_key(|one| core::cmp::Reverse(one.planned.priority));
            for one in pending {
                let is_awaited = one.planned.group != 0 && groups.contains(&one.planned.group);
                if !is_awaited && (room == 0 || parallel == 0) {
                    continue;
                }
                let Some(change) = one.planned.begin(placement) else { continue };
                changes.push(change);
                room = room.saturating_sub(1);
                parallel = parallel.saturating_sub(1);
            }
        }
        changes
    }

    /// Partitions that must not change owners yet: other moves of their groups lack copies.
    pub fn held_back(&self, placement: &Placement) -> BTreeSet<PartitionId> {
        let mut held = BTreeSet::new();
        for job in self.running() {
            let in_groups = || job.open.values().filter(|one| one.planned.group != 0);
            let lacks_copy = |one: &&Move| {
                let assignment = placement.assignment(one.planned.partition);
                !assignment.is_some_and(|a| a.target == one.planned.to && a.holds(one.planned.to))
            };
            let groups: BTreeSet<u32> =
                in_groups().filter(lacks_copy).map(|one| one.planned.group).collect();
            // Another job may be moving the partition first.
            let waits = |one: &&Move| one.has_begun() && groups.contains(&one.planned.group);
            held.extend(in_groups().filter(waits).map(|one| one.planned.partition));
        }
        held
    }

    /// The moves that return partitions to their earlier owners, as far as these are members; and
    /// the number of moves that cannot be undone. `None` if the job has no moves to undo.
    pub fn undo(&self, id: JobId, placement: &Placement) -> Option<(Vec<PlannedMove>, usize)> {
        let job = self.get(id)?;
        let owners = job.done.iter().rev().filter(|done| done.role == Role::Owner);
        // A partition may have moved twice: the first move counts.
        let first: BTreeMap<PartitionId, NodeId> =
            owners.map(|done| (done.partition, done.from)).collect();
        let returned = |(partition, to): (&PartitionId, &NodeId)| {
            let from = placement.assignment(*partition)?.owner()?;
            let can_hold = placement.member(*to).is_some_and(Member::can_hold);
            (can_hold && from != *to).then(|| PlannedMove::new(*partition, from, *to, Role::Owner))
        };
        let moves: Vec<PlannedMove> = first.iter().filter_map(returned).collect();
        let lost = first.len() - moves.len();
        (!first.is_empty()).then_some((moves, lost))
    }

    /// Checks the rules that jobs from outside may break.
    ///
    /// # Errors
    /// The broken rule.
    pub fn check(&self, placement: &Placement) -> Result<(), &'static str> {
        let is_known = |partition: &PartitionId| placement.assignment(*partition).is_some();
        for job in &self.list {
            if job.asked_by.text().len() > JOB_TEXT_BYTES_MAX || job.why.len() > JOB_TEXT_BYTES_MAX
            {
                return Err("a job has too long texts");
            }
            if !job.open.keys().chain(job.failed.keys()).all(is_known) {
                return Err("a job moves a partition that does not exist");
            }
        }
        Ok(())
    }

    /// Forgets old jobs, and the moves of jobs that will hardly be undone any more.
    fn forget(&mut self) {
        let ended = self.list.iter().filter(|job| job.end.is_some()).count();
        let mut surplus = ended.saturating_sub(JOBS_KEPT_MAX);
        self.list.retain(|job| {
            let goes = job.end.is_some() && surplus > 0;
            surplus -= usize::from(goes);
            !goes
        });
        let mut room = JOB_MOVES_MAX;
        for job in self.list.iter_mut().rev() {
            match room.checked_sub(job.done.len()) {
                Some(left) => room = left,
                None => job.done = Vec::new(),
            }
        }
    }
}

impl Move {
    fn new(planned: PlannedMove) -> Self {
        Self { planned, session: Epoch(0), failures: 0, obstacle: None }
    }

    /// Whether an attempt is in progress.
    pub fn has_begun(&self) -> bool {
        self.session != Epoch(0)
    }

    /// Whether the move's `not_before_ms` is still in the future.
    pub fn waits(&self, now_ms: u64) -> bool {
        !self.has_begun() && self.planned.not_before_ms > now_ms
    }
}

#[cfg(test)]
mod tests;
