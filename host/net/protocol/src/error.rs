//! Why a request to the cluster failed.

use crate::message::{MessageError, Missing};
use zepto_core::Refusal;
use zepto_rpc::{CallError, HelloRefusal, NotSent};

/// Why a request to the cluster failed.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AskError {
    /// No node answered. The request was certainly not executed.
    #[error("no node answers: {0}")]
    Unreachable(String),
    /// The request was refused, and nothing was done.
    #[error("{text}{}", reason_suffix(*.reason))]
    Refused {
        /// The reason.
        reason: Refusal,
        /// An explanation for people.
        text: String,
    },
    /// The request may or may not have been executed.
    #[error("{0}")]
    Unknown(String),
    /// The answer of the member is invalid.
    #[error("invalid answer from the node: {0}")]
    Protocol(String),
    /// A member does not know the key or certificate, or its identity lacks the right. Nothing was
    /// done, and another attempt would not help.
    #[error("{0}")]
    Denied(String),
    /// The cluster lacks what the request needs: a journal, or a later release. Nothing was done.
    #[error("not supported by this cluster: {0}")]
    Unsupported(String),
    /// The deadline passed before the cluster was ready.
    #[error("not ready in time: {0}")]
    NotReady(String),
    /// The cluster has begun a longer operation, which has not succeeded.
    #[error("{0}")]
    Failed(String),
    /// The answer would lack ticks that are lost or still being restored, or its book has a flaw.
    /// A client that allows gaps gets what there is.
    #[error("{0}")]
    Gap(String),
    /// The owner of a series has failed, and the query accepts a partial answer.
    #[error("no answer from the owner: {}", .0.iter().map(Missing::to_string).collect::<String>())]
    Missing(Vec<Missing>),
}

/// The reason in brackets. *Malformed* adds nothing to the text of a request that is impossible.
fn reason_suffix(reason: Refusal) -> String {
    match reason {
        Refusal::Malformed => String::new(),
        reason => format!(" ({reason})"),
    }
}

impl AskError {
    /// Whether another member, or the same one later, may succeed. Only for requests that are
    /// harmless if they are executed twice.
    pub fn is_transient(&self) -> bool {
        use Refusal::{Draining, NoLeader, NotReady, Overloaded};
        match self {
            Self::Unknown(_) => true,
            Self::Refused { reason, .. } => {
                matches!(reason, Draining | NoLeader | NotReady | Overloaded)
            }
            _ => false,
        }
    }

    /// The former name of [`Self::is_transient`].
    #[deprecated(note = "use `is_transient`")]
    pub fn is_passing(&self) -> bool {
        self.is_transient()
    }
}

impl From<CallError> for AskError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::NotSent(
                ref why @ NotSent::Unwelcome {
                    reason: HelloRefusal::Secret | HelloRefusal::Denied,
                    ..
                },
            ) => Self::Denied(why.to_string()),
            CallError::NotSent(NotSent::Unwelcome {
                reason: HelloRefusal::Version, text, ..
            }) => Self::Unsupported(text),
            CallError::NotSent(why) => Self::Unreachable(why.to_string()),
            CallError::Refused { reason: Refusal::Denied, text } => Self::Denied(text),
            CallError::Refused { reason, text } => Self::Refused { reason, text },
            other => Self::Unknown(other.to_string()),
        }
    }
}

impl From<MessageError> for AskError {
    fn from(error: MessageError) -> Self {
        Self::Protocol(error.to_string())
    }
}
