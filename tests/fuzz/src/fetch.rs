//! A page from another copy: it is refused, or a store takes its ticks between its own.

use zepto_chunk::Encoder;
use zepto_client::message::{VERSION, decode, encode};
use zepto_core::fetch::{Fetch, Page, Purpose, Retained};
use zepto_core::slot::Expired;
use zepto_core::{Epoch, PartitionId, Tick};
use zepto_shard::fetch::Fetched;
use zepto_store::{Mask, RowFilter, SeriesRows, Store};

use crate::Target;
use crate::reading::store;

/// The target. A few bytes may stand for a full page.
pub const TARGET: Target =
    Target { name: "fetch", run, seeds, bytes_fixed: 16 << 20, bytes_per_byte: 64 };

const P: PartitionId = PartitionId(0);

fn rows(store: &Store) -> Vec<SeriesRows> {
    store.image(P, false).expect("an open partition").into_rows(|_| true)
}

fn ticks(store: &Store) -> Vec<Tick> {
    rows(store).iter().flat_map(|rows| rows.ticks(&(0..u64::MAX))).collect()
}

/// The input is a request, its page, and the sequences that the store has lost.
pub fn run(input: &[u8]) {
    let Ok((fetch, page, (from, to))) =
        decode::<(Fetch, Page, (u16, u16))>(&[&[VERSION], input].concat())
    else {
        return;
    };
    let Ok(fetched) = Fetched::decode(&fetch, page, 1) else { return };
    let (mut store, _) = store();
    store
        .delete(
            P,
            &Mask {
                whole_table: Some(0),
                ..Mask::of([], RowFilter::new(0..=u64::MAX, from.into()..to.into()))
            },
        )
        .expect("memory");
    let mut expected = ticks(&store);
    let rows = store.rows();
    let others = rows - expected.len() as u64;
    if store.splice(P, &fetched.ticks).is_ok() {
        expected.extend(fetched.ticks);
    }
    expected.sort_by_key(|tick| (tick.table, tick.symbol, tick.sequence));
    expected.dedup_by_key(|tick| (tick.table, tick.symbol, tick.sequence));
    assert_eq!(store.rows(), others + expected.len() as u64);
    assert_eq!(ticks(&store), expected);
}

fn seeds() -> Vec<Vec<u8>> {
    let all = rows(&store().0);
    let seed = |(from, to): (u64, u64)| {
        let (table, symbol) = all[0].key();
        let expired = vec![Expired { table, symbol, below: from + 2 }];
        let retained = Some(Retained { unbroken: vec![(0, 9)], expired });
        let mut page = Page { to, retained, ..Page::default() };
        Encoder::new(64)
            .encode(&all, from..to, &mut |_, bytes| page.chunks.extend(bytes))
            .expect("chunks");
        let purpose = Purpose::Repair { base_epoch: Epoch(1), to, series: ((0, 0), (1, 9)) };
        encode(&(Fetch { partition: P, from, purpose }, page, (from, to)))[1..].to_vec()
    };
    [(1, 9), (40, 120), (100, 999), (1, 999)].map(seed).into()
}
