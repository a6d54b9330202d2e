//! Immutable snapshots of the members and of the routes of series.

use crate::client::{self, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::handle::{Out, destroy, get};
use crate::sized::{self, extensible};
use crate::status::*;
use crate::text::zepto_str;
use core::time::Duration;
use std::sync::Arc;
use zepto_cluster::topology::{Member, MemberState, Placement};
use zepto_cluster::view::{OFFLINE, View};
use zepto_core::symbols;

/// In the control log, but not active yet.
pub const ZEPTO_MEMBER_JOINING: u32 = 1;
/// Owns partitions and serves requests.
pub const ZEPTO_MEMBER_ACTIVE: u32 = 2;
/// Still serves requests while its partitions move to other members.
pub const ZEPTO_MEMBER_LEAVING: u32 = 3;
/// Has left, or was declared dead.
pub const ZEPTO_MEMBER_DEAD: u32 = 4;

/// The members at one index of the control log. Free it with `zepto_members_free`.
pub struct zepto_members(Arc<View>);

/// A member. Its texts are valid until the snapshot is freed.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_member {
    /// `sizeof` of this struct.
    pub struct_size: u32,
    /// `ZEPTO_MEMBER_*`, or a value of a later version.
    pub state: u32,
    /// Node number, never reused.
    pub node: u32,
    /// Weight; 100 is the default.
    pub weight: u32,
    /// Incarnation: increases with each start of the node.
    pub incarnation: u64,
    /// Node id from the configuration.
    pub name: zepto_str,
    /// Address, `host:port`.
    pub address: zepto_str,
    /// Zone, or empty.
    pub zone: zepto_str,
    /// Number of partitions that the member owns.
    pub partitions: u32,
    /// 0.
    pub reserved: u32,
}
extensible!(zepto_member = 80);

impl zepto_member {
    /// Borrows the texts of `member`.
    pub(crate) fn of(member: &Member, placement: &Placement) -> Self {
        Self {
            struct_size: size_of::<Self>() as u32,
            state: state_of(member.state),
            node: member.id.0,
            weight: member.weight.into(),
            incarnation: member.incarnation.0,
            name: zepto_str::of(&member.name),
            address: zepto_str::of(&member.address),
            zone: zepto_str::of(&member.zone),
            partitions: placement.owned_by(member.id).count() as u32,
            reserved: 0,
        }
    }
}

/// Where the ticks of a series are sent.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_route {
    /// `sizeof` of this struct.
    pub struct_size: u32,
    /// Partition of the series.
    pub partition: u32,
    /// Epoch of the partition: the index of the log entry that last changed its owner or copies.
    pub epoch: u64,
    /// Node number of the owner; 0 if there is none.
    pub node: u32,
    /// 1 if the owner takes ticks.
    pub online: u32,
}
extensible!(zepto_route = 24);

/// Returns the members as this client knows them now. [any thread] [callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `out` writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_members_get(
    client: *const zepto_client,
    out: *mut *mut zepto_members,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |client: &zepto_client| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        out.put(zepto_members(client.shared.client.view()))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { client::with_client(client, error, body) }
}

/// Waits until the index of the topology is above `after_index`, and returns the members; fails
/// with `ZEPTO_E_TIMEOUT` if nothing changed. Index 0 returns at once.
/// [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_members_get`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_members_wait(
    client: *const zepto_client,
    after_index: u64,
    timeout_ns: u64,
    out: *mut *mut zepto_members,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |client: &zepto_client| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        let shared = &client.shared;
        let within = Duration::from_nanos(timeout_ns);
        let future =
            shared.client.wait_until("the topology has not changed", within, |placement| {
                placement.index > after_index
            });
        shared.block_on(future)??;
        out.put(zepto_members(shared.client.view()))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { client::with_client(client, error, body) }
}

/// Returns the number of members; 0 for NULL. [any thread] [callback-safe]
///
/// # Safety
/// `members` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_members_count(members: *const zepto_members) -> usize {
    // SAFETY: guaranteed by the caller.
    let members = unsafe { members.as_ref() };
    members.map_or(0, |members| members.0.placement().members.len())
}

/// Returns the log index of the snapshot; 0 for NULL. [any thread] [callback-safe]
///
/// # Safety
/// Same as `zepto_members_count`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_members_index(members: *const zepto_members) -> u64 {
    // SAFETY: guaranteed by the caller.
    unsafe { members.as_ref() }.map_or(0, |members| members.0.index())
}

/// Returns the member at index `place`, from 0. [any thread] [callback-safe]
///
/// # Safety
/// `members` must be a valid handle, `out` writable with `struct_size` set.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_members_at(
    members: *const zepto_members,
    place: usize,
    out: *mut zepto_member,
) -> zepto_status {
    let body = || {
        // SAFETY: guaranteed by the caller.
        let members = unsafe { get(members, "members") }?;
        let placement = members.0.placement();
        let member = placement.members.get(place);
        let member = member.ok_or_else(|| {
            Failure::new(ZEPTO_E_NOT_FOUND, format!("no member at index {place}"))
        })?;
        // SAFETY: guaranteed by the caller.
        unsafe { sized::write(out, &zepto_member::of(member, placement)) }
    };
    // SAFETY: `error` may be NULL.
    unsafe { crate::handle::call(None, core::ptr::null_mut(), body) }
}

fn state_of(state: MemberState) -> u32 {
    match state {
        MemberState::Joining => ZEPTO_MEMBER_JOINING,
        MemberState::Active => ZEPTO_MEMBER_ACTIVE,
        MemberState::Leaving => ZEPTO_MEMBER_LEAVING,
        MemberState::Dead => ZEPTO_MEMBER_DEAD,
    }
}

/// Returns the route of a series in this snapshot. [any thread] [callback-safe]
///
/// # Safety
/// Same as `zepto_members_at`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_members_route(
    members: *const zepto_members,
    table: u16,
    symbol: u32,
    out: *mut zepto_route,
) -> zepto_status {
    let body = || {
        // SAFETY: guaranteed by the caller.
        let view = &unsafe { get(members, "members") }?.0;
        let route = view.route(table, symbols::for_cluster(symbol));
        let filled = zepto_route {
            struct_size: size_of::<zepto_route>() as u32,
            partition: route.partition.0,
            epoch: view.epoch(route.partition).0,
            node: view.owner(route.partition).map_or(0, |owner| owner.id.0),
            online: u32::from(route.destination != OFFLINE),
        };
        // SAFETY: guaranteed by the caller.
        unsafe { sized::write(out, &filled) }
    };
    // SAFETY: `error` may be NULL.
    unsafe { crate::handle::call(None, core::ptr::null_mut(), body) }
}

/// Frees a snapshot. [any thread] [callback-safe]
///
/// # Safety
/// `members` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_members_free(members: *mut zepto_members) {
    // SAFETY: guaranteed by the caller.
    unsafe { destroy(members) }
}
