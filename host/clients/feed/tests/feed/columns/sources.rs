//! Books equal a model that only follows the vendors' descriptions: each venue has a book, its
//! records apply in their order, and a roll begins a new one.

use proptest::prelude::*;
use std::collections::BTreeMap;
use zepto_abi::{Kind, Tick};
use zepto_feed::{Clock, Direction, EmptySide, Options, Rules};
use zepto_market::{Arrival, Book, Builder, Flaws, Follower, Join, JoinOptions, Venue};
use zepto_store::query::TimeRange;

use super::books::{short, ticks};
use super::{TIME_NS, UNIT, named, open, rows};

/// The prices and sizes of the bids and of the asks, each the best first.
type Sides = [Vec<(i64, u64)>; 2];

/// The publishers of the records: two of US stocks, and one that is not known.
const VENUES: [u64; 3] = [39, 40, 800];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Schema {
    Orders,
    Top,
    Pictures,
    TardisLevels,
    MassiveQuotes,
}

/// One step of a made-up market.
#[derive(Clone, Copy, Debug)]
struct Step {
    venue: usize,
    /// How long before its receipt it has happened.
    age_ns: u64,
    /// Cancels a part of an order if it exists, and else adds it. An odd id is that of a bid.
    id: u64,
    price: i64,
    size: u64,
    has_trade: bool,
    rolls: bool,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let age_ns = prop_oneof![3 => Just(0), 1 => 0..60u64];
    let rarely = prop::bool::weighted;
    let step = (0..3usize, age_ns, 1..7u64, 1..4i64, 1..4u64, rarely(0.2), rarely(0.04)).prop_map(
        |(venue, age_ns, id, price, size, has_trade, rolls)| Step {
            venue,
            age_ns,
            id,
            price,
            size,
            has_trade,
            rolls,
        },
    );
    prop::collection::vec(step, 1..60)
}

/// A file, and what its vendor says about it.
#[derive(Default)]
struct Made {
    text: String,
    /// The time from which a venue has a book, in the order of the rows.
    books: Vec<(u64, usize, Sides)>,
    /// The time and the venue of each trade, and the quote of its row.
    trades: Vec<(u64, usize, Sides)>,
}

#[derive(Default)]
struct Exchange {
    /// The price and size by id.
    orders: BTreeMap<u64, (i64, u64)>,
    instrument: u64,
    since_ns: u64,
}

impl Exchange {
    fn sides(&self, depth: usize) -> Sides {
        let side = |rest| self.orders.iter().filter(move |(id, _)| *id % 2 == rest).map(|it| *it.1);
        summed([side(1).collect(), side(0).collect()], depth)
    }
}

fn summed([bids, asks]: Sides, depth: usize) -> Sides {
    let [bids, asks] = [bids, asks].map(|side| {
        let mut levels = BTreeMap::new();
        side.into_iter().for_each(|(price, size)| *levels.entry(price).or_default() += size);
        levels.into_iter()
    });
    [bids.rev().take(depth).collect(), asks.take(depth).collect()]
}

/// The price and size of a level of each side, as columns.
fn columns(sides: &Sides, level: usize) -> String {
    let shown =
        |side: &Vec<_>| side.get(level).map_or(",0".into(), |(at, size)| format!("{at}.0,{size}"));
    sides.each_ref().map(shown).join(",")
}

impl Schema {
    fn header(self) -> String {
        let databento =
            "ts_recv,ts_event,rtype,publisher_id,instrument_id,symbol,flags,action,side,price,size";
        let level = |n| format!("bid_px_0{n},bid_sz_0{n},ask_px_0{n},ask_sz_0{n}");
        match self {
            Self::Orders => format!("{databento},order_id\n"),
            Self::Top => format!("{databento},{}\n", level(0)),
            Self::Pictures => format!("{databento},{},{}\n", level(0), level(1)),
            Self::TardisLevels => {
                "local_timestamp,timestamp,exchange,symbol,is_snapshot,side,price,amount\n".into()
            }
            Self::MassiveQuotes => "sip_timestamp,participant_timestamp,ticker,bid_price,bid_size,\
                                    ask_price,ask_size\n"
                .into(),
        }
    }

