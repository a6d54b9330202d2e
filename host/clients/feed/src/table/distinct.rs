//! Gives equal texts of a column the same index, also across batches, so that the reader of rows
//! looks up each symbol or kind only once.

use std::hash::{BuildHasher as _, Hasher as _};

use foldhash::fast::FixedState;
use hashbrown::HashTable;

use super::column::Texts;

/// The texts are forgotten above this number, so that unique values, such as times, cannot grow
/// them without bound.
const TEXTS_MAX: usize = 1 << 16;

/// Finds the index of a text among those of a column.
#[derive(Default)]
pub(crate) struct Distinct {
    indexes: HashTable<i32>,
}

#[inline]
fn hash(text: &[u8]) -> u64 {
    let mut hasher = FixedState::default().build_hasher();
    hasher.write(text);
    hasher.finish()
}

impl Distinct {
    /// Call it before each batch. Earlier indexes may mean other texts afterwards.
    pub(crate) fn begin_batch(&mut self, texts: &mut Texts) {
        if texts.len() > TEXTS_MAX {
            texts.truncate(0);
            self.indexes.clear();
        }
    }

    #[inline(never)]
    pub(crate) fn index(&mut self, text: &[u8], texts: &mut Texts) -> i32 {
        let is_same = |index: &i32| texts.get(*index as usize) == text;
        if let Some(index) = self.indexes.find(hash(text), is_same) {
            return *index;
        }
        let index = texts.push(text);
        self.indexes.insert_unique(hash(text), index, |index| hash(texts.get(*index as usize)));
        index
    }
}
