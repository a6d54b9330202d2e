//! A connection to the cluster: follows the placement, sends queries, opens producers.
//!
//! Any member can answer any request: it forwards what it does not own or decide. The client
//! follows the placement with long polls at two members, so its view is at most one message behind
//! the newer one. Where any member will do, a silent one is skipped within a second.

use crate::ClientError;
use crate::connect::Connector;
use crate::follow::{FOLLOWED, Followed, follow};
use crate::message::{Answer, AnswerBody, Gaps, PluginRequest, Query, Request, Response, Status};
use crate::producer::Producer;
use crate::real::{Real, random};
use crate::ticks::{ProducerOptions, TickProducer};
use arc_swap::ArcSwap;
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::Instant;
use zepto_core::limits::INTERN_BATCH_MAX;
use zepto_core::slot;
use zepto_core::symbols;
use zepto_core::topology::{FeedPosition, MemberState, Placement, Topology};
use zepto_core::view::View;
use zepto_core::{Epoch, ProducerId, Refusal};
use zepto_protocol::{ask, ask_living, config, host, unexpected};
use zepto_rpc::{Backoff, ClusterSecret, Hello, Identity, Peers};

/// Time for a member to answer with something that it knows, after the wait that was asked for.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// Time for a member to reach the control log. It may be waiting for a leader that is gone, while
/// another attempt finds the new one.
const LOG_TRY: Duration = Duration::from_millis(700);
/// Time for a round over all seeds; the caller's deadline is usually shorter.
const FIRST_WITHIN: Duration = Duration::from_secs(60);
/// Remaining time below which no other member is asked.
const TIME_FOR_ANOTHER: Duration = Duration::from_millis(200);
/// Pauses between attempts.
pub(crate) const TRY_PAUSES: Backoff =
    Backoff { first: Duration::from_millis(50), longest: Duration::from_secs(1) };

/// How to reach the cluster, and who connects.
#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// Addresses of members as `host:port`, tried in order.
    pub seeds: Vec<String>,
    /// Name of the client in the logs of the members.
    pub name: String,
    /// Use shared memory where possible.
    pub shared_memory: bool,
    /// The cluster secret. Without it, only a cluster that has none accepts the client.
    pub secret: Option<ClusterSecret>,
}

/// A handle to the cluster. Cheap to clone; works in any thread.
#[derive(Clone)]
pub struct Client {
    inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub peers: Peers,
    pub runtime: Handle,
    pub host: Vec<u8>,
    pub views: Arc<ArcSwap<View>>,
    pub followed: Followed,
    seeds: Vec<String>,
    /// The last member that answered a request for any member. It is asked first next time.
    answered: Mutex<String>,
    symbols: AtomicU32,
    index: watch::Sender<u64>,
}

