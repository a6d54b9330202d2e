//! Arrays of texts as indexes that stay the same from batch to batch, which the fast path needs.

use std::hash::{BuildHasher as _, Hasher as _};

use arrow_array::cast::AsArray as _;
use arrow_array::{Array, downcast_dictionary_array};
use arrow_buffer::ArrowNativeType as _;
use arrow_schema::DataType;
use foldhash::fast::FixedState;
use hashbrown::HashTable;

use crate::table::column::Texts;

/// Texts after which a dictionary begins again. A column of times as text never repeats.
const TEXTS_MAX: usize = 1 << 16;

/// Whether [`Dictionary::encode`] takes a type.
pub(super) fn is_text(of: &DataType) -> bool {
    use DataType::{Dictionary, LargeUtf8, Null, Utf8, Utf8View};
    let plain = if let Dictionary(_, values) = of { values } else { of };
    matches!(plain, Utf8 | LargeUtf8 | Utf8View | Null)
}

/// Finds the index of a text among those of a column.
#[derive(Default)]
pub(super) struct Dictionary {
    indexes: HashTable<i32>,
}

#[inline]
fn hash(text: &[u8]) -> u64 {
    let mut hasher = FixedState::default().build_hasher();
    hasher.write(text);
    hasher.finish()
}

impl Dictionary {
    /// Replaces `out` with the index of each row's text. That of a missing one is arbitrary.
    pub(super) fn encode(&mut self, array: &dyn Array, texts: &mut Texts, out: &mut Vec<i32>) {
        if texts.len() > TEXTS_MAX {
            texts.truncate(0);
            self.indexes.clear();
        }
        out.clear();
        downcast_dictionary_array! {
            array => {
                let values = array.values();
                let keys = array.keys().values().iter().map(|key| key.as_usize());
                if values.len() <= array.len() {
                    let mut known = Vec::new();
                    self.add(values, 0..values.len(), texts, &mut known);
                    out.extend(keys.map(|key| known.get(key).copied().unwrap_or(0)));
                } else {
                    let rows: Vec<_> = keys.map(|key| key.min(values.len() - 1)).collect();
                    self.add(values, rows.into_iter(), texts, out);
                }
            }
            _ => self.add(array, 0..array.len(), texts, out),
        }
    }

    /// Appends the indexes of some rows.
    fn add(
        &mut self,
        array: &dyn Array,
        rows: impl Iterator<Item = usize>,
        texts: &mut Texts,
        out: &mut Vec<i32>,
    ) {
        if let Some(array) = array.as_string_opt::<i32>() {
            self.add_texts(rows.map(|row| array.value(row)), texts, out);
        } else if let Some(array) = array.as_string_opt::<i64>() {
            self.add_texts(rows.map(|row| array.value(row)), texts, out);
        } else if let Some(array) = array.as_string_view_opt() {
            let text = |row| if array.is_valid(row) { array.value(row) } else { "" };
            self.add_texts(rows.map(text), texts, out);
        } else {
            out.extend(rows.map(|_| 0));
        }
    }

    fn add_texts<'a>(
        &mut self,
        rows: impl Iterator<Item = &'a str>,
        texts: &mut Texts,
        out: &mut Vec<i32>,
    ) {
        let mut last = ("", 0);
        out.extend(rows.map(|text| {
            if text != last.0 {
                last = (text, self.index(text.as_bytes().trim_ascii(), texts));
            }
            last.1
        }));
    }

    #[inline]
    fn index(&mut self, text: &[u8], texts: &mut Texts) -> i32 {
        let is_same = |index: &i32| texts.get(*index as usize) == text;
        if let Some(index) = self.indexes.find(hash(text), is_same) {
            return *index;
        }
        let index = texts.push(text);
        self.indexes.insert_unique(hash(text), index, |index| hash(texts.get(*index as usize)));
        index
    }
}
