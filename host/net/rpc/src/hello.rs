//! The messages of the handshake: who connects, who answers, and why a connection is refused.
//!
//! From an unknown peer, only one HELLO of at most `HELLO_BYTES_MAX` is read. The protocol comes
//! first and is checked before the rest is decoded, so that a peer with another one gets a clear
//! error. That start of a HELLO, and the bytes of a refusal, are the same in all releases.
//!
//! The content of a HELLO is not verified. With a cluster secret, it is sent
//! inside the encrypted session, after both sides have proved the secret (see [`crate::secure`]).

use serde::{Deserialize, Serialize};
use thiserror::Error;
use zepto_abi::{Incarnation, NodeId};
use zepto_core::decoding;
use zepto_core::limits::{
    HELLO_BYTES_MAX, HELLO_EXTRA_BYTES_MAX, HOST_IDENTITY_BYTES_MAX, NODE_NAME_BYTES_MAX,
    REASON_BYTES_MAX,
};

use crate::release::{OtherProtocol, PROTOCOL};

/// A HELLO offers all protocols from this one on. A server of an earlier release then answers with
/// its own, which lets the client name that release.
const OFFERED_FROM: u16 = 1;

/// The role of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// A node of the cluster.
    Node,
    /// A producer, a reader or a tool.
    Client,
}

/// The identity of a process, sent in a HELLO and in the reply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The cluster, or `None` if the process does not know it yet.
    pub cluster: Option<u128>,
    /// The node's number; zero for a process without one.
    #[serde(with = "NodeIdFormat")]
    pub node: NodeId,
    /// The node's name, or a readable name of a client.
    pub name: Option<String>,
    /// The node's incarnation.
    #[serde(with = "IncarnationFormat")]
    pub incarnation: Incarnation,
    /// Node or client.
    pub role: Role,
    /// Identifies the machine and its namespaces. Processes with equal bytes can share memory.
    #[serde(with = "serde_bytes")]
    pub host: Vec<u8>,
    /// Index up to which the process knows the control log.
    pub topology_index: u64,
    /// Milliseconds of silence after which this side sends a ping.
    pub ping_after_ms: u32,
    /// Milliseconds of silence after which this side closes the connection.
    pub ping_dead_ms: u32,
}

impl Identity {
    /// A client that belongs to no cluster, with the default ping intervals.
    pub fn client(name: &str) -> Identity {
        Identity {
            cluster: None,
            node: NodeId(0),
            name: Some(name.to_owned()),
            incarnation: Incarnation(0),
            role: Role::Client,
            host: Vec::new(),
            topology_index: 0,
            ping_after_ms: zepto_core::limits::PING_AFTER_MS as u32,
            ping_dead_ms: zepto_core::limits::PING_DEAD_MS as u32,
        }
    }

    fn check(&self) -> Result<(), HelloError> {
        let name_bytes = self.name.as_ref().map_or(0, String::len);
        check_length("name", name_bytes, NODE_NAME_BYTES_MAX)?;
        check_length("host identity", self.host.len(), HOST_IDENTITY_BYTES_MAX)
    }
}

/// The first frame of the connecting side.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The protocol that the peer speaks.
    pub protocol: u16,
    /// The peer's identity.
    pub identity: Identity,
    /// Data of the application, with a limited size.
    #[serde(with = "serde_bytes")]
    pub extra: Vec<u8>,
}

impl Hello {
    /// A HELLO with the protocol of this build.
    pub fn new(identity: Identity) -> Hello {
        Hello { protocol: PROTOCOL, identity, extra: Vec::new() }
    }
}

/// The server's part of an accepted handshake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Welcome {
    /// The server's identity.
    pub identity: Identity,
    /// Data of the application, with a limited size.
    #[serde(with = "serde_bytes")]
    pub extra: Vec<u8>,
}

/// The reply to a HELLO.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HelloReply {
    /// The connection is accepted.
    Accepted {
        /// The protocol that the server speaks.
        protocol: u16,
        /// Requests that the peer may have in flight on this connection.
        requests_max: u32,
        /// The server's identity and data.
        welcome: Welcome,
    },
    /// The connection is refused, and closed after this frame.
    Refused {
        /// The code of a [`HelloRefusal`].
        code: u16,
        /// What is wrong and what to do.
        text: String,
    },
}

/// Why a connection was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[repr(u16)]
pub enum HelloRefusal {
    /// The two sides speak different protocols. Permanent until one side is upgraded.
    Version = 1,
    /// The peer is in another cluster. Permanent: an address is wrong.
    Cluster = 2,
    /// A newer incarnation of the same node is known. Permanent for this process.
    Incarnation = 3,
    /// The server has reached its limit of connections. Try later, or another node.
    Full = 4,
    /// The server is stopping. Try another node.
    Draining = 5,
    /// The server is not ready yet. Try later.
    NotReady = 6,
    /// Not permitted.
    Denied = 7,
    /// The HELLO is malformed.
    Malformed = 8,
    /// The two sides do not have the same cluster secret. Permanent until both have it.
    Secret = 9,
}

impl HelloRefusal {
    /// The code on the wire.
    pub const fn code(self) -> u16 {
        self as u16
    }

