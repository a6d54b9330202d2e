//! What moves between nodes, for operators.

use super::Balancer;
use super::strategy::Strategy;
use core::time::Duration;
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use zepto_cluster::recovery::disks::DiskState;
use zepto_cluster::topology::jobs::{Ending, Job, Move, Obstacle, Purpose, Requester};
use zepto_cluster::topology::{Balancing, Placement};
use zepto_control::ControlLog;
use zepto_core::copying::{CopyProgress, CopyStage};
use zepto_core::slot::SLOT_BYTES;
use zepto_core::{NodeId, PartitionId};
use zepto_protocol::ask;
use zepto_protocol::message::{
    JobReport, JobsReport, MoveReport, Outlook, Request, Response, SenderReport, Waiting,
};

/// Time over which a node measures how fast it sends copies.
const WINDOW: Duration = Duration::from_millis(500);
/// Time for a node to tell which copies it sends.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// Most moves in a report.
const MOVES_MAX: usize = 1000;

impl Balancer {
    /// The copies that this node sends, and how fast.
    pub(crate) async fn copies(&self) -> (Vec<CopyProgress>, u64) {
        let sent = || self.shards.iter().map(|port| port.counters().rows_copied).sum::<u64>();
        let before = sent();
        let begun = tokio::time::Instant::now();
        tokio::time::sleep(WINDOW).await;
        let ticks = sent().saturating_sub(before) as f64;
        let bytes_per_s = (ticks * SLOT_BYTES as f64 / begun.elapsed().as_secs_f64()) as u64;
        let copies = self.shards.iter().flat_map(|port| port.copies().to_vec()).collect();
        (copies, bytes_per_s)
    }

    /// What moves now; with `history`, also the jobs that have ended.
    pub(crate) async fn jobs_report(&self, history: bool) -> JobsReport {
        let (view, (balancing, jobs)) = self.log.state().view_with_jobs();
        let placement = view.placement();
        let now_ms = self.env.wall_ms();
        let is_paused = balancing == Balancing::Paused;
        let shown = jobs.iter().filter(|job| history || job.end.is_none());
        let mut report = JobsReport {
            paused: is_paused,
            limit_bytes_per_s: Some(jobs.bytes_per_s).filter(|limit| *limit > 0),
            jobs: shown.map(|job| describe(job, placement, is_paused, now_ms)).collect(),
            ..JobsReport::default()
        };
        if history {
            return report;
        }
        let mut copies: BTreeMap<(PartitionId, NodeId), CopyProgress> = BTreeMap::new();
        for (node, (sent, bytes_per_s)) in self.all_copies(placement).await {
            copies.extend(sent.into_iter().map(|copy| ((copy.partition, copy.to), copy)));
            if bytes_per_s > 0 {
                report.senders.push(SenderReport { node, bytes_per_s });
            }
        }
        for (job, shown) in jobs.iter().filter(|job| job.end.is_none()).zip(&mut report.jobs) {
            if let Some(error) = lack_of_room(job, copies.values(), placement) {
                shown.error = error;
            }
        }
        let mut open: Vec<(&Job, &Move)> = jobs.open().collect();
        open.sort_by_key(|(_, one)| !one.has_begun());
        for (job, one) in open {
            let copy = copies.remove(&(one.planned.partition, one.planned.to));
            report.moves.push(describe_move(job, one, copy, placement));
        }
        let without_job = copies.into_values().map(|copy| {
            let owner = placement.assignment(copy.partition).and_then(|a| a.owner());
            MoveReport {
                job: None,
                partition: copy.partition.0,
                from: name(placement, owner.unwrap_or(NodeId(0))),
                to: name(placement, copy.to),
                stage: copy.stage.word().to_owned(),
                ticks: copy.ticks,
                of: copy.of,
                failures: 0,
                error: match copy.stage {
                    CopyStage::NoRoom => Obstacle::NoRoom.to_string(),
                    _ => String::new(),
                },
            }
        });
        report.moves.extend(without_job);
        report.moves.truncate(MOVES_MAX);
        report
    }

    /// What the running jobs will still do.
    pub(crate) fn outlook(&self) -> Outlook {
        let (jobs, has_decided) = self.log.state().with_topology(|topology| {
            (topology.jobs.clone(), topology.strategy.choice_for(&topology.jobs).is_some())
        });
        let now_ms = self.env.wall_ms();
        let waiting = |job: &Job| {
            let waiting = job.open.values().filter(|one| one.waits(now_ms));
            let until_ms = waiting.clone().map(|one| one.planned.not_before_ms).min()?;
            Some(Waiting { job: job.id.0, moves: waiting.count() as u64, until_ms })
        };
        let stays = self.strategy.as_ref().is_some_and(Strategy::stays_on_failure);
        let is_chosen =
            has_decided || stays || jobs.running().any(|job| job.asked_by != Requester::Cluster);
        let suspended = self.strategy.as_ref().zip(self.check_not_suspended().err());
        let state = self.log.state();
        let is_asked = state.balancing() == Balancing::Running && suspended.is_none();
        let undecided = self.strategy.as_ref().filter(|_| is_asked && !has_decided);
        let leader = self.log.leader().map_or("the leader".into(), |leader| leader.name);
        Outlook {
            undecided: undecided.map_or_else(String::new, |Strategy { name, .. }| {
                format!(
                    "the migration strategy {name} has made no plan since the last change; if that \
                     lasts, the log of {leader} says why"
                )
            }),
            moves: is_chosen.then(|| jobs.open().map(|(_, one)| one.planned).collect()),
            waiting: jobs.running().filter_map(waiting).collect(),
            suspended: suspended.map_or_else(String::new, |(Strategy { name, .. }, why)| {
                format!("the migration strategy {name} is not asked: {why}")
            }),
        }
    }

