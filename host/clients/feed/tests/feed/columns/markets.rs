//! A made-up market, written as each vendor describes its files, gives that market's trades and
//! best quotes. Its times step back, and it has several venues where the vendor can say so.
//! `sources` does the same for whole books, with receive times and rolls.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use jiff::tz::{TimeZone, offset};
use zepto_abi::Kind;
use zepto_core::hash::mix;
use zepto_feed::{Options, Vendor};
use zepto_market::{Builder, Venue, word};

use super::books::ticks;
use super::{UNIT, of_vendor};

/// A vendor's file: its header, and a row in which capitals within braces stand for values.
struct Form {
    vendor: Vendor,
    header: &'static str,
    row: &'static str,
}

const fn form(vendor: Vendor, header: &'static str, row: &'static str) -> Form {
    Form { vendor, header, row }
}

/// `{BUY|SELL}` is written as its first word if the taker has bought.
const TRADES: [Form; 12] = [
    form(
        Vendor::Alpaca,
        "",
        concat!(
            r#"[{"T":"t","S":"A","i":{ID},"x":"{LETTER}","p":{PRICE},"s":{SIZE},"#,
            r#""t":"{ISO}","c":[" "],"z":"A"}]"#
        ),
    ),
    form(Vendor::Binance, "", "{ID},{PRICE},{SIZE},0,{MS},{False|True},True"),
    form(
        Vendor::Bitmex,
        "timestamp,symbol,side,size,price,tickDirection,trdMatchID",
        "{KDB},A,{Buy|Sell},{SIZE},{PRICE},PlusTick,a-b",
    ),
    form(
        Vendor::Bybit,
        "timestamp,symbol,side,size,price,tickDirection,trdMatchID",
        "{SECONDS},A,{Buy|Sell},{SIZE},{PRICE},PlusTick,a-b",
    ),
    // The side is the maker's.
    form(Vendor::Coinbase, "trade_id,side,size,price,time", "{ID},{sell|buy},{SIZE},{PRICE},{ISO}"),
    // A is the ask, which a seller has.
    form(
        Vendor::Databento,
        "ts_recv,ts_event,rtype,publisher_id,instrument_id,action,side,price,size,flags,symbol",
        "{RECEIVED},{NS},0,{NUMBER},7,T,{B|A},{PRICE}000000000,{SIZE},0,A",
    ),
    form(Vendor::Kraken, "", "{SECONDS},{PRICE},{SIZE},{b|s},l,,{ID}"),
    form(
        Vendor::Massive,
        "ticker,conditions,correction,exchange,id,participant_timestamp,price,sip_timestamp,size",
        "A,,0,{NUMBER},{ID},{NS},{PRICE},{RECEIVED},{SIZE}",
    ),
    form(
        Vendor::MetaTrader,
        "time,bid,ask,last,volume,time_msc,flags,volume_real",
        "0,1,2,{PRICE},{SIZE},{MS},{56|88},{SIZE}",
    ),
    form(Vendor::Okx, "", "{ID},{buy|sell},{SIZE},{PRICE},{MS}"),
    form(
        Vendor::Taq,
        "DATE,TIME_M,EX,SYM_ROOT,TR_SCOND,SIZE,PRICE,TR_CORR",
        "{NEW_YORK},{LETTER},A,,{SIZE},{PRICE},00",
    ),
    form(
        Vendor::Tardis,
        "exchange,symbol,timestamp,local_timestamp,id,side,price,amount",
        "okex,A,{MS}000,{RECEIVED},{ID},{buy|sell},{PRICE},{SIZE}",
    ),
];

