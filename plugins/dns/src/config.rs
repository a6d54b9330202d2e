//! The configuration of the plugin, as its README describes it.

use serde::Deserialize;
use zepto_sdk::{RecordType, is_dns_name};

const INTERVAL_MS: core::ops::RangeInclusive<u64> = 100..=3_600_000;

/// Which addresses are listed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Family {
    Ipv4,
    Ipv6,
    #[default]
    Both,
}

impl Family {
    /// The types of its records.
    pub fn types(self) -> &'static [RecordType] {
        match self {
            Self::Ipv4 => &[RecordType::A],
            Self::Ipv6 => &[RecordType::Aaaa],
            Self::Both => &[RecordType::A, RecordType::Aaaa],
        }
    }
}

/// A valid configuration.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    pub name: String,
    /// The port of all nodes.
    pub port: Option<u16>,
    pub family: Family,
    /// The pause between two rounds of lookups.
    pub interval_ms: u64,
    /// The name server. The host takes it into the grant.
    pub server: Option<String>,
}

impl Default for Config {
    fn default() -> Self {
        let (name, family) = Default::default();
        // Below the time for which a founder without --expect waits for further nodes.
        Self { name, port: None, family, interval_ms: 2000, server: None }
    }
}

impl Config {
    /// Reads and checks a configuration.
    pub fn parse(json: &str) -> Result<Self, String> {
        let wrong = |why: &str| {
            format!("configuration: {why}; write {{\"name\": \"zepto.internal\", \"port\": 9000}}")
        };
        let json = if json.is_empty() { "{}" } else { json };
        let config: Self = serde_json::from_str(json).map_err(|error| wrong(&error.to_string()))?;
        if !is_dns_name(&config.name) {
            return Err(wrong(&format!("the name {:?} is not a DNS name", config.name)));
        }
        if config.port == Some(0) {
            return Err(wrong("the port is 0"));
        }
        if !INTERVAL_MS.contains(&config.interval_ms) {
            let (least, most) = INTERVAL_MS.into_inner();
            return Err(format!("configuration: interval_ms must be from {least} to {most}"));
        }
        Ok(config)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_configuration_is_explained() {
        for (json, words) in [
            ("", "is not a DNS name; write {"),
            ("{", "EOF"),
            (r#"{"name": "z:9000"}"#, "\"z:9000\" is not a DNS name"),
            (r#"{"name": "10.0.0.1"}"#, "is not a DNS name"),
            (r#"{"name": "z", "prot": 1}"#, "unknown field `prot`"),
            (r#"{"name": "z", "port": 0}"#, "the port is 0"),
            (r#"{"name": "z", "port": 70000}"#, "70000"),
            (r#"{"name": "z", "family": "v4"}"#, "`ipv4`"),
            (r#"{"name": "z", "interval_ms": 1}"#, "from 100 to"),
        ] {
            let error = Config::parse(json).unwrap_err();
            assert!(error.contains(words), "{json}: {error}");
        }
    }
}
