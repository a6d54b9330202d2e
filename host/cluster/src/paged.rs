//! A list whose clones share the pages that none of them has changed.

use core::ops::{Index, IndexMut};
use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::sync::Arc;

/// The values of a page.
const PAGE: usize = 32;

/// A list of fixed length, which is encoded like a `Vec`. Each view holds a clone of what the log
/// knows about all partitions, while most entries change only a few.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Paged<T>(Vec<Arc<[T]>>);

impl<T> Paged<T> {
    pub fn len(&self) -> usize {
        self.0.split_last().map_or(0, |(last, full)| full.len() * PAGE + last.len())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn get(&self, place: usize) -> Option<&T> {
        self.0.get(place / PAGE)?.get(place % PAGE)
    }

    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.0.iter().flat_map(|page| page.iter())
    }
}

impl<T: Clone> Paged<T> {
    pub fn get_mut(&mut self, place: usize) -> Option<&mut T> {
        Arc::make_mut(self.0.get_mut(place / PAGE)?).get_mut(place % PAGE)
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.0.iter_mut().flat_map(|page| Arc::make_mut(page).iter_mut())
    }
}

impl<T> Default for Paged<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T: Clone> From<Vec<T>> for Paged<T> {
    fn from(all: Vec<T>) -> Self {
        Self(all.chunks(PAGE).map(Arc::from).collect())
    }
}

impl<T> Index<usize> for Paged<T> {
    type Output = T;

    fn index(&self, place: usize) -> &T {
        &self.0[place / PAGE][place % PAGE]
    }
}

impl<T: Clone> IndexMut<usize> for Paged<T> {
    fn index_mut(&mut self, place: usize) -> &mut T {
        &mut Arc::make_mut(&mut self.0[place / PAGE])[place % PAGE]
    }
}

impl<T: Serialize> Serialize for Paged<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut all = serializer.serialize_seq(Some(self.len()))?;
        self.iter().try_for_each(|value| all.serialize_element(value))?;
        all.end()
    }
}

impl<'de, T: Clone + Deserialize<'de>> Deserialize<'de> for Paged<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::deserialize(deserializer).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_copies_one_page_and_spares_the_clone() {
        let before = Paged::from(Vec::from_iter(0..100));
        let mut after = before.clone();
        after[99] = 0;
        assert!(before.iter().copied().eq(0..100) && after.iter().copied().eq((0..99).chain([0])));
        assert_eq!((after.len(), after.get(100)), (100, None));
        let copied = before.0.iter().zip(&after.0).filter(|(a, b)| !Arc::ptr_eq(a, b));
        assert_eq!(copied.count(), 1);
    }
}
