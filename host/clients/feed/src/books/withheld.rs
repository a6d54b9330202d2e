//! The last quotes that gave no tick, because they changed nothing.
//!
//! Readers see ticks in time order. If a late row falls between two equal quotes, the second quote
//! becomes a change after all, and its tick must be emitted.

/// The latest item of a series.
#[derive(Clone, Copy, Default)]
pub(super) struct Link {
    /// Counted from 1; zero if there is none.
    number: u64,
    time_ns: u64,
}

impl Link {
    /// Whether the item has this time.
    #[inline]
    pub(super) fn is_at(&self, time_ns: u64) -> bool {
        self.number > 0 && self.time_ns == time_ns
    }
}

/// A ring that many series share. Each item links to the one before it in its series.
pub(super) struct Withheld<T> {
    ring: Vec<(Link, T)>,
    count: u64,
    mask: usize,
}

impl<T: Clone> Withheld<T> {
    /// Room for at least so many items.
    pub(super) fn new(items: usize) -> Self {
        Self { ring: Vec::new(), count: 0, mask: items.next_power_of_two() - 1 }
    }

    /// Adds an item that is no earlier than the others of its series.
    #[inline]
    pub(super) fn push(&mut self, latest: &mut Link, time_ns: u64, item: T) {
        match self.ring.get_mut(self.count as usize & self.mask) {
            Some(place) => *place = (*latest, item),
            None => self.ring.push((*latest, item)),
        }
        self.count += 1;
        *latest = Link { number: self.count, time_ns };
    }

    /// Removes the items of a series that are later than a time. Returns them in their order, and
    /// whether none of them was forgotten.
    #[cold]
    pub(super) fn take_after(&self, latest: &mut Link, time_ns: u64) -> (Vec<T>, bool) {
        let mut items = Vec::new();
        let oldest = self.count - self.ring.len() as u64 + 1;
        while latest.time_ns > time_ns && latest.number >= oldest {
            let (before, item) = &self.ring[(latest.number - 1) as usize & self.mask];
            items.push(item.clone());
            *latest = *before;
        }
        items.reverse();
        (items, latest.time_ns <= time_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_gets_its_later_items_once_and_knows_what_is_forgotten() {
        let mut ring = Withheld::new(4);
        let mut links = [Link::default(); 2];
        (1..=6).for_each(|time| ring.push(&mut links[time as usize % 2], time, time));
        assert_eq!(ring.take_after(&mut links[0], 2), (vec![4, 6], true));
        assert_eq!(ring.take_after(&mut links[0], 2), (vec![], true));
        assert_eq!(ring.take_after(&mut links[1], 0), (vec![3, 5], false));
    }
}
