//! The symbol names of a feed. Each is checked once and then has an index.
//!
//! This is not the symbol table of the cluster: names are found by the unchecked bytes of a line,
//! and have indexes of this feed instead of ids. The hash function has a constant seed, so that
//! each run gives the same result.

use std::hash::BuildHasher;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use zepto_core::limits::{SYMBOL_NAME_BYTES_MAX, SYMBOLS_MAX};
use zepto_core::symbols::{SymbolError, Symbols};

use super::error::Fault;

const SEED: u64 = 0x7a65_7074_6f5f_6e6d;

/// Why a name has no index.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NameError {
    /// The name is invalid.
    Fault(Fault),
    /// The feed has as many names as a cluster can have.
    TooMany,
}

/// The length of a name and some of its bytes. That is all of a short name, which is thus found
/// without a look at its text: with thousands of names, the text is not in the processor's cache.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Sketch {
    len: u32,
    first: u32,
    last: u32,
}

impl Sketch {
    /// Names up to this length are equal if their sketches are.
    const WHOLE_BYTES_MAX: usize = 8;

    #[inline]
    fn of(name: &[u8]) -> Self {
        let len = name.len() as u32;
        if let (Some(first), Some(last)) = (name.first_chunk(), name.last_chunk()) {
            return Self {
                len,
                first: u32::from_le_bytes(*first),
                last: u32::from_le_bytes(*last),
            };
        }
        Self { len, first: name.iter().fold(0, |all, byte| all << 8 | u32::from(*byte)), last: 0 }
    }
}

/// A name in the hash table.
struct Known {
    sketch: Sketch,
    /// Its place in the list.
    index: u32,
}

/// Names in order of appearance.
pub(super) struct Names {
    list: Vec<String>,
    /// By the hashes of the names.
    index: HashTable<Known>,
    hasher: FixedState,
    /// The largest number of names.
    max: u32,
    /// Whether a name may have quotation marks.
    pub(super) allows_quotes: bool,
}

impl Names {
    pub(super) fn new() -> Self {
        let hasher = FixedState::with_seed(SEED);
        Self {
            list: Vec::new(),
            index: HashTable::new(),
            hasher,
            max: SYMBOLS_MAX,
            allows_quotes: false,
        }
    }

    pub(super) fn as_slice(&self) -> &[String] {
        &self.list
    }

    /// The index of a name. A new name is checked and gets the next index.
    #[inline]
    pub(super) fn intern(&mut self, name: &[u8]) -> Result<u32, NameError> {
        self.find(name).map_or_else(|| self.add(name), Ok)
    }

    /// The index of a name, unless it is new.
    #[inline]
    pub(super) fn find(&self, name: &[u8]) -> Option<u32> {
        let sketch = Sketch::of(name);
        let is_it = |known: &Known| {
            known.sketch == sketch
                && (name.len() <= Sketch::WHOLE_BYTES_MAX
                    || self.list[known.index as usize].as_bytes() == name)
        };
        self.index.find(self.hasher.hash_one(name), is_it).map(|known| known.index)
    }

    #[cold]
    fn add(&mut self, name: &[u8]) -> Result<u32, NameError> {
        let hash = self.hasher.hash_one(name);
        let name = vet(name, self.allows_quotes).map_err(NameError::Fault)?;
        let index = u32::try_from(self.list.len()).unwrap_or(u32::MAX);
        if index >= self.max {
            return Err(NameError::TooMany);
        }
        self.list.push(name.to_owned());
        let Self { list, index: map, hasher, .. } = self;
        let rehash = |known: &Known| hasher.hash_one(list[known.index as usize].as_bytes());
        map.insert_unique(hash, Known { sketch: Sketch::of(name.as_bytes()), index }, rehash);
        Ok(index)
    }
}

/// Checks a name by the rules of the cluster. Except in an export, it must have no quotation marks
/// either: otherwise `"ABC"` and `ABC` would be two symbols.
fn vet(name: &[u8], allows_quotes: bool) -> Result<&str, Fault> {
    // Check the length first, so that overlong input is reported as such whatever it contains.
    if name.len() > SYMBOL_NAME_BYTES_MAX {
        return Err(Fault::SymbolTooLong);
    }
    let name = std::str::from_utf8(name).map_err(|_| Fault::SymbolNotUtf8)?;
    match Symbols::check(name) {
        Ok(()) if !allows_quotes && name.contains('"') => Err(Fault::SymbolCharacter),
        Ok(()) => Ok(name),
        Err(SymbolError::Length(_)) => Err(Fault::SymbolEmpty),
        Err(_) => Err(Fault::SymbolCharacter),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_keep_their_indexes() {
        let mut names = Names::new();
        for round in 0..2 {
            for number in 0..1000u32 {
                let name = format!("N{number}");
                assert_eq!(names.intern(name.as_bytes()), Ok(number), "round {round}");
            }
        }
        assert_eq!(names.as_slice().len(), 1000);
        assert_eq!(names.as_slice()[7], "N7");
    }

    #[test]
    fn names_that_differ_in_one_byte_or_in_length_have_their_own_indexes() {
        let mut all = Vec::new();
        for len in 1..=12 {
            all.push(vec![b'A'; len]);
            for (at, other) in (0..len).flat_map(|at| (b'B'..=b'z').map(move |other| (at, other))) {
                let mut name = vec![b'A'; len];
                name[at] = other;
                all.push(name);
            }
        }
        let mut names = Names::new();
        for (index, name) in (0..).zip(&all).chain((0..).zip(&all)) {
            assert_eq!(names.intern(name), Ok(index), "{name:?}");
        }
    }

    #[test]
    fn invalid_names_are_refused() {
        let long = [b'x'; SYMBOL_NAME_BYTES_MAX + 1];
        let cases: [(&[u8], Fault); 10] = [
            (b"", Fault::SymbolEmpty),
            (&long, Fault::SymbolTooLong),
            (b"A\xff", Fault::SymbolNotUtf8),
            (b" A", Fault::SymbolCharacter),
            (b"A ", Fault::SymbolCharacter),
            (b"A\tB", Fault::SymbolCharacter),
            (b"A\x00", Fault::SymbolCharacter),
            (b"A,B", Fault::SymbolCharacter),
            (b"\"A\"", Fault::SymbolCharacter),
            ("A\u{a0}B".as_bytes(), Fault::SymbolCharacter),
        ];
        let mut names = Names::new();
        for (name, fault) in cases {
            assert_eq!(names.intern(name), Err(NameError::Fault(fault)), "{name:?}");
        }
        assert!(names.as_slice().is_empty());
        assert_eq!(names.intern(&long[1..]), Ok(0));
        assert_eq!(names.intern("\u{20bf}/\u{20ac}".as_bytes()), Ok(1));
        assert_eq!(names.intern(b"AAPL  250221C00250000"), Ok(2));
    }

    #[test]
    fn names_have_a_limit() {
        let mut names = Names { max: 1000, ..Names::new() };
        for number in 0..1000u32 {
            assert_eq!(names.intern(number.to_string().as_bytes()), Ok(number));
        }
        assert_eq!(names.intern(b"more"), Err(NameError::TooMany));
        assert_eq!(names.intern(b"0"), Ok(0));
    }
}
