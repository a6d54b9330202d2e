//! A book does not depend on where its query starts: the ticks from its beginning on give the
//! books of all ticks.

use core::convert::Infallible;
use core::pin::pin;
use core::task::{Context, Poll, Waker};
use proptest::prelude::*;
use zepto_abi::{Kind, Tick};
use zepto_market::word::{self, mark};
use zepto_market::{BookKind, Builder, Extras, Flaws, LAST, Level, Search, SeriesTicks, Venue};
use zepto_store::query::{KindSet, TimeRange};
use zepto_store::reading::Flagged;

const SNAPSHOT: u8 = 32;
const STEPS: u64 = 40;

/// The time of a step. Four follow each other closely, as in one event, and then two hours pass.
fn time_ns(step: u64) -> u64 {
    1 + step / 4 * 7_200_000_000_000 + step % 4
}

/// Ticks in the order of a scan.
struct Stored(Vec<Tick>);

impl SeriesTicks for Stored {
    type Error = Infallible;

    async fn last(
        &self,
        venue: Option<Venue>,
        kinds: KindSet,
        to_ns: u64,
    ) -> Result<Option<Tick>, Infallible> {
        let is_it = |it: &Tick| kinds.contains(it.kind) && Venue::admits(venue, it.user);
        Ok(self.within(TimeRange { from_ns: 0, to_ns }).rfind(is_it))
    }

    async fn each_clear(&self, times: TimeRange, take: impl FnMut(Tick)) -> Result<(), Infallible> {
        self.within(times).filter(|tick| tick.kind == Kind::CLEAR).for_each(take);
        Ok(())
    }

    async fn first_ns(
        &self,
        kinds: KindSet,
        times: TimeRange,
        flagged: Flagged,
    ) -> Result<Option<u64>, Infallible> {
        let first = self.within(times).find(|it| kinds.contains(it.kind) && flagged.has(it));
        Ok(first.map(|tick| tick.event_time_ns))
    }
}

/// The levels of a book, and whether it claims to be complete.
#[derive(Debug, PartialEq)]
struct Seen {
    sides: [Vec<Level>; 2],
    has_beginning: bool,
}

impl Stored {
    /// Stores files one after another.
    fn of<'a>(files: impl IntoIterator<Item = &'a [Tick]>) -> Self {
        let ticks = (1..).zip(files.into_iter().flatten());
        let mut ticks = Vec::from_iter(ticks.map(|(sequence, it)| Tick { sequence, ..*it }));
        ticks.sort_by_key(|tick| tick.event_time_ns);
        Self(ticks)
    }

    fn within(&self, times: TimeRange) -> impl DoubleEndedIterator<Item = Tick> {
        self.0.iter().copied().filter(move |tick| times.contains(tick.event_time_ns))
    }

    fn beginning_ns(&self, to_ns: u64, kind: Option<BookKind>, venue: Option<Venue>) -> u64 {
        let search = Search { ticks: self, venue };
        let found = pin!(search.beginning(to_ns, kind));
        match found.poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(Ok(beginning)) => beginning.first_ns,
            Poll::Pending => panic!("no read waits"),
        }
    }

    fn book(&self, times: TimeRange, kind: Option<BookKind>, venue: Option<Venue>) -> Seen {
        let mut builder = Builder::new(kind).at_venue(venue);
        self.within(times).for_each(|tick| builder.add(&tick, &mut |_| ()).expect("a book"));
        let book = builder.book_before(times.to_ns).expect("a book");
        let sides = [book.bids().collect(), book.asks().collect()];
        Seen { sides, has_beginning: book.has_beginning() }
    }

    /// Compares each book of each query with that of all ticks.
    fn check(&self, kind: Option<BookKind>) -> Result<(), TestCaseError> {
        for venue in [None, Venue::numbered(1)] {
            let book =
                |from_ns, step| self.book(TimeRange { from_ns, to_ns: time_ns(step) }, kind, venue);
            let whole = Vec::from_iter((0..=STEPS).map(|step| book(0, step)));
            let mut checked_ns = 0;
            for start in 0..=STEPS {
                let first_ns = self.beginning_ns(time_ns(start), kind, venue);
                if core::mem::replace(&mut checked_ns, first_ns) == first_ns {
                    continue;
                }
                for step in start..=STEPS {
                    let seen = book(first_ns, step);
                    let whole = &whole[step as usize];
                    // A venue without a clear has no beginning, and both books say so.
                    if self.has_venues() && !seen.has_beginning && !whole.has_beginning {
                        continue;
                    }
                    prop_assert_eq!(&seen, whole, "{:?} from {} at {}", venue, start, step);
                }
            }
        }
        Ok(())
    }

    fn has_venues(&self) -> bool {
        self.0.iter().any(|tick| Venue::of(tick).is_some())
    }
}

fn at_venue(venue: u64, tick: Tick) -> Tick {
    let extras = Extras { venue: Venue::numbered(venue), ..Extras::default() };
    Tick { user: [extras.word(0), tick.user[1]], ..tick }
}

