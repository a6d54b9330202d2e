//! Counts the ticks of each series by day. The index answers for chunks of one series and one day.

use std::collections::BTreeMap;

use zepto_abi::Tick;
use zepto_core::slot::{digest, slot_of};

use super::HeldPartition;
use super::sweep::{Collector, Swept};
use crate::cold::walk::ALL_TIMES;
use crate::cold::{Bounds, ColdRows};
use crate::query::Summary;
use crate::read::scan::{run_summary, tick_summary};
use crate::series::ReadView;
use zepto_core::counting::Counting;

/// The totals of one series, overall and by day.
#[derive(Debug, Default)]
pub struct Tally {
    /// The summary of all its ticks.
    pub summary: Summary,
    /// Its days with ticks, counted from time zero.
    pub days: BTreeMap<u64, DayDigest>,
}

/// The ticks of a day.
#[derive(Clone, Copy, Debug, Default)]
pub struct DayDigest {
    /// Their number.
    pub ticks: u64,
    /// The wrapping sum of their [digests](digest). It is the same in all copies, cold or not.
    pub digest: u64,
    /// Whether some of them are held in memory.
    pub is_hot: bool,
}

impl DayDigest {
    /// Adds other ticks.
    pub fn add(&mut self, other: Self) {
        self.ticks += other.ticks;
        self.digest = self.digest.wrapping_add(other.digest);
        self.is_hot |= other.is_hot;
    }
}

impl HeldPartition {
    /// The tally of each series, for days of this length. `None` stands for a short step of work
    /// in between. The caller must stop at an error.
    pub fn tallies(&self, day_ns: u64) -> impl Iterator<Item = Swept<Tally>> {
        self.sweep(ALL_TIMES, ByDay { day_ns })
    }
}

struct ByDay {
    day_ns: u64,
}

impl ByDay {
    fn count(&self, tally: &mut Tally, ticks: impl Iterator<Item = Tick>, is_hot: bool) {
        let mut ticks =
            ticks.map(|it| (it.event_time_ns / self.day_ns, digest(&slot_of(&it)))).peekable();
        while let Some(&(day, _)) = ticks.peek() {
            let sum = tally.days.entry(day).or_default();
            while let Some((_, digest)) = ticks.next_if(|next| next.0 == day) {
                sum.add(DayDigest { ticks: 1, digest, is_hot });
            }
        }
    }
}

impl Collector for ByDay {
    type Series = Tally;

    fn skips(&self, tally: &mut Tally, bounds: &Bounds, summary: Option<&Summary>) -> bool {
        let Bounds { ticks, digest, times, .. } = *bounds;
        let day = times.0 / self.day_ns;
        let Some(summary) = summary.filter(|_| day == times.1 / self.day_ns) else { return false };
        tally.summary.merge(summary);
        tally.days.entry(day).or_default().add(DayDigest { ticks, digest, is_hot: false });
        true
    }

    fn add_saved(&self, tally: &mut Tally, rows: &ColdRows) {
        tally.summary.merge(&run_summary(rows.rows(), Counting::default()));
        self.count(tally, rows.ticks(), false);
    }

    fn add_hot(&self, tally: &mut Tally, view: &ReadView) {
        for rows in view.segments(0, u64::MAX) {
            tally.summary.merge(&run_summary(rows, Counting::default()));
            self.count(
                tally,
                (0..rows.len()).map(|row| rows.tick(row, view.table, view.symbol)),
                true,
            );
        }
        view.staged()
            .iter()
            .for_each(|tick| tally.summary.merge(&tick_summary(tick, Counting::default())));
        self.count(tally, view.staged().iter().copied(), true);
    }
}
