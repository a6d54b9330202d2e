//! The event times of the ticks that are written, but may not be synced. After a power cut, they
//! bound the loss, so that all other times can be read.
//!
//! Each shard has a record in one file of the data directory. **The record on the disk covers every
//! tick that the shard has acknowledged and not synced.** So the writer syncs a wider record before
//! it writes a tick outside the old one. That is rare: a record has whole hours, and for ticks that
//! arrive as they happen it has no end. A narrower record needs no sync, since the old one is true,
//! too.

use core::time::Duration;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use zepto_cluster::recovery::Unsynced;
use zepto_core::Incarnation;
use zepto_core::env::Env;
use zepto_core::hash::digest;
use zepto_core::lost_times::LostTimes;
use zepto_core::time::Nanos;
use zepto_journal::Witness;

const FILE: &str = "journal.unsynced";
/// No record crosses a sector.
const RECORD_BYTES: usize = 64;
const HOUR_NS: u64 = 3_600_000_000_000;
/// How far a tick may be ahead of the clock. No machine notices its power cut sooner.
const AHEAD_NS: u64 = 1_000_000_000;
/// A record that is widened again within this time grows by ever larger steps.
const HURRIED: Duration = Duration::from_secs(1);
/// Time between two attempts to narrow a record.
const NARROW_EVERY: Duration = Duration::from_secs(60);

/// What the file says of the last incarnation; `None` unless all its records are intact.
pub(super) fn read(data_dir: &Path) -> Option<Unsynced> {
    let bytes = fs::read(data_dir.join(FILE)).ok()?;
    let all: Vec<Record> = bytes.as_chunks().0.iter().map(Record::decode).collect::<Option<_>>()?;
    let Record { incarnation, shards, .. } = *all.first()?;
    let is_whole = all.len() == shards && all.iter().all(|it| it.incarnation == incarnation);
    let times = all.iter().map(|it| it.times).fold(LostTimes::NONE, LostTimes::with);
    is_whole.then_some(Unsynced { incarnation, times })
}

/// Begins the file of an incarnation that has no ticks yet. Returns the witness of each shard.
pub(super) fn begin(
    data_dir: &Path,
    incarnation: Incarnation,
    shards: usize,
    env: &Arc<dyn Env>,
) -> io::Result<Vec<ShardTimes>> {
    let record = Record { incarnation, shards, times: LostTimes::NONE };
    let file = Arc::new(zepto_private::create(data_dir.join(FILE))?);
    file.write_all_at(&record.encode().repeat(shards), 0)?;
    let of_shard = |shard| ShardTimes {
        file: Arc::clone(&file),
        offset: (shard * RECORD_BYTES) as u64,
        env: Arc::clone(env),
        record,
        window: Window::default(),
    };
    Ok((0..shards).map(of_shard).collect())
}

#[derive(Clone, Copy)]
struct Record {
    incarnation: Incarnation,
    shards: usize,
    times: LostTimes,
}

impl Record {
    /// Seven little-endian words, and their digest.
    fn encode(self) -> [u8; RECORD_BYTES] {
        let LostTimes { from_ns, to_ns, reaches_notice } = self.times;
        let words = [self.incarnation.0, self.shards as u64, from_ns, to_ns, reaches_notice.into()];
        let mut bytes = [0; RECORD_BYTES];
        let (body, sum) = bytes.split_at_mut(RECORD_BYTES - 8);
        body.as_chunks_mut().0.iter_mut().zip(words).for_each(|(to, it)| *to = it.to_le_bytes());
        sum.copy_from_slice(&digest(body).to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8; RECORD_BYTES]) -> Option<Self> {
        let word = |at: usize| u64::from_le_bytes(bytes.as_chunks().0[at]);
        let times = LostTimes { from_ns: word(2), to_ns: word(3), reaches_notice: word(4) != 0 };
        let record = Self { incarnation: Incarnation(word(0)), shards: word(1) as usize, times };
        (record.encode() == *bytes).then_some(record)
    }
}

/// Keeps the record of one shard.
pub(super) struct ShardTimes {
    file: Arc<File>,
    offset: u64,
    env: Arc<dyn Env>,
    /// As it is in the file.
    record: Record,
    window: Window,
}

impl Witness for ShardTimes {
    fn note(&mut self, times: LostTimes, written: u64, synced: u64) -> io::Result<()> {
        self.window.add(times, written, synced);
        let wall_ns = self.env.wall_ns();
        let old = self.record.times;
        let Some(times) = self.window.next(old, self.env.now(), wall_ns) else { return Ok(()) };
        let record = Record { times, ..self.record };
        self.file.write_all_at(&record.encode(), self.offset)?;
        if times.with(old) != old {
            self.file.sync_data()?;
        }
        self.record = record;
        Ok(())
    }
}

