//! Turns the files of TLS into the settings of `rustls`.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{CertificateError, ClientConfig, RootCertStore, ServerConfig};
use zepto_core::limits::CRL_FILE_BYTES_MAX;
use zeroize::Zeroizing;

use super::words;
use super::x509::{self, Facts};
use crate::secure::file::{SecretError, read_bytes};

/// Most authorities that a server names to its clients. A browser offers certificates by them, but
/// a handshake has room for only some hundreds.
const NAMED_AUTHORITIES_MAX: usize = 64;

/// The PEM files.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    /// The own certificate, and then those of intermediate authorities.
    pub cert: PathBuf,
    /// Its private key.
    pub key: PathBuf,
    /// The authorities that sign the certificates of peers. If the file also has this process's
    /// certificate, that is ignored.
    pub ca: Option<PathBuf>,
    /// Lists of revoked certificates, in PEM or DER.
    pub crl: Option<PathBuf>,
    /// The address of a server. Its certificate must name the host if the server connects with it,
    /// too, or if the certificate that it replaces did.
    pub address: Option<String>,
    /// Whether the certificate must be one for a client.
    pub connects: bool,
}

/// The contents of the certificate, its key and the authorities.
#[derive(PartialEq)]
pub(super) struct Texts {
    cert: Zeroizing<Vec<u8>>,
    key: Zeroizing<Vec<u8>>,
    /// Empty without a file of authorities.
    ca: Zeroizing<Vec<u8>>,
}

pub(super) struct Loaded {
    pub texts: Texts,
    /// The own certificate, and the authorities that are shown with it.
    pub path: Vec<Facts>,
    /// The trusted authorities above these.
    pub roots: Vec<Facts>,
    pub https: Arc<ServerConfig>,
    /// The settings for mutual TLS; `None` if no authority is trusted.
    pub mutual: Option<Mutual>,
}

pub(super) struct Mutual {
    pub client: Arc<ClientConfig>,
    pub server: Arc<ServerConfig>,
    pub verifier: Arc<dyn ClientCertVerifier>,
    pub names_host: bool,
}

/// Reads the bytes of revocation lists.
pub(super) fn read_lists(path: &Path) -> Result<Vec<u8>, SecretError> {
    let file = std::fs::metadata(path).map_err(|error| invalid(path, error))?;
    if !file.is_file() || file.len() > CRL_FILE_BYTES_MAX {
        let why = format!("it is not a regular file of up to {CRL_FILE_BYTES_MAX} bytes");
        return Err(invalid(path, why));
    }
    std::fs::read(path).map_err(|error| invalid(path, error))
}

impl TlsFiles {
    pub(super) fn read(&self) -> Result<Texts, SecretError> {
        let read = |path: &Path| match read_bytes(path) {
            Ok((bytes, _)) => Ok(bytes),
            Err(SecretError::Unreadable { source, .. }) => Err(invalid(path, source)),
            Err(_) => Err(invalid(path, "it is too large, or not a regular file")),
        };
        let ca = self.ca.as_deref().map(read).transpose()?;
        Ok(Texts { cert: read(&self.cert)?, key: read(&self.key)?, ca: ca.unwrap_or_default() })
    }

    pub(super) fn load(&self, texts: Texts, needs_host: bool) -> Result<Loaded, SecretError> {
        let chain = x509::path(&certificates(&self.cert, &texts.cert)?);
        let key = PrivateKeyDer::from_pem_slice(&texts.key)
            .map_err(|_| invalid(&self.key, "it has no private key in PEM without a password"))?;
        let mut roots = RootCertStore::empty();
        let mut known = chain.clone();
        if let Some(path) = &self.ca {
            for one in certificates(path, &texts.ca)?.into_iter().filter(|it| *it != chain[0]) {
                known.push(one.clone());
                roots.add(one).map_err(|error| invalid(path, error))?;
            }
            if roots.is_empty() {
                return Err(invalid(path, "it lacks the certificate of an authority"));
            }
        }
        let facts =
            |all: &[CertificateDer<'_>]| all.iter().filter_map(|it| Facts::of(it)).collect();
        let path = facts(&chain);
        let above = facts(&x509::path(&known)[chain.len()..]);
        let configured = configure(self, needs_host, chain, key, Arc::new(roots));
        let loaded =
            configured.map(|(https, mutual)| Loaded { texts, path, roots: above, https, mutual });
        loaded.map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => {
                invalid(&self.key, "the private key is not that of the first certificate")
            }
            rustls::Error::InvalidCertificate(why) => {
                invalid(&self.cert, words::of_certificate("the certificate", &why))
            }
            rustls::Error::General(why) if why.contains("private key") => invalid(
                &self.key,
                "the private key must be P-256, P-384, Ed25519, or RSA of at least 2048 bits and \
                 not RSA-PSS",
            ),
            error => invalid(&self.cert, error),
        })
    }
}

