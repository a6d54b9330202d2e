//! What only one node knows, and its operator has to.

use super::{Links, PluginStatus};
use serde::{Deserialize, Serialize};

/// The notices of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notices {
    /// Its text id.
    pub node: String,
    /// What expires soon, the earliest first.
    pub expiries: Vec<Expiry>,
    /// The paths of control logs that the node has put aside, because the cluster lacks their
    /// decisions.
    pub forked_logs: Vec<String>,
    /// The number of producers that wait for a place in its shards.
    pub waiting_producers: u64,
    /// Which members get its requests and ticks.
    pub links: Links,
    /// Its plugins.
    pub plugins: Vec<PluginStatus>,
    /// Its files for access, if it checks any.
    pub access: Option<AccessFiles>,
}

/// The state of a node's access file, certificates and audit log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessFiles {
    /// A digest of its identities, if it has an access file.
    pub digest: Option<String>,
    /// Why it does not follow its files, or cannot write its audit log.
    pub problems: Vec<String>,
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
