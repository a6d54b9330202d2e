//! Images: the state of a [`Builder`] as bytes, from which another builder continues.
//!
//! An image is derived from ticks, so one of another format is simply not used. Nodes keep images
//! in files, and send them to clients, which may be of another release.

use crate::holes::Place;
use crate::venue_book::VenueBook;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// A reader gets only images of its own format. Raise it with every change of their fields, and of
/// what a tick does to a book.
pub const IMAGE_FORMAT: u8 = 3;

/// Bytes that are no image.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the image of a book is malformed")]
pub struct InvalidImage;

/// A builder that holds back no tick.
#[derive(Serialize, Deserialize)]
pub(crate) struct Image<'a> {
    /// The venue of the last tick, and the other ones.
    pub current: Cow<'a, VenueBook>,
    pub others: Cow<'a, [VenueBook]>,
    pub changed_ns: Option<u64>,
    /// Whether the source flags the ends of its events.
    pub has_ends: bool,
    pub place: Place,
}

impl Image<'_> {
    pub fn encode(&self) -> Option<Vec<u8>> {
        postcard::to_vec(self).ok()
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidImage> {
        match postcard::take_from_bytes::<Self>(bytes) {
            Ok((image, [])) if image.is_possible() => Ok(image),
            _ => Err(InvalidImage),
        }
    }

    fn is_possible(&self) -> bool {
        self.current.is_possible() && self.others.iter().all(VenueBook::is_possible)
    }
}
