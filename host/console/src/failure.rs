//! Errors of commands: a message for the user, and an exit code for scripts.
//!
//! The manual documents the exit codes. `zepto-host` prints an error once, before it
//! exits; nothing is printed here.

use std::io;

use thiserror::Error;
use zepto_client::{ClientError, Refusal};
use zepto_feed::FeedError;

/// Why a command failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Failure {
    /// The arguments or the configuration are invalid. Nothing was done.
    #[error("{0}")]
    Usage(String),
    /// The command did not succeed, or its result is not exact.
    #[error("{0}")]
    Failed(String),
    /// The same, for a cause that a program can act on.
    #[error("{1}")]
    Because(Cause, String),
    /// The input of a feed cannot be read.
    #[error("{0}")]
    Unreadable(Box<FeedError>),
    /// No node of the cluster can be reached, or none is ready in time.
    #[error("{0}")]
    Unreachable(String),
    /// Another process has taken over the work, so a restart would only take it back.
    #[error("{0}")]
    Fenced(String),
    /// A signal ended the command.
    #[error("interrupted")]
    Interrupted,
    /// The reader of standard output closed it. No message is printed.
    #[error("the output was closed")]
    OutputClosed,
}

/// Why a command fails again if it is repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The identity is unknown, or lacks a right.
    Denied,
    /// The cluster has no symbol of that name.
    UnknownSymbol,
    /// The cluster cannot do that with its tables or ticks.
    Impossible,
    /// Ticks are known to be missing.
    Gap,
}

impl Failure {
    /// The exit code of the process.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Failed(_) | Self::Because(..) | Self::Unreadable(_) | Self::OutputClosed => 1,
            Self::Usage(_) => 2,
            Self::Unreachable(_) => 3,
            Self::Fenced(_) => 4,
            Self::Interrupted => 130,
        }
    }

    /// True if no message is printed.
    pub fn is_silent(&self) -> bool {
        matches!(self, Self::OutputClosed)
    }

    /// An error of the client. `doing` names the command, such as `query at 127.0.0.1:9000`.
    pub fn of_client(doing: &str, error: &ClientError) -> Self {
        Self::from(error).during(doing)
    }

    /// The same failure, whose message begins with the command or step that it has ended.
    #[must_use]
    pub fn during(self, doing: &str) -> Self {
        match self {
            Self::Fenced(text) => Self::Fenced(format!("{doing}: {text}")),
            Self::Because(cause, why) => Self::Because(cause, format!("{doing}: {why}")),
            Self::Usage(why) => Self::Usage(format!("{doing}: {why}")),
            Self::Unreachable(why) => Self::Unreachable(format!("{doing}: {why}")),
            Self::Failed(_) | Self::Unreadable(_) => Self::failed(doing, self),
            Self::Interrupted | Self::OutputClosed => self,
        }
    }

    /// A failed step of a command, and why it failed.
    pub fn failed(doing: &str, why: impl std::fmt::Display) -> Self {
        Self::Failed(format!("{doing}: {why}"))
    }
}

impl From<&ClientError> for Failure {
    fn from(error: &ClientError) -> Self {
        match error {
            ClientError::Unreachable(_) => Self::Unreachable(format!(
                "{error}; check that the address is that of a running node"
            )),
            ClientError::NotReady(_) => Self::Unreachable(format!(
                "{error}; `zepto-host status` shows which members are missing"
            )),
            ClientError::Denied(_) => Self::Because(Cause::Denied, error.to_string()),
            ClientError::Gap(_) => Self::Because(Cause::Gap, error.to_string()),
            ClientError::Refused { reason: Refusal::UnknownSymbol, .. } => {
                Self::Because(Cause::UnknownSymbol, error.to_string())
            }
            ClientError::Refused { reason: Refusal::Malformed, .. } => {
                Self::Because(Cause::Impossible, error.to_string())
            }
            _ => Self::Failed(error.to_string()),
        }
    }
}

impl From<io::Error> for Failure {
    /// Converts an error of writing to standard output; other I/O errors have better messages.
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Self::OutputClosed,
            _ => Self::failed("cannot write the output", error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreachable_and_refused_have_different_codes() {
        let unreachable = ClientError::Unreachable("connection refused".into());
        let unreachable = Failure::of_client("query at h:1", &unreachable);
        assert_eq!(unreachable.exit_code(), 3);
        assert!(
            unreachable.to_string().starts_with("query at h:1: no node answers"),
            "{unreachable}"
        );
        let refused = ClientError::Refused {
            reason: zepto_core::Refusal::Offline,
            text: "node \"b\": gone".into(),
        };
        let refused = Failure::of_client("query at h:1", &refused);
        assert_eq!(refused.exit_code(), 1);
        assert!(refused.to_string().contains("node \"b\""), "{refused}");
    }

    #[test]
    fn closed_output_is_not_reported() {
        let closed = Failure::from(io::Error::from(io::ErrorKind::BrokenPipe));
        assert!(closed.is_silent());
        assert!(!Failure::from(io::Error::other("disk full")).is_silent());
    }
}
