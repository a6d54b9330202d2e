//! Measures how long partitions take no ticks, as the producer of the feed sees it.
//!
//! The producer sends to every affected partition anyway, so no probes are needed. A partition is
//! affected if the killed node had a copy of it: owner and replica are both needed for an
//! acknowledgement. For each partition, two times are kept: when the first tick after the kill was
//! sent, and when the first such tick was acknowledged.
//!
//! A partition that got no ticks during the outage does not show how long the outage was. So a
//! partition counts only if its first tick was sent before the node was declared dead, or waited
//! long for its acknowledgement.

use core::time::Duration;
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::time::Instant;
use zepto_cluster::topology::Placement;
use zepto_cluster::view::View;
use zepto_core::NodeId;
use zepto_core::lock::Lock;
use zepto_core::slot::{self, Slot};

use super::verify::TABLE;
use zepto_load::pump::{Sent, batch_rows};

/// A tick that waits this long for its acknowledgement was delayed by the outage.
const HELD_UP: Duration = Duration::from_millis(100);

/// A partition that takes ticks this long after the node was declared dead is logged.
const LATE: Duration = Duration::from_millis(500);

/// What the producer's thread records and the scenario reads.
#[derive(Debug)]
pub(super) struct Outage {
    /// Only for routing: the partition of a symbol never changes.
    view: Arc<View>,
    batch_rows: u64,
    notes: Mutex<Notes>,
}

#[derive(Debug, Default)]
struct Notes {
    rows: u64,
    /// Rows sent to each partition.
    fed: Vec<u64>,
    kill: Option<Killed>,
    /// When the last batch was complete. Rows of the next batch are sent later.
    batch: Duration,
}

#[derive(Debug)]
struct Killed {
    at: Instant,
    /// Rows from this number on were certainly sent after the kill.
    from_row: u64,
    /// One for each partition.
    partitions: Vec<Partition>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Partition {
    is_owned: bool,
    is_held: bool,
    sent: Option<Duration>,
    acked: Option<Duration>,
}

/// The measured outage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Measured {
    /// From the kill until the last counted partition acknowledged a tick.
    pub(super) length: Duration,
    /// Partitions that count, and how many of them the killed node owned.
    pub(super) partitions: usize,
    pub(super) owned: usize,
    /// Counted partitions that never acknowledged a tick.
    pub(super) never: usize,
}

impl Outage {
    pub(super) fn new(view: Arc<View>, rows_per_s: Option<u64>) -> Self {
        let batch_rows = batch_rows(rows_per_s) as u64;
        let fed = vec![0; view.partitions()];
        Self { view, batch_rows, notes: Mutex::new(Notes { fed, ..Notes::default() }) }
    }

    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.locked()
    }

    fn partition_of(&self, table: u16, symbol: u32) -> usize {
        self.view.route(table, symbol).partition.0 as usize
    }

    /// Records a batch that was sent.
    pub(super) fn sent(&self, sent: Sent<'_>) {
        let mut notes = self.notes();
        let Notes { rows, fed, kill, batch } = &mut *notes;
        for row in sent.rows {
            let Some(&id) = sent.ids.get(row.symbol as usize) else { continue };
            let place = self.partition_of(TABLE, id);
            fed[place] += 1;
            if let Some(kill) = kill.as_mut().filter(|kill| *rows >= kill.from_row) {
                kill.partitions[place].sent.get_or_insert(*batch);
            }
            *rows += 1;
        }
        if let Some(kill) = kill {
            *batch = kill.at.elapsed();
        }
    }

    /// Records an acknowledged tick.
    pub(super) fn acknowledged(&self, slot: &Slot) {
        let mut notes = self.notes();
        let batch = notes.batch;
        let Some(kill) = &mut notes.kill else { return };
        if slot::tick_of(slot).user[0] < kill.from_row {
            return;
        }
        let (table, symbol) = slot::series_of(slot);
        let partition = &mut kill.partitions[self.partition_of(table, symbol)];
        if partition.acked.is_none() {
            partition.acked = Some(kill.at.elapsed());
            // The batch of this tick is not complete yet.
            partition.sent.get_or_insert(batch);
        }
    }

    /// Number of ticks sent to the partitions of a node so far.
    pub(super) fn fed_to(&self, placement: &Placement, node: NodeId) -> u64 {
        let notes = self.notes();
        placement.owned_by(node).filter_map(|p| notes.fed.get(p.0 as usize)).sum()
    }

    /// Starts the measurement. `node` was killed at `at`, and has certainly stopped by now.
    pub(super) fn begin(&self, at: Instant, placement: &Placement, node: NodeId) {
        let partitions = placement.assignments.iter().map(|assignment| Partition {
            is_owned: assignment.owner() == Some(node),
            is_held: assignment.holds(node),
            ..Partition::default()
        });
        let partitions = partitions.collect();
        let mut notes = self.notes();
        // Some rows of the current batch may have been sent before the kill.
        let from_row = notes.rows + self.batch_rows;
        notes.batch = at.elapsed();
        notes.kill = Some(Killed { at, from_row, partitions });
    }

    /// True while an affected partition waits for an acknowledgement.
    pub(super) fn is_on(&self) -> bool {
        let notes = self.notes();
        let mut partitions = notes.kill.iter().flat_map(|kill| &kill.partitions);
        partitions.any(|p| p.is_held && p.sent.is_some() && p.acked.is_none())
    }

    /// Returns the measured outage. `declared` is the time from the kill until the node was
    /// declared dead.
    pub(super) fn measure(&self, declared: Duration) -> Measured {
        let notes = self.notes();
        let mut measured = Measured::default();
        for partition in notes.kill.iter().flat_map(|kill| &kill.partitions) {
            let Some(sent) = partition.sent.filter(|_| partition.is_held) else { continue };
            let waited = partition.acked.map(|acked| acked.saturating_sub(sent));
            if sent >= declared && waited.is_some_and(|waited| waited < HELD_UP) {
                continue;
            }
            if partition.acked.is_none_or(|acked| acked > declared + LATE) {
                tracing::debug!(?partition, "late");
            }
            measured.partitions += 1;
            measured.owned += usize::from(partition.is_owned);
            measured.never += usize::from(partition.acked.is_none());
            measured.length = measured.length.max(partition.acked.unwrap_or_default());
        }
        measured
    }
}

