//! Turns an operator's request into an entry of the log, or refuses it with advice.

use crate::balance::plans::{check_leave, command_of as command_of_plan, undo};
use crate::journal::sync::{AGAIN_AFTER, left};
use crate::log::{Log, propose_with_retry};
use crate::service::refusal::{catch_up, committed, refused};
use core::time::Duration;
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::{Instant, sleep};
use zepto_cluster::controllers::stall;
use zepto_cluster::recovery::RecoveryStep;
use zepto_cluster::recovery::disks::{DiskReport, DiskState};
use zepto_cluster::topology::history::HistoryStep;
use zepto_cluster::topology::jobs::JobId;
use zepto_cluster::topology::journals::JournalStep;
use zepto_cluster::topology::snapshots::SnapshotStep;
use zepto_cluster::topology::{Balancing, Member, MemberState, Placement};
use zepto_control::raft::PeerRole;
use zepto_control::{Command, ControlLog, Outcome, Reason};
use zepto_core::hash::partition_of;
use zepto_core::limits::SNAPSHOT_LABEL_MAX;
use zepto_core::{PartitionId, Refusal};
use zepto_protocol::ask;
use zepto_protocol::message::{Operation, Request, Response};
use zepto_rpc::{HandlerError, Peers};
use zepto_snapshot::directory::{is_valid_name, name_of};

/// Time for the log to remove a peer.
const FORGET_WITHIN: Duration = Duration::from_secs(2);
const PING_WITHIN: Duration = Duration::from_secs(1);

/// Carries out an operation. Every node can do this.
pub(crate) async fn operate(
    log: &Log,
    operation: Operation,
    now_ms: u64,
    deadline: Duration,
) -> Result<Response, HandlerError> {
    // This node must know everything that the operator has been shown.
    catch_up(log, deadline).await?;
    if operation == (Operation::Balance { balancing: Balancing::Running }) {
        crate::balance::guard::resume(log, deadline).await?;
    }
    // While copies move, owners propose all the time, so an operator's proposal may need retries.
    let outcome = propose_with_retry(log, deadline, |placement| {
        command_of(log, placement, &operation, now_ms)
    });
    let index = committed(outcome.await?)?;
    if let Operation::Drain { node } = &operation {
        let kept = propose_with_retry(log, deadline, |placement| {
            let &Member { id: node, incarnation, .. } = member(placement, node)?;
            Ok::<_, HandlerError>(Command::KeepDrain { node, incarnation, lasts: true })
        });
        committed(kept.await?)?;
    }
    if let Operation::Remove { node } = &operation {
        forget_peer(log, node).await;
    }
    Ok(Response::Operated { index })
}

/// Before copies are dropped: waits until each member has answered or is declared dead. Otherwise
/// the log could keep the copy of a node that has just failed, and drop the last real one.
pub(super) async fn check_survivors(
    log: &Log,
    peers: &Peers,
    operation: &Operation,
    until: Instant,
) -> Result<(), HandlerError> {
    let Operation::Copies { copies } = *operation else { return Ok(()) };
    catch_up(log, left(until)).await?;
    loop {
        let view = log.state().view();
        if copies >= view.placement().copies {
            return Ok(());
        }
        let is_silent = async |member: &Member| {
            let answer = ask(peers, &member.address, &Request::Ping, PING_WITHIN).await;
            match answer {
                Ok(Response::Pong { incarnation, .. }) if incarnation == member.incarnation => None,
                _ => Some(member.name.clone()),
            }
        };
        let members = view.placement().members.iter().filter(|member| member.takes_part());
        let Some(name) = join_all(members.map(is_silent)).await.into_iter().flatten().next() else {
            return Ok(());
        };
        if left(until) < 2 * PING_WITHIN {
            let text = format!("node {name} does not answer; try again when it is back or DEAD");
            return Err(refused(Refusal::NotReady, &text));
        }
        sleep(AGAIN_AFTER).await;
    }
}

/// Lets this node decide alone, because the other nodes are lost for good.
pub(crate) async fn decide_alone(
    log: &Log,
    lost: Vec<String>,
    deadline: Duration,
) -> Result<Response, HandlerError> {
    match log.decide_alone(&lost.into_iter().collect(), deadline).await {
        Outcome::Refused { why: Reason::Invalid(why), .. } => {
            Err(refused(Refusal::Malformed, &why))
        }
        outcome => Ok(Response::Operated { index: committed(outcome)? }),
    }
}

