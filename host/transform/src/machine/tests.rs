//! Runs bars.wasm over random arrivals.

use super::*;
use proptest::prelude::*;
use std::sync::{Arc, LazyLock};
use zepto_core::Kind;
use zepto_plugin::direct::{LIMITS, Transform};
use zepto_plugin::loader::Loader;
use zepto_plugin::stock;

/// Their ids have another order.
const NAMES: [&str; 3] = ["C", "A", "B"];
/// The most by which a tick arrives after one with a later time.
const DELAY_NS: u64 = 30;

static BARS: LazyLock<[Transform; 2]> = LazyLock::new(|| {
    let directory = tempfile::tempdir().unwrap();
    let loader = Arc::new(Loader::for_ticks(directory.path(), false).unwrap());
    [r#"{"interval": "20ns"}"#, r#"{"count": 3}"#].map(|config| {
        let file = stock::open("bars.wasm".as_ref()).unwrap();
        Transform::load(Arc::clone(&loader), file, config.into(), LIMITS).unwrap()
    })
});

fn stage(transform: &Transform) -> Stage {
    Stage::open(transform, Default::default()).unwrap()
}

/// The rows of an output as text, and the sum of their trades.
#[derive(Debug, Default, PartialEq)]
struct Emitted(Vec<String>, u64);

impl Emitted {
    fn add(&mut self, output: &Output) {
        let rows = output.rows();
        for (row, name) in rows.names().enumerate() {
            let words = Vec::from_iter(rows.fields.iter().map(|field| field.words[row]));
            self.0.push(format!("{name} {} {words:?}", rows.times_ns[row]));
            self.1 += words[5];
        }
    }
}

/// Trades in the order in which they arrive.
fn arrivals() -> impl Strategy<Value = Vec<Tick>> {
    let trade = (1..=3u32, 0..8u64, 0..=DELAY_NS, 1..100i64);
    prop::collection::vec(trade, 0..200).prop_map(|all| {
        let mut now_ns = 100;
        let trades = all.into_iter().map(|(symbol, pause, delay, price)| {
            now_ns += pause;
            let event_time_ns = now_ns - delay;
            Tick { symbol, event_time_ns, price, size: 1, kind: Kind::TRADE, ..Tick::default() }
        });
        trades.collect()
    })
}

/// Runs live with a wait, and is saved and restored after some entries.
fn live(transform: &Transform, ticks: &[Tick], size: usize, wait_ns: u64) -> (Emitted, Counts) {
    let mut machine = Machine::new(stage(transform), String::new());
    let symbol = |(name, id): (&str, u32)| Symbol { id, name: name.into(), index: None };
    let symbols = Vec::from_iter(NAMES.into_iter().zip(1..).map(symbol));
    let entries = ticks.chunks(size).map(|ticks| {
        let reached_ns = ticks[0].event_time_ns - wait_ns;
        (ticks.into(), reached_ns - 1, reached_ns)
    });
    let mut emitted = Emitted::default();
    let last = (Vec::new(), u64::MAX, u64::MAX);
    for (number, (ticks, release_ns, reached_ns)) in entries.chain([last]).enumerate() {
        let time = Entry { release_ns: Some(release_ns), reached_ns, ..Entry::default() };
        let entry = Entry { ticks, symbols: symbols.clone(), is_in_order: true, ..time };
        let give = |output: &Output| {
            emitted.add(output);
            Ok::<_, StageError>(())
        };
        machine.apply(entry, give).unwrap();
        if number % 7 == 3 {
            machine = Machine::restore(stage(transform), machine.save().unwrap()).unwrap();
        }
    }
    (emitted, machine.progress.counts)
}

fn replayed(transform: &Transform, mut ticks: Vec<Tick>) -> Emitted {
    let mut stage = stage(transform);
    NAMES.into_iter().zip(1..).for_each(|(name, id)| stage.add_name(id, name.into()));
    ticks.sort_by_key(|tick| (tick.event_time_ns, NAMES[tick.symbol as usize - 1]));
    let mut emitted = Emitted::default();
    emitted
        .add(stage.run(&ticks, Time { is_in_order: true, reached_ns: 0, is_end: true }).unwrap());
    emitted
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 64,
        rng_seed: prop::test_runner::RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn live_output_is_that_of_a_replay_unless_a_tick_is_late(
        ticks in arrivals(),
        size in 1..20usize,
        wait_ns in prop_oneof![Just(DELAY_NS), 0..DELAY_NS],
    ) {
        for (transform, is_by_time) in BARS.iter().zip([true, false]) {
            let (emitted, counts) = live(transform, &ticks, size, wait_ns);
            prop_assert_eq!(counts.input, ticks.len() as u64);
            prop_assert_eq!(counts.output, emitted.0.len() as u64);
            prop_assert!(wait_ns < DELAY_NS || counts.late == 0);
            prop_assert!(!is_by_time || emitted.1 == counts.input, "a late trade is in no bar");
            if counts.late == 0 {
                prop_assert_eq!(emitted, replayed(transform, ticks.clone()));
            }
        }
    }
}