/// The settings for HTTPS, and those for mutual TLS.
fn configure(
    files: &TlsFiles,
    needs_host: bool,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    roots: Arc<RootCertStore>,
) -> Result<(Arc<ServerConfig>, Option<Mutual>), rustls::Error> {
    #[expect(deprecated, reason = "ring has no post-quantum key exchange; see Cargo.toml")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let server = |verifier| {
        let mut config = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(verifier)
            .with_single_cert(chain.clone(), key.clone_key())?;
        // No session is resumed, so that each connection shows its certificate again.
        config.send_tls13_tickets = 0;
        Ok::<_, rustls::Error>(Arc::new(config))
    };
    let https = server(WebPkiClientVerifier::no_client_auth())?;
    let own = ParsedCertificate::try_from(&chain[0])?;
    let now = UnixTime::now();
    let algorithms = provider.signature_verification_algorithms.all;
    let as_server =
        verify_server_cert_signed_by_trust_anchor(&own, &roots, &chain[1..], now, algorithms);
    if roots.is_empty() {
        use CertificateError::{Expired, ExpiredContext, NotValidYet, NotValidYetContext};
        return match as_server {
            Err(rustls::Error::InvalidCertificate(
                why @ (Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. }),
            )) => Err(why.into()),
            _ => Ok((https, None)),
        };
    }
    let mut clients =
        WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider));
    if roots.len() > NAMED_AUTHORITIES_MAX {
        clients = clients.clear_root_hint_subjects();
    }
    let [verifier, optional] = [clients.clone(), clients.allow_unauthenticated()]
        .map(|it| it.build().map_err(|error| rustls::Error::General(error.to_string())));
    let verifier = verifier?;
    if files.connects {
        verifier.verify_client_cert(&chain[0], &chain[1..], now)?;
    }
    let mut names_host = false;
    if let Some(address) = &files.address {
        as_server?;
        match host_of(address).and_then(|host| verify_server_name(&own, &host)) {
            Err(error) if needs_host => return Err(error),
            named => names_host = named.is_ok(),
        }
    }
    let mut client = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&[&TLS13])?
        .with_root_certificates(roots)
        .with_client_auth_cert(chain.clone(), key.clone_key())?;
    client.resumption = Resumption::disabled();
    let mutual = Mutual {
        client: client.into(),
        server: server(Arc::clone(&verifier))?,
        verifier,
        names_host,
    };
    Ok((server(optional?)?, Some(mutual)))
}

pub(super) fn host_of(address: &str) -> Result<ServerName<'static>, rustls::Error> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    ServerName::try_from(host.trim_matches(['[', ']']).to_owned())
        .map_err(|_| rustls::Error::General(format!("no certificate can name the host {host:?}")))
}

/// The certificates of a file: at least one.
fn certificates(path: &Path, text: &[u8]) -> Result<Vec<CertificateDer<'static>>, SecretError> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text).collect();
    let all = all.ok().filter(|all| !all.is_empty());
    all.ok_or_else(|| invalid(path, "it has no certificate in PEM, or a damaged one"))
}

pub(super) fn invalid(path: &Path, why: impl ToString) -> SecretError {
    SecretError::Tls { path: path.into(), text: why.to_string() }
}