#[cfg(test)]
mod tests {
    use zepto_abi::Tick;
    use zepto_cluster::topology::{Assignment, Topology};
    use zepto_core::Epoch;

    use super::*;
    use zepto_feed::Row;
    use zepto_load::pump::BATCH_ROWS;

    /// Sixteen partitions with copies on nodes (1, 2), (2, 3) and (3, 1) in turn.
    fn placement() -> Placement {
        let mut placement = Topology::empty().placement;
        placement.bits = 4;
        placement.assignments = (0..16u32)
            .map(|p| Assignment::of(Epoch(1), &[NodeId(p % 3 + 1), NodeId((p + 1) % 3 + 1)]))
            .collect();
        placement
    }

    /// One symbol for each partition.
    fn symbols(outage: &Outage) -> Vec<u32> {
        let find = |p| (0..9999).find(|id| outage.partition_of(TABLE, *id) == p).unwrap();
        (0..16).map(find).collect()
    }

    fn send(outage: &Outage, id: u32, rows: usize) {
        let rows = vec![Row { symbol: 0, ..Row::default() }; rows];
        outage.sent(Sent { names: &["A".into()], ids: &[id], rows: &rows, is_pause: false });
    }

    fn acknowledge(outage: &Outage, symbol: u32, row: u64) {
        let tick = Tick { symbol, table: TABLE, user: [row, 0], ..Tick::default() };
        outage.acknowledged(&slot::slot_of(&tick));
    }

    #[tokio::test(start_paused = true)]
    async fn outage_ends_with_the_last_partition() {
        let outage = Outage::new(Arc::new(View::compile(placement())), None);
        let ids = symbols(&outage);
        send(&outage, ids[0], 10);
        assert_eq!(outage.fed_to(&placement(), NodeId(1)), 10);
        assert_eq!(outage.fed_to(&placement(), NodeId(2)), 0);
        outage.begin(Instant::now(), &placement(), NodeId(1));
        let from = 10 + BATCH_ROWS as u64;
        send(&outage, ids[0], BATCH_ROWS);
        assert!(!outage.is_on(), "these ticks may have been sent before the kill");
        send(&outage, ids[0], 1);
        send(&outage, ids[1], 1);
        send(&outage, ids[2], 1);
        assert!(outage.is_on());
        tokio::time::advance(Duration::from_millis(2000)).await;
        acknowledge(&outage, ids[1], from + 1);
        acknowledge(&outage, ids[0], 5);
        assert!(outage.is_on(), "that tick was sent before the kill");
        acknowledge(&outage, ids[2], from + 2);
        tokio::time::advance(Duration::from_millis(500)).await;
        acknowledge(&outage, ids[0], from);
        assert!(!outage.is_on());
        // This partition gets its first tick late, and takes it at once.
        send(&outage, ids[1], 1);
        send(&outage, ids[3], 1);
        acknowledge(&outage, ids[3], from + 4);
        let measured = outage.measure(Duration::from_millis(2000));
        let length = Duration::from_millis(2500);
        assert_eq!(measured, Measured { length, partitions: 2, owned: 1, never: 0 });
    }

    #[tokio::test(start_paused = true)]
    async fn slow_feed_shows_the_outage_at_once() {
        let outage = Outage::new(Arc::new(View::compile(placement())), Some(1_000));
        outage.begin(Instant::now(), &placement(), NodeId(1));
        send(&outage, symbols(&outage)[0], 100);
        assert!(outage.is_on());
    }

    #[tokio::test(start_paused = true)]
    async fn partition_without_acknowledgement_is_counted() {
        let outage = Outage::new(Arc::new(View::compile(placement())), None);
        let ids = symbols(&outage);
        outage.begin(Instant::now(), &placement(), NodeId(3));
        send(&outage, ids[2], BATCH_ROWS + 1);
        let measured = outage.measure(Duration::from_secs(2));
        assert_eq!((measured.never, measured.owned), (1, 1));
    }
}
