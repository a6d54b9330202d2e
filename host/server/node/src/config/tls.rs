//! The settings of TLS, and what they and the access file need.

use super::{Config, ConfigError, value};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use zepto_rpc::secure::TlsFiles;
pub use zepto_rpc::secure::TlsMode;

/// TLS 1.3. The files are PEM, and are read again every second.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct TlsConfig {
    /// The certificate of the node, and then those of intermediate authorities.
    pub cert: Option<PathBuf>,
    /// The private key of `cert`.
    pub key: Option<PathBuf>,
    /// The authorities of clients and nodes. Without them, only the admin server has TLS.
    pub ca: Option<PathBuf>,
    /// Lists of the certificates that the authorities have revoked.
    pub crl: Option<PathBuf>,
    /// How far requests and lanes use TLS.
    pub mode: Option<TlsMode>,
}

impl TlsConfig {
    pub(super) fn is_off(&self) -> bool {
        *self == Self::default()
    }
}

impl Config {
    /// Whether the node knows more identities than the cluster secret, or has a certificate.
    pub(crate) fn has_logins(&self) -> bool {
        self.access_file.is_some() || self.tls.cert.is_some()
    }

    /// The users that a port at this address serves; `None` if it does not ask who connects.
    pub(crate) fn local_users(&self, bound: std::net::SocketAddr) -> Option<zepto_rpc::LocalUsers> {
        let asks = self.secret_file.is_none() && bound.ip().is_loopback();
        asks.then(|| zepto_rpc::LocalUsers::and(&self.allow_users))
    }

    pub(crate) fn tls_files(&self) -> Option<TlsFiles> {
        let TlsConfig { cert, key, ca, crl, mode } = self.tls.clone();
        let address = if self.advertise.is_empty() { &self.listen } else { &self.advertise };
        let address = Some(address.clone());
        let connects = mode >= Some(TlsMode::Connect);
        Some(TlsFiles { cert: cert?, key: key?, ca, crl, address, connects })
    }

    pub(super) fn check_access(&self) -> Result<(), ConfigError> {
        let Self { secret_file, access_file, audit_file, tls, .. } = self;
        let needs = [
            ("access_file", access_file.is_some(), secret_file, "--secret-file"),
            ("audit_file", audit_file.is_some(), access_file, "--access-file"),
            ("tls.cert", tls.cert.is_some(), secret_file, "--secret-file"),
            ("tls.cert", tls.cert.is_some(), &tls.key, "--tls-key"),
            ("tls.key", tls.key.is_some(), &tls.cert, "--tls-cert"),
            ("tls.ca", tls.ca.is_some(), &tls.cert, "--tls-cert"),
            ("tls.ca", tls.ca.is_some(), access_file, "--access-file"),
            ("tls.crl", tls.crl.is_some(), &tls.ca, "--tls-ca"),
            ("tls.mode", tls.mode.is_some(), &tls.ca, "--tls-ca"),
        ];
        needs.into_iter().try_for_each(|(key, is_given, other, flag)| {
            value(key, !is_given || other.is_some(), || format!("it needs {flag}, too"))
        })
    }
}
