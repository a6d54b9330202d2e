//! The lifecycle of a node: start, serve, stop.
//!
//! The start opens configuration, data directory, sockets, control log, shards and agents, in this
//! order. After an error, nothing is left running. The stop has five phases: hand over what other
//! nodes do not have, leave, finish open requests, report what is left, end.

use crate::balance::leader;
use crate::balance::loads::Counted;
use crate::config::Config;
use crate::container::check_memory;
use crate::heartbeat::detector::{Addresses, FailureDetector, Opinions, Setup};
use crate::log::propose_with_retry;
use crate::log::wait;
use crate::membership::gone;
use crate::membership::leave::{Abandoned, Cause, Leaver};
use crate::membership::start::{Entered, enter};
use crate::membership::upgrade;
use crate::membership::watch::{Membership, resolve};
use crate::observe::admin::Admin;
use crate::observe::emptied;
use crate::observe::events::log_balance;
use crate::observe::limits::log_refusals;
use crate::observe::{losses, metrics};
use crate::plugins;
use crate::query::{Coordinator, Owner, Queries};
use crate::replication::Replication;
use crate::service::{Joined, Service};
use crate::shards::{self, Round, ShardPort, Started};
use crate::snapshots;
use crate::start_error::StartError;
use crate::tasks::{NodeFailure, Tasks};
use crate::transport::listener::{self, ExpectedLanes};
use crate::transport::{self, PeerRoute};
use core::convert::Infallible;
use core::fmt;
use core::time::Duration;
use futures_util::future::BoxFuture;
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot, watch};
use zepto_control::datadir::DataDir;
use zepto_control::{Command, ControlLog, Outcome, Reason};
use zepto_core::env::Env;
use zepto_core::limits::{MEMBERS_MAX, PROPOSE_MS};
use zepto_core::topology::{Member, MemberState};
use zepto_plugin::config::PluginConfig;
use zepto_plugin::plugins::Plugins;
use zepto_protocol::host;
use zepto_protocol::real::{Real, random, random_128};
use zepto_rpc::{ClusterSecret, DrainReport, HeartbeatKeys, Hello, Identity, Peers, Role, Server};
use zepto_shard::ShardCommand;
use zepto_transport::Listener;

/// Time for a shard to take the ticks that producers published before the stop.
const SETTLE_WITHIN: Duration = Duration::from_millis(200);

/// Longest time that a broken node waits for other nodes to take over, and then for the requests
/// that it has begun.
const BROKEN_WAIT: Duration = Duration::from_millis(500);

/// Time for the threads and tasks to end. What they have promised is already done.
const END_WITHIN: Duration = Duration::from_secs(10);

/// Longest time between two checks of the node's own membership.
const CHECK_EVERY: Duration = Duration::from_secs(60);

