//! The history of a node.

use super::{Config, ConfigError, RetentionConfig, value};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use zepto_core::size::Size;

/// History: ticks beyond the memory stay on the disk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct HistoryConfig {
    /// Whether a cluster that this node founds keeps history. By default it does if it has a
    /// journal, unless the node has retention.
    pub enabled: Option<bool>,
    /// Bytes of checkpoints from which ticks are refused.
    pub max_bytes: Option<Size>,
    /// Bytes that the node fetches from others in a second, and reads to check its files.
    pub bytes_per_s: Option<Size>,
    /// How long the node waits for a stopped member to restart, before the member's ticks are
    /// copied.
    pub restart_ms: u64,
    /// Whether the node keeps images of long books in its data directory.
    pub book_images: bool,
}

impl Default for HistoryConfig {
    fn default() -> Self {
        Self {
            enabled: None,
            max_bytes: None,
            bytes_per_s: None,
            restart_ms: 300_000,
            book_images: true,
        }
    }
}

impl Config {
    /// Whether a cluster that this node founds keeps history.
    pub(crate) fn founds_with_history(&self) -> bool {
        self.founds_with_journal() && self.history.enabled.unwrap_or(!self.has_retention())
    }

    /// The folder for the images of books, if the node keeps any in files.
    pub(crate) fn images_dir(&self) -> Option<PathBuf> {
        self.history.book_images.then(|| self.data_dir.join("books"))
    }

    pub(crate) fn has_retention(&self) -> bool {
        self.retention != RetentionConfig::default()
    }

    pub(super) fn check_history(&self) -> Result<(), ConfigError> {
        let HistoryConfig { enabled, max_bytes, bytes_per_s, .. } = self.history;
        value("history.enabled", enabled != Some(true) || self.founds_with_journal(), || {
            "history needs the journal; switch that on, or history off".into()
        })?;
        let sizes = [("history.max_bytes", max_bytes), ("history.bytes_per_s", bytes_per_s)];
        sizes.into_iter().try_for_each(|(key, size)| {
            value(key, size.is_none_or(|it| it.0 >= 1 << 20), || "at least 1MiB".into())
        })
    }
}
