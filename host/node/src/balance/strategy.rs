//! Asks the migration strategy, a plugin, which partitions should move.

use super::Balancer;
use std::collections::BTreeMap;
use zepto_abi::plugin::{
    COPY_FILLING, EV_MIG_PLAN, EV_MIG_REFUSED, EV_MIG_RESULT, KIND_MIGRATION, NODE_ACTIVE,
    NODE_DEAD, NODE_JOINING, NODE_LEAVING, PARTITION_COPYING, PARTITION_PINNED, PluginStatus,
    REASON_ASKED, REASON_JOINED, REASON_LEAVING, REASON_LOAD, ROLE_COPY, ROLE_OWNER,
};
use zepto_control::ControlLog;
use zepto_core::balance::is_moving;
use zepto_core::limits::MOVES_MAX;
use zepto_core::topology::jobs::{Jobs, Move, Obstacle, PlannedMove, Role, Trigger};
use zepto_core::topology::{Assignment, MemberState, Placement};
use zepto_core::{NodeId, PartitionId};
use zepto_message as abi;
use zepto_plugin::plugins::Plugins;
use zepto_plugin::runner::Delivery;
use zepto_plugin::vet::{Question, vet_plan};
use zepto_protocol::message::{NodeLoad, PartitionLoad};

/// How long the load is measured for a plan, in milliseconds.
const WINDOW_MS: u32 = 3_000;
/// Symbols of a partition that the plugin gets to know.
const SYMBOLS: u16 = 8;

/// What the plugin wants.
pub(crate) struct Wanted {
    /// The name of the plugin.
    pub by: String,
    /// The index of the topology that it saw.
    pub placed: u64,
    /// The moves.
    pub moves: Vec<PlannedMove>,
    /// Its reason, or empty.
    pub why: String,
    /// Moves that a node may carry out at a time; zero for the default.
    pub parallel: u16,
    /// It wants to be asked again after this time.
    pub ask_again_ns: u64,
}

/// Why the plugin is asked.
#[derive(Clone, Copy)]
pub(crate) enum Reason<'a> {
    /// The members' shares have changed.
    Changed(Trigger),
    /// The plugin wanted to be asked again.
    Again,
    /// An operator asks for a plan.
    Asked(&'a str),
}

/// Asks the plugin for a plan, and checks it.
///
/// # Errors
/// There is no plan, for this reason.
pub(crate) async fn ask(
    balancer: &Balancer,
    plugins: &Plugins,
    reason: Reason<'_>,
) -> Result<Wanted, String> {
    let (by, handle) =
        plugins.of_kind(KIND_MIGRATION).ok_or("this node has no migration strategy")?;
    let loads = balancer.all_loads(WINDOW_MS, SYMBOLS).await;
    let state = balancer.log.state();
    let (placement, placed, jobs) = state.with_topology(|topology| {
        (topology.placement.clone(), topology.placed, topology.jobs.clone())
    });
    let (request, details) = question(&placement, placed, &jobs, &loads, reason);
    let mut message = request.write_with(&details);
    if message.len() as u64 > handle.message_bytes_max {
        message = request.write();
    }
    if message.len() as u64 > handle.message_bytes_max {
        return Err(format!(
            "the question has {} MiB, more than the plugin takes; raise its limits, such as \
             --limit {by}:msg=32MiB,mem=256MiB",
            message.len() >> 20
        ));
    }
    let event = Delivery::question(EV_MIG_PLAN, message);
    let answer = plugins.ask(KIND_MIGRATION, event).await.map_err(|error| error.to_string())?;
    let schedule = match vet_plan(&Question::of(&request), &answer) {
        Ok(schedule) => schedule,
        Err(error) => {
            let error = error.to_string();
            refuse(plugins, &error).await;
            return Err(format!("its plan was refused: {error}"));
        }
    };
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
    Ok(Wanted {
        by: by.to_owned(),
        placed,
        moves: schedule.moves.iter().map(planned).collect(),
        why: schedule.why.chars().filter(|c| !c.is_control()).take(64).collect(),
        parallel: u16::try_from(schedule.parallel).unwrap_or(u16::MAX),
        ask_again_ns: schedule.ask_again_ns,
    })
}

/// Tells the plugin that its plan was refused.
pub(crate) async fn refuse(plugins: &Plugins, why: &str) {
    let status = PluginStatus::Invalid.code();
    plugins
        .notify(
            KIND_MIGRATION,
            Delivery::notice(EV_MIG_REFUSED, 0, status, why.as_bytes().to_vec()),
        )
        .await;
}

