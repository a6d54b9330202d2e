//! Feeds with a decoder: what its ticks become, and what happens if it or its input is wrong.

use std::fmt;
use std::io::Cursor;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use zepto_abi::Kind;
use zepto_feed::{Clock, Decoder, Decoding, OnBadRow, Options, PluginFailure, Row, parse_zone};
use zepto_market::{BookKind, word};
use zepto_message::{Input, Side, Tick, TickKind, TicksWriter};

/// A decoder without state.
#[derive(Clone, Copy, Debug)]
struct Scripted(fn(&Input<'_>, &mut TicksWriter));

impl fmt::Display for Scripted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("scripted")
    }
}

impl Decoder for Scripted {
    fn open(&self) -> Result<Box<dyn Decoding>, PluginFailure> {
        Ok(Box::new(*self))
    }
}

impl Decoding for Scripted {
    fn decode(&mut self, input: &Input<'_>) -> Result<Vec<u8>, PluginFailure> {
        let mut out = TicksWriter::default();
        self.0(input, &mut out);
        Ok(out.write())
    }
}

struct Read {
    rows: Vec<Row>,
    skipped: u64,
    /// Empty if there is none.
    error: String,
}

fn read(bytes: &[u8], options: Options, script: fn(&Input<'_>, &mut TicksWriter)) -> Read {
    let options = Options { decoder: Some(Arc::new(Scripted(script))), ..options };
    let mut rows = Vec::new();
    let mut feed = match zepto_feed::from_reader("in", Cursor::new(bytes.to_vec()), &options) {
        Ok(feed) => feed,
        Err(error) => return Read { rows, skipped: 0, error: error.to_string() },
    };
    let error = loop {
        match feed.next_batch(&mut rows, 3) {
            Ok(0) => break String::new(),
            Ok(_) => {}
            Err(error) => break error.to_string(),
        }
    };
    Read { rows, skipped: feed.skipped().total(), error }
}

fn lenient() -> Options {
    Options { on_bad_row: OnBadRow::Skip, ..Options::default() }
}

fn tick(kind: TickKind, time_ns: u64) -> Tick<'static> {
    let mut tick = Tick::new(kind, b"A", time_ns);
    (tick.price, tick.size, tick.side, tick.id) = (Some(5), 2, Some(Side::Sell), 9);
    tick
}

/// Each line is a level whose size is its length. One with `!` is refused.
fn lines(input: &Input<'_>, out: &mut TicksWriter) {
    for line in input.data.split_inclusive(|byte| *byte == b'\n') {
        match line {
            [b'!', .., b'\n'] => return out.refuse("it \x1b shouts", line.len()),
            [.., b'\n'] => {
                let mut level = tick(TickKind::Level, 1);
                level.size = line.len() as u64;
                out.push(&level);
                out.consume(line.len());
            }
            _ => {}
        }
    }
}

fn sizes(read: &Read) -> Vec<u64> {
    read.rows.iter().map(|row| row.size).collect()
}

#[test]
fn every_kind_of_tick_has_its_meaning_for_books() {
    use TickKind::*;
    let read = read(b"x", Options::default(), |input, out| {
        let kinds = [
            Trade,
            TradeCancel,
            Best,
            LevelsClear,
            Level,
            OrdersClear,
            OrderAdd,
            OrderModify,
            OrderFill,
            OrderCancel,
        ];
        if !input.data.is_empty() {
            (1..).zip(kinds).for_each(|(time_ns, kind)| out.push(&tick(kind, time_ns)));
            out.consume(1);
        }
    });
    assert_eq!(read.error, "");
    let meaning = |row: &Row| {
        let tick = row.tick(0);
        (tick.kind, BookKind::of(&tick), word::side_of(&tick).zip(word::id_of(&tick)))
    };
    let (levels, orders, named) =
        (Some(BookKind::Levels), Some(BookKind::Orders), Some(("sell", 9)));
    let expected = [
        (Kind::TRADE, None, named),
        (Kind::OTHER, None, named),
        (Kind::ASK, Some(BookKind::Top), None),
        (Kind::CLEAR, levels, None),
        (Kind::ASK, levels, None),
        (Kind::CLEAR, orders, None),
        (Kind::OTHER, orders, named),
        (Kind::OTHER, orders, named),
        (Kind::FILL, None, named),
        (Kind::OTHER, orders, named),
    ];
    assert_eq!(Vec::from_iter(read.rows.iter().map(meaning)), expected);
}