    fn has_venues(self) -> bool {
        matches!(self, Self::Orders | Self::Top | Self::Pictures)
    }

    fn depth(self) -> usize {
        match self {
            Self::Top | Self::MassiveQuotes => 1,
            Self::Pictures => 2,
            Self::Orders | Self::TardisLevels => usize::MAX,
        }
    }

    fn make(self, steps: &[Step]) -> Made {
        let mut made = Made { text: self.header(), ..Made::default() };
        let mut exchanges: [Exchange; 3] = Default::default();
        for (row, step) in (10..).zip(steps) {
            let venue = if self.has_venues() { step.venue } else { 0 };
            let exchange = &mut exchanges[venue];
            let received_ns = TIME_NS + 10 * row;
            let event_ns = received_ns - 1 - step.age_ns;
            if step.rolls && self.has_venues() {
                exchange.orders.clear();
                exchange.instrument += 1;
            }
            let is_bid = step.id % 2 == 1;
            let new = if is_bid { 10 - step.price } else { 10 + step.price };
            let order = exchange.orders.entry(step.id).or_insert((new, 0));
            let action = if order.1 == 0 { 'A' } else { 'C' };
            let size = if action == 'A' { step.size } else { step.size.min(order.1) };
            order.1 = if action == 'A' { size } else { order.1 - size };
            let price = order.0;
            exchange.orders.retain(|_, order| order.1 > 0);
            let sides = exchange.sides(self.depth());

            let has_trade = step.has_trade && matches!(self, Self::Top | Self::Pictures);
            let record = format!(
                "{},{},A,128,{},{},{price}.0,{size}",
                VENUES[venue],
                exchange.instrument,
                if has_trade { 'T' } else { action },
                if is_bid { 'B' } else { 'A' }
            );
            let rest = match self {
                // Equal ids at all venues, and ids that differ only in their upper bits.
                Self::Orders => format!("160,{record},{}", (step.id % 4) << 60 | (1 + step.id / 4)),
                Self::Top => format!("1,{record},{}", columns(&sides, 0)),
                Self::Pictures => {
                    format!("10,{record},{},{}", columns(&sides, 0), columns(&sides, 1))
                }
                Self::TardisLevels => {
                    let level = sides[usize::from(!is_bid)].iter().find(|level| level.0 == price);
                    let side = if is_bid { "bid" } else { "ask" };
                    format!("kraken,A,{},{side},{price},{}", row == 10, level.map_or(0, |it| it.1))
                }
                Self::MassiveQuotes => format!("A,{}", columns(&sides, 0)),
            };
            made.text += &format!("{received_ns},{event_ns},{rest}\n");
            exchange.since_ns = exchange.since_ns.max(event_ns);
            made.books.push((exchange.since_ns, venue, sides.clone()));
            made.trades.extend(has_trade.then_some((event_ns, venue, sides)));
        }
        made
    }
}

impl Made {
    /// The books of all venues from the rows that have taken effect before a time.
    fn before(&self, time_ns: u64) -> [Sides; 3] {
        let mut all: [Sides; 3] = Default::default();
        for (_, venue, sides) in self.books.iter().filter(|book| book.0 < time_ns) {
            all[*venue] = sides.clone();
        }
        all
    }
}

fn sum_of(books: &[Sides], depth: usize) -> Sides {
    summed([0, 1].map(|side| books.iter().flat_map(|book| book[side].clone()).collect()), depth)
}

fn whole(price: i64, size: u128) -> (i64, u64) {
    (price / UNIT, (size / UNIT as u128) as u64)
}

