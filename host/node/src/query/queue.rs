//! How many queries run at a time, and which of them share their work.

use super::summaries::Summaries;
use super::turns::Turns;
use super::{Coordinator, Owner};
use crate::log::Log;
use crate::refusal::refused;
use crate::shards::ShardPort;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};
use zepto_core::Refusal;
use zepto_core::limits::QUERIES_MAX;
use zepto_protocol::message::{PartialResult, Query, QueryKind, Response, SubQuery};
use zepto_rpc::Failure;

/// Stands for the partitions of all owners.
const WHOLE_CLUSTER: u64 = 0;

/// The queries of this node.
pub struct Queries {
    coordinator: Coordinator<Log>,
    owner: Arc<Owner>,
    running: Semaphore,
    /// Held by a summary that came while no other summary had it.
    first: Semaphore,
    /// The encoded answers to all further summaries.
    shared: Summaries<Arc<Vec<u8>>>,
    /// The clients whose shared answer is ready.
    turns: Turns,
    /// This node's parts of summaries.
    parts: Summaries<PartialResult>,
}

impl Queries {
    /// No query runs yet.
    pub fn new(coordinator: Coordinator<Log>, owner: Arc<Owner>) -> Arc<Self> {
        let (running, first) = (Semaphore::new(QUERIES_MAX), Semaphore::new(1));
        let (shared, parts) = (Summaries::default(), Summaries::default());
        let shards = owner.shards.clone();
        let turns = Turns::new(move || shards.iter().any(ShardPort::takes_ticks));
        Arc::new(Self { coordinator, owner, running, first, shared, turns, parts })
    }

    /// The encoded answer to a query. Clients that ask for a summary at once get the same bytes.
    pub async fn answer(
        self: &Arc<Self>,
        query: Query,
        deadline: Instant,
    ) -> Result<Vec<u8>, Failure> {
        let first = (query.ask == QueryKind::Summary).then(|| self.first.try_acquire());
        if first.as_ref().is_some_and(|first| first.is_err() || !self.turns.is_empty()) {
            let (queries, whole) = (Arc::clone(self), Query { partial: false, ..query.clone() });
            let make = async move || {
                // Clients that ask again and again would otherwise keep the owners busy.
                queries.turns.pass().await;
                queries.run(whole, deadline).await.map(Arc::new)
            };
            // Only complete answers are shared. A failure depends on the deadline of the client,
            // and on whether it accepts a partial answer.
            let shared = timeout_at(halfway(deadline), self.shared.answer(WHOLE_CLUSTER, make));
            if let Ok(Ok(answer)) = shared.await {
                self.turns
                    .wait(answer.len(), || Arc::strong_count(&answer), halfway(deadline))
                    .await;
                return Ok(Arc::unwrap_or_clone(answer));
            }
        }
        self.run(query, deadline).await
    }

    /// Runs a query. Queries beyond the limit wait in turn, for up to half of their time.
    async fn run(&self, query: Query, deadline: Instant) -> Result<Vec<u8>, Failure> {
        let Ok(Ok(_permit)) = timeout_at(halfway(deadline), self.running.acquire()).await else {
            let text =
                format!("{QUERIES_MAX} other queries are running; try again in a few seconds");
            return Err(refused(Refusal::Overloaded, &text));
        };
        let answer =
            self.coordinator.answer(query, deadline, |part| self.answer_part(part)).await?;
        Ok(Response::Answer(answer).encode())
    }

    /// Answers this node's part of a query, on a thread that may block: large series take long.
    pub async fn answer_part(&self, part: SubQuery) -> Result<PartialResult, Failure> {
        let owner = Arc::clone(&self.owner);
        let ownership = match &part {
            SubQuery::Summary { ownership } => Some(*ownership),
            SubQuery::Series { .. } => None,
        };
        let read = async move || match spawn_blocking(move || owner.answer(&part)).await {
            Ok(part) => part.map_err(Failure::from),
            Err(error) => Err(Failure::Unknown(error.to_string())),
        };
        match ownership {
            Some(ownership) => self.parts.answer(ownership, read).await,
            None => read().await,
        }
    }
}

fn halfway(deadline: Instant) -> Instant {
    let now = Instant::now();
    now + deadline.saturating_duration_since(now) / 2
}
