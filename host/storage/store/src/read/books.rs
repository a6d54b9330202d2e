//! What a reader asks about a book, and the answer. The store only carries them: it knows no books.

use serde::{Deserialize, Serialize};
use zepto_core::extras::Venue;

/// Which book a reader wants to build.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BookQuestion {
    /// The format of images that the reader knows.
    pub format: u8,
    /// The code of the kind of book.
    pub kind: u8,
    /// The only venue of the book.
    pub venue: Option<Venue>,
    /// Whether the reader can continue an image.
    pub takes_image: bool,
}

/// From where a reader builds a book.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BookStart {
    /// The code of the kind that was asked for, unless the series has no ticks for it.
    pub kind: u8,
    /// The event time from which the book needs ticks.
    pub first_ns: u64,
    /// The latest image of these ticks.
    pub image: Option<BookImage>,
}

impl BookStart {
    /// The event time from which the reader scans.
    pub fn from_ns(&self) -> u64 {
        self.image.as_ref().map_or(self.first_ns, |image| image.to_ns)
    }
}

/// A book as bytes, from which a reader continues.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BookImage {
    /// It has the ticks before this time.
    pub to_ns: u64,
    /// The state of its builder.
    #[serde(with = "crate::read::block::column")]
    pub bytes: Vec<u8>,
}
