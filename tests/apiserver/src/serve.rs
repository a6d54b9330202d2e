//! The HTTP side: checks the token, the path and the query, and answers lists and watches.

use crate::body::{Answer, Piece};
use crate::objects::{NAMESPACE, SERVICE, status};
use crate::store::{Change, Mood, Resource, Store, forbidden};
use core::convert::Infallible;
use core::time::Duration;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use percent_encoding::percent_decode_str;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use tokio::net::TcpListener;
use tokio::sync::{broadcast, mpsc, watch};
use tokio_rustls::TlsAcceptor;

/// A request and the status code of its answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    pub is_watch: bool,
    pub resource: Option<Resource>,
    /// The version after which a watch begins.
    pub version: String,
    /// The `continue` parameter of a page.
    pub more: String,
    pub limit: usize,
    /// 0 for a request without an answer.
    pub code: u16,
}

/// An order to all running watches.
#[derive(Clone)]
pub enum Order {
    Send(Arc<Change>),
    /// Send half of the line and break the connection.
    SendHalf(Arc<Change>),
    SendText(String),
    /// The lines for watches of slices and of Endpoints.
    Bookmark([String; 2]),
    /// End the stream, as after `timeoutSeconds`.
    End,
}

/// The state that all connections share.
pub struct Shared {
    pub store: Mutex<Store>,
    pub orders: broadcast::Sender<Order>,
    pub seen: watch::Sender<Vec<Seen>>,
    /// The number of failed handshakes.
    pub distrusted: watch::Sender<u32>,
}

pub async fn accept(listener: TcpListener, acceptor: TlsAcceptor, shared: Arc<Shared>) {
    loop {
        let (stream, _) = listener.accept().await.unwrap();
        let acceptor = acceptor.clone();
        let shared = Arc::clone(&shared);
        tokio::spawn(async move {
            let Ok(stream) = acceptor.accept(stream).await else {
                shared.distrusted.send_modify(|count| *count += 1);
                return;
            };
            let service = service_fn(|request| answer(request, Arc::clone(&shared)));
            let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
            // The connection may break, by order of a test or by the client.
            drop(connection.await);
        });
    }
}

