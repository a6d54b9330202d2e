//! Tells which node is behind an entry of discovery. The entry's id may be any text, and one node
//! may have several addresses, so only the handshake with the address says who is there.

use crate::context::Local;
use core::time::Duration;
use futures_util::stream::{self, BoxStream, StreamExt};
use zepto_core::Incarnation;
use zepto_plugin::vet::Discovered;
use zepto_rpc::{Connection, Identity, Peers};

/// Time for a node to accept a connection.
const CONNECT_WITHIN: Duration = Duration::from_secs(1);
/// Addresses that are tried at the same time.
const AT_ONCE: usize = 64;

/// Who is at an address.
pub(super) enum Who {
    /// This node.
    This,
    /// Another node, which the connection names.
    Other(Connection),
    /// No node answers, for this reason.
    Unknown(String),
}

/// The text id of the node at the other end.
pub(super) fn name_of(connection: &Connection) -> &str {
    connection.peer().identity.name.as_deref().unwrap_or_default()
}

/// What this node is known by.
pub(super) struct ThisNode {
    pub name: String,
    pub address: String,
    incarnation: Incarnation,
    host: Vec<u8>,
}

impl ThisNode {
    pub fn of(local: &Local) -> Self {
        let name = local.name.clone();
        let address = local.address.clone();
        Self { name, address, incarnation: local.incarnation, host: local.host.clone() }
    }

    /// Whether a connection leads to this very process.
    pub fn is_behind(&self, connection: &Connection) -> bool {
        let Identity { incarnation, host, .. } = &connection.peer().identity;
        name_of(connection) == self.name && *incarnation == self.incarnation && *host == self.host
    }

    /// Finds out who is at an address.
    pub async fn who_is_at(&self, peers: &Peers, address: &str) -> Who {
        if address == self.address {
            return Who::This;
        }
        match peers.get(address, CONNECT_WITHIN).await {
            Ok(connection) if self.is_behind(&connection) => Who::This,
            Ok(connection) => Who::Other(connection),
            Err(error) => Who::Unknown(error.to_string()),
        }
    }

    /// Finds out who is behind each entry, in the order of the answers.
    pub fn identify<'a>(
        &'a self,
        peers: &'a Peers,
        entries: &'a [Discovered],
    ) -> BoxStream<'a, (&'a Discovered, Who)> {
        let one = move |entry: &'a Discovered| async move {
            (entry, self.who_is_at(peers, &entry.address()).await)
        };
        stream::iter(entries).map(one).buffer_unordered(AT_ONCE).boxed()
    }
}
