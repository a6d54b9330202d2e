//! A builder that continues an image gives what the builder of that image would have given.

use proptest::prelude::*;
use zepto_abi::{Kind, Tick};
use zepto_market::word::{self, mark};
use zepto_market::{Book, BookError, BookKind, Builder, Extras, Flaws, Hole, Level, Venue};
use zepto_store::query::KindSet;

/// The flags of a snapshot, and of the last record of an event.
const FLAGS: [u8; 5] = [0, 0, 0, 32, 128];

/// Ticks of all kinds of book and of three venues, in the order of a scan.
fn ticks() -> impl Strategy<Value = Vec<Tick>> {
    let what = (0..24u8, any::<bool>(), prop::sample::select(&FLAGS[..]), 0..8u64);
    let one = (0..30u64, 0..3u64, what, 1..6u64, 0..4i64, 0..4u64);
    let one = one.prop_map(|(time, delay, (what, is_bid, flags, venue), id, price, size)| {
        let (quote, side) = if is_bid { (Kind::BID, b'B') } else { (Kind::ASK, b'A') };
        let (kind, word) = match what {
            0 => (Kind::CLEAR, 0),
            1 => (Kind::CLEAR, word::of(b'R', b'N', 0)),
            2..6 => (quote, word::of(mark::BEST, 0, 0)),
            6..12 => (quote, word::of(mark::LEVEL, 0, 0)),
            _ => (Kind::OTHER, word::of(b"AACM"[usize::from(what) % 4], side, id)),
        };
        let extras = Extras { venue: Venue::numbered(venue / 3), ..Extras::default() };
        let tick =
            Tick { kind, flags, price, size, user: [extras.word(0), word], ..Tick::default() };
        Tick { event_time_ns: time, receive_time_ns: time + delay, ..tick }
    });
    prop::collection::vec(one, 0..100).prop_map(|all| {
        let mut all = Vec::from_iter((1..).zip(all).map(|(sequence, it)| Tick { sequence, ..it }));
        all.sort_by_key(|tick| tick.event_time_ns);
        all
    })
}

fn holes() -> impl Strategy<Value = Vec<Hole>> {
    let one = (0..30u64, 0..4u64, 0..100u64, any::<bool>());
    let one = one.prop_map(|(first_ns, length, sequence, is_empty)| {
        let last_ns = first_ns + length;
        Hole { first_ns, last_ns, kinds: KindSet::ALL, sequence, is_empty, is_continued: false }
    });
    prop::collection::vec(one, 0..3)
}

/// All that a reader sees of a book.
#[derive(Debug, PartialEq)]
struct Seen {
    changed_ns: Option<u64>,
    sides: [Vec<Level>; 2],
    flaws: Flaws,
}

/// The book after each time.
fn finish(mut builder: Builder, ticks: &[Tick]) -> Result<Vec<Seen>, BookError> {
    let mut all = Vec::new();
    let mut note = |book: &Book| {
        let sides = [book.bids().collect(), book.asks().collect()];
        all.push(Seen { changed_ns: book.changed_ns(), sides, flaws: book.flaws() });
    };
    ticks.iter().try_for_each(|tick| builder.add(tick, &mut note))?;
    builder.end(u64::MAX, &mut note)?;
    Ok(all)
}

/// The builder of the ticks before a time, its image, and the other ticks.
fn split(mut builder: Builder, ticks: &[Tick], to_ns: u64) -> Option<(Builder, Vec<u8>, &[Tick])> {
    let (before, after) = ticks.split_at(ticks.partition_point(|it| it.event_time_ns < to_ns));
    before.iter().try_for_each(|tick| builder.add(tick, &mut |_| ())).ok()?;
    let image = builder.image()?;
    Some((builder, image, after))
}

proptest! {
    #[test]
    fn book_after_an_image_is_that_of_all_ticks(
        ticks in ticks(), holes in holes(), to_ns in 0..31u64,
    ) {
        for kind in BookKind::CHOICES {
            for venue in [None, Venue::numbered(1)] {
                let new = || Builder::new(kind).at_venue(venue);
                let made = split(new().for_images(holes.clone()), &ticks, to_ns);
                let Some((whole, image, rest)) = made else { continue };
                let continued = new().with_holes(holes.clone()).after_image(&image).unwrap();
                prop_assert_eq!(finish(continued, rest), finish(whole, rest));
            }
        }
    }

    #[test]
    fn damaged_image_is_refused_or_gives_ordered_levels(
        ticks in ticks(), to_ns in 0..31u64, place: prop::sample::Index, byte in 0..6u8,
    ) {
        for kind in BookKind::CHOICES {
            let made = split(Builder::new(kind).for_images(Vec::new()), &ticks, to_ns);
            let Some((_, mut image, rest)) = made else { continue };
            prop_assert!(Builder::new(kind).after_image(&image[..image.len() - 1]).is_err());
            *place.get_mut(&mut image) = byte;
            let Ok(builder) = Builder::new(kind).after_image(&image) else { continue };
            for Seen { sides: [bids, asks], .. } in finish(builder, rest).unwrap_or_default() {
                prop_assert!(bids.is_sorted_by(|a, b| a.price > b.price));
                prop_assert!(asks.is_sorted_by(|a, b| a.price < b.price));
            }
        }
    }
}
