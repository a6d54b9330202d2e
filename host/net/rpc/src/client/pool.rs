//! A pool with one connection for each peer, made on demand and replaced when it breaks.
//!
//! At most one attempt to connect runs for each peer, however many callers wait for it; different
//! peers do not delay each other. Pauses after failures double and have jitter; an answer resets
//! them. The pool repeats a request only if it was not sent before, never if its outcome is
//! unknown. Use a separate pool for control traffic, so that bulk transfers do not delay it.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};
use zepto_core::backoff::Backoff;
use zepto_core::hash::mix;
use zepto_core::limits::PEERS_MAX;
use zepto_core::lock::Lock;

use crate::client::Connection;
use crate::client::call::{CallError, NotSent};
use crate::client::connect::ConnectError;
use crate::config::Config;
use crate::counters::{PeerCounters, PeerTally};
use crate::hello::Hello;
use crate::lane::{Dial, LaneSink, ReceivingConnection, SendingConnection, SideChannel};

/// Connections to many peers, by address. Cheap to clone.
#[derive(Clone)]
pub struct Peers {
    pool: Arc<Pool>,
}

struct Pool {
    config: Arc<Config>,
    hello: Box<dyn Fn() -> Hello + Send + Sync>,
    seed: u64,
    draws: AtomicU64,
    peers: Mutex<BTreeMap<String, Arc<Peer>>>,
}

struct Peer {
    address: String,
    tally: Arc<PeerTally>,
    state: Mutex<State>,
}

type Attempt = Option<Result<Connection, ConnectError>>;

struct State {
    link: Link,
    /// Failures since the peer last answered.
    failures: u32,
    /// When the next attempt is due, and the error of the last one.
    paused: Option<(Instant, ConnectError)>,
}

enum Link {
    Down,
    Connecting(watch::Receiver<Attempt>),
    Up(Connection),
}

/// What a caller does next.
enum Next {
    Use(Connection),
    WaitFor(watch::Receiver<Attempt>),
    Pause(Instant, ConnectError),
}

impl Peers {
    /// A pool that calls `hello` for every new connection. `seed` spreads the pauses of different
    /// processes, so each process needs another one.
    pub fn new(
        config: Config,
        seed: u64,
        hello: impl Fn() -> Hello + Send + Sync + 'static,
    ) -> Peers {
        let config = Arc::new(config);
        let hello = Box::new(hello);
        let draws = AtomicU64::new(0);
        Peers { pool: Arc::new(Pool { config, hello, seed, draws, peers: Mutex::default() }) }
    }

    /// An empty pool with the same settings.
    #[must_use]
    pub fn apart(&self) -> Peers {
        let pool = Arc::clone(&self.pool);
        Peers::new(Config::clone(&pool.config), pool.seed, move || (pool.hello)())
    }

    /// Returns a usable connection to `address` ("host:port"), and connects if there is none.
    /// Reports a failed attempt at once. If the next attempt is not due yet, waits up to
    /// `deadline`.
    pub async fn get(&self, address: &str, deadline: Duration) -> Result<Connection, ConnectError> {
        let until = Instant::now() + deadline;
        let peer = self.pool.peer(address)?;
        loop {
            match self.pool.next(&peer) {
                Next::Use(connection) => return Ok(connection),
                Next::WaitFor(mut attempt) => {
                    let done = timeout_at(until, attempt.wait_for(Option::is_some)).await;
                    return match done {
                        Ok(Ok(result)) => result.clone().unwrap_or_else(|| peer.deadline()),
                        Ok(Err(_)) => peer.abandoned(),
                        Err(_) => peer.deadline(),
                    };
                }
                Next::Pause(due, last) if due < until => {
                    tracing::trace!(address, %last, "waiting before the next attempt");
                    sleep_until(due).await;
                }
                Next::Pause(due, last) => {
                    let wait = due.saturating_duration_since(Instant::now());
                    let address = address.to_owned();
                    let last = last.to_string();
                    return Err(ConnectError::Backoff { address, wait, last });
                }
            }
        }
    }

