//! Why a request gets no answer: a status, and a sentence in JSON.

use axum::http::header::{CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use serde_json::json;
use thiserror::Error;
use zepto_client::ClientError;
use zepto_console::failure::{Cause, Failure};

/// A request that has failed.
#[derive(Debug, Error)]
#[error("{text}")]
pub(super) struct Problem {
    pub status: StatusCode,
    text: String,
}

impl Problem {
    pub(super) fn new(status: StatusCode, text: impl Into<String>) -> Self {
        Self { status, text: text.into() }
    }

    /// The request is wrong.
    pub(super) fn invalid(text: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, text)
    }

    pub(super) fn json(&self) -> String {
        json!({"error": self.text}).to_string()
    }
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Self {
        let status = match failure {
            Failure::Usage(_) | Failure::Because(Cause::Impossible, _) => StatusCode::BAD_REQUEST,
            Failure::Because(Cause::Denied, _) => StatusCode::FORBIDDEN,
            Failure::Because(Cause::UnknownSymbol, _) => StatusCode::NOT_FOUND,
            Failure::Because(Cause::Gap, _) => {
                let text = format!("{failure}; add gaps=allow to get what there is");
                return Self::new(StatusCode::CONFLICT, text);
            }
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, failure.to_string())
    }
}

impl From<ClientError> for Problem {
    fn from(error: ClientError) -> Self {
        Failure::from(&error).into()
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let body = self.json() + "\n";
        let mut response =
            (self.status, [(CONTENT_TYPE, "application/json")], body).into_response();
        let advice = match self.status {
            StatusCode::UNAUTHORIZED => Some((WWW_AUTHENTICATE, "Basic realm=\"zepto\"")),
            StatusCode::SERVICE_UNAVAILABLE => Some((RETRY_AFTER, "1")),
            _ => None,
        };
        let advice = advice.map(|(name, value)| (name, HeaderValue::from_static(value)));
        response.headers_mut().extend(advice);
        response
    }
}
