//! Deletions and cuts, compared with a list of all ticks.

use proptest::prelude::*;
use zepto_abi::{Epoch, PartitionId, Tick};
use zepto_core::hash::partition_of;
use zepto_core::slot::Expired;
use zepto_store::query::{KindSet, TimeRange};
use zepto_store::{Mask, Retention, RowFilter, Store, StoreConfig, StoreReader};

const P: PartitionId = PartitionId(0);

fn open(bytes_max: u64, retention: Retention) -> (Store, StoreReader, Vec<u32>) {
    let config = StoreConfig { partition_bits: 1, bytes_max, retention };
    let (mut store, reader) = zepto_store::open(config).expect("a store");
    store.open_partition(P, Epoch(1), 1).expect("a partition");
    (store, reader, (0..).filter(|symbol| partition_of(0, *symbol, 1) == P).take(3).collect())
}

fn append(store: &mut Store, symbol: u32, event_time_ns: u64) -> Option<Tick> {
    let kind = (event_time_ns % 2) as u8;
    let user = [event_time_ns % 3, 0];
    let tick =
        Tick { symbol, event_time_ns, price: event_time_ns as i64, user, kind, ..Tick::default() };
    let series = store.create_series(0, symbol).ok()?;
    Some(Tick { sequence: store.append(series, &tick).ok()?, ..tick })
}

#[derive(Clone, Debug)]
enum Step {
    /// Ticks of a symbol: how many, and how far their times go back first.
    Append(usize, u64, u64),
    /// The symbols as bits, then times and sequence as parts of a thousand.
    Delete(u8, u64, u64, u64),
    Truncate(u64),
}

fn step() -> impl Strategy<Value = Step> {
    let count = prop_oneof![1..20u64, 1..3000u64];
    prop_oneof![
        4 => (0..3usize, count, prop_oneof![3 => Just(0), 1 => 0..2000u64])
            .prop_map(|(symbol, count, back)| Step::Append(symbol, count, back)),
        2 => (1..8u8, 0..=1000u64, 0..=1000u64, 500..=1500u64)
            .prop_map(|(symbols, a, b, below)| Step::Delete(symbols, a.min(b), a.max(b), below)),
        1 => (0..=1000u64).prop_map(Step::Truncate),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn store_has_exactly_the_ticks_that_are_left(
        steps in proptest::collection::vec(step(), 1..16)
    ) {
        let (mut store, reader, symbols) = open(1 << 30, Retention::default());
        let (mut all, mut now) = (Vec::<Tick>::new(), 0u64);
        for step in steps {
            let next = store.next_sequence(P).expect("open");
            let held = reader.hold(P, next).expect("readable").into_series().expect("in memory");
            let each = || held.iter().map(|one| one.ticks().summary(TimeRange::ALL).unwrap());
            let count = || each().map(|summary| summary.ticks).sum();
            let before: u64 = count();
            match step {
                Step::Append(symbol, count, back) => {
                    let times = now.saturating_sub(back)..now.saturating_sub(back) + count;
                    now = now.max(times.end);
                    let symbol = symbols[symbol];
                    all.extend(times.map(|time| append(&mut store, symbol, time).unwrap()));
                }
                Step::Delete(bits, first, last, below) => {
                    let times = now * first / 1000..=now * last / 1000;
                    let below = next * below / 1000;
                    let has = |symbol| (0..3).any(|i| bits >> i & 1 == 1 && symbols[i] == symbol);
                    // Some deletions take one kind, and some one tick.
                    let kinds = if first % 3 == 0 { KindSet::TRADES } else { KindSet::ALL };
                    let sequences = if last % 4 == 0 { below.saturating_sub(1) } else { 0 }..below;
                    let rows = RowFilter { kinds, ..RowFilter::new(times.clone(), sequences) };
                    let series = symbols.iter().filter(|it| has(**it)).map(|it| (0, *it));
                    let removed = store.delete(P, &Mask::of(series, rows.clone()));
                    let from = removed.unwrap().from;
                    let is_gone = |tick: &mut Tick| {
                        let is_selected = has(tick.symbol) && times.contains(&tick.event_time_ns);
                        let has_kind = kinds.contains(tick.kind);
                        is_selected && has_kind && rows.sequences.contains(&tick.sequence)
                    };
                    let gone: Vec<Tick> = all.extract_if(.., is_gone).collect();
                    prop_assert!(gone.iter().all(|tick| tick.sequence >= from));
                }
                Step::Truncate(part) => {
                    let end = (next * part / 1000).max(1);
                    store.truncate(P, end).unwrap();
                    all.retain(|tick| tick.sequence < end);
                }
            }
            store.publish();
            prop_assert_eq!(count(), before, "a reader keeps what it holds");
            prop_assert_eq!(store.rows(), all.len() as u64);
            for &symbol in &symbols {
                let mut own = all.clone();
                own.retain(|tick| tick.symbol == symbol);
                let new = reader.since(0, symbol, 0, usize::MAX).unwrap();
                prop_assert_eq!(&new.unwrap().ticks, &own);
                own.sort_by_key(|tick| tick.event_time_ns);
                let by_time = reader.range(0, symbol, TimeRange::ALL, None, usize::MAX).unwrap();
                prop_assert_eq!(by_time.ticks, own);
            }
        }
    }
}

#[test]
fn full_store_deletes_and_has_its_memory_back() {
    let (mut store, reader, symbols) = open(4 << 20, Retention::default());
    let ticks = (0..).map_while(|time| append(&mut store, symbols[0], time)).count() as u64;
    let full = reader.counters().bytes;
    store
        .delete(
            P,
            &Mask {
                whole_table: Some(0),
                ..Mask::of([], RowFilter::new(100..=ticks - 100, 0..u64::MAX))
            },
        )
        .expect("a deletion");
    assert_eq!(store.rows(), 199);
    assert!(reader.counters().bytes < full / 20);
    assert!(append(&mut store, symbols[0], ticks).is_some());
}

/// A checkpoint would leave them out.
#[test]
fn ticks_after_a_cut_do_not_count_as_dropped() {
    let (mut store, _, symbols) = open(1 << 30, Retention::default());
    store.create_series(0, symbols[0]).expect("room");
    store.note_expired(Expired { table: 0, symbol: symbols[0], below: 10 });
    store.truncate(P, 1).expect("a cut");
    let tick = append(&mut store, symbols[0], 5).expect("room");
    let series = store.image(P, false).expect("an open partition").into_series();
    assert_eq!(series[0].rows().left.first, tick.sequence);
}

#[test]
fn retention_goes_on_after_a_deletion() {
    let retention = Retention { bytes_max: Some(1 << 20), ..Retention::default() };
    let (mut store, reader, symbols) = open(1 << 30, retention);
    for time in 0..300_000 {
        append(&mut store, symbols[usize::from(time >= 20_000)], time).expect("room");
        if time == 19_999 {
            store
                .delete(
                    P,
                    &Mask {
                        whole_table: Some(0),
                        ..Mask::of([], RowFilter::new(10_000..=u64::MAX, 0..u64::MAX))
                    },
                )
                .expect("a deletion");
        }
        store.publish();
        store.expire_surplus();
    }
    assert!(reader.counters().bytes < 5 << 18, "{:?}", reader.counters());
    assert!(reader.symbol_summary(0, symbols[0], TimeRange::ALL).expect("in memory").ticks <= 1024);
}
