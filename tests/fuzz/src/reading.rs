//! Scans and subscriptions: what a store does with the step or the request of a client, and what a
//! client does with the page of a node.

use core::num::NonZeroU64;
use zepto_client::message::{VERSION, decode, encode};
use zepto_client::scan::{Cut, Progress};
use zepto_cluster::view::View;
use zepto_core::counting::Counting;
use zepto_core::hash::partition_of;
use zepto_core::limits::BARS_MAX;
use zepto_core::{Epoch, PartitionId, Tick};
use zepto_store::query::{KindSet, TimeRange};
use zepto_store::reading::{
    self, ColumnSet, End, Flagged, PackedBars, Page, Part, Question, Step, StepError, Wanted,
};
use zepto_store::subscription::{Cursor, Interest, ShardRequest};
use zepto_store::{Retention, Store, StoreConfig, StoreReader};

use crate::Target;

/// The target. Each part of a step and each cursor of a request may read the whole store.
pub const TARGET: Target =
    Target { name: "reading", run, seeds, bytes_fixed: 32 << 20, bytes_per_byte: 32 << 10 };

/// The epoch of both partitions.
const EPOCH: Epoch = Epoch(1);
const SYMBOLS: u32 = 6;
const TICKS: u64 = 900;
/// Slots that a subscriber's lane has room for.
const ROOM: usize = 32;

thread_local! {
    /// No run changes it.
    static STORE: (Store, StoreReader) = store();
}

/// A store with several kinds, and times that go back.
pub(crate) fn store() -> (Store, StoreReader) {
    let config =
        StoreConfig { partition_bits: 1, bytes_max: 1 << 20, retention: Retention::default() };
    let (mut store, reader) = zepto_store::open(config).expect("a store");
    let partitions = [0, 1].map(PartitionId);
    partitions.iter().for_each(|id| store.open_partition(*id, EPOCH, 1).expect("a partition"));
    for number in 0..TICKS {
        let symbol = number as u32 % SYMBOLS;
        let kind = 1 + (number / 7 % 3) as u8;
        let tick = Tick { symbol, kind, event_time_ns: number % 500, size: 1, ..Tick::default() };
        let series = store.create_series(0, symbol).expect("a series");
        store.append(series, &tick).expect("room");
    }
    for id in partitions {
        let end = store.next_sequence(id).expect("an open partition");
        store.raise_watermark(id, end).expect("an open partition");
    }
    (store, reader)
}

/// Decodes any bytes as a step, as a request, as bars and as a page.
pub fn run(input: &[u8]) {
    let input = [&[VERSION], input].concat();
    if let Ok(step) = decode::<Step>(&input)
        && let Ok(mut page) = read(&step)
    {
        // They travel beside the page.
        let bars = core::mem::take(&mut page.bars);
        let counts = bars.iter().map(|it| it.bars.unpack().expect("bars of the store").bars.len());
        assert!(counts.sum::<usize>() <= BARS_MAX);
        assert!(page.block.len() <= step.rows_max.max(1) as usize);
        assert!(page.done as usize <= step.parts.len());
        assert_eq!(decode::<Page>(&encode(&page)), Ok(page));
    }
    if let Some(request) = decode::<ShardRequest>(&input).ok().filter(|request| request.is_valid(2))
    {
        request.cursors.iter().for_each(|cursor| read_past(&request.interest, cursor));
    }
    if let Some(bars) = decode::<PackedBars>(&input).ok().and_then(|it| it.unpack()) {
        assert_eq!(PackedBars::of(&bars).unpack(), Some(bars));
    }
    if let Ok(page) = decode::<Page>(&input)
        && progress(Wanted::Ticks(ColumnSet::ALL)).0.advance(&page)
    {
        assert_eq!(page.block.ticks().count(), page.block.sequences.len());
    }
}

fn read(step: &Step) -> Result<Page, StepError> {
    STORE.with(|(_, reader)| reading::read(step, |_| Ok((reader, EPOCH))).expect("in memory"))
}

