//! The server: accepts a limited number of connections, and stops in five phases.
//!
//! A connection above the limit gets a reason and is closed. Clients have a lower limit than all
//! peers together, so nodes can always connect. When the process has no file descriptors left, the
//! server pauses accepting, logs this once, and resumes by itself; open connections are not
//! affected. The server starts no threads and has no global state, so a process can run several
//! servers.

pub(crate) mod bind;
pub(crate) mod drain;
pub(crate) mod handler;
pub(crate) mod role;
pub(crate) mod session;
pub(crate) mod users;

use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use zepto_core::backoff::Backoff;
use zepto_core::limits::REFUSING_MAX;
use zepto_core::lock::Lock;

use crate::config::{Config, ConfigError};
use crate::connection::duplex::Duplex;
use crate::connection::handshake::{receive_hello, refuse};
use crate::connection::wire::Wire;
use crate::counters::{Open, ServerTally, TurnedAway};
use crate::frame::{FrameReader, Kind, encode_frame};
use crate::hello::{HelloRefusal, HelloReply, Role};
use crate::lane::{OWN_CONNECTION, OfferedLane};
use crate::release::PROTOCOL;
use crate::server::drain::DrainReport;
use crate::server::handler::{Admission, Handler, PeerInfo};
use crate::server::role::ServerRole;
use crate::server::session::{Session, Stage};
use crate::server::users::Stranger;

/// The reason for refusing peers while the server stops.
const STOPPING: &str = "this node is stopping; try another";
/// First and longest pause after accepting failed.
const ACCEPT_PAUSES: Backoff =
    Backoff { first: Duration::from_millis(10), longest: Duration::from_secs(1) };

/// State shared by all connections of a server.
pub(crate) struct Shared<H: Handler> {
    pub handler: Arc<H>,
    pub config: Arc<Config>,
    pub tally: Arc<ServerTally>,
    sessions: Mutex<BTreeMap<u64, Arc<Session<H>>>>,
    /// One permit for each connection of a client.
    clients: Arc<Semaphore>,
    stage: AtomicU8,
}

impl<H: Handler> Shared<H> {
    fn stage(&self) -> Stage {
        Stage::from_code(self.stage.load(Ordering::Acquire))
    }

    /// Raises the stage of the server and of all sessions, even of those being registered.
    fn raise_stage(&self, stage: Stage) {
        let sessions = self.sessions.locked();
        self.stage.store(stage as u8, Ordering::Release);
        for session in sessions.values() {
            session.raise_stage(stage);
        }
    }

    fn register(&self, number: u64, session: &Arc<Session<H>>) {
        let mut sessions = self.sessions.locked();
        sessions.insert(number, Arc::clone(session));
        if self.stage() > Stage::Serving {
            session.raise_stage(self.stage());
        }
    }
}

/// Removes a session from the table, however it ended.
struct Registered<H: Handler>(Arc<Session<H>>);

impl<H: Handler> Drop for Registered<H> {
    fn drop(&mut self) {
        let session = &self.0;
        session.server.sessions.locked().remove(&session.peer.connection);
        session.server.handler.closed(&session.peer);
    }
}

/// A server for one listener.
pub struct Server;

impl Server {
    /// Serves until `shutdown` completes and the drain is over. Dropping the future closes all
    /// connections at once. An invalid `config` is an error.
    pub async fn serve<H: Handler>(
        listener: TcpListener,
        handler: Arc<H>,
        config: Config,
        shutdown: impl Future<Output = ()>,
    ) -> Result<DrainReport, ConfigError> {
        let tally = ServerTally::new(&config);
        let shutdown = async {
            shutdown.await;
            Duration::MAX
        };
        Server::serve_counted(listener, handler, config, tally, shutdown).await
    }

