//! How many queries run at a time, and which of them share their work.

use super::line::Line;
use super::owner::Checked;
use super::scans::Scans;
use super::summaries::Summaries;
use super::turns::Turns;
use super::{Coordinator, Owner};
use crate::context::Joined;
use crate::log::Log;
use crate::shards::ShardPort;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};
use zepto_control::ControlLog;
use zepto_core::Refusal;
use zepto_core::limits::QUERIES_MAX;
use zepto_protocol::message::{PartialResult, Query, QueryKind, Response, SeriesQuery, SubQuery};
use zepto_rpc::{Failure, Peers};

/// Stands for the partitions of all owners.
const WHOLE_CLUSTER: u64 = 0;

/// The queries of this node.
pub struct Queries {
    coordinator: Coordinator<Log>,
    owner: Arc<Owner>,
    /// Queries for the newest ticks. They take little time, so they wait for no others.
    newest: Line,
    /// All other queries.
    others: Line,
    /// This node's long parts of queries.
    scans: Arc<Scans>,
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
    pub(crate) fn new(joined: &Joined, peers: Peers) -> Arc<Self> {
        let Joined { node: me, log, shards, .. } = joined.clone();
        let owner = Arc::new(Owner { me, state: Arc::clone(log.state()), shards });
        let coordinator = Coordinator { log, me, peers };
        let any_shard = |is: fn(&ShardPort) -> bool| {
            let shards = owner.shards.clone();
            move || shards.iter().any(is)
        };
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Arc::new(Self {
            newest: Line::new(QUERIES_MAX),
            others: Line::new(QUERIES_MAX),
            scans: Scans::new(cores, any_shard(ShardPort::is_behind)),
            first: Semaphore::new(1),
            shared: Summaries::default(),
            turns: Turns::new(any_shard(ShardPort::takes_ticks)),
            parts: Summaries::default(),
            coordinator,
            owner,
        })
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
        let line = match &query.ask {
            QueryKind::Series { of: SeriesQuery::Last(_) | SeriesQuery::Since { .. }, .. } => {
                &self.newest
            }
            _ => &self.others,
        };
        let _place = line.enter(halfway(deadline)).await?;
        let local = |part| self.answer_part(part, deadline);
        Ok(Response::Answer(self.coordinator.answer(query, deadline, local).await?).encode())
    }

    /// Answers this node's part of a query.
    pub async fn answer_part(
        &self,
        part: SubQuery,
        deadline: Instant,
    ) -> Result<PartialResult, Failure> {
        let owner = Arc::clone(&self.owner);
        match part {
            SubQuery::Summary { ownership } => {
                self.parts
                    .answer(ownership, move || block(move || owner.summaries(ownership)))
                    .await
            }
            SubQuery::Series { table, symbol, epoch, range, of } => {
                match block(move || owner.series((table, symbol), epoch, range, of)).await? {
                    Checked::Answer(part) => Ok(part),
                    Checked::Long(scan) => {
                        self.scans.run(halfway(deadline), move || Ok(scan.run()?)).await
                    }
                }
            }
        }
    }
}

/// Runs work that waits for replicas, on a thread that may block.
async fn block<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, (Refusal, String)> + Send + 'static,
) -> Result<T, Failure> {
    match spawn_blocking(work).await {
        Ok(done) => Ok(done?),
        Err(error) => Err(Failure::Unknown(error.to_string())),
    }
}

fn halfway(deadline: Instant) -> Instant {
    let now = Instant::now();
    now + deadline.saturating_duration_since(now) / 2
}
