//! Why a grant cannot be parsed, or its secret cannot be read.

use core::str::FromStr;
use std::path::PathBuf;
use zepto_core::limits::{PLUGIN_KV_BYTES_MAX, PLUGIN_SECRET_BYTES_MAX};
use zepto_core::size::Size;

/// Why a text is not a grant.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum GrantError {
    /// The text matches no kind of grant.
    #[error(
        "grant {0:?}: there is random, metric, kv[=SIZE], http=METHODS URL, \
         secret=NAME=file:PATH@ORIGIN, sigv4=REGION/SERVICE=file:PATH@ORIGIN, files, dns=NAME and \
         udp=bind ADDR peers NETWORKS"
    )]
    UnknownKind(String),
    /// This kind of grant needs a value.
    #[error("grant {0:?}: write {0}=...")]
    NoValue(String),
    /// The value of `kv` is not a size.
    #[error("{0}")]
    KvSize(<Size as FromStr>::Err),
    /// The size of `kv` exceeds the limit.
    #[error("grant {0:?}: at most {max}", max = Size(PLUGIN_KV_BYTES_MAX))]
    KvTooLarge(String),
    /// A malformed `http` grant.
    #[error("grant http={text}: {source}; write http=GET https://host:443/path*;ca=FILE")]
    Http {
        /// The grant after its `=`.
        text: String,
        /// The part that is wrong.
        source: GrantPartError,
    },
    /// A malformed `secret` grant.
    #[error("grant secret={text}: {source}; write secret=NAME=file:PATH@https://host:443")]
    Secret {
        /// The grant after its `=`.
        text: String,
        /// The part that is wrong.
        source: GrantPartError,
    },
    /// A malformed `sigv4` grant.
    #[error(
        "grant sigv4={text}: {source}; write sigv4=eu-west-1/s3=file:PATH@https://host:443, or \
         env or role:ARN;token=PATH;sts=URL in place of file:PATH"
    )]
    Signing {
        /// The grant after its `=`.
        text: String,
        /// The part that is wrong.
        source: GrantPartError,
    },
    /// A malformed `dns` grant.
    #[error(
        "grant dns={text}: {source}; write dns=zepto.internal,*.example.com or \
         dns=*.consul;server=127.0.0.1:8600"
    )]
    Dns {
        /// The grant after its `=`.
        text: String,
        /// The part that is wrong.
        source: GrantPartError,
    },
    /// A malformed `udp` grant.
    #[error("grant udp={text}: {source}; write udp=bind 0.0.0.0:7946 peers 10.0.0.0/16")]
    Udp {
        /// The grant after its `=`.
        text: String,
        /// The part that is wrong.
        source: GrantPartError,
    },
}

/// What is wrong with one part of a grant.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum GrantPartError {
    /// The grant lacks the named part.
    #[error("no {0}")]
    Missing(&'static str),
    /// A URL or an origin is invalid.
    #[error(transparent)]
    Url(#[from] UrlError),
    /// `http` has an unknown or empty option.
    #[error("the only option is ca=FILE")]
    HttpOption,
    /// `http` lists a method that cannot be granted.
    #[error("{0:?} is not a method")]
    HttpMethod(String),
    /// The URL of `http` has a query.
    #[error("leave out the query: a grant allows every query")]
    HttpQuery,
    /// The source of a `secret` is not a file.
    #[error("a secret needs file:PATH")]
    SecretSource,
    /// The name of a `secret` is invalid, or its path is empty.
    #[error("a name has letters, digits, - and _")]
    SecretName,
    /// The role of `sigv4` lacks the named part.
    #[error("the role has no {0}")]
    IncompleteRole(&'static str),
    /// `dns` lists an invalid name or pattern.
    #[error("{0:?} is not a DNS name")]
    DnsName(String),
    /// `dns` has another option than `server`.
    #[error("{0:?} is not an option")]
    DnsOption(String),
    /// The name server of `dns` is not an address.
    #[error("the server {0:?} is not IP or IP:PORT")]
    DnsServer(String),
    /// The address that `udp` binds is invalid.
    #[error("the address is not an IP address with a port")]
    UdpAddress,
    /// A peer of `udp` is neither a network nor an address.
    #[error("{0:?} is not a network")]
    UdpNetwork(String),
}

/// Why a text is not a URL that a plugin may use.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// The text does not parse as a URI.
    #[error("URL {url:?}: {why}")]
    Syntax {
        /// The rejected URL.
        url: String,
        /// The message of `hyper`, whose error type cannot be compared.
        why: String,
    },
    /// The URI breaks one of the host's rules for URLs.
    #[error("URL {url:?}: {rule}")]
    Forbidden {
        /// The rejected URL.
        url: String,
        /// The rule that it breaks.
        rule: &'static str,
    },
    /// Only scheme, host and port were expected.
    #[error("leave out the path after the origin")]
    PathAfterOrigin,
}

/// Why a secret, a key or a token is not available. The error never contains its bytes.
#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    /// The file of a `secret` grant is unusable.
    #[error("secret {name:?}: {}: {source}", path.display())]
    Secret {
        /// The name of the secret.
        name: String,
        /// Its file.
        path: PathBuf,
        /// The cause.
        source: SecretFileError,
    },
    /// The credentials file of a `sigv4` grant is unusable.
    #[error("credentials {}: {source}", path.display())]
    Credentials {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: SecretFileError,
    },
    /// The token file of a role is unusable.
    #[error("token {}: {source}", path.display())]
    Token {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: SecretFileError,
    },
    /// An environment variable with a part of the key is missing or empty.
    #[error("{0} is not set")]
    VariableNotSet(String),
}

/// Why a file with a secret is unusable.
#[derive(Debug, thiserror::Error)]
pub enum SecretFileError {
    /// The file cannot be read as text.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// The file exceeds the size limit.
    #[error("more than {PLUGIN_SECRET_BYTES_MAX} bytes")]
    TooLarge,
    /// The content would not fit into a header.
    #[error("empty, or not one line of ASCII")]
    NotOneLine,
    /// A part of the key is missing.
    #[error(transparent)]
    Incomplete(#[from] IncompleteProfile),
}

/// A profile in a credentials file lacks a part of its key.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("there is no line `{key} = ...` under [{profile}]")]
pub struct IncompleteProfile {
    pub(super) key: &'static str,
    pub(super) profile: String,
}