impl Client {
    /// Connects to the first seed that answers, and follows the placement on the current Tokio
    /// runtime.
    ///
    /// # Errors
    /// No seed answers within the deadline; the text is that of the last one.
    pub async fn connect(options: ClientOptions, deadline: Duration) -> Result<Self, ClientError> {
        let host = if options.shared_memory { host::identity() } else { Vec::new() };
        let identity = Identity { host: host.clone(), ..Identity::client(&options.name) };
        let hello = move || Hello::new(identity.clone());
        let inner = Arc::new(Inner {
            peers: Peers::new(config(options.secret), random(), hello),
            runtime: Handle::current(),
            host,
            views: Arc::new(ArcSwap::from_pointee(View::compile(Topology::empty().placement))),
            followed: Followed::default(),
            seeds: options.seeds,
            answered: Mutex::default(),
            symbols: AtomicU32::new(0),
            index: watch::Sender::new(0),
        });
        let client = Self { inner };
        let first = client.inner.poll_any();
        match tokio::time::timeout(deadline, first).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => return Err(error),
            Err(_) => return Err(ClientError::Unreachable("the deadline passed".into())),
        }
        client.inner.begin_to_follow();
        for task in 0..FOLLOWED {
            tokio::spawn(follow(Arc::downgrade(&client.inner), task));
        }
        Ok(client)
    }

    /// The current view.
    pub fn view(&self) -> Arc<View> {
        self.inner.views.load_full()
    }

    /// Waits until the placement satisfies a condition, which `what` describes.
    ///
    /// # Errors
    /// [`ClientError::NotReady`] after the deadline.
    pub async fn wait_until(
        &self,
        what: &str,
        deadline: Duration,
        mut holds: impl FnMut(&Placement) -> bool,
    ) -> Result<(), ClientError> {
        let mut index = self.inner.index.subscribe();
        let waited = tokio::time::timeout(deadline, async {
            while !holds(self.view().placement()) {
                if index.changed().await.is_err() {
                    return;
                }
            }
        });
        waited.await.map_err(|_| ClientError::NotReady(what.into()))
    }

    /// Ids for symbol names. The control log issues them for new names.
    ///
    /// # Errors
    /// A name is invalid, or no member answers. Ids of earlier batches stay issued.
    pub async fn intern(
        &self,
        names: &[String],
        deadline: Duration,
    ) -> Result<Vec<u32>, ClientError> {
        let until = Instant::now() + deadline;
        let mut ids = Vec::with_capacity(names.len());
        for batch in names.chunks(INTERN_BATCH_MAX) {
            let request = Request::Intern { names: batch.to_vec() };
            match self.inner.ask_again(&request, LOG_TRY, until).await? {
                Response::Interned { ids: some } if some.len() == batch.len() => ids.extend(some),
                other => return Err(unexpected(&other)),
            }
        }
        let issued = ids.iter().max().map_or(0, |id| id + 1);
        self.inner.symbols.fetch_max(issued, Ordering::AcqRel);
        Ok(ids.into_iter().map(symbols::for_programs).collect())
    }

    /// The start of a feed into a table. `first_row` is a checksum of the first row that the input
    /// gives.
    pub fn new_feed(&self, table: u16, first_row: u64) -> FeedPosition {
        let (feed, since) = (ProducerId(random()), Epoch(self.view().index()));
        FeedPosition { feed, table, first_row, bytes: 0, checksum: 0, rows: 0, since }
    }

    /// How far each feed got, the oldest position first. To continue at one, open a producer with
    /// it; see [`ProducerOptions::feed`].
    ///
    /// # Errors
    /// [`ClientError::Unsupported`] if a node of the cluster runs a program that is too old; then
    /// there are no positions. Otherwise, the control log cannot be reached.
    pub async fn feed_positions(&self, within: Duration) -> Result<Vec<FeedPosition>, ClientError> {
        let until = Instant::now() + within;
        match self.inner.ask_again(&Request::FeedPositions, LOG_TRY, until).await? {
            Response::FeedPositions { positions, index } => {
                // The view shows which partitions have lost rows since.
                let left = until.saturating_duration_since(Instant::now());
                self.wait_until("the newest placement", left, |now| now.index >= index).await?;
                Ok(positions)
            }
            other => Err(unsupported(&other)),
        }
    }

    /// Keeps how far a feed got, in place of its earlier position.
    ///
    /// # Errors
    /// As for [`Client::feed_positions`]. The position may be kept nevertheless.
    pub async fn keep_feed_position(
        &self,
        position: &FeedPosition,
        within: Duration,
    ) -> Result<(), ClientError> {
        let until = Instant::now() + within;
        let request = Request::KeepFeedPosition(*position);
        match self.inner.ask_again(&request, LOG_TRY, until).await? {
            Response::FeedPositionKept => Ok(()),
            other => Err(unsupported(&other)),
        }
    }

    /// Number of issued symbol ids: every id below it exists.
    pub fn symbols(&self) -> u32 {
        self.inner.symbols.load(Ordering::Acquire)
    }

    /// Sends a query over the whole cluster to any member.
    ///
    /// # Errors
    /// Which owner failed and why, unless the query allows a partial answer.
    pub async fn query(&self, query: Query, deadline: Duration) -> Result<Answer, ClientError> {
        let until = Instant::now() + deadline;
        into_answer(self.inner.ask_any(&Request::Query(query), deadline, until).await?)
    }

    /// Sends a query to one member.
    ///
    /// # Errors
    /// As for [`Client::query`].
    pub async fn query_at(
        &self,
        address: &str,
        query: Query,
        deadline: Duration,
    ) -> Result<Answer, ClientError> {
        into_answer(self.inner.ask(address, &Request::Query(query), deadline).await?)
    }

    /// The acknowledged ticks that answers about a symbol of a table may lack, or answers about all
    /// symbols. Ask before and after a query; see [`Gaps::generation`].
    ///
    /// # Errors
    /// No member answers, or [`ClientError::Unsupported`] if the member runs an older program.
    pub async fn gaps(
        &self,
        series: Option<(u16, String)>,
        deadline: Duration,
    ) -> Result<Gaps, ClientError> {
        let until = Instant::now() + deadline;
        match self.inner.ask_any(&Request::Gaps { series }, deadline, until).await? {
            Response::Gaps(gaps) => Ok(gaps),
            other => Err(unexpected(&other)),
        }
    }

    /// The placement of one member, once its index is above `after` or `wait` has passed.
    ///
    /// # Errors
    /// The member does not answer.
    pub async fn placement_at(
        &self,
        address: &str,
        after: u64,
        wait: Duration,
    ) -> Result<Placement, ClientError> {
        let request = Request::Placement { after, wait_ms: wait.as_millis() as u32 };
        match self.inner.ask(address, &request, wait + ANSWER_WITHIN).await? {
            Response::Placement { placement, .. } => Ok(*placement),
            other => Err(unexpected(&other)),
        }
    }

    /// The status of any member.
    ///
    /// # Errors
    /// No member answers.
    pub async fn status(&self, deadline: Duration) -> Result<Status, ClientError> {
        let until = Instant::now() + deadline;
        match self.inner.ask_any(&Request::Status, deadline, until).await? {
            Response::Status(status) => Ok(*status),
            other => Err(unexpected(&other)),
        }
    }

    /// The status of one member.
    ///
    /// # Errors
    /// The member does not answer.
    pub async fn status_at(
        &self,
        address: &str,
        deadline: Duration,
    ) -> Result<Status, ClientError> {
        match self.inner.ask(address, &Request::Status, deadline).await? {
            Response::Status(status) => Ok(*status),
            other => Err(unexpected(&other)),
        }
    }

    /// Which ticks one member drops to make room.
    ///
    /// # Errors
    /// The member does not answer, or runs an older program.
    pub async fn retention_at(
        &self,
        address: &str,
        deadline: Duration,
    ) -> Result<zepto_protocol::message::Retention, ClientError> {
        match self.inner.ask(address, &Request::Retention, deadline).await? {
            Response::Retention(retention) => Ok(retention),
            other => Err(unexpected(&other)),
        }
    }

    /// Sends a command about plugins to one member. Returns a description of what was done.
    ///
    /// # Errors
    /// Why it was not done.
    pub async fn plugin_at(
        &self,
        address: &str,
        request: PluginRequest,
        deadline: Duration,
    ) -> Result<String, ClientError> {
        match self.inner.ask(address, &Request::Plugin(request), deadline).await? {
            Response::Plugin(text) => Ok(text),
            other => Err(unexpected(&other)),
        }
    }

    /// A producer with a new id, for one thread.
    pub fn producer(&self, options: ProducerOptions) -> TickProducer {
        let connector = Connector::new(Arc::clone(&self.inner), options);
        let views = Arc::clone(&self.inner.views);
        let mut producer = Producer::new(ProducerId(random()), views, connector);
        if let Some(position) = options.feed {
            producer.continue_feed(position);
        }
        if options.tickets {
            producer.keep_tickets();
        }
        TickProducer::new(producer, self.clone(), Real::new())
    }

    pub(crate) fn inner(&self) -> &Inner {
        &self.inner
    }

    pub(crate) fn runtime(&self) -> &Handle {
        &self.inner.runtime
    }
}