fn sides_of(book: &Book) -> Sides {
    let level = |level: zepto_market::Level| whole(level.price, level.size);
    [book.bids().map(level).collect(), book.asks().map(level).collect()]
}

fn book_of(ticks: &[Tick], venue: Option<Venue>, before_ns: u64) -> Book {
    let mut builder = Builder::new(None).at_venue(venue);
    for tick in ticks.iter().filter(|tick| tick.event_time_ns < before_ns) {
        builder.add(tick, &mut |_| ()).expect("a book");
    }
    builder.end(before_ns - 1, &mut |_| ()).expect("a book")
}

/// The bid and the ask of each trade, and their flaws.
fn joined(ticks: &[Tick]) -> (Vec<Sides>, Flaws) {
    let mut join = Join::new(TimeRange::ALL, &JoinOptions::default()).expect("a join");
    ticks.iter().for_each(|tick| join.add(tick).expect("a book"));
    let quotes = join.end().expect("a book").quotes.remove(0);
    let side = |side: Option<_>| Vec::from_iter(side.map(|(price, size)| whole(price, size)));
    (quotes.iter().map(|quote| [side(quote.bid), side(quote.ask)]).collect(), join.flaws())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(600))]

    #[test]
    fn each_venue_has_the_book_of_its_rows_in_their_order(
        steps in steps(),
        schema in prop::sample::select(&[
            Schema::Orders, Schema::Top, Schema::Pictures, Schema::TardisLevels,
            Schema::MassiveQuotes,
        ][..]),
    ) {
        let made = schema.make(&steps);
        let depth = schema == Schema::Pictures;
        let mut ticks = ticks(&made.text, &Options { depth, ..Options::default() });
        for time_ns in made.books.iter().flat_map(|book| [book.0, book.0 + 1]) {
            let books = made.before(time_ns);
            let book = book_of(&ticks, None, time_ns);
            prop_assert_eq!(sides_of(&book), sum_of(&books, usize::MAX), "{}", made.text);
            prop_assert_eq!(book.flaws().crossed_ns, None);
            for (code, own) in VENUES.into_iter().zip(books).filter(|_| schema.has_venues()) {
                prop_assert_eq!(sides_of(&book_of(&ticks, Venue::numbered(code), time_ns)), own);
            }
        }

        // A trade gets the quote of its own row, and those of the other venues before its time.
        let mut trades = made.trades.clone();
        trades.sort_by_key(|trade| trade.0);
        let are_apart = trades.windows(2).all(|pair| pair[0].0 < pair[1].0);
        if schema == Schema::Top && are_apart {
            let expected = trades.into_iter().map(|(time_ns, venue, own)| {
                let mut books = made.before(time_ns);
                books[venue] = own;
                sum_of(&books, 1)
            });
            prop_assert_eq!(joined(&ticks).0, Vec::from_iter(expected), "{}", made.text);
        }

        // A live book takes the ticks as they come, and never has to be read again.
        ticks.sort_by_key(|tick| tick.sequence);
        let mut follower = Follower::default();
        for tick in &ticks {
            prop_assert_eq!(follower.add(tick), Ok(Arrival::InOrder));
        }
        prop_assert_eq!(sides_of(follower.book()), sum_of(&made.before(u64::MAX), usize::MAX));
    }
}

/// Records of orders. Each row has the event time, the receive time, the flags and the rest.
fn orders(rows: &str) -> String {
    let line = |row: &str| {
        let [event, received, rest] = Vec::from_iter(row.splitn(3, ','))[..] else {
            panic!("{row}")
        };
        let [event, received] =
            [event, received].map(|it| TIME_NS + it.parse::<u64>().expect("a time"));
        format!("{received},{event},160,1,7,A,{rest}\n")
    };
    Schema::Orders.header() + &String::from_iter(rows.split_whitespace().map(line))
}

