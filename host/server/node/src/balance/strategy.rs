//! Asks the migration strategy, a plugin, which partitions should move.

use super::Balancer;
use super::guard::Withheld;
use super::question::{Occasion, WINDOW_MS, question};
use crate::log::Log;
use std::sync::Arc;
use zepto_abi::plugin::{
    EV_MIG_PLAN, EV_MIG_REFUSED, EV_MIG_RESULT, FLAG_STAY_ON_FAILURE, KIND_MIGRATION, PluginStatus,
    ROLE_COPY,
};
use zepto_cluster::balance::Rest;
use zepto_cluster::controllers::strategy::{Answer, MoveResult, Plugin};
use zepto_cluster::topology::Placement;
use zepto_cluster::topology::jobs::{PlannedMove, Role};
use zepto_control::ControlLog;
use zepto_core::PartitionId;
use zepto_core::time::Nanos;
use zepto_message as abi;
use zepto_plugin::manager::{Handle, NoReply};
use zepto_plugin::plugins::Plugins;
use zepto_plugin::runner::Delivery;
use zepto_plugin::vet::{Question, Rejected, vet_plan};

/// Symbols of a partition that the plugin gets to know.
const SYMBOLS: u16 = 8;
/// The first minor version of the interface whose plugins expect waiting moves among those that
/// move. An older one would leave them out of its next plan, and so cancel them.
const WAITING_SINCE: u16 = 4;

/// The migration strategy of this node.
pub(super) struct Strategy {
    pub name: String,
    pub handle: Handle,
}

/// Why there is no plan.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoPlan {
    #[error(transparent)]
    Withheld(#[from] Withheld),
    #[error(transparent)]
    NoReply(#[from] NoReply),
    #[error("its plan was refused: {0}")]
    Refused(String),
    #[error(
        "the question has {mib} MiB, more than the plugin takes; raise its limits, such as \
         --limit {name}:msg=32MiB,mem=256MiB"
    )]
    TooLarge { mib: usize, name: String },
}

/// Lets plugins find the partitions of the symbols that the log has issued.
pub(super) fn offer_partitions(plugins: &Plugins, log: &Log) {
    let state = Arc::clone(log.state());
    plugins
        .partitions()
        .set(move |table, name| Some(state.view().partition(table, state.symbol_id(name)?).0));
}

impl Strategy {
    /// The strategy among the plugins.
    pub fn among(plugins: &Plugins) -> Option<Self> {
        let (name, handle) = plugins.of_kind(KIND_MIGRATION)?;
        for (other, _) in plugins.all_of_kind(KIND_MIGRATION).skip(1) {
            tracing::warn!("a node asks only one migration strategy: {name}, and not {other}");
        }
        Some(Self { name: name.to_owned(), handle: handle.clone() })
    }

    /// The plugin as the controller sees it.
    pub fn at(&self, now: Nanos) -> Plugin {
        let report = self.handle.report.borrow();
        let revision = report.reloads + report.rollbacks + report.configurations;
        Plugin { now, revision, restarts: report.restarts }
    }

    /// Whether the plugin has asked that nothing moves while it fails.
    pub fn stays_on_failure(&self) -> bool {
        self.handle.report.borrow().flags & FLAG_STAY_ON_FAILURE != 0
    }

    /// Asks for a plan and checks it. Also returns the index of the topology that it is for.
    pub async fn ask(
        &self,
        balancer: &Balancer,
        occasion: Occasion,
    ) -> Result<(Answer, u64), NoPlan> {
        balancer.check_not_suspended()?;
        let loads = balancer.all_loads(WINDOW_MS, SYMBOLS).await;
        let asking = async {
            let (placement, placed, jobs) = balancer.log.state().with_topology(|topology| {
                (topology.placement.clone(), topology.placed, topology.jobs.clone())
            });
            let with_waiting = self.handle.report.borrow().minor >= WAITING_SINCE;
            let (request, details) =
                question(&placement, placed, &jobs, &loads, occasion, with_waiting);
            let event = Delivery::question(EV_MIG_PLAN, self.message(&request, &details)?);
            let bytes = self.handle.ask(event).await?;
            match self.answer(&request, &bytes, &placement) {
                Ok(answer) => Ok((answer, placed)),
                Err(error) => {
                    self.refuse(&error.to_string()).await;
                    Err(NoPlan::Refused(error.to_string()))
                }
            }
        };
        balancer.guarded(asking).await?
    }

    /// Encodes the request for a plan, with `details` if they fit the plugin's message limit.
    fn message(
        &self,
        request: &abi::PlanRequest<'_>,
        details: &abi::Details<'_>,
    ) -> Result<Vec<u8>, NoPlan> {
        let fits = |message: &[u8]| message.len() as u64 <= self.handle.message_bytes_max;
        let whole = Some(request.write_with(details)).filter(|message| fits(message));
        let message = whole.unwrap_or_else(|| request.write());
        if fits(&message) {
            Ok(message)
        } else {
            Err(NoPlan::TooLarge { mib: message.len() >> 20, name: self.name.clone() })
        }
    }

    fn answer(
        &self,
        request: &abi::PlanRequest<'_>,
        bytes: &[u8],
        placement: &Placement,
    ) -> Result<Answer, Rejected> {
        let schedule = vet_plan(&Question::of(request), bytes)?;
        let id = |node: u32| placement.members[node as usize].id;
        let planned = |one: &abi::ScheduledMove| PlannedMove {
            priority: one.priority,
            group: one.group,
            not_before_ms: one.not_before_ns / 1_000_000,
            ..PlannedMove::new(
                PartitionId(one.partition as u32),
                id(one.from),
                id(one.to),
                if one.role == ROLE_COPY { Role::Copy } else { Role::Owner },
            )
        };
        Ok(Answer {
            by: self.name.clone(),
            moves: schedule.moves.iter().map(planned).collect(),
            rest: match abi::Rest::read(bytes)?.beside(&schedule.moves) {
                abi::Rest::Stays | abi::Rest::Unspecified => Rest::Stays,
                abi::Rest::Copies => Rest::Copies,
                abi::Rest::Balanced => Rest::Balanced,
            },
            why: schedule.why.chars().filter(|c| !c.is_control()).take(64).collect(),
            parallel: u16::try_from(schedule.parallel).unwrap_or(u16::MAX),
            ask_again_ns: schedule.ask_again_ns,
        })
    }

    /// Tells the plugin that its plan was refused.
    pub async fn refuse(&self, why: &str) {
        let event = Delivery::notice(EV_MIG_REFUSED, 0, PluginStatus::Invalid.code(), why.into());
        self.handle.notify(event).await;
    }

    /// Tells the plugin how moves have ended.
    pub async fn tell(&self, results: &[MoveResult]) {
        for (partition, result) in results {
            let (status, why) = match result {
                Ok(()) => (PluginStatus::Ok, String::new()),
                Err(None) => (PluginStatus::Canceled, "cancelled".into()),
                Err(Some(obstacle)) => (PluginStatus::Canceled, obstacle.to_string()),
            };
            let token = partition.0.into();
            let body = why.into_bytes();
            let event = Delivery::notice(EV_MIG_RESULT, token, status.code(), body);
            self.handle.notify(event).await;
        }
    }
}