    /// The copies that each member sends, by the names of the members.
    async fn all_copies(&self, placement: &Placement) -> Vec<(String, (Vec<CopyProgress>, u64))> {
        let members = placement.members.iter().filter(|member| member.takes_part());
        let answers = members.map(|member| async move {
            if member.id == self.node {
                return (member.name.clone(), self.copies().await);
            }
            let asked = ask(&self.peers, &member.address, &Request::Copies, ANSWER_WITHIN).await;
            let told = match asked {
                Ok(Response::Copies { copies, bytes_per_s }) => (copies, bytes_per_s),
                _ => (Vec::new(), 0),
            };
            (member.name.clone(), told)
        });
        join_all(answers).await
    }
}

fn name(placement: &Placement, node: NodeId) -> String {
    placement.member(node).map_or_else(|| "-".to_owned(), |member| member.name.clone())
}

/// Names the nodes that have no room for the copies of a job without a list of moves.
fn lack_of_room<'a>(
    job: &Job,
    copies: impl Iterator<Item = &'a CopyProgress>,
    placement: &Placement,
) -> Option<String> {
    let is_of_job = |copy: &&CopyProgress| {
        placement.assignment(copy.partition).is_some_and(|a| match job.purpose {
            Purpose::Leave(node) => a.holds(node),
            Purpose::Refill => a.in_sync().count() < usize::from(placement.copies),
            Purpose::Balance | Purpose::Plan | Purpose::Undo(_) => false,
        })
    };
    let waiting = copies.filter(|copy| copy.stage == CopyStage::NoRoom).filter(is_of_job);
    let nodes = BTreeSet::from_iter(waiting.map(|copy| copy.to));
    let has_full_disk = |node: &NodeId| {
        let disk = placement.recovery.disks.get(node);
        placement.is_tight(*node) || disk.is_some_and(|disk| disk.state == DiskState::Full)
    };
    let (on_disk, in_memory): (Vec<_>, Vec<_>) = nodes.into_iter().partition(has_full_disk);
    let lacks = [
        (on_disk, "on the disk of", "free space there, delete ticks"),
        (in_memory, "in the memory of", "raise --memory"),
    ];
    let lacks = lacks.into_iter().filter(|(nodes, ..)| !nodes.is_empty());
    let texts = lacks.map(|(nodes, place, advice)| {
        let names = Vec::from_iter(nodes.into_iter().map(|node| name(placement, node)));
        format!("copies wait for room {place} {}; {advice}, or add a node", names.join(" and "))
    });
    texts.reduce(|first, next| format!("{first}; {next}"))
}

fn describe(job: &Job, placement: &Placement, is_paused: bool, now_ms: u64) -> JobReport {
    let progress = job.progress(placement);
    let left = (progress.total - progress.done - progress.failed) as u64;
    let is_running = job.end.is_none() && !(is_paused && job.has_moves());
    let state = match job.end.map(|end| end.how) {
        None if is_running => "RUNNING",
        None => "PAUSED",
        Some(Ending::Cancelled) => "CANCELLED",
        Some(Ending::Done) if progress.failed > 0 => "FAILED",
        Some(Ending::Done) => "DONE",
    };
    let begun_ms = Some(job.begun_ms).filter(|begun| *begun > 0);
    let waits = job.open.values().any(|one| one.waits(now_ms));
    let speed = begun_ms.filter(|_| is_running && progress.done > 0 && !waits);
    JobReport {
        id: job.id.0,
        kind: job.purpose.word().to_owned(),
        purpose: job.purpose.describe(placement),
        reason: job.reason(placement),
        asked_by: job.asked_by.text(),
        state: state.to_owned(),
        total: progress.total as u64,
        done: progress.done as u64,
        failed: progress.failed as u64,
        error: job.obstacle().map_or_else(String::new, |obstacle| obstacle.to_string()),
        begun_ms,
        ended_ms: job.end.map(|end| end.at_ms),
        left_s: speed
            .map(|begun| now_ms.saturating_sub(begun) * left / progress.done as u64 / 1000),
    }
}

fn describe_move(
    job: &Job,
    one: &Move,
    copy: Option<CopyProgress>,
    placement: &Placement,
) -> MoveReport {
    let stage = match copy {
        Some(copy) => copy.stage,
        None if !one.has_begun() => CopyStage::Pending,
        // The copy is in sync, and the partition will soon change its owner.
        None => CopyStage::Complete,
    };
    MoveReport {
        job: Some(job.id.0),
        partition: one.planned.partition.0,
        from: name(placement, one.planned.from),
        to: name(placement, one.planned.to),
        stage: stage.word().to_owned(),
        ticks: copy.map_or(0, |copy| copy.ticks),
        of: copy.map_or(0, |copy| copy.of),
        failures: one.failures,
        error: one.obstacle.map_or_else(String::new, |obstacle| obstacle.to_string()),
    }
}
