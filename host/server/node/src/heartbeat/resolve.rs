//! Finds the addresses to which heartbeats are sent.

use super::detector::Addresses;
use crate::log::{Log, wait};
use core::time::Duration;
use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use zepto_cluster::topology::MemberState;
use zepto_control::ControlLog;
use zepto_core::NodeId;
use zepto_transport::Wakeup;

/// Time between two resolutions of the members' addresses.
const RESOLVE_EVERY: Duration = Duration::from_secs(30);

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
    loop {
        // The log's index, because new symbols do not advance the view's. Read before the view, so
        // that no change is missed.
        let index = state.index();
        let view = state.view();
        if let Err(error) = detector.wake() {
            tracing::debug!(%error, "cannot wake the failure detector");
        }
        let members: Vec<(NodeId, String)> = view
            .placement()
            .members
            .iter()
            .filter(|member| member.id != me && member.state != MemberState::Dead)
            .map(|member| (member.id, member.address.clone()))
            .collect();
        let old = addresses.load_full();
        let resolved = tokio::task::spawn_blocking(move || resolve_all(members, &old, is_v4)).await;
        if let Ok(resolved) = resolved {
            addresses.store(Arc::new(resolved));
        }
        // Resolve again when members change, and regularly, because addresses change.
        wait::for_change(&state, index, RESOLVE_EVERY).await;
    }
}

/// Resolves the names. A name that cannot be resolved keeps its last address.
fn resolve_all(
    members: Vec<(NodeId, String)>,
    old: &BTreeMap<NodeId, SocketAddr>,
    is_v4: bool,
) -> BTreeMap<NodeId, SocketAddr> {
    let resolve = |(node, name): (NodeId, String)| {
        let found = name.to_socket_addrs().ok().and_then(|addresses| {
            let mut addresses = addresses.collect::<Vec<_>>();
            // A socket sends only to addresses of its own family, except a dual one, which is IPv6.
            addresses.sort_by_key(|address| address.is_ipv4() != is_v4);
            addresses.first().copied()
        });
        if found.is_none() {
            tracing::warn!(%node, name, "cannot resolve a member's address");
        }
        found.or_else(|| old.get(&node).copied()).map(|address| (node, address))
    };
    members.into_iter().filter_map(resolve).collect()
}
