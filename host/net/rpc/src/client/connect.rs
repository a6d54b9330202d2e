//! Resolves an address and connects to the first IP address that answers.
//!
//! Each IP address gets a share of the remaining time, so that an unreachable one does not use all
//! of it. Names are resolved again for every connection.

use std::io;
use std::net::SocketAddr;

use thiserror::Error;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, timeout_at};

use crate::client::resolve::NO_ADDRESS;
use crate::config::Config;
use crate::hello::HelloRefusal;

/// Most IP addresses that are tried for one name.
const ADDRESSES_MAX: usize = 8;

/// Why no connection was made. No request was executed.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectError {
    /// The name could not be resolved. Correct it, or retry later.
    #[error("cannot resolve {address}: {text}")]
    Resolve {
        /// The address as given.
        address: String,
        /// The resolver's error.
        text: String,
    },
    /// No IP address accepted the connection. Retry later.
    #[error("cannot connect to {address}: {text}")]
    Unreachable {
        /// The peer.
        address: String,
        /// The error of each IP address.
        text: String,
    },
    /// Connected, but the peer did not answer the HELLO in time. Retry later.
    #[error("{address} accepted the connection but did not answer the HELLO in time")]
    HelloTimeout {
        /// The peer.
        address: String,
    },
    /// Connected, but the handshake failed. The peer is most likely not a zepto node.
    #[error("handshake with {address} failed: {text}")]
    Handshake {
        /// The peer.
        address: String,
        /// What went wrong.
        text: String,
    },
    /// One side refused the other. [`HelloRefusal`] says when to retry.
    #[error("{text}")]
    Refused {
        /// The peer.
        address: String,
        /// The reason.
        reason: HelloRefusal,
        /// A readable explanation, which names the peer.
        text: String,
    },
    /// The last attempt failed, and the next one is not due yet.
    #[error("next attempt to reach {address} in {} ms; last error: {last}", .wait.as_millis())]
    Backoff {
        /// The peer.
        address: String,
        /// Time until the next attempt.
        wait: std::time::Duration,
        /// The error of the last attempt.
        last: String,
    },
    /// The caller's deadline passed before the connection attempt ended.
    #[error("no connection to {address} before the deadline")]
    Deadline {
        /// The peer.
        address: String,
    },
    /// The pool has reached its limit of peers.
    #[error("cannot connect to {address}: the pool is limited to {peers_max} peers")]
    TooManyPeers {
        /// The peer.
        address: String,
        /// The limit.
        peers_max: usize,
    },
}

impl ConnectError {
    /// The address of the peer.
    pub fn address(&self) -> &str {
        match self {
            ConnectError::Resolve { address, .. }
            | ConnectError::Unreachable { address, .. }
            | ConnectError::HelloTimeout { address }
            | ConnectError::Handshake { address, .. }
            | ConnectError::Refused { address, .. }
            | ConnectError::Backoff { address, .. }
            | ConnectError::Deadline { address }
            | ConnectError::TooManyPeers { address, .. } => address,
        }
    }
}

/// Connects to `address` and disables Nagle's algorithm.
pub(crate) async fn connect_any(
    address: &str,
    config: &Config,
    until: Instant,
) -> Result<TcpStream, ConnectError> {
    let unresolved = |text: String| ConnectError::Resolve { address: address.to_owned(), text };
    let resolving_until = until.min(Instant::now() + config.connect_timeout);
    let addresses: Vec<SocketAddr> = match timeout_at(resolving_until, lookup_host(address)).await {
        Ok(Ok(addresses)) => addresses.take(ADDRESSES_MAX).collect(),
        Ok(Err(error)) => return Err(unresolved(error.to_string())),
        Err(_) => return Err(unresolved("no answer in time".to_owned())),
    };
    if addresses.is_empty() {
        return Err(unresolved(NO_ADDRESS.to_owned()));
    }
    let mut failures = Vec::new();
    for (index, peer) in addresses.iter().enumerate() {
        let now = Instant::now();
        let left = until.min(now + config.connect_timeout).saturating_duration_since(now);
        let share = left / (addresses.len() - index) as u32;
        match connect_one(*peer, now + share).await {
            Ok(stream) => return Ok(stream),
            Err(error) => failures.push(format!("{peer}: {error}")),
        }
    }
    let text = failures.join("; ");
    Err(ConnectError::Unreachable { address: address.to_owned(), text })
}

async fn connect_one(peer: SocketAddr, until: Instant) -> io::Result<TcpStream> {
    let stream = match timeout_at(until, TcpStream::connect(peer)).await {
        Ok(result) => result?,
        Err(_) => return Err(io::Error::new(io::ErrorKind::TimedOut, "no answer in time")),
    };
    stream.set_nodelay(true)?;
    Ok(stream)
}
