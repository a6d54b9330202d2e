//! A store that evicts gives the answers of one that keeps all ticks in memory.

use crate::node::{BITS, Change, Node, Options, files};
use std::sync::Arc;
use zepto_core::hash::partition_of;
use zepto_core::{Epoch, PartitionId, Tick};
use zepto_journal::Grain;
use zepto_sim::rng::Rng;
use zepto_store::query::{KindSet, TimeRange};
use zepto_store::reading::{self, ColumnSet, Count, End, Flagged, Part, Question, Step, Wanted};
use zepto_store::{Gathered, HeldPartition, Mask, ReadError, RowFilter, StoreReader};

pub const P: PartitionId = PartitionId(0);
/// A time in nanoseconds.
pub const START: u64 = 1_700_000_000_000_000_000;

pub fn evicting() -> Options {
    Options { hot_bytes: Some(0), ..Options::default() }
}

pub fn symbols() -> impl Iterator<Item = u32> {
    (0..).filter(|symbol| partition_of(0, *symbol, BITS) == P)
}

/// Trades of one symbol, at these times after the start.
pub fn trades(times: impl Iterator<Item = u64>) -> Vec<Tick> {
    let trade = Tick {
        symbol: symbols().next().expect("a symbol"),
        kind: 1,
        price: 7,
        size: 1,
        ..Tick::default()
    };
    times.map(|time| Tick { event_time_ns: START + time, ..trade }).collect()
}

/// A reader that sees all ticks.
pub fn reader(node: &mut Node) -> StoreReader {
    let shard = node.shard_of(P);
    shard.store.raise_watermark(P, u64::MAX).expect("an open partition");
    shard.reader.clone()
}

fn draw_tick(rng: &mut Rng, symbols: &[u32], now: &mut u64, late_ppm: u64) -> Tick {
    *now += rng.below(3);
    let symbol = symbols[rng.log_within(1, symbols.len() as u64 + 1) as usize - 1];
    let time = if rng.chance(late_ppm) { rng.below(*now + 100) } else { *now };
    let mut rare = |value: u64| value * u64::from(rng.chance(3_000));
    let flags = rare(1) as u8;
    let receive_time_ns = rare(time);
    let user = [rare(3), rare(4)];
    let long = rare(1 << 62);
    // One symbol has milliseconds.
    let event_time_ns = time + if symbol == symbols[3] { START / 1_000_000 } else { START };
    let kind = rng.below(4) as u8;
    let price = rng.below(5) as i64 - 2;
    let size = rng.below(3) + long;
    Tick {
        symbol,
        event_time_ns,
        receive_time_ns,
        kind,
        flags,
        price,
        size,
        user,
        ..Tick::default()
    }
}

/// All pages of a scan, without their borders.
fn scan(
    reader: &StoreReader,
    question: Question,
    part: &Part,
    rows_max: u32,
) -> Result<String, ReadError> {
    let mut step = Step {
        question,
        index: 0,
        parts: vec![part.clone()],
        cursor: None,
        rows_max,
        allows_gaps: false,
    };
    let mut ticks = Vec::new();
    let mut summaries = Vec::new();
    let mut bars = Vec::new();
    let mut count = Count::default();
    loop {
        let mut page = match reading::read(&step, |_| Ok((reader, reader.epoch(P).expect("open"))))?
        {
            Ok(page) => page,
            Err(error) => return Ok(error.to_string()),
        };
        if let Wanted::Chunks(columns) = question.wanted {
            zepto_chunk::decode_page(&mut page, columns).expect("intact chunks");
            assert!(page.block.has_columns(columns));
        }
        ticks.extend(page.block.ticks().map(|(_, tick)| tick));
        summaries.extend(page.summaries);
        bars.extend(page.bars);
        page.counts.into_values().for_each(|more| count.add(more));
        step.cursor = page.cursor;
        if page.done > 0 {
            return Ok(format!("{count:?} {summaries:?} {bars:?} {ticks:?}"));
        }
    }
}

