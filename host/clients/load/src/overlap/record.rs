//! The positions of inputs that were compared, or have replaced other ticks.
//!
//! Such inputs are sent without deduplication by row number, so they cannot be resumed half-way.
//! The cluster keeps an in-progress marker while they run, and their final position afterwards.

use zepto_client::blocking::Blocking;
use zepto_client::sending::STALLED_AFTER;
use zepto_client::{Client, ClientError, FeedPosition};
use zepto_core::ProducerId;

/// Says that a comparison or a replacement has begun. It is stored as the checksum of a position
/// without bytes, which fits no input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    Comparing = FeedPosition::TO_COMPARE as isize,
    Replacing = 2,
}

impl Mark {
    pub fn of(position: &FeedPosition) -> Option<Self> {
        let is_it = |mark: &Self| position.bytes == 0 && position.checksum == *mark as u64;
        [Self::Comparing, Self::Replacing].into_iter().find(is_it)
    }

    pub fn on(self, position: FeedPosition) -> FeedPosition {
        FeedPosition { bytes: 0, rows: 0, checksum: self as u64, ..position }
    }
}

/// Creates a *record*: a position whose id no producer uses, so that it may be overwritten. To make
/// records recognisable, the low 32 bits of the id equal those of the checksum `first_row`.
pub(crate) fn new(client: &Client, table: u16, first_row: u64) -> FeedPosition {
    let position = client.new_feed(table, first_row);
    let feed = ProducerId(position.feed.0 << 32 | u64::from(first_row as u32));
    FeedPosition { feed, ..position }
}

/// Whether [`new`] has made a position.
pub(crate) fn is_record(position: &FeedPosition) -> bool {
    position.feed.0 as u32 == position.first_row as u32
}

pub(crate) fn keep(cluster: Blocking<'_>, position: &FeedPosition) -> Result<(), ClientError> {
    let keep = |it: &FeedPosition| {
        cluster.persist(|| cluster.client.keep_feed_position(it, STALLED_AFTER))
    };
    match keep(position) {
        // Another identity owns the record, so it cannot be overwritten. Save under a new id.
        Err(ClientError::Denied(_)) if is_record(position) => keep(&FeedPosition {
            feed: new(cluster.client, 0, position.first_row).feed,
            ..*position
        }),
        kept => kept,
    }
}
