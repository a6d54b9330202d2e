//! How entries of the log begin, advance and end jobs. Part of `apply`.

use super::super::{Assignment, Command, Event, Refused, Topology};
use super::{
    Done, End, Ending, Job, JobId, Jobs, Move, Obstacle, Plan, Purpose, Requester, Role, Trigger,
    held_by_leaving,
};
use crate::replay::EarlierVersions;
use crate::topology::{Balancing, ChangeKind, MemberState, Placement};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use zepto_abi::{Epoch, NodeId, PartitionId};
use zepto_core::limits::{JOB_TEXT_BYTES_MAX, MOVE_ATTEMPTS};
use zepto_core::version::Version;

type Result<T = Vec<Event>> = core::result::Result<T, Refused>;

impl Topology {
    /// Begins the moves of a plan, or refuses all of it.
    pub(in super::super) fn plan(&mut self, epoch: Epoch, plan: &Plan) -> Result {
        self.check_plan(plan)?;
        let id =
            if self.version >= Version::CHUNKS { self.jobs.next_id(epoch) } else { JobId(epoch.0) };
        // Operators know their job by the index of its entry.
        if id.0 != epoch.0 && plan.purpose != Purpose::Balance {
            return Err(invalid("another job has begun at the same moment; try again"));
        }
        let mut events = Vec::new();
        for (node, incarnation) in &plan.leave {
            events.extend(self.placement.leave(*node, *incarnation)?);
            self.placement.cancel_moves_to(*node);
            self.placement.drained.extend((self.version >= Version::DISKS).then_some(*node));
        }
        let jobs = Arc::make_mut(&mut self.jobs);
        // What the cluster has planned and not begun is replaced.
        let balance = jobs.list.iter_mut().find(|job| job.is_balancing());
        if let Some(job) = balance {
            job.open.retain(|_, one| one.has_begun());
        }
        if plan.purpose != Purpose::Balance {
            jobs.balanced = jobs.changed;
        }
        if plan.moves.is_empty() {
            return Ok(events);
        }
        // Members of earlier versions let a job keep the reasons of its earlier plans.
        let renews_reason = self.version >= Version::PLUGINS && plan.purpose == Purpose::Balance;
        let is_again = renews_reason && plan.asked_by != Requester::Cluster && !jobs.is_due();
        let changed = jobs.changed;
        let is_relief = self.placement.counts_bytes() && plan.is_relief();
        let trigger = match (is_relief, is_again) {
            (true, _) => Trigger::Room,
            (false, true) => Trigger::Again,
            (false, false) => jobs.trigger,
        };
        let running = jobs.list.iter_mut().find(|job| job.is_balancing());
        let job = match running.filter(|_| plan.purpose == Purpose::Balance) {
            Some(job) => job,
            None => {
                events.push(Event::JobBegan(id, plan.purpose, trigger));
                jobs.list.push(Job::new(id, plan.purpose));
                let last = jobs.list.len() - 1;
                &mut jobs.list[last]
            }
        };
        let goes_on = job.changed == changed && plan.asked_by == Requester::Cluster;
        if !(renews_reason && goes_on) {
            job.changed = changed;
            job.trigger = trigger;
        }
        job.begun_ms = if job.begun_ms == 0 { plan.at_ms } else { job.begun_ms };
        if plan.asked_by != Requester::Cluster || (renews_reason && !goes_on) {
            job.asked_by = plan.asked_by.clone();
            job.why = plan.why.clone();
        }
        job.parallel = plan.parallel;
        for one in &plan.moves {
            job.open.entry(one.partition).or_insert_with(|| Move::new(*one));
        }
        Ok(events)
    }

