//! What would move, how long that would take, and how busy partitions are.

use super::Shortage;
use crate::connection::ask::{answer, impossible};
use crate::message::{NamedPlan, NodeLoad, PartitionLoad, Request, Response};
use crate::{Client, ClientError};
use core::time::Duration;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use zepto_cluster::forecast::Forecast;
use zepto_cluster::room::Sizes;
use zepto_cluster::topology::jobs::{PlannedMove, Role};
use zepto_cluster::topology::{MemberState, Placement};
use zepto_core::slot::SLOT_BYTES;
use zepto_core::{NodeId, PartitionId};

/// Bytes per second that a node is expected to send without a limit.
const BYTES_PER_S: u64 = 200 << 20;
/// How long the load is measured, in milliseconds.
const WINDOW_MS: u32 = 1_000;

/// The loads of partitions.
pub type Loads = BTreeMap<PartitionId, PartitionLoad>;

/// What a plan is for.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Goal {
    /// Every node gets its share, by the built-in policy.
    Balance,
    /// The moves that the named strategy plugin proposes on the answering member.
    Strategy(String),
    /// These nodes leave.
    Drain(Vec<String>),
    /// All nodes of this zone leave.
    DrainZone(String),
}

/// A plan with its consequences.
#[derive(Debug)]
#[non_exhaustive]
pub struct Plan {
    /// The plan for [`Operation::Apply`](super::Operation::Apply). It is never `None`.
    pub named: Option<NamedPlan>,
    /// The placement now and in the end.
    pub forecast: Forecast,
    /// The load of each partition; `None` unless all members reported theirs.
    pub loads: Option<Loads>,
    /// What has to be sent, if the loads are known.
    pub cost: Option<Cost>,
    /// The memory use and limits of the members that answered.
    pub sizes: Sizes,
    /// Why the ticks would not fit, if so.
    pub shortage: Option<Shortage>,
}

/// What a plan has to send.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cost {
    /// Ticks of all new copies.
    pub ticks: u64,
    /// Their bytes in memory.
    pub bytes: u64,
    /// An estimate of the time, for 200 MiB/s from each node.
    pub seconds: u64,
}

impl Client {
    /// Makes a plan, and measures for a second what it would cost. Nothing moves.
    pub async fn plan(&self, goal: Goal) -> Result<Plan, ClientError> {
        let (_, now) = self.balancing().await?;
        let (strategy, leave) = match goal {
            Goal::Balance => (None, Vec::new()),
            Goal::Strategy(name) => (Some(name), Vec::new()),
            Goal::Drain(nodes) => (None, nodes),
            Goal::DrainZone(zone) => (None, in_zone(&now, &zone)?),
        };
        // Allow extra time, because a strategy measures the load before it plans.
        let named = self.within(4 * self.timeout).ask_for_plan(strategy.as_deref(), &leave).await?;
        let loads = self.loads(&now, 0).await.ok();
        let sizes = self.sizes(&now).await;
        let id = |name: &String| now.member_named(name).map(|member| member.id);
        let leaving: Vec<NodeId> = leave.iter().filter_map(id).collect();
        let forecast = match strategy {
            Some(_) => Some(Forecast::of_moves(now.clone(), &moves_of(&named, &now))),
            None if leave.is_empty() => Some(Forecast::of(now)),
            None => Forecast::without(now, &leaving).filter(|_| leaving.len() == leave.len()),
        };
        let no_member = || impossible(format!("{} is not an active member", leave.join(", ")));
        let forecast = forecast.ok_or_else(no_member)?;
        let cost = loads.as_ref().map(|loads| Cost::of(&forecast, loads));
        let shortage = Shortage::of(&forecast, &leaving, &sizes);
        Ok(Plan { named: Some(named), forecast, loads, cost, sizes, shortage })
    }

    /// A plan of the strategy plugin with this name, or of the built-in policy. Nothing moves.
    ///
    /// # Errors
    /// There is no plan, or no member answers.
    pub async fn make_plan(
        &self,
        strategy: Option<&str>,
        within: Duration,
    ) -> Result<NamedPlan, ClientError> {
        self.within(within).ask_for_plan(strategy, &[]).await
    }

    async fn ask_for_plan(
        &self,
        strategy: Option<&str>,
        leave: &[String],
    ) -> Result<NamedPlan, ClientError> {
        let strategy = strategy.map(str::to_owned);
        let leave = leave.to_vec();
        let response = self.ask(Request::MakePlan { strategy, leave }).await?;
        answer!(response, Response::Plan(plan) => *plan)
    }

    /// Asks every member of a placement how busy its partitions are during a second, and for this
    /// many of the busiest symbols of each.
    ///
    /// # Errors
    /// A member does not answer.
    pub async fn loads(&self, placement: &Placement, symbols: u16) -> Result<Loads, ClientError> {
        let members = placement.members.iter().filter(|member| member.takes_part());
        let members: Vec<Self> =
            members.map(|member| self.at(&member.address).within(2 * self.timeout)).collect();
        let mut loads = Loads::new();
        for answer in join_all(members.iter().map(|member| member.load(WINDOW_MS, symbols))).await {
            loads.extend(answer?.partitions.into_iter().map(|load| (load.partition, load)));
        }
        Ok(loads)
    }

    pub(super) async fn load(&self, window_ms: u32, symbols: u16) -> Result<NodeLoad, ClientError> {
        let response = self.ask(Request::Loads { window_ms, symbols }).await?;
        answer!(response, Response::Loads(load) => *load)
    }
}

fn in_zone(placement: &Placement, zone: &str) -> Result<Vec<String>, ClientError> {
    let members = placement.members.iter();
    let there = members.filter(|m| m.state == MemberState::Active && m.zone == zone);
    let names: Vec<String> = there.map(|member| member.name.clone()).collect();
    let none = || impossible(format!("no active node is in zone {zone:?}"));
    (!names.is_empty()).then_some(names).ok_or_else(none)
}

fn moves_of(plan: &NamedPlan, placement: &Placement) -> Vec<PlannedMove> {
    let id = |name: &str| placement.member_named(name).map(|member| member.id);
    let planned = plan.moves.iter().filter_map(|one| {
        let role = Role::named(&one.role)?;
        Some(PlannedMove::new(PartitionId(one.partition), id(&one.from)?, id(&one.to)?, role))
    });
    planned.collect()
}

impl Cost {
    fn of(forecast: &Forecast, loads: &Loads) -> Self {
        let mut cost = Self::default();
        let mut by_sender: BTreeMap<NodeId, u64> = BTreeMap::new();
        for copy in forecast.copies() {
            let Some(load) = loads.get(&copy.partition) else { continue };
            cost.ticks += load.ticks;
            cost.bytes += load.bytes;
            *by_sender.entry(copy.from).or_default() += load.ticks * SLOT_BYTES;
        }
        cost.seconds = by_sender.into_values().max().unwrap_or_default().div_ceil(BYTES_PER_S);
        cost
    }
}
