//! Forgets the addresses of nodes that are gone: their connections and counters. Otherwise metrics
//! would show them until this node restarts, and the pools of connections would become full.

use crate::log::{Log, wait};
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::Instant;
use zepto_control::ControlLog;
use zepto_rpc::Peers;

/// Longest time between two checks. A late call may use an address after it was forgotten.
const CHECK_EVERY: Duration = Duration::from_secs(60);

/// Keeps only addresses of members in `peers`, and only those of the log's peers in `consensus`.
pub(crate) async fn forget(log: Log, peers: Peers, consensus: Peers) {
    let state = Arc::clone(log.state());
    loop {
        // Read the index before the view, so that no change is missed.
        let mut index = state.index();
        let view = state.view();
        let members: BTreeSet<&str> =
            view.placement().members.iter().map(|member| member.address.as_str()).collect();
        peers.keep_only(|address| members.contains(address));
        let logged = log.peers().into_iter().map(|(peer, _)| peer.address);
        let logged: BTreeSet<String> = logged.chain(log.places()).collect();
        consensus.keep_only(|address| logged.contains(address));
        let until = Instant::now() + CHECK_EVERY;
        while state.view().index() == view.index() && Instant::now() < until {
            wait::for_change(&state, index, until.saturating_duration_since(Instant::now())).await;
            index = state.index();
        }
    }
}
