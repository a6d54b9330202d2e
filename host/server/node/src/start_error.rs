//! Errors of a starting node.

use crate::access::AccessError;
use crate::config::ConfigError;
use crate::journal::error::OpenError;
use std::net::SocketAddr;
use zepto_control::datadir::DataDirError;
use zepto_control::raft::CONTRADICTED;
use zepto_control::state::WaitError;
use zepto_rpc::{BindError, SecretError};

/// Why a node did not start. Nothing is left running.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The data directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The cluster secret cannot be used.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// The access file or the audit log cannot be used.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// The sockets cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// Other machines can reach the address, and there is no cluster secret.
    #[error(
        "{0} can be reached from other machines and there is no cluster secret; give --secret-file \
         or ZEPTO_CLUSTER_SECRET_FILE, listen on 127.0.0.1 or [::1], or give --insecure-bind"
    )]
    Insecure(SocketAddr),
    /// Other machines can reach the address, and the transport does not authenticate peers.
    #[error(
        "UCX neither authenticates nor encrypts, and {0} can be reached from other machines; \
         listen on 127.0.0.1 or [::1], choose --transport shm, or give --insecure-bind on a \
         private network"
    )]
    InsecureTransport(SocketAddr),
    /// Other machines can reach the admin HTTP server, which has no TLS.
    #[error(
        "other machines could read the admin HTTP at {0} without TLS; give --tls-cert and \
         --tls-key, use 127.0.0.1 or [::1], or give --insecure-bind"
    )]
    InsecureAdmin(SocketAddr),
    /// The admin HTTP server cannot listen.
    #[error("cannot serve the admin HTTP at {address}: {source}; choose another --admin, or off")]
    Admin {
        /// The configured address.
        address: String,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// Other nodes cannot connect to the address.
    #[error("other nodes cannot connect to {0}; give their address for this node with --advertise")]
    Advertise(SocketAddr),
    /// The control log failed.
    #[error("control log: {0}")]
    Log(String),
    /// The control log has another history than that of the cluster.
    #[error("control log: {CONTRADICTED}")]
    Forked,
    /// The control log had another history than that of the cluster, and was put aside.
    #[error("the cluster lacks the decisions of the control log, which is now {path}; start again")]
    LogPutAside {
        /// Where the log is now.
        path: std::path::PathBuf,
        /// The addresses of the other voters in it.
        voters: Vec<String>,
    },
    /// Consensus has ended while the control log caught up, which a fork may cause.
    #[error("control log: {0}; if the next start fails, too, {CONTRADICTED}")]
    CatchUp(#[source] WaitError),
    /// The journal cannot be used. Its files are as they were.
    #[error(transparent)]
    Journal(#[from] OpenError),
    /// No seed answered in time, or none led to the leader. A retry may help.
    #[error("cannot join: {0}")]
    Join(String),
    /// The cluster refuses the node: its id is in use, or it belongs to another cluster.
    #[error("cannot join: {0}")]
    Refused(String),
    /// Another node of the cluster still runs a release with an earlier protocol.
    #[error("cannot join: {0}; until then, the earlier program can start on this data directory")]
    EarlierRelease(String),
    /// The transport cannot be opened.
    #[error("{0}")]
    Transport(String),
    /// A configured plugin cannot be used.
    #[error("{0}")]
    Plugin(String),
    /// An error that also ends a running node.
    #[error("{0}")]
    Failed(String),
    /// The operating system refused a resource.
    #[error("cannot start {what}: {source}")]
    System {
        /// What was being started.
        what: &'static str,
        /// The error of the operating system.
        source: std::io::Error,
    },
}

impl StartError {
    /// Whether the cluster has given the symbol ids of the journal to other names.
    pub(crate) fn has_other_names(&self) -> bool {
        use zepto_journal::JournalError::Renamed;
        matches!(self, Self::Journal(OpenError::Replay { source: Renamed { .. }, .. }))
    }

    pub(crate) fn system(what: &'static str, source: std::io::Error) -> Self {
        Self::System { what, source }
    }
}
