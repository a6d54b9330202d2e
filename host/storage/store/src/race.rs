//! One writer and several readers at once: a reader sees every row whole, and no gaps.
//!
//! The writer runs until the readers have made enough checks, so that they overlap however the
//! threads are scheduled. Retention keeps the series short, so that a check is fast.

use std::num::NonZeroU64;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;

use zepto_abi::{Epoch, Kind, PartitionId, Tick};
use zepto_core::hash::partition_of;

use crate::pause::pause;
use crate::query::{KindSet, TimeRange};
use crate::{Retention, Store, StoreConfig, StoreReader, open};

const BITS: u8 = 1;
const TABLE: u16 = 0;
const SYMBOLS: u32 = 5;
const READERS: u64 = 2;
/// Minimum number of checks by all readers together.
const CHECKS_MIN: u64 = 10_000;
/// Number of the newest rows that a check reads.
const RECENT: u64 = 150;
/// Rows of each series that retention keeps.
const KEPT: u64 = 2000;

fn store(retention: Retention) -> (Store, StoreReader) {
    let config = StoreConfig { partition_bits: BITS, bytes_max: 1 << 30, retention };
    let (mut store, reader) = open(config).unwrap();
    for partition in 0..1 << BITS {
        store.open_partition(PartitionId(partition), Epoch(1), 1).unwrap();
    }
    (store, reader)
}

fn keeping(rows: u64) -> Retention {
    Retention { rows_per_series_max: Some(rows), ..Retention::default() }
}

/// A tick whose fields all follow from one number. Three ticks in a row have the same time.
fn numbered(number: u64, generation: u64) -> Tick {
    Tick {
        event_time_ns: number / 3,
        // Rarely not zero, so that columns begin in the middle of segments.
        receive_time_ns: if number.is_multiple_of(97) { number } else { 0 },
        kind: Kind::TRADE,
        flags: if number.is_multiple_of(131) { 7 } else { 0 },
        price: number as i64 * 5,
        size: number * 3,
        user: [number, generation],
        ..Tick::default()
    }
}

fn assert_whole(tick: &Tick) {
    let expected = numbered(tick.user[0], tick.user[1]);
    let Tick { sequence, symbol, table, .. } = *tick;
    assert_eq!(*tick, Tick { sequence, symbol, table, ..expected });
}

#[derive(PartialEq)]
enum Check {
    Done,
    Skipped,
}

/// The first number and the time range of the newest rows below a watermark, if the number of a row
/// is its sequence.
fn recent(watermark: u64) -> (u64, TimeRange) {
    let from_ns = watermark.saturating_sub(RECENT) / 3;
    ((3 * from_ns).max(1), TimeRange { from_ns, to_ns: TimeRange::NO_END })
}

/// Runs `write` until the readers have made enough checks. A check returns `Skipped`, and does not
/// count, if it took so long that retention dropped its rows.
fn race(mut write: impl FnMut(u64), check: impl Fn() -> Check + Sync) {
    let checks = AtomicU64::new(0);
    thread::scope(|scope| {
        let readers: Vec<_> = (0..READERS)
            .map(|_| {
                scope.spawn(|| {
                    while checks.load(Relaxed) < CHECKS_MIN {
                        if check() == Check::Done {
                            checks.fetch_add(1, Relaxed);
                        }
                    }
                })
            })
            .collect();
        let mut number = 0;
        while !readers.iter().all(|reader| reader.is_finished()) {
            number += 1;
            write(number);
        }
    });
}

/// Each row below the watermark is there once, and whole.
#[test]
fn readers_miss_no_row() {
    let (mut store, reader) = store(keeping(KEPT));
    let write = |number: u64| {
        let symbol = (number * number % 11 % u64::from(SYMBOLS)) as u32;
        let id = partition_of(TABLE, symbol, BITS);
        let series = store.create_series(TABLE, symbol).unwrap();
        let sequence = store.next_sequence(id).unwrap();
        assert_eq!(store.append(series, &numbered(sequence, 0)), Ok(sequence));
        if number.is_multiple_of(1 + number % 37) {
            store.publish();
            store.expire(0);
        }
    };
    race(write, || {
        for id in (0..1 << BITS).map(PartitionId) {
            let watermark = reader.watermark(id).unwrap();
            let (from, range) = recent(watermark);
            let mut seen = vec![false; (watermark - from) as usize];
            let of_partition = |symbol: &u32| partition_of(TABLE, *symbol, BITS) == id;
            for symbol in (0..SYMBOLS).filter(of_partition) {
                let mut after = None;
                loop {
                    let page = reader.range(TABLE, symbol, range, after, 50).unwrap();
                    for tick in page.ticks {
                        assert_whole(&tick);
                        assert_eq!(tick.sequence, tick.user[0]);
                        if tick.sequence < watermark {
                            let index = (tick.sequence - from) as usize;
                            assert!(!std::mem::replace(&mut seen[index], true), "twice");
                        }
                    }
                    after = page.next;
                    if after.is_none() {
                        break;
                    }
                }
            }
            if reader.watermark(id).unwrap() > watermark + KEPT / 2 {
                return Check::Skipped;
            }
            assert!(seen.iter().all(|seen| *seen), "a row from {from} to {watermark} is missing");
        }
        Check::Done
    });
}

