//! Reports producers that wait, because a shard has no place for them.

use super::status::joined;
use super::{ProblemKind, Report};
use crate::message::{Request, Response};
use zepto_core::limits::PRODUCERS_PER_SHARD_MAX;
use zepto_core::text;
use zepto_rpc::Peers;

impl Report {
    /// Asks the members for their waiting producers, and appends these to the report's problem.
    #[doc(hidden)]
    pub async fn add_waiting_producers(&mut self, peers: &Peers) {
        let answers = self.ask_members(peers, &Request::WaitingProducers).await;
        let waiting = answers.into_iter().filter_map(|(node, answer)| match answer {
            Ok(Response::WaitingProducers(count @ 1..)) => Some(format!("{count} at node {node}")),
            _ => None,
        });
        let waiting = Vec::from_iter(waiting).join(", ");
        let text = (!waiting.is_empty()).then(|| {
            format!(
                "producers wait for a place ({waiting}): a shard takes {}, and half as many of one \
                 identity; one that crashes, or ends with unacknowledged ticks, keeps its place \
                 for ten minutes; flush and free producers, or reuse them",
                text::count(PRODUCERS_PER_SHARD_MAX as u64)
            )
        });
        let problem = ProblemKind::WaitingProducers.of(text);
        self.problem = joined(self.problem.take().into_iter().chain(problem));
    }
}
