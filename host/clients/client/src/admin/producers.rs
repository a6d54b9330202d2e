//! Reports producers that wait, because a shard has no place for them.

use super::{Problem, ProblemKind, Report};
use crate::message::{Request, Response};
use zepto_core::limits::PRODUCERS_PER_SHARD_MAX;
use zepto_core::text;
use zepto_rpc::Peers;

impl Report {
    /// Asks the members for their waiting producers.
    pub(super) async fn waiting_producers(&self, peers: &Peers) -> Option<Problem> {
        let answers = self.ask_members(peers, &Request::WaitingProducers).await;
        let waiting = answers.into_iter().filter_map(|(node, answer)| match answer {
            Ok(Response::WaitingProducers(count @ 1..)) => Some(format!("{count} at node {node}")),
            _ => None,
        });
        let waiting = Vec::from_iter(waiting).join(", ");
        (!waiting.is_empty()).then(|| {
            let summary = format!(
                "producers wait for a place ({waiting}): a shard takes {}, and half as many of one \
                 identity",
                text::count(PRODUCERS_PER_SHARD_MAX as u64)
            );
            ProblemKind::WaitingProducers.problem(summary).steps([
                "flush and free producers, or reuse them",
                "or wait: one that crashes, or ends with unacknowledged ticks, keeps its place for \
                 ten minutes",
            ])
        })
    }
}