#[test]
fn queries_agree_during_appends() {
    let (mut store, reader) = store(keeping(KEPT));
    let symbol = 3;
    let id = partition_of(TABLE, symbol, BITS);
    let series = store.create_series(TABLE, symbol).unwrap();
    let write = |number: u64| {
        assert_eq!(store.append(series, &numbered(number, 0)), Ok(number));
        if number.is_multiple_of(5) {
            store.publish();
            store.expire(0);
        }
    };
    race(write, || {
        let watermark = reader.watermark(id).unwrap();
        let (from, range) = recent(watermark);
        let interval = NonZeroU64::new(10).unwrap();
        let whole = reader.aggregate(TABLE, symbol, range, &KindSet::TRADES).unwrap();
        let summary = reader.symbol_summary(TABLE, symbol, range).unwrap();
        let bars = reader.ohlcv(TABLE, symbol, range, interval, &KindSet::TRADES, 1 << 16).unwrap();
        let last = reader.last(TABLE, symbol, range, &KindSet::ALL).unwrap();
        let end = reader.watermark(id).unwrap();

        if end > watermark + KEPT / 2 {
            return Check::Skipped;
        }

        let sum = |from: u64, end: u64| u128::from(end - from) * u128::from(from + end - 1) / 2;
        for (count, size) in [
            (whole.count, whole.size),
            (summary.ticks, summary.trades.size),
            bars.bars.iter().fold((0, 0), |(count, size), bar| {
                (count + bar.aggregate.count, size + bar.aggregate.size)
            }),
        ] {
            assert!((watermark..=end).contains(&(from + count)));
            assert_eq!(size, 3 * sum(from, from + count));
        }
        let last = last.map_or(0, |tick| tick.sequence);
        assert!((watermark..=end).contains(&(last + 1)));
        Check::Done
    });
}

#[test]
fn expiry_leaves_no_gap() {
    let (mut store, reader) = store(Retention { age_max_ns: Some(1000), ..keeping(100) });
    let symbol = 1;
    let write = |number: u64| {
        let tick = numbered(number, 0);
        // It was removed if all its rows have expired.
        let series = store.create_series(TABLE, symbol).unwrap();
        store.append(series, &tick).unwrap();
        store.publish();
        if number.is_multiple_of(64) {
            store.expire(tick.event_time_ns);
        }
        if number % 160 >= 150 {
            // As if no tick had come for a long time: all rows expire.
            store.expire(tick.event_time_ns + 5000);
        }
    };
    race(write, || {
        let answer = reader.range(TABLE, symbol, TimeRange::ALL, None, 1 << 16).unwrap();
        answer.ticks.iter().for_each(assert_whole);
        for pair in answer.ticks.windows(2) {
            assert_eq!(pair[0].user[0] + 1, pair[1].user[0], "a gap in the middle");
        }
        Check::Done
    });
    assert!(reader.counters().expired_by_age > 0 && reader.counters().expired_by_count > 0);
}

#[test]
fn answer_never_mixes_two_openings() {
    let (mut store, reader) = store(Retention::default());
    let symbol = 2;
    let id = partition_of(TABLE, symbol, BITS);
    let published = |generation: u64| generation % 37;
    let write = |generation: u64| {
        store.close_partition(id);
        // Every other opening begins higher, so that its watermark would show too many rows.
        let first_sequence = if generation.is_multiple_of(2) { 1 } else { 1000 };
        store.open_partition(id, Epoch(generation), first_sequence).unwrap();
        let series = store.create_series(TABLE, symbol).unwrap();
        for number in 0..published(generation) + 20 {
            store.append(series, &numbered(number, generation)).unwrap();
            if number + 1 == published(generation) {
                store.publish();
            }
        }
    };
    race(write, || {
        let ticks = reader.range(TABLE, symbol, TimeRange::ALL, None, 1 << 16).unwrap().ticks;
        ticks.iter().for_each(assert_whole);
        let Some(first) = ticks.first() else { return Check::Done };
        let generation = first.user[1];
        assert!(ticks.iter().all(|tick| tick.user[1] == generation), "two openings are mixed");
        assert_eq!(ticks.len() as u64, published(generation), "not the published rows");
        Check::Done
    });
}

#[test]
fn summary_at_epoch_is_complete() {
    let (mut store, reader) = store(Retention::default());
    let symbol = 2;
    let id = partition_of(TABLE, symbol, BITS);
    let latest = AtomicU64::new(1);
    let seen = AtomicU64::new(0);
    let write = |number: u64| {
        store.close_partition(id);
        store.open_partition(id, Epoch(2 * number), 1).unwrap();
        let series = store.create_series(TABLE, symbol).unwrap();
        for row in 0..10 {
            store.append(series, &numbered(row, number)).unwrap();
        }
        // Like a promoted replica, whose rows no reader could see before.
        let epoch = 2 * number + 1;
        latest.store(epoch, Relaxed);
        store.raise_watermark(id, 11).unwrap();
        pause();
        store.set_epoch(id, Epoch(epoch)).unwrap();
        // Wait a little, so that a reader sees this epoch.
        (0..10_000).take_while(|_| seen.load(Relaxed) < epoch).for_each(|_| std::hint::spin_loop());
    };
    race(write, || {
        let epoch = latest.load(Relaxed);
        let summaries = reader.summary(&[(id, Epoch(epoch))]).unwrap();
        let Some(summaries) = summaries.filter(|_| epoch > 1) else { return Check::Skipped };
        let ticks: u64 = summaries.iter().map(|(_, _, summary)| summary.ticks).sum();
        assert_eq!(ticks, 10, "all rows of the epoch");
        seen.store(epoch, Relaxed);
        Check::Done
    });
}