    /// The refusal for a code. Unknown codes are read as `Denied`.
    pub const fn from_code(code: u16) -> HelloRefusal {
        match code {
            1 => HelloRefusal::Version,
            2 => HelloRefusal::Cluster,
            3 => HelloRefusal::Incarnation,
            4 => HelloRefusal::Full,
            5 => HelloRefusal::Draining,
            6 => HelloRefusal::NotReady,
            8 => HelloRefusal::Malformed,
            9 => HelloRefusal::Secret,
            _ => HelloRefusal::Denied,
        }
    }

    /// True when the same HELLO may be accepted later.
    pub const fn is_transient(self) -> bool {
        matches!(self, HelloRefusal::Full | HelloRefusal::Draining | HelloRefusal::NotReady)
    }
}

/// A handshake message that cannot be encoded or decoded. No connection is established.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum HelloError {
    /// The other side speaks another protocol. Permanent until one side is upgraded.
    #[error(transparent)]
    Protocol(#[from] OtherProtocol),
    /// A field exceeds its limit.
    #[error("the {part} has {bytes} bytes, more than the {bytes_max} allowed")]
    TooLong {
        /// The field.
        part: &'static str,
        /// Its size in bytes.
        bytes: usize,
        /// The limit in bytes.
        bytes_max: usize,
    },
    /// The bytes cannot be decoded.
    #[error("cannot decode the handshake: {0}")]
    Malformed(String),
}

impl Hello {
    /// The payload of a HELLO frame.
    pub fn encode(&self) -> Result<Vec<u8>, HelloError> {
        self.identity.check()?;
        check_length("extra part", self.extra.len(), HELLO_EXTRA_BYTES_MAX)?;
        to_bytes(&(OFFERED_FROM, self))
    }

    /// Reads a HELLO. The protocol is checked before the rest is decoded.
    pub fn decode(payload: &[u8]) -> Result<Hello, HelloError> {
        let (_, protocol) = decoding::first::<(u16, u16)>(payload).map_err(malformed)?;
        OtherProtocol::check_caller(protocol)?;
        let (_, hello): (u16, Hello) = from_bytes(payload)?;
        hello.identity.check()?;
        check_length("extra part", hello.extra.len(), HELLO_EXTRA_BYTES_MAX)?;
        Ok(hello)
    }
}

impl HelloReply {
    /// A refusal. A text above the limit is cut.
    pub fn refused(reason: HelloRefusal, text: &str) -> HelloReply {
        let end = text.floor_char_boundary(REASON_BYTES_MAX as usize);
        HelloReply::Refused { code: reason.code(), text: text[..end].to_owned() }
    }

    /// The payload of a HELLO reply frame.
    pub fn encode(&self) -> Result<Vec<u8>, HelloError> {
        self.check()?;
        to_bytes(self)
    }

    /// Reads a reply.
    pub fn decode(payload: &[u8]) -> Result<HelloReply, HelloError> {
        let reply: HelloReply = from_bytes(payload)?;
        reply.check()?;
        Ok(reply)
    }

    fn check(&self) -> Result<(), HelloError> {
        match self {
            HelloReply::Accepted { protocol, welcome, .. } => {
                OtherProtocol::check_node(*protocol)?;
                welcome.identity.check()?;
                check_length("extra part", welcome.extra.len(), HELLO_EXTRA_BYTES_MAX)
            }
            HelloReply::Refused { text, .. } => {
                check_length("text", text.len(), REASON_BYTES_MAX as usize)
            }
        }
    }
}

/// The checks that every node makes of a peer: it must be in the same cluster, if both sides know
/// theirs, and its incarnation must not be older than `newest`. The handler decides the rest.
pub fn admit(
    cluster: Option<u128>,
    newest: Option<Incarnation>,
    peer: &Identity,
) -> Result<(), (HelloRefusal, String)> {
    if let (Some(ours), Some(theirs)) = (cluster, peer.cluster)
        && ours != theirs
    {
        let text =
            format!("cluster id mismatch: this node is in {ours:032x}, the peer in {theirs:032x}");
        return Err((HelloRefusal::Cluster, text));
    }
    if let Some(newest) = newest
        && peer.incarnation < newest
    {
        let name = peer.name.as_deref().unwrap_or("this node");
        let text = format!(
            "a newer incarnation of {name} is known: {newest}, yours is {}",
            peer.incarnation
        );
        return Err((HelloRefusal::Incarnation, text));
    }
    Ok(())
}

fn check_length(part: &'static str, bytes: usize, bytes_max: usize) -> Result<(), HelloError> {
    if bytes > bytes_max {
        return Err(HelloError::TooLong { part, bytes, bytes_max });
    }
    Ok(())
}

fn to_bytes<T: Serialize>(value: &T) -> Result<Vec<u8>, HelloError> {
    let bytes = postcard::to_vec(value).map_err(malformed)?;
    check_length("handshake", bytes.len(), HELLO_BYTES_MAX as usize)?;
    Ok(bytes)
}

fn from_bytes<'a, T: Deserialize<'a>>(payload: &'a [u8]) -> Result<T, HelloError> {
    check_length("handshake", payload.len(), HELLO_BYTES_MAX as usize)?;
    match decoding::take(payload).map_err(malformed)? {
        (value, []) => Ok(value),
        (_, rest) => Err(HelloError::Malformed(format!("{} extra bytes", rest.len()))),
    }
}

fn malformed(error: impl ToString) -> HelloError {
    HelloError::Malformed(error.to_string())
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "NodeId")]
struct NodeIdFormat(u32);

#[derive(Serialize, Deserialize)]
#[serde(remote = "Incarnation")]
struct IncarnationFormat(u64);
