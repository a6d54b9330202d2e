//! Reads the next slots of a lane, and finds their series in passes.
//!
//! The index of a series, its cursor and its staged rows are three loads that depend on each other.
//! With thousands of symbols none of them is cached. Within a pass, the processor waits for those
//! of many ticks at once.

use core::ops::Range;
use zepto_core::PartitionId;
use zepto_core::slot::{self, Slot};
use zepto_store::{SeriesIndex, Store};
use zepto_transport::{Receiver, Transport};

/// Most slots of a run. They and their staged rows fit the L1 cache.
const RUN_SLOTS: usize = 64;

/// Where a tick goes.
#[derive(Clone, Copy, Default)]
pub(super) struct Target {
    /// `None` for a control record, and until the series of a tick is found.
    pub series: Option<SeriesIndex>,
    /// The partition of the series.
    pub partition: PartitionId,
    /// The sequence of the tick, valid once an owner has appended it.
    pub sequence: u64,
}

/// The memory of a run.
#[repr(C, align(64))]
pub(super) struct RunBuffer {
    slots: [Slot; RUN_SLOTS],
    places: [Target; RUN_SLOTS],
}

/// Copies of consecutive slots. A control record ends a run, because it may remove series.
pub(super) struct Run<'a> {
    pub slots: &'a mut [Slot],
    pub places: &'a mut [Target],
}

impl RunBuffer {
    pub fn new() -> Box<Self> {
        Box::new(Self { slots: [Slot::default(); _], places: [Target::default(); _] })
    }

    /// The first slots of a range: at least one.
    #[inline(never)]
    pub fn read<T: Transport>(
        &mut self,
        lane: &Receiver<T>,
        range: Range<u64>,
        store: &Store,
    ) -> Run<'_> {
        let mut len = 0;
        for slot in lane.slots(range.start..range.end.min(range.start + RUN_SLOTS as u64)) {
            let place = &mut self.places[len % RUN_SLOTS];
            self.slots[len % RUN_SLOTS] = slot;
            len += 1;
            if slot::is_control(&slot) {
                place.series = None;
                break;
            }
            let (table, symbol) = slot::series_of(&slot);
            place.series =
                store.series(table, symbol).inspect(|series| store.prefetch_cursor(*series));
        }
        for place in &mut self.places[..len] {
            if let Some(series) = place.series {
                store.prefetch(series);
                place.partition = store.partition_of(series);
            }
        }
        Run { slots: &mut self.slots[..len], places: &mut self.places[..len] }
    }
}

impl Run<'_> {
    pub fn len(&self) -> usize {
        self.slots.len()
    }

    pub fn part(&mut self, range: Range<usize>) -> Run<'_> {
        Run { slots: &mut self.slots[range.clone()], places: &mut self.places[range] }
    }
}
