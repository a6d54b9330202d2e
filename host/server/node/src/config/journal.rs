//! The journal of a node.

use super::{Config, ConfigError, value};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use zepto_cluster::recovery::restore::RestorePolicy;
use zepto_core::size::Size;

/// The journal, which keeps the ticks of a node on its disk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct JournalConfig {
    /// Whether a cluster that this node founds keeps journals. By default it does, unless automatic
    /// restore is off.
    pub enabled: Option<bool>,
    /// The folder, which no other node may use. If it is missing, `journal` in the data directory.
    pub dir: Option<PathBuf>,
    /// Bytes of journal, over all shards, after which a checkpoint is written.
    pub checkpoint_bytes: Size,
}

impl Default for JournalConfig {
    fn default() -> Self {
        Self { enabled: None, dir: None, checkpoint_bytes: Size(64 << 20) }
    }
}

impl Config {
    /// The folder of the journal.
    pub fn journal_dir(&self) -> PathBuf {
        self.journal.dir.clone().unwrap_or_else(|| self.data_dir.join("journal"))
    }

    /// Whether a cluster that this node founds keeps journals.
    pub(crate) fn founds_with_journal(&self) -> bool {
        self.journal.enabled.unwrap_or(
            self.history.enabled == Some(true) || self.snapshots.restore != RestorePolicy::Never,
        )
    }

    pub(super) fn check_journal(&self) -> Result<(), ConfigError> {
        let JournalConfig { dir, checkpoint_bytes, .. } = &self.journal;
        let is_named = dir.as_ref().is_none_or(|dir| !dir.as_os_str().is_empty());
        value("journal.dir", is_named, || "name a folder, or remove the key".into())?;
        value("journal.checkpoint_bytes", checkpoint_bytes.0 >= 64 << 10, || {
            "at least 64KiB".into()
        })
    }
}
