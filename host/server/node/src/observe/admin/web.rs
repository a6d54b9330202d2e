//! The routes of the web page. The page asks the cluster with the rights of the node, so each route
//! with symbols first checks the rights of its [`Reader`].

use super::download::{self, DOWNLOADS_MAX, TimeLimit};
use super::login::Reader;
use super::pages::{JSON, answer, failure, forbidden, unavailable};
use crate::access::Caller;
use crate::observe::Observer;
use axum::extract::{Query, Request, State};
use axum::http::{StatusCode, Version};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use axum::routing::get;
use axum::{Extension, Router};
use core::time::Duration;
use serde::Deserialize;
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::timeout;
use zepto_client::{Client, ClientError, ClientOptions};
use zepto_control::ControlLog;
use zepto_core::Refusal;
use zepto_core::limits::{
    ADMIN_CONNECTION_MS, ADMIN_CONNECTIONS_MAX, ADMIN_HEADER_TIMEOUT_MS, TABLES_MAX,
};
use zepto_web::{
    CatalogueQuery, ClusterView, FILES, HomeQuery, Latest, Search, Subject, SymbolQuery,
};

/// Requests at once. The other connections remain for probes and metrics.
const REQUESTS_MAX: usize = ADMIN_CONNECTIONS_MAX / 2;
/// Books that are built at once, and as many spreads and catalogues.
const COSTLY_MAX: usize = 2;
const ANSWER_WITHIN: Duration =
    Duration::from_millis(ADMIN_CONNECTION_MS - ADMIN_HEADER_TIMEOUT_MS);
/// Time for an owner to answer. Shorter than `ANSWER_WITHIN`, so that the error names a silent
/// owner.
const OWNER_WITHIN: Duration = Duration::from_secs(5);
/// Names that a search reads before it lets the control log and other tasks go on.
const NAMES_AT_ONCE: u32 = 4096;
/// Names in the answer of a search.
const NAMES_SHOWN: usize = 40;
/// The routes that check the rights of a [`Reader`], or have no data.
const FOR_RESTRICTED: [&str; 9] =
    ["visitor", "symbols", "catalogue", "home", "ticks", "bars", "spread", "book", "csv"];

struct Web {
    observer: Arc<Observer>,
    /// The client for the page's queries. It connects with the first request.
    client: Client,
    cluster: Mutex<(ClusterView, Latest)>,
    clients: Mutex<Latest>,
    requests: Semaphore,
    books: Semaphore,
    spreads: Semaphore,
    catalogues: Semaphore,
    downloads: Arc<Semaphore>,
}

type Answer = Result<Response, Response>;

