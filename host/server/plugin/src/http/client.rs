//! Makes one request, without redirects, and queues its answer for the plugin.

use super::body::Body;
use super::connection::{Server, collect};
use super::error::{HttpError, denied, failure, io};
use super::pool::Pool;
use super::prepare::Prepared;
use super::roles::Roles;
use super::sign::{Signed, sign};
use crate::grant::Identity;
use base64::prelude::{BASE64_STANDARD, Engine};
use http_body_util::BodyExt;
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONTENT_LENGTH, HOST};
use hyper::http::{HeaderMap, Method};
use std::io::ErrorKind;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use zepto_abi::plugin::{HTTP_FIRST, HTTP_LAST, PluginStatus};
use zepto_core::limits::PLUGIN_HTTP_PART_BYTES_MAX;

const CONTENT_MD5: &str = "content-md5";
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

/// What the requests of one instance share. Its connections end with it.
#[derive(Default)]
pub struct Client {
    pool: Pool,
    roles: Roles,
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
pub async fn perform(
    client: &Client,
    request: &Prepared,
    token: u64,
    queue: &mpsc::Sender<(u64, Part)>,
) {
    let parts = PartSender { token, queue };
    // The status code of the parts that are already queued: the last part repeats it.
    let mut code = 0;
    let whole = timeout(request.timeout, exchange(client, request, &mut code, &parts)).await;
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
    let headers = Vec::new();
    let body = error.text.into_bytes();
    // The receiver may be gone.
    let _gone = parts.send(Part { code, flags, headers, body, status: error.status }).await;
}

async fn exchange(
    client: &Client,
    request: &Prepared,
    code: &mut u16,
    parts: &PartSender<'_>,
) -> Result<(), HttpError> {
    let server = Server { origin: request.target.origin.clone(), ca: request.ca.clone() };
    // Build the message before connecting, since hashing a file takes time, and servers close idle
    // connections.
    let message = message(client, request, &server).await?;
    let session_token = message.headers().get("x-amz-security-token").cloned();
    let (answer, connection) = client.pool.send(&server, message).await?;
    let head = answer.headers().iter().map(|(name, value)| {
        (name.as_str().to_owned(), String::from_utf8_lossy(value.as_bytes()).into_owned())
    });
    let head: Vec<(String, String)> = head.collect();
    let room = room(request.message_max, &head)?;
    let status = answer.status().as_u16();
    if request.is_stream {
        *code = status;
        stream_body(answer.into_body(), status, head, room, parts).await
    } else {
        let (body, truncated) = collect(answer.into_body(), request.body_max.min(room)).await?;
        if let Some(token) = session_token.filter(|_| (400..500).contains(&status)) {
            client.roles.hear_refusal(token.as_bytes(), &body).await;
        }
        // Keep only signed connections, since uploads make many requests. Other servers may take
        // only one connection at a time.
        if request.signing.is_some() && truncated == 0 {
            client.pool.keep(server, connection);
        }
        let flags = HTTP_FIRST | HTTP_LAST | truncated;
        let part = Part { code: status, flags, headers: head, body, status: PluginStatus::Ok };
        let _gone = parts.send(part).await;
        Ok(())
    }
}

/// The request with its secrets, its body and its signature.
async fn message(
    client: &Client,
    request: &Prepared,
    server: &Server,
) -> Result<hyper::Request<Body>, HttpError> {
    let Prepared { method, target, .. } = request;
    let body = match &request.file {
        None => Body::Bytes(Bytes::copy_from_slice(&request.body)),
        Some(file) => Body::open(file).await.map_err(|error| match error.kind() {
            ErrorKind::NotFound => failure(PluginStatus::NotFound, error),
            ErrorKind::InvalidData => failure(PluginStatus::Invalid, error),
            _ => io(error),
        })?,
    };
    let own = request.headers.clone();
    let mut headers = HeaderMap::new();
    headers.insert(HOST, target.origin.authority().try_into().map_err(io)?);
    headers.extend(spawn_blocking(move || own.fill()).await.map_err(io)?.map_err(io)?);
    if let Some(grant) = &request.signing {
        let (sha256, md5) = body.hashes().await.map_err(io)?;
        if grant.service == "s3" && request.file.is_some() && !headers.contains_key(CONTENT_MD5) {
            headers.insert(CONTENT_MD5, BASE64_STANDARD.encode(md5).try_into().map_err(io)?);
        }
        let owned = grant.clone();
        let key = match spawn_blocking(move || owned.read()).await.map_err(io)?.map_err(denied)? {
            Identity::Key(key) => key,
            Identity::Token(role, token) => client.roles.key(role, &token, server).await?,
        };
        let signed = Signed { method, target, body: sha256, time: jiff::Timestamp::now() };
        sign(&mut headers, &signed, grant, &key).map_err(denied)?;
    }
    if body.len() > 0 || [Method::PUT, Method::POST].contains(method) {
        headers.insert(CONTENT_LENGTH, body.len().into());
    }
    let message = hyper::Request::builder().method(method).uri(&target.path_and_query);
    let mut message = message.body(body).map_err(io)?;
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
    code: u16,
    headers: Vec<(String, String)>,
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
