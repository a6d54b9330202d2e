//! Admission control: queries may not starve ticks and heartbeats, however many clients ask.
//!
//! * [`queue`]: at most [`QUERIES_MAX`] queries run at a time. The others wait, or are refused and
//!   told when to come back.
//! * [`scans`]: long scans run one for each core, and are throttled while the shards are behind.
//! * [`summaries`]: concurrent requests for the summary of all symbols share one.

mod queue;
mod scans;
mod summaries;

use super::coordinator::Coordinator;
use super::images::{Images, writer};
use super::owner::{Checked, Owner};
use crate::context::Joined;
use crate::log::Log;
use crate::service::refusal::catch_up;
use crate::shards::ShardPort;
use crate::tasks::Tasks;
use core::time::Duration;
use queue::Queue;
use scans::{Scans, sending_bytes, sending_part};
use std::sync::Arc;
use summaries::Summaries;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};
use zepto_core::Refusal;
use zepto_core::limits::QUERIES_MAX;
use zepto_core::partitions::Partitions;
use zepto_protocol::message::{
    PartialResult, Query, QueryKind, ReadAnswer, Response, Restriction, SeriesQuery, SubQuery,
};
use zepto_rpc::Rejection;
use zepto_rpc::{HandlerError, Peers};
use zepto_store::reading::{Step, Wanted};

/// The key of shared answers, which are all about the partitions of all owners.
const WHOLE_CLUSTER: u64 = 0;
/// Pause before ticks are read again that were damaged on the disk.
const REPAIRED_AFTER: Duration = Duration::from_millis(50);

/// The queries of this node.
pub struct Queries {
    coordinator: Coordinator<Log>,
    owner: Arc<Owner>,
    /// Queries for the newest ticks. They take little time, so they wait for no others.
    newest: Queue,
    /// All other queries.
    others: Queue,
    /// This node's long parts of queries.
    scans: Arc<Scans>,
    /// Held by the one summary that is not shared: a lone client keeps its own deadline.
    first: Semaphore,
    /// The encoded answers to all further summaries.
    shared: Summaries<Vec<u8>>,
    /// This node's parts of summaries.
    parts: Summaries<PartialResult>,
    /// This node's parts of summaries that may be partial, which must not queue behind a part that
    /// waits for a replica.
    partial_parts: Summaries<PartialResult>,
}

/// A step of a scan, and the series that its caller may see.
struct RestrictedStep {
    restriction: Restriction,
    step: Step,
}

impl Queries {
    /// Starts the query service of a member, with empty queues.
    pub(crate) fn start(
        joined: &Joined,
        peers: Peers,
        images: Images,
        tasks: &mut Tasks,
    ) -> Arc<Self> {
        let Joined { node: me, log, shards, .. } = joined.clone();
        let owner = Arc::new(Owner::of(joined, images));
        let coordinator = Coordinator { log, me, peers };
        let is_behind = move || shards.iter().any(ShardPort::is_behind);
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let queries = Arc::new(Self {
            partial_parts: Summaries::default(),
            newest: Queue::new(QUERIES_MAX),
            others: Queue::new(QUERIES_MAX),
            scans: Scans::new(cores, is_behind),
            first: Semaphore::new(1),
            shared: Summaries::default(),
            parts: Summaries::default(),
            coordinator,
            owner: Arc::clone(&owner),
        });
        if owner.images.has_files() {
            tasks.spawn(writer::run(Arc::clone(&queries), owner));
        }
        queries
    }

    /// Runs the node's own work like a scan, if its turn comes before `latest`.
    pub(super) async fn in_turn<T: Send + 'static>(
        &self,
        latest: Instant,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, HandlerError> {
        self.scans.run(latest, move || Ok(work()), |_| Duration::ZERO).await
    }

    /// The encoded answer to a query. Clients that ask for a summary at once get the same bytes.
    pub async fn answer(
        self: &Arc<Self>,
        query: Query,
        deadline: Instant,
    ) -> Result<Vec<u8>, HandlerError> {
        let first = (query.ask == QueryKind::Summary).then(|| self.first.try_acquire());
        if let Some(Err(_)) = first {
            let queries = Arc::clone(self);
            let whole = Query { partial: false, ..query.clone() };
            let make = async move || queries.run(whole, deadline).await;
            // Only complete answers are shared. A failure depends on the deadline of the client,
            // and on whether it accepts a partial answer.
            let shared = timeout_at(halfway(deadline), self.shared.answer(WHOLE_CLUSTER, make));
            if let Ok(Ok(answer)) = shared.await {
                return Ok(answer);
            }
        }
        self.run(query, deadline).await
    }

    /// Runs a query. Queries beyond the limit wait in a queue.
    async fn run(&self, query: Query, deadline: Instant) -> Result<Vec<u8>, HandlerError> {
        use SeriesQuery::{Last, Since, UnconfirmedLast};
        let queue = match &query.ask {
            QueryKind::Series { of: Last(_) | UnconfirmedLast(_) | Since { .. }, .. } => {
                &self.newest
            }
            _ => &self.others,
        };
        let _permit = queue.enter(halfway(deadline)).await?;
        let local = |part| self.answer_part(part, deadline);
        Ok(Response::Answer(self.coordinator.answer(query, deadline, local).await?).encode())
    }

