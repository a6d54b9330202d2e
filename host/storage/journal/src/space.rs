//! The room of a journal: whether it takes new ticks and copies, and how hard it reclaims.
//!
//! A file mixes partitions. So a copy that moves away leaves *dead* bytes, as a deletion does,
//! until the live ticks of each file have been written again.

use crate::error::Result;
use crate::format::manifest::SavedFile;
use crate::shared::{Log, Shared, Worker};
use crate::slices::catalog::{Catalog, part_of};
use crate::slices::sums::Sums;
use std::sync::atomic::Ordering::Relaxed;
use zepto_core::PartitionId;
use zepto_core::disk_use::{DiskUse, high_water};
use zepto_core::lock::Lock;

/// The bytes of a log that are not worth a checkpoint before a copy goes on, and the largest part
/// of the interval between checkpoints that they may be.
const SHORT_LOG_BYTES: u64 = 16 << 10;
const SHORT_LOG_PART: u64 = 8;
/// Spare logs take at most about 1/N of the free bytes.
const SPARE_LOGS_PART: u64 = 16;
/// Bytes of log from which a checkpoint is worth trying on a full disk: it makes them smaller.
const FULL_DISK_INTERVAL: u64 = 4 << 20;

/// How scarce the room is. The scarcer, the more live bytes are written again to free a dead one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Pressure {
    #[default]
    None,
    /// The files are beyond the high-water mark.
    High,
    /// New ticks find no room.
    Full,
}

impl Pressure {
    /// Whether a file is worth writing again, if so many of its ticks are live.
    pub fn reclaims(self, file: &SavedFile, live: u64) -> bool {
        let dead = file.rows.saturating_sub(live);
        match self {
            Self::None => dead >= file.rows.div_ceil(2),
            Self::High => dead >= file.rows.div_ceil(32),
            Self::Full => dead > 0,
        }
    }
}

/// The room of a journal at the last look.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Room {
    pub disk: DiskUse,
    pub pressure: Pressure,
}

/// How the copies of one shard share the bytes of its files.
#[derive(Debug, Default)]
pub(crate) struct Usage {
    copies: Vec<(PartitionId, u64)>,
    dead: u64,
    /// The file with the largest share of dead ticks, and the number of its live ones.
    most_dead: Option<(SavedFile, u64)>,
}

impl Usage {
    pub fn of(catalog: &Catalog, sums: &Sums) -> Self {
        let files = sums.files(catalog).filter(|(file, live)| *live < file.rows);
        let files = Vec::from_iter(files.map(|(file, live)| (*file, live)));
        let dead =
            |(file, live): &(SavedFile, u64), whole| part_of(whole, file.rows - live, file.rows);
        Self {
            copies: sums.copies().map(|(partition, sum)| (partition, sum.bytes)).collect(),
            dead: files.iter().map(|it| dead(it, it.0.bytes)).fold(0, u64::saturating_add),
            most_dead: files.into_iter().max_by_key(|it| dead(it, u64::MAX)),
        }
    }

    /// Whether a checkpoint would reclaim a file.
    pub fn has_work(&self, pressure: Pressure) -> bool {
        pressure != Pressure::None
            && self.most_dead.is_some_and(|(file, live)| pressure.reclaims(&file, live))
    }
}

impl Shared {
    /// Notes how much room there is. A full disk stays full until there is somewhat more.
    pub fn look_at_space(&self) -> Result<()> {
        let mut free = self.free()?;
        let enough = self.reserve + self.reserve / 8;
        if free < enough {
            self.logs.iter().try_for_each(|log| self.remove_spare(log))?;
            free = self.free()?;
        }
        // Checkpointers look, too. The lock keeps an earlier look from replacing a later one.
        let mut room = self.room.locked();
        let least = if self.is_full.load(Relaxed) { enough } else { self.reserve };
        let is_full = free < least || self.history_bytes_left() == 0;
        self.is_full.store(is_full, Relaxed);
        self.spare.store(free.saturating_sub(enough).min(self.history_bytes_left()), Relaxed);
        let disk = self.measure(free, enough, is_full);
        let pressure = match disk.live + disk.dead > high_water(disk.capacity) {
            _ if is_full => Pressure::Full,
            true => Pressure::High,
            false => Pressure::None,
        };
        if core::mem::replace(&mut *room, Room { disk, pressure }).pressure != pressure {
            for log in &self.logs {
                log.wake(Worker::Shard);
                log.wake(Worker::Checkpointer);
            }
        }
        Ok(())
    }

