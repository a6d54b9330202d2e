//! Books equal a model that looks at all ticks again for each answer.

use core::time::Duration;
use proptest::prelude::*;
use std::collections::BTreeMap;
use zepto_abi::{Kind, Tick};
use zepto_market::word::{self, mark};
use zepto_market::{Arrival, Follower, Hole, TradePage};
use zepto_market::{Book, BookError, BookKind, Builder, Join, JoinOptions, Level, Quote};
use zepto_store::query::{KindSet, NO_PRICE, TimeRange};

type Sides = [Vec<Level>; 2];

fn price(time: u64, kind: u8, price: i64, size: u64) -> Tick {
    Tick { event_time_ns: time, kind, price, size, ..Tick::default() }
}

fn order(time: u64, [action, side]: [u8; 2], id: u64, at: i64, size: u64) -> Tick {
    let kind = if action == b'R' { Kind::CLEAR } else { Kind::OTHER };
    Tick { user: [0, word::of(action, side, id)], ..price(time, kind, at, size) }
}

fn marked(mark: u8, tick: Tick) -> Tick {
    Tick { user: [0, word::of(mark, 0, 0)], ..tick }
}

/// The ticks with a mark on each bid and ask.
fn all_marked(ticks: &[Tick], mark: impl Fn(&Tick) -> u8) -> Vec<Tick> {
    let is_quote = |tick: &Tick| matches!(tick.kind, Kind::BID | Kind::ASK);
    ticks.iter().map(|it| if is_quote(it) { marked(mark(it), *it) } else { *it }).collect()
}

/// The best bid and ask of the model.
fn best(kind: BookKind, ticks: &[Tick]) -> [Option<(i64, u128)>; 2] {
    model(kind, ticks).map(|side| side.first().map(|level| (level.price, level.size)))
}

fn sides(book: &Book) -> Sides {
    [book.bids().collect(), book.asks().collect()]
}

/// The book at the end, and after each time. The ticks are in the order of their arrival.
fn build(kind: Option<BookKind>, ticks: &[Tick]) -> Result<(Book, Vec<(u64, Sides)>), BookError> {
    let mut ticks = Vec::from_iter((1..).zip(ticks).map(|(sequence, it)| Tick { sequence, ..*it }));
    ticks.sort_by_key(|tick| tick.event_time_ns);
    let mut builder = Builder::new(kind);
    let mut all = Vec::new();
    let mut note = |book: &Book| all.push((book.quote().time_ns, sides(book)));
    ticks.iter().try_for_each(|tick| builder.add(tick, &mut note))?;
    Ok((builder.end(u64::MAX, &mut note)?, all))
}

/// A follower of ticks that have their sequences.
fn follower_of(kind: BookKind, ticks: &[Tick]) -> Follower {
    let mut ticks = ticks.to_vec();
    ticks.sort_by_key(|tick| tick.event_time_ns);
    let mut builder = Builder::new(Some(kind));
    ticks.iter().try_for_each(|tick| builder.add(tick, &mut |_| ())).expect("a book");
    Follower::after(builder).expect("a book")
}

fn model(kind: BookKind, ticks: &[Tick]) -> Sides {
    let ticks = ticks.rsplit(|tick| tick.kind == Kind::CLEAR).next().expect("a part");
    // The side, price and size of each order or level.
    let mut resting: BTreeMap<(u8, i64), (u8, i64, u64)> = BTreeMap::new();
    for tick in ticks {
        let [action, side, .., id] = tick.user[1].to_be_bytes();
        match (kind, tick.kind) {
            (BookKind::Orders, Kind::OTHER) if action == b'C' => {
                let left = resting.get_mut(&(id, 0));
                left.into_iter().for_each(|it| it.2 = it.2.saturating_sub(tick.size));
            }
            (BookKind::Orders, Kind::OTHER) => {
                let side = if side == b'B' { Kind::BID } else { Kind::ASK };
                resting.insert((id, 0), (side, tick.price, tick.size));
            }
            (BookKind::Top | BookKind::Levels, side @ (Kind::BID | Kind::ASK)) => {
                let is_empty = tick.flags == NO_PRICE;
                resting.retain(|key, _| key.0 != side || kind == BookKind::Levels && !is_empty);
                resting.extend(
                    (!is_empty).then_some(((side, tick.price), (side, tick.price, tick.size))),
                );
            }
            _ => {}
        }
    }
    resting.retain(|_, it| it.2 > 0 || kind == BookKind::Top);
    [(Kind::BID, -1), (Kind::ASK, 1)].map(|(side, sign)| {
        let mut all = Vec::from_iter(resting.values().filter(|it| it.0 == side));
        all.sort_by_key(|it| sign * it.1);
        let level = |same: &[&(u8, i64, u64)]| Level {
            price: same[0].1,
            size: same.iter().map(|it| u128::from(it.2)).sum(),
            orders: (kind == BookKind::Orders).then_some(same.len() as u64),
        };
        all.chunk_by(|a, b| a.1 == b.1).map(level).collect()
    })
}

