//! Reports in the program's log what the node has refused at its limits, a line every few seconds.

use super::status::store_counters;
use crate::service::{Joined, Service};
use core::time::Duration;
use std::sync::Arc;
use zepto_core::Refusal;

/// Time between two looks at the counters, and so between two lines.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// Refused requests that need no line: a change of voters refuses a few, and they are repeated.
const REQUESTS_ORDINARY: u64 = 10;

/// Never returns.
pub(crate) async fn log_refusals(service: Arc<Service>) {
    let Some(joined) = service.joined.get() else { return };
    let mut before = refused(&service, joined);
    loop {
        tokio::time::sleep(CHECK_EVERY).await;
        let now = refused(&service, joined);
        let [ticks, requests, connections] = core::array::from_fn(|i| now[i] - before[i]);
        if ticks > 0 {
            tracing::warn!(ticks, "the memory is full; raise --memory, or set [retention]");
        }
        if requests > REQUESTS_ORDINARY {
            tracing::warn!(requests, "the node is too busy; ask less often, or add a node");
        }
        if connections > 0 {
            tracing::warn!(connections, "too many clients; spread them over more nodes");
        }
        before = now;
    }
}

/// The ticks, requests and connections that were refused so far.
fn refused(service: &Service, joined: &Joined) -> [u64; 3] {
    let ticks = store_counters(joined).refused_full;
    let server = service.server.counters();
    let full = server.turned_away.iter().find(|(why, _)| why == "full");
    [ticks, server.refused.of(Refusal::Overloaded), full.map_or(0, |(_, count)| *count)]
}