/// The error for an answer that is not the expected one: a member of an older cluster answers with
/// the version.
fn unsupported(response: &Response) -> ClientError {
    match response {
        Response::Version { cluster, .. } => ClientError::Unsupported(format!(
            "the cluster has version {cluster} until the last node runs a newer program"
        )),
        other => unexpected(other),
    }
}

fn into_answer(response: Response) -> Result<Answer, ClientError> {
    match response {
        Response::Answer(mut answer) => {
            if let AnswerBody::Series(Some(part)) = &mut answer.body {
                part.ticks_mut().iter_mut().for_each(|tick| {
                    let number = symbols::for_programs(slot::series_of(tick).1);
                    *tick = slot::with_symbol(tick, number);
                });
            }
            Ok(answer)
        }
        other => Err(unexpected(&other)),
    }
}

impl Inner {
    pub(crate) async fn ask(
        &self,
        address: &str,
        request: &Request,
        deadline: Duration,
    ) -> Result<Response, ClientError> {
        ask(&self.peers, address, request, deadline).await
    }

    /// Asks the members in order, for at most `each`, until one gives a final answer, which may be
    /// a refusal. A silent member is skipped, so the request must be harmless if it is executed
    /// twice.
    pub(crate) async fn ask_any(
        &self,
        request: &Request,
        each: Duration,
        until: Instant,
    ) -> Result<Response, ClientError> {
        let mut last = ClientError::Unreachable("there is no address to ask".into());
        let addresses = self.by_preference();
        for (address, others) in addresses.iter().zip((0..addresses.len()).rev()) {
            let left = until.saturating_duration_since(Instant::now()).min(each);
            if left.is_zero() {
                break;
            }
            let asked = match others {
                // There is no other member to ask.
                0 => ask(&self.peers, address, request, left).await,
                _ => ask_living(&self.peers, address, request, left).await,
            };
            let Err(error) = asked else {
                self.prefer(address, true);
                return asked;
            };
            self.prefer(address, false);
            let has_time = until.saturating_duration_since(Instant::now()) > TIME_FOR_ANOTHER;
            match error {
                // The member has not joined yet. A member that has joined waits until the deadline,
                // and then names the node that is not ready.
                ClientError::Refused { reason: Refusal::NotReady, .. } if has_time => last = error,
                ClientError::Unreachable(_)
                | ClientError::Denied(_)
                | ClientError::Unknown(_)
                | ClientError::Refused { reason: Refusal::Draining, .. } => {
                    // One member may have executed the request, whatever the others answer.
                    if !matches!(last, ClientError::Unknown(_)) {
                        last = error;
                    }
                }
                final_error => return Err(final_error),
            }
        }
        Err(last)
    }

