//! The certificate of a process and the authorities that it trusts, for TLS 1.3 by `rustls`.
//!
//! Their files are read again while the process runs. If they are invalid, the earlier ones stay.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::ring::default_provider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, ClientConnection, Connection, RootCertStore, ServerConfig,
    ServerConnection,
};
use zepto_core::lock::Lock;
use zeroize::Zeroizing;

use super::SecureError;
use super::file::{SecretError, read_bytes};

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
    /// The address of a server. Its certificate must name the host if the server connects with it,
    /// too, or if the certificate that it replaces did.
    pub address: Option<String>,
    /// Whether the certificate must be one for a client.
    pub connects: bool,
}

/// The certificates that a peer has shown, its own one first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Chain(Arc<[Vec<u8>]>);

impl Chain {
    /// The chain of the peer of a connection, if it has shown one.
    pub fn of_peer(connection: &rustls::CommonState) -> Option<Self> {
        Some(Self(connection.peer_certificates()?.iter().map(|it| it.to_vec()).collect()))
    }
}

impl fmt::Debug for Chain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Chain({} certificates)", self.0.len())
    }
}

/// What the files had when they were last valid. Cheap to clone.
#[derive(Clone)]
pub struct Certificates {
    files: Arc<TlsFiles>,
    current: Arc<Mutex<Arc<Loaded>>>,
}

/// The contents of the [`TlsFiles`].
#[derive(PartialEq)]
struct Texts {
    cert: Zeroizing<Vec<u8>>,
    key: Zeroizing<Vec<u8>>,
    /// Empty without a file of authorities.
    ca: Zeroizing<Vec<u8>>,
}

struct Loaded {
    texts: Texts,
    https: Arc<ServerConfig>,
    /// The settings for mutual TLS; `None` if no authority is trusted.
    mutual: Option<Mutual>,
}

struct Mutual {
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
    verifier: Arc<dyn ClientCertVerifier>,
    names_host: bool,
}

impl Certificates {
    /// Reads the files. Blocks while it reads.
    ///
    /// # Errors
    /// A file is invalid, the key is that of another certificate, or the certificate has expired or
    /// is not from one of the authorities.
    pub fn open(files: TlsFiles) -> Result<Self, SecretError> {
        let current = Arc::new(Mutex::new(Arc::new(files.load(files.read()?, files.connects)?)));
        Ok(Self { files: Arc::new(files), current })
    }

    /// Reads the files again; returns whether they have changed. Blocks while it reads.
    ///
    /// # Errors
    /// As for [`Self::open`]. Nothing has changed.
    pub fn reload(&self) -> Result<bool, SecretError> {
        let texts = self.files.read()?;
        let has_changed = texts != self.current().texts;
        if has_changed {
            let needs_host = self.current().mutual().is_ok_and(|it| it.names_host);
            *self.current.locked() = Arc::new(self.files.load(texts, needs_host)?);
        }
        Ok(has_changed)
    }

    /// The settings of a server whose clients need no certificate.
    pub fn for_https(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.current().https)
    }

    /// The DNS names among the alternative names of a client's certificate.
    ///
    /// # Errors
    /// It has expired by now, or its authority is no longer trusted.
    pub fn names(&self, Chain(chain): &Chain) -> Result<Vec<String>, SecureError> {
        let chain = Vec::from_iter(chain.iter().map(|it| CertificateDer::from(&it[..])));
        let (own, others) = chain.split_first().ok_or(rustls::Error::NoCertificatesPresented)?;
        self.current().mutual()?.verifier.verify_client_cert(own, others, UnixTime::now())?;
        let own = webpki::EndEntityCert::try_from(own);
        Ok(own.iter().flat_map(|it| it.valid_dns_names()).map(str::to_owned).collect())
    }

    /// The connecting side of a session. The peer's certificate must name the host of its address.
    pub(crate) fn connect(&self, address: &str) -> Result<Connection, SecureError> {
        let name = host_of(address)?;
        Ok(ClientConnection::new(Arc::clone(&self.current().mutual()?.client), name)?.into())
    }

    /// The accepting side.
    pub(crate) fn accept(&self) -> Result<Connection, SecureError> {
        Ok(ServerConnection::new(Arc::clone(&self.current().mutual()?.server))?.into())
    }

    fn current(&self) -> Arc<Loaded> {
        Arc::clone(&self.current.locked())
    }
}