    /// Sends a request to the peer at `address` and waits for the response. If the connection ended
    /// before the request was sent, tries again with a new connection until `deadline`.
    pub async fn call(
        &self,
        address: &str,
        payload: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, CallError> {
        let until = Instant::now() + deadline;
        let payload = Arc::new(payload);
        loop {
            let left = until.saturating_duration_since(Instant::now());
            let connection = match self.get(address, left).await {
                Ok(connection) => connection,
                Err(error) => {
                    self.pool.unreachable(address);
                    return Err(CallError::from(error));
                }
            };
            let left = until.saturating_duration_since(Instant::now());
            match connection.call_shared(Arc::clone(&payload), left).await {
                Err(CallError::NotSent(NotSent::Closed(_) | NotSent::GoAway(_)))
                    if Instant::now() < until => {}
                outcome => return outcome,
            }
        }
    }

    /// Opens a lane to the peer at `address`, over a new connection; `open` describes the lane.
    ///
    /// # Errors
    /// The peer cannot be reached before `deadline`, or refuses the lane.
    pub async fn open_lane(
        &self,
        address: &str,
        open: &[u8],
        deadline: Duration,
    ) -> Result<SendingConnection, CallError> {
        SendingConnection::open(self.dial(address, open, deadline)?).await
    }

    /// Like [`Self::open_lane`], for a lane whose slots go another way.
    ///
    /// # Errors
    /// As for [`Self::open_lane`].
    pub async fn open_side_channel(
        &self,
        address: &str,
        open: &[u8],
        deadline: Duration,
    ) -> Result<SideChannel, CallError> {
        SideChannel::open(self.dial(address, open, deadline)?).await
    }

    /// Like [`Self::open_lane`], for a lane in which the server sends the slots to `sink`.
    ///
    /// # Errors
    /// As for [`Self::open_lane`].
    pub async fn open_return_lane(
        &self,
        address: &str,
        open: &[u8],
        sink: Box<dyn LaneSink>,
        deadline: Duration,
    ) -> Result<ReceivingConnection, CallError> {
        ReceivingConnection::open(self.dial(address, open, deadline)?, sink).await
    }

    fn dial<'a>(
        &'a self,
        address: &'a str,
        open: &'a [u8],
        deadline: Duration,
    ) -> Result<Dial<'a>, CallError> {
        let Pool { hello, config, .. } = &*self.pool;
        let traffic = Arc::clone(&self.pool.peer(address)?.tally.traffic);
        Ok(Dial { address, hello: hello(), config, traffic, open, deadline })
    }

    /// The counters of every peer.
    pub fn counters(&self) -> Vec<PeerCounters> {
        let peers: Vec<Arc<Peer>> = self.pool.peers.locked().values().cloned().collect();
        peers.iter().map(|peer| peer.tally.read(&peer.address, peer.is_connected())).collect()
    }

    /// Removes the peers at all other addresses, with their counters. Their connections close when
    /// the last caller drops them.
    pub fn keep_only(&self, is_kept: impl Fn(&str) -> bool) {
        self.pool.peers.locked().retain(|address, _| is_kept(address));
    }
}

impl fmt::Debug for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let peers = self.pool.peers.locked().len();
        f.debug_struct("Peers").field("peers", &peers).finish_non_exhaustive()
    }
}

impl Pool {
    fn peer(&self, address: &str) -> Result<Arc<Peer>, ConnectError> {
        let mut peers = self.peers.locked();
        if let Some(peer) = peers.get(address) {
            return Ok(Arc::clone(peer));
        }
        if peers.len() >= PEERS_MAX {
            let address = address.to_owned();
            return Err(ConnectError::TooManyPeers { address, peers_max: PEERS_MAX });
        }
        let peer = Arc::new(Peer {
            address: address.to_owned(),
            tally: Arc::default(),
            state: Mutex::new(State { link: Link::Down, failures: 0, paused: None }),
        });
        peers.insert(address.to_owned(), Arc::clone(&peer));
        Ok(peer)
    }

