//! Recognises the ticks of a snapshot that were deleted after it was made.

use core::ops::RangeInclusive;
use zepto_core::topology::deletions::Selector;

/// The deleted times of the series that was asked about last. There may be thousands of selectors,
/// and the ticks of a snapshot come series by series.
pub(super) struct DeletedTimes<'a> {
    selectors: &'a [Selector],
    series: Option<(u16, u32)>,
    times: Vec<RangeInclusive<u64>>,
}

impl<'a> DeletedTimes<'a> {
    pub(super) fn new(selectors: &'a [Selector]) -> Self {
        Self { selectors, series: None, times: Vec::new() }
    }

    /// Whether a tick is deleted. `symbol` is the id in the cluster.
    #[inline]
    pub(super) fn has(&mut self, table: u16, symbol: u32, time_ns: u64) -> bool {
        if self.series != Some((table, symbol)) {
            self.series = Some((table, symbol));
            let of_series = self.selectors.iter().filter(|one| one.has_series(table, symbol));
            self.times.clear();
            self.times.extend(of_series.map(|one| one.first_ns..=one.last_ns));
        }
        self.times.iter().any(|times| times.contains(&time_ns))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_are_those_of_the_selectors() {
        let selectors = [
            Selector { table: 0, symbols: Some(vec![1]), first_ns: 1, last_ns: 2 },
            Selector { table: 1, symbols: None, first_ns: 3, last_ns: 3 },
        ];
        let mut deleted = DeletedTimes::new(&selectors);
        let mut times = |table, symbol| {
            (0..5).filter(|time| deleted.has(table, symbol, *time)).collect::<Vec<u64>>()
        };
        assert_eq!([times(0, 1), times(0, 2), times(1, 2)], [vec![1, 2], vec![], vec![3]]);
    }
}