    /// Like [`Server::serve`], with counters that can be read meanwhile. `tally` must be made from
    /// the same `config` and used for this server only. `shutdown` returns a time for running
    /// requests, which applies if it is shorter than that of `config`.
    pub async fn serve_counted<H: Handler>(
        listener: TcpListener,
        handler: Arc<H>,
        config: Config,
        tally: Arc<ServerTally>,
        shutdown: impl Future<Output = Duration>,
    ) -> Result<DrainReport, ConfigError> {
        config.check()?;
        let shared = Arc::new(Shared {
            handler,
            tally,
            sessions: Mutex::default(),
            clients: Arc::new(Semaphore::new(config.clients_max)),
            stage: AtomicU8::new(Stage::Serving as u8),
            config: Arc::new(config),
        });
        let mut accept_loop = AcceptLoop {
            listener,
            shared,
            sessions: JoinSet::new(),
            refusing: JoinSet::new(),
            accepted: 0,
            refused: 0,
            paused: None,
        };
        let within = accept_loop.run_until(shutdown).await;
        Ok(accept_loop.drain(within).await)
    }
}

/// The accept loop and the tasks it started.
struct AcceptLoop<H: Handler> {
    listener: TcpListener,
    shared: Arc<Shared<H>>,
    sessions: JoinSet<()>,
    /// Tasks that send refusals. Their number is limited. While all are busy, nothing is accepted,
    /// so that every refused peer gets a reason.
    refusing: JoinSet<()>,
    accepted: u64,
    refused: usize,
    /// Set after accepting has failed.
    paused: Option<Pause>,
}

#[derive(Clone, Copy)]
struct Pause {
    /// Failures before the one that began this pause.
    earlier: u32,
    until: Instant,
}

impl<H: Handler> AcceptLoop<H> {
    async fn run_until<T>(&mut self, stop: impl Future<Output = T>) -> T {
        tokio::pin!(stop);
        loop {
            if let Some(stopped) = self.step(stop.as_mut()).await {
                return stopped;
            }
        }
    }

    /// Accepts a connection, or removes a task that ended. Returns the result of `stop` if it
    /// completes first.
    async fn step<T>(&mut self, stop: impl Future<Output = T>) -> Option<T> {
        let AcceptLoop { listener, sessions, refusing, paused, .. } = self;
        let accepting = refusing.len() < REFUSING_MAX;
        let accept = async {
            if let Some(Pause { until, .. }) = *paused {
                sleep_until(until).await;
            }
            listener.accept().await
        };
        tokio::select! {
            biased;
            stopped = stop => return Some(stopped),
            Some(ended) = sessions.join_next(), if !sessions.is_empty() => log_panic(ended),
            Some(ended) = refusing.join_next(), if !refusing.is_empty() => log_panic(ended),
            accepted = accept, if accepting => match accepted {
                Ok((stream, from)) => self.admit(stream, from),
                Err(error) => self.pause(&error),
            },
        }
        None
    }

    fn admit(&mut self, stream: TcpStream, from: SocketAddr) {
        self.paused = None;
        self.accepted += 1;
        self.shared.tally.accepted.one();
        let config = &self.shared.config;
        let connections_max = config.connections_max;
        let refusal = if self.shared.stage() > Stage::Serving {
            Some((HelloRefusal::Draining, STOPPING.to_owned()))
        } else if self.sessions.len() >= connections_max {
            Some(full(connections_max, "connections"))
        } else {
            None
        };
        match refusal {
            Some((reason, text)) => {
                self.refused += 1;
                self.shared.tally.turned_away(TurnedAway::Refused(reason));
                let linger = config.linger;
                tracing::debug!(%from, %text, "connection refused");
                let wire = Wire::new(stream);
                self.refusing.spawn(async move { refuse(wire, reason, &text, linger).await });
            }
            None => {
                let shared = Arc::clone(&self.shared);
                self.sessions.spawn(serve_connection(shared, stream, from, self.accepted));
            }
        }
    }

    /// Pauses after an error that would recur at once, such as missing file descriptors. A peer
    /// that disconnected while it was queued causes no pause.
    fn pause(&mut self, error: &io::Error) {
        use io::ErrorKind::{ConnectionAborted, ConnectionReset, Interrupted};
        if matches!(error.kind(), ConnectionAborted | ConnectionReset | Interrupted) {
            return;
        }
        self.shared.tally.accept_pauses.one();
        if self.paused.is_none() {
            tracing::warn!(%error, "cannot accept connections; retrying");
        }
        let earlier = self.paused.map_or(0, |last| last.earlier.saturating_add(1));
        let until = Instant::now() + ACCEPT_PAUSES.whole_pause(earlier);
        self.paused = Some(Pause { earlier, until });
    }

