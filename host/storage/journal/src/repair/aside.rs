//! The files `aside-TICKS-DELETED-CHECKSUM.parquet`: ticks that are no longer part of their
//! partitions, saved for the operator.
//!
//! A series is split between two files only by time, so equal ticks stay together. The writer syncs
//! the files before it writes the record that drops the ticks' copies. No node removes the files.

use crate::disk::Disk;
use crate::error::{JournalError, Result};
use crate::format::rows::{FILE_BYTES, RowsReader, RowsWriter};
use crate::shared::{Log, Shared, Worker};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Release;
use xxhash_rust::xxh3::xxh3_64;
use zepto_core::fetch::SeriesKey;
use zepto_core::{Epoch, Tick};
use zepto_store::cold::TimeBounds;
use zepto_store::{ColdImage, PartitionImage, SeriesImage, SeriesRows};

/// The approximate number of cold ticks in one *period*, a range of event times that is written
/// together. It is bounded because a file is built in memory.
const PERIOD_TICKS: u64 = 1 << 20;

/// The ticks of a series in one period that are to be set aside.
pub(crate) struct Surplus {
    key: SeriesKey,
    ticks: Ticks,
    /// The number of the period in its copy.
    period: usize,
    /// The event times of the period.
    times: TimeBounds,
    /// The first sequence that is set aside.
    from: u64,
    began: Epoch,
    /// See [`AsideFile::deleted`].
    deleted: u64,
}

/// Where the ticks of a [`Surplus`] are read from.
enum Ticks {
    /// Stands for all series, until the writer has listed them.
    Unlisted(ColdImage, Arc<[SeriesImage]>),
    Cold(ColdImage),
    Hot(SeriesImage),
    Fetched(Vec<Tick>),
}

impl Surplus {
    /// The ticks of a copy from a sequence on.
    pub fn all_of(
        image: PartitionImage,
        from: u64,
        began: Epoch,
        deleted: u64,
    ) -> impl Iterator<Item = Self> {
        let cold = image.cold.clone();
        let hot = Arc::<[_]>::from(image.into_series());
        cold.periods(PERIOD_TICKS).into_iter().enumerate().map(move |(period, times)| Self {
            key: (0, 0),
            ticks: Ticks::Unlisted(cold.clone(), hot.clone()),
            period,
            times,
            from,
            began,
            deleted,
        })
    }

    /// Ticks in order of table, symbol and sequence.
    pub fn fetched(ticks: &[Tick], began: Epoch, deleted: u64) -> impl Iterator<Item = Self> {
        ticks.chunk_by(|a, b| (a.table, a.symbol) == (b.table, b.symbol)).map(move |it| Self {
            key: (it[0].table, it[0].symbol),
            ticks: Ticks::Fetched(it.into()),
            period: 0,
            times: (0, u64::MAX),
            from: 0,
            began,
            deleted,
        })
    }

    /// Expands an unlisted entry into entries for single series. Empty for any other entry.
    fn list(&self) -> Result<Vec<Self>> {
        let Ticks::Unlisted(cold, hot) = &self.ticks else {
            return Ok(Vec::new());
        };
        let mut keys = BTreeSet::new();
        for part in cold.intact(ColdImage::ALL_SERIES, self.times, self.from) {
            keys.extend(part?.iter().map(SeriesRows::key));
        }
        let hot = hot.iter().map(|series| (series.key(), Ticks::Hot(series.clone())));
        let all = keys.into_iter().map(|key| (key, Ticks::Cold(cold.clone()))).chain(hot);
        Ok(all.map(|(key, ticks)| Self { key, ticks, ..*self }).collect())
    }

    fn write(&self, shared: &Shared, writer: &mut RowsWriter) -> Result<()> {
        let key = self.key;
        let sequences = self.from..u64::MAX;
        let describe = || ((shared.names)(key.1), self.began);
        let (first_ns, last_ns) = self.times;
        let mut push = |tick: Tick| {
            if (first_ns..=last_ns).contains(&tick.event_time_ns) {
                writer.push(&tick, describe).map(drop).map_err(JournalError::unwritable)
            } else {
                Ok(())
            }
        };
        match &self.ticks {
            Ticks::Unlisted(..) => Ok(()),
            Ticks::Cold(cold) => {
                cold.intact((key, key), self.times, self.from).try_for_each(|part| {
                    part?.iter().flat_map(|rows| rows.ticks(&sequences)).try_for_each(&mut push)
                })
            }
            Ticks::Hot(series) => series.rows().ticks(&sequences).try_for_each(push),
            Ticks::Fetched(ticks) => ticks.iter().copied().try_for_each(push),
        }
    }
}

