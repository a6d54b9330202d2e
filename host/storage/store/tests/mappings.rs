//! What ticks take from the system. The test is alone in its process, because it counts for all of
//! the process.

use std::fs;
use zepto_abi::{Epoch, PartitionId, Tick};
use zepto_store::{Retention, Store, StoreConfig};

const TICKS_BYTES: u64 = 400 << 20;

fn mappings() -> usize {
    fs::read_to_string("/proc/self/maps").expect("the mappings").lines().count()
}

/// A size of this process, in bytes.
fn size(name: &str) -> u64 {
    let status = fs::read_to_string("/proc/self/status").expect("the status");
    let line = status.lines().find_map(|line| line.strip_prefix(name)).expect("a size");
    line.trim_end_matches("kB").trim().parse::<u64>().expect("a number") << 10
}

/// Fills a store for each shard, all at the same pace.
fn filled(shards: u64) -> Vec<Store> {
    let open = |_| {
        let bytes_max = TICKS_BYTES / shards;
        let retention = Retention::default();
        let config = StoreConfig { partition_bits: 2, bytes_max, retention };
        let (mut store, _) = zepto_store::open(config).expect("a store");
        (0..4).for_each(|id| store.open_partition(PartitionId(id), Epoch(1), 1).expect("room"));
        let series = store.create_series(0, 0).expect("a series");
        (store, series)
    };
    let mut stores: Vec<_> = (0..shards).map(open).collect();
    for n in 1.. {
        let tick = Tick { event_time_ns: n, receive_time_ns: n, user: [n, n], ..Tick::default() };
        if stores.iter_mut().any(|(store, series)| store.append(*series, &tick).is_err()) {
            break;
        }
    }
    stores.into_iter().map(|(store, _)| store).collect()
}

#[test]
fn ticks_take_few_mappings_and_give_them_back() {
    for shards in [1, 16] {
        let before = (mappings(), size("VmRSS:"), size("VmSize:"));
        let stores = filled(shards);
        let added = mappings() - before.0;
        let resident = size("VmRSS:") - before.1;
        assert!(added < 30, "{added} mappings with {shards} shards");
        let expected = TICKS_BYTES * 3 / 4..TICKS_BYTES * 9 / 8;
        assert!(expected.contains(&resident), "{resident} bytes with {shards} shards");
        drop(stores);
        assert!(size("VmSize:") < before.2 + (32 << 20), "all of it goes back to the system");
    }
}