/// Decides what a record says.
struct Window {
    /// The times of the ticks before the position `border` that may not be synced, and of those
    /// from there on.
    earlier: LostTimes,
    later: LostTimes,
    border: u64,
    changed: Option<Nanos>,
    /// How far the last record has reached beyond its ticks.
    step_ns: u64,
}

impl Default for Window {
    fn default() -> Self {
        let none = LostTimes::NONE;
        Self { earlier: none, later: none, border: 0, changed: None, step_ns: 0 }
    }
}

impl Window {
    fn add(&mut self, times: LostTimes, written: u64, synced: u64) {
        if synced >= self.border {
            self.earlier = if synced >= written { LostTimes::NONE } else { self.later };
            self.later = LostTimes::NONE;
            self.border = written;
        }
        self.later = self.later.with(times);
    }

    /// The record that has to replace `old`, if any.
    fn next(&mut self, old: LostTimes, now: Nanos, wall_ns: u64) -> Option<LostTimes> {
        let ticks = self.earlier.with(self.later);
        let covered = old.range(wall_ns.saturating_add(AHEAD_NS));
        let is_before = ticks.from_ns < covered.start;
        let is_after = ticks.to_ns > covered.end;
        let since = self.changed.map_or(Duration::MAX, |changed| now.since(changed));
        if !is_before && !is_after && since < NARROW_EVERY {
            return None;
        }
        self.changed = Some(now);
        self.step_ns =
            if since < HURRIED { self.step_ns.saturating_mul(2).max(HOUR_NS) } else { 0 };
        let step_ns = |is_beyond| if is_beyond { self.step_ns } else { 0 };
        let from_ns = (ticks.from_ns - ticks.from_ns % HOUR_NS).saturating_sub(step_ns(is_before));
        let is_ahead = ticks.to_ns > wall_ns.saturating_add(AHEAD_NS);
        let reaches_notice = !is_ahead && ticks.to_ns.saturating_add(HOUR_NS) > wall_ns;
        let to_ns = ticks.to_ns.checked_next_multiple_of(HOUR_NS).unwrap_or(u64::MAX);
        let to_ns = if reaches_notice { 0 } else { to_ns.saturating_add(step_ns(is_after)) };
        let new = LostTimes { from_ns, to_ns, reaches_notice };
        (is_before || is_after || new != old && new.with(old) == old).then_some(new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const WALL_NS: u64 = 500_000 * HOUR_NS;
    const MS: u64 = 1_000_000;

    /// Writes a tick at each step, which is a pause and an event time. The log is synced two ticks
    /// behind. Checks that the record covers the others, and returns it with the number of syncs.
    fn run(steps: impl IntoIterator<Item = (u64, u64)>) -> (LostTimes, u32) {
        let mut window = Window::default();
        let mut record = LostTimes::NONE;
        let (mut now_ns, mut syncs, mut all) = (0, 0, Vec::new());
        for (pause_ns, time_ns) in steps {
            now_ns += pause_ns;
            let synced = all.len().saturating_sub(2);
            window.add(LostTimes::of(time_ns..time_ns + 1), all.len() as u64, synced as u64);
            all.push(time_ns);
            if let Some(next) = window.next(record, Nanos(now_ns), WALL_NS + now_ns) {
                syncs += u32::from(next.with(record) != record);
                record = next;
            }
            let lost = record.range(WALL_NS + now_ns + AHEAD_NS);
            assert!(all[synced..].iter().all(|it| lost.contains(it)), "{lost:?} lacks {time_ns}");
        }
        (record, syncs)
    }

    proptest! {
        #[test]
        fn record_covers_unsynced_ticks(
            steps in prop::collection::vec(
                (0..100_000 * MS, WALL_NS - 5 * HOUR_NS..WALL_NS + 5 * HOUR_NS), 1..60),
        ) {
            run(steps);
        }
    }

    #[test]
    fn live_ticks_take_one_sync_and_leave_earlier_hours_out() {
        let (record, syncs) =
            run((1..=30_000).map(|second| (1000 * MS, WALL_NS + second * 1000 * MS)));
        assert_eq!((record.from_ns, record.to_ns, syncs), (WALL_NS + 8 * HOUR_NS, 0, 1));
    }

    #[test]
    fn years_of_old_ticks_take_few_syncs() {
        let (record, syncs) = run((0..7300).map(|day| (MS / 10, (300_000 + day * 24) * HOUR_NS)));
        assert!(syncs < 25 && record.from_ns > 300_000 * HOUR_NS, "{syncs} syncs, {record:?}");
    }
}