#[test]
fn stored_tick_keeps_the_vendors_time() {
    let text = orders("5,10,128,A,B,9.0,2,1 3,11,128,C,B,9.0,1,1");
    let marks = ticks(text, &Options::default());
    let marks = marks.iter().map(|it| (it.event_time_ns - TIME_NS, (it.user[1] >> 56) as u8));
    assert_eq!(Vec::from_iter(marks), [(3, b'C'), (5, b'A'), (5, b'c')]);
}

#[test]
fn receive_times_show_the_direction_of_a_file() {
    let header = "received,time,bid,ask\n";
    let [first, second] = ["1723161605,1723161604,1,2\n", "1723161606,1723161601,3,4\n"];
    for text in [[header, first, second].concat(), [header, second, first].concat()] {
        let book = book_of(&ticks(text, &named("", "A")), None, u64::MAX);
        assert_eq!(sides_of(&book), [[(3, 0)], [(4, 0)]]);
    }
}

#[test]
fn rows_without_receive_times_follow_their_event_times() {
    let text = "time,bid,ask\n1723161603,1,2\n1723161601,3,4\n1723161604,5,6\n";
    let options = Options { direction: Some(Direction::Forward), ..named("", "A") };
    let book = book_of(&ticks(text, &options), None, 1_723_161_603_000_000_001);
    assert_eq!(sides_of(&book), [[(1, 0)], [(2, 0)]]);
}

#[test]
fn row_from_the_far_future_holds_up_no_other() {
    let text = orders("1,5,128,A,B,9.0,2,1 86400000000000,6,128,A,B,8.0,2,2 3,7,128,C,B,9.0,2,1");
    let book = book_of(&ticks(text, &Options::default()), None, TIME_NS + 4);
    assert_eq!(sides_of(&book), Sides::default());
}

#[test]
fn orders_by_receive_time_show_only_whole_events() {
    // The second packet has two events. The next event spans two packets, and a fill ends the last.
    let text = orders(
        "0,5,0,R,N,,0,0 0,5,0,A,B,100.0,5,1 0,5,128,A,A,104.0,5,2 \
         10,30,128,A,A,101.0,1,3 20,30,0,T,B,101.0,1,4 20,30,0,F,A,101.0,1,3 20,30,128,C,A,101.0,1,3 \
         40,50,0,A,B,105.0,1,5 40,60,128,M,A,106.0,5,2 70,80,0,C,B,105.0,1,5 70,80,128,F,A,1.0,1,2",
    );
    let ticks = ticks(text, &Options { clock: Clock::Receive, ..Options::default() });
    assert_eq!(joined(&ticks), (vec![[vec![(100, 5)], vec![(101, 1)]]], Flaws::default()));
    let without_deals = Vec::from_iter(
        ticks.into_iter().filter(|tick| !matches!(tick.kind, Kind::TRADE | Kind::FILL)),
    );
    let best = |before_ns| {
        sides_of(&book_of(&without_deals, None, TIME_NS + before_ns)).map(|side| side[0].0)
    };
    assert_eq!([51, 61, 81].map(best), [[100, 104], [105, 106], [100, 106]]);
}

#[test]
fn first_event_after_a_reset_or_a_snapshot_is_whole_too() {
    for beginning in ["0,5,128,R,N,,0,0", "0,5,32,R,N,,0,0 0,5,160,A,A,104.0,5,2"] {
        let text = orders(&format!("{beginning} 10,20,0,A,B,9.0,1,1 10,30,128,C,B,9.0,1,1"));
        let ticks = ticks(text, &Options { clock: Clock::Receive, ..Options::default() });
        assert_eq!(book_of(&ticks, None, TIME_NS + 25).bids().count(), 0, "{beginning}");
    }
}

