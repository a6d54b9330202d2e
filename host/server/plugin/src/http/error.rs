//! Why a request has no answer.

use crate::grant::SecretError;
use hyper::header::InvalidHeaderValue;
use zepto_abi::plugin::PluginStatus;

/// An error that ends a request.
#[derive(Debug)]
pub(super) struct HttpError {
    pub status: PluginStatus,
    pub text: String,
}

/// Why the host cannot add a secret or a signature to the headers.
#[derive(Debug, thiserror::Error)]
pub(super) enum HeaderError {
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error(transparent)]
    Value(InvalidHeaderValue),
    #[error("the credentials have characters that a header cannot have")]
    Credentials(#[source] InvalidHeaderValue),
}

pub(super) fn failure(status: PluginStatus, text: impl ToString) -> HttpError {
    HttpError { status, text: text.to_string() }
}

pub(super) fn io(text: impl ToString) -> HttpError {
    failure(PluginStatus::Io, text)
}

pub(super) fn denied(text: impl ToString) -> HttpError {
    failure(PluginStatus::Denied, text)
}
