//! The image of a book, which a client gets from a node and continues.

use zepto_abi::{Kind, Tick};
use zepto_market::word::{self, mark};
use zepto_market::{BookKind, Builder, Extras, Venue};

use crate::Target;

/// The target. serde reserves up to 1 MiB for a list before the first element arrives.
pub const TARGET: Target =
    Target { name: "image", run, seeds, bytes_fixed: 32 << 20, bytes_per_byte: 4 << 10 };

/// Continues any bytes as each kind of book. Whatever is taken for an image gives ordered levels.
pub fn run(input: &[u8]) {
    for kind in BookKind::CHOICES {
        let Ok(builder) = Builder::new(kind).after_image(input) else { continue };
        let Some(builder) = with_ticks(builder, 100) else { continue };
        let Ok(book) = builder.end(u64::MAX, &mut |_| ()) else { continue };
        assert!(book.bids().is_sorted_by(|a, b| a.price > b.price));
        assert!(book.asks().is_sorted_by(|a, b| a.price < b.price));
    }
}

/// Adds best prices, levels and orders of two venues from a time on. `None` if they give no book.
fn with_ticks(mut builder: Builder, from_ns: u64) -> Option<Builder> {
    for number in 0..24 {
        let (quote, side) = if number % 2 == 0 { (Kind::BID, b'B') } else { (Kind::ASK, b'A') };
        let (kind, word) = match number / 4 {
            0 => (quote, word::of(mark::BEST, 0, 0)),
            1 => (quote, word::of(mark::LEVEL, 0, 0)),
            action => (Kind::OTHER, word::of(b"AAMC"[action as usize - 2], side, number % 7)),
        };
        let extras = Extras { venue: Venue::numbered(number / 2 % 2), ..Extras::default() };
        let event_time_ns = from_ns + number;
        let tick = Tick {
            event_time_ns,
            sequence: event_time_ns + 1,
            kind,
            price: (number % 5) as i64,
            size: 1 + (from_ns + number) % 3,
            user: [extras.word(0), word],
            ..Tick::default()
        };
        builder.add(&tick, &mut |_| ()).ok()?;
    }
    Some(builder)
}

fn seeds() -> Vec<Vec<u8>> {
    let image = |kind| with_ticks(Builder::new(kind).for_images(Vec::new()), 0)?.image();
    BookKind::CHOICES.into_iter().filter_map(image).collect()
}