fn command_of(
    log: &Log,
    placement: &Placement,
    operation: &Operation,
    now_ms: u64,
) -> Result<Command, HandlerError> {
    Ok(match operation {
        Operation::Drain { node } => {
            let member = staying_member(placement, node)?;
            check_leave(placement, &BTreeSet::from([member.id]))?;
            Command::Leave { node: member.id, incarnation: member.incarnation }
        }
        Operation::CancelDrain { node } => {
            let member = leaving_member(placement, node)?;
            Command::Stay { node: member.id, incarnation: member.incarnation }
        }
        Operation::DefineTable(table) => Command::DefineTable(table.clone()),
        Operation::Balance { balancing } => Command::Balance { balancing: *balancing },
        Operation::Remove { node } => Command::Remove { node: member(placement, node)?.id },
        Operation::Pin { table, symbol, node } => Command::Pin {
            partition: partition(log, placement, *table, symbol)?,
            node: staying_member(placement, node)?.id,
        },
        Operation::Unpin { table, symbol } => {
            Command::Unpin { partition: partition(log, placement, *table, symbol)? }
        }
        Operation::Weight { node, weight } => {
            let member = running_member(placement, node)?;
            check_weight(placement, member, *weight)?;
            Command::Weight { node: member.id, weight: *weight }
        }
        Operation::Zone { node, zone } => {
            Command::Zone { node: running_member(placement, node)?.id, zone: zone.clone() }
        }
        Operation::Apply(plan) => command_of_plan(plan, placement, now_ms)?,
        Operation::CancelJob { job } => Command::CancelJob { job: JobId(*job), at_ms: now_ms },
        Operation::UndoJob { job, asked_by } => {
            let (jobs, placed) =
                log.state().with_topology(|topology| (Arc::clone(&topology.jobs), topology.placed));
            undo(&jobs, *job, asked_by, placement, placed, now_ms)?
        }
        Operation::LimitBalancing { bytes_per_s } => {
            Command::LimitBalancing { bytes_per_s: *bytes_per_s }
        }
        Operation::CreateSnapshot { label, directory, asked_by, within_ms } => {
            begin_snapshot(log, label, directory, asked_by, now_ms, *within_ms)?
        }
        Operation::CancelSnapshot { asked_by } => {
            let snapshots = log.state().snapshots();
            let running = snapshots.running();
            let none = || refused(Refusal::Malformed, "no snapshot is being written");
            let id = running.ok_or_else(none)?.id;
            let why = format!("cancelled by {asked_by}");
            Command::Snapshot(Box::new(SnapshotStep::Abort { id, at_ms: now_ms, why }))
        }
        Operation::Copies { copies } => Command::Copies { copies: *copies },
        Operation::ClearLosses { index } => {
            Command::Recovery(Box::new(RecoveryStep::Clear(*index)))
        }
        Operation::NoteLoss(loss) => {
            Command::Recovery(Box::new(RecoveryStep::Inherit(loss.clone())))
        }
        Operation::NoteRestore => Command::Recovery(Box::new(RecoveryStep::Restore)),
        Operation::NoteFork { node, dir } => {
            let &Member { id, incarnation, .. } = member(placement, node)?;
            let report = DiskReport::of(dir.clone(), DiskState::Forked, 0);
            Command::Recovery(Box::new(RecoveryStep::Disk(id, incarnation, report)))
        }
        Operation::HistoryOn { after_retention: true } => HistoryStep::OnAfterRetention.into(),
        Operation::HistoryOn { after_retention: false } => HistoryStep::On.into(),
        Operation::JournalOn => Command::Journal(Box::new(JournalStep::On)),
        Operation::Recover { partitions } => {
            check_none_starts(placement)?;
            Command::Recover { partitions: *partitions }
        }
    })
}

/// Refuses weight 0 if too few members would be left for the copies. A member without weight gets
/// no copy back after a restart, and ticks wait for all their copies.
fn check_weight(placement: &Placement, member: &Member, weight: u16) -> Result<(), HandlerError> {
    let others = placement.members.iter().filter(|other| other.id != member.id);
    let rest = others.filter(|other| other.can_hold()).count();
    let copies = placement.copies;
    if weight > 0 || member.weight == 0 || rest >= usize::from(copies) {
        return Ok(());
    }
    let text = format!(
        "weight 0 for {} would leave too few nodes for all copies ({rest} of {copies}), so ticks \
         would be refused; add a node first, or lower the number with `zepto-host copies`",
        member.name
    );
    Err(refused(Refusal::NotEnoughCopies, &text))
}

/// The journal of a member counts only once it is active, so no ticks are given up until then.
fn check_none_starts(placement: &Placement) -> Result<(), HandlerError> {
    let starting = placement.members.iter().find(|member| member.state == MemberState::Joining);
    match starting.filter(|_| placement.journals.is_on()) {
        Some(Member { name, .. }) => {
            let text = format!(
                "node {name} is starting, and its journal may have the ticks; wait until it is \
                 active"
            );
            Err(refused(Refusal::Malformed, &text))
        }
        None => Ok(()),
    }
}

