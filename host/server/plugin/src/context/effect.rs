//! The effects that a handler requests.

use crate::dns::Lookup;
use crate::grant::UdpGrant;
use crate::http::Prepared;
use crate::vet::Answer;
use core::fmt;
use std::net::SocketAddr;

/// An action that the manager carries out after the handler has returned.
pub enum Effect {
    /// A discovery plugin's answer, checked.
    Nodes(Answer),
    /// Output of a transform, not yet checked.
    Batch(Vec<u8>),
    /// The reply to a question.
    Reply {
        /// The token of the question.
        token: u64,
        /// Zero, or an error.
        status: i32,
        /// The answer, not yet checked.
        bytes: Vec<u8>,
    },
    /// Set a timer.
    Timer {
        /// Its id.
        id: u64,
        /// Time until it expires, ns.
        delay_ns: u64,
        /// Time between repetitions, ns; 0 for a timer that expires once.
        period_ns: u64,
    },
    /// Cancel a timer, request or socket.
    Cancel(u64),
    /// Make an HTTP request.
    Http {
        /// Its token.
        token: u64,
        /// The checked request.
        request: Box<Prepared>,
    },
    /// Look a name up.
    Resolve {
        /// Its token.
        token: u64,
        /// The checked lookup.
        lookup: Box<Lookup>,
    },
    /// Bind a UDP socket.
    Bind {
        /// Its token.
        token: u64,
        /// The address to bind.
        address: SocketAddr,
        /// The grant, which limits its peers.
        grant: UdpGrant,
    },
    /// Send a datagram.
    Send {
        /// The socket's token.
        token: u64,
        /// The receiver.
        to: SocketAddr,
        /// Its bytes.
        bytes: Vec<u8>,
    },
}

impl Effect {
    /// Size of its data in bytes.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Nodes(answer) => answer.len(),
            Self::Batch(bytes) | Self::Reply { bytes, .. } | Self::Send { bytes, .. } => {
                bytes.len()
            }
            Self::Http { request, .. } => request.bytes(),
            Self::Resolve { lookup, .. } => lookup.name.len(),
            Self::Timer { .. } | Self::Cancel(_) | Self::Bind { .. } => 0,
        }
    }
}

impl fmt::Debug for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nodes(answer) => write!(f, "nodes of revision {}", answer.revision()),
            Self::Reply { token, status, bytes } => {
                write!(f, "reply {token:#x}: {status}, {} bytes", bytes.len())
            }
            Self::Timer { id, delay_ns, period_ns } => {
                write!(f, "timer {id} in {delay_ns} ns, every {period_ns} ns")
            }
            Self::Batch(bytes) => write!(f, "batch of {} bytes", bytes.len()),
            Self::Cancel(token) => write!(f, "cancel {token:#x}"),
            Self::Http { token, request } => write!(f, "http {token:#x}: {request:?}"),
            Self::Resolve { token, lookup } => {
                write!(f, "resolve {token:#x}: {:?} {}", lookup.kind, lookup.name)
            }
            Self::Bind { token, address, .. } => write!(f, "bind {token:#x}: {address}"),
            Self::Send { token, to, bytes } => {
                write!(f, "send {token:#x}: {} bytes to {to}", bytes.len())
            }
        }
    }
}
