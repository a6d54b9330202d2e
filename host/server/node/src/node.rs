//! The lifecycle of a node: start, serve, stop.
//!
//! The start opens configuration, data directory, sockets, control log, journal, shards and agents,
//! in this order. After an error, nothing is left running. The stop has five phases: hand over what
//! other nodes do not have, leave, finish open requests, report what is left, end.

use crate::balance::Balancer;
use crate::config::Config;
use crate::context::{Joined, Local};
use crate::history::History;
use crate::journal::FolderGuard;
use crate::journal::start::Unstarted;
use crate::machine::container::lack_of_memory;
use crate::machine::cores::CoreSet;
use crate::membership::leave::{Abandoned, Cause, Leaver};
use crate::membership::start::{Entered, activate_first, enter};
use crate::membership::{self, gone};
use crate::observe::Observer;
use crate::observe::admin::Admin;
use crate::query::{DirectQueries, Queries};
use crate::replication::Replication;
use crate::replication::fetch;
use crate::service::{Parts, Service};
use crate::shards::{self, Round, ShardStart};
use crate::snapshots::Snapshots;
use crate::start_error::StartError;
use crate::tasks::Tasks;
use crate::transport::{self, IncomingLanes};
use crate::{access, heartbeat, journal, plugins};
use core::fmt;
use core::time::Duration;
use futures_util::future::{BoxFuture, FutureExt};
use std::net::{SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, OnceLock};
use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};
use zepto_cluster::clock::Started;
use zepto_cluster::controllers::stop::is_unannounced;
use zepto_cluster::topology::MemberState;
use zepto_control::ControlLog;
use zepto_control::datadir::DataDir;
use zepto_core::env::Env;
use zepto_core::lock::Lock;
use zepto_plugin::config::PluginConfig;
use zepto_protocol::host;
use zepto_protocol::real::{Real, random};
use zepto_rpc::{ClusterSecret, DrainReport, Hello, Identity, Peers, Role, Server};
use zepto_shard::ShardCommand;

/// Time for a shard to take the ticks that producers published before the stop.
const SETTLE_WITHIN: Duration = Duration::from_millis(200);

/// Longest time that a broken node waits for other nodes to take over, and then for the requests
/// that it has begun.
const BROKEN_WAIT: Duration = Duration::from_millis(500);

/// Time for the threads and tasks to end. What they have promised is already done.
const END_WITHIN: Duration = Duration::from_secs(10);

/// A running node.
pub struct Node {
    service: Arc<Service>,
    address: SocketAddr,
    admin: Option<Admin>,
    /// They keep other nodes away from the folder of the journal and the data directory.
    locks: (FolderGuard, DataDir),
    /// Takes the time that running requests get.
    stop_server: oneshot::Sender<Duration>,
    server: tokio::task::JoinHandle<DrainReport>,
    tasks: Tasks,
    rounds: Mutex<Vec<Round>>,
    /// Longest time that a stop waits for other nodes to take over.
    stop_timeout: Duration,
}

/// How a node stopped.
#[derive(Debug)]
pub struct StopReport {
    /// How its connections ended.
    pub drain: DrainReport,
    /// Whether the log has recorded that the node left.
    pub left: bool,
    /// Partitions that no other node has taken over.
    pub abandoned: Option<Abandoned>,
}

impl fmt::Display for StopReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.drain)?;
        f.write_str(if self.left {
            "; left the cluster"
        } else {
            "; could not reach the control log to announce the stop"
        })
    }
}

