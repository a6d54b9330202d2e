//! Connections that wait for their next request.
//!
//! The client of `hyper-util` cannot replace this: it detaches its connections, so a server that
//! stops reading keeps a socket beyond the deadline, and beyond a plugin's limit of requests.

use super::body::Body;
use super::connection::{Connection, Server};
use super::error::HttpError;
use core::time::Duration;
use hyper::body::Incoming;
use hyper::{Request, Response};
use std::sync::{Arc, Mutex};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use zepto_core::limits::PLUGIN_HTTP_MAX;
use zepto_core::lock::Lock;

/// Time after which an unused connection is closed, long before a firewall would forget it.
const IDLE_FOR: Duration = Duration::from_secs(5);

struct Idle {
    server: Server,
    connection: Connection,
    until: Instant,
    _timer: JoinSet<()>,
}

/// The unused connections, the oldest first.
#[derive(Default)]
pub(super) struct Pool(Arc<Mutex<Vec<Idle>>>);

impl Pool {
    /// Sends a request. The server may close an unused connection at any moment, so only a request
    /// that may be repeated takes one.
    pub async fn send(
        &self,
        server: &Server,
        message: Request<Body>,
    ) -> Result<(Response<Incoming>, Connection), HttpError> {
        if message.method().is_idempotent()
            && let Some(mut used) = self.take(server)
            && used.is_usable().await
        {
            match used.send(message.clone()).await {
                Ok(answer) => return Ok((answer, used)),
                Err(error) => tracing::debug!(error.text, "repeating over a new connection"),
            }
        }
        let mut new = Connection::open(server).await?;
        Ok((new.send(message).await?, new))
    }

    fn take(&self, server: &Server) -> Option<Connection> {
        let mut all = self.0.locked();
        let newest = all.iter().rposition(|idle| idle.server == *server)?;
        Some(all.remove(newest).connection)
    }

    /// Keeps a connection whose answer was read to its end.
    pub fn keep(&self, server: Server, connection: Connection) {
        let pool = Arc::downgrade(&self.0);
        let until = Instant::now() + IDLE_FOR;
        let mut all = self.0.locked();
        let mut timer = JoinSet::new();
        timer.spawn(async move {
            sleep_until(until).await;
            if let Some(pool) = pool.upgrade() {
                pool.locked().retain(|idle| idle.until > until);
            }
        });
        if all.len() == PLUGIN_HTTP_MAX {
            all.remove(0);
        }
        all.push(Idle { server, connection, until, _timer: timer });
    }
}
