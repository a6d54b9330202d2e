//! Makes one request over its own connection: to a checked address, without redirects and without
//! a proxy, with TLS by rustls.

use super::body::{Body, Stream};
use super::prepare::Prepared;
use super::sign::{Signed, sign};
use crate::error::with_cause;
use core::time::Duration;
use http_body_util::BodyExt;
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::header::{CONTENT_LENGTH, HOST};
use hyper::http::{HeaderMap, Method};
use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use zepto_abi::plugin::{HTTP_FIRST, HTTP_LAST, HTTP_TRUNCATED, PluginStatus};
use zepto_core::limits::{
    PLUGIN_HTTP_CONNECT_MS, PLUGIN_HTTP_HEADERS_MAX, PLUGIN_HTTP_PART_BYTES_MAX,
};

const CONNECT_WITHIN: Duration = Duration::from_millis(PLUGIN_HTTP_CONNECT_MS);
/// Size limit of the headers of an answer.
const HEAD_BYTES_MAX: usize = 64 << 10;
/// Upper bounds for the fixed part of a message, and for a header without its text.
const MESSAGE_BYTES: usize = 512;
const HEADER_BYTES: usize = 32;

/// An answer, or a part of it.
#[derive(Debug)]
pub struct Part {
    /// HTTP status code; 0 when there was no answer.
    pub code: u16,
    /// `HTTP_FIRST`, `HTTP_LAST`, `HTTP_TRUNCATED`.
    pub flags: u32,
    /// Only the first part has headers. Their names are in lower case.
    pub headers: Vec<(String, String)>,
    /// The body, or a part of it.
    pub body: Vec<u8>,
    /// Whether the request succeeded so far.
    pub status: PluginStatus,
}

/// An error that ends a request.
#[derive(Debug)]
struct HttpError {
    status: PluginStatus,
    text: String,
}

fn failure(status: PluginStatus, text: impl ToString) -> HttpError {
    HttpError { status, text: text.to_string() }
}

fn io(text: impl ToString) -> HttpError {
    failure(PluginStatus::Io, text)
}

/// Queues the parts of one answer. A full queue slows the server down.
struct PartSender<'a> {
    token: u64,
    queue: &'a mpsc::Sender<(u64, Part)>,
}

impl PartSender<'_> {
    /// Queues a part. Returns whether the receiver still exists.
    async fn send(&self, part: Part) -> bool {
        self.queue.send((self.token, part)).await.is_ok()
    }
}

/// Makes a request and queues the parts of the answer, each with the request's token. The last
/// part has the status of the whole request.
pub async fn perform(request: &Prepared, token: u64, queue: &mpsc::Sender<(u64, Part)>) {
    let parts = PartSender { token, queue };
    // The status code of the parts that are already queued: the last part repeats it.
    let mut code = 0;
    let whole = timeout(request.timeout, exchange(request, &mut code, &parts)).await;
    let error = match whole {
        Ok(Ok(())) => return,
        Ok(Err(error)) => error,
        Err(_) => failure(
            PluginStatus::Timeout,
            format!("no complete answer after {:?}", request.timeout),
        ),
    };
    tracing::debug!(?request, status = %error.status, error.text, "request failed");
    let flags = if code == 0 { HTTP_FIRST | HTTP_LAST } else { HTTP_LAST };
    let (headers, body) = (Vec::new(), error.text.into_bytes());
    // The receiver may be gone.
    let _gone = parts.send(Part { code, flags, headers, body, status: error.status }).await;
}

async fn exchange(
    request: &Prepared,
    code: &mut u16,
    parts: &PartSender<'_>,
) -> Result<(), HttpError> {
    let origin = &request.target.origin;
    // First, since hashing a file takes time, and servers close idle connections.
    let message = message(request).await?;
    let stream = connect(request).await?;
    let (mut sender, _connection) = if origin.is_tls {
        let name = ServerName::try_from(origin.host.clone()).map_err(io)?;
        let tls = tls(request.ca.as_deref()).await?;
        let connecting = TlsConnector::from(tls).connect(name, stream);
        let within = timeout(CONNECT_WITHIN, connecting).await;
        let stream = within.map_err(|_| failure(PluginStatus::Timeout, "TLS"))?;
        handshake(stream.map_err(|error| io(format!("TLS: {error}")))?).await?
    } else {
        handshake(stream).await?
    };
    let answer = sender.send_request(message).await.map_err(|error| io(with_cause(&error)))?;
    let head = answer.headers().iter().map(|(name, value)| {
        (name.as_str().to_owned(), String::from_utf8_lossy(value.as_bytes()).into_owned())
    });
    let head: Vec<(String, String)> = head.collect();
    let room = room(request.message_max, &head)?;
    let status = answer.status().as_u16();
    if request.is_stream {
        *code = status;
        stream_body(answer.into_body(), (status, head), room, parts).await
    } else {
        let (body, truncated) = collect(answer.into_body(), request.body_max.min(room)).await?;
        let flags = HTTP_FIRST | HTTP_LAST | truncated;
        let part = Part { code: status, flags, headers: head, body, status: PluginStatus::Ok };
        let _gone = parts.send(part).await;
        Ok(())
    }
}

