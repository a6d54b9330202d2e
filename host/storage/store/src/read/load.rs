//! How much a partition holds, and which of its symbols are busy.

use crate::partition::Partition;
use crate::write::lifecycle::SLOT_BYTES;

use crate::read::since;

/// The estimated bytes on disk of a tick that no checkpoint has saved yet.
pub const SAVED_TICK_BYTES: u64 = 6;

/// What a partition holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// Ticks.
    pub ticks: u64,
    /// Bytes of these ticks and of their series in memory.
    pub bytes: u64,
    /// With history: about their bytes on a disk.
    pub disk_bytes: u64,
    /// Its busiest symbols, the busiest first: table, symbol and new ticks.
    pub busiest: Vec<(u16, u32, u64)>,
}

/// The load of a partition, with up to `symbols` symbols that have ticks from `from` on.
pub(crate) fn load(partition: &Partition, watermark: u64, from: u64, symbols: usize) -> Load {
    let list = partition.series_list();
    let mut load = Load { ticks: list.cold.as_ref().map_or(0, |it| it.ticks), ..Load::default() };
    for series in list.iter() {
        let view = series.view(watermark);
        load.ticks += view.staged().len() as u64;
        load.bytes += (series.bytes() + SLOT_BYTES) as u64;
        for rows in view.segments(0, u64::MAX) {
            load.ticks += rows.len() as u64;
            load.bytes += rows.segment().map_or(0, |segment| segment.bytes() as u64);
        }
        let new = if symbols > 0 { since::count(&view, from) } else { 0 };
        if new > 0 {
            load.busiest.push((series.table, series.symbol, new));
        }
    }
    load.busiest.sort_unstable_by_key(|(table, symbol, new)| (u64::MAX - new, *table, *symbol));
    load.busiest.truncate(symbols);
    let (bytes, end) =
        list.cold.as_ref().map_or((0, 1), |it| (it.saved.slices.bytes(), it.saved.end));
    load.disk_bytes = bytes + watermark.saturating_sub(end).min(load.ticks) * SAVED_TICK_BYTES;
    load
}

#[cfg(test)]
mod tests {
    use crate::{Retention, StoreConfig, open};
    use zepto_abi::{Epoch, PartitionId, Tick};
    use zepto_core::hash::partition_of;

    #[test]
    fn busiest_symbols_come_first() {
        let retention = Retention::default();
        let config = StoreConfig { partition_bits: 1, bytes_max: 64 << 20, retention };
        let (mut store, reader) = open(config).unwrap();
        let partition = partition_of(0, 1, 1);
        store.open_partition(partition, Epoch(1), 1).unwrap();
        let symbols: Vec<u32> =
            (1..100).filter(|symbol| partition_of(0, *symbol, 1) == partition).take(3).collect();
        for n in 0..900u64 {
            // The first symbol is busy only at the beginning.
            let symbol = if n < 400 { 0 } else { 1 + usize::from(n % 5 == 0) };
            let series = store.create_series(0, symbols[symbol]).unwrap();
            store.append(series, &Tick { symbol: symbols[symbol], ..Tick::default() }).unwrap();
        }
        store.publish();
        let load = reader.load(partition, 401, 9).unwrap();
        assert_eq!(load.ticks, 900);
        assert!(load.bytes > 900 * 8);
        assert_eq!(load.busiest, [(0, symbols[1], 400), (0, symbols[2], 100)]);
        assert_eq!(reader.load(partition, 1, 1).unwrap().busiest.len(), 1);
        assert_eq!(reader.load(PartitionId(1 - partition.0), 1, 1), None);
    }
}
