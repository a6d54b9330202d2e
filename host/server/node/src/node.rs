//! The lifecycle of a node: start, serve, stop.
//!
//! The start opens configuration, data directory, sockets, control log, journal, shards and agents,
//! in this order. After an error, nothing is left running. [`stop`] has the phases of the stop.

mod stop;

pub use stop::StopReport;

use crate::balance::Balancer;
use crate::config::Config;
use crate::context::{Joined, Local};
use crate::journal::FolderGuard;
use crate::journal::start::Prepared;
use crate::machine::container::lack_of_memory;
use crate::machine::cores::CoreSet;
use crate::membership::start::{Entered, Entrant, activate_first, enter};
use crate::membership::{self, fork, gone, links};
use crate::observe::Observer;
use crate::observe::admin::Admin;
use crate::query::{DirectQueries, ImageFiles, Images, Queries};
use crate::replication::Replication;
use crate::replication::fetch;
use crate::service::{Parts, Service};
use crate::shards::{self, Round};
use crate::snapshots::Snapshots;
use crate::start_error::StartError;
use crate::storage::Storage;
use crate::tasks::Tasks;
use crate::transport::{self, IncomingLanes};
use crate::{access, heartbeat, journal, plugins};
use core::time::Duration;
use futures_util::future::BoxFuture;
use std::net::{SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, OnceLock};
use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};
use zepto_cluster::clock::Started;
use zepto_control::ControlLog;
use zepto_control::datadir::DataDir;
use zepto_core::env::Env;
use zepto_core::limits::SEEDS_MAX;
use zepto_core::lock::Lock;
use zepto_plugin::config::PluginConfig;
use zepto_protocol::host;
use zepto_protocol::real::{Real, random};
use zepto_rpc::{ClusterSecret, DrainReport, Hello, Identity, Peers, Role, Server};

/// A running node.
pub struct Node {
    service: Arc<Service>,
    storage: Arc<Storage>,
    address: SocketAddr,
    admin: Option<Admin>,
    locks: Locks,
    server: RpcServer,
    tasks: Tasks,
    rounds: Mutex<Vec<Round>>,
    /// Longest time that a stop waits for other nodes to take over.
    stop_timeout: Duration,
}

/// Keeps other nodes away from this node's folders until it is dropped.
struct Locks {
    _journal: FolderGuard,
    _data_dir: DataDir,
}

/// The task that serves requests and accepts lanes.
struct RpcServer {
    /// Stops the server. The value is the time that running requests get.
    stop: oneshot::Sender<Duration>,
    task: tokio::task::JoinHandle<DrainReport>,
}

/// Starts a node, and once more if the first attempt has put its control log aside.
async fn start(mut config: Config) -> Result<Node, StartError> {
    match Box::pin(start_once(config.clone())).await {
        Err(StartError::LogPutAside { path, voters }) => {
            tracing::warn!(
                path = %path.display(),
                "the cluster lacks decisions of this node; it has put its control log aside, and \
                 joins with its journal; `zepto-host status` names what is left to do"
            );
            let new = Vec::from_iter(voters.into_iter().filter(|it| !config.seeds.contains(it)));
            config.seeds.extend(new);
            config.seeds.truncate(SEEDS_MAX);
            Box::pin(start_once(config)).await
        }
        started => started,
    }
}

