//! Finds what answers a request.

use core::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::http::header::{ALLOW, CONNECTION, CONTENT_TYPE, ORIGIN};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, StatusCode, Version};
use axum::response::{IntoResponse, Response};
use futures_util::future::select_ok;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::parameters::Parameters;
use super::problem::Problem;
use super::routes::{Question, Route};
use super::sessions::Login;
use super::{Gateway, openapi, reads, stream, write};

/// Time for a node to accept the connection of a probe.
const PROBE_WITHIN: Duration = Duration::from_millis(900);

/// The response to a request.
pub(super) async fn respond(gateway: &Gateway, request: &Parts, body: Body) -> Response {
    let route = Route::at(request.method == Method::POST, request.uri.path());
    let has_body = !body.is_end_stream();
    let mut response = answer(gateway, request, route, body).await.into_response();
    // The body may be unread. Then the connection ends, and would lose the caller's next request.
    if has_body && !response.status().is_success() {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    gateway.guard.mark(request.headers.get(ORIGIN).cloned(), response.headers_mut());
    if let Some(route) = route {
        gateway.metrics.count(route, response.status());
    }
    response
}

async fn answer(
    gateway: &Gateway,
    request: &Parts,
    route: Option<&'static Route>,
    body: Body,
) -> Result<Response, Problem> {
    let path = request.uri.path();
    // Beyond loopback, probes come by any name.
    if gateway.users.is_some() || !matches!(path, "/healthz" | "/readyz") {
        gateway.guard.check(&request.headers)?;
    }
    let methods = match [false, true].map(|is_write| Route::at(is_write, path).is_some()) {
        [true, true] => "GET, HEAD, POST, OPTIONS",
        [false, true] => "POST, OPTIONS",
        _ => "GET, HEAD, OPTIONS",
    };
    if request.method == Method::OPTIONS {
        return Ok((StatusCode::NO_CONTENT, [(ALLOW, methods)]).into_response());
    }
    if !methods.split(", ").any(|method| request.method == method) {
        let problem = Problem::new(StatusCode::METHOD_NOT_ALLOWED, format!("use one of {methods}"));
        return Ok(([(ALLOW, methods)], problem).into_response());
    }
    match (path, route) {
        (_, Some(route)) => ask(gateway, request, route, body).await,
        ("/healthz", _) => Ok("alive\n".into_response()),
        ("/readyz", _) => ready(&gateway.at).await,
        ("/metrics", _) => Ok(zepto_node::of_metrics(&request.headers, gateway.metrics_page())),
        ("/v1/openapi.json", _) => {
            let text = format!("{:#}\n", openapi::document());
            Ok(([(CONTENT_TYPE, "application/json")], text).into_response())
        }
        _ => {
            let text = format!("there is no route {path:?}; /v1/openapi.json describes all");
            Err(Problem::new(StatusCode::NOT_FOUND, text))
        }
    }
}

/// Asks the cluster with the caller's key.
async fn ask(
    gateway: &Gateway,
    request: &Parts,
    route: &'static Route,
    body: Body,
) -> Result<Response, Problem> {
    if request.version < Version::HTTP_11 && !route.is_write() {
        let text = "in HTTP/1.0, a broken answer would look whole; use HTTP/1.1, in nginx with \
                    `proxy_http_version 1.1`";
        return Err(Problem::new(StatusCode::HTTP_VERSION_NOT_SUPPORTED, text));
    }
    let parameters = Parameters::read(route, &request.uri)?;
    let login = Login::of(request)?;
    let answered = match route.question {
        Question::Stream => stream::open(gateway, &login, &parameters, &request.headers).await,
        Question::File | Question::Lines => write::answer(gateway, &login, &parameters, body).await,
        _ => reads::answer(gateway, &login, &parameters).await,
    };
    // The key may be revoked, or another cluster may have the addresses.
    let needs_login = [StatusCode::FORBIDDEN, StatusCode::SERVICE_UNAVAILABLE];
    if answered.as_ref().is_err_and(|problem| needs_login.contains(&problem.status)) {
        gateway.sessions.forget(&login);
    }
    match answered {
        Err(problem) if route.question == Question::Stream => {
            stream::for_browser(problem, &request.headers)
        }
        answered => answered,
    }
}

/// Whether a node listens. Without a key, the gateway can ask it nothing.
async fn ready(nodes: &[String]) -> Result<Response, Problem> {
    let any = select_ok(nodes.iter().map(|node| Box::pin(TcpStream::connect(node.as_str()))));
    match timeout(PROBE_WITHIN, any).await {
        Ok(Ok(_)) => Ok("ready\n".into_response()),
        _ => Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "no node of --at listens")),
    }
}