    /// Answers this node's part of a cut.
    pub async fn ends(
        &self,
        partitions: &Partitions,
        deadline: Instant,
    ) -> Result<ReadAnswer, HandlerError> {
        self.confirm_blank(deadline).await?;
        self.owner.ends(partitions).await
    }

    /// Answers this node's part of a cut, for a reader that accepts a partial answer.
    pub async fn partial_ends(
        &self,
        partitions: &Partitions,
        deadline: Instant,
    ) -> Result<ReadAnswer, HandlerError> {
        self.confirm_blank(deadline).await?;
        let view = self.owner.confirmed_view(&self.coordinator.log, deadline).await?;
        Ok(self.owner.ends_in(&view, partitions))
    }

    /// Catches up with the log if the view is blank: the log then moves partitions without a word
    /// to their owners and replicas.
    async fn confirm_blank(&self, deadline: Instant) -> Result<(), HandlerError> {
        if self.owner.state.view().placement().is_blank {
            let left = deadline.saturating_duration_since(Instant::now());
            catch_up(&self.coordinator.log, left).await?;
        }
        Ok(())
    }

    /// The encoded page of a scan of some series.
    pub async fn page(
        &self,
        restriction: Restriction,
        step: Step,
        deadline: Instant,
    ) -> Result<Vec<u8>, HandlerError> {
        let step = Arc::new(RestrictedStep { restriction, step });
        match self.once_repaired(deadline, || self.read_page(Arc::clone(&step), deadline)).await {
            // With `Offline`, a scan would take the node for silent, and wait for another owner.
            Err(HandlerError::Refused(Refusal::Offline, why)) => {
                Err(Rejection::new(Refusal::LimitReached, why).into())
            }
            page => page,
        }
    }

    /// Repeats a read that has met damage, while another copy may repair that in time.
    async fn once_repaired<T, F: Future<Output = Result<T, HandlerError>>>(
        &self,
        deadline: Instant,
        read: impl Fn() -> F,
    ) -> Result<T, HandlerError> {
        let mut latest = None;
        loop {
            match read().await {
                Err(HandlerError::Refused(Refusal::Offline, _))
                    if self.owner.state.view().placement().copies > 1
                        && Instant::now() + REPAIRED_AFTER
                            < *latest.get_or_insert(halfway(deadline)) => {}
                result => return result,
            }
            tokio::time::sleep(REPAIRED_AFTER).await;
        }
    }

    async fn read_page(
        &self,
        asked: Arc<RestrictedStep>,
        deadline: Instant,
    ) -> Result<Vec<u8>, HandlerError> {
        let owner = Arc::clone(&self.owner);
        let is_short = asked.step.question.wanted == Wanted::Last(Default::default());
        let page = move || owner.page(&asked.restriction, &asked.step, deadline);
        if is_short {
            let _permit = self.newest.enter(halfway(deadline)).await?;
            return block(move || Ok(page())).await?;
        }
        self.scans.run(halfway(deadline), page, sending_bytes).await
    }

    /// Answers this node's part of a query.
    pub async fn answer_part(
        &self,
        part: SubQuery,
        deadline: Instant,
    ) -> Result<PartialResult, HandlerError> {
        self.once_repaired(deadline, || self.read_part(part.clone(), deadline)).await
    }

    async fn read_part(
        &self,
        part: SubQuery,
        deadline: Instant,
    ) -> Result<PartialResult, HandlerError> {
        match part {
            SubQuery::Summary { ownership, is_partial: false } => {
                self.confirm_blank(deadline).await?;
                let owner = Arc::clone(&self.owner);
                let read = async move || {
                    let view = owner.everything(ownership).await?;
                    block(move || owner.summaries(&view)).await
                };
                self.parts.answer(ownership, read).await
            }
            SubQuery::Summary { ownership, is_partial: true } => {
                self.confirm_blank(deadline).await?;
                let owner = Arc::clone(&self.owner);
                let view = owner.confirmed_view(&self.coordinator.log, deadline).await?;
                if view.ownership(owner.me) != ownership {
                    return Err(
                        Rejection::new(Refusal::StaleEpoch, "this node has another view").into()
                    );
                }
                self.partial_parts.answer(ownership, || block(move || owner.summaries(&view))).await
            }
            SubQuery::Series { table, symbol, epoch, range, of } => {
                let scan = self.owner.series(table, symbol, epoch, range, of).await?;
                if let Some(part) = scan.run_at_once() {
                    return Ok(part?);
                }
                match block(move || scan.until(deadline).run_if_short()).await? {
                    Checked::Answer(part) => Ok(part),
                    Checked::Long(scan) => {
                        self.scans
                            .run(halfway(deadline), move || Ok(scan.run()?), sending_part)
                            .await
                    }
                }
            }
        }
    }
}

/// Runs a read on a thread that may block.
async fn block<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Rejection> + Send + 'static,
) -> Result<T, HandlerError> {
    match spawn_blocking(work).await {
        Ok(done) => Ok(done?),
        Err(error) => Err(HandlerError::Unknown(error.to_string())),
    }
}

/// The latest time for a query to begin: it needs the other half of its time to run.
fn halfway(deadline: Instant) -> Instant {
    let now = Instant::now();
    now + deadline.saturating_duration_since(now) / 2
}
