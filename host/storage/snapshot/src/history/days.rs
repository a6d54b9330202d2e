//! Writes the files of days. Series come in the order of the store, and are sorted by name as far
//! as they fit into a fixed amount of memory.

use super::day::Day;
use super::plan::Plan;
use super::{History, yield_and_report};
use crate::SnapshotError;
use crate::disk::sync_directory;
use crate::file::Stamp;
use crate::write::{Writer, directory_of, range_of};
use parquet::data_type::ByteArray;
use std::fs;
use zepto_abi::Tick;
use zepto_core::PartitionId;
use zepto_core::fetch::SeriesKey;
use zepto_core::time::DAY_NS;
use zepto_store::{Gathered, HeldPartition, Run};

/// Bytes of the series that are sorted at a time.
const SORTED_BYTES_MAX: usize = 16 << 20;
/// Small days are read together up to this many ticks, because they share their chunks.
const TOGETHER_TICKS_MAX: u64 = 1 << 17;

struct Series<'a> {
    name: ByteArray,
    key: SeriesKey,
    partition: PartitionId,
    held: &'a HeldPartition,
    ticks: Gathered,
}

impl Series<'_> {
    fn bytes(&self) -> usize {
        let copied = if let Gathered::Few(ticks) = &self.ticks { ticks.len() } else { 0 };
        size_of::<Self>() + self.name.len() + copied * size_of::<Tick>()
    }
}

/// Writes days between which there is no other day with ticks.
pub(super) fn write(
    history: &History<'_>,
    mut days: &[Plan],
    writer: &mut Writer<'_>,
) -> Result<(), SnapshotError> {
    while !days.is_empty() {
        let mut ticks = 0;
        let fitting = days.iter().take_while(|day| {
            ticks += day.ticks;
            ticks <= TOGETHER_TICKS_MAX
        });
        let (together, later) = days.split_at(fitting.count().max(1));
        write_together(history, together, writer)?;
        days = later;
    }
    Ok(())
}

/// Writes one day of any size, or several small ones.
fn write_together(
    history: &History<'_>,
    days: &[Plan],
    writer: &mut Writer<'_>,
) -> Result<(), SnapshotError> {
    let first = days[0].rest.number;
    let last = days[days.len() - 1].rest.number;
    let times = first * DAY_NS..=(last * DAY_NS).saturating_add(DAY_NS - 1);
    let needed = history.held.iter().filter(|(id, _)| days.iter().any(|day| day.rest.has(**id)));
    let steps = needed.flat_map(|(&partition, held)| {
        held.gather(times.clone(), first < last).map(move |series| (partition, held, series))
    });
    let mut waiting = Vec::new();
    let mut bytes = 0;
    for (step, (partition, held, series)) in steps.enumerate() {
        yield_and_report(writer, step)?;
        let Some((key, ticks)) = series? else { continue };
        let name = (history.name_of)(key.1).into_bytes().into();
        let series = Series { name, key, partition, held, ticks };
        bytes += series.bytes();
        waiting.push(series);
        if first == last && bytes >= SORTED_BYTES_MAX {
            write_sorted(&mut waiting, &days[0].rest, writer)?;
            waiting.clear();
            bytes = 0;
        }
    }
    days.iter().try_for_each(|day| {
        write_sorted(&mut waiting, &day.rest, writer)?;
        complete(&day.rest, (history.now_ms)(), writer)
    })
}

fn write_sorted(
    all: &mut [Series<'_>],
    day: &Day,
    writer: &mut Writer<'_>,
) -> Result<(), SnapshotError> {
    all.sort_unstable_by(|a, b| (a.name.data(), a.key).cmp(&(b.name.data(), b.key)));
    let mut needed = all.iter().filter(|series| day.has(series.partition));
    let day = day.number;
    needed.try_for_each(|Series { name, key, held, ticks, .. }| {
        let mut take = |run: Run<'_>| writer.take(day, name, key.0, &run);
        match ticks {
            Gathered::Many => held.series(*key).ticks().read(range_of(day), take),
            Gathered::Few(ticks) => {
                let start = |day| ticks.partition_point(|tick| tick.event_time_ns / DAY_NS < day);
                take(Run::Ticks(&ticks[start(day)..start(day + 1)]))
            }
        }
    })
}

/// Completes the files of a day, and names them by their checksums. So the same path has the same
/// bytes in all snapshots, which tells an uploader what it has sent before.
fn complete(day: &Day, now_ms: u64, writer: &mut Writer<'_>) -> Result<(), SnapshotError> {
    writer.end_day(day.number)?;
    let top = writer.target.directory;
    let directory = directory_of(day.number);
    let mut rows = 0;
    for file in writer.written.files.iter_mut().rev().take_while(|it| it.day_digest.is_none()) {
        let from = top.join(&file.path);
        file.path = format!("{directory}/{}.parquet", file.checksum);
        file.day_digest = Some(day.digest(writer.target.numbers));
        file.checked = Some(Stamp::of(&from)?.checked(now_ms));
        fs::rename(&from, top.join(&file.path)).map_err(SnapshotError::file(&from))?;
        rows += file.rows;
    }
    let directory = top.join(directory);
    if rows != day.ticks() {
        let why = format!("{rows} ticks were written, but {} were counted", day.ticks());
        return Err(SnapshotError::damaged(&directory, why));
    }
    sync_directory(&directory)
}
