//! Checks the answers of plugins. An answer is accepted or refused as a whole.

mod nodes;
mod plan;
mod roster;

pub use nodes::{Answer, Discovered};
pub use plan::{Question, vet_plan};
pub use roster::{Change, Held, Offer, Roster};

use zepto_abi::plugin::PluginStatus;
use zepto_message::{Malformed, VetoAnswer};

/// Reads what a plugin has sent with its veto, which may be nothing.
///
/// # Errors
/// The bytes are not such a message.
pub fn vet_veto(bytes: &[u8]) -> Result<VetoAnswer, Malformed> {
    if bytes.is_empty() { Ok(VetoAnswer::default()) } else { VetoAnswer::read(bytes) }
}

/// The reason why an answer is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text} ({reason})")]
pub struct Rejected {
    /// The label in metrics.
    pub reason: &'static str,
    /// The status that the plugin gets.
    pub status: PluginStatus,
    /// The wrong part and the reason, for logs.
    pub text: String,
}

impl Rejected {
    fn new(reason: &'static str, status: PluginStatus, text: String) -> Self {
        Self { reason, status, text }
    }
}

impl From<Malformed> for Rejected {
    fn from(malformed: Malformed) -> Self {
        let reason = match malformed {
            Malformed::TooMany { .. } => "too_many",
            Malformed::Flags(_) => "of_the_future",
            _ => "malformed",
        };
        Self::new(reason, malformed.status(), malformed.to_string())
    }
}
