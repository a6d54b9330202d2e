//! Which names a plugin may look up in DNS, and which name server answers.

use super::error::{GrantError, GrantPartError};
use core::fmt;
use core::str::FromStr;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use zepto_core::lock::Lock;
use zepto_message::is_dns_name;

/// Names with SRV records whose targets one grant remembers.
const SERVICES_MAX: usize = 16;

/// Names that may be looked up. The targets of their SRV records may be looked up, too.
#[derive(Clone, Debug)]
pub struct DnsGrant {
    /// The name server to ask in place of the system's.
    pub server: Option<SocketAddr>,
    /// Each is a name, `*.NAME` for all names below it, or `*` for all names.
    patterns: Vec<String>,
    /// The targets in the last SRV answer for each name. Clones share them.
    targets: Arc<Mutex<BTreeMap<String, BTreeSet<String>>>>,
}

/// A name in lower case and without a final dot.
fn normalized(name: &str) -> String {
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

impl DnsGrant {
    /// The usual port of name servers.
    pub(crate) const PORT: u16 = 53;

    /// Whether a name may be looked up.
    pub fn allows(&self, name: &str) -> bool {
        let name = normalized(name);
        self.matches(&name) || self.targets.locked().values().any(|all| all.contains(&name))
    }

    fn matches(&self, name: &str) -> bool {
        self.patterns.iter().any(|pattern| match pattern.strip_prefix('*') {
            Some(end) => name.ends_with(end),
            None => pattern == name,
        })
    }

    /// Allows the targets of the SRV records of a name, in place of its earlier targets. The
    /// records of a target allow nothing more.
    pub(crate) fn allow_targets<'a>(&self, name: &str, targets: impl Iterator<Item = &'a str>) {
        let name = normalized(name);
        if !self.matches(&name) {
            return;
        }
        let mut all = self.targets.locked();
        if all.len() >= SERVICES_MAX && !all.contains_key(&name) {
            all.pop_first();
        }
        all.insert(name, targets.map(normalized).collect());
    }
}

impl PartialEq for DnsGrant {
    fn eq(&self, other: &Self) -> bool {
        (self.server, &self.patterns) == (other.server, &other.patterns)
    }
}

impl Eq for DnsGrant {}

impl FromStr for DnsGrant {
    type Err = GrantError;

    fn from_str(text: &str) -> Result<Self, GrantError> {
        let wrong = |source| GrantError::Dns { text: text.into(), source };
        let (names, option) = text.split_once(';').map_or((text, None), |(n, o)| (n, Some(o)));
        let pattern = |text: &str| {
            let is_valid = text == "*" || is_dns_name(text.strip_prefix("*.").unwrap_or(text));
            is_valid.then(|| normalized(text)).ok_or_else(|| GrantPartError::DnsName(text.into()))
        };
        let server = |option: &str| {
            let text = option.strip_prefix("server=");
            let text = text.ok_or_else(|| GrantPartError::DnsOption(option.into()))?;
            let bare = || text.parse().ok().map(|ip: IpAddr| SocketAddr::new(ip, Self::PORT));
            let server = text.parse().ok().or_else(bare).filter(|server| server.port() != 0);
            server.ok_or_else(|| GrantPartError::DnsServer(text.into()))
        };
        Ok(Self {
            patterns: names.split(',').map(pattern).collect::<Result<_, _>>().map_err(wrong)?,
            server: option.map(server).transpose().map_err(wrong)?,
            targets: Arc::default(),
        })
    }
}

impl fmt::Display for DnsGrant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.patterns.join(","))?;
        self.server.map_or(Ok(()), |server| write!(f, ";server={server}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grant(text: &str) -> DnsGrant {
        text.parse().unwrap()
    }

    #[test]
    fn dns_grant_limits_names() {
        let some = grant("Zepto.internal.,*.consul");
        for name in ["zepto.internal", "ZEPTO.internal.", "a.consul", "_a._tcp.b.consul."] {
            assert!(some.allows(name), "{name}");
        }
        for name in ["a.zepto.internal", "zepto", "consul", "myconsul", "a.consul.example"] {
            assert!(!some.allows(name), "{name}");
            assert!(grant("*").allows(name), "{name}");
        }
    }

    #[test]
    fn last_targets_of_a_granted_name_are_allowed() {
        let grant = grant("*.service");
        grant.clone().allow_targets("z.service", ["A.node."].into_iter());
        assert!(grant.allows("a.node"));
        grant.allow_targets("a.node", ["c.node"].into_iter());
        assert!(!grant.allows("c.node"), "the target of a target");
        grant.allow_targets("z.service", ["b.node"].into_iter());
        assert!(grant.allows("b.node") && !grant.allows("a.node"));
        for number in 0..100 {
            grant.allow_targets(&format!("s{number}.service"), ["d.node"].into_iter());
        }
        assert_eq!(grant.targets.locked().len(), SERVICES_MAX);
    }

    #[test]
    fn dns_grants_round_trip_as_text() {
        for text in ["a", "*", "a.b,*.c;server=127.0.0.1:8600", "a;server=[::1]:53"] {
            assert_eq!(grant(text).to_string(), text);
        }
        assert_eq!(grant("a;server=::1"), grant("a;server=[::1]:53"));
    }

    #[test]
    fn invalid_dns_grants_are_refused() {
        let names = ["", "a,", "a b", "*a", "a.*", "*.", "10.0.0.1"];
        let options = ["a;", "a;port=1", "a;server=", "a;server=ns:53", "a;server=127.0.0.1:0"];
        for text in names.iter().chain(&options) {
            let error = text.parse::<DnsGrant>().unwrap_err().to_string();
            assert!(error.contains("write dns="), "{error}");
        }
    }
}
