//! Errors for callers whose requests the node or the control log refuses.

use zepto_control::{Outcome, Reason};
use zepto_core::Refusal;
use zepto_rpc::HandlerError;

/// A refusal with its text.
pub(crate) fn refused(reason: Refusal, text: &str) -> HandlerError {
    HandlerError::Refused(reason, text.to_owned())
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
