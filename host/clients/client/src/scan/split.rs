//! Parts of a scan that other processes can read.

use super::owners::Owners;
use super::pages::{Pages, Present};
use super::{Cut, KindSet, Scan, Selection, Symbols, TimeRange};
use crate::query::Summary;
use crate::subscriber::Position;
use crate::{Client, ClientError, Kind};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use zepto_core::counting::Counting;
use zepto_store::reading::Wanted;

/// A long series is counted in pieces of this part of a split, which are then joined.
const PIECES_PER_SPLIT: u64 = 2;

/// Some ticks of one cut. It holds nothing in the cluster, so it can be sent to another process,
/// and read any number of times with [`Client::scan_split`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Split {
    /// The partitions of the selection, at least.
    cut: Cut,
    selection: Selection,
    /// The ticks that it had at first.
    counted: Option<u64>,
}

impl Split {
    /// The same ticks with other columns.
    #[must_use]
    pub fn with_columns(mut self, columns: super::ColumnSet) -> Self {
        self.selection.columns = columns;
        self
    }
}

impl Client {
    /// Takes a cut and counts its selected ticks, as [`Client::scan`] does, for a caller that reads
    /// them later. Also returns the [position](Scan::position) after them.
    #[doc(hidden)]
    pub async fn select(&self, selection: Selection) -> Result<(Split, Position), ClientError> {
        let start = self.open(&selection, selection.ticks(), &[Wanted::Count]).await?;
        let scan = Scan::new(selection, start, None).counted().await?;
        Ok((scan.whole(), scan.position()))
    }

    /// Begins to read a split. [`Scan::missed`] counts from the time when it was made.
    ///
    /// # Errors
    /// As for [`Client::scan`], and the split must be one of this cluster.
    pub async fn scan_split(&self, split: Split) -> Result<Scan, ClientError> {
        let Split { cut, selection, counted } = split;
        let start = self.begin(Some(&cut), &selection, selection.ticks()).await?;
        Ok(Scan::new(selection, start, counted))
    }
}

impl Scan {
    /// The whole scan as one split.
    pub fn whole(&self) -> Split {
        let cut = Cut::clone(&self.start.cut);
        Split { cut, selection: self.selection.clone(), counted: self.counted }
    }

    /// The summary of each selected symbol in the selected times, sorted by name. It covers all
    /// kinds.
    pub async fn summaries(&self) -> Result<Vec<(String, Summary)>, ClientError> {
        let rows = self.start.clone().summaries(Counting::default()).await?.rows;
        Ok(rows.into_iter().map(|(_, name, summary)| (name, summary)).collect())
    }

    /// Splits of up to `ticks_max` ticks, which together have each tick of the scan once. Short
    /// series share a split. A long one is divided by time, and its splits are in order. Only ticks
    /// of one symbol with the same time can make a split larger.
    pub async fn splits(&self, ticks_max: u64) -> Result<Vec<Split>, ClientError> {
        let ticks_max = ticks_max.max(1);
        let times = self.selection.times;
        let client = &self.start.owners.client;
        let mut all = Vec::new();
        let mut shared = Vec::new();
        let mut ticks = 0;
        for Present { id, name, summary } in
            self.start.clone().present(Wanted::PresentSummaries).await?
        {
            let symbol = (id, name);
            let more = selected(&summary, self.selection.kinds);
            if !shared.is_empty() && ticks + more > ticks_max {
                all.push(self.part(&core::mem::take(&mut shared), times, ticks));
                ticks = 0;
            }
            if more > ticks_max {
                let symbol = [symbol];
                let ranges = self.divide(&symbol, summary, ticks_max).await?;
                all.extend(
                    ranges.into_iter().map(|(times, ticks)| self.part(&symbol, times, ticks)),
                );
            } else if more > 0 {
                shared.push(symbol);
                ticks += more;
            }
        }
        all.extend((!shared.is_empty()).then(|| self.part(&shared, times, ticks)));
        if let Some(mut left) = self.counted {
            for split in &mut all {
                let ticks = match split.counted {
                    Some(ticks) => ticks,
                    None => client.scan_split(split.clone()).await?.count().await?,
                };
                split.counted = Some(ticks);
                left = left.saturating_sub(ticks);
            }
            // One split reports what retention has dropped so far.
            match all.first_mut() {
                Some(first) => first.counted = first.counted.map(|ticks| ticks + left),
                None => all.extend((left > 0).then(|| self.whole())),
            }
        }
        Ok(all)
    }

