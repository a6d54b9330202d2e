//! The slots of a lane: ticks and control records survive encoding.

use zepto_core::slot::{self, BeginFill, Control, Slot};
use zepto_core::{Epoch, PartitionId, ProducerId, Tick};

use crate::Target;

/// The target.
pub const TARGET: Target = Target { name: "slot", run, seeds, bytes_fixed: 0, bytes_per_byte: 0 };

/// Decodes any bytes as slots, one after the other.
pub fn run(input: &[u8]) {
    for slot in slots_of(input) {
        if slot::is_control(&slot) {
            if let Ok(record) = slot::control_of(&slot) {
                assert!(slot::is_control(&record.slot()));
                assert_eq!(slot::control_of(&record.slot()), Ok(record));
            }
        } else {
            let tick = slot::tick_of(&slot);
            assert_eq!(slot::slot_of(&tick), slot);
            assert_eq!(slot::series_of(&slot), (tick.table, tick.symbol));
            let (index, sequence) = slot::producer_of(&slot);
            assert_eq!(slot::producer_word(index, sequence), tick.sequence);
        }
    }
}

/// The whole slots of an input.
pub(crate) fn slots_of(input: &[u8]) -> impl Iterator<Item = Slot> {
    input.as_chunks::<64>().0.iter().map(|bytes| {
        let (words, _) = bytes.as_chunks::<8>();
        core::array::from_fn(|word| u64::from_le_bytes(words[word]))
    })
}

/// A slot as part of an input.
pub(crate) fn bytes_of(slot: Slot) -> Vec<u8> {
    slot.iter().flat_map(|word| word.to_le_bytes()).collect()
}

fn seeds() -> Vec<Vec<u8>> {
    let producer = Control::BindProducer { index: 1, producer: ProducerId(u64::MAX) };
    let partition =
        Control::BindPartition { partition: PartitionId(9), epoch: Epoch(3), next: 1 << 40 };
    let since = Epoch(3);
    let resume = Control::Continue { index: 1, partition: PartitionId(9), last: 1 << 40, since };
    let tick = Tick { symbol: 5, table: 2, kind: 1, price: -7, size: 9, ..Tick::default() };
    let next = 9;
    let unsettled = 7;
    let keep = false;
    let fill = Control::BeginFill(BeginFill {
        partition: PartitionId(9),
        epoch: since,
        next,
        unsettled,
        keep,
        from: 5,
        fetches: Some(4),
    });
    let fetch = Control::Fetch { partition: PartitionId(9), below: 7, attempt: 1 };
    let slots =
        [producer, partition, resume, fill, fetch, Control::Sync].map(|record| record.slot());
    let mut seeds: Vec<_> = slots.into_iter().chain([slot::slot_of(&tick)]).map(bytes_of).collect();
    seeds.push(seeds.concat());
    seeds
}