    /// The use of a disk with `free` bytes, of which `enough` have to stay free.
    fn measure(&self, free: u64, enough: u64, is_full: bool) -> DiskUse {
        let counters = self.counters();
        let dead = self.logs.iter().map(|log| log.usage.locked().dead).fold(0, u64::saturating_add);
        let dead = dead.min(counters.checkpoint_bytes);
        let live = counters.checkpoint_bytes - dead;
        // Reclaiming writes before it frees.
        let can_reclaim = free > self.upkeep_reserve() + self.grain.file_bytes();
        // A full disk must not count on bytes that no checkpoint is going to free: its node would
        // refuse ticks, and give no copy away.
        let freeable = self.logs.iter().filter(|_| can_reclaim).map(|log| {
            let frees_dead = !is_full || !log.lacks_room_for_upkeep.load(Relaxed);
            let frees_log = !is_full || !log.has_checkpoint_failed.load(Relaxed);
            let dead = if frees_dead { log.usage.locked().dead } else { 0 };
            dead.saturating_add(if frees_log { log.bytes() } else { 0 })
        });
        let passing = self.logs.iter().map(|log| log.passing_bytes.load(Relaxed));
        let usable = freeable.chain(passing).fold(free.saturating_add(live), u64::saturating_add);
        // Even a full disk has logs that are too short for a checkpoint.
        let short_logs = self.checkpoint_interval(true) * self.logs.len() as u64;
        let capacity = usable.saturating_sub(enough + short_logs);
        let allowed = if self.has_history() { self.history_bytes_max } else { u64::MAX };
        DiskUse { live, dead, capacity: capacity.min(allowed) }
    }

    /// Whether logs may be kept for reuse. They count neither as free nor as used, so they must be
    /// a small part of the room.
    pub fn has_room_for_spares(&self) -> bool {
        let spares = self.interval.saturating_mul(self.logs.len() as u64);
        !self.refuses() && self.spare.load(Relaxed) / SPARE_LOGS_PART > spares
    }

    /// The bytes of a log after which a checkpoint is due.
    pub fn checkpoint_interval(&self, is_full: bool) -> u64 {
        if is_full { self.interval.min(FULL_DISK_INTERVAL) } else { self.interval }
    }

    /// The free bytes that upkeep leaves alone.
    pub fn upkeep_reserve(&self) -> u64 {
        self.reserve / 2
    }

    pub fn pressure(&self) -> Pressure {
        self.room.locked().pressure
    }

    /// The use of the disk at the last look. Copies that the node no longer `needs` are dead, even
    /// if no checkpoint has dropped them yet.
    pub fn disk_use(&self, needs: &dyn Fn(PartitionId) -> bool) -> DiskUse {
        let DiskUse { mut capacity, .. } = self.room.locked().disk;
        let mut dead = 0u64;
        for log in &self.logs {
            let usage = log.usage.locked();
            let dropped = usage.copies.iter().filter(|(partition, _)| !needs(*partition));
            let dropped = dropped.map(|(_, bytes)| *bytes).fold(0, u64::saturating_add);
            dead = dead.saturating_add(usage.dead).saturating_add(dropped);
            // The look has taken them for live, and only a checkpoint frees them.
            if log.has_checkpoint_failed.load(Relaxed) {
                capacity = capacity.saturating_sub(dropped);
            }
        }
        let bytes = self.counters().checkpoint_bytes;
        let dead = dead.min(bytes);
        DiskUse { live: bytes - dead, dead, capacity }
    }

    /// Whether a shard may take more old ticks. Its log and the `unwritten` bytes stand for those
    /// that are not saved yet.
    pub fn room_for_copies(&self, log: &Log, unwritten: u64) -> RoomForCopies {
        let short = SHORT_LOG_BYTES.min(self.interval / SHORT_LOG_PART);
        let unsaved = log.bytes() + unwritten;
        let disk = self.room.locked().disk;
        // A checkpoint shortens the log before the next look counts its files.
        let unseen = self.counters().checkpoint_bytes.saturating_sub(disk.live + disk.dead);
        match disk.room_for_copies().saturating_sub(unseen) / self.logs.len() as u64 {
            0 => RoomForCopies::None,
            room if unsaved > room.max(short) => RoomForCopies::AfterCheckpoint,
            _ => RoomForCopies::Some,
        }
    }

    pub fn has_history(&self) -> bool {
        self.logs.iter().all(|log| log.has_history.load(Relaxed))
    }

    /// The bytes by which the configuration lets the checkpoints grow.
    pub fn history_bytes_left(&self) -> u64 {
        if self.has_history() {
            self.history_bytes_max.saturating_sub(self.counters().checkpoint_bytes)
        } else {
            u64::MAX
        }
    }
}

/// Whether the disk has room for the earlier ticks of new copies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RoomForCopies {
    Some,
    /// Only a checkpoint can tell how much room the ticks in the log take.
    AfterCheckpoint,
    None,
}