    /// Asks any member, and repeats the request while the error may be temporary.
    async fn ask_again(
        &self,
        request: &Request,
        each: Duration,
        until: Instant,
    ) -> Result<Response, ClientError> {
        let mut failures = 0;
        loop {
            let asked = self.ask_any(request, each, until).await;
            let left = until.saturating_duration_since(Instant::now());
            match asked {
                Err(error) if error.is_transient() && left > TRY_PAUSES.first => {
                    tracing::debug!(%error, "asking again");
                    tokio::time::sleep(TRY_PAUSES.pause(failures, random()).min(left / 2)).await;
                    failures += 1;
                }
                done => return done,
            }
        }
    }

    /// All addresses, beginning with the member that answered last.
    pub(crate) fn by_preference(&self) -> Vec<String> {
        let mut addresses = self.addresses();
        let answered = self.answered.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(place) = addresses.iter().position(|address| *address == *answered) {
            addresses[..=place].rotate_right(1);
        }
        addresses
    }

    /// Remembers a member that answered, and forgets one that did not.
    fn prefer(&self, address: &str, has_answered: bool) {
        let mut answered = self.answered.lock().unwrap_or_else(PoisonError::into_inner);
        match (*answered == address, has_answered) {
            (false, true) => address.clone_into(&mut answered),
            (true, false) => answered.clear(),
            _ => {}
        }
    }

    fn begin_to_follow(&self) {
        let answered = self.answered.lock().unwrap_or_else(PoisonError::into_inner);
        self.followed.begin(self.active_members(), &answered, random());
    }

    /// The addresses of the active members.
    fn active_members(&self) -> Vec<String> {
        let view = self.views.load();
        let members = view.placement().members.iter();
        let active = members.filter(|member| member.state == MemberState::Active);
        active.map(|member| member.address.clone()).collect()
    }

    /// Active members, then the seeds.
    pub(crate) fn addresses(&self) -> Vec<String> {
        let mut addresses = self.active_members();
        for seed in &self.seeds {
            if !addresses.contains(seed) {
                addresses.push(seed.clone());
            }
        }
        addresses
    }

    /// Gets the placement from any member.
    async fn poll_any(&self) -> Result<(), ClientError> {
        let request = Request::Placement { after: 0, wait_ms: 0 };
        let until = Instant::now() + FIRST_WITHIN;
        self.take(self.ask_any(&request, ANSWER_WITHIN, until).await?)
    }

