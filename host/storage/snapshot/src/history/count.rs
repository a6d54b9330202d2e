//! The first pass: the totals of each symbol, and what each day has.

use super::{History, yield_and_report};
use crate::SnapshotError;
use crate::file::ParquetFile;
use crate::schema::Numbers;
use crate::totals::{self, Total};
use crate::write::Writer;
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;
use zepto_core::PartitionId;
use zepto_core::time::DAY_NS;
use zepto_store::DayDigest;

/// Totals that are sorted and written at a time.
const TOTALS_MAX: usize = 1 << 15;

/// A day with ticks.
#[derive(Default)]
pub(super) struct Day {
    /// Days since 1970.
    pub number: u64,
    /// Its digest covers the names of the symbols, too.
    pub sum: DayDigest,
    /// A bit for each partition that has some of its ticks, in words of 64.
    partitions: BTreeMap<u32, u64>,
}

impl Day {
    pub fn has(&self, PartitionId(id): PartitionId) -> bool {
        self.partitions.get(&(id / 64)).is_some_and(|bits| (bits >> (id % 64)) & 1 == 1)
    }

    fn add(&mut self, PartitionId(id): PartitionId, more: DayDigest) {
        *self.partitions.entry(id / 64).or_default() |= 1 << (id % 64);
        self.sum.add(more);
    }

    /// See [`FileEntry::day_digest`](crate::manifest::FileEntry::day_digest). It covers the types
    /// of the columns, because other programs want the same ones in all files.
    pub fn digest(&self, Numbers { is_long, has_nulls }: Numbers) -> String {
        let words =
            [self.number, self.sum.ticks, self.sum.digest, is_long.into(), has_nulls.into()];
        format!("{:016x}", hash(words))
    }
}

fn hash<const N: usize>(words: [u64; N]) -> u64 {
    xxh3_64(words.map(u64::to_le_bytes).as_flattened())
}

/// Returns the days in order, and the file with the totals. Decides whether prices may be null.
pub(super) fn count(
    history: &History<'_>,
    writer: &mut Writer<'_>,
) -> Result<(Vec<Day>, ParquetFile), SnapshotError> {
    let mut file = totals::create(writer.target)?;
    let mut waiting = Vec::new();
    let mut days = BTreeMap::new();
    let mut lacks_a_price = false;
    for (&partition, held) in &history.held {
        lacks_a_price = lacks_a_price || held.lacks_a_price()?;
        for (step, series) in held.tallies(DAY_NS).enumerate() {
            yield_and_report(writer, step)?;
            let series = series?.filter(|(_, tally)| tally.summary.ticks > 0);
            let Some(((table, symbol), tally)) = series else { continue };
            let name = (history.name_of)(symbol);
            for (number, sum) in tally.days {
                let digest = hash([xxh3_64(name.as_bytes()), sum.ticks, sum.digest]);
                let day = days.entry(number).or_insert_with(|| Day { number, ..Day::default() });
                day.add(partition, DayDigest { digest, ..sum });
            }
            *writer.written.ticks.entry(partition).or_default() += tally.summary.ticks;
            writer.progress.counted += tally.summary.ticks;
            waiting.push(Total::new(name, table, partition.0, &tally.summary));
            if waiting.len() == TOTALS_MAX {
                totals::append(&mut file, core::mem::take(&mut waiting))?;
            }
        }
    }
    totals::append(&mut file, waiting)?;
    writer.target.numbers.has_nulls &= lacks_a_price;
    Ok((days.into_values().collect(), file))
}
