//! The certificate of a process and the authorities that it trusts, for TLS 1.3 by `rustls`.
//!
//! Their files are read again while the process runs. If they are invalid, the earlier ones stay.
//! Revocation lists are read apart from the other files, so that no fault of those delays them.

mod load;
mod words;
mod x509;

pub use load::TlsFiles;
pub use x509::Facts;

use std::fmt;
use std::sync::{Arc, Mutex};

use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::{CertificateError, ClientConnection, Connection, ServerConfig, ServerConnection};
use zepto_core::lock::Lock;

use super::SecureError;
use super::file::SecretError;
use load::{Loaded, Mutual, host_of, invalid, read_lists};
use x509::Revoked;

/// The certificates that a peer has shown, its own one first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Chain(Arc<[Vec<u8>]>);

impl Chain {
    /// The chain of the peer of a connection, if it has shown one.
    pub fn of_peer(connection: &rustls::CommonState) -> Option<Self> {
        Some(Self(connection.peer_certificates()?.iter().map(|it| it.to_vec()).collect()))
    }

    /// The fields of the peer's own certificate.
    pub fn facts(&self) -> Option<Facts> {
        Facts::of(self.0.first()?)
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
    lists: Arc<Mutex<Arc<Lists>>>,
}

/// The revocation lists.
#[derive(Default)]
struct Lists {
    bytes: Option<Vec<u8>>,
    revoked: Revoked,
}

impl Certificates {
    /// Reads the files. Blocks while it reads.
    ///
    /// # Errors
    /// A file is invalid, the key is that of another certificate, or the certificate has expired,
    /// is revoked, or is not from one of the authorities.
    pub fn open(files: TlsFiles) -> Result<Self, SecretError> {
        let current = Arc::new(Mutex::new(Arc::new(files.load(files.read()?, files.connects)?)));
        let certificates = Self { files: Arc::new(files), current, lists: Arc::default() };
        certificates.reload_lists()?;
        certificates.check_own().map(|()| certificates)
    }

    /// Reads the certificate, its key and the authorities again; returns whether they have changed.
    /// Blocks while it reads.
    ///
    /// # Errors
    /// As for [`Self::open`]. Nothing has changed.
    pub fn reload(&self) -> Result<bool, SecretError> {
        let texts = self.files.read()?;
        let has_changed = texts != self.current().texts;
        if has_changed {
            let needs_host = self.current().mutual().is_ok_and(|it| it.names_host);
            let loaded = self.files.load(texts, needs_host)?;
            self.check(&loaded)?;
            *self.current.locked() = Arc::new(loaded);
        }
        Ok(has_changed)
    }

    /// Reads the revocation lists again. If they have changed, returns how many certificates they
    /// revoke. Blocks while it reads.
    ///
    /// # Errors
    /// The file has no list, or a damaged one. Nothing has changed.
    pub fn reload_lists(&self) -> Result<Option<usize>, SecretError> {
        let Some(path) = &self.files.crl else { return Ok(None) };
        let bytes = read_lists(path)?;
        if self.lists().bytes.as_ref() == Some(&bytes) {
            return Ok(None);
        }
        let revoked = Revoked::parse(&bytes)
            .ok_or_else(|| invalid(path, "it has no revocation list, or a damaged one"))?;
        let count = revoked.len();
        *self.lists.locked() = Arc::new(Lists { bytes: Some(bytes), revoked });
        Ok(Some(count))
    }

    /// Checks that peers can still accept the own certificate.
    ///
    /// # Errors
    /// It has expired or was revoked since it was read.
    pub fn check_own(&self) -> Result<(), SecretError> {
        self.check(&self.current())
    }

    fn check(&self, loaded: &Loaded) -> Result<(), SecretError> {
        let now_s = UnixTime::now().as_secs().cast_signed();
        // Only the own certificate counts: a file may have an expired authority beside its renewal.
        let why = match loaded.path.first() {
            Some(own) if own.ends_s < now_s => CertificateError::Expired,
            _ if loaded.path.iter().any(|it| self.lists().revoked.has(it)) => {
                CertificateError::Revoked
            }
            _ => return Ok(()),
        };
        Err(invalid(
            &self.files.cert,
            words::of_certificate("the certificate", &why) + "; replace it",
        ))
    }

    /// The own certificate.
    pub fn own(&self) -> Facts {
        self.current().path.first().cloned().unwrap_or_default()
    }

    /// The one that ends first of the own certificate and its authorities. Of an authority that was
    /// renewed, the newest certificate counts.
    pub fn first_to_end(&self) -> Facts {
        let loaded = self.current();
        let all = || loaded.path.iter().chain(&loaded.roots);
        let authorities = all().skip(1).filter(|one| {
            !all().skip(1).any(|other| other.subject == one.subject && other.ends_s > one.ends_s)
        });
        all().take(1).chain(authorities).min_by_key(|it| it.ends_s).cloned().unwrap_or_default()
    }

    /// Whether peers use these certificates for requests and lanes, and not only for HTTPS.
    pub fn are_mutual(&self) -> bool {
        self.files.ca.is_some()
    }

    /// The settings of a server whose clients need no certificate.
    pub fn for_https(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.current().https)
    }

    /// The alternative names of a client's certificate: first its DNS names, and then its e-mail
    /// addresses, user principal names and URIs.
    ///
    /// # Errors
    /// It has expired by now or is revoked, or its authority is no longer trusted.
    pub fn names(&self, chain: &Chain) -> Result<Vec<String>, SecureError> {
        let all = Vec::from_iter(chain.0.iter().map(|it| CertificateDer::from(&it[..])));
        let (own, others) = all.split_first().ok_or(rustls::Error::NoCertificatesPresented)?;
        let verified =
            self.current().mutual()?.verifier.verify_client_cert(own, others, UnixTime::now());
        verified.and_then(|_| self.check_not_revoked(chain)).map_err(words::of_client)?;
        let own = webpki::EndEntityCert::try_from(own);
        let dns = own.iter().flat_map(|it| it.valid_dns_names()).map(str::to_owned);
        Ok(dns.chain(chain.facts().unwrap_or_default().other_names).collect())
    }

    /// Checks the certificates of a peer against the revocation lists.
    pub(crate) fn check_not_revoked(&self, Chain(chain): &Chain) -> Result<(), rustls::Error> {
        if self.files.crl.is_none() {
            return Ok(());
        }
        let lists = self.lists();
        for der in chain.iter() {
            let why = match Facts::of(der) {
                None => CertificateError::BadEncoding,
                Some(facts) if lists.revoked.has(&facts) => CertificateError::Revoked,
                Some(_) => continue,
            };
            return Err(why.into());
        }
        Ok(())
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

    fn lists(&self) -> Arc<Lists> {
        Arc::clone(&self.lists.locked())
    }
}

impl Loaded {
    fn mutual(&self) -> Result<&Mutual, SecureError> {
        self.mutual.as_ref().ok_or_else(|| SecureError::Tls("no authority is trusted".into()))
    }
}
