//! Finds the earlier feed of a file whose first row has changed.
//!
//! A feed position has no field for a path, so the highest bits of its random id carry a hash of
//! the path: the *tag*. Hashes may collide, and a path may be reused for another file. So a
//! matching tag only means that the file is worth comparing with the stored ticks.

use std::path::Path;
use zepto_client::FeedPosition;
use zepto_core::ProducerId;
use zepto_core::hash::{digest, mix};
use zepto_feed::Condition;

/// The bits of a feed id that store the tag. An id from `overlap::record::new` also fixes its low
/// 32 bits, which leaves twelve random bits.
const MASK: u64 = !0 << 44;

/// A digest of the path of a file, its table, and the conditions that choose its rows. With other
/// conditions, equal rows may be distinct trades. Clusters keep it, so it must not change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PathTag(u64);

impl PathTag {
    pub fn new(path: &Path, table: u16, conditions: &[Condition]) -> Option<Self> {
        // Resolve only the folder: the file may be a symbolic link whose target changes between
        // feeds.
        let folder = std::path::absolute(path).ok()?.parent()?.canonicalize().ok()?;
        let path = folder.join(path.file_name()?);
        let choice = conditions.iter().map(Condition::digest).fold(table.into(), u64::wrapping_add);
        Some(Self(mix(digest(path.as_os_str().as_encoded_bytes()) ^ choice) & MASK))
    }

    /// A new position with this tag.
    pub fn on(self, position: FeedPosition) -> FeedPosition {
        FeedPosition { feed: ProducerId(position.feed.0 & !MASK | self.0), ..position }
    }

    pub fn is_on(self, position: &FeedPosition) -> bool {
        position.feed.0 & MASK == self.0
    }
}
