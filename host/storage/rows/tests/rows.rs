//! Rows come back from their ticks whole or not at all, and values exactly.

use proptest::prelude::*;
use zepto_core::Tick;
use zepto_core::fields::FieldType;
use zepto_core::limits::FIELDS_MAX;
use zepto_rows::{Assembler, KINDS, Misfit, RowBlock, Value, encode, is_part};
use zepto_store::reading::{Block, BlockSeries};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Plain {
    time_ns: u64,
    words: Vec<Option<u64>>,
}

fn ticks_of(row: &Plain) -> Vec<Tick> {
    let mut ticks = Vec::new();
    let key = Tick { event_time_ns: row.time_ns, symbol: 1, ..Tick::default() };
    encode(&key, &row.words, |tick| ticks.push(tick));
    ticks
}

fn plain(block: &RowBlock) -> Vec<Plain> {
    let row = |row: usize| Plain {
        time_ns: block.times_ns[row],
        words: block.fields.iter().map(|it| it.is_present[row].then(|| it.words[row])).collect(),
    };
    (0..block.len()).map(row).collect()
}

fn assembled(ticks: &[Tick], fields: usize) -> Vec<Plain> {
    let mut assembler = Assembler::default();
    let mut block = RowBlock::new(fields);
    for tick in ticks {
        assembler.take(tick).into_iter().for_each(|row| block.push(row, |_| "A".into()));
    }
    plain(&block)
}

fn block_of(ticks: &[Tick]) -> Block {
    let column = |of: fn(&Tick) -> u64| ticks.iter().map(of).collect();
    Block {
        series: vec![BlockSeries { symbol: 1, name: "A".into(), rows: ticks.len() as u32 }],
        event_times_ns: column(|tick| tick.event_time_ns),
        kinds: ticks.iter().map(|tick| tick.kind).collect(),
        flags: ticks.iter().map(|tick| tick.flags).collect(),
        prices: ticks.iter().map(|tick| tick.price).collect(),
        sizes: column(|tick| tick.size),
        receive_times_ns: column(|tick| tick.receive_time_ns),
        user: [column(|tick| tick.user[0]), column(|tick| tick.user[1])],
        ..Block::default()
    }
}

/// Rows with few times and values, so that many share all or some of them.
fn rows() -> impl Strategy<Value = Vec<Plain>> {
    prop_oneof![8 => 1..14usize, 1 => Just(FIELDS_MAX)].prop_flat_map(|fields| {
        let word = prop::option::weighted(0.8, prop_oneof![8 => 0..2u64, 1 => any::<u64>()]);
        let row = (0..3u64, prop::collection::vec(word, fields));
        prop::collection::vec(row.prop_map(|(time_ns, words)| Plain { time_ns, words }), 1..30)
    })
}

fn sorted(mut rows: Vec<Plain>) -> Vec<Plain> {
    rows.sort();
    rows
}