/// The request with its secrets, its body and its signature.
async fn message(request: &Prepared) -> Result<hyper::Request<Stream>, HttpError> {
    let Prepared { method, target, .. } = request;
    let body = match &request.file {
        None => Body::Bytes(Bytes::copy_from_slice(&request.body)),
        Some(file) => Body::open(file).await.map_err(|error| match error.kind() {
            ErrorKind::NotFound => failure(PluginStatus::NotFound, error),
            _ => io(error),
        })?,
    };
    let (own, signing) = (request.headers.clone(), request.signing.clone());
    let secrets = tokio::task::spawn_blocking(move || {
        Ok::<_, String>((own.fill()?, signing.map(|grant| grant.read()).transpose()?))
    });
    let (own, key) = secrets.await.map_err(io)?.map_err(io)?;
    let mut headers = HeaderMap::new();
    headers.insert(HOST, target.origin.authority().try_into().map_err(io)?);
    headers.extend(own);
    if let Some((grant, key)) = request.signing.as_ref().zip(key) {
        let body = body.hash().await.map_err(io)?;
        let signed = Signed { method, target, body, time: jiff::Timestamp::now() };
        sign(&mut headers, &signed, grant, &key).map_err(io)?;
    }
    if body.len() > 0 || [Method::PUT, Method::POST].contains(method) {
        headers.insert(CONTENT_LENGTH, body.len().into());
    }
    let message = hyper::Request::builder().method(method).uri(&target.path_and_query);
    let mut message = message.body(body.into_stream()).map_err(io)?;
    *message.headers_mut() = headers;
    Ok(message)
}

/// Bytes that a message has for the body, next to the headers.
fn room(message_max: usize, head: &[(String, String)]) -> Result<usize, HttpError> {
    let head = head.iter().map(|(name, value)| name.len() + value.len() + HEADER_BYTES);
    let taken = MESSAGE_BYTES + head.sum::<usize>();
    message_max.checked_sub(taken).ok_or_else(|| {
        failure(PluginStatus::TooBig, format!("headers of {taken} bytes, at most {message_max}"))
    })
}

/// Queues the parts of a body as they arrive.
async fn stream_body(
    mut body: Incoming,
    (code, headers): (u16, Vec<(String, String)>),
    room: usize,
    parts: &PartSender<'_>,
) -> Result<(), HttpError> {
    let part = |flags, headers, body| Part { code, flags, headers, body, status: PluginStatus::Ok };
    if !parts.send(part(HTTP_FIRST, headers, Vec::new())).await {
        return Ok(());
    }
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame.map_err(io)?.into_data() else { continue };
        for chunk in data.chunks(PLUGIN_HTTP_PART_BYTES_MAX.min(room).max(1)) {
            if !parts.send(part(0, Vec::new(), chunk.to_vec())).await {
                return Ok(());
            }
        }
    }
    let _gone = parts.send(part(HTTP_LAST, Vec::new(), Vec::new())).await;
    Ok(())
}

/// Reads a body of at most `most` bytes. The flags say whether it was cut.
async fn collect(mut body: Incoming, most: usize) -> Result<(Vec<u8>, u32), HttpError> {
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

/// Closes the connection when the request ends.
struct Connection(AbortHandle);

impl Drop for Connection {
    fn drop(&mut self) {
        self.0.abort();
    }
}

async fn handshake<S>(stream: S) -> Result<(http1::SendRequest<Stream>, Connection), HttpError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let mut builder = http1::Builder::new();
    builder.max_buf_size(HEAD_BYTES_MAX).max_headers(PLUGIN_HTTP_HEADERS_MAX);
    let (sender, connection) = builder.handshake(TokioIo::new(stream)).await.map_err(io)?;
    let task = tokio::spawn(async move {
        if let Err(error) = connection.await {
            tracing::debug!(%error, "the connection of a plugin's request failed");
        }
    });
    Ok((sender, Connection(task.abort_handle())))
}

/// Connects to the first address of the host that is allowed and accepts the connection.
async fn connect(request: &Prepared) -> Result<TcpStream, HttpError> {
    let origin = &request.target.origin;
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

/// The TLS configuration. The certificates are read for each request, since they may be rotated.
async fn tls(ca: Option<&Path>) -> Result<Arc<ClientConfig>, HttpError> {
    let ca = ca.map(Path::to_owned);
    let read = tokio::task::spawn_blocking(move || match ca {
        Some(path) => roots_of(&path),
        None => Ok(system_roots()),
    });
    let roots = read.await.map_err(io)?.map_err(io)?;
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = ClientConfig::builder_with_provider(provider);
    let builder = builder.with_safe_default_protocol_versions().map_err(io)?;
    let mut config = builder.with_root_certificates(roots).with_no_client_auth();
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

fn roots_of(path: &Path) -> Result<RootCertStore, String> {
    let failed = |text: String| format!("certificates {}: {text}", path.display());
    let (mut roots, mut last) = (RootCertStore::empty(), "the file has none".to_owned());
    // One certificate that cannot be used does not spoil the others.
    for certificate in
        CertificateDer::pem_file_iter(path).map_err(|error| failed(error.to_string()))?
    {
        let added = certificate.map_err(|error| error.to_string());
        let added = added.and_then(|one| roots.add(one).map_err(|error| error.to_string()));
        if let Err(error) = added {
            tracing::debug!(path = %path.display(), error, "ignored a certificate");
            last = error;
        }
    }
    if roots.is_empty() { Err(failed(last)) } else { Ok(roots) }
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
