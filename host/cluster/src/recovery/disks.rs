//! What members report about their disks. The log has it, so that every node can tell.

use crate::topology::{Placement, Refused};
use serde::{Deserialize, Serialize};

/// Bytes of the longest path of Linux.
const PATH_BYTES_MAX: usize = 4096;

/// A disk that needs an operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskReport {
    /// The folder of the journal.
    pub dir: String,
    /// Whether the disk takes ticks.
    pub state: DiskState,
    /// The ticks that are set aside there, because their partitions went on without them.
    pub aside_ticks: u64,
}

/// Whether a disk takes ticks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DiskState {
    /// The disk takes ticks.
    Sound,
    /// The disk has no room for the share of its node.
    Full,
    /// A write has failed.
    Failed,
    /// Its control log has decisions that the cluster lacks, so its node cannot start.
    Forked,
}

impl DiskReport {
    /// The report of a disk; `None` if nothing is wrong with it.
    pub fn of(dir: String, state: DiskState, aside_ticks: u64) -> Option<Self> {
        (state != DiskState::Sound || aside_ticks > 0).then_some(Self { dir, state, aside_ticks })
    }

    pub(super) fn check(&self) -> Result<(), Refused> {
        if self.dir.len() <= PATH_BYTES_MAX {
            Ok(())
        } else {
            Err(Refused::Invalid(format!("a path has up to {PATH_BYTES_MAX} bytes")))
        }
    }
}

impl Placement {
    /// The disks that need an operator, with the names of their nodes.
    pub fn reported_disks(&self) -> Vec<(String, DiskReport)> {
        let all = self.recovery.disks.iter();
        all.filter_map(|(node, it)| Some((self.member(*node)?.name.clone(), it.clone()))).collect()
    }
}