/// Ticks of all sorts, in the order of their times.
fn ticks(most: usize) -> impl Strategy<Value = Vec<Tick>> {
    let size = prop_oneof![8 => 0..4u64, 1 => Just(u64::MAX)];
    let one = (0..20u64, 0..40u8, any::<bool>(), 1..8u64, -2..3i64, size);
    let one = one.prop_map(|(time, what, is_bid, id, at, size)| {
        let (kind, side) = if is_bid { (Kind::BID, b'B') } else { (Kind::ASK, b'A') };
        match what {
            0 => price(time, Kind::CLEAR, 0, 0),
            1 => Tick { flags: NO_PRICE, ..price(time, kind, 0, 0) },
            2 => Tick { kind: Kind::FILL, ..order(time, [b'F', side], id, at, size) },
            3..8 => Tick { kind: Kind::TRADE, ..order(time, [b'T', side], id, at, size) },
            8..24 => price(time, kind, at, size),
            _ => order(time, [b"AMC"[usize::from(what % 3)], side], id, at, size),
        }
    });
    prop::collection::vec(one, 0..most).prop_map(|mut all| {
        all.sort_by_key(|tick| tick.event_time_ns);
        all
    })
}

proptest! {
    #[test]
    fn book_equals_the_model_at_each_time(ticks in ticks(120)) {
        for kind in [BookKind::Top, BookKind::Levels, BookKind::Orders] {
            let (_, all) = build(Some(kind), &ticks).unwrap();
            prop_assert!(all.is_sorted_by(|a, b| a.0 < b.0));
            for time in 0..20 {
                let built = all.iter().rfind(|it| it.0 <= time).map(|it| it.1.clone());
                let until = ticks.partition_point(|tick| tick.event_time_ns <= time);
                prop_assert_eq!(built.unwrap_or_default(), model(kind, &ticks[..until]));
            }
        }
    }

    #[test]
    fn follower_equals_the_builder_or_reports_a_late_tick(
        mut ticks in ticks(80),
        changes in prop::collection::vec((0..6u8, 0..3u64, 0..3u64), 80),
    ) {
        for (sequence, (tick, (what, early, delay))) in (1..).zip(ticks.iter_mut().zip(changes)) {
            let time = tick.event_time_ns;
            if what == 0 {
                *tick = order(time, *b"RN", 0, 0, 0);
            }
            tick.sequence = sequence;
            tick.receive_time_ns = time + delay;
            tick.flags |= if what < 3 { 32 } else { 0 };
            tick.event_time_ns = time.saturating_sub(if what < 4 { early } else { 0 });
        }
        for kind in [BookKind::Top, BookKind::Levels, BookKind::Orders] {
            let mut live = follower_of(kind, &[]);
            for (at, tick) in ticks.iter().enumerate() {
                if live.add(tick).unwrap() == Arrival::Late {
                    live = follower_of(kind, &ticks[..=at]);
                }
                let (stored, _) = build(Some(kind), &ticks[..=at]).unwrap();
                prop_assert_eq!(sides(live.book()), sides(&stored));
                prop_assert_eq!(live.book().has_beginning(), stored.has_beginning());
            }
        }
    }

    #[test]
    fn deep_book_follows_ascending_times_without_a_late_tick(
        rows in prop::collection::vec((0..700i64, 0..3u64), 0..1500),
        emptied in 0..700i64,
    ) {
        let rows = (0..).zip(rows.into_iter().chain((emptied / 2..emptied).map(|at| (at, 0))));
        let ticks = Vec::from_iter(rows.map(|(time, row)| price(time, Kind::BID, row.0, row.1)));
        let mut live = follower_of(BookKind::Levels, &[]);
        prop_assert!(ticks.iter().all(|tick| live.add(tick) == Ok(Arrival::InOrder)));
        let last_sizes = BTreeMap::from_iter(ticks.iter().map(|it| (it.price, it.size.into())));
        let levels = last_sizes.into_iter().rev().filter(|(_, size)| *size > 0u128);
        prop_assert!(live.book().bids().map(|it| (it.price, it.size)).eq(levels));
    }

    #[test]
    fn marked_ticks_need_no_kind(mut ticks in ticks(60)) {
        ticks.retain(|tick| tick.kind != Kind::OTHER);
        for (kind, mark) in [(BookKind::Top, mark::BEST), (BookKind::Levels, mark::LEVEL)] {
            for wanted in [None, Some(BookKind::Top), Some(BookKind::Levels)] {
                let (book, _) = build(wanted, &all_marked(&ticks, |_| mark)).unwrap();
                prop_assert_eq!(sides(&book), model(kind, &ticks));
            }
        }
    }

    #[test]
    fn trades_have_the_quotes_of_the_model(
        ticks in ticks(120), (from_ns, to_ns) in (0..10u64, 5..25u64), page in 1..40usize,
        after in prop::collection::btree_set(1..9u64, 0..3), tolerance in prop::option::of(1..4u64),
    ) {
        use mark::{BEST, BEST_AMONG_TRADES, BEST_BEFORE_TRADES};
        let marks = [BEST, BEST, BEST_BEFORE_TRADES, BEST_AMONG_TRADES];
        for kind in [BookKind::Top, BookKind::Levels, BookKind::Orders] {
            let mark = |it: &Tick| match kind {
                BookKind::Top => marks[(it.price + 2 + it.size as i64 % 4) as usize % 4],
                _ => 0,
            };
            let (ticks, times) = (all_marked(&ticks, mark), TimeRange { from_ns, to_ns });
            let options = JoinOptions {
                book: Some(kind),
                tolerance: tolerance.map(Duration::from_nanos),
                after: after.iter().copied().map(Duration::from_nanos).collect(),
            };
            let (mut join, mut all) = (Join::new(times, &options).unwrap(), TradePage::default());
            for some in ticks.chunks(page) {
                some.iter().for_each(|tick| join.add(tick).unwrap());
                all.append(join.take().unwrap());
            }
            all.append(join.end().unwrap());
            let is_trade = |it: &Tick| it.kind == Kind::TRADE && times.contains(it.event_time_ns);
            let places = Vec::from_iter((0..ticks.len()).filter(|at| is_trade(&ticks[*at])));
            prop_assert_eq!(&all.trades, &Vec::from_iter(places.iter().map(|at| ticks[*at])));
            for (quotes, after_ns) in all.quotes.iter().zip([&0].into_iter().chain(&after)) {
                let expected = places.iter().map(|at| {
                    let time_ns = ticks[*at].event_time_ns + after_ns;
                    let of = |ticks: &[Tick], mark| -> Vec<Tick> {
                        let is_it = |it: &&Tick| it.user[1] == word::of(mark, 0, 0);
                        let now = ticks.iter().filter(|it| it.event_time_ns == time_ns);
                        now.filter(is_it).filter(|_| *after_ns == 0).copied().collect()
                    };
                    let earlier = &ticks[..ticks.partition_point(|it| it.event_time_ns < time_ns)];
                    let present = [of(&ticks, marks[2]), of(&ticks[..*at], marks[3])].concat();
                    let mut seen = [earlier, &present].concat();
                    let changes = BookKind::changes(Some(kind));
                    seen.retain(|it| it.kind == Kind::CLEAR || changes.contains(it.kind));
                    let age_ns = time_ns - seen.last().map_or(0, |it| it.event_time_ns);
                    let is_fresh = tolerance.is_none_or(|most_ns| age_ns <= most_ns);
                    if is_fresh { best(kind, &seen) } else { [None; 2] }
                });
                let found = Vec::from_iter(quotes.iter().map(|quote| [quote.bid, quote.ask]));
                prop_assert_eq!(found, Vec::from_iter(expected), "{:?} after {}", kind, after_ns);
            }
        }
    }

    #[test]
    fn book_without_a_kind_is_never_a_guess(ticks in ticks(6)) {
        if let Ok((book, _)) = build(None, &ticks) {
            let all = [BookKind::Top, BookKind::Levels, BookKind::Orders];
            let [top, levels, orders] = all.map(|kind| model(kind, &ticks));
            let (built, empty) = (sides(&book), Sides::default());
            prop_assert_eq!(&top, &levels);
            prop_assert!([(&top, &orders), (&orders, &top)].contains(&(&built, &empty)));
        }
    }
}

