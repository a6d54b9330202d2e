//! The task that plans moves and ends jobs, while this node leads the log. It drives the controller
//! ([`zepto_core::controllers::jobs`]), and asks the strategy plugin if there is one.

use super::Balancer;
use super::strategy::{self, Reason, Wanted};
use crate::log::wait;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;
use zepto_control::{Command, ControlLog, Outcome};
use zepto_core::PartitionId;
use zepto_core::controllers::jobs::{Effect, Inputs, Planner};
use zepto_core::topology::jobs::{JobId, Jobs, Plan, Purpose, Requester};

/// Time for the log to decide.
const PROPOSE_WITHIN: Duration = Duration::from_secs(5);
/// Pause after a proposal that the log did not take.
const PROPOSE_AGAIN_AFTER: Duration = Duration::from_millis(200);
/// Longest time between two checks.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// Runs until the node ends.
pub(super) async fn run(balancer: Arc<Balancer>) {
    let (log, state) = (&balancer.log, balancer.log.state());
    let mut leader = Leader::new(&balancer);
    loop {
        let index = state.index();
        if !log.is_leader() || log.status().leader.is_none() {
            leader = Leader::new(&balancer);
        } else if leader.step().await {
            continue;
        }
        wait::for_change(state, index, CHECK_EVERY).await;
    }
}

/// What the leader remembers. A new leader begins without it.
struct Leader<'a> {
    balancer: &'a Balancer,
    planner: Planner,
    /// When the strategy wants to be asked again.
    ask_again_at: Option<Instant>,
    /// The moves of the strategy that were not over at the last check.
    watched: BTreeMap<PartitionId, JobId>,
}

impl<'a> Leader<'a> {
    fn new(balancer: &'a Balancer) -> Self {
        let (planner, ask_again_at, watched) = (Planner::default(), None, BTreeMap::new());
        Self { balancer, planner, ask_again_at, watched }
    }

    /// Does what is due. Returns whether more may be due at once.
    async fn step(&mut self) -> bool {
        let state = self.balancer.log.state();
        let Some(jobs) = state.jobs() else { return false };
        self.tell_results(&jobs).await;
        if self.ask_again_at.is_some_and(|at| at <= Instant::now()) {
            self.ask_again_at = None;
            self.ask_strategy(Reason::Again, jobs.changed).await;
            return true;
        }
        let view = state.view();
        let inputs = Inputs {
            placement: view.placement(),
            jobs: &jobs,
            balancing: state.balancing(),
            now_ms: self.balancer.env.wall_ms(),
            has_strategy: self.balancer.strategy.is_some(),
        };
        match self.planner.step(&inputs) {
            None => false,
            Some(Effect::Propose(command)) => self.propose(command).await.is_ok(),
            Some(Effect::Ask(trigger)) => {
                self.ask_strategy(Reason::Changed(trigger), jobs.changed).await;
                true
            }
        }
    }

    /// Asks the strategy, and proposes its plan. If there is none, the built-in policy decides.
    async fn ask_strategy(&mut self, reason: Reason<'_>, changed: u64) {
        let Some(plugins) = &self.balancer.strategy else { return };
        let wanted = strategy::ask(self.balancer, plugins, reason).await;
        let Wanted { by, moves, why, parallel, ask_again_ns, .. } = match wanted {
            Ok(wanted) => wanted,
            Err(error) => {
                tracing::warn!(
                    error,
                    "the migration strategy gave no plan; the built-in policy decides"
                );
                return self.planner.answered(changed, false);
            }
        };
        self.ask_again_at =
            (ask_again_ns > 0).then(|| Instant::now() + Duration::from_nanos(ask_again_ns));
        if moves.is_empty() {
            return self.planner.answered(changed, true);
        }
        let plan = Plan {
            purpose: Purpose::Balance,
            asked_by: Requester::Plugin(by),
            why,
            at_ms: self.balancer.env.wall_ms(),
            for_index: changed,
            leave: Vec::new(),
            parallel,
            moves,
        };
        let taken = self.propose(Command::Plan(Box::new(plan))).await;
        if self.balancer.log.state().jobs().is_some_and(|jobs| jobs.changed != changed) {
            // Members have changed meanwhile: the strategy is asked again.
            return;
        }
        if let Err(error) = &taken {
            tracing::warn!(error, "the log refused the plan of the migration strategy");
            strategy::refuse(plugins, error).await;
        }
        self.planner.answered(changed, taken.is_ok());
    }

    async fn propose(&self, command: Command) -> Result<(), String> {
        let why = match self.balancer.log.propose(command, PROPOSE_WITHIN).await {
            Outcome::Committed { .. } => return Ok(()),
            Outcome::Refused { why, .. } => why.to_string(),
            Outcome::Unknown(why) => why,
        };
        tracing::debug!(why, "the log did not take a proposal about a job");
        tokio::time::sleep(PROPOSE_AGAIN_AFTER).await;
        Err(why)
    }

    /// Tells the strategy which of its moves are over.
    async fn tell_results(&mut self, jobs: &Jobs) {
        let Some(plugins) = &self.balancer.strategy else { return };
        let of_plugin = jobs.running().filter(|job| matches!(job.asked_by, Requester::Plugin(_)));
        let open: BTreeMap<PartitionId, JobId> = of_plugin
            .flat_map(|job| job.open.keys().map(|partition| (*partition, job.id)))
            .collect();
        for (partition, id) in core::mem::replace(&mut self.watched, open) {
            if self.watched.contains_key(&partition) {
                continue;
            }
            let job = jobs.get(id);
            let is_done = job.is_some_and(|job| job.done.iter().any(|d| d.partition == partition));
            let failed = job.and_then(|job| job.failed.get(&partition)?.obstacle);
            strategy::tell_result(plugins, partition, (!is_done).then_some(failed)).await;
        }
    }
}