impl Loaded {
    fn mutual(&self) -> Result<&Mutual, SecureError> {
        self.mutual.as_ref().ok_or_else(|| SecureError::Tls("no authority is trusted".into()))
    }
}

impl TlsFiles {
    fn read(&self) -> Result<Texts, SecretError> {
        let read = |path: &Path| match read_bytes(path) {
            Ok((bytes, _)) => Ok(bytes),
            Err(SecretError::Unreadable { source, .. }) => Err(invalid(path, source)),
            Err(_) => Err(invalid(path, "it is too large, or not a regular file")),
        };
        let ca = self.ca.as_deref().map(read).transpose()?;
        Ok(Texts { cert: read(&self.cert)?, key: read(&self.key)?, ca: ca.unwrap_or_default() })
    }

    fn load(&self, texts: Texts, needs_host: bool) -> Result<Loaded, SecretError> {
        let chain = certificates(&self.cert, &texts.cert)?;
        let key = PrivateKeyDer::from_pem_slice(&texts.key)
            .map_err(|_| invalid(&self.key, "it has no private key in PEM without a password"))?;
        let mut roots = RootCertStore::empty();
        if let Some(path) = &self.ca {
            for one in certificates(path, &texts.ca)?.into_iter().filter(|it| *it != chain[0]) {
                roots.add(one).map_err(|error| invalid(path, error))?;
            }
            if roots.is_empty() {
                return Err(invalid(path, "it lacks the certificate of an authority"));
            }
        }
        configure(self, needs_host, texts, chain, key, Arc::new(roots)).map_err(|error| match error
        {
            rustls::Error::InconsistentKeys(_) => {
                invalid(&self.key, "the private key is not that of the first certificate")
            }
            rustls::Error::InvalidCertificate(why) => invalid(&self.cert, in_words(&why)),
            rustls::Error::General(why) if why.contains("private key") => {
                invalid(&self.key, "the private key must be RSA, P-256, P-384 or Ed25519")
            }
            error => invalid(&self.cert, error),
        })
    }
}

fn configure(
    files: &TlsFiles,
    needs_host: bool,
    texts: Texts,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    roots: Arc<RootCertStore>,
) -> Result<Loaded, rustls::Error> {
    let provider = Arc::new(default_provider());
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
            _ => Ok(Loaded { texts, https, mutual: None }),
        };
    }
    let clients =
        WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider));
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
    Ok(Loaded { texts, https: server(optional?)?, mutual: Some(mutual) })
}

fn host_of(address: &str) -> Result<ServerName<'static>, rustls::Error> {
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

fn invalid(path: &Path, why: impl ToString) -> SecretError {
    SecretError::Tls { path: path.into(), text: why.to_string() }
}

fn in_words(why: &CertificateError) -> String {
    match why {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "the certificate is not from a trusted authority".into()
        }
        CertificateError::ExpiredContext { .. } => "the certificate has expired".into(),
        CertificateError::NotValidYetContext { .. } => "the certificate is not valid yet".into(),
        CertificateError::Other(why) => {
            format!("the certificate must be X.509 version 3, and not that of an authority ({why})")
        }
        why => why.to_string(),
    }
}

impl From<rustls::Error> for SecureError {
    fn from(error: rustls::Error) -> Self {
        match error {
            rustls::Error::DecryptError => Self::Record,
            rustls::Error::InvalidCertificate(why) => {
                Self::Tls(format!("the peer is not accepted: {}", in_words(&why)))
            }
            rustls::Error::AlertReceived(alert) => Self::Tls(format!(
                "the peer has ended it with {alert:?}; check the certificate of this side"
            )),
            error => Self::Tls(error.to_string()),
        }
    }
}