#[test]
fn unclear_ticks_are_refused_by_name() {
    let bid = |at, size| price(1, Kind::BID, at, size);
    let add = |id| order(1, *b"AB", id, 5, 1);
    let error = |ticks: &[Tick]| build(None, ticks).err();
    assert_eq!(error(&[bid(5, 1), bid(5, 2), price(2, Kind::ASK, 6, 1)]), None);
    assert_eq!(error(&[bid(5, 1), bid(4, 1)]), Some(BookError::TopOrLevels));
    assert_eq!(error(&[bid(5, 0)]), Some(BookError::TopOrLevels));
    assert_eq!(error(&[add(1), bid(4, 1)]), Some(BookError::Mixed));
    for id in [0, (1 << 48) - 1] {
        assert_eq!(error(&[add(id)]), Some(BookError::OrderWithoutId));
    }
}

#[test]
fn kind_chooses_among_the_books_of_a_symbol() {
    let best = |tick| marked(mark::BEST, tick);
    let level = |tick| marked(mark::LEVEL, tick);
    let ticks = [
        level(price(1, Kind::BID, 3, 1)),
        best(price(2, Kind::BID, 5, 1)),
        level(price(3, Kind::CLEAR, 0, 0)),
        level(price(3, Kind::BID, 4, 1)),
        level(price(3, Kind::BID, 2, 1)),
        best(price(4, Kind::ASK, 6, 1)),
        order(5, *b"RN", 0, 0, 0),
        order(5, *b"AA", 1, 9, 1),
    ];
    let prices = |kind| {
        let (book, _) = build(Some(kind), &ticks).unwrap();
        Vec::from_iter(book.bids().chain(book.asks()).map(|level| level.price))
    };
    let all = [BookKind::Top, BookKind::Levels, BookKind::Orders].map(prices);
    assert_eq!(all, [vec![5, 6], vec![4, 2], vec![9]]);
    assert_eq!(build(None, &ticks).err(), Some(BookError::Mixed));
}