async fn start_once(mut config: Config) -> Result<Node, StartError> {
    config.check()?;
    let other_cores = config.cores.as_ref().map(CoreSet::beside).transpose()?;
    if let Some(why) = lack_of_memory(config.memory.0) {
        tracing::warn!("{why}");
    }
    let (secret, access) = access::open(&config)?;
    let mut data_dir = DataDir::open(&config.data_dir, &config.node_id)?;
    config.shards = Some(if config.chooses_shards() {
        data_dir.keep_shards(config.shard_count())?
    } else {
        config.shard_count()
    });
    let bound = zepto_rpc::bind(&config.listen)?;
    let users = config.local_users(bound.address);
    let rpc = zepto_rpc::Config { secret, users, ..zepto_rpc::Config::default() };
    let Connected { local, consensus } =
        connect(&config, &rpc, access, bound.address, &mut data_dir)?;
    let storage = Arc::new(Storage::new(&config, &local));
    let observer = Arc::new(Observer::new(&config, Arc::clone(&local), Arc::clone(&storage)));
    let service =
        Arc::new(Service::new(Arc::clone(&local), Arc::clone(&observer), Arc::clone(&storage)));
    let folder = storage.journal.guard();
    let mut tasks = Tasks::default();
    if let Some(access) = local.access.clone() {
        access.audit.check()?;
        tasks.spawn(access.run());
    }
    // The admin server starts before the node joins, and so shows that the node is waiting.
    let admin = Admin::start(&config, &observer).await?;
    let server = serve(bound.tcp, &service, rpc)?;
    let joining = async {
        let deployer = plugins::start(&config, &local, data_dir.path(), &mut tasks).await?;
        service.deployer.get_or_init(|| Arc::new(deployer));
        let entrant = Entrant {
            config: &config,
            local: &local,
            joining: &service.joining,
            observer: &observer,
            journal: &storage.journal,
        };
        let (entered, settings, starting) =
            enter(entrant, &mut data_dir, consensus.clone(), &mut tasks).await?;
        let node = entered.node;
        let log = entered.log.clone();
        let failure = tasks.failure();
        let offered = storage.journal.offer(starting, &config, &log, node, &failure).await;
        if offered.as_ref().is_err_and(StartError::has_other_names) {
            fork::report(&log, &local, data_dir.path()).await;
        }
        let shards = offered?;
        let rounds =
            assemble(&config, other_cores, &service, entered, shards, bound.udp, &mut tasks)?;
        tasks.spawn(settings.follow(node, log.clone()));
        if let Some(Parts { joined, .. }) = service.parts.get() {
            let profile = config.heartbeat.profile.profile();
            tasks.spawn(links::watch(
                Arc::clone(&local),
                joined.clone(),
                consensus.clone(),
                profile,
            ));
        }
        tasks.spawn(gone::forget(log.clone(), local.peers.clone(), consensus));
        activate_first(&log, node, local.incarnation).await?;
        Ok(Mutex::new(rounds))
    };
    let rounds = match joining.await {
        Ok(rounds) => rounds,
        Err(error) => {
            close(server.task, admin).await;
            if let Some(deployer) = service.deployer.get() {
                deployer.end_trials().await;
            }
            if matches!(error, StartError::LogPutAside { .. }) {
                tasks.end().await;
            }
            return Err(error);
        }
    };
    let address = bound.address;
    let stop_timeout = Duration::from_millis(config.stop_timeout_ms);
    let locks = Locks { _journal: folder, _data_dir: data_dir };
    Ok(Node { service, storage, address, admin, locks, server, tasks, rounds, stop_timeout })
}

/// What a starting node needs to talk to others.
struct Connected {
    local: Arc<Local>,
    consensus: Peers,
}