    /// Gets the placement from one member, once it is newer or `wait` has passed.
    pub(crate) async fn poll_at(&self, address: &str, wait: Duration) -> Result<(), ClientError> {
        let (after, wait_ms) = (*self.index.borrow(), wait.as_millis() as u32);
        let poll = async |request| self.ask(address, &request, wait + ANSWER_WITHIN).await;
        self.take(match poll(Request::PlacementNews { after, wait_ms }).await {
            Err(ClientError::Unsupported(_)) => poll(Request::Placement { after, wait_ms }).await?,
            polled => polled?,
        })
    }

    fn take(&self, response: Response) -> Result<(), ClientError> {
        match response {
            Response::Placement { placement, symbols } => {
                self.symbols.fetch_max(symbols, Ordering::AcqRel);
                self.install(*placement)
            }
            Response::SamePlacement { cluster, symbols } => {
                self.check_cluster(cluster)?;
                self.symbols.fetch_max(symbols, Ordering::AcqRel);
                Ok(())
            }
            other => Err(unexpected(&other)),
        }
    }

    /// Forgets the connections to addresses that no member has any more.
    fn forget_gone(&self, placement: &Placement) {
        let members = placement.members.iter().map(|member| &member.address);
        let current: BTreeSet<&str> = members.chain(&self.seeds).map(String::as_str).collect();
        self.peers.keep_only(|address| current.contains(address));
    }

    fn check_cluster(&self, theirs: u128) -> Result<(), ClientError> {
        let ours = self.views.load().placement().cluster;
        if ours != 0 && theirs != ours {
            let text = format!("the member is in cluster {theirs:032x}, not {ours:032x}");
            return Err(ClientError::Protocol(text));
        }
        Ok(())
    }

    /// Installs a placement, unless it is from another cluster or older than the current one.
    fn install(&self, placement: Placement) -> Result<(), ClientError> {
        self.check_cluster(placement.cluster)?;
        if placement.index <= self.views.load().index() {
            return Ok(());
        }
        if let Err(violation) = placement.check() {
            return Err(ClientError::Protocol(violation.to_string()));
        }
        self.forget_gone(&placement);
        let (index, view) = (placement.index, Arc::new(View::compile(placement)));
        // Two tasks install placements, and the view must not go back.
        self.index.send_if_modified(|newest| {
            let is_newer = index > *newest;
            if is_newer {
                self.views.store(view);
                *newest = index;
            }
            is_newer
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_core::Incarnation;
    use zepto_core::topology::Command;

    /// Where nothing listens.
    const GONE: &str = "127.0.0.1:1";
    const SEED: &str = "127.0.0.1:2";
    const NEW: &str = "127.0.0.1:3";

    fn inner() -> Inner {
        Inner {
            peers: Peers::new(config(None), 1, || Hello::new(Identity::client("test"))),
            runtime: Handle::current(),
            host: Vec::new(),
            views: Arc::new(ArcSwap::from_pointee(View::compile(Topology::empty().placement))),
            followed: Followed::default(),
            seeds: vec![SEED.into()],
            answered: Mutex::default(),
            symbols: AtomicU32::new(0),
            index: watch::Sender::new(0),
        }
    }

    /// A placement whose only member has restarted at each of these addresses.
    fn placement(addresses: &[&str]) -> Placement {
        let mut topology = Topology::empty();
        topology.apply(1, 0, &Command::Bootstrap { cluster: 1, bits: 4, copies: 1 });
        for (start, address) in (2..).zip(addresses) {
            let join = Command::Join {
                name: "a".into(),
                incarnation: Incarnation(start),
                address: (*address).into(),
                shards: 1,
                weight: 100,
                zone: String::new(),
            };
            topology.apply(start, 0, &join);
        }
        topology.placement
    }

    #[tokio::test]
    async fn addresses_without_a_member_are_forgotten() {
        let inner = inner();
        let known = || -> Vec<String> {
            inner.peers.counters().into_iter().map(|peer| peer.address).collect()
        };
        inner.install(placement(&[GONE])).unwrap();
        for address in [GONE, SEED] {
            assert!(inner.peers.get(address, TRY_PAUSES.first).await.is_err());
        }
        assert_eq!(known(), [GONE, SEED]);
        inner.install(placement(&[GONE, NEW])).unwrap();
        assert_eq!(known(), [SEED]);
    }
}
