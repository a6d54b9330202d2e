//! The first pass: the totals of each symbol, and what each day has.

use super::day::{Day, Share, hash};
use super::{History, yield_and_report};
use crate::SnapshotError;
use crate::file::ParquetFile;
use crate::totals::{self, Total};
use crate::write::Writer;
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;
use zepto_core::time::DAY_NS;

/// Totals that are sorted and written at a time.
const TOTALS_MAX: usize = 1 << 15;

/// A day with ticks.
pub(super) struct Counted {
    pub day: Day,
    /// Whether some of its ticks are held in memory.
    pub is_hot: bool,
}

/// Returns the days in order, and the file with the totals. Decides whether prices may be null.
pub(super) fn count(
    history: &History<'_>,
    writer: &mut Writer<'_>,
) -> Result<(Vec<Counted>, ParquetFile), SnapshotError> {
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
                let new = || Counted { day: Day::new(number), is_hot: false };
                let counted = days.entry(number).or_insert_with(new);
                counted.day.add(Share { partition, ticks: sum.ticks, digest });
                counted.is_hot |= sum.is_hot;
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