type Query = BTreeMap<String, String>;
/// Status, content type, body.
type Answered = (u16, &'static str, Answer);

const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";

async fn answer(
    request: Request<Incoming>,
    shared: Arc<Shared>,
) -> Result<Response<Answer>, Infallible> {
    let query = query(request.uri().query().unwrap_or_default());
    let value = |key: &str| query.get(key).cloned().unwrap_or_default();
    let mut seen = Seen {
        is_watch: value("watch") == "1",
        resource: resource(request.uri().path()),
        version: value("resourceVersion"),
        more: value("continue"),
        limit: value("limit").parse().unwrap_or(usize::MAX),
        code: 0,
    };
    let mood = {
        let store = shared.store.lock().unwrap();
        if seen.is_watch { store.watches } else { store.lists }
    };
    match mood {
        Mood::Slow(pause) => tokio::time::sleep(pause).await,
        Mood::Hangs => {
            shared.seen.send_modify(|all| all.push(seen.clone()));
            core::future::pending::<()>().await;
        }
        _ => {}
    }
    let bearer = request.headers().get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let (code, kind, body) = judge(&seen, mood, bearer, &query, &shared);
    seen.code = code;
    shared.seen.send_modify(|all| all.push(seen));
    let response = Response::builder().status(code).header(CONTENT_TYPE, kind);
    let response = response.header("audit-id", "1c5b4a9e-8d3f-4a9e-b1d2-5f0e7c3a9b10");
    Ok(response.header("cache-control", "no-cache, private").body(body).unwrap())
}

/// The decoded parameters of a URL.
fn query(text: &str) -> Query {
    let decode = |text| percent_decode_str(text).decode_utf8().unwrap().into_owned();
    let pairs = text.split('&').filter_map(|pair| pair.split_once('='));
    pairs.map(|(key, value)| (decode(key), decode(value))).collect()
}

fn resource(path: &str) -> Option<Resource> {
    let slices = format!("/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices");
    let endpoints = format!("/api/v1/namespaces/{NAMESPACE}/endpoints");
    match path {
        _ if path == slices => Some(Resource::EndpointSlices),
        _ if path == endpoints => Some(Resource::Endpoints),
        _ => None,
    }
}

fn failure(status: &Value) -> Answered {
    let code = status["code"].as_u64().unwrap() as u16;
    (code, JSON, Answer::of(status.to_string()))
}

fn judge(
    seen: &Seen,
    mood: Mood,
    bearer: Option<&str>,
    query: &Query,
    shared: &Shared,
) -> Answered {
    let mut store = shared.store.lock().unwrap();
    if bearer != Some(&format!("Bearer {}", store.token)) {
        return failure(&status(401, "Unauthorized", "Unauthorized"));
    }
    let is_known = |resource: &Resource| store.has_slices || *resource == Resource::Endpoints;
    let Some(resource) = seen.resource.filter(is_known) else {
        return (404, TEXT, Answer::of("404 page not found\n"));
    };
    let verb = if seen.is_watch { "watch" } else { "list" };
    let (selector, selected) = match resource {
        Resource::EndpointSlices => ("labelSelector", "kubernetes.io/service-name"),
        Resource::Endpoints => ("fieldSelector", "metadata.name"),
    };
    if query.get(selector) != Some(&format!("{selected}={SERVICE}")) {
        return failure(&status(400, "BadRequest", "the fake server knows only one selector"));
    }
    match mood {
        Mood::Forbidden => return failure(&forbidden(verb, resource)),
        Mood::Garbage => return (200, JSON, Answer::of("<html>\n{\"kind\":\n")),
        Mood::Fails => {
            return failure(&status(500, "InternalError", "etcdserver: request timed out"));
        }
        Mood::Expires if !seen.more.is_empty() => store.compact(),
        _ => {}
    }
    if !seen.is_watch {
        return match store.page(resource, seen.limit, &seen.more) {
            Ok(page) => (200, JSON, Answer::of(page.to_string())),
            Err(status) => failure(&status),
        };
    }
    let begin = store.since(seen.version.parse().unwrap_or(0));
    let (pieces, parts) = mpsc::channel(64);
    let watching = Watching {
        resource,
        has_bookmarks: query.get("allowWatchBookmarks").is_some_and(|value| value == "true"),
        // Under the lock of the store, so that each change is sent exactly once.
        orders: shared.orders.subscribe(),
        pieces,
    };
    let seconds = query.get("timeoutSeconds").and_then(|text| text.parse().ok()).unwrap_or(1800);
    tokio::spawn(async move {
        let most = Duration::from_secs(seconds);
        // The stream ends with the watch.
        drop(tokio::time::timeout(most, watching.run(begin)).await);
    });
    (200, JSON, Answer::Parts(parts))
}

/// A running watch.
struct Watching {
    resource: Resource,
    has_bookmarks: bool,
    orders: broadcast::Receiver<Order>,
    pieces: mpsc::Sender<Piece>,
}

impl Watching {
    /// Sends changes until an order ends the watch or the client disconnects.
    async fn run(mut self, begin: Result<Vec<Arc<Change>>, String>) -> Option<()> {
        match begin {
            Ok(changes) => {
                for change in changes {
                    self.send(&change).await?;
                }
            }
            Err(line) => return self.send_text(&line).await,
        }
        loop {
            match self.orders.recv().await.ok()? {
                Order::Send(change) => self.send(&change).await?,
                Order::SendHalf(change) => {
                    let line = change.line(self.resource)?;
                    self.send_text(&line[..line.len() / 2]).await?;
                    let broken = io::Error::from(io::ErrorKind::ConnectionReset);
                    return self.pieces.send(Err(broken)).await.ok();
                }
                Order::SendText(text) => self.send_text(&text).await?,
                Order::Bookmark([slices, endpoints]) if self.has_bookmarks => match self.resource {
                    Resource::EndpointSlices => self.send_text(&slices).await?,
                    Resource::Endpoints => self.send_text(&endpoints).await?,
                },
                Order::Bookmark(_) => {}
                Order::End => return None,
            }
        }
    }

    async fn send(&self, change: &Change) -> Option<()> {
        match change.line(self.resource) {
            Some(line) => self.send_text(line).await,
            None => Some(()),
        }
    }

    /// Sends a text in two pieces, since clients must accept lines in pieces.
    async fn send_text(&self, text: &str) -> Option<()> {
        let (first, second) = text.split_at(text.len() / 3);
        for piece in [first, second] {
            self.pieces.send(Ok(piece.to_owned().into())).await.ok()?;
        }
        Some(())
    }
}
