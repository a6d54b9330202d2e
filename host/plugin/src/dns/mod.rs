//! Lookups in DNS for plugins.

use crate::grant::DnsGrant;
use zepto_abi::plugin::PluginStatus;
use zepto_message::RecordType;

/// A lookup that was checked and may be made.
#[derive(Clone, Debug)]
pub struct Lookup {
    /// The type of the records.
    pub kind: RecordType,
    /// The name.
    pub name: String,
    /// The grant that allows it.
    pub grant: DnsGrant,
}

/// A record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// An IP address, or the name of a service's target.
    pub host: String,
    /// Seconds for which it holds; 0 if that is not known.
    pub ttl_s: u32,
    /// The port of a service.
    pub port: u16,
    /// The priority of a service's target.
    pub priority: u16,
    /// The weight of a service's target.
    pub weight: u16,
}

/// Why a lookup has no records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failed {
    /// `NotFound`, `Timeout` or `Io`.
    pub status: PluginStatus,
    /// What happened.
    pub why: String,
}

/// Makes a lookup.
pub async fn resolve(_: &Lookup) -> Result<Vec<Found>, Failed> {
    Ok(Vec::new())
}
