//! Describes the cluster to a migration strategy.

use std::collections::BTreeMap;
use zepto_abi::plugin::{
    COPY_FILLING, NODE_ACTIVE, NODE_DEAD, NODE_JOINING, NODE_LEAVING, PARTITION_COPYING,
    PARTITION_PINNED, REASON_ASKED, REASON_JOINED, REASON_LEAVING, REASON_LOAD, ROLE_COPY,
    ROLE_OWNER,
};
use zepto_cluster::balance::is_moving;
use zepto_cluster::controllers::strategy::Reason;
use zepto_cluster::topology::jobs::{Jobs, Move, Role, Trigger};
use zepto_cluster::topology::{Assignment, Member, MemberState, Placement};
use zepto_core::limits::MOVES_MAX;
use zepto_core::{NodeId, PartitionId};
use zepto_message as abi;
use zepto_protocol::message::{NodeLoad, PartitionLoad};

/// How long the load is measured for a plan, in milliseconds.
pub(super) const WINDOW_MS: u32 = 3_000;

/// Who asks the plugin.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Occasion {
    Leader(Reason),
    /// An operator wants to see a plan.
    Operator,
}

impl Occasion {
    fn code(self) -> u32 {
        match self {
            Self::Operator | Self::Leader(Reason::Renewed) => REASON_ASKED,
            Self::Leader(Reason::Again) => REASON_LOAD,
            Self::Leader(Reason::Changed(trigger)) => match trigger {
                Trigger::Joined(_) => REASON_JOINED,
                Trigger::Leaving(_) | Trigger::Gone(_) => REASON_LEAVING,
                Trigger::Asked | Trigger::Rules => REASON_ASKED,
                Trigger::Again | Trigger::Room => REASON_LOAD,
            },
        }
    }
}

/// The request for a plan. `placed` is the log index of the placement. The request lists the
/// running moves, and with `with_waiting` also those that are scheduled for later.
pub(super) fn question<'a>(
    placement: &'a Placement,
    placed: u64,
    jobs: &Jobs,
    loads: &'a BTreeMap<NodeId, NodeLoad>,
    occasion: Occasion,
    with_waiting: bool,
) -> (abi::PlanRequest<'a>, abi::Details<'a>) {
    let measured: BTreeMap<PartitionId, &PartitionLoad> = loads
        .values()
        .flat_map(|load| &load.partitions)
        .map(|load| (load.partition, load))
        .collect();
    let load = |id| measured.get(&id).copied();
    let all = || (0u32..).map(PartitionId).zip(&placement.assignments);
    let is_told = |one: &Move| one.has_begun() || (with_waiting && one.planned.not_before_ms > 0);
    let told = jobs.open().filter(|(_, one)| is_told(one));
    let request = abi::PlanRequest {
        index: placed,
        reason: occasion.code(),
        max_moves: (MOVES_MAX * 64) as u32,
        nodes: placement.members.iter().map(|it| node(it, loads.get(&it.id))).collect(),
        partitions: all().map(|(id, it)| partition(placement, id, it, load(id))).collect(),
    };
    let details = abi::Details {
        addresses: placement.members.iter().map(|member| member.address.as_str()).collect(),
        partitions: all().map(|(id, it)| partition_details(placement, id, it, load(id))).collect(),
        partition_bits: placement.bits.into(),
        copies: placement.copies.into(),
        asked_by: if occasion == Occasion::Operator { "operator" } else { "" },
        moving: told.map(|(_, one)| scheduled_move(placement, one)).collect(),
        bytes_per_s: jobs.bytes_per_s,
        window_ms: WINDOW_MS,
    };
    (request, details)
}

/// The position of a member in the request, by which a strategy refers to it.
fn index_of(placement: &Placement, node: NodeId) -> u32 {
    placement.position(node).map_or(u32::MAX, |at| at as u32)
}

fn node<'a>(member: &'a Member, load: Option<&NodeLoad>) -> abi::NodeLoad<'a> {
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
}

fn partition(
    placement: &Placement,
    id: PartitionId,
    assignment: &Assignment,
    load: Option<&PartitionLoad>,
) -> abi::Partition {
    let index = |node| index_of(placement, node);
    let pinned = if placement.pins.contains_key(&id) { PARTITION_PINNED } else { 0 };
    let copying = if is_moving(placement, assignment) { PARTITION_COPYING } else { 0 };
    abi::Partition {
        id: id.0.into(),
        bytes: load.map_or(0, |load| load.bytes),
        ticks_per_s: load.map_or(0, |load| load.ticks_per_s),
        owner: assignment.owner().map_or(u32::MAX, index),
        flags: pinned | copying,
    }
}

fn partition_details<'a>(
    placement: &Placement,
    id: PartitionId,
    assignment: &Assignment,
    load: Option<&'a PartitionLoad>,
) -> abi::PartitionDetails<'a> {
    let index = |node| index_of(placement, node);
    let in_sync = assignment.in_sync().map(|node| (node, 0));
    let copies = in_sync.chain(assignment.filling().map(|node| (node, COPY_FILLING)));
    let symbols = load.into_iter().flat_map(|load| &load.symbols);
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
}

fn scheduled_move(placement: &Placement, one: &Move) -> abi::ScheduledMove {
    let index = |node| index_of(placement, node);
    abi::ScheduledMove {
        partition: one.planned.partition.0.into(),
        from: index(one.planned.from),
        to: index(one.planned.to),
        priority: one.planned.priority,
        role: if one.planned.role == Role::Copy { ROLE_COPY } else { ROLE_OWNER },
        group: one.planned.group,
        not_before_ns: one.planned.not_before_ms.saturating_mul(1_000_000),
    }
}