    fn check_plan(&self, plan: &Plan) -> Result<()> {
        let is_balance = plan.purpose == Purpose::Balance;
        let current = if is_balance { self.jobs.changed } else { self.placed };
        if !matches!(plan.purpose, Purpose::Balance | Purpose::Plan | Purpose::Undo(_)) {
            return Err(invalid("only a plan has moves"));
        }
        if plan.for_index != current && !zepto_core::defect::Defect::OutdatedPlanTaken.planted() {
            return Err(invalid(
                "members or partitions have changed since this plan was made; make a new one",
            ));
        }
        if plan.asked_by.text().len() > JOB_TEXT_BYTES_MAX || plan.why.len() > JOB_TEXT_BYTES_MAX {
            return Err(invalid("the texts of a plan have up to 256 bytes"));
        }
        for (node, incarnation) in &plan.leave {
            let member = self.placement.member(*node).ok_or(Refused::NoMember(*node))?;
            if member.state != MemberState::Active || member.incarnation != *incarnation {
                return Err(Refused::Outdated { node: *node, incarnation: *incarnation });
            }
        }
        let mut seen = BTreeSet::new();
        for one in &plan.moves {
            let partition = one.partition;
            let Some(assignment) = self.placement.assignment(partition) else {
                return Err(Refused::Invalid(format!("there is no partition {partition}")));
            };
            if !seen.insert(partition) {
                return Err(Refused::Invalid(format!("partition {partition} moves twice")));
            }
            let is_active = |m: &super::Member| m.state == MemberState::Active;
            if !self.placement.member(one.to).is_some_and(is_active) {
                return Err(Refused::Invalid(format!(
                    "partition {partition} cannot move to node {}, which is not active",
                    one.to
                )));
            }
            if assignment.owner() != Some(one.from)
                && !zepto_core::defect::Defect::OutdatedPlanTaken.planted()
            {
                let epoch = assignment.epoch;
                return Err(Refused::Changed { partition, epoch });
            }
            let other = |job: &&Job| {
                let begun = job.open.get(&partition).map(Move::has_begun);
                begun == Some(true) || (begun.is_some() && job.purpose != Purpose::Balance)
            };
            if let Some(job) = self.jobs.running().find(other).filter(|_| !is_balance) {
                return Err(Refused::Invalid(format!(
                    "job {} is moving partition {partition}; wait for it, or cancel it",
                    job.id
                )));
            }
        }
        Ok(())
    }

    /// Ends a job that has nothing left to do. `changed` is the change of the shares up to which it
    /// has balanced the members.
    pub(in super::super) fn end_job(
        &mut self,
        id: JobId,
        begun_ms: u64,
        at_ms: u64,
        changed: u64,
    ) -> Result {
        let jobs = Arc::make_mut(&mut self.jobs);
        let job = running(jobs, id)?;
        // A member may have died since the leader found nothing left.
        let has_more = self.version >= Version::BLANK && job.left(&self.placement) > 0;
        if has_more || !job.open.is_empty() {
            return Err(Refused::Invalid(format!("job {id} still has moves")));
        }
        let is_balance = job.purpose == Purpose::Balance;
        job.begun_ms = if job.begun_ms == 0 { begun_ms } else { job.begun_ms };
        let event = job.end(at_ms, Ending::Done);
        if is_balance && jobs.changed == changed {
            jobs.balanced = changed;
        }
        jobs.forget();
        Ok(vec![event])
    }

    /// Cancels a job. Copies that were begun for it are dropped.
    pub(in super::super) fn cancel_job(&mut self, epoch: Epoch, id: JobId, at_ms: u64) -> Result {
        let jobs = Arc::make_mut(&mut self.jobs);
        let job = running(jobs, id)?;
        let mut events = Vec::new();
        match job.purpose {
            Purpose::Refill => {
                return Err(Refused::Invalid(format!(
                    "job {id} makes missing copies, which cannot be cancelled"
                )));
            }
            Purpose::Leave(node) => {
                let member = self.placement.member(node).ok_or(Refused::NoMember(node))?;
                events = self.placement.stay(epoch, node, member.incarnation)?;
            }
            Purpose::Balance | Purpose::Plan | Purpose::Undo(_) => {
                for one in job.open.values() {
                    self.placement.cancel_move(epoch, one.planned.partition, one.planned.to);
                }
                if self.version >= Version::CHECKS {
                    job.fence_moves(epoch, &mut self.placement);
                }
                job.partitions =
                    (job.done_count as usize + job.failed.len() + job.open.len()) as u32;
                job.open.clear();
            }
        }
        let is_balance = job.purpose == Purpose::Balance;
        events.push(job.end(at_ms, Ending::Cancelled));
        if is_balance {
            jobs.balanced = jobs.changed;
        }
        jobs.forget();
        Ok(events)
    }

    /// Pauses or continues the balancing. Since jobs exist, moves that have begun are pending again
    /// after a pause, and failed ones are tried again when it ends.
    pub(in super::super) fn set_balancing(&mut self, epoch: Epoch, balancing: Balancing) {
        self.balancing = balancing;
        if self.version < Version::JOBS {
            return;
        }
        for job in Arc::make_mut(&mut self.jobs).list.iter_mut().filter(|job| job.end.is_none()) {
            if balancing == Balancing::Running {
                let failed = core::mem::take(&mut job.failed);
                job.open.extend(failed.into_iter().map(|(p, one)| (p, Move::new(one.planned))));
                continue;
            }
            for one in job.open.values_mut().filter(|one| one.has_begun()) {
                self.placement.cancel_move(epoch, one.planned.partition, one.planned.to);
                one.session = Epoch(0);
            }
            if self.version >= Version::CHECKS {
                job.fence_moves(epoch, &mut self.placement);
            }
        }
    }

