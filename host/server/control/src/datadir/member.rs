//! `member.toml`: the weight and the zone that the node gave itself when it last joined.
//!
//! Directories of earlier releases do not have this file, and earlier releases ignore it.

use super::{Result, read_small, replace_file};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use zepto_cluster::member_settings::MemberSettings;

const FILE: &str = "member.toml";
const VERSION: u64 = 1;

/// Reads and writes the file.
#[derive(Clone, Debug)]
pub struct MemberFile {
    pub(super) directory: PathBuf,
}

#[derive(Serialize, Deserialize)]
struct Text {
    version: u64,
    weight: u16,
    zone: String,
}

impl MemberFile {
    /// The settings; `None` if there is no file, or not one of this version.
    pub fn read(&self) -> Option<MemberSettings> {
        let path = self.directory.join(FILE);
        let bytes = match read_small(&path) {
            Ok(bytes) => bytes?,
            Err(error) => {
                tracing::warn!(%error, "weight and zone of the last start are not known");
                return None;
            }
        };
        let text = str::from_utf8(&bytes).ok()?;
        let Text { version, weight, zone } = toml::from_str(text)
            .inspect_err(|error| tracing::warn!(path = %path.display(), %error, "ignored"))
            .ok()?;
        (version == VERSION).then_some(MemberSettings { weight, zone })
    }

    /// Replaces the settings. Blocks on the disk.
    ///
    /// # Errors
    /// The disk refuses. The earlier settings stay.
    pub fn write(&self, settings: &MemberSettings) -> Result<()> {
        let MemberSettings { weight, zone } = settings.clone();
        // Only a map whose keys are not strings could fail, and there is none.
        let text = toml::to_string(&Text { version: VERSION, weight, zone }).unwrap_or_default();
        let text = format!("# Written by zepto-host. Do not edit.\n{text}");
        replace_file(&self.directory, FILE, &text)
    }
}
