//! Reports in the program's log what the node has refused at its limits, a line every few seconds.

use super::status::store_counters;
use crate::shards::ShardPort;
use core::time::Duration;
use std::sync::Arc;
use zepto_core::Refusal;
use zepto_rpc::{HelloRefusal, ServerTally};

/// Time between two checks of the counters, and so between two lines.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// Refused requests that need no line: a change of voters refuses a few, and they are repeated.
const REQUESTS_ORDINARY: u64 = 10;

/// Logs new refusals at a fixed interval. Never returns.
pub(super) async fn log_refusals(server: Arc<ServerTally>, shards: Vec<ShardPort>) {
    let mut before = refused(&server, &shards);
    loop {
        tokio::time::sleep(CHECK_EVERY).await;
        let now = refused(&server, &shards);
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
fn refused(server: &ServerTally, shards: &[ShardPort]) -> [u64; 3] {
    let requests = server.counters().refused.of(Refusal::Overloaded);
    [store_counters(shards).refused_full, requests, server.refused_hellos(HelloRefusal::Full)]
}
