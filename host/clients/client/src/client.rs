//! The handle of a cluster, and the options of its calls.

use crate::connection::ask::{LOG_TRY, answer};
use crate::connection::follow::Followed;
use crate::connection::forks::KnownForks;
use crate::connection::seeds::Seeds;
use crate::message::{Request, Response};
use crate::producer::Producer;
use crate::producer::connect::Connector;
use crate::producer::tick_producer::{ProducerOptions, TickProducer};
use crate::producer::unsynced::Unsynced;
use crate::query::DirectConnections;
use crate::real::{Real, random};
use crate::scan::AtCut;
use crate::subscriber::liveness::Liveness;
use crate::symbols::SymbolIds;
use crate::{ClientError, Durability};
use arc_swap::ArcSwap;
use core::fmt;
use core::time::Duration;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::Instant;
use zepto_cluster::topology::{Placement, Topology};
use zepto_cluster::view::View;
use zepto_core::counting::{Counting, TradeRule};
use zepto_core::limits::INTERN_BATCH_MAX;
use zepto_core::{ProducerId, symbols};
use zepto_market::Venue;
use zepto_protocol::{config, host};
use zepto_rpc::{ClusterSecret, Hello, Identity, Peers};
use zepto_transport::ucx::UcxOptions;

/// Time for an answer, unless [`Client::within`] sets another.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);
/// Ten years stand for any longer time, which the clock could not add.
const TIMEOUT_MAX: Duration = Duration::from_hours(10 * 365 * 24);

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

impl ClientOptions {
    /// The options of a client of these members that has no secret.
    pub fn new(seeds: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let seeds = seeds.into_iter().map(Into::into).collect();
        Self { seeds, name: "zepto".into(), shared_memory: true, secret: None }
    }
}

/// A handle to the cluster. Cheap to clone; works in any thread.
///
/// Any member can answer any request: it forwards what it does not own or decide. Queries about a
/// symbol that was asked about before go straight to its owner. Where any member will do, a silent
/// one is skipped within a second. A call that has no deadline among its arguments has the time of
/// [`Client::within`] for each of its requests.
#[derive(Clone)]
pub struct Client {
    pub(crate) inner: Arc<Inner>,
    /// The only addresses to ask; `None` for all members.
    pub(crate) given: Option<Arc<[String]>>,
    pub(crate) timeout: Duration,
    /// Set by [`Client::partial`].
    pub(crate) is_partial: bool,
    /// Set by [`Client::unconfirmed`].
    pub(crate) is_unconfirmed: bool,
    /// Set by [`Client::at_venue`] and [`Client::with_trades`].
    pub(crate) counting: Counting,
    /// Set by [`Client::many_symbols`], and for the reads of a book.
    pub(crate) at_cut: Option<Arc<AtCut>>,
    /// Set by [`Client::allowing_gaps`].
    pub(crate) allows_gaps: bool,
    /// Whether a request that may be repeated also waits for nodes that start.
    pub(crate) is_patient: bool,
    /// Set if producers and subscribers use UCX.
    pub(crate) ucx: Option<Arc<UcxOptions>>,
}

/// What the clones of a client share.
pub(crate) struct Inner {
    pub peers: Peers,
    pub runtime: Handle,
    /// The identity of this machine for shared memory; empty if that is not to be used.
    pub host: Vec<u8>,
    pub views: Arc<ArcSwap<View>>,
    pub followed: Followed,
    pub seeds: Seeds,
    /// The last member that answered a request for any member. It is asked first next time.
    pub answered: Mutex<String>,
    /// The number of symbol ids that are known to be issued.
    pub symbols: AtomicU32,
    pub ids: SymbolIds,
    /// The definitions of tables in the last answer.
    pub tables: Mutex<crate::tables::Tables>,
    pub direct: DirectConnections,
    /// Whether a node of another cluster has answered.
    pub has_met_other_cluster: AtomicBool,
    pub forks: KnownForks,
    pub unsynced: Unsynced,
    pub liveness: Liveness,
    /// The log index of the newest view. Tasks watch it to learn of new views.
    pub index: watch::Sender<u64>,
}

impl Client {
    /// Connects to the first seed that answers, and follows the placement on the current Tokio
    /// runtime.
    ///
    /// # Errors
    /// No seed answers within the deadline; the text is that of the last one. Seeds of two clusters
    /// are refused.
    pub async fn connect(options: ClientOptions, deadline: Duration) -> Result<Self, ClientError> {
        let client = Self { given: None, ..Self::direct(options) };
        let following = async {
            client.inner.seeds.check(deadline).await?;
            client.begin_to_follow().await
        };
        let followed = tokio::time::timeout(deadline, following).await;
        followed.map_err(|_| ClientError::Unreachable("the deadline passed".into()))??;
        Ok(client)
    }

    /// As [`Self::connect`], but tries again while the seeds are starting or do not listen yet.
    ///
    /// # Errors
    /// That of the last attempt.
    pub async fn connect_patiently(
        options: ClientOptions,
        deadline: Duration,
    ) -> Result<Self, ClientError> {
        let until = Instant::now() + deadline.min(TIMEOUT_MAX);
        // Each attempt has a new client, which compares the clusters of the seeds again.
        let connect =
            || Self::connect(options.clone(), until.saturating_duration_since(Instant::now()));
        Self::direct(options.clone()).patient().repeat(until, connect).await
    }