    fn next(self: &Arc<Self>, peer: &Arc<Peer>) -> Next {
        let mut state = peer.state.locked();
        match &state.link {
            Link::Up(connection) if connection.is_usable() => {
                return Next::Use(connection.clone());
            }
            Link::Connecting(attempt) => return Next::WaitFor(attempt.clone()),
            Link::Up(connection) => {
                if connection.ended_idle() {
                    peer.tally.stale_connections.one();
                }
                if connection.has_served() {
                    state.failures = 0;
                } else {
                    let text = "the connection ended before the first response".to_owned();
                    self.failed(
                        &mut state,
                        ConnectError::Handshake { address: peer.address.clone(), text },
                    );
                }
                state.link = Link::Down;
            }
            Link::Down => {}
        }
        if let Some((due, last)) = &state.paused
            && *due > Instant::now()
        {
            return Next::Pause(*due, last.clone());
        }
        let (sender, receiver) = watch::channel(None);
        state.link = Link::Connecting(receiver.clone());
        drop(state);
        tokio::spawn(Arc::clone(self).connect(Arc::clone(peer), sender));
        Next::WaitFor(receiver)
    }

    /// Runs in its own task, so that a caller that gives up does not cancel the attempt for others.
    async fn connect(self: Arc<Self>, peer: Arc<Peer>, done: watch::Sender<Attempt>) {
        let time = self.config.connect_timeout + self.config.hello_timeout;
        let hello = (self.hello)();
        let config = Arc::clone(&self.config);
        let tally = Arc::clone(&peer.tally);
        let result = Connection::connect_counted(&peer.address, &hello, config, time, tally).await;
        {
            let mut state = peer.state.locked();
            match &result {
                Ok(connection) => {
                    peer.tally.connects.one();
                    state.paused = None;
                    state.link = Link::Up(connection.clone());
                }
                Err(error) => {
                    peer.tally.connect_failures.one();
                    state.link = Link::Down;
                    self.failed(&mut state, error.clone());
                }
            }
        }
        done.send_replace(Some(result));
    }

    /// Counts a request that got no connection, if the peer has counters.
    fn unreachable(&self, address: &str) {
        if let Some(peer) = self.peers.locked().get(address) {
            peer.tally.unreachable();
        }
    }

    fn failed(&self, state: &mut State, error: ConnectError) {
        let pause = self.pause_after(state.failures);
        state.failures = state.failures.saturating_add(1);
        state.paused = Some((Instant::now() + pause, error));
    }

    fn pause_after(&self, failures: u32) -> Duration {
        let Config { reconnect_min: first, reconnect_max: longest, .. } = *self.config;
        let draw = mix(self.seed ^ self.draws.fetch_add(1, Ordering::Relaxed));
        Backoff { first, longest }.pause(failures, draw)
    }
}

impl Peer {
    fn is_connected(&self) -> bool {
        matches!(&self.state.locked().link, Link::Up(connection) if connection.is_usable())
    }

    fn deadline(&self) -> Result<Connection, ConnectError> {
        Err(ConnectError::Deadline { address: self.address.clone() })
    }

    /// The attempt was dropped with its runtime.
    fn abandoned(&self) -> Result<Connection, ConnectError> {
        let mut state = self.state.locked();
        if matches!(&state.link, Link::Connecting(attempt) if attempt.has_changed().is_err()) {
            state.link = Link::Down;
        }
        let text = "the connection attempt was cancelled".to_owned();
        Err(ConnectError::Unreachable { address: self.address.clone(), text })
    }
}

impl From<ConnectError> for CallError {
    fn from(error: ConnectError) -> CallError {
        CallError::NotSent(match error {
            ConnectError::Refused { address, reason, text } => {
                NotSent::Unwelcome { address, reason, text }
            }
            ConnectError::Unreachable { address, text } => NotSent::Unreachable { address, text },
            error => {
                let address = error.address().to_owned();
                NotSent::Unreachable { address, text: error.to_string() }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hello::Identity;

    #[test]
    fn pauses_double_with_jitter() {
        let config = Config::default();
        let peers = Peers::new(config.clone(), 7, || Hello::new(Identity::client("test")));
        let mut distinct = std::collections::BTreeSet::new();
        for failures in 0..40 {
            let longest =
                (config.reconnect_min * (1 << failures.min(16))).min(config.reconnect_max);
            let pause = peers.pool.pause_after(failures);
            assert!(pause > longest / 2 - Duration::from_nanos(1) && pause <= longest);
            distinct.insert(pause);
        }
        assert!(distinct.len() > 35, "jitter");
    }
}