/// What a snapshot learns of all series, with short days.
fn by_day(held: &HeldPartition, times: TimeRange) -> Result<Vec<String>, ReadError> {
    let mut all = vec![held.lacks_a_price()?.to_string()];
    for step in held.tallies(300) {
        let Some((key, tally)) = step?.filter(|it| it.1.summary.ticks > 0) else { continue };
        assert_eq!(tally.summary, held.series(key).ticks().summary(TimeRange::ALL)?);
        let days = tally.days.iter().map(|(day, sum)| (day, sum.ticks, sum.digest));
        all.push(format!("{key:?} {:?}", Vec::from_iter(days)));
    }
    for step in held.gather(times.from_ns..=times.last_ns().expect("some times"), true) {
        let Some((key, Gathered::Few(ticks))) = step? else { continue };
        assert_eq!(ticks.len() as u64, held.series(key).ticks().summary(times)?.ticks);
        all.push(format!("{:?}", Vec::from_iter(ticks.iter().map(|tick| tick.sequence))));
    }
    Ok(all)
}

/// The answers to one question of each kind.
fn answers(
    reader: &StoreReader,
    symbols: &[u32],
    now: u64,
    mut rng: Rng,
) -> Result<Vec<String>, ReadError> {
    let symbol = symbols[rng.log_within(1, 9) as usize - 1];
    let end = reader.watermark(P).expect("open");
    let from_ns = START + rng.below(now + 1);
    let part = TimeRange { from_ns, to_ns: from_ns + rng.log_within(1, now + 2) };
    let times = *rng.pick(&[TimeRange::ALL, part, part]);
    let kinds = *rng.pick(&[KindSet::TRADES, KindSet::ALL, KindSet::of(2)]);
    let limit = rng.log_within(1, 500) as usize;
    let interval = rng.log_within(1, 2_000).try_into().expect("not zero");
    let first = reader.range(0, symbol, times, None, limit)?;
    let mut all = vec![
        format!("{first:?} {:?}", reader.range(0, symbol, times, first.next, limit)?),
        format!("{:?}", reader.aggregate(0, symbol, times, &kinds)?),
        format!("{:?}", reader.last(0, symbol, times, &kinds)?),
        format!("{:?}", reader.ohlcv(0, symbol, times, interval, &kinds, limit)?),
        format!("{:?}", reader.since(0, symbol, rng.below(end + 1), limit)?),
        format!("{:?}", reader.wrong_unit(0, symbol, times)?),
        format!("{:?}", reader.summary(&[(P, reader.epoch(P).expect("open"))])?),
    ];
    let held = reader.hold(P, end).expect("open");
    all.push(held.may_have_long_numbers().to_string());
    all.extend(by_day(&reader.hold(P, end - from_ns % end.min(50)).expect("open"), times)?);
    for ticks in held.into_series()?.iter().map(|series| series.ticks()) {
        all.push(format!(
            "{:?}",
            (ticks.summary(times)?, ticks.next_time(from_ns)?, ticks.lacks_a_price()?)
        ));
    }
    let named = rng
        .chance(500_000)
        .then(|| symbols[4..].iter().copied().filter(|_| rng.chance(300_000)).collect());
    let part = Part {
        end: End { partition: P, life: Epoch(0), sequence: end - rng.below(end.min(200)) },
        symbols: named,
    };
    let some = ColumnSet(rng.below(256) as u8);
    let flagged = Flagged { flags: some.0, from_sequence: end / 2, from_ns: times.from_ns };
    for wanted in [
        Wanted::Ticks(ColumnSet::ALL),
        Wanted::Chunks(ColumnSet::ALL),
        Wanted::Chunks(some),
        Wanted::Last(Default::default()),
        Wanted::Summaries(Default::default()),
        Wanted::PresentSummaries,
        Wanted::Count,
        Wanted::Spans,
        Wanted::First(flagged),
        Wanted::Tail(limit as u32),
        Wanted::Bars {
            interval_ns: core::num::NonZeroU64::MIN.saturating_add(limit as u64),
            limit: limit as u32,
            counting: Default::default(),
        },
    ] {
        all.push(scan(
            reader,
            Question { table: Some(0), times, kinds, wanted },
            &part,
            limit as u32 + 8,
        )?);
    }
    Ok(all)
}