/// A file with ticks that are set aside.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AsideFile {
    /// The number of ticks.
    pub ticks: u64,
    /// The deletions after this index of the control log are not carried out. Zero if unknown.
    pub deleted: u64,
    checksum: u64,
}

impl AsideFile {
    /// Lists the files of this kind in a folder.
    ///
    /// # Errors
    /// The folder cannot be read.
    pub fn all(disk: &(dyn Disk + 'static)) -> Result<Vec<Self>> {
        Ok(disk.names()?.iter().filter_map(|name| Self::named(name)).collect())
    }

    fn named(name: &str) -> Option<Self> {
        let mut numbers = name.strip_prefix("aside-")?.split(['-', '.']);
        let mut next = |radix| u64::from_str_radix(numbers.next()?, radix).ok();
        let file = Self { ticks: next(10)?, deleted: next(10)?, checksum: next(16)? };
        (file.name() == name).then_some(file)
    }

    /// The name of the file.
    pub fn name(&self) -> String {
        format!("aside-{}-{}-{:016x}.parquet", self.ticks, self.deleted, self.checksum)
    }

    /// Passes the ticks to `take`, each with the name of its symbol, while it returns true.
    ///
    /// # Errors
    /// The file is damaged, or cannot be read.
    pub fn read(
        &self,
        disk: &(dyn Disk + 'static),
        mut take: impl FnMut(&str, Tick) -> bool,
    ) -> Result<()> {
        let name = self.name();
        let bytes = disk.read(&name)?;
        let damaged = |error| JournalError::damaged(&name, error);
        if xxh3_64(&bytes) != self.checksum {
            return Err(JournalError::damaged(&name, "its checksum is wrong"));
        }
        let mut reader = RowsReader::new(bytes).map_err(damaged)?;
        loop {
            let Some(ticks) = reader.next().map_err(damaged)?.map(Vec::from_iter) else {
                return Ok(());
            };
            let series = ticks.chunk_by(|a, b| (a.table, a.symbol) == (b.table, b.symbol));
            for (ticks, name) in series.zip(reader.names().map_err(damaged)?) {
                if !ticks.iter().all(|tick| take(&name, *tick)) {
                    return Ok(());
                }
            }
        }
    }
}

/// Writes the entries of `all` to files, and removes each entry once it is on the disk.
pub(crate) fn write(shared: &Shared, log: &Log, all: &mut Vec<Surplus>) -> Result<()> {
    // Entries share a file only if they have the same index of deletions and the same period.
    let group_of = |one: &Surplus| (one.deleted, one.period);
    while let Some(group @ (deleted, _)) = all.iter().map(group_of).min() {
        let listed = all
            .iter()
            .filter(|one| group_of(one) == group)
            .map(Surplus::list)
            .collect::<Result<Vec<_>>>()?;
        all.retain(|one| group_of(one) != group || !matches!(one.ticks, Ticks::Unlisted(..)));
        all.extend(listed.into_iter().flatten());
        all.sort_by_key(|one| (group_of(one), one.key, matches!(one.ticks, Ticks::Hot(_))));
        let mut writer = RowsWriter::new().map_err(JournalError::unwritable)?;
        let mut done = 0;
        while let Some(one) = all.get(done).filter(|one| group_of(one) == group)
            && (writer.bytes() < FILE_BYTES || all[done - 1].key == one.key)
        {
            one.write(shared, &mut writer)?;
            done += 1;
        }
        let ticks = writer.rows;
        let bytes = writer.finish().map_err(JournalError::unwritable)?;
        if ticks > 0 {
            let name = AsideFile { ticks, deleted, checksum: xxh3_64(&bytes) }.name();
            let disk = &*shared.disk;
            let new = format!("aside-{}.new", log.stream.shard);
            log.calling(Worker::Writer, || {
                // Remove a partial file: on a full disk, the control log may need its room.
                disk.write(&new, &bytes).or_else(|error| disk.delete(&new).and(Err(error)))?;
                disk.rename(&new, &name).map_err(JournalError::disk("rename", &new))?;
                shared.may_have_aside.store(true, Release);
                disk.sync_names()
            })?;
        }
        all.drain(..done);
    }
    Ok(())
}