    /// Updates the jobs after an entry that took effect.
    pub(in super::super) fn advance_jobs(&mut self, epoch: Epoch, command: &Command) {
        let is_note = matches!(
            command,
            Command::Recovery(_) | Command::KeepDrain { .. } | Command::Writer { .. }
        );
        if self.version < Version::JOBS || command.leaves_placement() || is_note {
            return;
        }
        self.placed = epoch.0;
        if let Some(trigger) = trigger_of(command) {
            self.change_shares(epoch, trigger);
        }
        let is_open = |partition: &PartitionId| {
            self.jobs.running().any(|job| job.open.contains_key(partition))
        };
        let touched: Vec<(PartitionId, Option<Obstacle>)> = match command {
            Command::Change { changes, .. } => {
                let touched = changes.iter().filter(|change| is_open(&change.partition));
                touched.map(|change| (change.partition, obstacle_of(change.what))).collect()
            }
            _ => self.jobs.open().map(|(_, one)| (one.planned.partition, None)).collect(),
        };
        for (partition, obstacle) in touched {
            self.follow(epoch, partition, obstacle);
        }
        self.begin_own_jobs(epoch, command);
    }

    /// Makes a plan due.
    pub(in super::super) fn change_shares(&mut self, epoch: Epoch, trigger: Trigger) {
        let jobs = Arc::make_mut(&mut self.jobs);
        jobs.changed = epoch.0;
        jobs.trigger = trigger;
    }

    /// Compares the moves of a partition with its assignment.
    fn follow(&mut self, epoch: Epoch, partition: PartitionId, obstacle: Option<Obstacle>) {
        let Some(assignment) = self.placement.assignment(partition).copied() else { return };
        let mut failed_groups = Vec::new();
        for job in Arc::make_mut(&mut self.jobs).list.iter_mut().filter(|job| job.end.is_none()) {
            let Some(one) = job.open.get_mut(&partition) else { continue };
            match one.advance(&assignment, &self.placement, obstacle) {
                Outcome::Open => {}
                Outcome::Done => {
                    let planned = one.planned;
                    job.open.remove(&partition);
                    let from = planned.from;
                    let to = planned.to;
                    let role = planned.role;
                    job.done.push(Done { partition, from, to, role });
                    job.done_count += 1;
                }
                Outcome::Failed => {
                    failed_groups
                        .extend((one.planned.group != 0).then_some((job.id, one.planned.group)));
                    job.failed.extend(job.open.remove_entry(&partition));
                }
            }
        }
        for (id, group) in failed_groups {
            self.fail_group(epoch, id, group);
        }
    }

    /// A move has failed, so the others of its group must not happen either.
    fn fail_group(&mut self, epoch: Epoch, id: JobId, group: u32) {
        let jobs = Arc::make_mut(&mut self.jobs);
        let Some(job) = jobs.list.iter_mut().find(|job| job.id == id) else { return };
        let (failed, open): (BTreeMap<_, _>, BTreeMap<_, _>) = core::mem::take(&mut job.open)
            .into_iter()
            .partition(|(_, one)| one.planned.group == group);
        job.open = open;
        for (partition, mut one) in failed {
            self.placement.cancel_move(epoch, partition, one.planned.to);
            one.session = Epoch(0);
            one.obstacle = Some(Obstacle::Group);
            job.failed.insert(partition, one);
        }
    }

    /// Begins the jobs that owners carry out without a list of moves.
    fn begin_own_jobs(&mut self, epoch: Epoch, command: &Command) {
        let leaving: Vec<NodeId> = match command {
            Command::Leave { node, .. } => vec![*node],
            Command::Activate { node, .. } if self.placement.drained.contains(node) => vec![*node],
            Command::Plan(plan) => plan.leave.iter().map(|(node, _)| *node).collect(),
            _ => Vec::new(),
        };
        let mut begin = |purpose, partitions: usize| {
            let is_running = self.jobs.running().any(|job| job.purpose == purpose);
            if partitions == 0 || is_running {
                return;
            }
            let jobs = Arc::make_mut(&mut self.jobs);
            let mut job = Job::new(jobs.next_id(epoch), purpose);
            job.changed = jobs.changed;
            job.trigger = jobs.trigger;
            job.partitions = partitions as u32;
            jobs.list.push(job);
        };
        for node in leaving {
            begin(Purpose::Leave(node), held_by_leaving(&self.placement, node));
        }
        let drops = |change: &crate::topology::AssignmentChange| {
            change.what.dropped().is_some() || matches!(change.what, ChangeKind::Yield(_))
        };
        let may_lack_copies = match command {
            Command::Change { changes, .. } => changes.iter().any(drops),
            _ => true,
        };
        if may_lack_copies {
            begin(Purpose::Refill, super::refilling(&self.placement));
        }
    }
}

