//! Keeps a deployed module that ends its node from doing so again and again.
//!
//! A node notes on its disk that it loads a module or has it on probation, and clears the note when
//! that is over or the node stops in order. A note that is left at a start shows a sudden end. One
//! such end may have any cause, so only several bar the module.

use serde::{Deserialize, Serialize};
use zepto_cluster::topology::deploys::Module;

/// Sudden ends after which a module is refused.
const ENDS_MAX: u32 = 3;

/// The sudden ends of a node under one deploy of a module.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Ends {
    pub module: Module,
    /// The deploy. The next one of the same module begins with no ends.
    pub deploy: u64,
    pub count: u32,
    /// Whether the module is being loaded, or on probation.
    pub is_on_trial: bool,
}

/// A module is barred.
#[derive(Debug, thiserror::Error)]
#[error(
    "the node has ended {ENDS_MAX} times while it loaded this version or had it on probation; if \
     that had another cause, deploy it again after the rollback"
)]
pub(super) struct Barred;

impl Ends {
    /// The note for a trial of a module, after an earlier note.
    pub fn trial(earlier: Option<Self>, module: Module, deploy: u64) -> Result<Self, Barred> {
        let earlier = earlier.filter(|it| (it.module, it.deploy) == (module, deploy));
        match earlier.map_or(0, |it| it.count) {
            ENDS_MAX.. => Err(Barred),
            count => Ok(Self { module, deploy, count, is_on_trial: true }),
        }
    }

    /// The note that a starting node has found, with the end that it shows.
    pub fn after_start(self) -> Self {
        Self { count: self.count + u32::from(self.is_on_trial), is_on_trial: false, ..self }
    }
}
