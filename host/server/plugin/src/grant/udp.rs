//! Which UDP sockets a plugin may bind, and which networks they may reach.

use super::error::{GrantError, GrantPartError};
use core::fmt;
use core::str::FromStr;
use ipnet::IpNet;
use std::net::{IpAddr, SocketAddr};

/// One socket, and the networks it may exchange datagrams with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UdpGrant {
    /// The only address that it may be bound to; port 0 allows every port of the address.
    pub bind: SocketAddr,
    peers: Vec<IpNet>,
}

impl UdpGrant {
    /// Whether a socket may be bound to an address.
    pub fn allows_bind(&self, address: SocketAddr) -> bool {
        self.bind == address || (self.bind.port() == 0 && self.bind.ip() == address.ip())
    }

    /// Whether datagrams may be exchanged with an address.
    pub fn allows_peer(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.peers.iter().any(|network| network.contains(&address))
    }
}

impl FromStr for UdpGrant {
    type Err = GrantError;

    fn from_str(text: &str) -> Result<Self, GrantError> {
        let wrong = |source| GrantError::Udp { text: text.into(), source };
        let rest = text
            .strip_prefix("bind ")
            .ok_or_else(|| wrong(GrantPartError::Missing("address to bind")))?;
        let (bind, peers) =
            rest.split_once(" peers ").ok_or_else(|| wrong(GrantPartError::Missing("networks")))?;
        let bind = bind.parse().map_err(|_| wrong(GrantPartError::UdpAddress))?;
        let network = |text: &str| {
            let network =
                text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
            network.map_err(|_| wrong(GrantPartError::UdpNetwork(text.into())))
        };
        Ok(Self { bind, peers: peers.split(',').map(network).collect::<Result<_, _>>()? })
    }
}

impl fmt::Display for UdpGrant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let peers: Vec<String> = self.peers.iter().map(IpNet::to_string).collect();
        write!(f, "bind {} peers {}", self.bind, peers.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn udp_grant_limits_address_and_peers() {
        let grant: UdpGrant = "bind 127.0.0.1:0 peers 10.0.0.0/8,192.168.1.7".parse().unwrap();
        assert!(grant.allows_bind("127.0.0.1:7946".parse().unwrap()));
        assert!(!grant.allows_bind("0.0.0.0:7946".parse().unwrap()));
        for (address, may) in [
            ("10.1.2.3", true),
            ("11.0.0.1", false),
            ("192.168.1.7", true),
            ("192.168.1.8", false),
            ("::ffff:10.0.0.1", true),
        ] {
            assert_eq!(grant.allows_peer(address.parse().unwrap()), may, "{address}");
        }
        let fixed: UdpGrant = "bind 127.0.0.1:1 peers ::/0".parse().unwrap();
        assert!(!fixed.allows_bind("127.0.0.1:2".parse().unwrap()));
    }

    #[test]
    fn invalid_udp_grants_are_refused() {
        for text in [
            "",
            "bind a:1 peers 10.0.0.0/8",
            "bind 1.2.3.4:5",
            "peers 10.0.0.0/8",
            "bind 1.2.3.4 peers 10.0.0.0/8",
            "bind 1.2.3.4:5 peers 10.0.0.0/40",
            "bind 1.2.3.4:5 peers ",
        ] {
            assert!(text.parse::<UdpGrant>().is_err(), "{text}");
        }
    }
}