    async fn drain(mut self, within: Duration) -> DrainReport {
        let began = Instant::now();
        let shared = Arc::clone(&self.shared);
        let mut report = DrainReport {
            connections: shared.sessions.locked().len(),
            in_flight: shared.tally.load.requests(),
            ..DrainReport::default()
        };
        self.refused = 0;
        // Phases 1 and 2: refuse new connections and requests.
        shared.raise_stage(Stage::Draining);
        // Phase 3: finish.
        let finished = timeout(within.min(shared.config.drain), shared.tally.load.idle());
        if self.run_until(finished).await.is_err() {
            tracing::debug!("drain timeout");
        }
        // Phase 4: report.
        let now = Instant::now();
        for session in shared.sessions.locked().values() {
            let (count, oldest) = session.in_flight();
            report.left += count;
            report.oldest_left = report.oldest_left.max(oldest.map(|then| now - then));
        }
        if !report.is_complete() {
            tracing::warn!(
                requests = report.left,
                oldest = ?report.oldest_left,
                "drain timeout: aborting unfinished requests"
            );
        }
        // Phase 5: close.
        shared.raise_stage(Stage::Closing);
        report.refused_connections = self.refused;
        drop(self.listener);
        let until = Instant::now() + shared.config.linger * 2;
        while let Ok(Some(ended)) = timeout_at(until, self.sessions.join_next()).await {
            log_panic(ended);
        }
        report.cut_off = self.sessions.len();
        self.sessions.shutdown().await;
        self.refusing.shutdown().await;
        report.took = began.elapsed();
        report
    }
}

/// The refusal at a limit.
fn full(limit: usize, of: &str) -> (HelloRefusal, String) {
    let advice = "use another node, or try again in a few seconds";
    (HelloRefusal::Full, format!("this node has reached its limit of {limit} {of}; {advice}"))
}

fn log_panic(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended
        && error.is_panic()
    {
        tracing::error!(%error, "a connection task panicked");
    }
}

/// Serves one connection from the handshake to its end, or until the handler takes its lane. Each
/// part has its own boxed future, so that a connection needs little memory until its handshake
/// succeeds.
async fn serve_connection<H: Handler>(
    shared: Arc<Shared<H>>,
    stream: TcpStream,
    address: SocketAddr,
    id: u64,
) {
    let _open = Open::new(&shared.tally);
    let config = Arc::clone(&shared.config);
    let mut connection = NewConnection {
        own: stream.local_addr().unwrap_or(address),
        wire: Wire::new(stream),
        reader: FrameReader::new(config.payload_bytes_max),
        address,
        id,
    };
    match Box::pin(connection.handshake(&shared)).await {
        Ok((peer, _admission, _client)) if peer.hello.extra == OWN_CONNECTION => {
            let NewConnection { wire, reader, .. } = connection;
            let traffic = Arc::clone(&shared.tally.traffic);
            match Box::pin(OfferedLane::read(wire, reader, &config, traffic)).await {
                Ok(lane) => shared.handler.take_lane(&peer, lane),
                Err(error) => tracing::debug!(%address, %error, "no lane was requested"),
            }
            shared.handler.closed(&peer);
        }
        Ok((peer, admission, _client)) => {
            let session = Arc::new(Session::new(Arc::clone(&shared), peer));
            shared.register(id, &session);
            let registered = Registered(Arc::clone(&session));
            let NewConnection { wire, mut reader, .. } = connection;
            reader.establish();
            let outbox = Arc::clone(&session.outbox);
            let duplex = Duplex::new(wire, reader, outbox, ServerRole::new(session), config);
            let served = Box::pin(duplex.run());
            tokio::select! {
                biased;
                () = admission => tracing::debug!(%address, "the handler has ended a connection"),
                () = served => {}
            }
            drop(registered);
        }
        Err(Some((reason, text))) => {
            let NewConnection { wire, reader, .. } = connection;
            drop(reader);
            Box::pin(refuse(wire, reason, &text, config.linger)).await;
        }
        Err(None) => {}
    }
}

