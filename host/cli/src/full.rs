//! Names the nodes whose memory is full, after ticks were refused as overloaded.

use core::time::Duration;

use futures_util::future::join_all;
use zepto_client::Client;
use zepto_client::message::Status;
use zepto_console::format;

/// Time for a node to send its status.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// Time for owners to tell a replica about the ticks that they have refused for it.
const TOLD_WITHIN: Duration = Duration::from_millis(100);

/// Which memory is full, and what helps.
pub async fn describe(client: &Client) -> String {
    tokio::time::sleep(TOLD_WITHIN).await;
    let view = client.view();
    let members = view.placement().members.iter().filter(|member| member.takes_part());
    let answers = members.map(|member| client.status_at(&member.address, ANSWER_WITHIN));
    let mut full: Vec<Status> = join_all(answers).await.into_iter().flatten().collect();
    full.retain(|status| status.store.refused_full > 0);
    // The others have refused ticks earlier, or have one full shard, or no room for a large copy.
    let is_nearly_used = |status: &Status| status.store.bytes >= status.store_limit_bytes / 10 * 9;
    if full.iter().any(is_nearly_used) {
        full.retain(is_nearly_used);
    }
    let names = full.iter().map(|status| {
        let [used, limit] = [status.store.bytes, status.store_limit_bytes].map(format::bytes);
        format!("node {} ({used} of {limit})", status.name)
    });
    let names = match names.collect::<Vec<_>>() {
        names if names.is_empty() => "a node".to_owned(),
        names => names.join(" and "),
    };
    format!("the memory of {names} is full; raise --memory, add a node, or set [retention]")
}