/// The slots fit the request, and the cursor advances.
fn read_past(interest: &Interest, cursor: &Cursor) {
    STORE.with(|(store, _)| {
        let Some(end) = store.watermark(cursor.partition).filter(|end| cursor.next < *end) else {
            return;
        };
        let mut slots = Vec::new();
        let past = store.read_past(interest, cursor, end, ROOM, ROOM, &mut slots);
        assert!(cursor.next < past.next && past.next <= end && slots.len() <= ROOM);
        for tick in slots.iter().map(zepto_core::slot::tick_of) {
            assert!(interest.wants(cursor, &tick), "{tick:?}");
            assert!((cursor.next..past.next).contains(&tick.sequence), "{tick:?}");
        }
    });
}

/// The beginning of a scan of both partitions.
fn progress(wanted: Wanted) -> (Progress, View) {
    let view = View::compile(zepto_cluster::topology::Topology::empty().placement);
    let end = |partition| End { partition: PartitionId(partition), life: EPOCH, sequence: 100 };
    let cut = Cut { cluster: 0, index: 1, ends: vec![end(0), end(1)], lost: <_>::default() };
    let question = Question { table: Some(0), times: TimeRange::ALL, kinds: KindSet::ALL, wanted };
    (Progress::new(question, &cut, &view, None), view)
}

/// The first steps of some scans, each with its page.
pub(crate) fn steps() -> Vec<(Step, Page)> {
    let mut steps = Vec::new();
    for wanted in [
        Wanted::Ticks(ColumnSet::ALL),
        Wanted::Last(Default::default()),
        Wanted::Summaries(Default::default()),
        Wanted::PresentSummaries,
        Wanted::Count,
        Wanted::Spans,
        Wanted::First(Flagged { flags: u8::MAX, from_sequence: 2, from_ns: 10 }),
        Wanted::Tail(3),
        Wanted::Bars { interval_ns: NonZeroU64::MIN, limit: 3, counting: Counting::default() },
    ] {
        let (mut progress, view) = progress(wanted);
        progress.rows_max = 2;
        for _ in 0..2 {
            let Some(step) = progress.step(&view) else { break };
            let page = read(&step).expect("a page");
            assert!(progress.advance(&page));
            steps.push((step, page));
        }
    }
    let mut named = steps[0].0.clone();
    let part = |part: &Part| Part { symbols: Some((0..SYMBOLS).collect()), ..*part };
    named.parts = named.parts.iter().map(part).collect();
    named.question.kinds = KindSet::TRADES;
    named.question.times = TimeRange { from_ns: 20, to_ns: 90 };
    let page = read(&named).expect("a page");
    steps.push((named, page));
    steps
}

/// Requests for all symbols, and for named ones.
pub(crate) fn requests() -> [ShardRequest; 2] {
    [Some(0), None].map(|symbols_from| {
        let cursor = |partition| {
            let symbols = (0..SYMBOLS).filter(|symbol| partition_of(0, *symbol, 1) == partition);
            let symbols = symbols.filter(|_| symbols_from.is_none()).collect();
            Cursor { partition, base_epoch: EPOCH, next: 5, past_end: Some(50), symbols }
        };
        let interest = Interest { table: 0, kinds: KindSet::TRADES, from_ns: 10, symbols_from };
        ShardRequest { interest, cursors: [0, 1].map(PartitionId).map(cursor).into() }
    })
}

fn seeds() -> Vec<Vec<u8>> {
    let steps = steps().into_iter().flat_map(|(step, page)| {
        let bars = Vec::from_iter(page.bars.iter().map(|it| encode(&it.bars)));
        [encode(&step), encode(&page)].into_iter().chain(bars)
    });
    let all = steps.chain(requests().map(|request| encode(&request)));
    all.map(|message| message[1..].to_vec()).collect()
}