/// Tells the plugin how a move has ended.
pub(crate) async fn tell_result(
    plugins: &Plugins,
    partition: PartitionId,
    failure: Option<Option<Obstacle>>,
) {
    let (status, why) = match failure {
        None => (PluginStatus::Ok, String::new()),
        Some(obstacle) => {
            let why = obstacle.map_or_else(|| "cancelled".into(), |why| why.to_string());
            (PluginStatus::Canceled, why)
        }
    };
    let event =
        Delivery::notice(EV_MIG_RESULT, partition.0.into(), status.code(), why.into_bytes());
    plugins.notify(KIND_MIGRATION, event).await;
}

/// The request for a plan.
fn question<'a>(
    placement: &'a Placement,
    placed: u64,
    jobs: &Jobs,
    loads: &'a BTreeMap<NodeId, NodeLoad>,
    reason: Reason<'a>,
) -> (abi::PlanRequest<'a>, abi::Details<'a>) {
    let index = |node: NodeId| placement.position(node).map_or(u32::MAX, |at| at as u32);
    let nodes = placement.members.iter().map(|member| {
        let load = loads.get(&member.id);
        abi::NodeLoad {
            id: &member.name,
            zone: &member.zone,
            used_bytes: load.map_or(0, |load| load.used_bytes),
            capacity_bytes: load.map_or(0, |load| load.capacity_bytes),
            cpu_micro: 0,
            state: match member.state {
                MemberState::Joining => NODE_JOINING,
                MemberState::Active => NODE_ACTIVE,
                MemberState::Leaving => NODE_LEAVING,
                MemberState::Dead => NODE_DEAD,
            },
            weight: member.weight.into(),
        }
    });
    let measured: BTreeMap<PartitionId, &PartitionLoad> = loads
        .values()
        .flat_map(|load| &load.partitions)
        .map(|load| (load.partition, load))
        .collect();
    let all = || (0u32..).map(PartitionId).zip(&placement.assignments);
    let partition = |(id, assignment): (PartitionId, &Assignment)| {
        let load = measured.get(&id);
        let pinned = if placement.pins.contains_key(&id) { PARTITION_PINNED } else { 0 };
        let copying = if is_moving(placement, assignment) { PARTITION_COPYING } else { 0 };
        abi::Partition {
            id: id.0.into(),
            bytes: load.map_or(0, |load| load.bytes),
            ticks_per_s: load.map_or(0, |load| load.ticks_per_s),
            owner: assignment.owner().map_or(u32::MAX, index),
            flags: pinned | copying,
        }
    };
    let more = |(id, assignment): (PartitionId, &Assignment)| {
        let in_sync = assignment.in_sync().map(|node| (node, 0));
        let copies = in_sync.chain(assignment.filling().map(|node| (node, COPY_FILLING)));
        let symbols = measured.get(&id).into_iter().flat_map(|load| &load.symbols);
        abi::PartitionDetails {
            copies: copies.map(|(node, flags)| abi::Copy { node: index(node), flags }).collect(),
            symbols: symbols
                .map(|load| abi::SymbolLoad {
                    name: &load.symbol,
                    ticks_per_s: load.ticks_per_s,
                    table: load.table.into(),
                })
                .collect(),
            pinned_to: placement.pins.get(&id).map(|node| index(*node)),
        }
    };
    let moving = |one: &Move| abi::ScheduledMove {
        partition: one.planned.partition.0.into(),
        from: index(one.planned.from),
        to: index(one.planned.to),
        priority: one.planned.priority,
        role: if one.planned.role == Role::Copy { ROLE_COPY } else { ROLE_OWNER },
        group: one.planned.group,
        not_before_ns: one.planned.not_before_ms.saturating_mul(1_000_000),
    };
    let begun = jobs.open().filter(|(_, one)| one.has_begun());
    let request = abi::PlanRequest {
        index: placed,
        reason: match reason {
            Reason::Changed(Trigger::Joined(_)) => REASON_JOINED,
            Reason::Changed(Trigger::Leaving(_) | Trigger::Gone(_)) => REASON_LEAVING,
            Reason::Changed(Trigger::Asked | Trigger::Rules) | Reason::Asked(_) => REASON_ASKED,
            Reason::Again => REASON_LOAD,
        },
        max_moves: (MOVES_MAX * 64) as u32,
        nodes: nodes.collect(),
        partitions: all().map(partition).collect(),
    };
    let details = abi::Details {
        addresses: placement.members.iter().map(|member| member.address.as_str()).collect(),
        partitions: all().map(more).collect(),
        partition_bits: placement.bits.into(),
        copies: placement.copies.into(),
        asked_by: if let Reason::Asked(by) = reason { by } else { "" },
        moving: begun.map(|(_, one)| moving(one)).collect(),
        bytes_per_s: jobs.bytes_per_s,
        window_ms: WINDOW_MS,
    };
    (request, details)
}
