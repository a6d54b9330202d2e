//! The room for the migration of a journal that has ticks in format 1.
//!
//! The migration is a new generation, as after a change of the number of shards: each shard writes
//! its replayed ticks into a first checkpoint, the root commits them all, and only then are the old
//! files removed. So a start that is killed before the commit leaves the old generation as it was,
//! and the next start begins again. Shards that were converted already keep their files.

use crate::error::{JournalError, Result};
use crate::format::names::{ROOT, Stream};
use crate::format::root::Root;
use crate::journal::Setup;
use crate::read::recover::{Found, Recovered};
use crate::slices::Grain;
use crate::slices::slice::Slice;
use zepto_chunk::Encoder;
use zepto_store::{PartitionImage, Store};

/// More than the bytes of a shard's small files without their entries, and of the root.
const SHARD_BYTES: u64 = 4 << 10;
/// More than the bytes of a slice's or a copy's entries in a directory and a manifest.
const ENTRY_BYTES: u64 = 512;
/// More than the bytes of a series, a producer or one of its numbers in a manifest.
const NUMBER_BYTES: u64 = 40;

/// The ticks that a shard has in memory after its replay.
#[derive(Default)]
pub(crate) struct Replayed {
    copies: Vec<PartitionImage>,
    has_history: bool,
}

impl Replayed {
    pub fn of(store: &Store, recovered: &Recovered) -> Self {
        let copies = recovered.copies.all.keys().filter_map(|id| store.image(*id, false));
        Self { copies: copies.collect(), has_history: store.has_history() }
    }

    /// At least the bytes of their checkpoint. The ticks are encoded for this, because a tick may
    /// take anything from one to eighty bytes.
    fn bytes(self, grain: Grain) -> Result<u64> {
        let mut encoder = Encoder::new(grain.chunk);
        encoder.cuts_by_time = self.has_history;
        let mut buffer = Vec::new();
        let mut bytes = 0;
        for copy in self.copies {
            let mut left = 1..copy.end;
            let rows = copy.into_rows(|_| true);
            bytes += ENTRY_BYTES + rows.len() as u64 * NUMBER_BYTES;
            while let Some(first) = rows.iter().filter_map(|rows| rows.first(&left)).min() {
                left.start = (first + 1).next_multiple_of(grain.span).min(left.end);
                buffer.clear();
                Slice::append(&mut buffer, &mut encoder, grain, &rows, first..left.start)?;
                bytes += ENTRY_BYTES + buffer.len() as u64;
            }
        }
        Ok(bytes)
    }
}

/// Fails without changing a file, unless the disk has room for the first checkpoints of `next`.
/// Then removes what killed migrations have left, whose room counts as free.
pub(crate) fn make_room(
    found: &Found,
    setup: &Setup,
    next: &Root,
    shards: &mut [Recovered],
) -> Result<()> {
    // A checkpoint leaves so much to the logs.
    let mut needed = setup.reserve / 4;
    for shard in shards {
        let producers = shard.producers.by_age().into_iter();
        let numbers: usize = producers.map(|(_, producer)| 1 + producer.all().count()).sum();
        needed += SHARD_BYTES + numbers as u64 * NUMBER_BYTES;
        needed += core::mem::take(&mut shard.replayed).bytes(setup.grain)?;
    }
    // The root has never named such a generation, and the commit of `next` would remove it, too.
    let current = found.root.as_ref().map_or(u64::MAX, |root| root.generation);
    let is_abandoned = |Stream { generation, shard }| {
        generation > current && !next.damaged.contains(&(generation, shard))
    };
    let mut abandoned = found.names.iter().filter(|name| match Stream::of(name) {
        Some((stream, _)) => is_abandoned(stream),
        None => name.strip_suffix(".new") == Some(ROOT),
    });
    let disk = &*found.disk;
    let mut free = disk.free().map_err(JournalError::disk("measure", "the folder"))?;
    for name in abandoned.clone() {
        free = free.saturating_add(disk.stamp(name)?.size);
    }
    if free < needed {
        return Err(JournalError::NoRoomToMigrate { needed, free });
    }
    tracing::info!(bytes = needed, "the journal has format 1, and is written again");
    abandoned.try_for_each(|name| disk.delete(name))
}
