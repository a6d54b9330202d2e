//! The values of one line of JSON, by the paths of their keys.
//!
//! A path joins keys with points: `data.price`. Each element of a list of objects or lists is a
//! *part* of the line, and adds nothing to the path. Other lists are numbered from 0. Numbers keep
//! their text, so nothing is rounded.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use serde::Deserializer;
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;
use zepto_core::limits::{JSON_DEPTH_MAX, JSON_KEYS_MAX, JSON_PATH_BYTES_MAX};

use super::is_named;
use super::levels::is_side;

const SEED: u64 = 0x7a65_7074_6f5f_6a73;
/// The most paths of sides that are kept. A file of one book has two.
const SIDES_MAX: usize = 8;

/// The paths so far. Each is a column.
#[derive(Clone)]
pub(super) struct Keys {
    pub(super) paths: Vec<String>,
    columns: HashMap<String, usize, FixedState>,
    /// The paths of the lists that may be a side of a book, and have had a level.
    pub(super) sides: Vec<String>,
    /// The keys or paths of the lists that are also one value, with commas between theirs.
    joined: Vec<String>,
}

impl Keys {
    pub(super) fn new() -> Self {
        let columns = HashMap::with_hasher(FixedState::with_seed(SEED));
        Self { paths: Vec::new(), columns, sides: Vec::new(), joined: Vec::new() }
    }

    /// From now on, the list with this key or path is also one value.
    pub(super) fn join(&mut self, name: &str) {
        self.joined.push(name.to_owned());
    }

    /// The column of a path; `None` if there are too many.
    pub(super) fn column(&mut self, path: &str) -> Option<usize> {
        let known = self.columns.get(path).copied();
        if known.is_some() || self.paths.len() == JSON_KEYS_MAX {
            return known;
        }
        self.columns.insert(path.to_owned(), self.paths.len());
        self.paths.push(path.to_owned());
        Some(self.paths.len() - 1)
    }
}

/// A scalar JSON value other than null.
#[derive(Clone, Debug)]
pub(super) struct Value {
    pub(super) part: usize,
    pub(super) column: usize,
    /// Its place in [`Values::text`].
    pub(super) text: Range<usize>,
}

/// The values of a line.
#[derive(Default)]
pub(super) struct Values {
    pub(super) text: String,
    pub(super) all: Vec<Value>,
    /// The part and the column of each null.
    pub(super) nulls: Vec<(usize, usize)>,
    /// The part and the place in `text` of the path of each list that may be a side of a book.
    pub(super) sides: Vec<(usize, Range<usize>)>,
    /// The index of each part's enclosing part. Part 0 is the whole line, and is its own parent.
    pub(super) parents: Vec<usize>,
    path: String,
}

impl Values {
    /// Reads a line; `None` if it is neither an object nor a list.
    pub(super) fn read(&mut self, line: &[u8], keys: &mut Keys) -> Option<()> {
        let line = str::from_utf8(line).ok()?;
        self.read_strict(line, keys).or_else(|| self.read_strict(&strict(line), keys))
    }

    /// `part`, followed by the parts that enclose it, innermost first.
    pub(super) fn ancestors(&self, part: usize) -> impl Iterator<Item = usize> {
        core::iter::successors(Some(part), |part| (*part > 0).then(|| self.parents[*part]))
    }

    /// The values of a part and of its ancestors. `all` must be sorted by parts.
    #[inline]
    pub(super) fn around(&self, part: usize) -> impl Iterator<Item = &Value> {
        self.ancestors(part).flat_map(|part| {
            let from = self.all.partition_point(|value| value.part < part);
            self.all[from..].iter().take_while(move |value| value.part == part)
        })
    }

    fn read_strict(&mut self, line: &str, keys: &mut Keys) -> Option<()> {
        self.text.clear();
        self.all.clear();
        self.nulls.clear();
        self.sides.clear();
        self.path.clear();
        self.parents.clear();
        self.parents.push(0);
        Walk { values: self, keys, part: 0, depth: 0 }.container(line).ok()
    }
}