#[test]
fn book_knows_whether_it_has_its_beginning() {
    let has = |kind, ticks: &[Tick]| build(Some(kind), ticks).unwrap().0.has_beginning();
    let clear = price(1, Kind::CLEAR, 0, 0);
    let bid = price(2, Kind::BID, 5, 1);
    assert!(has(BookKind::Top, &[bid]) && has(BookKind::Levels, &[clear, bid]));
    assert!(!has(BookKind::Levels, &[bid]));
    assert!(!has(BookKind::Top, &[marked(mark::BEST, bid)]), "retention has dropped the ask");
    let add = order(2, *b"AB", 7, 5, 1);
    let cancel = order(3, *b"CB", 7, 5, 1);
    assert!(has(BookKind::Orders, &[clear, add, cancel]));
    assert!(!has(BookKind::Orders, &[clear, cancel]), "the order was deleted");
}

proptest! {
    #[test]
    fn book_that_claims_its_beginning_has_lost_nothing_to_deletions(
        rows in prop::collection::vec((0..5usize, 1..4i64, 0..3u64), 1..30),
        deleted in prop::collection::vec((0..30u64, 0..6u64), 0..3),
        kind in prop::sample::select(&[BookKind::Top, BookKind::Levels][..]),
    ) {
        let kinds = [Kind::CLEAR, Kind::BID, Kind::ASK, Kind::BID, Kind::ASK];
        let all = Vec::from_iter((0..).zip(rows).map(|(time, (of, at, size))| {
            Tick { sequence: time, ..price(time, kinds[of], at, size) }
        }));
        let holes = Vec::from_iter(deleted.iter().map(|&(first_ns, length)| {
            let (last_ns, kinds) = (first_ns + length, KindSet::ALL);
            Hole { first_ns, last_ns, kinds, sequence: 30, is_empty: false, is_continued: false }
        }));
        let is_gone = |time| holes.iter().any(|it| (it.first_ns..=it.last_ns).contains(&time));
        let mut check = |book: &Book| {
            let whole = &all[..=book.quote().time_ns as usize];
            let mut kept = whole.iter().rev().take_while(|it| !is_gone(it.event_time_ns));
            match book.has_beginning() {
                true => assert_eq!(sides(book), model(kind, whole)),
                false => assert!(kept.all(|tick| tick.kind != Kind::CLEAR)),
            }
        };
        let mut builder = Builder::new(Some(kind)).with_holes(holes.clone());
        for tick in all.iter().filter(|tick| !is_gone(tick.event_time_ns)) {
            builder.add(tick, &mut check).unwrap();
        }
        builder.end(u64::MAX, &mut check).unwrap();
    }
}

