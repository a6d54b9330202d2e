//! Errors for callers whose requests the node or the control log refuses.

use core::time::Duration;
use zepto_control::{ControlLog, Outcome, Reason};
use zepto_core::Refusal;
use zepto_protocol::AskError;
use zepto_rpc::HandlerError;
use zepto_rpc::Rejection;
use zepto_store::ReadError;

/// A refusal with its text.
pub(crate) fn refused(reason: Refusal, text: &str) -> HandlerError {
    HandlerError::Refused(reason, text.to_owned())
}

/// Waits until this node has applied all that the log had decided before the call.
pub(crate) async fn catch_up(log: &impl ControlLog, within: Duration) -> Result<u64, HandlerError> {
    log.read_barrier(within).await.map_err(|error| refused(Refusal::NoLeader, &error.to_string()))
}

/// The index of a committed proposal, or the error for the client that asked for it.
pub(crate) fn committed(outcome: Outcome) -> Result<u64, HandlerError> {
    match outcome {
        Outcome::Committed { index } => Ok(index),
        Outcome::Refused { why, .. } => Err(refused(refusal_of(&why), &why.to_string())),
        Outcome::Unknown(why) => Err(HandlerError::Unknown(why)),
    }
}

/// The refusal that a client gets when the log refuses a proposal.
fn refusal_of(why: &Reason) -> Refusal {
    match why {
        Reason::NoLeader(_) | Reason::Failed(_) => Refusal::NoLeader,
        Reason::Overloaded | Reason::InFlight(_) => Refusal::Overloaded,
        Reason::Stopped => Refusal::Draining,
        Reason::Topology(_) | Reason::Invalid(_) => Refusal::Malformed,
    }
}

/// The refusal for cold ticks that were not read.
pub(crate) fn unread(error: ReadError) -> Rejection {
    Rejection::new(Refusal::Offline, error.to_string())
}

/// Formats a member's error without its refusal code, for use inside another refusal.
pub(crate) fn of_member(name: &str, error: &AskError) -> String {
    match error {
        AskError::Refused { text, .. } => format!("node {name}: {text}"),
        _ => format!("node {name}: {error}"),
    }
}