/// An accepted peer, the handler's means to end its connection, and a client's share of the limit.
type Admitted = (Arc<PeerInfo>, Admission, Option<OwnedSemaphorePermit>);

/// A connection during its handshake.
struct NewConnection {
    wire: Wire,
    reader: FrameReader,
    address: SocketAddr,
    /// The address to which the peer has connected.
    own: SocketAddr,
    id: u64,
}

impl NewConnection {
    /// Reads the HELLO and replies. A client holds the permit while it is connected. An error has
    /// the refusal that is still to be sent, if any.
    async fn handshake<H: Handler>(
        &mut self,
        shared: &Shared<H>,
    ) -> Result<Admitted, Option<(HelloRefusal, String)>> {
        let config = &shared.config;
        let tally = &shared.tally;
        let address = self.address;
        let until = Instant::now() + config.hello_timeout;
        let secret = config.secret.as_ref();
        let receiving = receive_hello(&mut self.wire, &mut self.reader, secret, &*shared.handler);
        let received = timeout_at(until, receiving).await;
        let (hello, authentication) = match received {
            Ok(Ok(received)) => received,
            Ok(Err(error)) => {
                let reason = error.refusal();
                if reason == Some(HelloRefusal::Secret) {
                    tracing::info!(%address, %error, "peer refused");
                    shared.handler.unproved(address, &error.to_string());
                } else {
                    tracing::debug!(%address, %error, "handshake failed");
                }
                tally.turned_away(reason.map_or(TurnedAway::Broken, TurnedAway::Refused));
                return Err(reason.map(|reason| (reason, error.to_string())));
            }
            Err(_) => {
                tally.turned_away(TurnedAway::Late);
                tracing::debug!(%address, "no HELLO before the timeout");
                return Err(None);
            }
        };
        if let Some(users) = &config.users
            && let Err(stranger) = users.check(address, self.own).await
        {
            let is_known = matches!(stranger, Stranger::User(_));
            let reason = if is_known { HelloRefusal::Denied } else { HelloRefusal::NotReady };
            tracing::info!(%address, %stranger, "peer refused");
            tally.turned_away(TurnedAway::Refused(reason));
            return Err(Some((reason, stranger.to_string())));
        }
        let is_client = hello.identity.role == Role::Client;
        let permit = is_client.then(|| Arc::clone(&shared.clients).try_acquire_owned());
        let Ok(permit) = permit.transpose() else {
            // No log line: there may be thousands of these.
            tally.turned_away(TurnedAway::Refused(HelloRefusal::Full));
            return Err(Some(full(config.clients_max, "clients")));
        };
        let peer = Arc::new(PeerInfo { connection: self.id, address, hello, authentication });
        let (payload, admission) = answer_hello(shared, &peer).map_err(|(reason, text)| {
            tracing::info!(%address, %text, "peer refused");
            tally.turned_away(TurnedAway::Refused(reason));
            Some((reason, text))
        })?;
        let frame = encode_frame(Kind::HelloReply, 0, 0, &payload);
        if !matches!(timeout_at(until, self.wire.write_all(&frame)).await, Ok(Ok(()))) {
            tally.turned_away(TurnedAway::Broken);
            tracing::debug!(%address, "cannot send the reply to a HELLO");
            return Err(None);
        }
        Ok((peer, admission, permit))
    }
}

/// The payload of the reply, or why the peer is refused.
fn answer_hello<H: Handler>(
    shared: &Shared<H>,
    peer @ PeerInfo { hello, address, .. }: &PeerInfo,
) -> Result<(Vec<u8>, Admission), (HelloRefusal, String)> {
    if shared.stage() > Stage::Serving {
        return Err((HelloRefusal::Draining, STOPPING.to_owned()));
    }
    let mut welcome = shared.handler.hello(hello, *address)?;
    let admission = shared.handler.admit(peer, &mut welcome)?;
    let reply = HelloReply::Accepted {
        protocol: PROTOCOL,
        requests_max: shared.config.requests_per_connection_max as u32,
        welcome,
    };
    Ok((reply.encode().map_err(|error| (HelloRefusal::NotReady, error.to_string()))?, admission))
}