impl Plan {
    /// The reason of a plan that relieves tight members. The log has no other mark for it.
    pub(crate) const RELIEF: &str = "a node gives away what is beyond its high-water mark";

    fn is_relief(&self) -> bool {
        self.asked_by == Requester::Cluster && self.why == Self::RELIEF
    }
}

impl Job {
    pub(super) fn new(id: JobId, purpose: Purpose) -> Self {
        Self {
            id,
            purpose,
            changed: 0,
            trigger: Trigger::Asked,
            asked_by: Requester::Cluster,
            why: String::new(),
            begun_ms: 0,
            partitions: 0,
            parallel: 0,
            open: BTreeMap::new(),
            failed: BTreeMap::new(),
            done: Vec::new(),
            done_count: 0,
            end: None,
        }
    }

    pub(super) fn is_balancing(&self) -> bool {
        self.purpose == Purpose::Balance && self.end.is_none()
    }

    /// Gives the partitions of its open moves a new epoch. An owner may have proposed to begin or
    /// to complete a move just before the job was stopped, and that proposal no longer fits then.
    /// Copies that are being rebuilt keep their epochs, so that they need not start again.
    fn fence_moves(&self, epoch: Epoch, placement: &mut Placement) {
        for partition in self.open.keys() {
            let Some(assignment) = placement.assignment(*partition) else { continue };
            let owner = assignment.owner().and_then(|owner| placement.member(owner));
            if owner.is_some_and(super::Member::takes_part) && assignment.filling().next().is_none()
            {
                placement.assignments[partition.0 as usize].epoch = epoch;
            }
        }
    }

    fn end(&mut self, at_ms: u64, how: Ending) -> Event {
        self.end = Some(End { at_ms, how });
        Event::JobEnded(self.id, self.purpose, how, self.failed.len())
    }
}

/// What an entry did to a move.
enum Outcome {
    Open,
    Done,
    Failed,
}

impl Move {
    fn advance(
        &mut self,
        assignment: &Assignment,
        placement: &Placement,
        obstacle: Option<Obstacle>,
    ) -> Outcome {
        let to = self.planned.to;
        let (is_done, has_begun) = match self.planned.role {
            Role::Owner => (assignment.owner() == Some(to), assignment.target == to),
            Role::Copy => (assignment.holds(to), assignment.is_filling(to)),
        };
        if is_done {
            return Outcome::Done;
        }
        let is_there = placement.member(to).is_some_and(|to| to.state == MemberState::Active);
        if has_begun && is_there {
            if !self.has_begun() {
                self.session = assignment.epoch;
            }
            return Outcome::Open;
        }
        if !self.has_begun() && is_there {
            return Outcome::Open;
        }
        self.session = Epoch(0);
        self.failures += 1;
        self.obstacle =
            Some(if is_there { obstacle.unwrap_or(Obstacle::Gone) } else { Obstacle::Gone });
        if self.failures < MOVE_ATTEMPTS && is_there { Outcome::Open } else { Outcome::Failed }
    }
}

fn running(jobs: &mut Jobs, id: JobId) -> Result<&mut Job> {
    let job = jobs.list.iter_mut().find(|job| job.id == id);
    match job {
        Some(job) if job.end.is_none() => Ok(job),
        Some(_) => Err(Refused::Invalid(format!("job {id} has ended"))),
        None => Err(Refused::Invalid(format!("there is no job {id}"))),
    }
}

/// How an entry changes the members' shares.
fn trigger_of(command: &Command) -> Option<Trigger> {
    match command {
        Command::Activate { node, .. } | Command::Stay { node, .. } => Some(Trigger::Joined(*node)),
        Command::Leave { node, .. } => Some(Trigger::Leaving(*node)),
        Command::Plan(plan) => plan.leave.last().map(|(node, _)| Trigger::Leaving(*node)),
        Command::DeclareDead { node, .. } => Some(Trigger::Gone(*node)),
        Command::Weight { .. }
        | Command::Zone { .. }
        | Command::Pin { .. }
        | Command::Unpin { .. } => Some(Trigger::Rules),
        Command::Recover { .. }
        | Command::Upgrade { .. }
        | Command::Balance { balancing: Balancing::Running } => Some(Trigger::Asked),
        _ => None,
    }
}

/// Why a change ends an attempt.
fn obstacle_of(change: ChangeKind) -> Option<Obstacle> {
    match change {
        ChangeKind::GiveUp(_, obstacle) => Some(obstacle),
        _ => change.dropped().map(|_| Obstacle::Differs),
    }
}

fn invalid(text: &str) -> Refused {
    Refused::Invalid(text.into())
}