fn draw_mask(rng: &mut Rng, symbols: &[u32], now: u64, end: u64) -> Mask {
    let first = START + rng.below(now + 1);
    let times =
        if rng.chance(200_000) { 0..=u64::MAX } else { first..=first + rng.log_within(1, now + 2) };
    let rows =
        RowFilter { times, sequences: 0..end, kinds: *rng.pick(&[KindSet::ALL, KindSet::TRADES]) };
    Mask {
        whole_table: rng.chance(200_000).then_some(0),
        ..Mask::of([(0, *rng.pick(&symbols[..6]))], rows)
    }
}

#[test]
fn nobody_sees_the_border() {
    let seeds = std::env::var("ZEPTO_JOURNAL_SEEDS").map_or(1, |text| text.parse().unwrap());
    for seed in 0..24 * seeds {
        let mut rng = Rng::new(seed);
        let symbols = Vec::from_iter(symbols().take(20));
        let mut now = 0;
        let grain = Grain { chunk: *rng.pick(&[4, 16]), span: *rng.pick(&[64, 1024]) };
        let options =
            Options { grain, hot_bytes: Some(*rng.pick(&[0, 0, 30_000])), ..Options::default() };
        let (disk, mut cold) = Node::first(options);
        let (_, mut hot) = Node::first(Options::default());
        let late_ppm = *rng.pick(&[0, 10_000, 900_000]);
        for step in 2..70 {
            let end = hot.shard_of(P).store.next_sequence(P).unwrap();
            match rng.below(16) {
                0 | 1 => {
                    let mask = draw_mask(&mut rng, &symbols, now, end);
                    [&mut cold, &mut hot].into_iter().for_each(|node| node.delete(P, &mask));
                }
                2 => {
                    let from = end - rng.below(end.min(100));
                    for change in [Change::Fill(from), Change::Filled(1)] {
                        [&mut cold, &mut hot].into_iter().for_each(|node| node.change(P, change));
                    }
                }
                3 => {
                    cold.shard_of(P).write();
                    cold = Node::start_with(
                        Arc::new(disk.clone()),
                        step,
                        0,
                        *rng.pick(&[1, 1, 2]),
                        options,
                    )
                    .unwrap();
                }
                // The checkpoint ends after the next changes.
                4 | 5 => {
                    cold.shard_of(P).parts.recorder.want_checkpoint();
                    cold.shard_of(P).write();
                }
                6..9 => cold.checkpoint(),
                _ => {
                    let ticks = Vec::from_iter(
                        (0..rng.log_within(1, 400))
                            .map(|_| draw_tick(&mut rng, &symbols, &mut now, late_ppm)),
                    );
                    [&mut cold, &mut hot].into_iter().for_each(|node| node.append(P, &ticks));
                }
            }
            let [given, right] = [&mut cold, &mut hot].map(|node| {
                answers(&reader(node), &symbols, now, Rng::new(seed << 8 | step)).unwrap()
            });
            given
                .iter()
                .zip(&right)
                .for_each(|(a, b)| assert_eq!(a, b, "seed {seed}, step {step}"));
        }
        cold.change(P, Change::Settle);
        (0..40).for_each(|_| cold.checkpoint());
        let [given, right] = [&mut cold, &mut hot].map(|node| reader(node).counters());
        assert_eq!(given.rows, right.rows, "seed {seed}");
        assert!(given.series == 0 || options.hot_bytes > Some(0), "seed {seed}: {given:?}");
    }
}

#[test]
fn running_checkpoint_saves_no_tick_from_after_a_fill() {
    let other = symbols().nth(1).unwrap();
    let of_other = trades(0..500).into_iter().map(|tick| Tick { symbol: other, ..tick });
    let (disk, mut node) = Node::first(evicting());
    node.append(P, &trades(0..100));
    node.append(P, &Vec::from_iter(of_other));
    node.shard_of(P).parts.recorder.want_checkpoint();
    node.shard_of(P).write();
    node.change(P, Change::Fill(200));
    node.change(P, Change::Filled(1));
    node.append(P, &trades(100..300));
    node.shard_of(P).step_checkpointer(zepto_core::time::Nanos(0));
    node.shard_of(P).write();
    let mut next = Node::start_with(Arc::new(disk), 2, 0, 1, evicting()).unwrap();
    assert_eq!(next.journal.damage(), [""; 0]);
    assert_eq!(next.holding(P), node.holding(P));
}