#[test]
fn decoder_gets_the_bytes_as_they_are() {
    // The starts of UTF-16, of a refused format, and of text whose line ends would be converted.
    for start in [&b"\xff\xfea\0"[..], b"BZh1", b"a\rb\r"] {
        let bytes = [start, b"\n"].concat();
        assert_eq!(sizes(&read(&bytes, Options::default(), lines)), [5]);
    }
}

#[test]
fn long_record_arrives_whole_up_to_the_limit() {
    let line = |bytes: usize| [vec![b'a'; bytes - 1], vec![b'\n']].concat();
    let bytes = [line(3), line(1 << 20), line(70_000), line((1 << 20) + 1)].concat();
    let read = read(&bytes, lenient(), lines);
    assert_eq!(sizes(&read), [3, 1 << 20, 70_000]);
    assert!(read.error.starts_with("in: byte 1118579: the decoder finds no end"), "{}", read.error);
}

#[test]
fn refused_or_cut_record_has_its_offset_and_leaves_a_gap_if_skipped() {
    let bytes = b"a\n!b\nccc\ndddd\nee";
    let strict = read(bytes, Options::default(), lines);
    assert_eq!(sizes(&strict), [2]);
    assert_eq!(strict.error, "in: byte 2: the decoder refuses the record: `it \\u{1b} shouts`");
    let cut = "in: byte 14: the file ends within the record";
    let skipping = read(bytes, lenient(), lines);
    assert_eq!((sizes(&skipping), skipping.skipped, &*skipping.error), (vec![2, 4, 5], 1, cut));
    assert!(skipping.rows.iter().map(|row| row.extras.follows_gap).eq([false, true, false]));
}

#[test]
fn wrong_decoder_ends_the_feed() {
    let error = |script| read(b"abcd", lenient(), script).error;
    assert!(error(|_, out| out.consume(5)).contains("consumed 5 bytes, but got only 4"));
    assert_eq!(error(|_, out| out.refuse("lost", 0)), "in: byte 0: lost");
    let chatty = error(|_, out| (0..65).for_each(|it| out.note(it.to_string().leak())));
    assert!(chatty.contains("more than 64 different notes"), "{chatty}");
    assert!(error(|_, out| out.refuse("never", 3)).contains("ends within the record"));
    assert!(error(|_, out| out.push(&tick(TickKind::Trade, 1))).contains("consumes no bytes"));
}

#[test]
fn decoder_is_not_far_ahead_and_stops_with_its_feed() {
    static REACHED: AtomicU64 = AtomicU64::new(0);
    let script = Scripted(|input, out| {
        REACHED.store(input.offset, Ordering::Relaxed);
        lines(input, out);
    });
    let options = Options { decoder: Some(Arc::new(script)), ..Options::default() };
    let bytes = Cursor::new(b"a\n".repeat(1 << 20));
    let mut feed = zepto_feed::from_reader("in", bytes, &options).unwrap();
    assert_eq!(feed.next_batch(&mut Vec::new(), 1).unwrap(), 1);
    drop(feed);
    assert!(REACHED.load(Ordering::Relaxed) < 256 << 10, "{REACHED:?}");
}

