//! The preset of `dns.wasm`: the grant for its name, the family of addresses that the node can
//! use, and the address of a node that listens on all of them.

use super::{grant, invalid, object};
use crate::config::{Config, ConfigError};
use serde_json::{Value, json};
use std::net::{IpAddr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use zepto_plugin::config::PluginConfig;
use zepto_plugin::grant::{DnsGrant, Grant, Grants};

pub(super) fn apply(config: &mut Config, plugin: &mut PluginConfig) -> Result<(), ConfigError> {
    let mut own = object(plugin)?;
    let called = plugin.called();
    let wrong = |why: &str| {
        invalid(format!(
            "{called}: {why}; give --plugin-config \
             {called}='{{\"name\": \"zepto.internal\", \"port\": 9000}}'"
        ))
    };
    let name = own.get("name").and_then(Value::as_str);
    let name = name.ok_or_else(|| wrong("the name of the nodes in DNS is not configured"))?;
    let text = match own.get("server").map(Value::as_str) {
        None => name.to_owned(),
        Some(Some(server)) => format!("{name};server={server}"),
        Some(None) => return Err(wrong("the server must be a text, such as \"127.0.0.1:8600\"")),
    };
    let needed: DnsGrant = text.parse().map_err(invalid)?;
    let granted = Grants::of(&plugin.grants).dns;
    let has_server = |grant: &DnsGrant| needed.server.is_none() || grant.server == needed.server;
    let is_allowed = granted.iter().find(|grant| grant.allows(name)).is_some_and(has_server);
    if granted.is_empty() {
        grant(plugin, &[Grant::Dns(needed).to_string()])?;
    } else if !is_allowed {
        return Err(invalid(format!(
            "{called}: its grants do not allow what is configured; give --grant \
             '{called}:dns={needed}', or no grant for DNS"
        )));
    }
    if let Ok(listen) = config.listen.parse::<SocketAddr>() {
        // Addresses of another family would be nodes that never answer.
        if listen.ip() != Ipv6Addr::UNSPECIFIED {
            own.entry("family").or_insert(json!(if listen.is_ipv4() { "ipv4" } else { "ipv6" }));
        }
        if listen.ip().is_unspecified() && config.advertise.is_empty() {
            let family = own.get("family").and_then(Value::as_str);
            config.advertise = SocketAddr::new(own_address(family)?, 0).to_string();
            tracing::info!(advertise = config.advertise, "the address of the host name");
        }
    }
    plugin.config = Value::Object(own);
    Ok(())
}

/// The address of this machine's host name. Container engines write it into /etc/hosts.
fn own_address(family: Option<&str>) -> Result<IpAddr, ConfigError> {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let unknown = |why: String| ConfigError::Value {
        key: "advertise",
        text: format!("the host name {host} {why}; give the address of this node with --advertise"),
    };
    let all = (host.as_str(), 0).to_socket_addrs();
    let all = all.map_err(|error| unknown(format!("does not resolve ({error})")))?;
    choose(all.map(|address| address.ip()), family)
        .ok_or_else(|| unknown("has no address that other machines can reach".into()))
}

/// An address of the family that other machines can reach; IPv4 if there is a choice.
fn choose(all: impl Iterator<Item = IpAddr>, family: Option<&str>) -> Option<IpAddr> {
    let is_usable = |ip: &IpAddr| match ip {
        IpAddr::V4(_) => family != Some("ipv6"),
        IpAddr::V6(ip) => family != Some("ipv4") && !ip.is_unicast_link_local(),
    };
    all.filter(|ip| !ip.is_loopback() && is_usable(ip)).min_by_key(IpAddr::is_ipv6)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applied(listen: &str, own: Value, grants: &[&str]) -> Result<PluginConfig, String> {
        let listen = listen.into();
        let advertise = "node:9000".into();
        let mut config = Config { listen, advertise, ..Config::default() };
        let mut plugin = PluginConfig::of(String::new(), "dns.wasm".into());
        plugin.config = own;
        plugin.grants = grants.iter().map(|text| text.parse().unwrap()).collect();
        apply(&mut config, &mut plugin).map_err(|error| error.to_string())?;
        Ok(plugin)
    }

    #[test]
    fn dns_module_gets_its_name_and_its_server() {
        let grants = |own: &Value, given: &[&str]| {
            let plugin = applied("127.0.0.1:1", own.clone(), given)?;
            Ok::<_, String>(plugin.grants.iter().map(Grant::to_string).collect::<Vec<_>>())
        };
        let plain = json!({"name": "z"});
        let consul = json!({"name": "z", "server": "127.0.0.1"});
        assert_eq!(grants(&plain, &["kv=1MiB"]).unwrap(), ["kv=1MiB", "dns=z"]);
        assert_eq!(grants(&consul, &[]).unwrap(), ["dns=z;server=127.0.0.1:53"]);
        assert_eq!(grants(&plain, &["dns=*;server=[::1]:1"]).unwrap().len(), 1);
        for (own, given, words) in [
            (&consul, &["dns=z"][..], "--grant 'dns:dns=z;server=127.0.0.1:53'"),
            (&plain, &["dns=y"], "--grant 'dns:dns=z'"),
            (&Value::Null, &[], "--plugin-config dns="),
            (&json!({"name": "z", "server": 53}), &[], "must be a text"),
            (&json!({"name": "z", "server": "ns"}), &[], "is not IP or IP:PORT"),
        ] {
            let error = grants(own, given).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn family_is_that_of_the_listener() {
        let family = |listen, own| applied(listen, own, &[]).unwrap().config["family"].clone();
        assert_eq!(family("0.0.0.0:1", json!({"name": "z"})), "ipv4");
        assert_eq!(family("[::1]:1", json!({"name": "z"})), "ipv6");
        assert_eq!(family("[::]:1", json!({"name": "z"})), Value::Null);
        assert_eq!(family("0.0.0.0:1", json!({"name": "z", "family": "both"})), "both");
    }

    #[test]
    fn own_address_is_one_that_others_can_reach() {
        let all = ["127.0.1.1", "fe80::1", "fd00::1", "10.0.0.1"].map(|ip| ip.parse().unwrap());
        assert_eq!(choose(all.into_iter(), None), Some(all[3]));
        assert_eq!(choose(all.into_iter(), Some("ipv6")), Some(all[2]));
        assert_eq!(choose(all.into_iter().take(3), Some("ipv4")), None);
    }
}