#[test]
fn gap_that_the_vendor_flags_lasts_until_the_next_clear() {
    let text = orders(
        "0,0,128,R,N,,0,0 1,2,128,A,B,9.0,1,1 2,3,132,T,B,9.0,1,0 3,4,128,A,A,11.0,1,2 \
         4,5,128,A,A,12.0,1,3 5,6,128,R,N,,0,0",
    );
    let ticks = ticks(text, &Options::default());
    let has_gap = |before_ns| book_of(&ticks, None, TIME_NS + before_ns).flaws().has_gap;
    assert_eq!([2, 4, 5, 6].map(has_gap), [false, true, true, false]);
}

#[test]
fn gap_in_binances_update_numbers_shows() {
    let file = |previous: u64| {
        format!(
            "symbol,timestamp,first_update_id,last_update_id,side,update_type,price,qty,pu\n\
             A,1723161600000,10,10,b,snap,9,1,-1\nA,1723161600001,8,12,b,set,9,2,7\n\
             A,1723161600001,8,12,a,set,11,2,7\nA,1723161600002,20,22,b,set,9,3,{previous}\n"
        )
    };
    let has_gap = |text| book_of(&ticks(text, &Options::default()), None, u64::MAX).flaws().has_gap;
    assert_eq!([12, 13].map(file).map(has_gap), [false, true]);
}

#[test]
fn sample_closes_its_interval() {
    let text = "ts_recv,ts_event,rtype,publisher_id,symbol,bid_px_00,ask_px_00,bid_sz_00,ask_sz_00\n\
                2024-08-09T10:01:00Z,,196,1,A,9.0,11.0,1,1\n";
    let sample = ticks(text, &Options::default())[0];
    assert_eq!(sample.receive_time_ns % 60_000_000_000, 0);
    assert_eq!(sample.event_time_ns, sample.receive_time_ns - 1);
}

#[test]
fn consolidated_quote_has_one_book_and_its_trade_a_venue() {
    let text = "ts_recv,ts_event,rtype,publisher_id,symbol,action,side,price,size,bid_px_00,\
                ask_px_00,bid_sz_00,ask_sz_00,bid_pb_00,ask_pb_00\n\
                2024-08-09T10:00:01Z,2024-08-09T10:00:01Z,177,30,A,A,B,9.0,1,9.0,11.0,1,1,20,21\n\
                2024-08-09T10:00:02Z,2024-08-09T10:00:02Z,177,22,A,T,B,8.0,1,8.0,12.0,1,1,22,23\n";
    let ticks = ticks(text, &Options::default());
    let venues = ticks.iter().map(|tick| Venue::code(Venue::of(tick)));
    assert_eq!(Vec::from_iter(venues), [0, 0, 0, 0, 22]);
    assert_eq!(sides_of(&book_of(&ticks, None, u64::MAX)), [[(8, 1)], [(12, 1)]]);
}

const TAPE: &str = "DATE,TIME_M,SYM_ROOT,EX,BID,BIDSIZ,ASK,ASKSIZ\n";

#[test]
fn quote_of_a_venue_lasts_a_session_but_no_night() {
    let rows = "20240808,09:30:00,A,N,50,1,52,1\n20240808,16:15:00,A,P,49,1,53,1\n\
                20240808,20:00:00,A,K,51,1,54,1\n20240809,04:00:00,A,P,40,1,53,1\n";
    let ticks = ticks(format!("{TAPE}{rows}"), &Options::default());
    let bids =
        |ticks| Vec::from_iter(book_of(ticks, None, u64::MAX).bids().map(|it| it.price / UNIT));
    assert_eq!(bids(&ticks[..4]), [50, 49]);
    assert_eq!(bids(&ticks), [40]);
    assert!(book_of(&ticks, None, u64::MAX).has_beginning(), "the unchanged ask has a tick");
}

#[test]
fn only_a_venues_own_prices_cross_its_book() {
    let flaws = |rows: &str| {
        book_of(&ticks(format!("{TAPE}{rows}"), &Options::default()), None, u64::MAX).flaws()
    };
    let apart = "20240808,09:30:00,A,N,50,1,52,1\n20240808,09:30:01,A,P,53,1,54,1\n";
    assert_eq!(flaws(apart), Flaws::default());
    assert!(flaws("20240808,09:30:00,A,N,53,1,52,1\n").crossed_ns.is_some());
}