/// Records of orders with any flags and any earlier event times, in the order of their receipt.
fn orders(venues: core::ops::Range<u64>) -> impl Strategy<Value = Vec<Tick>> {
    let flags = prop::sample::select(&[0, LAST, SNAPSHOT, SNAPSHOT | LAST][..]);
    let age = prop_oneof![Just(0), 0..3u64, 0..STEPS];
    let one = (0..STEPS, age, 0..10usize, flags, venues, 1..6u64, 1..4i64);
    let one = one.prop_map(|(step, age, what, flags, venue, id, price)| {
        let (kind, word) = match what {
            0 if venue == 0 => (Kind::CLEAR, 0),
            0..3 => (Kind::CLEAR, word::of(mark::RESET, b'N', 0)),
            _ => (Kind::OTHER, word::of(b"AAAAMCN"[what - 3], b'B', id)),
        };
        let tick = Tick { kind, flags, price, size: 1, user: [0, word], ..Tick::default() };
        let event_time_ns = time_ns(step.saturating_sub(age));
        at_venue(venue, Tick { event_time_ns, receive_time_ns: time_ns(step), ..tick })
    });
    prop::collection::vec(one, 0..30).prop_map(|mut all| {
        all.sort_by_key(|tick| tick.receive_time_ns);
        all
    })
}

/// Bids, asks and clears with a mark, of some venues and of none, and ticks that change no book.
fn prices(mark: u8) -> impl Strategy<Value = Vec<Tick>> {
    let kind = prop::sample::select(&[Kind::CLEAR, Kind::BID, Kind::ASK, Kind::OTHER][..]);
    let one = (0..STEPS, kind, 0..3u64, 1..4i64, 0..3u64);
    let one = one.prop_map(move |(step, kind, venue, price, size)| {
        let tick = Tick { kind, price, size, user: [0, word::of(mark, 0, 0)], ..Tick::default() };
        at_venue(venue, Tick { event_time_ns: time_ns(step), ..tick })
    });
    prop::collection::vec(one, 0..30)
}

proptest! {
    #[test]
    fn orders_give_the_same_books_whatever_their_flags(ticks in orders(0..1)) {
        for kind in [None, Some(BookKind::Orders)] {
            Stored::of([&ticks[..]]).check(kind)?;
        }
    }

    #[test]
    fn days_of_orders_may_be_stored_in_any_order(ticks in orders(0..1)) {
        let days = ticks.chunk_by(|_, next| next.kind != Kind::CLEAR || next.flags & LAST == 0);
        Stored::of(days.rev()).check(None)?;
    }

    #[test]
    fn orders_of_venues_give_the_same_books(ticks in orders(1..3)) {
        Stored::of([&ticks[..]]).check(None)?;
    }

    #[test]
    fn levels_of_venues_give_the_same_books(ticks in prices(mark::LEVEL)) {
        Stored::of([&ticks[..]]).check(None)?;
    }

    #[test]
    fn plain_prices_of_venues_give_the_same_books(ticks in prices(mark::PLAIN)) {
        for kind in [BookKind::Top, BookKind::Levels] {
            Stored::of([&ticks[..]]).check(Some(kind))?;
        }
    }
}

#[test]
fn clear_without_a_venue_is_the_beginning_of_all_venues() {
    let tick = |kind, venue, step| {
        let user = [0, word::of(mark::LEVEL, 0, 0)];
        at_venue(venue, Tick { kind, size: 1, user, event_time_ns: step, ..Tick::default() })
    };
    let ticks = [
        tick(Kind::BID, 3, 1),
        tick(Kind::CLEAR, 0, 2),
        tick(Kind::BID, 1, 3),
        tick(Kind::BID, 2, 4),
    ];
    let mut builder = Builder::new(None);
    ticks.iter().for_each(|tick| builder.add(tick, &mut |_| ()).unwrap());
    let book = builder.book_before(5).unwrap();
    assert_eq!(Vec::from_iter(book.bids().map(|level| level.size)), [2]);
    assert_eq!(book.flaws(), Flaws::default());
}

#[test]
fn venue_with_one_side_lacks_its_beginning_unless_all_prices_are_plain() {
    let has_beginning = |first, second| {
        let prices = [(1, Kind::BID, first), (2, Kind::BID, second), (2, Kind::ASK, second)];
        let ticks = prices.map(|(venue, kind, mark)| {
            at_venue(venue, Tick { kind, user: [0, word::of(mark, 0, 0)], ..Tick::default() })
        });
        Stored::of([&ticks[..]]).book(TimeRange::ALL, Some(BookKind::Top), None).has_beginning
    };
    assert!(has_beginning(mark::PLAIN, mark::PLAIN));
    assert!(!has_beginning(mark::PLAIN, mark::BEST));
    assert!(!has_beginning(mark::BEST, mark::BEST));
}

#[test]
fn book_of_orders_begins_at_a_clear_that_precedes_its_orders() {
    let tick = |kind, mark, event: u64, received: u64| Tick {
        kind,
        flags: SNAPSHOT,
        size: 1,
        user: [0, word::of(mark, b'B', 1)],
        event_time_ns: time_ns(event),
        receive_time_ns: time_ns(received),
        ..Tick::default()
    };
    let day =
        |at| [tick(Kind::CLEAR, mark::RESET, at - 5, at), tick(Kind::OTHER, mark::ADD, at - 5, at)];
    let days = [day(10), day(20), day(30)];
    let forward = Stored::of(days.iter().map(|day| &day[..]));
    let backward = Stored::of(days.iter().rev().map(|day| &day[..]));
    for stored in [forward, backward] {
        let found = [11, 21, 31].map(|step| stored.beginning_ns(time_ns(step), None, None));
        assert_eq!(found, [5, 15, 25].map(time_ns));
    }
}
