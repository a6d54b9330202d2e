//! What only one node knows, and its operator has to.

use serde::{Deserialize, Serialize};

/// The notices of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notices {
    /// What expires soon, the earliest first.
    pub expiries: Vec<Expiry>,
    /// The paths of control logs that the node has put aside, because the cluster lacks their
    /// decisions.
    pub forked_logs: Vec<String>,
}

/// The end of a certificate or an identity.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Expiry {
    /// When it ends, in seconds since 1970, UTC.
    pub at_s: i64,
    /// What ends.
    pub kind: Expiring,
    /// The name of the node or the identity.
    pub name: String,
}

/// What can expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Expiring {
    /// The certificate of a node, or that of an authority above it.
    NodeCertificate,
    /// The certificate with which an identity is logged in.
    ClientCertificate,
    /// An identity in the access file.
    Identity,
}

impl Expiring {
    /// Its name in metrics and JSON.
    pub const fn name(self) -> &'static str {
        ["node_certificate", "client_certificate", "identity"][self as usize]
    }
}
