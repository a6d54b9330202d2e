//! The books in which a feed has found the ticks of two sources mixed, so that queries can warn.

use super::Refused;
use super::deletions::Deletion;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use zepto_abi::{Epoch, Kind};
use zepto_core::limits::{MIXTURES_MAX, TABLES_MAX};

/// The times in which a book has prices of two sources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mixture {
    /// The table.
    pub table: u16,
    /// The cluster's id of the symbol.
    pub symbol: u32,
    /// The first event time at which the book was mixed.
    pub first_ns: u64,
    /// The last one at which it may have become so.
    pub last_ns: u64,
}

/// The last [`MIXTURES_MAX`] mixtures, the oldest first, each with the index of its entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mixtures(VecDeque<(u64, Mixture)>);

impl Mixtures {
    /// Those of one symbol of a table, or of all.
    pub fn of(&self, table: u16, symbol: Option<u32>) -> impl Iterator<Item = Mixture> {
        let all = self.0.iter().map(|(_, mixture)| *mixture);
        all.filter(move |it| it.table == table && symbol.is_none_or(|id| id == it.symbol))
    }

    pub(super) fn note(&mut self, epoch: Epoch, new: &[Mixture]) -> Result<(), Refused> {
        let is_valid = |it: &Mixture| it.table < TABLES_MAX && it.first_ns <= it.last_ns;
        if new.len() > MIXTURES_MAX || !new.iter().all(is_valid) {
            return Err(Refused::Invalid("the mixed books do not fit the cluster".into()));
        }
        self.0.extend(new.iter().map(|mixture| (epoch.0, *mixture)));
        self.0.drain(..self.0.len().saturating_sub(MIXTURES_MAX));
        Ok(())
    }

    /// Forgets the times whose quotes a deletion takes, unless that leaves both ends. A mixture
    /// from after the deletion's cut stays: it lies among the ticks that replace the deleted ones.
    pub(super) fn follow(&mut self, Deletion { selector, seen, .. }: &Deletion) {
        let has_quotes = [Kind::BID, Kind::ASK].iter().any(|kind| selector.kinds.contains(*kind));
        if selector.single.is_some() || !has_quotes {
            return;
        }
        let is_deleted = |time_ns| (selector.first_ns..=selector.last_ns).contains(&time_ns);
        self.0.retain_mut(|(index, it)| {
            match (is_deleted(it.first_ns), is_deleted(it.last_ns)) {
                _ if *index > *seen || !selector.has_series(it.table, it.symbol) => {}
                (true, true) => return false,
                (true, false) => it.first_ns = selector.last_ns + 1,
                (false, true) => it.last_ns = selector.first_ns - 1,
                (false, false) => {}
            }
            true
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_core::kinds::KindSet;
    use zepto_core::selector::Selector;

    const MIXTURE: Mixture = Mixture { table: 1, symbol: 2, first_ns: 10, last_ns: 20 };

    #[test]
    fn deletion_takes_the_times_of_earlier_mixtures() {
        let left = |selector, seen| {
            let mut all = Mixtures::default();
            all.note(Epoch(5), &[MIXTURE]).unwrap();
            all.follow(&Deletion { selector, cut: Vec::new(), seen, ticks: 1 });
            all.of(1, Some(2)).map(|it| it.first_ns..=it.last_ns).next()
        };
        let of = |times| Selector::new(1, None, times);
        assert_eq!(left(of(0..=u64::MAX), 5), None);
        assert_eq!([left(of(0..=14), 5), left(of(15..=20), 5)], [Some(15..=20), Some(10..=14)]);
        let trades = Selector { kinds: KindSet::TRADES, ..of(0..=30) };
        let other = Selector::new(1, Some(vec![3]), 0..=30);
        for kept in [left(of(0..=30), 4), left(of(11..=19), 5), left(trades, 5), left(other, 5)] {
            assert_eq!(kept, Some(10..=20));
        }
    }

    #[test]
    fn oldest_mixture_makes_room() {
        let mut all = Mixtures::default();
        all.note(Epoch(1), &[MIXTURE]).unwrap();
        all.note(Epoch(2), &vec![Mixture { symbol: 3, ..MIXTURE }; MIXTURES_MAX]).unwrap();
        assert_eq!([all.of(1, Some(2)).count(), all.of(1, Some(3)).count()], [0, MIXTURES_MAX]);
        assert!(all.note(Epoch(3), &[Mixture { first_ns: 21, ..MIXTURE }]).is_err());
    }
}
