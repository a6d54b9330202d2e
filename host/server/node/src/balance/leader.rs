//! The task that plans moves and ends jobs, while this node leads the log. It drives the controller
//! ([`zepto_cluster::controllers::jobs`]), and asks the strategy plugin if there is one.

use super::Balancer;
use super::guard::Withheld;
use super::question::Occasion;
use super::strategy::{NoPlan, Strategy};
use crate::log::wait;
use core::time::Duration;
use std::sync::Arc;
use zepto_cluster::controllers::jobs::{Effect, Inputs, Planner};
use zepto_cluster::controllers::strategy::{Answer, Outcome, Reason, Results};
use zepto_cluster::space::PartitionBytes;
use zepto_cluster::topology::jobs::Jobs;
use zepto_cluster::topology::strategy::State;
use zepto_cluster::topology::{Balancing, Refused};
use zepto_cluster::view::View;
use zepto_control::{Command, ControlLog, Outcome as Proposed, Reason as Refusal};

/// Time for the log to decide.
const PROPOSE_WITHIN: Duration = Duration::from_secs(5);
/// Pause after a proposal that the log did not take.
const PROPOSE_AGAIN_AFTER: Duration = Duration::from_millis(200);
/// Longest time between two checks.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// Runs until the node ends.
pub(super) async fn run(balancer: Arc<Balancer>) {
    let log = &balancer.log;
    let state = balancer.log.state();
    let mut leader = Leader::new(&balancer);
    loop {
        let index = state.index();
        balancer.remove_old_notes().await;
        if !log.is_leader() || log.status().leader.is_none() {
            leader = Leader::new(&balancer);
        } else if leader.step().await {
            continue;
        }
        wait::for_change(state, index, CHECK_EVERY).await;
    }
}

/// Why the log has not taken a proposal.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotTaken {
    #[error("{0}")]
    Invalid(String),
    /// Another attempt may succeed.
    #[error("{0}")]
    NotNow(String),
}

impl Balancer {
    pub(super) async fn propose(&self, command: Command) -> Result<(), NotTaken> {
        let why = match self.log.propose(command, PROPOSE_WITHIN).await {
            Proposed::Committed { .. } => return Ok(()),
            Proposed::Refused {
                why: Refusal::Invalid(why) | Refusal::Topology(Refused::Invalid(why)),
                ..
            } => NotTaken::Invalid(why),
            Proposed::Refused { why, .. } => NotTaken::NotNow(why.to_string()),
            Proposed::Unknown(why) => NotTaken::NotNow(why),
        };
        tracing::debug!(%why, "the log did not take a proposal about moves");
        tokio::time::sleep(PROPOSE_AGAIN_AFTER).await;
        Err(why)
    }
}

/// What the controller needs of the topology.
struct Known {
    jobs: Arc<Jobs>,
    balancing: Balancing,
    placed: u64,
    strategy: State,
    view: Arc<View>,
}

impl Known {
    fn now(balancer: &Balancer) -> Self {
        let state = balancer.log.state();
        let (view, (jobs, strategy, balancing, placed)) = state.with_view(|all| {
            (Arc::clone(&all.jobs), all.strategy.clone(), all.balancing, all.placed)
        });
        Self { jobs, balancing, placed, strategy, view }
    }

    fn inputs<'a>(&'a self, balancer: &Balancer, bytes: &'a PartitionBytes) -> Inputs<'a> {
        Inputs {
            bytes,
            placement: self.view.placement(),
            jobs: &self.jobs,
            balancing: self.balancing,
            now_ms: balancer.env.wall_ms(),
            placed: self.placed,
            strategy: &self.strategy,
            plugin: balancer.strategy.as_ref().map(|strategy| strategy.at(balancer.env.now())),
        }
    }
}

/// The leader's planning state. It is not replicated, so a new leader starts empty.
struct Leader<'a> {
    balancer: &'a Balancer,
    planner: Planner,
    results: Results,
    /// The last size that was told of each partition. A new owner may not have counted it yet.
    bytes: PartitionBytes,
}

impl<'a> Leader<'a> {
    fn new(balancer: &'a Balancer) -> Self {
        Self {
            balancer,
            planner: Planner::default(),
            results: Results::default(),
            bytes: PartitionBytes::new(),
        }
    }

    /// Does what is due. Returns whether more may be due at once.
    async fn step(&mut self) -> bool {
        let balancer = self.balancer;
        if let Some(strategy) = &balancer.strategy {
            self.tell_results(strategy, &balancer.log.state().jobs()).await;
        }
        let mut known = Known::now(balancer);
        if known.balancing == Balancing::Running
            && self.planner.needs_bytes(known.view.placement(), &known.jobs)
        {
            self.bytes.extend(balancer.partition_bytes().await);
            known = Known::now(balancer);
        }
        match (self.planner.step(&known.inputs(balancer, &self.bytes)), &balancer.strategy) {
            (Some(Effect::Propose(command)), _) => balancer.propose(command).await.is_ok(),
            (Some(Effect::Ask(reason)), Some(strategy)) => {
                self.ask(strategy, reason).await;
                true
            }
            (Some(Effect::Ask(_)) | None, _) => false,
        }
    }

    /// Asks the strategy, and proposes its plan.
    async fn ask(&mut self, strategy: &Strategy, reason: Reason) {
        let asked = strategy.ask(self.balancer, Occasion::Leader(reason)).await;
        let known = Known::now(self.balancer);
        let inputs = known.inputs(self.balancer, &self.bytes);
        let taken = match asked {
            Ok((answer, _)) => self.propose_plan(strategy, answer, &inputs).await,
            Err(error) => Err(error),
        };
        let outcome = match taken {
            Ok(outcome) => outcome,
            Err(NoPlan::Withheld(Withheld::Postponed(why))) => {
                tracing::debug!(why, "the migration strategy is asked later");
                Outcome::Postponed
            }
            Err(error) => {
                let stays = strategy.stays_on_failure();
                let meanwhile = if stays {
                    "nothing moves that it has not asked for"
                } else {
                    "the built-in policy decides about changes that it has not answered"
                };
                let plugin = &strategy.name;
                tracing::warn!(plugin, %error, "the migration strategy gave no plan; {meanwhile}");
                Outcome::Failed { stays }
            }
        };
        self.planner.concluded(&outcome, &inputs);
    }

    async fn propose_plan(
        &self,
        strategy: &Strategy,
        answer: Answer,
        inputs: &Inputs<'_>,
    ) -> Result<Outcome, NoPlan> {
        let Some(plan) = self.planner.plan_for(&answer, inputs) else {
            return Ok(Outcome::Decided(answer));
        };
        let changed = || self.balancer.log.state().jobs().changed;
        match self.balancer.propose(plan).await {
            Ok(()) => Ok(Outcome::Decided(answer)),
            Err(NotTaken::Invalid(why)) if changed() == inputs.jobs.changed => {
                self.balancer.guarded(strategy.refuse(&why)).await?;
                Err(NoPlan::Refused(why))
            }
            Err(why) => Err(Withheld::Postponed(why.to_string()).into()),
        }
    }

    /// Tells the strategy which of its moves are over.
    async fn tell_results(&mut self, strategy: &Strategy, jobs: &Jobs) {
        let results = self.results.due(jobs, self.balancer.env.now());
        if results.is_empty() {
            return;
        }
        match self.balancer.guarded(strategy.tell(&results)).await {
            Ok(()) | Err(Withheld::Suspended(_)) => self.results.forget(&results),
            Err(why) => tracing::debug!(%why, "the migration strategy gets its results later"),
        }
    }
}