/// The record of the drop is lost with the process. So the series must have no gap between its cold
/// ticks and its end.
#[test]
fn running_checkpoint_saves_the_ticks_that_a_fill_drops_meanwhile() {
    let (disk, mut node) = Node::first(evicting());
    node.append(P, &trades(0..100));
    node.checkpoint();
    node.append(P, &trades(100..200));
    node.change(P, Change::Fill(201));
    let before = node.holding(P);
    node.shard_of(P).parts.recorder.want_checkpoint();
    node.shard_of(P).write();
    node.change(P, Change::Expire);
    assert_eq!(node.holding(P).ticks, []);
    node.shard_of(P).step_checkpointer(zepto_core::time::Nanos(0));
    let mut next = Node::start_with(Arc::new(disk), 2, 0, 1, evicting()).unwrap();
    assert_eq!(next.holding(P), before);
}

#[test]
fn summaries_spare_the_chunks_and_a_start_reads_none() {
    let options = Options { grain: Grain::default(), ..evicting() };
    let (disk, mut node) = Node::first(options);
    let ticks = trades(0..300_000);
    node.append(P, &ticks);
    node.checkpoint();
    let mut node = Node::start_with(Arc::new(disk.clone()), 2, 0, 1, options).unwrap();
    let reader = reader(&mut node);
    let symbol = ticks[0].symbol;
    let before = disk.opened();
    assert_eq!((reader.counters().rows, reader.counters().series), (300_000, 0));
    let range = TimeRange { from_ns: START + 5, to_ns: START + 299_995 };
    assert_eq!(reader.aggregate(0, symbol, range, &KindSet::TRADES).unwrap().count, 299_990);
    assert_eq!(disk.opened() - before, 5, "the first page, and a page and a chunk at each end");

    let last = || reader.at_once().last(0, symbol, TimeRange::ALL, &KindSet::TRADES);
    assert_eq!(last(), Err(ReadError::Stopped));
    assert_eq!(
        reader.patient_while(|| false).symbol_summary(0, symbol, range),
        Err(ReadError::Stopped)
    );
    node.append(P, &trades(299_999..300_000));
    self::reader(&mut node);
    assert_eq!(last().unwrap().unwrap().sequence, 300_001);
}

/// As a replay does, which also counts the rest after each window. Together, the chunks are
/// larger than the cache.
#[test]
fn reader_of_short_windows_reads_each_chunk_once() {
    const SYMBOLS: u64 = 20;
    const CHUNKS: u64 = 16 * SYMBOLS;
    const TICKS: u64 = CHUNKS * 1_024;
    const WINDOW_NS: u64 = 100 * SYMBOLS;
    let (disk, mut node) = Node::first(Options { grain: Grain::default(), ..evicting() });
    let all = Vec::from_iter(symbols().take(SYMBOLS as usize));
    let of_each = trades(0..TICKS).into_iter().zip(all.iter().cycle());
    node.append(P, &Vec::from_iter(of_each.map(|(tick, &symbol)| Tick { symbol, ..tick })));
    node.checkpoint();
    let reader = reader(&mut node);
    let end = End { partition: P, life: Epoch(0), sequence: TICKS + 1 };
    let part = Part { end, symbols: Some(all) };
    let reads_of = |windows: &mut dyn Iterator<Item = TimeRange>| {
        let before = disk.opened();
        for times in windows {
            let wanted = Wanted::Chunks(ColumnSet::TIME);
            let ticks = Question { table: Some(0), times, kinds: KindSet::ALL, wanted };
            let rest = TimeRange { from_ns: times.to_ns, to_ns: START + TICKS };
            for question in [ticks, Question { times: rest, wanted: Wanted::Count, ..ticks }] {
                scan(&reader, question, &part, 1 << 16).unwrap();
            }
        }
        disk.opened() - before
    };
    let window = |from_ns| TimeRange { from_ns, to_ns: from_ns + WINDOW_NS };
    let in_windows = reads_of(&mut (START..START + TICKS).step_by(WINDOW_NS as usize).map(window));
    let at_once = reads_of(&mut [TimeRange { from_ns: START, to_ns: START + TICKS }].into_iter());
    assert!(at_once >= CHUNKS, "{at_once}: finished chunks have left the cache");
    assert!(in_windows <= at_once * 5 / 4, "{in_windows} reads, and {at_once} at once");
}

