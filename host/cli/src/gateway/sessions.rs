//! One client for each key that callers have logged in with.
//!
//! The nodes check every request of a client, so a session grants nothing that its key has lost.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::http::StatusCode;
use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use tokio::time::Instant;
use zepto_client::{Client, ClientError, ClientOptions, ClusterSecret};
use zepto_console::feed::SpareProducer;
use zepto_core::lock::Lock;
use zepto_rpc::Stranger;
use zepto_rpc::secure::Key;

use super::limits::{Slots, TURN_WITHIN};
use super::problem::Problem;

/// Sessions that are kept. A further one replaces the one that was not used for longest.
const SESSIONS_MAX: usize = 256;
/// Time after its last request for which a session, and so its key, is kept.
const KEPT_FOR: Duration = Duration::from_mins(10);
/// Logins at a time. They have their own limit, so that wrong keys delay no session.
const LOGINS_MAX: u16 = 16;
const CONNECT_WITHIN: Duration = Duration::from_secs(10);

/// Who sends a request.
pub(super) struct Login {
    key: Option<Vec<u8>>,
    /// Why its user of this machine is not served without a key.
    stranger: Option<Stranger>,
}

/// The whole hash of a key. Its id would not do, because logs show that.
type Hash = Option<[u8; 32]>;

impl Login {
    pub(super) fn of(request: &Parts) -> Result<Self, Problem> {
        let key =
            |header| zepto_node::key_in(header).ok_or_else(|| refused("the login is unknown"));
        let key = request.headers.get(AUTHORIZATION).map(key).transpose()?;
        Ok(Self { key, stranger: request.extensions.get().cloned().flatten() })
    }

    fn hash(&self) -> Hash {
        self.key.as_deref().map(|text| *Key::new(text).hash())
    }
}

fn refused(why: impl core::fmt::Display) -> Problem {
    let text = format!("{why}; give a key as bearer token or as password");
    Problem::new(StatusCode::UNAUTHORIZED, text)
}

/// What the requests with one key share. Cheap to clone.
#[derive(Clone)]
pub(super) struct Session {
    pub client: Client,
    pub has_key: bool,
    /// One for each of its writes that have run at the same time.
    producers: Arc<Mutex<Vec<SpareProducer>>>,
    used: Instant,
}

impl Session {
    /// The producer of an earlier write, so that this one opens no lanes.
    pub(super) fn spare(&self) -> SpareProducer {
        self.producers.locked().pop().unwrap_or_default()
    }

    pub(super) fn keep(&self, spare: SpareProducer) {
        self.producers.locked().push(spare);
    }
}

/// The sessions of a gateway.
pub(super) struct Sessions {
    seeds: Vec<String>,
    open: Mutex<BTreeMap<Hash, Session>>,
    logins: Slots,
    /// Whether a request without a key is refused, even if the cluster would take it.
    needs_key: bool,
}

impl Sessions {
    pub(super) fn new(seeds: Vec<String>, needs_key: bool) -> Self {
        Self {
            seeds,
            needs_key,
            open: Mutex::default(),
            logins: Slots::new(LOGINS_MAX, "logins", ""),
        }
    }

    /// The session that has the rights of a login.
    pub(super) async fn open(&self, login: &Login) -> Result<Session, Problem> {
        // First the cluster says whether it needs a key.
        let session = self.of_key(login).await?;
        match login.stranger.as_ref().filter(|_| !session.has_key) {
            Some(stranger) => Err(Problem::new(StatusCode::FORBIDDEN, stranger.to_string())),
            None => Ok(session),
        }
    }

    async fn of_key(&self, login: &Login) -> Result<Session, Problem> {
        let hash = login.hash();
        if hash.is_none() && self.needs_key {
            return Err(refused("beyond loopback, the gateway answers only callers with a key"));
        }
        if let Some(session) = self.known(hash) {
            return Ok(session);
        }
        let secret =
            login.key.as_deref().map(ClusterSecret::of_key).transpose().map_err(refused)?;
        let _turn = self.logins.take(TURN_WITHIN).await?;
        if let Some(session) = self.known(hash) {
            return Ok(session);
        }
        let name = "gateway".to_owned();
        let options = ClientOptions { name, secret, ..ClientOptions::new(&self.seeds) };
        let client =
            Client::connect(options, CONNECT_WITHIN).await.map_err(|error| match error {
                ClientError::Denied(why) if why.contains("--allow-user") => Problem::new(
                    StatusCode::SERVICE_UNAVAILABLE,
                    format!("the node refuses the gateway: {why}"),
                ),
                // The node's own words are about the files of a command.
                ClientError::Denied(_) if hash.is_none() => refused("the cluster needs a login"),
                ClientError::Denied(_) => Problem::new(
                    StatusCode::UNAUTHORIZED,
                    "the cluster does not accept this key: it is unknown or has expired, or the \
                     cluster has no secret, and takes no key",
                ),
                error => error.into(),
            })?;
        let mut open = self.open.locked();
        if open.len() >= SESSIONS_MAX
            && let Some((&oldest, _)) = open.iter().min_by_key(|(_, session)| session.used)
        {
            open.remove(&oldest);
        }
        let has_key = hash.is_some();
        let session = Session { client, has_key, producers: Arc::default(), used: Instant::now() };
        Ok(open.entry(hash).or_insert(session).clone())
    }

    fn known(&self, hash: Hash) -> Option<Session> {
        let mut open = self.open.locked();
        let session = open.get_mut(&hash)?;
        session.used = Instant::now();
        Some(session.clone())
    }

    /// Lets the next request log in again. Requests that run keep their client.
    pub(super) fn forget(&self, login: &Login) {
        if login.key.is_some() || login.stranger.is_none() {
            self.open.locked().remove(&login.hash());
        }
    }

    pub(super) fn forget_idle(&self) {
        self.open.locked().retain(|_, session| session.used.elapsed() < KEPT_FOR);
    }

    pub(super) fn count(&self) -> usize {
        self.open.locked().len()
    }
}
