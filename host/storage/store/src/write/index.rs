//! Finds the series of a symbol with two loads.
//!
//! Ids grow for as long as names are new, but only some are in use at a time. So the table consists
//! of pages, and there are only pages with a series in them.

use crate::StoreError;
use crate::memory::budget::Budget;

/// Symbols of one page.
const PAGE_SYMBOLS: usize = 1024;
/// No series has this index.
pub(crate) const NO_SERIES: u32 = u32::MAX;

/// By symbol of one table: the index of its series.
#[derive(Debug, Default)]
pub(crate) struct SymbolIndex(Vec<Option<Box<Page>>>);

#[derive(Debug)]
struct Page {
    series: [u32; PAGE_SYMBOLS],
    /// Symbols that have a series.
    used: u32,
}

impl SymbolIndex {
    /// The series of a symbol.
    #[inline(always)]
    pub(crate) fn get(&self, symbol: u32) -> Option<u32> {
        let page = self.0.get(symbol as usize / PAGE_SYMBOLS)?.as_ref()?;
        let series = page.series[symbol as usize % PAGE_SYMBOLS];
        (series != NO_SERIES).then_some(series)
    }

    /// Makes room for the series of a symbol.
    pub(crate) fn reserve(&mut self, symbol: u32, budget: &Budget) -> Result<(), StoreError> {
        let number = symbol as usize / PAGE_SYMBOLS;
        let len = self.0.len();
        if number >= len {
            let more = (number + 1).next_power_of_two() - len;
            budget.take(more * size_of::<Option<Box<Page>>>())?;
            self.0.reserve_exact(more);
            self.0.resize_with(len + more, || None);
        }
        let page = &mut self.0[number];
        if page.is_none() {
            budget.take(size_of::<Page>())?;
            *page = Some(Box::new(Page { series: [NO_SERIES; PAGE_SYMBOLS], used: 0 }));
        }
        Ok(())
    }

    /// Notes the series of a symbol that has none, and for which there is room.
    pub(crate) fn insert(&mut self, symbol: u32, series: u32) {
        if let Some(Some(page)) = self.0.get_mut(symbol as usize / PAGE_SYMBOLS) {
            page.series[symbol as usize % PAGE_SYMBOLS] = series;
            page.used += 1;
        }
    }

    /// Forgets the series of a symbol that has one.
    pub(crate) fn remove(&mut self, symbol: u32, budget: &Budget) {
        let Some(place) = self.0.get_mut(symbol as usize / PAGE_SYMBOLS) else { return };
        let Some(page) = place else { return };
        page.series[symbol as usize % PAGE_SYMBOLS] = NO_SERIES;
        page.used -= 1;
        if page.used == 0 {
            *place = None;
            budget.give_back(size_of::<Page>());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_core::limits::SYMBOLS_MAX;

    #[test]
    fn memory_follows_symbols_in_use() {
        let budget = Budget::new(1 << 20);
        let mut index = SymbolIndex::default();
        let symbols = [0, 1, 1023, 1024, 5_000_000, SYMBOLS_MAX - 1];
        for (symbol, series) in symbols.into_iter().zip(0..) {
            assert_eq!(index.get(symbol), None);
            index.reserve(symbol, &budget).unwrap();
            index.insert(symbol, series);
        }
        for (symbol, series) in symbols.into_iter().zip(0..) {
            assert_eq!(index.get(symbol), Some(series));
        }
        assert_eq!(index.get(2), None);
        assert_eq!(index.get(u32::MAX), None);
        let directory = SYMBOLS_MAX as usize / PAGE_SYMBOLS * size_of::<Option<Box<Page>>>();
        assert_eq!(budget.used() as usize, directory + 4 * size_of::<Page>());
        symbols.iter().for_each(|symbol| index.remove(*symbol, &budget));
        assert_eq!(budget.used() as usize, directory);
        assert!(symbols.iter().all(|symbol| index.get(*symbol).is_none()));
    }

    #[test]
    fn full_budget_changes_nothing() {
        let budget = Budget::new(100);
        let mut index = SymbolIndex::default();
        assert_eq!(index.reserve(3, &budget), Err(StoreError::Full));
        assert_eq!(index.get(3), None);
    }
}