pub(super) fn router(observer: Arc<Observer>) -> Router {
    let client = Client::direct(ClientOptions {
        name: crate::access::WEB_PAGE.into(),
        secret: observer.local.secret.clone(),
        ..ClientOptions::new([&observer.local.address])
    });
    // The page shows what there is, below a warning.
    let client = client.allowing_gaps();
    let web = Arc::new(Web {
        observer,
        client: client.within(OWNER_WITHIN),
        cluster: Mutex::default(),
        requests: Semaphore::new(REQUESTS_MAX),
        clients: Mutex::default(),
        books: Semaphore::new(COSTLY_MAX),
        spreads: Semaphore::new(COSTLY_MAX),
        catalogues: Semaphore::new(COSTLY_MAX),
        downloads: Semaphore::new(DOWNLOADS_MAX).into(),
    });
    let mut router = Router::new()
        .route("/page/cluster", get(cluster))
        .route("/page/visitor", get(visitor))
        .route("/page/clients", get(clients))
        .route("/page/catalogue", get(catalogue))
        .route("/page/home", get(home))
        .route("/page/spread", get(spread))
        .route("/page/csv", get(csv))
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

/// Whether an identity with only some symbols may request a path.
pub(super) fn allows_restricted(path: &str) -> bool {
    path.strip_prefix("/page/").is_some_and(|route| FOR_RESTRICTED.contains(&route))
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
    let (view, latest) = &mut *web.cluster.lock().await;
    let gather = async {
        let placed = joined.log.state().view();
        let report = web.observer.report().await.map_err(unavailable)?;
        Ok::<_, Response>(view.gather(&web.client, &report, placed.placement()).await)
    };
    Ok(answer(StatusCode::OK, JSON, latest.or(gather).await?))
}

async fn clients(State(web): State<Arc<Web>>) -> Answer {
    let gather = async {
        let placed = web.observer.membership().map_err(unavailable)?.joined.log.state().view();
        Ok::<_, Response>(zepto_web::clients(&web.client, placed.placement()).await)
    };
    Ok(answer(StatusCode::OK, JSON, web.clients.lock().await.or(gather).await?))
}

/// Tells the page which views to offer, so that it causes no denial.
async fn visitor(caller: Option<Extension<Caller>>) -> Response {
    json(Ok(json!({ "is_restricted": caller.is_some_and(|it| it.restriction().is_some()) })))
}

#[derive(Deserialize)]
struct SearchQuery {
    #[serde(default)]
    text: String,
}

async fn symbols(State(web): State<Arc<Web>>, reader: Reader, query: Query<SearchQuery>) -> Answer {
    let joined = &web.observer.membership().map_err(unavailable)?.joined;
    let state = joined.log.state();
    let mut search = Search::new(&query.text, NAMES_SHOWN);
    for first in (0..state.symbols_len()).step_by(NAMES_AT_ONCE as usize) {
        state.with_topology(|all| {
            for name in (first..first + NAMES_AT_ONCE).filter_map(|id| all.symbols.name(id)) {
                search.offer(name, || reader.has_symbol(name).then_some(()));
            }
        });
        tokio::task::yield_now().await;
    }
    let names = Vec::from_iter(search.best().map(|(name, ())| name));
    Ok(json(Ok(json!({ "names": names, "has_more": search.has_more() }))))
}

async fn catalogue(
    State(web): State<Arc<Web>>,
    reader: Reader,
    query: Query<CatalogueQuery>,
) -> Answer {
    let _permit = web.catalogues.acquire().await.map_err(unavailable)?;
    let has_table = |number| reader.has_table(number);
    Ok(json(query.answer(&web.client, has_table, |name| reader.has_symbol(name)).await))
}

async fn home(State(web): State<Arc<Web>>, reader: Reader, query: Query<HomeQuery>) -> Answer {
    let any_table = (0..TABLES_MAX).find(|number| reader.has_table(*number)).unwrap_or(0);
    reader.check(any_table, &query.symbol).map_err(forbidden)?;
    Ok(json(query.answer(&web.client, |number| reader.has_table(number)).await))
}

/// What a query is about, if the reader may see that.
async fn allowed(
    web: &Web,
    reader: &Reader,
    Query(query): Query<SymbolQuery>,
) -> Result<Subject, Response> {
    let subject = query.subject(&web.client, |number| reader.has_table(number)).await;
    let subject = subject.map_err(of_error)?;
    reader.check(subject.table, &subject.symbol).map_err(forbidden)?;
    Ok(subject)
}

async fn ticks(State(web): State<Arc<Web>>, reader: Reader, query: Query<SymbolQuery>) -> Answer {
    Ok(json(allowed(&web, &reader, query).await?.newest(&web.client).await))
}

async fn bars(State(web): State<Arc<Web>>, reader: Reader, query: Query<SymbolQuery>) -> Answer {
    Ok(json(allowed(&web, &reader, query).await?.bars(&web.client).await))
}

async fn spread(State(web): State<Arc<Web>>, reader: Reader, query: Query<SymbolQuery>) -> Answer {
    let subject = allowed(&web, &reader, query).await?;
    let _permit = web.spreads.acquire().await.map_err(unavailable)?;
    Ok(json(subject.spread(&web.client).await))
}

async fn book(State(web): State<Arc<Web>>, reader: Reader, query: Query<SymbolQuery>) -> Answer {
    let subject = allowed(&web, &reader, query).await?;
    let _permit = web.books.acquire().await.map_err(unavailable)?;
    Ok(json(subject.book(&web.client).await))
}

async fn csv(
    State(web): State<Arc<Web>>,
    Extension(limit): Extension<TimeLimit>,
    version: Version,
    reader: Reader,
    query: Query<SymbolQuery>,
) -> Answer {
    let subject = allowed(&web, &reader, query).await?;
    let permit = download::admit(&web.downloads, version)?;
    let file = subject.download(&web.client).await.map_err(of_error)?;
    let caller = reader.into_caller();
    caller.iter().for_each(|it| it.note_scan(subject.table, &subject.symbol, subject.times));
    Ok(download::response(file, caller, limit, permit))
}

fn json(result: Result<Value, ClientError>) -> Response {
    result.map_or_else(of_error, |value| answer(StatusCode::OK, JSON, value.to_string()))
}

fn of_error(error: ClientError) -> Response {
    match error {
        ClientError::Refused { reason: Refusal::UnknownSymbol, text } => {
            failure(StatusCode::NOT_FOUND, text)
        }
        ClientError::Refused { reason: Refusal::Malformed, text } => {
            failure(StatusCode::BAD_REQUEST, text)
        }
        error => unavailable(error),
    }
}