#[test]
fn rows_before_a_fault_of_the_decoder_all_arrive() {
    let read = read(&b"a\n".repeat(1 << 20), lenient(), |input, out| match input.offset {
        ..0x18_0000 => lines(input, out),
        _ => out.consume(usize::MAX),
    });
    let failed_at = format!("in: byte {}: the decoder has consumed", 2 * read.rows.len());
    assert!(read.error.starts_with(&failed_at), "{}", read.error);
    assert!(read.rows.len() >= 0xc_0000);
}

#[test]
#[should_panic = "in the decoder"]
fn panic_of_a_decoder_never_looks_like_the_end_of_the_input() {
    read(b"a\n", lenient(), |_, _| panic!("in the decoder"));
}

#[test]
fn incomplete_tick_is_refused_by_its_number() {
    let script: fn(&Input<'_>, &mut TicksWriter) = |input, out| {
        let Some(letter) = input.data.first() else { return };
        let mut tick = tick(if *letter == b'p' { TickKind::Trade } else { TickKind::OrderAdd }, 1);
        match letter {
            b'p' => tick.price = None,
            b's' => tick.side = None,
            b'i' => tick.id = 0,
            b'n' => tick.symbol = b"A\n",
            _ => {}
        }
        out.push(&tick);
        out.consume(1);
    };
    for (bytes, words) in
        [(b".p", "no price"), (b".s", "no side"), (b".i", "no id"), (b".n", "symbol")]
    {
        let Read { rows, error, .. } = read(bytes, Options::default(), script);
        assert!(
            rows.len() == 1 && error.starts_with("in: row 2: ") && error.contains(words),
            "{error}"
        );
    }
}

#[test]
fn times_of_day_count_from_the_midnight_of_the_date() {
    let script: fn(&Input<'_>, &mut TicksWriter) = |input, out| {
        if input.is_end && !input.data.is_empty() {
            let mut trade = tick(TickKind::Trade, 7);
            trade.receive_time_ns = 8;
            out.set_zone(str::from_utf8(input.data).unwrap().trim());
            out.push(&trade);
            out.consume(input.data.len());
        }
    };
    let on = |date: &str| Options { date: date.parse().ok(), ..Options::default() };
    let time = |zone: &[u8], options| read(zone, options, script).rows[0].event_time_ns;
    let (midnight, hour) = (1_548_806_400_000_000_000, 3_600_000_000_000);
    assert_eq!(time(b"-05", Options { zone: parse_zone("UTC"), ..on("2019-01-30") }), midnight + 7);
    assert_eq!(time(b"EST5EDT", on("2019-01-30")), midnight + 5 * hour + 7);
    assert_eq!(time(b"UTC", Options { clock: Clock::Receive, ..on("2019-01-30") }), midnight + 8);
    assert_eq!(time(b" ", on("")), 7);
    for (zone, options, words) in [
        (&b"UTC"[..], on(""), "add --date"),
        (b" ", on("2019-01-30"), "leave out --date"),
        (b"UTC", on("1969-12-31"), "before 1970"),
        (b"Mars", on("2019-01-30"), "`Mars` is not known"),
        (b" ", Options { symbol: Some("B".into()), ..on("") }, "--symbol has no meaning"),
    ] {
        let Read { rows, error, .. } = read(zone, options, script);
        assert!(rows.is_empty() && error.contains(words), "{error}");
    }
}

#[test]
fn every_best_price_is_kept_and_a_gap_shows_at_the_next_change() {
    use TickKind::*;
    let read = read(b"x", Options::default(), |input, out| {
        if !input.data.is_empty() {
            for kind in [Best, LevelsClear, Best, Trade, OrderFill, Best, Best] {
                let mut tick = tick(kind, 1);
                tick.is_after_gap = kind == Trade;
                out.push(&tick);
            }
            out.consume(1);
        }
    });
    let gaps = Vec::from_iter(read.rows.iter().map(|row| u8::from(row.extras.follows_gap)));
    assert_eq!(gaps, [0, 0, 0, 0, 0, 1, 0]);
}