proptest! {
    #[test]
    fn scan_gives_the_rows_wherever_its_blocks_end(mut rows in rows(), size in 1..40usize) {
        rows.sort_by_key(|row| row.time_ns);
        let ticks = Vec::from_iter(rows.iter().flat_map(ticks_of));
        prop_assert!(ticks.iter().all(|tick| KINDS.contains(tick.kind)));
        prop_assert_eq!(ticks.iter().filter(|tick| !is_part(tick)).count(), rows.len());
        let mut assembler = Assembler::default();
        let fields = rows[0].words.len();
        let read = |some| plain(&assembler.rows_of(block_of(some), fields));
        prop_assert_eq!(Vec::from_iter(ticks.chunks(size).flat_map(read)), rows);
    }

    #[test]
    fn lost_and_mixed_ticks_make_no_wrong_row_and_missing_ones_complete_all(
        (rows, ticks) in rows().prop_flat_map(|rows| {
            let ticks = Vec::from_iter(rows.iter().flat_map(ticks_of));
            (Just(rows), Just(ticks).prop_shuffle())
        }),
        kept: prop::sample::Index,
    ) {
        let fields = rows[0].words.len();
        let mut left = rows.clone();
        for row in assembled(&ticks[..kept.index(ticks.len())], fields) {
            let sent = left.iter().position(|it| *it == row);
            left.swap_remove(sent.expect("a row that was sent, and not given before"));
        }
        prop_assert_eq!(sorted(assembled(&ticks, fields)), sorted(rows));
    }

    #[test]
    fn further_empty_fields_change_no_tick(rows in rows(), more in 0..9usize) {
        let mut longer = rows[0].clone();
        longer.words.resize(FIELDS_MAX.min(longer.words.len() + more), None);
        prop_assert_eq!(ticks_of(&longer), ticks_of(&rows[0]));
    }

    #[test]
    fn foreign_ticks_make_no_wide_row(all: Vec<(u8, u8, u8, u64)>) {
        let tick = |&(kind, flags, count, size): &(u8, u8, u8, u64)| {
            let user = [u64::from(count % 4) << 56, 0];
            Tick { kind: 63 + kind % 5, flags: flags | 0x80, size, user, ..Tick::default() }
        };
        prop_assert_eq!(assembled(&Vec::from_iter(all.iter().map(tick)), 9), []);
    }

    #[test]
    fn float_of_a_decimal_is_that_decimal(
        units in -999_999_999_999_999i64..=999_999_999_999_999,
        shift in 0..50u32,
        decimals in 0..=18u8,
        wanted in 0..=18u8,
    ) {
        let exact = Value::Decimal { units: units >> shift, decimals };
        let float: f64 = exact.to_string().parse().unwrap();
        let holds = FieldType::Decimal(wanted);
        prop_assert_eq!(Value::Float(float).word(holds), exact.word(holds));
        prop_assert_eq!(exact.word(FieldType::Float), Ok(Some(float.to_bits())));
    }

    #[test]
    fn large_float_is_its_shortest_text(whole: i64, shift in 0..11, factor in 1..3) {
        let float = (whole >> shift) as f64 * f64::from(factor);
        let expected = float.to_string().parse::<i64>().ok().map(i64::cast_unsigned);
        prop_assert_eq!(Value::Float(float).word(FieldType::Decimal(0)).ok().flatten(), expected);
    }

    #[test]
    fn text_of_a_float_reads_back(bits: u64) {
        let float = f64::from_bits(bits);
        let back: f64 = Value::Float(float).to_string().parse().unwrap();
        prop_assert!(back.to_bits() == bits || back.is_nan() && float.is_nan());
    }
}

#[test]
fn value_that_does_not_fit_is_refused() {
    let word = |value: Value, decimals| value.word(FieldType::Decimal(decimals));
    assert_eq!(word(24_817_302_911.into(), 0), Ok(Some(24_817_302_911)));
    assert_eq!(word(24_817_302_911.into(), 9), Err(Misfit::TooLarge));
    assert_eq!(word((0.1 + 0.2).into(), 9), Err(Misfit::TooFine));
    assert_eq!(word(f64::INFINITY.into(), 0), Err(Misfit::TooLarge));
    assert_eq!(word(f64::NAN.into(), 9), Ok(None));
    let lowest = Value::Decimal { units: i64::MIN, decimals: 18 };
    assert_eq!(lowest.to_string(), "-9.223372036854775808");
}

#[test]
fn stored_format_stays() {
    let shown = |words: &[Option<u64>]| {
        let ticks = ticks_of(&Plain { time_ns: 7, words: words.into() });
        let parts = |it: &Tick| (it.kind, it.flags, it.price, it.receive_time_ns, it.size, it.user);
        Vec::from_iter(ticks.iter().map(parts))
    };
    assert_eq!(shown(&[1, 2, 3, 4, 5].map(Some)), [(64, 0x40, 1, 3, 5, [4, 2])]);
    assert_eq!(shown(&[None, Some(2)]), [(64, 0x7a, 0, 0, 0, [0, 2])]);
    let link = 0x2ec_7947_781c_cba8;
    assert_eq!(
        shown(&[1, 2, 3, 4, 5, 6].map(Some)),
        [(65, 0xd8, 5, 3, 4, [link, 6]), (64, 0xc0, 1, 3, 4, [link, 2])]
    );
}

/// Otherwise `--overlap skip` would take a part of one row for that of another.
#[test]
fn different_wide_rows_of_one_time_share_no_tick() {
    let small = (0..4u32.pow(9)).map(|number| {
        let field = |index: u32| u64::from(number >> (2 * index) & 3).checked_sub(1);
        Vec::from_iter((0..9).map(field))
    });
    let wide = small.filter(|words| words[5..].iter().any(Option::is_some));
    let links = Vec::from_iter(wide.map(|words| ticks_of(&Plain { time_ns: 0, words })[0].user[0]));
    assert_eq!(std::collections::BTreeSet::from_iter(&links).len(), links.len());
}