async fn start(mut config: Config) -> Result<Node, StartError> {
    config.check()?;
    let others = config.cores.as_ref().map(CoreSet::beside).transpose()?;
    if let Some(why) = lack_of_memory(config.memory.0) {
        tracing::warn!("{why}");
    }
    let env: Arc<dyn Env> = Arc::new(Real::new());
    let (secret, access) = access::open(&config)?;
    let rpc = zepto_rpc::Config { secret, ..zepto_rpc::Config::default() };
    let mut data_dir = DataDir::open(&config.data_dir, &config.node_id)?;
    config.shards = Some(if config.chooses_shards() {
        data_dir.keep_shards(config.shard_count())?
    } else {
        config.shard_count()
    });
    let bound = zepto_rpc::bind(&config.listen)?;
    // Needs the bound address: some transports are only allowed on loopback.
    let transports = transport::open(&config, bound.address)?;
    let advertised = advertise(&config, bound.address)?;
    let incarnation = data_dir.next_incarnation(env.wall_ms())?;
    let host = host::identity();
    let identity = Identity {
        cluster: data_dir.cluster(),
        incarnation,
        role: Role::Node,
        host: host.clone(),
        ..Identity::client(&config.node_id)
    };
    let hello = move || Hello::new(identity.clone());
    // Consensus has its own connections, so that bulk traffic between two nodes does not delay it.
    let consensus = Peers::new(rpc.clone(), random(), hello.clone());
    let local = Arc::new(Local {
        name: config.node_id.clone(),
        incarnation,
        address: advertised,
        host,
        peers: Peers::new(rpc.clone(), random(), hello),
        started: Started {
            at: env.now(),
            wall_ns: env.wall_ns(),
            last_run_ns: crate::journal::location::last_written_ns(&config.journal_dir()),
        },
        env,
        transports,
        lanes: Default::default(),
        has_ucx_clients: config.ucx_clients,
        secret: rpc.secret.clone(),
        access,
        plugins: OnceLock::new(),
    });
    let observer = Arc::new(Observer::new(&config, Arc::clone(&local)));
    let service = Arc::new(Service::new(Arc::clone(&local), Arc::clone(&observer)));
    let folder = observer.journal.guard();
    let mut tasks = Tasks::default();
    if let Some(access) = local.access.clone() {
        access.audit.check().map_err(StartError::Access)?;
        tasks.spawn(access.run());
    }
    // Starts before the node joins, and so shows that the node is waiting.
    let admin = Admin::start(&config, &observer).await?;
    let (stop_server, server) = serve(bound.tcp, &service, rpc)?;
    let joining = async {
        let deployer = plugins::start(&config, &local, data_dir.path(), &mut tasks).await?;
        service.deployer.get_or_init(|| Arc::new(deployer));
        let node = (&*local, &service.joining, &observer);
        let (entered, settings, starting) =
            enter(&config, &mut data_dir, node, consensus.clone(), &mut tasks).await?;
        let node = entered.node;
        let log = entered.log.clone();
        let failure = tasks.failure();
        let shards = observer.journal.offer(starting, (&config, &log, node), &failure).await?;
        let rounds = assemble((&config, others), &service, entered, shards, bound.udp, &mut tasks)?;
        tasks.spawn(settings.follow(node, log.clone()));
        tasks.spawn(gone::forget(log.clone(), local.peers.clone(), consensus));
        activate_first(&log, node, incarnation).await?;
        Ok(Mutex::new(rounds))
    };
    let rounds = match joining.await {
        Ok(rounds) => rounds,
        Err(error) => {
            close(server, admin).await;
            return Err(error);
        }
    };
    let address = bound.address;
    let stop_timeout = Duration::from_millis(config.stop_timeout_ms);
    let locks = (folder, data_dir);
    Ok(Node { service, address, admin, locks, stop_server, server, tasks, rounds, stop_timeout })
}

/// The address that other nodes and clients connect to.
pub(crate) fn advertise(config: &Config, bound: SocketAddr) -> Result<String, StartError> {
    let is_open = !bound.ip().is_loopback() && config.secret_file.is_none();
    if is_open && !config.insecure_bind {
        return Err(StartError::Insecure(bound));
    }
    if is_open {
        tracing::warn!(
            address = %bound,
            "insecure: any process that reaches this address can join, read and write"
        );
    }
    if !config.advertise.is_empty() {
        // Port 0 stands for the port that was bound.
        let (host, port) = config.advertise.rsplit_once(':').unwrap_or((&config.advertise, "0"));
        let port = if port == "0" { bound.port().to_string() } else { port.to_owned() };
        return Ok(format!("{host}:{port}"));
    }
    if bound.ip().is_unspecified() {
        return Err(StartError::Advertise(bound));
    }
    Ok(bound.to_string())
}

