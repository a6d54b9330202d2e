//! The routes of the web page. The page asks the cluster with the rights of the node, so each route
//! with symbols first checks the rights of its [`Reader`].

use super::login::Reader;
use super::pages::{JSON, answer, failure, forbidden, unavailable};
use crate::observe::Observer;
use axum::Router;
use axum::extract::{Query, Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use axum::routing::get;
use core::time::Duration;
use serde::Deserialize;
use serde_json::Value;
use std::sync::Arc;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::timeout;
use zepto_client::{Client, ClientError, ClientOptions};
use zepto_control::ControlLog;
use zepto_core::Refusal;
use zepto_core::limits::{ADMIN_CONNECTION_MS, ADMIN_CONNECTIONS_MAX, ADMIN_HEADER_TIMEOUT_MS};
use zepto_web::{ClusterView, FILES, Search, SymbolQuery};

/// Requests at once. The other connections remain for probes and metrics.
const REQUESTS_MAX: usize = ADMIN_CONNECTIONS_MAX / 2;
/// Books that are built at once.
const BOOKS_MAX: usize = 2;
const ANSWER_WITHIN: Duration =
    Duration::from_millis(ADMIN_CONNECTION_MS - ADMIN_HEADER_TIMEOUT_MS);
/// Time for an owner to answer. Shorter than `ANSWER_WITHIN`, so that the error names a silent
/// owner.
const OWNER_WITHIN: Duration = Duration::from_secs(5);
/// Names that a search reads before it lets the control log and other tasks go on.
const NAMES_AT_ONCE: u32 = 4096;

struct Web {
    observer: Arc<Observer>,
    /// The client for the page's queries. It connects with the first request.
    client: Client,
    cluster: Mutex<ClusterView>,
    requests: Semaphore,
    books: Semaphore,
}

type Answer = Result<Response, Response>;

pub(super) fn router(observer: Arc<Observer>) -> Router {
    let client = Client::direct(ClientOptions {
        name: crate::access::WEB_PAGE.into(),
        secret: observer.local.secret.clone(),
        ..ClientOptions::new([&observer.local.address])
    });
    let web = Arc::new(Web {
        observer,
        client: client.within(OWNER_WITHIN),
        cluster: Mutex::default(),
        requests: Semaphore::new(REQUESTS_MAX),
        books: Semaphore::new(BOOKS_MAX),
    });
    let mut router = Router::new()
        .route("/page/cluster", get(cluster))
        .route("/page/symbols", get(symbols))
        .route("/page/ticks", get(ticks))
        .route("/page/bars", get(bars))
        .route("/page/book", get(book))
        .route_layer(from_fn_with_state(Arc::clone(&web), limit));
    for file in FILES {
        let send = async move || answer(StatusCode::OK, file.content_type, file.text.into());
        router = router.route(file.path, get(send));
    }
    router.with_state(web)
}

/// Whether an identity with only some symbols may request a path: the route has no data, or takes a
/// `Reader`.
pub(super) fn allows_restricted(path: &str) -> bool {
    matches!(path, "/page/symbols" | "/page/ticks" | "/page/bars" | "/page/book")
        || FILES.iter().any(|file| file.path == path)
}

async fn limit(State(web): State<Arc<Web>>, request: Request, next: Next) -> Answer {
    let busy = |_| unavailable(format!("the node is busy with {REQUESTS_MAX} requests of pages"));
    let _permit = web.requests.try_acquire().map_err(busy)?;
    timeout(ANSWER_WITHIN, next.run(request)).await.map_err(|_| {
        unavailable(format!("the answer takes over {ANSWER_WITHIN:?}; use the command line"))
    })
}

async fn cluster(State(web): State<Arc<Web>>) -> Answer {
    let joined = &web.observer.membership().map_err(unavailable)?.joined;
    let mut view = web.cluster.lock().await;
    let text = match view.current() {
        Some(text) => text,
        None => {
            let placed = joined.log.state().view();
            let report = web.observer.report().await.map_err(unavailable)?;
            view.gather(&web.client, &report, placed.placement()).await
        }
    };
    Ok(answer(StatusCode::OK, JSON, text))
}

#[derive(Deserialize)]
struct SearchQuery {
    #[serde(default)]
    text: String,
}

async fn symbols(State(web): State<Arc<Web>>, reader: Reader, query: Query<SearchQuery>) -> Answer {
    let joined = &web.observer.membership().map_err(unavailable)?.joined;
    let state = joined.log.state();
    let mut search = Search::new(&query.text);
    for first in (0..state.symbols_len()).step_by(NAMES_AT_ONCE as usize) {
        state.with_topology(|all| {
            for name in (first..first + NAMES_AT_ONCE).filter_map(|id| all.symbols.name(id)) {
                search.offer(name, || reader.has_symbol(name));
            }
        });
        tokio::task::yield_now().await;
    }
    Ok(json(Ok(search.answer())))
}

/// A query whose table is known, and whose series the reader may see.
async fn allowed(
    web: &Web,
    reader: &Reader,
    Query(mut query): Query<SymbolQuery>,
) -> Result<SymbolQuery, Response> {
    let found = query.find_table(&web.client, |number| reader.has_table(number)).await;
    let table = found.map_err(|error| json(Err(error)))?;
    reader.check(table, &query.symbol).map_err(forbidden)?;
    Ok(query)
}

async fn ticks(State(web): State<Arc<Web>>, reader: Reader, query: Query<SymbolQuery>) -> Answer {
    let query = allowed(&web, &reader, query).await?;
    Ok(json(query.ticks(&web.client).await))
}

async fn bars(State(web): State<Arc<Web>>, reader: Reader, query: Query<SymbolQuery>) -> Answer {
    let query = allowed(&web, &reader, query).await?;
    let calendar = query.calendar().map_err(|why| failure(StatusCode::BAD_REQUEST, why))?;
    Ok(json(query.bars(&web.client, calendar).await))
}

async fn book(State(web): State<Arc<Web>>, reader: Reader, query: Query<SymbolQuery>) -> Answer {
    let query = allowed(&web, &reader, query).await?;
    let _permit = web.books.acquire().await.map_err(unavailable)?;
    Ok(json(query.book(&web.client).await))
}

fn json(result: Result<Value, ClientError>) -> Response {
    match result {
        Ok(value) => answer(StatusCode::OK, JSON, value.to_string()),
        Err(ClientError::Refused { reason: Refusal::UnknownSymbol, text }) => {
            failure(StatusCode::NOT_FOUND, text)
        }
        Err(ClientError::Refused { reason: Refusal::Malformed, text }) => {
            failure(StatusCode::BAD_REQUEST, text)
        }
        Err(error) => unavailable(error),
    }
}
