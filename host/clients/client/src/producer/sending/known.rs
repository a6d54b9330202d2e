//! Tells what other senders have done since the feed of an input was planned.

use crate::FeedPosition;
use std::sync::Arc;
use zepto_core::limits::FEED_POSITIONS_MAX;

/// All feed positions that the cluster had when a feed was planned. Clones share them.
#[derive(Clone, Debug)]
pub struct KnownPositions(Arc<[FeedPosition]>);

impl KnownPositions {
    /// Takes an answer of [`Client::feed_positions`](crate::Client::feed_positions).
    pub fn new(all: Vec<FeedPosition>) -> Self {
        Self(all.into())
    }

    /// The positions, the oldest first.
    pub fn all(&self) -> &[FeedPosition] {
        &self.0
    }

    /// Whether `other` shows that another sender has worked on the input of `own` since. A copy of
    /// a known position does not.
    pub fn is_rival(&self, own: &FeedPosition, other: &FeedPosition) -> bool {
        other.feed != own.feed
            && is_same_input(own, other)
            && !self.0.iter().any(|known| is_same_place(known, other))
    }

    /// Whether a later list may lack positions that were kept since. The cluster drops the oldest
    /// position first, so the list lacks none while it begins with a known one.
    pub fn may_miss_rivals(&self, later: &[FeedPosition]) -> bool {
        let is_known = |position: &FeedPosition| {
            self.0.iter().any(|known| known.feed == position.feed && is_same_place(known, position))
        };
        later.len() >= FEED_POSITIONS_MAX && !later.first().is_some_and(is_known)
    }
}

fn is_same_input(a: &FeedPosition, b: &FeedPosition) -> bool {
    a.table == b.table && a.first_row == b.first_row
}

fn is_same_place(a: &FeedPosition, b: &FeedPosition) -> bool {
    is_same_input(a, b) && a.rows == b.rows && a.bytes == b.bytes && a.checksum == b.checksum
}