type Serving = (oneshot::Sender<Duration>, tokio::task::JoinHandle<DrainReport>);

fn serve(
    listener: std::net::TcpListener,
    service: &Arc<Service>,
    rpc: zepto_rpc::Config,
) -> Result<Serving, StartError> {
    let listener =
        TcpListener::from_std(listener).map_err(|e| StartError::system("the listener", e))?;
    let (stop, stopped) = oneshot::channel();
    let handler = Arc::clone(service);
    let tally = Arc::clone(&service.observer.server);
    let server = tokio::spawn(async move {
        let shutdown = async move { stopped.await.unwrap_or(Duration::MAX) };
        match Server::serve_counted(listener, handler, rpc, tally, shutdown).await {
            Ok(report) => report,
            Err(error) => {
                tracing::error!(%error, "the server did not start");
                DrainReport::default()
            }
        }
    });
    Ok((stop, server))
}

/// Closes the sockets of a node that could not start, so that the caller can retry at once.
async fn close(server: tokio::task::JoinHandle<DrainReport>, admin: Option<Admin>) {
    server.abort();
    if let Ok(report) = server.await {
        tracing::debug!(?report, "the server had ended already");
    }
    if let Some(admin) = admin {
        admin.stop().await;
    }
}

/// Starts the parts of a member, each with its threads and tasks. Returns the shards' rounds if
/// they are polled.
fn assemble(
    (config, others): (&Config, Option<CoreSet>),
    service: &Service,
    Entered { node, cluster, log, is_new }: Entered,
    (starts, workers): (Vec<ShardStart>, Unstarted),
    udp: UdpSocket,
    tasks: &mut Tasks,
) -> Result<Vec<Round>, StartError> {
    let local = &*service.local;
    let observer = &service.observer;
    let me = (node, local.incarnation);
    let views = log.state().views();
    let (shards, rounds) = shards::start((config, others), me, (views, starts), local, tasks)?;
    for poller in shards.iter().map(|port| Arc::clone(port.poller())) {
        log.state().on_view(move || poller.ask_for_round());
    }
    let store_limit_bytes = config.memory.0;
    let opinions = Default::default();
    let joined = Joined { node, cluster, log, shards, store_limit_bytes, opinions };
    if let Some(access) = &local.access {
        access.joined.get_or_init(|| joined.clone());
    }
    observer.journal.start_workers(workers, (local, &joined), &tasks.failure())?;
    let own = Arc::clone(observer);
    let env = Arc::clone(&local.env);
    tasks.spawn(journal::watch::run(own, joined.clone(), env, tasks.failure()));
    fetch::start(&joined, &local.peers, config.history.bytes_per_s, tasks);
    let lanes = IncomingLanes::start(local, &joined, tasks)?;
    if let Some(secret) = local.secret.clone() {
        tasks.spawn(secret.watch());
    }
    let profile = config.heartbeat.profile.profile();
    let changes = heartbeat::start((udp, profile), local, &joined, &observer.heartbeats, tasks)?;
    membership::watch::start((changes, profile), local, &joined, tasks);
    if let Some(nodes) = local.plugins.get().and_then(|all| all.nodes()) {
        tasks.spawn(plugins::forget_unlisted(joined.log.clone(), nodes));
    }
    if let Some(deployer) = service.deployer.get().cloned() {
        tasks.spawn(plugins::deploy::follow(deployer, Arc::clone(&service.local), joined.clone()));
    }
    Replication::start(&service.local, &joined, observer.switches.clone(), tasks);
    let balancer = Balancer::start(local, &joined, Arc::clone(&observer.journal), tasks);
    let emptied = Arc::clone(&observer.emptied);
    let snapshots = Arc::new(Snapshots::new(config, local, &joined, emptied, is_new));
    let history =
        History::start(config, (&service.local, &joined), Arc::clone(&observer.journal), tasks);
    observer.history.get_or_init(|| Arc::clone(&history));
    observer.start(&joined, &snapshots, &balancer, tasks);
    let direct =
        DirectQueries::start(&joined, Arc::clone(&local.env), config.idle.policy(), tasks)?;
    let queries = Queries::new(&joined, local.peers.clone());
    let parts = service.parts.get_or_init(|| Parts {
        joined,
        lanes,
        queries,
        direct,
        balancer,
        snapshots,
        history,
    });
    parts.snapshots.start(tasks);
    Ok(rounds)
}

