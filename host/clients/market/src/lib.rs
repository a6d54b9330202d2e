//! Order books, best quotes and trades with their quotes, from the ticks of one symbol.
//!
//! * [`word`] has the fields in which a tick says what it is, and [`Extras`] has its venue.
//! * A [`Builder`] takes ticks in the order of a scan, and keeps their [`Book`].
//! * A [`Search`] finds the first tick that a book needs.
//! * [`Builder::image`] saves a builder, so that another one can continue from there.
//! * A [`Join`] does the same, and gives each trade its quotes.
//! * A [`Follower`] continues a book with ticks as they arrive.
//! * An [`Overlay`] tells whether the ticks of two sources fit together.
//! * [`plugin`] turns ticks into those of decoders and transforms, and back.
//!
//! Architecture invariant: the crate does no I/O.
#![forbid(unsafe_code)]

mod book;
mod builder;
mod change;
mod conditions;
mod events;
mod flaws;
mod follower;
mod holes;
mod image;
mod join;
mod levels;
mod overlay;
pub mod plugin;
mod prices;
mod search;
mod thinning;
mod tops;
mod venue_book;
pub mod word;

pub use book::{Book, BookError, BookKind, Quote, SIDE_REPEATS_AFTER_NS, VENUE_LAPSES_AFTER_NS};
pub use builder::Builder;
pub use change::{LAST, effective_ns, is_of_snapshot};
pub use conditions::{Digits, sale_of_text};
pub use flaws::Flaws;
pub use follower::{Arrival, Follower};
pub use holes::Hole;
pub use image::{IMAGE_FORMAT, InvalidImage};
pub use join::{Join, JoinOptions, TradePage};
pub use levels::Level;
pub use overlay::{Overlay, Source};
pub use search::{Beginning, Distance, Search, SeriesTicks};
pub use zepto_core::extras::{Extras, UnknownVenue, Venue};