/// The second snapshot has older event times than the ticks of the first day.
#[test]
fn snapshots_take_effect_when_they_were_received() {
    let at = |receive_time_ns, flags, tick| Tick { receive_time_ns, flags, ..tick };
    let mut ticks = [
        at(100, 40, order(1, *b"RN", 0, 0, 0)),
        at(100, 40, order(1, *b"AB", 1, 9, 1)),
        at(100, 168, order(5, *b"AB", 2, 8, 1)),
        at(101, 128, order(99, *b"AB", 3, 9, 2)),
        at(151, 128, order(150, *b"CB", 1, 9, 1)),
        at(200, 40, order(5, *b"RN", 0, 0, 0)),
        at(200, 168, order(5, *b"AB", 2, 8, 1)),
    ];
    let best = |(time, [bids, _]): &(u64, Sides)| (*time, bids[0].price, bids[0].size, bids.len());
    // A clear has the time of its oldest order, or a later one.
    for times in [[1, 5], [50, 120], [100, 200]] {
        [ticks[0].event_time_ns, ticks[5].event_time_ns] = times;
        let (book, all) = build(None, &ticks).unwrap();
        let expected = [(100, 9, 3, 2), (150, 9, 2, 2), (200, 8, 1, 1)];
        assert_eq!(Vec::from_iter(all.iter().map(best)), expected);
        assert!(book.has_beginning());
    }
}

#[test]
fn venue_with_only_best_prices_replaces_the_side() {
    let top = |time, at, flags| Tick { flags, ..order(time, *b"AA", 0, at, at as u64) };
    let (_, all) = build(None, &[top(1, 5, 64), top(2, 6, 64), top(3, 0, 64 | NO_PRICE)]).unwrap();
    let asks = all.iter().map(|(_, [_, asks])| Vec::from_iter(asks.iter().map(|it| it.price)));
    assert_eq!(Vec::from_iter(asks), [vec![5], vec![6], vec![]]);
}

#[test]
fn order_without_a_price_is_on_no_level() {
    let market = |time, action| Tick { flags: NO_PRICE, ..order(time, [action, b'A'], 2, 0, 3) };
    let ticks =
        [order(1, *b"RN", 0, 0, 0), order(1, *b"AA", 1, 5, 1), market(2, b'A'), market(3, b'C')];
    let (book, all) = build(None, &ticks).unwrap();
    assert!(all.iter().all(|(_, [_, asks])| asks[0].price == 5) && book.has_beginning());
}

#[test]
fn middle_is_rounded_down() {
    let mid = |bid, ask| Quote { time_ns: 0, bid: Some((bid, 0)), ask: Some((ask, 0)) }.mid();
    assert_eq!([mid(1, 2), mid(-2, -1), mid(i64::MAX, i64::MAX)], [1, -2, i64::MAX].map(Some));
}