impl Node {
    /// Starts a node: joins the cluster of its seeds, or bootstraps one. Needs a multi-threaded
    /// Tokio runtime with I/O and time. With `cores`, its threads and the one that awaits the start
    /// must have entered [`CoreSet::beside`] them.
    ///
    /// The futures of a node are boxed, so that their code is compiled with this crate and not
    /// again with every program.
    ///
    /// # Errors
    /// What is wrong, and what to do.
    pub fn start(config: Config) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(start(config))
    }

    /// The address that the node listens on.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The address that other nodes and clients connect to.
    pub fn advertised(&self) -> &str {
        &self.service.local.address
    }

    /// What the node proves to others. A client in its process may use it, too.
    pub fn secret(&self) -> Option<ClusterSecret> {
        self.service.local.secret.clone()
    }

    /// The error that stopped the node, if it stopped unexpectedly.
    pub fn failure(&self) -> watch::Receiver<Option<String>> {
        self.tasks.failure().receiver()
    }

    /// The rounds of the node's shards, if they are polled. The caller must run them all the time,
    /// also while the node stops.
    pub fn take_rounds(&self) -> Vec<Round> {
        core::mem::take(&mut *self.rounds.locked())
    }

    /// The address of the admin HTTP server, if there is one.
    pub fn admin_address(&self) -> Option<SocketAddr> {
        self.admin.as_ref().map(|admin| admin.address)
    }

    /// The node's text id.
    pub fn name(&self) -> &str {
        &self.service.local.name
    }

    /// The node's incarnation.
    pub fn incarnation(&self) -> u64 {
        self.service.local.incarnation.0
    }

    /// Reads the plugins' files again and puts changed ones into service. Plugins whose
    /// configuration has changed receive the new one. Grants and limits stay the same.
    pub fn reload_plugins<'a>(&'a self, configs: &'a [PluginConfig]) -> BoxFuture<'a, ()> {
        Box::pin(plugins::reload(self.service.local.plugins.get(), configs))
    }

    /// Stops in five phases: hand over, leave, finish, report, end.
    pub fn stop(self) -> BoxFuture<'static, StopReport> {
        self.stop_unless(Box::pin(core::future::pending()))
    }

    /// Stops like [`Self::stop`], but waits for other nodes to take over only until `interrupt`
    /// completes.
    pub fn stop_unless(self, interrupt: BoxFuture<'static, ()>) -> BoxFuture<'static, StopReport> {
        Box::pin(self.end(interrupt))
    }

    async fn end(self, interrupt: BoxFuture<'static, ()>) -> StopReport {
        let interrupt = interrupt.shared();
        let within = self.stop_timeout;
        let Self { service, admin, locks, stop_server, server, tasks, .. } = self;
        // A part that has failed may never hand over its partitions, or answer.
        let patience = if tasks.failure().is_broken() { BROKEN_WAIT } else { Duration::MAX };
        // Load balancers must learn first that this node takes no more work.
        service.observer.condition.drain();
        let mut left = false;
        let mut abandoned = None;
        if let Some(Parts { joined, snapshots, balancer, history, .. }) = service.parts.get() {
            balancer.stop_calls().await;
            let leaver =
                Leaver { local: &service.local, joined, ends_drain: !tasks.failure().is_broken() };
            let view = joined.log.state().view();
            let own = view.placement().member(joined.node);
            if own.is_some_and(|member| member.state == MemberState::Joining) {
                // It has no ticks, whatever waits for it in the log, and must not get any.
                drain(joined);
            } else {
                if tasks.failure().receiver().borrow().is_none() {
                    history.announce_restart().await;
                }
                abandoned = leaver.hand_over(within.min(patience), interrupt.clone()).await;
            }
            snapshots.stop().await;
            // The shards take what producers have published by now, and refuse later ticks.
            tokio::time::sleep(SETTLE_WITHIN).await;
            drain(joined);
            // Ticks that were acknowledged from memory may not be written yet.
            let own = &service.observer.journal;
            let is_journaled = own.is_complete()
                && own.failure().is_none()
                && own.secure_files(joined, patience).await
                && journal::sync::shards(&joined.shards, 0, END_WITHIN.min(patience)).await;
            if let Some(abandoned) = &mut abandoned {
                if is_journaled {
                    own.write_last_checkpoint(patience).await;
                }
                (abandoned.is_journaled, abandoned.has_journal) = (is_journaled, own.is_complete());
                if !(is_journaled && history.exceeds_memory()) {
                    save(snapshots, abandoned, interrupt.clone()).await;
                }
            } else if snapshots.is_configured
                && is_unannounced(joined.log.state().view().placement(), joined.node)
                && let Err(why) = snapshots.save(&[], false, interrupt.clone()).await
            {
                tracing::warn!(why, "the replicas of this node are not on disk");
            }
            // The server must still run, to receive the log's decision.
            left = leaver.end().await;
            snapshots.wait_for_hooks(within.min(patience), interrupt).await;
        }
        if let Some(plugins) = service.local.plugins.get() {
            plugins.stop().await;
        }
        if stop_server.send(patience).is_err() {
            tracing::warn!("the server had ended already");
        }
        let drain = server.await.unwrap_or_default();
        let own = Arc::clone(&service.observer.journal);
        let ended = async {
            tasks.end().await;
            if tokio::task::spawn_blocking(move || own.close()).await.is_err() {
                tracing::error!("closing the journal panicked");
            }
        };
        if tokio::time::timeout(END_WITHIN, ended).await.is_err() {
            tracing::warn!("a thread of the node hangs; the node ends without it");
        }
        if let Some(admin) = admin {
            admin.stop().await;
        }
        drop(locks);
        StopReport { drain, left, abandoned }
    }
}

/// Makes the shards refuse ticks.
fn drain(joined: &Joined) {
    for port in &joined.shards {
        port.send(ShardCommand::Drain);
    }
}

/// Writes the ticks that no other node has taken over, if a folder is configured.
async fn save(
    snapshots: &Snapshots,
    abandoned: &mut Abandoned,
    interrupt: impl Future<Output = ()>,
) {
    // The caller does not wait any longer, or the journal has the ticks.
    if abandoned.why == Cause::Interrupted || (abandoned.is_journaled && !snapshots.is_configured) {
        return;
    }
    // The cluster goes on and relies on these ticks, so the default folder takes them.
    if !snapshots.is_configured && abandoned.why != Cause::NoRoom {
        tracing::info!("to keep ticks while all nodes are off, set `dir` under [snapshots]");
        return;
    }
    match snapshots.save(&abandoned.partitions, !abandoned.is_avoidable(), interrupt).await {
        Ok(saved) => abandoned.saved = Some(saved),
        Err(why) => {
            tracing::error!(why, "the ticks of this node are not on disk");
            abandoned.is_refused = true;
        }
    }
}
