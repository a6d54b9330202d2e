//! A join of blocks, which skips replaced best prices, gives what a join of single ticks gives.

use proptest::prelude::*;
use zepto_abi::{Kind, Tick};
use zepto_market::word::{self, mark};
use zepto_market::{BookError, BookKind, Extras, Flaws, Join, JoinOptions, TradePage, Venue};
use zepto_store::query::TimeRange;
use zepto_store::reading::{Block, BlockSeries};

const MARKS: [u8; 5] =
    [0, mark::BEST, mark::BEST_BEFORE_TRADES, mark::BEST_AMONG_TRADES, mark::LEVEL];

/// Ticks with many equal times. Most have one mark, and few a venue or another kind.
fn ticks() -> impl Strategy<Value = Vec<Tick>> {
    let one = (0..3u64, 0..400usize, 0..5usize, 0..6i64, 0..3u64);
    (0..2usize, prop::collection::vec(one, 0..150)).prop_map(|(usual, all)| {
        let mut event_time_ns = 0;
        let tick =
            |(sequence, (pause, rare, kind, price, size)): (_, (u64, usize, usize, _, _))| {
                event_time_ns += pause;
                let kinds = [Kind::TRADE, Kind::BID, Kind::BID, Kind::ASK, Kind::ASK];
                let kind = if rare == 0 { Kind::CLEAR } else { kinds[kind] };
                let mark = MARKS[if rare < 20 { rare % MARKS.len() } else { usual }];
                let venue = Venue::numbered(u64::from(rare == 1));
                let user = [Extras { venue, ..Extras::default() }.word(0), word::of(mark, 0, 0)];
                Tick { sequence, event_time_ns, kind, price, size, user, ..Tick::default() }
            };
        (1..).zip(all).map(tick).collect()
    })
}

fn block(ticks: &[Tick]) -> Block {
    let all = || ticks.iter();
    Block {
        series: vec![BlockSeries { symbol: 0, name: String::new(), rows: ticks.len() as u32 }],
        sequences: all().map(|it| it.sequence).collect(),
        event_times_ns: all().map(|it| it.event_time_ns).collect(),
        kinds: all().map(|it| it.kind).collect(),
        prices: all().map(|it| it.price).collect(),
        sizes: all().map(|it| it.size).collect(),
        user: [0, 1].map(|word| all().map(|it| it.user[word]).collect()),
        ..Block::default()
    }
}

fn joined(
    book: Option<BookKind>,
    add: impl FnOnce(&mut Join) -> Result<(), BookError>,
) -> Result<(TradePage, Flaws), BookError> {
    let mut join = Join::new(TimeRange::ALL, &JoinOptions { book, ..JoinOptions::default() })?;
    add(&mut join)?;
    Ok((join.end()?, join.flaws()))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4096))]

    #[test]
    fn trades_get_the_same_quotes(
        ticks in ticks(),
        book in prop::sample::select(&BookKind::CHOICES[..3]),
        rows in 1..60usize,
    ) {
        let of_blocks =
            joined(book, |join| ticks.chunks(rows).try_for_each(|it| join.add_block(&block(it))));
        let of_ticks = joined(book, |join| ticks.iter().try_for_each(|it| join.add(it)));
        prop_assert_eq!(of_blocks, of_ticks);
    }
}
