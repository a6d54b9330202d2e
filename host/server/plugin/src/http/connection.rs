//! One connection: to a checked address, without a proxy, with TLS by rustls.

use super::body::{Body, Stream};
use super::error::{HttpError, failure, io};
use crate::error::with_cause;
use crate::grant::Origin;
use core::time::Duration;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use zepto_abi::plugin::{HTTP_TRUNCATED, PluginStatus};
use zepto_core::limits::{PLUGIN_HTTP_CONNECT_MS, PLUGIN_HTTP_HEADERS_MAX};

const CONNECT_WITHIN: Duration = Duration::from_millis(PLUGIN_HTTP_CONNECT_MS);
/// Size limit of the headers of an answer.
const HEAD_BYTES_MAX: usize = 64 << 10;

/// A server, and how it is recognised.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Server {
    pub origin: Origin,
    /// Its certificates; `None` for those of the system.
    pub ca: Option<PathBuf>,
}

/// A connection. It closes when this is dropped.
pub(super) struct Connection {
    sender: http1::SendRequest<Stream>,
    _task: JoinSet<()>,
}

impl Connection {
    pub async fn open(Server { origin, ca }: &Server) -> Result<Self, HttpError> {
        let stream = connect(origin).await?;
        if !origin.is_tls {
            return Self::over(stream).await;
        }
        let name = ServerName::try_from(origin.host.clone()).map_err(io)?;
        let connecting = TlsConnector::from(tls(ca.as_deref()).await?).connect(name, stream);
        let within = timeout(CONNECT_WITHIN, connecting).await;
        let stream = within.map_err(|_| failure(PluginStatus::Timeout, "TLS"))?;
        Self::over(stream.map_err(|error| io(format!("TLS: {error}")))?).await
    }

    async fn over<S>(stream: S) -> Result<Self, HttpError>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let mut builder = http1::Builder::new();
        builder.max_buf_size(HEAD_BYTES_MAX).max_headers(PLUGIN_HTTP_HEADERS_MAX);
        let (sender, connection) = builder.handshake(TokioIo::new(stream)).await.map_err(io)?;
        let mut task = JoinSet::new();
        task.spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%error, "the connection of a plugin's request failed");
            }
        });
        Ok(Self { sender, _task: task })
    }

    /// Whether it takes another request. A server that answered early may not read any more.
    pub async fn is_usable(&mut self) -> bool {
        matches!(timeout(CONNECT_WITHIN, self.sender.ready()).await, Ok(Ok(())))
    }

    /// Sends a request, and waits for the head of the answer.
    pub async fn send(&mut self, message: Request<Body>) -> Result<Response<Incoming>, HttpError> {
        let sent = self.sender.send_request(message.map(Body::into_stream)).await;
        sent.map_err(|error| io(with_cause(&error)))
    }
}

/// Reads a body of at most `most` bytes. The flags say whether it was cut.
pub(super) async fn collect(mut body: Incoming, most: usize) -> Result<(Vec<u8>, u32), HttpError> {
    let mut bytes = Vec::new();
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame.map_err(io)?.into_data() else { continue };
        let room = most - bytes.len();
        bytes.extend_from_slice(data.get(..room).unwrap_or(&data));
        if data.len() > room {
            return Ok((bytes, HTTP_TRUNCATED));
        }
    }
    Ok((bytes, 0))
}

/// Connects to the first address of the host that is allowed and accepts the connection.
async fn connect(origin: &Origin) -> Result<TcpStream, HttpError> {
    let looking = timeout(CONNECT_WITHIN, lookup_host((origin.host.as_str(), origin.port))).await;
    let found = looking.map_err(|_| failure(PluginStatus::Timeout, "name lookup"))?.map_err(io)?;
    let (reachable, forbidden): (Vec<SocketAddr>, Vec<SocketAddr>) =
        found.partition(|address| origin.may_reach(address.ip()));
    let mut last = match forbidden.first() {
        Some(address) => {
            let text =
                format!("{} resolves to {}, which is not allowed", origin.host, address.ip());
            failure(PluginStatus::Denied, text)
        }
        None => io(format!("{} resolves to no address", origin.host)),
    };
    for address in reachable {
        match timeout(CONNECT_WITHIN, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => {
                stream.set_nodelay(true).map_err(io)?;
                return Ok(stream);
            }
            Ok(Err(error)) => last = io(format!("{address}: {error}")),
            Err(_) => last = failure(PluginStatus::Timeout, format!("connecting to {address}")),
        }
    }
    Err(last)
}

/// The TLS configuration. Each connection reads the certificates, since they may be rotated.
async fn tls(ca: Option<&Path>) -> Result<Arc<ClientConfig>, HttpError> {
    let ca = ca.map(Path::to_owned);
    let read = tokio::task::spawn_blocking(move || match ca {
        Some(path) => {
            roots_of(&path).map_err(|error| io(format!("certificates {}: {error}", path.display())))
        }
        None => Ok(system_roots()),
    });
    let roots = read.await.map_err(io)??;
    #[expect(deprecated, reason = "ring has no post-quantum key exchange; see Cargo.toml")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = ClientConfig::builder_with_provider(provider);
    let builder = builder.with_safe_default_protocol_versions().map_err(io)?;
    let mut config = builder.with_root_certificates(roots).with_no_client_auth();
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

/// Why a file yields no trusted certificate.
#[derive(Debug, thiserror::Error)]
enum RootsError {
    #[error("the file has none")]
    Empty,
    #[error(transparent)]
    Pem(#[from] rustls::pki_types::pem::Error),
    #[error(transparent)]
    Certificate(#[from] rustls::Error),
}

fn roots_of(path: &Path) -> Result<RootCertStore, RootsError> {
    let mut roots = RootCertStore::empty();
    let mut last_error = RootsError::Empty;
    // One certificate that cannot be used does not spoil the others.
    for certificate in CertificateDer::pem_file_iter(path)? {
        let added = certificate.map_err(RootsError::Pem).and_then(|one| Ok(roots.add(one)?));
        if let Err(cause) = added {
            let error = cause.to_string();
            tracing::debug!(path = %path.display(), error, "ignored a certificate");
            last_error = cause;
        }
    }
    if roots.is_empty() { Err(last_error) } else { Ok(roots) }
}

fn system_roots() -> RootCertStore {
    let loaded = rustls_native_certs::load_native_certs();
    for error in &loaded.errors {
        tracing::warn!(%error, "cannot read the system's certificates");
    }
    let mut roots = RootCertStore::empty();
    let (_, ignored) = roots.add_parsable_certificates(loaded.certs);
    if ignored > 0 {
        tracing::debug!(ignored, "ignored unreadable certificates of the system");
    }
    roots
}
