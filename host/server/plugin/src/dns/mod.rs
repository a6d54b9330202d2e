//! Looks up names for plugins, within a time limit.
//!
//! Addresses come from the resolver of the C library. SRV records, and all records of
//! a grant with its own name server, come from queries to the servers.

mod servers;
mod system;
#[cfg(test)]
mod tests;

use crate::grant::DnsGrant;
use core::fmt::Display;
use core::time::Duration;
use dns_lookup::AddrFamily;
use servers::Servers;
use simple_dns::TYPE;
use std::net::IpAddr;
use zepto_abi::plugin::PluginStatus;
use zepto_message::RecordType;

/// Time for a lookup, with all its servers and search domains.
const LOOKUP_WITHIN: Duration = Duration::from_secs(30);

/// A lookup that a plugin has requested.
#[derive(Clone, Debug)]
pub struct Lookup {
    /// The type of the records.
    pub kind: RecordType,
    /// The name. With a final dot, no search domain is tried.
    pub name: String,
    /// The grant that allows it.
    pub grant: DnsGrant,
}

/// One record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// An IP address, or the target of an SRV record with a final dot.
    pub host: String,
    /// Seconds for which it is valid; 0 if that is not known.
    pub ttl_s: u32,
    /// The port of an SRV record.
    pub port: u16,
    /// The priority of an SRV record.
    pub priority: u16,
    /// The weight of an SRV record.
    pub weight: u16,
}

impl Found {
    fn address(ip: IpAddr, ttl_s: u32) -> Self {
        Self { host: ip.to_string(), ttl_s, ..Self::default() }
    }
}

/// Why a lookup has no records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failed {
    /// `NotFound` if it is certain that there are none, otherwise `Timeout` or `Io`.
    pub status: PluginStatus,
    /// The reason.
    pub why: String,
}

impl Failed {
    fn new(status: PluginStatus, why: impl Display) -> Self {
        Self { status, why: why.to_string() }
    }

    fn io(error: impl Display) -> Self {
        Self::new(PluginStatus::Io, error)
    }

    /// Adds the full name whose lookup has failed.
    fn of(self, name: &str) -> Self {
        Self::new(self.status, format!("{} (asked for {name})", self.why))
    }

    fn not_found() -> Self {
        Self::new(PluginStatus::NotFound, "no such name, or no record of this type")
    }
}

/// A file of the system's resolver; empty if there is none.
fn read_setting(path: &str) -> Result<Vec<u8>, Failed> {
    match std::fs::read(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read.map_err(|error| Failed::io(format!("{path}: {error}"))),
    }
}

/// Returns all records of a name, at least one. The plugin may then resolve the targets of SRV
/// records, too.
///
/// # Errors
/// Why there are none.
pub async fn resolve(lookup: &Lookup) -> Result<Vec<Found>, Failed> {
    let late = |_| Failed::new(PluginStatus::Timeout, format!("no answer in {LOOKUP_WITHIN:?}"));
    let found = tokio::time::timeout(LOOKUP_WITHIN, records(lookup)).await.map_err(late)??;
    if lookup.kind == RecordType::Srv {
        lookup.grant.allow_targets(&lookup.name, found.iter().map(|found| found.host.as_str()));
    }
    Ok(found)
}

async fn records(Lookup { kind, name, grant }: &Lookup) -> Result<Vec<Found>, Failed> {
    let (kind, family) = match kind {
        RecordType::A => (TYPE::A, Some(AddrFamily::Inet)),
        RecordType::Aaaa => (TYPE::AAAA, Some(AddrFamily::Inet6)),
        RecordType::Srv => (TYPE::SRV, None),
    };
    match (grant.server, family) {
        (Some(server), _) => Servers::one(server).records(name, kind).await,
        (None, Some(family)) => system::addresses(name, family).await,
        (None, None) => Servers::of_system().await?.records(name, kind).await,
    }
}