/// A line without the bare words that Python and others write for floats. `NaN` becomes null, as it
/// is a missing value in Parquet, and `Infinity` becomes a string, which is no price.
#[cold]
fn strict(line: &str) -> String {
    let is_mark = |c: char| !c.is_ascii_alphanumeric() && !matches!(c, '-' | '+');
    let mut strict = String::new();
    let mut is_string = false;
    let mut is_escaped = false;
    for piece in line.split_inclusive(is_mark) {
        let (word, mark) = piece.split_at(piece.trim_end_matches(is_mark).len());
        let is =
            |name| !is_string && word.trim_start_matches(['-', '+']).eq_ignore_ascii_case(name);
        match word {
            _ if is("nan") => strict.extend(["null", mark]),
            _ if is("infinity") || is("inf") => strict.extend(["\"", word, "\"", mark]),
            _ => strict.push_str(piece),
        }
        let counts = !(is_escaped && word.is_empty());
        is_string ^= counts && mark == "\"";
        is_escaped = counts && mark == "\\";
    }
    strict
}

/// The visitor of an object or a list.
struct Walk<'a> {
    values: &'a mut Values,
    keys: &'a mut Keys,
    part: usize,
    depth: usize,
}

fn is_container(value: &RawValue) -> bool {
    value.get().starts_with(['{', '['])
}

/// The text of a string, a number, or a truth value.
fn text_of(value: &RawValue) -> serde_json::Result<Cow<'_, str>> {
    let text = value.get();
    match text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(inner) if inner.contains('\\') => serde_json::from_str(text).map(Cow::Owned),
        inner => Ok(inner.unwrap_or(text).into()),
    }
}

impl Walk<'_> {
    fn container(self, text: &str) -> serde_json::Result<()> {
        let mut reader = serde_json::Deserializer::from_str(text);
        reader.deserialize_any(self)?;
        reader.end()
    }

    fn value(&mut self, value: &RawValue, part: usize) -> serde_json::Result<()> {
        let Self { values, keys, depth, .. } = self;
        if values.path.len() > JSON_PATH_BYTES_MAX {
            return Ok(());
        }
        if is_container(value) && *depth < JSON_DEPTH_MAX {
            return Walk { values, keys, part, depth: *depth + 1 }.container(value.get());
        }
        let Some(column) = keys.column(&values.path) else { return Ok(()) };
        if value.get() == "null" {
            values.nulls.push((part, column));
        } else {
            let from = values.text.len();
            values.text.push_str(text_of(value)?.trim_ascii());
            values.all.push(Value { part, column, text: from..values.text.len() });
        }
        Ok(())
    }

    /// Adds the values from this index on as one, at the current path.
    fn join(&mut self, first: usize) {
        let Values { text, all, path, .. } = self.values;
        let Some(column) = self.keys.column(path) else { return };
        let from = text.len();
        for value in &all[first..] {
            text.extend((text.len() > from).then_some(','));
            text.extend_from_within(value.text.clone());
        }
        all.push(Value { part: self.part, column, text: from..text.len() });
    }

    /// Notes that the current path is that of a list of levels.
    fn note_side(&mut self, has_levels: bool) {
        let Values { text, path, sides, .. } = self.values;
        sides.push((self.part, text.len()..text.len() + path.len()));
        text.push_str(path);
        let known = &mut self.keys.sides;
        if has_levels && known.len() < SIDES_MAX && !known.contains(path) {
            known.push(path.clone());
        }
    }

    fn member(&mut self, key: &str, value: &RawValue) -> serde_json::Result<()> {
        let before = self.values.path.len();
        self.values.path.extend([if before > 0 { "." } else { "" }, key]);
        self.value(value, self.part)?;
        self.values.path.truncate(before);
        Ok(())
    }
}

impl<'de> Visitor<'de> for Walk<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or a list")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<(), A::Error> {
        while let Some((key, value)) = map.next_entry::<&RawValue, &RawValue>()? {
            let taken = text_of(key).and_then(|key| self.member(&key, value));
            taken.map_err(serde::de::Error::custom)?;
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<(), A::Error> {
        let mut has_parts = None;
        let mut index = 0;
        let first = self.values.all.len();
        while let Some(value) = list.next_element::<&RawValue>()? {
            let taken = if *has_parts.get_or_insert(is_container(value)) {
                self.values.parents.push(self.part);
                self.value(value, self.values.parents.len() - 1)
            } else {
                self.member(&index.to_string(), value)
            };
            taken.map_err(serde::de::Error::custom)?;
            index += 1;
        }
        let is_joined = |name: &String| is_named(&self.values.path, name);
        if has_parts != Some(true) && self.keys.joined.iter().any(is_joined) {
            self.join(first);
        }
        if has_parts != Some(false) && is_side(&self.values.path) {
            self.note_side(index > 0);
        }
        Ok(())
    }
}