/// Opens the transports, and begins a new incarnation under which peers will know this run.
fn connect(
    config: &Config,
    rpc: &zepto_rpc::Config,
    access: Option<Arc<access::Access>>,
    bound: SocketAddr,
    data_dir: &mut DataDir,
) -> Result<Connected, StartError> {
    let env: Arc<dyn Env> = Arc::new(Real::new());
    // Needs the bound address: some transports are only allowed on loopback.
    let transports = transport::open(config, bound)?;
    let advertised = advertise(config, bound)?;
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
    Ok(Connected { local, consensus })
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

fn serve(
    listener: std::net::TcpListener,
    service: &Arc<Service>,
    rpc: zepto_rpc::Config,
) -> Result<RpcServer, StartError> {
    let listener =
        TcpListener::from_std(listener).map_err(|e| StartError::system("the listener", e))?;
    let (stop, stopped) = oneshot::channel();
    let handler = Arc::clone(service);
    let tally = Arc::clone(&service.observer.server);
    let task = tokio::spawn(async move {
        let shutdown = async move { stopped.await.unwrap_or(Duration::MAX) };
        match Server::serve_counted(listener, handler, rpc, tally, shutdown).await {
            Ok(report) => report,
            Err(error) => {
                tracing::error!(%error, "the server did not start");
                DrainReport::default()
            }
        }
    });
    Ok(RpcServer { stop, task })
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
    config: &Config,
    other_cores: Option<CoreSet>,
    service: &Service,
    Entered { node, cluster, log, is_new }: Entered,
    Prepared { starts, workers }: Prepared,
    udp: UdpSocket,
    tasks: &mut Tasks,
) -> Result<Vec<Round>, StartError> {
    let local = &*service.local;
    let observer = &service.observer;
    let storage = &service.storage;
    let views = log.state().views();
    let (shards, rounds) = shards::start(config, other_cores, node, views, starts, local, tasks)?;
    for poller in shards.iter().map(|port| Arc::clone(port.poller())) {
        log.state().on_view(move || poller.ask_for_round());
    }
    let store_limit_bytes = config.memory.0;
    let opinions = Default::default();
    let links = Default::default();
    let incarnation = local.incarnation;
    let joined =
        Joined { node, incarnation, cluster, log, shards, store_limit_bytes, opinions, links };
    if let Some(access) = &local.access {
        access.joined.get_or_init(|| joined.clone());
    }
    storage.journal.start_workers(workers, local, &joined, &tasks.failure())?;
    let env = Arc::clone(&local.env);
    tasks.spawn(journal::watch::run(
        Arc::clone(&storage.journal),
        Arc::clone(observer),
        joined.clone(),
        env,
        tasks.failure(),
    ));
    fetch::start(&joined, &local.peers, config.history.bytes_per_s, tasks);
    let lanes = IncomingLanes::start(local, &joined, tasks)?;
    if let Some(secret) = local.secret.clone() {
        tasks.spawn(secret.watch());
    }
    let profile = config.heartbeat.profile.profile();
    let changes = heartbeat::start(udp, profile, local, &joined, &observer.heartbeats, tasks)?;
    membership::watch::start(changes, profile, local, &joined, tasks);
    if let Some(all) = local.plugins.get()
        && let Some(nodes) = all.nodes()
    {
        tasks.spawn(plugins::tell_members(joined.log.clone(), node, Arc::clone(all)));
        tasks.spawn(plugins::forget_unlisted(joined.log.clone(), nodes));
    }
    if let Some(deployer) = service.deployer.get().cloned() {
        tasks.spawn(plugins::deploy::follow(deployer, Arc::clone(&service.local), joined.clone()));
    }
    Replication::start(&service.local, &joined, observer.switches.clone(), tasks);
    let balancer =
        Balancer::start(local, &joined, &config.data_dir, Arc::clone(&storage.journal), tasks);
    let emptied = Arc::clone(&observer.emptied);
    let snapshots = Arc::new(Snapshots::new(config, local, &joined, emptied, is_new));
    let history = storage.start_history(config, &service.local, &joined, tasks);
    observer.start(&joined, &snapshots, &balancer, tasks);
    let direct = DirectQueries::start(
        &joined,
        Arc::clone(&snapshots),
        Arc::clone(&local.env),
        config.idle.policy(),
        tasks,
    )?;
    let files = config.images_dir().map(|folder| ImageFiles { folder, cluster });
    let images = Images::new(files, Arc::clone(&observer.images));
    let queries = Queries::start(&joined, local.peers.clone(), images, tasks);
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

    /// The cluster secret. A client in the node's process may use it, too.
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

    /// Hands the partitions over to other nodes, puts the remaining ticks on the disk, leaves the
    /// cluster, finishes open requests, and ends all threads.
    pub fn stop(self) -> BoxFuture<'static, StopReport> {
        self.stop_unless(Box::pin(core::future::pending()))
    }

    /// Stops like [`Self::stop`], but waits for other nodes to take over only until `interrupt`
    /// completes.
    pub fn stop_unless(self, interrupt: BoxFuture<'static, ()>) -> BoxFuture<'static, StopReport> {
        Box::pin(stop::run(self, interrupt))
    }
}