    /// A client that asks only the seeds, and connects with its first call. It works with a node
    /// that has lost its cluster, so it is the client for operators. It does not follow the
    /// placement: its [`view`](Self::view) stays empty, and its producers refuse every tick.
    ///
    /// # Panics
    /// Outside a Tokio runtime.
    pub fn direct(options: ClientOptions) -> Self {
        let host = if options.shared_memory { host::identity() } else { Vec::new() };
        let identity = Identity { host: host.clone(), ..Identity::client(&options.name) };
        let hello = move || Hello::new(identity.clone());
        let given = Some(options.seeds.as_slice().into());
        let inner = Arc::new(Inner {
            peers: Peers::new(config(options.secret.clone()), random(), hello),
            runtime: Handle::current(),
            host,
            views: Arc::new(ArcSwap::from_pointee(View::compile(Topology::empty().placement))),
            followed: Followed::default(),
            seeds: Seeds::new(options.seeds, options.secret),
            answered: Mutex::default(),
            symbols: AtomicU32::new(0),
            ids: SymbolIds::default(),
            tables: Mutex::default(),
            direct: DirectConnections::default(),
            has_met_other_cluster: AtomicBool::new(false),
            forks: KnownForks::default(),
            unsynced: Unsynced::new(),
            liveness: Liveness::default(),
            index: watch::Sender::new(0),
        });
        Self {
            inner,
            given,
            timeout: TIMEOUT_DEFAULT,
            is_partial: false,
            is_unconfirmed: false,
            counting: Counting::default(),
            at_cut: None,
            allows_gaps: false,
            is_patient: false,
            ucx: None,
        }
    }

    /// The same client, for calls that must outlast a restart of all nodes.
    #[doc(hidden)]
    #[must_use]
    pub fn patient(&self) -> Self {
        Self { is_patient: true, ..self.clone() }
    }

    /// The same client, which asks only the member at this address.
    #[must_use]
    pub fn at(&self, address: &str) -> Self {
        Self { given: Some([address.to_owned()].into()), ..self.clone() }
    }

    /// The same client, which waits this long for an answer instead of 10 seconds.
    #[must_use]
    pub fn within(&self, timeout: Duration) -> Self {
        Self { timeout: timeout.min(TIMEOUT_MAX), ..self.clone() }
    }

    /// The same client, whose queries do not wait for an owner that has failed. Summaries of all
    /// symbols then name what they lack, and a query about one series fails with
    /// [`ClientError::Missing`].
    #[must_use]
    pub fn partial(&self) -> Self {
        Self { is_partial: true, ..self.clone() }
    }

    /// The same client, whose reads give what there is instead of [`ClientError::Gap`]: if they
    /// touch a loss, while ticks return from snapshots, and if a book has a
    /// [flaw](crate::market::Flaws).
    #[must_use]
    pub fn allowing_gaps(&self) -> Self {
        Self { allows_gaps: true, ..self.clone() }
    }

    /// The same client, whose queries for the [last tick](Client::last) of one symbol do not wait
    /// for replicas. An owner that was paused or cut off may not know that it was replaced, and
    /// then answers with an old tick.
    #[must_use]
    pub fn unconfirmed(&self) -> Self {
        Self { is_unconfirmed: true, ..self.clone() }
    }

    /// The same client, whose books, quotes, trades, bars, aggregates, summaries and last ticks are
    /// those of one venue; with `None`, of all. [`Client::ticks`] fails. Scans, replays and
    /// subscribers still get all ticks: use [`Venue::of`].
    #[must_use]
    pub fn at_venue(&self, venue: Option<Venue>) -> Self {
        Self { counting: Counting { venue, ..self.counting }, ..self.clone() }
    }

    /// The same client, whose bars, aggregates, summaries and last ticks count trades by this rule.
    /// By default, a trade counts for what its sale conditions allow.
    #[must_use]
    pub fn with_trades(&self, trades: TradeRule) -> Self {
        Self { counting: Counting { trades, ..self.counting }, ..self.clone() }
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
            let answer = self.ask_again(&request, LOG_TRY, until).await?;
            ids.extend(
                answer!(answer, Response::Interned { ids } if ids.len() == batch.len() => ids)?,
            );
        }
        let issued = ids.iter().max().map_or(0, |id| id + 1);
        self.inner.symbols.fetch_max(issued, Ordering::AcqRel);
        Ok(ids.into_iter().map(symbols::for_programs).collect())
    }

    /// Number of issued symbol ids: every id below it exists.
    pub fn symbols(&self) -> u32 {
        self.inner.symbols.load(Ordering::Acquire)
    }

    /// A producer with a new id, for one thread. [`Client::producer_for`] has all levels of
    /// durability.
    pub fn producer(&self, options: ProducerOptions) -> TickProducer {
        let level = if options.memory_only { Durability::Memory } else { Durability::Replicated };
        self.new_producer(level, options)
    }

    pub(crate) fn new_producer(&self, level: Durability, options: ProducerOptions) -> TickProducer {
        let connector = Connector::new(self.clone(), options.lane_slots, level);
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
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("seeds", &self.inner.seeds.addresses).finish_non_exhaustive()
    }
}
