//! Ticks in order of sequence: pages of the ticks since a sequence.

use zepto_core::limits::RANGE_ROWS_MAX;

use crate::ReadError;
use crate::query::NewTicks;
use crate::series::ReadView;
use crate::series::rows::Rows;

/// The first `limit` ticks (at least one, at most `RANGE_ROWS_MAX`) whose sequence is `from` or
/// more. `end` is the first sequence of the partition that is not readable yet.
pub(crate) fn page(
    view: &ReadView,
    from: u64,
    limit: usize,
    end: u64,
) -> Result<NewTicks, ReadError> {
    let limit = limit.clamp(1, RANGE_ROWS_MAX);
    let mut ticks = Vec::new();
    if let Some(mut cold) = view.cold.clone() {
        cold.sequences.start = from;
        while !cold.sequences.is_empty() && ticks.len() <= limit {
            let new = cold.first_ticks(limit + 1 - ticks.len(), |_| true, |_| true)?;
            ticks.extend(new.ticks);
            cold.sequences.start = new.next;
        }
    }
    let moved = view.segments_since(from).flat_map(|rows| {
        (first_from(rows, from)..rows.len()).map(move |row| rows.tick(row, view.table, view.symbol))
    });
    let staged = view.staged().iter().filter(|tick| tick.sequence >= from).copied();
    // One tick more, to know whether another page follows.
    ticks.extend(moved.chain(staged).take(limit + 1 - ticks.len()));
    let more = ticks.len() > limit;
    ticks.truncate(limit);
    let last = ticks.last().filter(|_| more).map(|tick| tick.sequence + 1);
    Ok(NewTicks { ticks, next: last.unwrap_or(end) })
}

/// Number of ticks in memory whose sequence is `from` or more.
pub(crate) fn count(view: &ReadView, from: u64) -> u64 {
    let new = |rows: &Rows<'_>| rows.len() - first_from(*rows, from);
    let rows = view.segments(0, u64::MAX).rev().filter(|rows| rows.len() > 0);
    let moved: usize = rows.map(|rows| new(&rows)).take_while(|new| *new > 0).sum();
    let staged = view.staged().iter().filter(|tick| tick.sequence >= from).count();
    (moved + staged) as u64
}

/// The first row with a sequence of `from` or more.
pub(crate) fn first_from(rows: Rows<'_>, from: u64) -> usize {
    rows.count_while(|position| position.sequence < from)
}

#[cfg(test)]
mod tests {
    use crate::{Retention, StoreConfig, open};
    use zepto_abi::{Epoch, Kind, Tick};
    use zepto_core::hash::partition_of;

    /// Pages are in order of sequence, not of event time.
    #[test]
    fn pages_return_each_tick_once() {
        let retention = Retention::default();
        let config = StoreConfig { partition_bits: 1, bytes_max: 64 << 20, retention };
        let (mut store, reader) = open(config).unwrap();
        let one = 1;
        let partition = partition_of(0, one, 1);
        let other = (2..).find(|symbol| partition_of(0, *symbol, 1) == partition).unwrap();
        store.open_partition(partition, Epoch(1), 1).unwrap();
        assert_eq!(
            reader.since(0, one, u64::MAX, 10).unwrap().unwrap().next,
            reader.watermark(partition).unwrap()
        );
        let series = [one, other].map(|symbol| store.create_series(0, symbol).unwrap());
        let mut from = reader.since(0, one, u64::MAX, 10).unwrap().unwrap().next;
        let mut seen = Vec::new();
        for i in 0..1_000u64 {
            let tick = Tick {
                // Backwards in time, which must not matter here.
                event_time_ns: 5_000 - i,
                symbol: one,
                kind: Kind::TRADE,
                user: [i, 0],
                ..Tick::default()
            };
            store.append(series[0], &tick).unwrap();
            if i % 3 == 0 {
                store.append(series[1], &Tick { symbol: other, ..tick }).unwrap();
            }
            if i % 37 == 0 {
                store.publish();
                let mut pages = 0;
                loop {
                    let new = reader.since(0, one, from, 10).unwrap().unwrap();
                    assert!(new.ticks.len() <= 10);
                    seen.extend(new.ticks.iter().map(|tick| tick.user[0]));
                    from = new.next;
                    pages += 1;
                    if new.ticks.len() < 10 {
                        break;
                    }
                }
                assert!(pages <= 5);
            }
        }
        store.publish();
        seen.extend(
            reader
                .since(0, one, from, 1_000)
                .unwrap()
                .unwrap()
                .ticks
                .iter()
                .map(|tick| tick.user[0]),
        );
        assert_eq!(seen, (0..1_000).collect::<Vec<_>>());
        let end = reader.watermark(partition).unwrap();
        assert_eq!(
            reader.since(0, one, end + 5, 10).unwrap().unwrap().next,
            end,
            "it may be reopened"
        );
        assert!(reader.since(0, one, end, 10).unwrap().unwrap().ticks.is_empty());
    }
}