#[test]
fn zeros_and_placeholders_are_empty_sides() {
    let text = "time,bid,bid_size,ask,ask_size\n1723161601,9,1,11,1\n1723161602,0,0,12,1\n\
                1723161603,8,1,999999.9999,0\n1723161604,-999999.9999,0,999999.9999,1\n";
    let best = |empty_side, second: u64| {
        let ticks = ticks(text, &Options { empty_side, ..named("", "A") });
        let book = book_of(&ticks, None, (1_723_161_600 + second) * 1_000_000_000 + 1);
        sides_of(&book).map(|side| side.first().map_or(0, |level| level.0))
    };
    assert_eq!([2, 3, 4].map(|second| best(None, second)), [[0, 12], [8, 0], [0, 999_999]]);
    let unchanged = [2, 3, 4].map(|second| best(Some(EmptySide::Unchanged), second));
    assert_eq!(unchanged, [[9, 12], [8, 12], [8, 999_999]]);
}

#[test]
fn repeated_quote_confirms_the_book_with_one_tick() {
    let text = "time,bid,ask\n1723161601,9,11\n1723161601,9,11\n1723161605,9,11\n";
    assert_eq!(short(text, &named("", "A")).len(), 3);
    let book = book_of(&ticks(text, &named("", "A")), None, u64::MAX);
    assert_eq!(book.changed_ns(), Some(1_723_161_605_000_000_000));
}

#[test]
fn earlier_rules_give_no_extras_and_no_further_ticks() {
    let step = |venue, age_ns| Step {
        venue,
        age_ns,
        id: 1,
        price: 1,
        size: 1,
        has_trade: false,
        rolls: false,
    };
    let made = Schema::Orders.make(&[step(0, 0), step(0, 50), step(1, 0)]);
    let options = Options::default().with_rules(Rules::OneBook);
    let rows = rows(&mut *open(made.text, &options).unwrap()).unwrap();
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.tick(5).user[0])), [5; 3]);
}

#[test]
fn plain_bids_whose_times_step_back_are_counted_in_csv_and_parquet() {
    // The second bid of A was received after the first, and has an earlier time.
    let rows = [(5, 10, "A"), (6, 11, "B"), (3, 12, "A"), (7, 13, "A")].repeat(3000);
    let row = |(turn, (time, received, symbol)): (u64, (u64, u64, &str))| {
        let [time, received] =
            [time, received].map(|ns| (super::TIME_NS + turn / 4 * 20 + ns).to_string());
        vec![time, received, symbol.into(), "bid".into(), "10".into(), "1".into()]
    };
    let rows = Vec::from_iter((0..).zip(rows).map(row));
    let lines = String::from_iter(rows.iter().map(|row| row.join(",") + "\n"));
    let csv = format!("time,received,symbol,kind,price,size\n{lines}").into_bytes();
    let types = "int64 time,int64 received,binary symbol (STRING),binary kind (STRING),int64 price,\
                 int64 size";
    let parquet = super::parquet::written(&Vec::from_iter(types.split(',')), &rows, 0);
    for input in [csv, parquet] {
        for (clock, count) in [(zepto_feed::Clock::Event, 3000), (zepto_feed::Clock::Receive, 0)] {
            let mut feed = super::open(&input, &Options { clock, ..Options::default() }).unwrap();
            assert_eq!(super::rows(&mut *feed).unwrap().len(), rows.len());
            let notes = feed.notes().counts().iter();
            let advised = notes.filter(|(note, _)| note.contains("--time recv"));
            assert_eq!(advised.map(|(_, count)| count).sum::<u64>(), count);
        }
    }
}
