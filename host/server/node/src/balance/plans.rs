//! Plans as operators write them, with names of nodes, and plans as the log takes them.

use super::Balancer;
use super::question::Occasion;
use crate::service::refusal::refused;
use std::collections::BTreeSet;
use zepto_cluster::balance::{Scope, wave};
use zepto_cluster::topology::jobs::{JobId, Jobs, Plan, PlannedMove, Purpose, Requester, Role};
use zepto_cluster::topology::{Command, MemberState, Placement};
use zepto_control::ControlLog;
use zepto_core::{NodeId, PartitionId, Refusal};
use zepto_protocol::message::{NamedMove, NamedPlan};
use zepto_rpc::HandlerError;

/// The entry that carries out a plan.
pub(crate) fn command_of(
    plan: &NamedPlan,
    placement: &Placement,
    now_ms: u64,
) -> Result<Command, HandlerError> {
    let node = |name: &str| {
        let member = placement.member_named(name);
        let text = format!("there is no member {name:?} any more; make a new plan");
        member.ok_or_else(|| refused(Refusal::Malformed, &text))
    };
    let leave = plan.leave.iter().map(|name| node(name).map(|m| (m.id, m.incarnation)));
    let leave = leave.collect::<Result<Vec<_>, _>>()?;
    check_leave(placement, &leave.iter().map(|(node, _)| *node).collect())?;
    let moves = plan.moves.iter().map(|one| {
        let role = Role::named(&one.role).ok_or_else(|| {
            let text = format!("a node gets the role owner or copy, not {:?}", one.role);
            refused(Refusal::Malformed, &text)
        })?;
        Ok(PlannedMove {
            priority: one.priority,
            group: one.group,
            not_before_ms: one.not_before_ms,
            ..PlannedMove::new(
                PartitionId(one.partition),
                node(&one.from)?.id,
                node(&one.to)?.id,
                role,
            )
        })
    });
    let moves = moves.collect::<Result<Vec<_>, HandlerError>>()?;
    if moves.is_empty() && leave.is_empty() {
        return Err(refused(Refusal::Malformed, "the plan moves nothing"));
    }
    Ok(Command::Plan(Box::new(Plan {
        purpose: Purpose::Plan,
        asked_by: plan.asked_by.clone().into(),
        why: plan.why.clone(),
        at_ms: now_ms,
        for_index: plan.index,
        leave,
        parallel: plan.parallel,
        moves,
    })))
}

/// Checks that the members that stay can take everything that the others have.
pub(crate) fn check_leave(
    placement: &Placement,
    leave: &BTreeSet<NodeId>,
) -> Result<(), HandlerError> {
    let members = placement.members.iter();
    let stays = |id: &NodeId| !leave.contains(id);
    let rest = members.filter(|m| m.can_hold() && stays(&m.id)).count();
    let gives = |id: &NodeId| placement.member(*id).is_some_and(|member| member.weight > 0);
    if !leave.iter().any(gives) || rest >= usize::from(placement.copies) {
        return Ok(());
    }
    let names = leave.iter().filter_map(|id| Some(placement.member(*id)?.name.as_str()));
    let names = names.collect::<Vec<_>>().join(", ");
    let copies = placement.copies;
    let text = format!(
        "draining {names} would leave too few nodes for all copies ({rest} of {copies}); add a \
         node first, lower the number with `zepto-host copies`, or stop {names} without draining"
    );
    Err(refused(Refusal::NotEnoughCopies, &text))
}

/// The entry that undoes a job.
pub(crate) fn undo(
    jobs: &Jobs,
    job: u64,
    asked_by: &str,
    placement: &Placement,
    placed: u64,
    now_ms: u64,
) -> Result<Command, HandlerError> {
    let wrong = |text: String| refused(Refusal::Malformed, &text);
    let id = JobId(job);
    let known = jobs.get(id).ok_or_else(|| wrong(format!("there is no job {job}")))?;
    if known.end.is_none() && !known.open.is_empty() {
        let text = format!("job {job} is running; cancel it first: `zepto-host rebalance cancel`");
        return Err(wrong(text));
    }
    let (moves, lost) = jobs
        .undo(id, placement)
        .ok_or_else(|| wrong(format!("job {job} has changed no owner that is still known")))?;
    if moves.is_empty() {
        let text = format!(
            "the partitions of job {job} cannot return: their {lost} earlier owners have left, or \
             own them again"
        );
        return Err(wrong(text));
    }
    Ok(Command::Plan(Box::new(Plan {
        purpose: Purpose::Undo(id),
        asked_by: asked_by.to_owned().into(),
        why: String::new(),
        at_ms: now_ms,
        for_index: placed,
        leave: Vec::new(),
        parallel: 0,
        moves,
    })))
}

impl Balancer {
    /// A plan for an operator, which changes nothing: of a strategy plugin, of the built-in policy,
    /// or one that only tells nodes to leave.
    pub(crate) async fn make_plan(
        &self,
        strategy: Option<&str>,
        leave: Vec<String>,
    ) -> Result<NamedPlan, HandlerError> {
        let (placement, index) = self
            .log
            .state()
            .with_topology(|topology| (topology.placement.clone(), topology.placed));
        check_members(&leave, &placement)?;
        let Some(strategy) = strategy else {
            let moves = if leave.is_empty() { wave(&placement, Scope::All) } else { Vec::new() };
            let moves = moves.iter().map(|one| named(one, &placement)).collect();
            return Ok(NamedPlan { index, leave, moves, ..NamedPlan::default() });
        };
        let wrong = |text: String| refused(Refusal::Malformed, &text);
        let own = self.strategy.as_ref().ok_or_else(|| {
            wrong(format!("{} has no migration strategy; start it with --plugin", self.name))
        })?;
        let name = &own.name;
        if name != strategy {
            let text = format!("the migration strategy of {} is {name}, not {strategy}", self.name);
            return Err(wrong(text));
        }
        let asked = own.ask(self, Occasion::Operator).await;
        let (answer, index) = asked.map_err(|why| wrong(format!("{name} gave no plan: {why}")))?;
        let (placement, jobs, known) = self.log.state().with_topology(|topology| {
            (topology.placement.clone(), topology.jobs.clone(), topology.strategy.clone())
        });
        let moves = answer.with_rest(&placement, &jobs, known.choice_for(&jobs));
        Ok(NamedPlan {
            index,
            asked_by: Requester::Plugin(answer.by).into(),
            why: answer.why,
            leave,
            parallel: answer.parallel,
            moves: moves.iter().map(|one| named(one, &placement)).collect(),
        })
    }
}

/// A move with the names of its nodes.
fn named(one: &PlannedMove, placement: &Placement) -> NamedMove {
    let name = |node| placement.member(node).map(|member| member.name.clone()).unwrap_or_default();
    NamedMove {
        partition: one.partition.0,
        from: name(one.from),
        to: name(one.to),
        role: one.role.word().to_owned(),
        priority: one.priority,
        group: one.group,
        not_before_ms: one.not_before_ms,
    }
}

/// Checks that nodes can be told to leave.
fn check_members(leave: &[String], placement: &Placement) -> Result<(), HandlerError> {
    for name in leave {
        let member = placement.member_named(name);
        if !member.is_some_and(|member| member.state == MemberState::Active) {
            let text = format!("{name} is not an active member");
            return Err(refused(Refusal::Malformed, &text));
        }
    }
    Ok(())
}
