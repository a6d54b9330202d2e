//! Why a request has no answer.

use zepto_abi::plugin::PluginStatus;

/// An error that ends a request.
#[derive(Debug)]
pub(super) struct HttpError {
    pub status: PluginStatus,
    pub text: String,
}

pub(super) fn failure(status: PluginStatus, text: impl ToString) -> HttpError {
    HttpError { status, text: text.to_string() }
}

pub(super) fn io(text: impl ToString) -> HttpError {
    failure(PluginStatus::Io, text)
}
