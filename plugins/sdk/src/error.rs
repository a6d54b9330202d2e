//! The error of a handler or of a host function, and the veto of a snapshot hook.

use core::fmt;
use zepto_abi::plugin::PluginStatus;
use zepto_message::Response;

/// A status code and a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// The status code for the host, or from it.
    pub status: PluginStatus,
    /// The text that operators see.
    pub text: String,
}

impl Error {
    /// Creates an error.
    pub fn new(status: PluginStatus, text: impl Into<String>) -> Self {
        Self { status, text: text.into() }
    }

    /// An error in the configuration, or in data from outside.
    pub fn invalid(text: impl Into<String>) -> Self {
        Self::new(PluginStatus::Invalid, text)
    }

    /// The plugin does not handle this event. The host does not count this as an error.
    pub fn unsupported() -> Self {
        Self::new(PluginStatus::Unsupported, "")
    }

    pub(crate) fn of_call(code: i32, call: &str) -> Self {
        let status = PluginStatus::from_code(code).unwrap_or(PluginStatus::Internal);
        Self::new(status, format!("{call}: {status}"))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.text.is_empty() { self.status.fmt(f) } else { f.write_str(&self.text) }
    }
}

impl core::error::Error for Error {}

/// Checks that a server has answered with a code from 200 to 299.
///
/// # Errors
/// The other code, or why there is no answer.
pub fn check_response(response: &Response<'_>) -> Result<(), Error> {
    match response.code {
        200..300 => Ok(()),
        0 => Err(Error::new(PluginStatus::Io, String::from_utf8_lossy(response.body))),
        code => Err(Error::new(PluginStatus::Io, format!("the server answers {code}"))),
    }
}

/// Why a snapshot may not begin now, and when it may.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Veto {
    /// The reason, which operators see.
    pub why: Error,
    /// From when on it may begin, in nanoseconds since 1970, UTC; 0 if that is not known.
    pub again_ns: u64,
}

impl Veto {
    /// Forbids a snapshot until a time: nanoseconds since 1970, UTC.
    pub fn until(again_ns: u64, why: impl Into<String>) -> Self {
        Self { why: Error::new(PluginStatus::BadState, why), again_ns }
    }
}

impl From<Error> for Veto {
    fn from(why: Error) -> Self {
        Self { why, again_ns: 0 }
    }
}