/// The bid is the price, and the ask is 9 above it.
const QUOTES: [Form; 7] = [
    form(
        Vendor::Alpaca,
        "",
        concat!(
            r#"[{"T":"q","S":"A","bx":"{LETTER}","bp":{PRICE},"bs":1,"#,
            r#""ax":"N","ap":{ASK},"as":1,"t":"{ISO}"}]"#
        ),
    ),
    form(
        Vendor::Bitmex,
        "timestamp,symbol,bidSize,bidPrice,askPrice,askSize",
        "{KDB},A,1,{PRICE},{ASK},1",
    ),
    form(Vendor::Dukascopy, "Gmt time,Ask,Bid,AskVolume,BidVolume", "{DOTTED},{ASK},{PRICE},1,1"),
    form(Vendor::HistData, "", "{EST},{PRICE},{ASK},0"),
    form(
        Vendor::MetaTrader,
        "<DATE>\t<TIME>\t<BID>\t<ASK>\t<LAST>\t<VOLUME>\t<FLAGS>",
        "{TABBED}\t{PRICE}\t{ASK}\t\t\t6",
    ),
    form(
        Vendor::Taq,
        "DATE,TIME_M,EX,BID,BIDSIZ,ASK,ASKSIZ,SYM_ROOT",
        "{NEW_YORK},{LETTER},{PRICE},1,{ASK},1,A",
    ),
    form(
        Vendor::Tardis,
        "exchange,symbol,timestamp,local_timestamp,ask_amount,ask_price,bid_price,bid_amount",
        "okex,A,{MS}000,,1,{ASK},{PRICE},1",
    ),
];

#[derive(Clone, Copy)]
struct Event {
    row: u64,
    time_ms: u64,
    venue: usize,
    price: u64,
    size: u64,
    is_buy: bool,
}

const START_MS: u64 = 1_723_210_200_000;
const LETTERS: [&str; 3] = ["N", "P", "D"];
const NUMBERS: [&str; 3] = ["39", "40", "41"];

/// Every fifth event is older than those just before it. No two have the same time.
fn events(seed: u64) -> Vec<Event> {
    let event = |row: u64| {
        let bits = mix(seed * 1000 + row);
        let time_ms = START_MS + 1000 * row - if row % 5 == 4 { 2001 + bits % 900 } else { 0 };
        let [venue, price, size, side] = [8, 16, 24, 32].map(|shift| (bits >> shift) % 3);
        Event {
            row,
            time_ms,
            venue: venue as usize,
            price: 100 + price,
            size: 1 + size,
            is_buy: side == 0,
        }
    };
    (0..200).map(event).collect()
}

impl Form {
    fn line(&self, event: &Event) -> String {
        let time = Timestamp::from_millisecond(event.time_ms as i64).expect("a time");
        let at =
            |zone: TimeZone, form: &str| time.to_zoned_datetime(zone).strftime(form).to_string();
        let value = |name: &str| match name {
            "ID" => event.row.to_string(),
            "PRICE" => event.price.to_string(),
            "ASK" => (event.price + 9).to_string(),
            "SIZE" => event.size.to_string(),
            "LETTER" => LETTERS[event.venue].into(),
            "NUMBER" => NUMBERS[event.venue].into(),
            "MS" => event.time_ms.to_string(),
            "NS" => format!("{}000000", event.time_ms),
            "RECEIVED" => format!("{}000000", START_MS + 1000 * event.row + 5),
            "SECONDS" => format!("{}.{:03}", event.time_ms / 1000, event.time_ms % 1000),
            "ISO" => time.to_string(),
            "KDB" => at(TimeZone::UTC, "%Y-%m-%dD%H:%M:%S%.9f"),
            "DOTTED" => at(TimeZone::UTC, "%d.%m.%Y %H:%M:%S%.3f"),
            "TABBED" => at(TimeZone::UTC, "%Y.%m.%d\t%H:%M:%S%.3f"),
            "NEW_YORK" => at(TimeZone::fixed(offset(-4)), "%Y%m%d,%H:%M:%S%.6f"),
            "EST" => at(TimeZone::fixed(offset(-5)), "%Y%m%d %H%M%S%3f"),
            _ => match name.split_once('|') {
                Some((buy, sell)) => if event.is_buy { buy } else { sell }.into(),
                None => format!("{{{name}}}"),
            },
        };
        let mut pieces = self.row.split('{');
        let first = pieces.next().unwrap_or_default().to_owned();
        let filled = pieces.map(|piece| match piece.split_once('}') {
            Some((name, rest)) => value(name) + rest,
            None => format!("{{{piece}"),
        });
        first + &String::from_iter(filled) + "\n"
    }