/// The entry that begins a snapshot.
fn begin_snapshot(
    log: &Log,
    label: &str,
    directory: &str,
    asked_by: &str,
    now_ms: u64,
    within_ms: u64,
) -> Result<Command, HandlerError> {
    let wrong = |text: String| Err(refused(Refusal::Malformed, &text));
    if !label.is_empty() && (!is_valid_name(label) || label.len() > SNAPSHOT_LABEL_MAX) {
        return wrong(format!(
            "{label:?} cannot be a label; write up to {SNAPSHOT_LABEL_MAX} letters, digits, dashes or dots"
        ));
    }
    if !directory.is_empty() && !directory.starts_with('/') {
        return wrong(format!("{directory:?} is not an absolute path, such as /backup/zepto"));
    }
    let snapshots = log.state().snapshots();
    let mut name = name_of(now_ms, label);
    while snapshots.named(&name).is_some() {
        name += "-again";
    }
    let directory = directory.to_owned();
    let asked_by = asked_by.to_owned();
    let has_history = log.state().view().placement().journals.has_history;
    let deadline_ms = stall::deadline_ms(now_ms, within_ms, has_history);
    let begin = SnapshotStep::Begin { name, directory, asked_by, at_ms: now_ms, deadline_ms };
    Ok(Command::Snapshot(Box::new(begin)))
}

fn member<'a>(placement: &'a Placement, name: &str) -> Result<&'a Member, HandlerError> {
    placement.member_named(name).ok_or_else(|| {
        let names: Vec<&str> = placement.members.iter().map(|m| m.name.as_str()).collect();
        let text = format!("there is no member {name:?}; the members are {}", names.join(", "));
        refused(Refusal::Malformed, &text)
    })
}

fn running_member<'a>(placement: &'a Placement, name: &str) -> Result<&'a Member, HandlerError> {
    let member = member(placement, name)?;
    if member.state == MemberState::Dead {
        let text = format!(
            "{name} is dead; start it again, or remove it with `zepto-host member remove {name}`"
        );
        return Err(refused(Refusal::Malformed, &text));
    }
    Ok(member)
}

fn staying_member<'a>(placement: &'a Placement, name: &str) -> Result<&'a Member, HandlerError> {
    let member = running_member(placement, name)?;
    if member.state == MemberState::Leaving {
        let text = format!("{name} is already leaving; `zepto-host drain --cancel` keeps it");
        return Err(refused(Refusal::Malformed, &text));
    }
    Ok(member)
}

fn leaving_member<'a>(placement: &'a Placement, name: &str) -> Result<&'a Member, HandlerError> {
    let member = running_member(placement, name)?;
    if member.state != MemberState::Leaving {
        let text = format!("{name} is not being drained");
        return Err(refused(Refusal::Malformed, &text));
    }
    Ok(member)
}

fn partition(
    log: &Log,
    placement: &Placement,
    table: u16,
    symbol: &str,
) -> Result<PartitionId, HandlerError> {
    let id = log.state().symbol_id(symbol);
    let id = id.ok_or_else(|| {
        refused(Refusal::UnknownSymbol, &format!("there is no symbol {symbol:?}"))
    })?;
    Ok(partition_of(table, id, placement.bits))
}

/// Removes a former member from the peers of the log. A failure is only logged, because the
/// operation has succeeded. If a node has joined under the same name meanwhile, its peer is added
/// again; [`crate::membership::admit`] does the same.
async fn forget_peer(log: &Log, name: &str) {
    let is_member = || log.state().view().placement().member_named(name).is_some();
    for (peer, role) in log.peers().into_iter().filter(|(peer, _)| peer.name == name) {
        if is_member() {
            return;
        }
        if role == PeerRole::Voter {
            tracing::warn!(
                "{name} was removed but keeps its vote until another node can replace it; add a \
                 node: the loss of one more voter stops all changes"
            );
            continue;
        }
        match log.forget(peer.id, FORGET_WITHIN).await {
            Outcome::Committed { .. } if is_member() => {
                let again = log.admit(peer, false, FORGET_WITHIN).await;
                tracing::info!(name, ?again, "a removed node has joined again");
            }
            Outcome::Committed { .. } => {}
            Outcome::Refused { why, .. } => {
                tracing::info!(name, %why, "the removed node is still a peer of the log")
            }
            Outcome::Unknown(why) => {
                tracing::info!(name, why, "the removed node may still be a peer of the log")
            }
        }
    }
}
