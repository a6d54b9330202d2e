//! zepto's side of `benches/peers/src/desk.py`: `desk HOST:PORT JOB TICKS`. The job `fill` stores
//! the ticks of the others, which print their figures as JSON.

use core::time::Duration;
use std::collections::BTreeMap;
use std::error::Error;
use std::time::Instant;
use zepto_client::market::word::{self, mark, side};
use zepto_client::market::{JoinOptions, TradeOptions};
use zepto_client::query::Series;
use zepto_client::scan::{Selection, Symbols};
use zepto_client::{Client, ClientOptions, Kind, ProducerOptions, Tick};
use zepto_core::hash::mix;
use zepto_market::{Builder, Follower};

type Figures = Result<Vec<(&'static str, f64)>, Box<dyn Error>>;

const WITHIN: Duration = Duration::from_secs(60);
const START_NS: u64 = 1_723_161_600_000_000_000;
const UNIT: u64 = 1_000_000_000;
/// The tables of the jobs.
const JOIN: u16 = 0;
const BOOK: u16 = 1;
const REPLAY: u16 = 2;
/// The orders that rest in the book.
const RESTING: u64 = 10_000;

/// A tick about every 10 µs, with a whole price and size.
fn tick(number: u64, table: u16, kind: u8, price: u64, word: u64) -> Tick {
    let event_time_ns = START_NS + 10_000 * number + mix(number) % 10_000;
    let price = (price * UNIT).cast_signed();
    let size = (1 + mix(!number) % 50) * UNIT;
    Tick { event_time_ns, table, kind, price, size, user: [0, word], ..Tick::default() }
}

/// One of ten is a trade, and the others are best prices.
fn quote_or_trade(number: u64) -> Tick {
    let price = 5_000 + mix(number >> 12) % 40;
    let best = word::of(mark::BEST, 0, 0);
    match mix(number + 1) % 20 {
        0 | 1 => tick(number, JOIN, Kind::TRADE, price, word::of(mark::TRADE, side::BUY, 0)),
        2..11 => tick(number, JOIN, Kind::BID, price - mix(number) % 2, best),
        _ => tick(number, JOIN, Kind::ASK, price + 1, best),
    }
}

/// Each event takes a random one of some places. It adds an order there, or else cancels the order,
/// or now and then moves it. Most orders are near the best of 500 prices on each side.
fn orders(count: u64) -> impl Iterator<Item = Tick> {
    let mut resting: Vec<Option<Tick>> = vec![None; 2 * RESTING as usize];
    (0..count).map(move |number| {
        let at = mix(number + 2) as usize % resting.len();
        let away = 1 + (mix(number + 3) % 1_000).pow(3) / 2_000_000;
        let (side, price) = [(side::BUY, 5_000 - away), (side::SELL, 5_000 + away)][at % 2];
        let old = resting[at].take();
        let id = old.map_or(number + 1, |old| word::parts(old.user[1]).2);
        let event = |mark| tick(number, BOOK, Kind::OTHER, price, word::of(mark, side, id));
        match old {
            None => *resting[at].insert(event(mark::ADD)),
            Some(_) if number.is_multiple_of(5) => *resting[at].insert(event(mark::MODIFY)),
            Some(Tick { price, size, .. }) => Tick { price, size, ..event(mark::CANCEL) },
        }
    })
}

fn fill(client: &Client, count: u64) -> Figures {
    let mut producer = client.producer(ProducerOptions::default());
    let ids = producer.symbols(&Vec::from_iter((0..1_000).map(|it| format!("S{it}"))), WITHIN)?;
    let first = (0..count).map(quote_or_trade).chain(orders(count));
    let trade = |number| Tick {
        symbol: ids[mix(number + 4) as usize % ids.len()],
        ..tick(number, REPLAY, Kind::TRADE, 100 + number % 7, 0)
    };
    for tick in first.map(|it| Tick { symbol: ids[0], ..it }).chain((0..count).map(trade)) {
        producer.ingest_wait(&tick, WITHIN).map_err(|why| format!("{why:?}"))?;
    }
    Ok(vec![("ticks", producer.flush(WITHIN).settled as f64)])
}

#[expect(clippy::disallowed_methods, reason = "this program measures time")]
fn now() -> Instant {
    Instant::now()
}

async fn join(client: &Client) -> Figures {
    let begun = now();
    let mut sum = 0;
    let options = TradeOptions { quotes: Some(JoinOptions::default()), limit: None };
    let mut trades = client.trades("S0", .., options).await?;
    while let Some(page) = trades.next_page().await? {
        let sides = page.quotes[0].iter().flat_map(|quote| [quote.bid, quote.ask]).flatten();
        sum += sides.map(|(price, _)| price / UNIT.cast_signed()).sum::<i64>();
    }
    Ok(vec![("seconds", begun.elapsed().as_secs_f64()), ("sum", sum as f64)])
}

/// The simplest book: one tree of orders, and one of levels. Returns the size of all levels.
fn plain_book(ticks: &[Tick]) -> u128 {
    let mut orders = BTreeMap::new();
    let mut levels = BTreeMap::<_, u128>::new();
    for tick in ticks {
        let (mark, side, id) = word::parts(tick.user[1]);
        if let Some((level, size)) = orders.remove(&id) {
            let left = levels.entry(level).or_default();
            *left -= size;
            if *left == 0 {
                levels.remove(&level);
            }
        }
        if mark != mark::CANCEL {
            orders.insert(id, ((side, tick.price), u128::from(tick.size)));
            *levels.entry((side, tick.price)).or_default() += u128::from(tick.size);
        }
    }
    levels.values().sum()
}

async fn book(client: &Client, count: u64) -> Figures {
    let ticks = Vec::from_iter(orders(count));
    let begun = now();
    let mut builder = Builder::new(None);
    ticks.iter().try_for_each(|tick| builder.add(tick, &mut |_| ()))?;
    let built = builder.end(u64::MAX, &mut |_| ())?;
    let in_memory = begun.elapsed();
    let begun = now();
    let mut live = Follower::default();
    ticks.iter().try_for_each(|tick| live.add(tick).map(drop))?;
    let followed = begun.elapsed();
    let begun = now();
    let size = plain_book(&ticks);
    let plain = begun.elapsed();
    let begun = now();
    let read = client.book(Series { table: BOOK, .."S0".into() }, ..u64::MAX, None).await?;
    let times =
        [("memory", in_memory), ("live", followed), ("plain", plain), ("seconds", begun.elapsed())];
    for book in [&built, live.book(), &read] {
        assert_eq!(book.bids().chain(book.asks()).map(|level| level.size).sum::<u128>(), size);
    }
    Ok(times.map(|(name, time)| (name, time.as_secs_f64())).to_vec())
}

async fn replay(client: &Client, count: u64) -> Figures {
    let begun = now();
    let mut first = None;
    let mut seen = 0;
    let mut last_ns = 0;
    let all = Selection { table: REPLAY, ..Selection::of(Symbols::All) };
    let mut replay = client.replay(all.during(..START_NS + 10_000 * count)).await?;
    while let Some(ticks) = replay.next_ticks().await? {
        first.get_or_insert_with(|| begun.elapsed());
        for tick in ticks {
            assert!(core::mem::replace(&mut last_ns, tick.event_time_ns) <= tick.event_time_ns);
        }
        seen += ticks.len() as u64;
    }
    assert_eq!(seen, count);
    let times = [("seconds", begun.elapsed()), ("first", first.unwrap_or_default())];
    let mut figures = times.map(|(name, time)| (name, time.as_secs_f64())).to_vec();
    let status = std::fs::read_to_string("/proc/self/status")?;
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
    figures.push(("mib", peak.ok_or("no peak of memory")?.trim().parse::<f64>()? / 1024.0));
    Ok(figures)
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, address, job, count] = arguments.as_slice() else {
        return Err("usage: desk HOST:PORT fill|join|book|replay TICKS".into());
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let client = runtime.block_on(Client::connect(ClientOptions::new([address]), WITHIN))?;
    let figures = match job.as_str() {
        "fill" => fill(&client, count.parse()?),
        "join" => runtime.block_on(join(&client)),
        "book" => runtime.block_on(book(&client, count.parse()?)),
        "replay" => runtime.block_on(replay(&client, count.parse()?)),
        _ => Err(format!("there is no job {job}").into()),
    };
    let fields = Vec::from_iter(figures?.iter().map(|(name, it)| format!("\"{name}\":{it}")));
    println!("{{{}}}", fields.join(","));
    Ok(())
}