    fn ticks(&self, events: &[Event]) -> Vec<zepto_abi::Tick> {
        let lines = String::from_iter(events.iter().map(|event| self.line(event)));
        let text = format!("{}\n{lines}", self.header);
        let is_local = self.vendor == Vendor::MetaTrader;
        let zone = is_local.then_some(jiff::tz::TimeZone::UTC);
        let options = Options { zone, ..of_vendor(self.vendor, "A") };
        ticks(text.trim_start(), &options)
    }

    /// The venue of an event, if the row has one for the whole record.
    fn venue(&self, event: &Event) -> Option<Venue> {
        let codes = [(",{LETTER}", LETTERS), ("\"x\":\"{LETTER}", LETTERS), ("{NUMBER}", NUMBERS)];
        let (_, codes) = codes.into_iter().find(|(name, _)| self.row.contains(name))?;
        codes[event.venue].parse().ok()
    }
}

fn by_time(mut events: Vec<Event>) -> Vec<Event> {
    events.sort_by_key(|event| event.time_ms);
    events
}

#[test]
fn every_vendor_has_a_form() {
    let names = BTreeSet::from_iter(TRADES.iter().chain(&QUOTES).map(|it| it.vendor.to_string()));
    assert_eq!(names, BTreeSet::from(Vendor::ALL.map(|(_, name)| name.to_owned())));
}

#[test]
fn each_vendor_gives_the_trades_of_the_market() {
    for (seed, form) in (0..).zip(TRADES.iter().cycle().take(10 * TRADES.len())) {
        let events = events(seed);
        let ticks = form.ticks(&events).into_iter().filter(|tick| tick.kind == Kind::TRADE);
        let found = ticks.map(|it| {
            let numbers =
                [it.event_time_ns / 1_000_000, (it.price / UNIT) as u64, it.size / UNIT as u64];
            (numbers, word::side_of(&it), word::id_of(&it), Venue::of(&it))
        });
        let expected = by_time(events).into_iter().map(|it| {
            let side = form.row.contains('|').then_some(if it.is_buy { "buy" } else { "sell" });
            let id = form.row.contains("{ID}").then_some(it.row);
            ([it.time_ms, it.price, it.size], side, id, form.venue(&it))
        });
        assert_eq!(Vec::from_iter(found), Vec::from_iter(expected), "{}", form.vendor);
    }
}

#[test]
fn each_vendor_gives_the_best_quotes_of_the_market() {
    for (seed, form) in (0..).zip(QUOTES.iter().cycle().take(10 * QUOTES.len())) {
        let events = events(seed);
        let mut found = BTreeMap::new();
        let mut note = |book: &zepto_market::Book| {
            let quote = book.quote();
            let prices = [quote.bid, quote.ask].map(|side| side.map(|it| (it.0 / UNIT) as u64));
            found.insert(quote.time_ns / 1_000_000, prices);
        };
        let mut builder = Builder::new(None);
        form.ticks(&events).iter().for_each(|tick| builder.add(tick, &mut note).unwrap());
        builder.end(u64::MAX, &mut note).unwrap();
        // Without receive times, rows apply by their own times.
        let mut bids = BTreeMap::new();
        for event in by_time(events) {
            bids.insert(form.venue(&event), event.price);
            let best = [bids.values().max().copied(), bids.values().min().map(|bid| bid + 9)];
            let standing = found.range(..=event.time_ms).next_back().map(|(_, prices)| *prices);
            assert_eq!(standing, Some(best), "{}, row {}", form.vendor, event.row);
        }
    }
}