/// A running node.
pub struct Node {
    service: Arc<Service>,
    address: SocketAddr,
    admin: Option<Admin>,
    /// Held for its lock.
    data_dir: DataDir,
    /// Takes the time that running requests get.
    stop_server: oneshot::Sender<Duration>,
    server: tokio::task::JoinHandle<DrainReport>,
    tasks: Tasks,
    failed: watch::Receiver<Option<String>>,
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

async fn start(config: Config) -> Result<Node, StartError> {
    config.check()?;
    check_memory(config.memory.0);
    let env: Arc<dyn Env> = Arc::new(Real::new());
    let secret = config.secret_file.as_deref().map(ClusterSecret::open).transpose()?;
    let rpc = zepto_rpc::Config { secret, ..zepto_rpc::Config::default() };
    let mut data_dir = DataDir::open(&config.data_dir, &config.node_id)?;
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
    let own = identity.clone();
    let peers = Peers::new(rpc.clone(), random(), move || Hello::new(identity.clone()));
    // Consensus has its own connections, so that bulk traffic between two nodes does not delay it.
    let consensus = Peers::new(rpc.clone(), random(), move || Hello::new(own.clone()));
    let mut service = Service::new(
        config.node_id.clone(),
        incarnation,
        advertised,
        host,
        peers,
        Arc::clone(&env),
        transports,
    );
    service.secret.clone_from(&rpc.secret);
    let service = Arc::new(service);
    let mut tasks = Tasks::default();
    let failed = tasks.failure().receiver();
    // Starts before the node joins, and so shows that the node is waiting.
    let admin = Admin::start(&config, &service).await?;
    let (stop_server, server) = serve(bound.tcp, &service, rpc.clone())?;
    let address = bound.address;
    let path = data_dir.path().to_owned();
    if let Err(error) = plugins::start(&config, &service, &path, &mut tasks).await {
        close(server, admin).await;
        return Err(error);
    }
    let link = consensus.clone();
    let entered = enter(&config, &mut data_dir, &service, link, &mut tasks).await;
    let (entered, settings) = match entered {
        Ok(entered) => entered,
        Err(error) => {
            close(server, admin).await;
            return Err(error);
        }
    };
    let rounds = assemble(&config, &service, &entered, bound.udp, &env, rpc.secret, &mut tasks)?;
    tasks.spawn(watch_own_membership(Arc::clone(&service), tasks.failure()));
    tasks.spawn(settings.follow(entered.node, entered.log.clone()));
    tasks.spawn(gone::forget(entered.log.clone(), service.peers.clone(), consensus));
    let rounds = Mutex::new(rounds);
    let stop_timeout = Duration::from_millis(config.stop_timeout_ms);
    let running = Node {
        service,
        address,
        admin,
        data_dir,
        stop_server,
        server,
        tasks,
        failed,
        rounds,
        stop_timeout,
    };
    running.activate_first(&entered).await?;
    Ok(running)
}

/// The address that other nodes and clients connect to.
fn advertise(config: &Config, bound: SocketAddr) -> Result<String, StartError> {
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
    let (handler, tally) = (Arc::clone(service), Arc::clone(&service.server));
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

/// Starts the parts of a member: shards, listener, failure detector, and the tasks between them and
/// the log. Returns the shards' rounds if they are polled.
fn assemble(
    config: &Config,
    service: &Arc<Service>,
    entered: &Entered,
    udp: UdpSocket,
    env: &Arc<dyn Env>,
    secret: Option<ClusterSecret>,
    tasks: &mut Tasks,
) -> Result<Vec<Round>, StartError> {
    let state = Arc::clone(entered.log.state());
    let (me, incarnation) = (entered.node, service.incarnation);
    let bits = state.view().placement().bits;
    let member = (me, incarnation);
    let (views, failure) = (state.views(), tasks.failure());
    let started = shards::start(config, bits, member, views, env, &service.transports, &failure);
    let Started { ports, threads, rounds } =
        started.map_err(|e| StartError::system("the shards", e))?;
    tasks.keep_shards(threads);
    let listener_name = format!("zepto-{:032x}", random_128());
    let listener = Listener::bind(&listener_name).map_err(|error| {
        StartError::system("the listener for shared memory", std::io::Error::other(error))
    })?;
    let runtime = tokio::runtime::Handle::current();
    let expected_lanes =
        Arc::new(ExpectedLanes::new(listener_name, ports.clone(), Arc::clone(env), runtime));
    let accepting = Arc::clone(&expected_lanes);
    tasks.thread("zepto-listener", move |stop| listener::serve(listener, &accepting, stop))?;
    let opinions = Opinions::default();
    let (transitions, changes) = mpsc::channel(MEMBERS_MAX * 2);
    let addresses = Addresses::default();
    let is_v4 = udp.local_addr().is_ok_and(|address| address.is_ipv4());
    let watched = ports.clone();
    let keys = secret.clone().map(|secret| HeartbeatKeys::new(secret, entered.cluster));
    if let Some(secret) = secret.clone() {
        tasks.spawn(secret.watch());
    }
    let failure_detector = FailureDetector::new(Setup {
        socket: udp,
        me,
        incarnation,
        profile: config.heartbeat.profile.profile(),
        state: Arc::clone(&state),
        addresses: Arc::clone(&addresses),
        opinions: Arc::clone(&opinions),
        heartbeats: Arc::clone(&service.heartbeats),
        transitions,
        progress: Box::new(move || watched.iter().map(ShardPort::rounds).collect()),
        failure: failure.clone(),
        keys,
        env: Arc::clone(env),
    });
    let mut failure_detector = failure_detector.map_err(|e| StartError::system("heartbeats", e))?;
    tasks.thread("zepto-detector", move |stop: &AtomicBool| {
        while !stop.load(Ordering::Acquire) {
            failure_detector.do_work();
        }
    })?;
    tasks.spawn(resolve(me, entered.log.clone(), addresses, is_v4));
    let membership = Membership {
        me,
        log: entered.log.clone(),
        peers: service.peers.clone(),
        profile: config.heartbeat.profile.profile(),
        opinions: Arc::clone(&opinions),
    };
    tasks.spawn(membership.run(changes));
    let log = entered.log.clone();
    tasks.spawn(async move { log.tend_voters().await });
    tasks.spawn(log_balance(entered.log.clone()));
    tasks.spawn(upgrade::run(me, entered.log.clone(), service.peers.clone()));
    if let Some(nodes) = service.plugins.get().and_then(Plugins::nodes) {
        tasks.spawn(plugins::forget_unlisted(entered.log.clone(), nodes));
    }
    let route = PeerRoute { peers: service.peers.clone(), host: service.host.clone() };
    let (log, shards) = (entered.log.clone(), ports.clone());
    let env = Arc::clone(env);
    let switches = metrics::switch_times();
    let replication =
        Replication { me, incarnation, log, shards, route, env, switches: switches.clone() };
    tasks.spawn(replication.run());
    let owner = Arc::new(Owner { me, state, shards: ports.clone() });
    let coordinator = Coordinator { log: entered.log.clone(), me, peers: service.peers.clone() };
    let joined = Joined {
        node: me,
        cluster: entered.cluster,
        log: entered.log.clone(),
        shards: ports,
        store_limit_bytes: config.memory.0,
        expected_lanes,
        opinions,
        queries: Queries::new(coordinator, Arc::clone(&owner)),
        owner,
        switches,
        snapshots: snapshots::Snapshots::new(config, entered.is_new, secret),
        counted: Counted::default(),
    };
    if service.joined.set(joined).is_err() {
        return Err(StartError::Join("joined twice".into()));
    }
    if config.snapshots.dir.is_none() {
        tracing::info!(
            "ticks are lost when all nodes stop; to keep them, set `dir` under [snapshots]"
        );
    }
    tasks.spawn(log_refusals(Arc::clone(service)));
    tasks.spawn(leader::run(Arc::clone(service)));
    tasks.spawn(emptied::count(Arc::clone(service)));
    tasks.spawn(losses::log(Arc::clone(service)));
    tasks.spawn(snapshots::leader::run(Arc::clone(service)));
    tasks.spawn(snapshots::follow::run(Arc::clone(service)));
    tasks.spawn(snapshots::comeback::lead::run(Arc::clone(service)));
    tasks.spawn(snapshots::comeback::send::run(Arc::clone(service)));
    Ok(rounds)
}

/// Ends the node when its incarnation was declared dead. The node may have been paused for so long
/// that the cluster has replaced it.
async fn watch_own_membership(service: Arc<Service>, failure: NodeFailure) {
    let Some(joined) = service.joined.get() else { return };
    let state = Arc::clone(joined.log.state());
    loop {
        // Not the view's index, which symbols do not change. Read first, so that no view is missed.
        let index = state.index();
        let view = state.view();
        let member = view.placement().member(joined.node);
        let is_over = member.is_some_and(|member| {
            member.incarnation > service.incarnation
                || (member.incarnation == service.incarnation && member.state == MemberState::Dead)
        });
        if is_over {
            failure.end_node(format!(
                "this incarnation ({}) was declared DEAD: other nodes did not hear it; start \
                 the node again, it comes back empty",
                service.incarnation
            ));
            return;
        }
        wait::for_change(&state, index, CHECK_EVERY).await;
    }
}

impl Node {
    /// Starts a node: joins the cluster of its seeds, or bootstraps one. Needs a multi-threaded
    /// Tokio runtime with I/O and time.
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
        &self.service.address
    }

    /// The error that stopped the node, if it stopped unexpectedly.
    pub fn failure(&self) -> watch::Receiver<Option<String>> {
        self.failed.clone()
    }

    /// The rounds of the node's shards, if they are polled. The caller must run them all the time,
    /// also while the node stops.
    pub fn take_rounds(&self) -> Vec<Round> {
        core::mem::take(&mut *self.rounds.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The address of the admin HTTP server, if there is one.
    pub fn admin_address(&self) -> Option<SocketAddr> {
        self.admin.as_ref().map(|admin| admin.address)
    }

    /// The node's text id.
    pub fn name(&self) -> &str {
        &self.service.name
    }

    /// The node's incarnation.
    pub fn incarnation(&self) -> u64 {
        self.service.incarnation.0
    }

    /// Activates this node if no member is running yet: then no other node can hear and propose it.
    async fn activate_first(&self, entered: &Entered) -> Result<(), StartError> {
        let view = entered.log.state().view();
        if view.placement().members.iter().any(Member::takes_part) {
            return Ok(());
        }
        let (node, incarnation) = (entered.node, self.service.incarnation);
        let activate = |_: &_| Ok::<_, Infallible>(Command::Activate { node, incarnation });
        // Another starting node may have heard this one, and be about to propose the same.
        let within = Duration::from_millis(PROPOSE_MS);
        let Ok(outcome) = propose_with_retry(&entered.log, within, activate).await;
        match outcome {
            // Another node has proposed it.
            Outcome::Committed { .. } | Outcome::Refused { why: Reason::Topology(_), .. } => Ok(()),
            Outcome::Refused { why, .. } => Err(StartError::Log(why.to_string())),
            Outcome::Unknown(why) => Err(StartError::Log(why)),
        }
    }

    /// Reads the plugins' files again and puts changed ones into service. Plugins whose
    /// configuration has changed receive the new one. Grants and limits stay the same.
    pub fn reload_plugins<'a>(&'a self, configs: &'a [PluginConfig]) -> BoxFuture<'a, ()> {
        Box::pin(plugins::reload(self.service.plugins.get(), configs))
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

    async fn end(self, mut interrupt: BoxFuture<'static, ()>) -> StopReport {
        let Self { service, admin, data_dir, stop_server, server, tasks, .. } = self;
        // A part that has failed may never hand over its partitions, or answer.
        let patience = if tasks.failure().is_broken() { BROKEN_WAIT } else { Duration::MAX };
        // Load balancers must learn first that this node takes no more work.
        service.condition.drain();
        let (mut left, mut abandoned) = (false, None);
        if let Some(joined) = service.joined.get() {
            let leaver = Leaver {
                log: &joined.log,
                node: joined.node,
                incarnation: service.incarnation,
                opinions: &joined.opinions,
                env: &service.env,
                shards: &joined.shards,
            };
            let view = joined.log.state().view();
            let own = view.placement().member(joined.node);
            if own.is_some_and(|member| member.state == MemberState::Joining) {
                // It has no ticks, whatever waits for it in the log, and must not get any.
                drain(joined);
            } else {
                abandoned = leaver.hand_over(self.stop_timeout.min(patience), &mut interrupt).await;
            }
            joined.snapshots.stop().await;
            // The shards take what producers have published by now, and refuse later ticks.
            tokio::time::sleep(SETTLE_WITHIN).await;
            drain(joined);
            if let Some(abandoned) = &mut abandoned {
                save(&service, joined, abandoned, interrupt).await;
            }
            // The server must still run, to receive the log's decision.
            left = leaver.end().await;
        }
        if let Some(plugins) = service.plugins.get() {
            plugins.stop().await;
        }
        if stop_server.send(patience).is_err() {
            tracing::warn!("the server had ended already");
        }
        let drain = server.await.unwrap_or_default();
        if tokio::time::timeout(END_WITHIN, tasks.end()).await.is_err() {
            tracing::warn!("a thread of the node hangs; the node ends without it");
        }
        if let Some(admin) = admin {
            admin.stop().await;
        }
        drop(data_dir);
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
    service: &Service,
    joined: &Joined,
    abandoned: &mut Abandoned,
    interrupt: BoxFuture<'static, ()>,
) {
    // Then the caller does not wait any longer.
    if abandoned.why == Cause::Interrupted {
        return;
    }
    // The cluster goes on and relies on these ticks, so the default folder takes them.
    if !joined.snapshots.is_configured && abandoned.why != Cause::NoRoom {
        tracing::info!("to keep ticks while all nodes are off, set `dir` under [snapshots]");
        return;
    }
    match service.save(joined, abandoned, interrupt).await {
        Ok(saved) => abandoned.saved = Some(saved),
        Err(why) => {
            tracing::error!(why, "the ticks of this node are not on disk");
            abandoned.is_refused = true;
        }
    }
}
