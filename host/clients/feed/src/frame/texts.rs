//! Dictionary-encodes arrays of texts, and of lists, which become texts with commas.

use arrow_array::cast::AsArray as _;
use arrow_array::{Array, GenericListArray, OffsetSizeTrait, downcast_dictionary_array};
use arrow_buffer::ArrowNativeType as _;
use arrow_schema::DataType;

use crate::table::Record as _;
use crate::table::column::{Cells, Column, Texts};
use crate::table::distinct::Distinct;

/// Whether [`Dictionary::encode`] takes a type.
pub(super) fn is_text(of: &DataType) -> bool {
    use DataType::{Dictionary, LargeUtf8, Null, Utf8, Utf8View};
    let plain = if let Dictionary(_, values) = of { values } else { of };
    matches!(plain, Utf8 | LargeUtf8 | Utf8View | Null)
}

/// The same for a list.
pub(super) fn is_list(of: &DataType) -> bool {
    let (DataType::List(field) | DataType::LargeList(field)) = of else { return false };
    is_text(field.data_type()) || field.data_type().is_integer()
}

/// Finds the index of a text among those of a column.
#[derive(Default)]
pub(super) struct Dictionary {
    distinct: Distinct,
}

/// The first and last bytes of a text, which together cover any text of up to 16 bytes. Most rows
/// repeat the previous text, and comparing two words avoids a call of `memcmp`.
#[inline(always)]
fn ends(text: &[u8]) -> (u64, u64) {
    if let Some((first, last)) = text.first_chunk().zip(text.last_chunk()) {
        (u64::from_ne_bytes(*first), u64::from_ne_bytes(*last))
    } else if let Some((first, last)) = text.first_chunk().zip(text.last_chunk()) {
        (u32::from_ne_bytes(*first).into(), u32::from_ne_bytes(*last).into())
    } else {
        let first = text.first_chunk().map_or(0, |two| u16::from_ne_bytes(*two));
        (first.into(), text.last().map_or(0, |last| (*last).into()))
    }
}

impl Dictionary {
    /// Replaces `out` with the index of each row's text. That of a missing one is arbitrary.
    pub(super) fn encode(&mut self, array: &dyn Array, texts: &mut Texts, out: &mut Vec<i32>) {
        self.distinct.begin_batch(texts);
        out.clear();
        if let Some(lists) = array.as_list_opt::<i32>() {
            return self.add_lists(lists, texts, out);
        } else if let Some(lists) = array.as_list_opt::<i64>() {
            return self.add_lists(lists, texts, out);
        }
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

    fn add_lists<O: OffsetSizeTrait>(
        &mut self,
        lists: &GenericListArray<O>,
        texts: &mut Texts,
        out: &mut Vec<i32>,
    ) {
        let offsets = lists.value_offsets();
        let first = offsets[0].as_usize();
        let all = lists.values().slice(first, offsets[lists.len()].as_usize() - first);
        let mut values = Column::default();
        values.meaning = super::values::meaning(all.data_type()).unwrap_or_default();
        super::values::convert(&all, &mut Self::default(), &mut values);
        let columns = [values];
        let mut list = Vec::new();
        for ends in offsets.windows(2) {
            list.clear();
            for row in ends[0].as_usize() - first..ends[1].as_usize() - first {
                list.extend((!list.is_empty()).then_some(b','));
                list.extend_from_slice(Cells { columns: &columns, row, before: 0 }.text(0));
            }
            out.push(self.distinct.index(&list, texts));
        }
    }

    /// Appends the indexes of some rows.
    fn add(
        &mut self,
        array: &dyn Array,
        rows: impl ExactSizeIterator<Item = usize>,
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
        rows: impl ExactSizeIterator<Item = &'a str>,
        texts: &mut Texts,
        out: &mut Vec<i32>,
    ) {
        let from = out.len();
        out.resize(from + rows.len(), 0);
        let mut last = &b""[..];
        let mut last_ends = ends(b"");
        let mut index = 0;
        for (out, text) in out[from..].iter_mut().zip(rows.map(str::as_bytes)) {
            let ends = ends(text);
            if text.len() != last.len() || ends != last_ends || text.len() > 16 && text != last {
                last = text;
                last_ends = ends;
                index = self.distinct.index(text.trim_ascii(), texts);
            }
            *out = index;
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow_array::StringArray;

    use super::*;

    #[test]
    fn texts_that_differ_in_one_byte_stay_apart() {
        let pair = |length, at| ["a".repeat(length), format!("{:a<length$}", "a".repeat(at) + "b")];
        let all: Vec<_> =
            (1..40).flat_map(|length| (0..length).flat_map(move |at| pair(length, at))).collect();
        let mut texts = Texts::default();
        let mut indexes = Vec::new();
        Dictionary::default().encode(&StringArray::from(all.clone()), &mut texts, &mut indexes);
        assert!(
            indexes.iter().map(|at| texts.get(*at as usize)).eq(all.iter().map(String::as_bytes))
        );
    }
}
