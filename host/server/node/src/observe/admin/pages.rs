//! The pages of the admin HTTP server for monitoring, and short texts for all other requests.

use crate::observe::Observer;
use crate::observe::metrics::format::Format;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::{
    ACCEPT, ALLOW, CONTENT_LENGTH, HeaderMap, HeaderValue, TRANSFER_ENCODING,
};
use axum::http::{Method, StatusCode};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use core::fmt::Display;
use std::sync::Arc;
use zepto_core::limits::ADMIN_ANSWER_BYTES_MAX;

const PLAIN: &str = "text/plain; charset=utf-8";
pub(super) const JSON: &str = "application/json";
const PAGES: &str = "/, /metrics, /healthz, /readyz, /status";

/// The pages of a node.
pub(super) fn router(observer: Arc<Observer>) -> Router {
    Router::new()
        .route("/metrics", get(metrics))
        .route("/healthz", get(healthz))
        .route("/readyz", get(readyz))
        .route("/status", get(status))
        .with_state(Arc::clone(&observer))
        .merge(super::web::router(observer))
        .fallback(async || answer(StatusCode::NOT_FOUND, PLAIN, format!("the pages are {PAGES}\n")))
        .layer(from_fn(check_request))
}

/// Refuses every method except GET and HEAD, and every request with a body.
pub(super) async fn check_request(request: Request, next: Next) -> Response {
    if ![Method::GET, Method::HEAD].contains(request.method()) {
        let text = format!("{} is not allowed; use GET\n", request.method());
        let mut response = answer(StatusCode::METHOD_NOT_ALLOWED, PLAIN, text);
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return response;
    }
    let headers = request.headers();
    let length = headers.get(CONTENT_LENGTH).map(HeaderValue::as_bytes);
    if length.is_some_and(|length| length != b"0") || headers.contains_key(TRANSFER_ENCODING) {
        let text = "a request must not have a body\n".to_owned();
        return answer(StatusCode::PAYLOAD_TOO_LARGE, PLAIN, text);
    }
    next.run(request).await
}

async fn metrics(State(observer): State<Arc<Observer>>, headers: HeaderMap) -> Response {
    of_metrics(&headers, observer.metrics())
}

/// A page of OpenMetrics, in the format that a request prefers.
pub fn of_metrics(headers: &HeaderMap, page: Result<String, core::fmt::Error>) -> Response {
    let format = Format::of(headers.get(ACCEPT).and_then(|accept| accept.to_str().ok()));
    match page {
        Ok(page) => answer(StatusCode::OK, format.content_type(), format.convert(page)),
        Err(error) => failure(StatusCode::INTERNAL_SERVER_ERROR, error),
    }
}

async fn healthz(State(observer): State<Arc<Observer>>) -> Response {
    health_answer("alive", observer.not_alive().or_else(|| observer.needs_restart()))
}

async fn readyz(State(observer): State<Arc<Observer>>) -> Response {
    health_answer("ready", observer.not_ready())
}

async fn status(State(observer): State<Arc<Observer>>) -> Response {
    match observer.report().await.map(|report| serde_json::to_string(&report)) {
        Ok(Ok(object)) => answer(StatusCode::OK, JSON, object + "\n"),
        Ok(Err(error)) => failure(StatusCode::INTERNAL_SERVER_ERROR, error),
        Err(why) => unavailable(why),
    }
}

/// `word` if there is no obstacle, otherwise the obstacle.
fn health_answer(word: &str, obstacle: Option<String>) -> Response {
    match obstacle {
        None => answer(StatusCode::OK, PLAIN, format!("{word}\n")),
        Some(why) => unavailable(why),
    }
}

pub(super) fn unavailable(why: impl Display) -> Response {
    failure(StatusCode::SERVICE_UNAVAILABLE, why)
}

pub(super) fn forbidden(why: impl Display) -> Response {
    failure(StatusCode::FORBIDDEN, why)
}

pub(super) fn failure(status: StatusCode, why: impl Display) -> Response {
    answer(status, PLAIN, format!("{why}\n"))
}

pub(super) fn answer(status: StatusCode, content_type: &'static str, body: String) -> Response {
    if body.len() > ADMIN_ANSWER_BYTES_MAX {
        let text = format!("the answer is too large: {} bytes\n", body.len());
        return (StatusCode::INTERNAL_SERVER_ERROR, text).into_response();
    }
    (status, headers(content_type), body).into_response()
}

/// The headers of every answer.
pub(super) fn headers(content_type: &'static str) -> [(&'static str, &'static str); 5] {
    [
        ("content-type", content_type),
        // Caches must not keep the current state.
        ("cache-control", "no-store"),
        ("content-security-policy", zepto_web::CONTENT_POLICY),
        ("cross-origin-resource-policy", "same-origin"),
        ("x-content-type-options", "nosniff"),
    ]
}
