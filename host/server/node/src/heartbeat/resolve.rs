//! Finds the addresses to which heartbeats are sent.

use super::detector::Addresses;
use crate::log::{Log, wait};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use tokio::time::Instant;
use zepto_cluster::topology::{Member, MemberState};
use zepto_control::ControlLog;
use zepto_core::NodeId;
use zepto_transport::Wakeup;

/// Time between two resolutions of the members' addresses.
const RESOLVE_EVERY: Duration = Duration::from_secs(30);
/// A member that starts may have a new address, while name servers still tell the old one. So names
/// are resolved more often for some time.
const SETTLES_WITHIN: Duration = Duration::from_secs(90);
const RESOLVE_UNSETTLED_EVERY: Duration = Duration::from_secs(1);

/// Keeps the members' heartbeat addresses resolved. This is a task apart from the failure detector,
/// which must never wait for a name server. It wakes the detector when the topology has changed.
pub async fn resolve(
    me: NodeId,
    log: Log,
    addresses: Addresses,
    is_v4: bool,
    detector: Arc<Wakeup>,
) {
    let state = Arc::clone(log.state());
    let mut started = Vec::new();
    let mut settled_at = Instant::now();
    let mut unresolved = BTreeSet::new();
    loop {
        // The log's index, because new symbols do not advance the view's. Read before the view, so
        // that no change is missed.
        let index = state.index();
        let view = state.view();
        if let Err(error) = detector.wake() {
            tracing::debug!(%error, "cannot wake the failure detector");
        }
        let others = view.placement().members.iter().filter(|member| member.id != me);
        let members = Vec::from_iter(others.filter(|it| it.state != MemberState::Dead).cloned());
        let named = members.iter().filter(|member| member.address.parse::<SocketAddr>().is_err());
        let named = Vec::from_iter(named.map(|member| (member.id, member.incarnation)));
        if named.iter().any(|member| !started.contains(member)) {
            settled_at = Instant::now() + SETTLES_WITHIN;
        }
        started = named;
        let old = addresses.load_full();
        let resolved = tokio::task::spawn_blocking(move || resolve_all(members, &old, is_v4)).await;
        if let Ok(resolved) = resolved {
            addresses.store(Arc::new(resolved.addresses));
            for address in resolved.failed.difference(&unresolved) {
                tracing::warn!(address, "cannot resolve a member's address");
            }
            unresolved = resolved.failed;
        }
        // Resolve again when members change, and regularly, because addresses change.
        let is_settled = Instant::now() >= settled_at;
        let pause = if is_settled { RESOLVE_EVERY } else { RESOLVE_UNSETTLED_EVERY };
        wait::for_change(&state, index, pause).await;
    }
}

#[derive(Default)]
struct Resolved {
    addresses: BTreeMap<NodeId, SocketAddr>,
    /// The names that have not resolved.
    failed: BTreeSet<String>,
}

/// Resolves the names. A name that cannot be resolved keeps its last address.
fn resolve_all(members: Vec<Member>, old: &BTreeMap<NodeId, SocketAddr>, is_v4: bool) -> Resolved {
    let mut resolved = Resolved::default();
    for Member { id, address, .. } in members {
        // A socket sends only to addresses of its own family, except a dual one, which is IPv6.
        let all = address.to_socket_addrs().ok();
        let found = all.and_then(|all| all.min_by_key(|it| it.is_ipv4() != is_v4));
        if found.is_none() {
            resolved.failed.insert(address);
        }
        resolved.addresses.extend(found.or_else(|| old.get(&id).copied()).map(|it| (id, it)));
    }
    resolved
}