    /// The split of some symbols, each with the cluster's id. `ticks` is what their summaries
    /// say, which is exact only for all kinds.
    fn part(&self, symbols: &[(u32, String)], times: TimeRange, ticks: u64) -> Split {
        let Pages { owners: Owners { view, .. }, cut, .. } = &self.start;
        let Selection { table, kinds, columns, .. } = self.selection;
        let needed: BTreeSet<_> =
            symbols.iter().map(|(id, _)| view.partition(table, *id)).collect();
        let ends = cut.ends.iter().filter(|end| needed.contains(&end.partition)).copied().collect();
        let symbols = Symbols::Named(symbols.iter().map(|(_, name)| name.clone()).collect());
        let selection = Selection { table, symbols, times, kinds, columns };
        let counted = self.counted.and((kinds == KindSet::ALL).then_some(ticks));
        Split { cut: Cut { ends, lost: cut.lost.clone(), ..**cut }, selection, counted }
    }

    /// Adjacent ranges that cover the selected times of a long series, with their ticks.
    async fn divide(
        &self,
        symbol: &[(u32, String); 1],
        summary: Summary,
        ticks_max: u64,
    ) -> Result<Vec<(TimeRange, u64)>, ClientError> {
        let mut joined: Vec<(TimeRange, u64)> = Vec::new();
        let mut open = vec![(self.selection.times, summary)];
        while let Some((times, summary)) = open.pop() {
            let ticks = selected(&summary, self.selection.kinds);
            // No range can end just before the very last time.
            let last_ns = summary.last_time_ns.map(|last_ns| last_ns.min(TimeRange::NO_END - 1));
            let span = summary.first_time_ns.zip(last_ns);
            if let Some((first_ns, last_ns)) = span
                && first_ns < last_ns
                && ticks > ticks_max
            {
                let count = ticks.div_ceil(ticks_max) * PIECES_PER_SPLIT;
                for piece in pieces(times, first_ns, last_ns, count).into_iter().rev() {
                    let scan =
                        self.start.owners.client.scan_split(self.part(symbol, piece, 0)).await?;
                    open.push((piece, scan.summaries().await?.pop().unwrap_or_default().1));
                }
                continue;
            }
            match joined.last_mut() {
                Some((last, sum)) if *sum + ticks <= ticks_max || ticks.min(*sum) == 0 => {
                    last.to_ns = times.to_ns;
                    *sum += ticks;
                }
                _ => joined.push((times, ticks)),
            }
        }
        Ok(joined)
    }
}

/// The ticks of some kinds, or more: a summary does not tell the rare kinds apart.
fn selected(summary: &Summary, kinds: KindSet) -> u64 {
    let Summary { ticks, bids, asks, ref trades, .. } = *summary;
    let usual = [(Kind::TRADE, trades.count), (Kind::BID, bids), (Kind::ASK, asks)];
    let sum = |is_selected: bool| -> u64 {
        usual.iter().filter(|(kind, _)| kinds.contains(*kind) == is_selected).map(|it| it.1).sum()
    };
    let all_usual = KindSet::TRADES.union(KindSet::of(Kind::BID)).union(KindSet::of(Kind::ASK));
    if kinds.union(all_usual) == all_usual { sum(true) } else { ticks.saturating_sub(sum(false)) }
}

/// Divides a range into up to `count` pieces, at equal steps from its first tick to its last one.
fn pieces(times: TimeRange, first_ns: u64, last_ns: u64, count: u64) -> Vec<TimeRange> {
    let step_ns = (last_ns - first_ns).div_ceil(count);
    let inner = (first_ns + step_ns..=last_ns).step_by(step_ns as usize).take(count as usize - 1);
    let bounds: Vec<_> = [times.from_ns].into_iter().chain(inner).chain([times.to_ns]).collect();
    bounds.windows(2).map(|pair| TimeRange { from_ns: pair[0], to_ns: pair[1] }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn pieces_have_each_time_once_and_part_the_ticks(
            first_ns in 0..u64::MAX / 2, length in 0..u64::MAX / 2,
            shift in 0..64, count in 2..50u64,
        ) {
            let last_ns = first_ns + 1 + (length >> shift);
            let all = pieces(TimeRange::ALL, first_ns, last_ns, count);
            for time in [0, first_ns, first_ns + 1, last_ns, u64::MAX] {
                prop_assert_eq!(all.iter().filter(|piece| piece.contains(time)).count(), 1);
            }
            prop_assert!(all.len() as u64 <= count && !all[0].contains(last_ns));
        }
    }
}
