//! What a plugin may do. Each permission must be granted: with `--grant NAME:GRANT`, or with
//! `grants` in the configuration.
//!
//! | grant | what it allows |
//! |---|---|
//! | `random` | random bytes |
//! | `metric` | metrics of its own |
//! | `kv` or `kv=1MiB` | keys and values that survive restarts |
//! | `http=GET,POST https://host:443/path*;ca=FILE` | matching requests; a star makes a prefix |
//! | `secret=NAME=file:PATH@https://host:443` | `${secret:NAME}` in requests to that origin |
//! | `sigv4=REGION/SERVICE=file:PATH@https://host:443` | requests to that origin are signed |
//! | `files` | the files of the snapshots that it is told, as bodies of requests |
//! | `dns=NAME,NAME` | lookups of these names |
//! | `udp=bind ADDR peers NET,NET` | sockets at that address, to and from these networks |

mod credentials;
mod dns;
mod error;
mod http;
mod secret;
mod sigv4;
mod udp;

pub use credentials::Credentials;
pub use dns::DnsGrant;
pub use error::{
    GrantError, GrantPartError, IncompleteProfile, SecretError, SecretFileError, UrlError,
};
pub use http::{HttpGrant, Origin, Target};
pub use secret::SecretGrant;
pub use sigv4::{Identity, Role, SigningGrant};
pub use udp::UdpGrant;

use core::fmt;
use core::str::FromStr;
use zepto_abi::plugin::{CAP_DNS, CAP_FILES, CAP_HTTP, CAP_KV, CAP_METRIC, CAP_RANDOM, CAP_UDP};
use zepto_core::limits::{PLUGIN_KV_BYTES_DEFAULT, PLUGIN_KV_BYTES_MAX};
use zepto_core::size::Size;

/// One permission of a plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Grant {
    /// Random bytes.
    Random,
    /// Metrics of its own.
    Metric,
    /// Keys and values of at most this size.
    Kv(Size),
    /// HTTP requests that match.
    Http(HttpGrant),
    /// A secret that the host fills in.
    Secret(SecretGrant),
    /// Credentials with which the host signs requests.
    Signing(SigningGrant),
    /// The files of snapshots, as bodies of requests.
    Files,
    /// Lookups in DNS.
    Dns(DnsGrant),
    /// A UDP socket.
    Udp(UdpGrant),
}

impl FromStr for Grant {
    type Err = GrantError;

    fn from_str(text: &str) -> Result<Self, GrantError> {
        let (kind, rest) = text.split_once('=').map_or((text, None), |(k, r)| (k, Some(r)));
        let needed = || rest.ok_or_else(|| GrantError::NoValue(kind.into()));
        match (kind, rest) {
            ("random", None) => Ok(Self::Random),
            ("metric", None) => Ok(Self::Metric),
            ("kv", None) => Ok(Self::Kv(Size(PLUGIN_KV_BYTES_DEFAULT))),
            ("kv", Some(size)) => match size.parse::<Size>().map_err(GrantError::KvSize)? {
                size if size.0 <= PLUGIN_KV_BYTES_MAX => Ok(Self::Kv(size)),
                _ => Err(GrantError::KvTooLarge(text.into())),
            },
            ("http", _) => needed()?.parse().map(Self::Http),
            ("secret", _) => needed()?.parse().map(Self::Secret),
            ("sigv4", _) => needed()?.parse().map(Self::Signing),
            ("files", None) => Ok(Self::Files),
            ("dns", _) => needed()?.parse().map(Self::Dns),
            ("udp", _) => needed()?.parse().map(Self::Udp),
            _ => Err(GrantError::UnknownKind(text.into())),
        }
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Random => f.write_str("random"),
            Self::Metric => f.write_str("metric"),
            Self::Kv(size) => write!(f, "kv={size}"),
            Self::Http(grant) => write!(f, "http={grant}"),
            Self::Secret(grant) => write!(f, "secret={grant}"),
            Self::Signing(grant) => write!(f, "sigv4={grant}"),
            Self::Files => f.write_str("files"),
            Self::Dns(grant) => write!(f, "dns={grant}"),
            Self::Udp(grant) => write!(f, "udp={grant}"),
        }
    }
}