#[test]
fn files_stay_while_a_reader_holds_them_and_no_longer() {
    let (disk, mut node) = Node::first(evicting());
    let ticks = trades(0..1_000);
    node.append(P, &ticks);
    node.checkpoint();
    let held = reader(&mut node).hold(P, 1_001).unwrap().series((0, ticks[0].symbol));
    node.delete(P, &Mask::of([(0, ticks[0].symbol)], RowFilter::new(0..=u64::MAX, 0..1_001)));
    (0..2).for_each(|_| node.checkpoint());
    assert_eq!(held.ticks().next_time(START + 500), Ok(Some(START + 500)));
    drop(held);
    node.work();
    assert!(files(&disk, ".ticks").is_empty());
}

/// The store has 64 MiB, and gets more than three times as much.
#[test]
fn new_ticks_wait_for_a_checkpoint_and_none_is_refused() {
    for ticks_per_symbol in [1, 1 << 20] {
        let options = Options {
            grain: Grain::default(),
            hot_bytes: Some(u64::MAX),
            interval: 1 << 30,
            ..evicting()
        };
        let (_, mut node) = Node::first(options);
        let mut sent = 0;
        let mut waits = 0;
        let mut symbols =
            symbols().flat_map(|symbol| std::iter::repeat_n(symbol, ticks_per_symbol));
        while node.shard_of(P).store.grown() < 200 << 20 {
            let mut ticks = trades(sent..sent + 256);
            ticks
                .iter_mut()
                .for_each(|tick| (tick.symbol, tick.user) = (symbols.next().unwrap(), [1, 2]));
            node.append(P, &ticks);
            sent += 256;
            let shard = node.shard_of(P);
            assert!(!shard.store.is_full(), "after {sent} ticks");
            shard.write();
            shard.evict();
            // The checkpointer is as slow as it can be.
            while !node.shard_of(P).parts.recorder.has_room() {
                node.work();
                waits += 1;
                assert!(waits < 100);
            }
        }
        assert_eq!(reader(&mut node).counters().rows, sent);
    }
}

#[test]
fn late_ticks_do_not_make_a_query_decode_all_chunks() {
    let (disk, mut node) = Node::first(Options { grain: Grain::default(), ..evicting() });
    let ticks = trades((0..200_000).map(|time| if time % 1_000 == 999 { 0 } else { time }));
    node.append(P, &ticks);
    node.checkpoint();
    let range = TimeRange { from_ns: START + 5_000, to_ns: START + 5_010 };
    let before = disk.opened();
    assert_eq!(
        reader(&mut node).range(0, ticks[0].symbol, range, None, 99).unwrap().ticks.len(),
        10
    );
    assert!(disk.opened() - before <= 5, "of about 200 chunks");
}

/// Each slice has all times, so hundreds of chunks overlap.
#[test]
fn ticks_in_any_order_are_read_in_order() {
    let (_, mut node) = Node::first(Options { grain: Grain { chunk: 4, span: 4 }, ..evicting() });
    let ticks = trades((0..2_000).map(|row| row * 501 % 2_000));
    node.append(P, &ticks);
    node.checkpoint();
    let page = reader(&mut node).range(0, ticks[0].symbol, TimeRange::ALL, None, 9_999).unwrap();
    assert!(page.ticks.iter().map(|tick| tick.event_time_ns).eq(START..START + 2_000));
}

#[test]
fn reader_on_another_thread_sees_each_tick_once() {
    let (_, mut node) = Node::first(Options { hot_bytes: Some(4_000), ..evicting() });
    let reading = reader(&mut node);
    let symbol = trades(0..1)[0].symbol;
    std::thread::scope(|scope| {
        let writer = scope.spawn(move || {
            for round in 0..600 {
                node.append(P, &trades(round * 13..(round + 1) * 13));
                reader(&mut node);
                node.checkpoint();
            }
        });
        while !writer.is_finished() {
            let before = reading.watermark(P).unwrap();
            let all = reading.aggregate(0, symbol, TimeRange::ALL, &KindSet::TRADES).unwrap();
            assert!(
                all.count == all.last.map_or(0, |last| last.sequence) && all.count + 1 >= before
            );
        }
    });
}
