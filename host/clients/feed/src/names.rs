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

/// Names in order of appearance.
pub(super) struct Names {
    list: Vec<String>,
    /// Indexes into `list`, by the hashes of the names.
    index: HashTable<u32>,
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
        let is_it = |index: &u32| self.list[*index as usize].as_bytes() == name;
        self.index.find(self.hasher.hash_one(name), is_it).copied()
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
        let rehash = |index: &u32| hasher.hash_one(list[*index as usize].as_bytes());
        map.insert_unique(hash, index, rehash);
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