crate::text::as_text! { Grant }

/// All permissions of one plugin.
#[derive(Clone, Debug, Default)]
pub struct Grants {
    /// Size limit of keys and values in bytes; `None` if they are not granted.
    pub kv_bytes: Option<u64>,
    /// HTTP requests that match one of these.
    pub http: Vec<HttpGrant>,
    /// Secrets that the host fills in.
    pub secrets: Vec<SecretGrant>,
    /// Credentials with which the host signs requests.
    pub signing: Vec<SigningGrant>,
    /// Lookups in DNS.
    pub dns: Vec<DnsGrant>,
    /// UDP sockets.
    pub udp: Vec<UdpGrant>,
    caps: u64,
}

impl Grants {
    /// Combines single grants.
    pub fn of(grants: &[Grant]) -> Self {
        let mut all = Self::default();
        for grant in grants {
            all.caps |= match grant {
                Grant::Random => CAP_RANDOM,
                Grant::Metric => CAP_METRIC,
                Grant::Kv(size) => {
                    all.kv_bytes = Some(all.kv_bytes.unwrap_or_default().max(size.0));
                    CAP_KV
                }
                Grant::Http(grant) => {
                    all.http.push(grant.clone());
                    CAP_HTTP
                }
                Grant::Udp(grant) => {
                    all.udp.push(grant.clone());
                    CAP_UDP
                }
                Grant::Files => CAP_FILES,
                Grant::Dns(grant) => {
                    all.dns.push(grant.clone());
                    CAP_DNS
                }
                Grant::Signing(grant) => {
                    all.signing.push(grant.clone());
                    0
                }
                Grant::Secret(grant) => {
                    all.secrets.push(grant.clone());
                    0
                }
            };
        }
        all
    }

    /// The capabilities, `CAP_*`.
    pub fn caps(&self) -> u64 {
        self.caps
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grants_round_trip_as_text() {
        for text in [
            "random",
            "metric",
            "files",
            "sigv4=eu-west-1/s3=env@https://b.example:443",
            "sigv4=auto/s3=file:/etc/keys#backup@http://10.0.0.9:8333",
            "sigv4=r/s3=role:arn:aws:iam::1:role/a@b;token=/t;sts=https://s:443@https://b:443",
            "kv=1MiB",
            "http=GET https://10.96.0.1:443/api/v1/*;ca=/var/run/ca.crt",
            "http=GET,POST http://consul.service:8500/v1/health",
            "secret=token=file:/var/run/token@https://10.96.0.1:443",
            "udp=bind 0.0.0.0:7946 peers 10.0.0.0/16,fd00::/8",
        ] {
            let grant: Grant = text.parse().unwrap();
            assert_eq!(grant.to_string(), text);
        }
        assert_eq!("kv".parse(), Ok(Grant::Kv(Size(1 << 20))));
    }

    #[test]
    fn invalid_grants_are_refused() {
        for text in ["", "all", "random=1", "kv=1TiB", "kv=x", "http", "udp", "secret", "http="] {
            assert!(text.parse::<Grant>().is_err(), "{text}");
        }
    }

    #[test]
    fn grants_determine_the_capabilities() {
        let of = |texts: &[&str]| {
            let grants: Vec<Grant> = texts.iter().map(|text| text.parse().unwrap()).collect();
            Grants::of(&grants)
        };
        assert_eq!(of(&[]).caps(), 0);
        assert_eq!(of(&["kv", "random"]).caps(), CAP_KV | CAP_RANDOM);
        assert_eq!(of(&["secret=t=file:/t@https://a:1"]).caps(), 0, "a secret is no request");
        assert_eq!(of(&["kv=1KiB", "kv=2KiB"]).kv_bytes, Some(2048));
    }
}
