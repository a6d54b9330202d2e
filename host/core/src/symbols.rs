//! The symbol table: names with dense ids, issued by the log in order and never reused.
//!
//! A name costs its bytes, four for the place where it ends, and about eight to find its id.

use crate::limits::{SYMBOL_NAME_BYTES_MAX, SYMBOLS_MAX};
use core::hash::BuildHasher;
use hashbrown::HashTable;

/// Parts of the table from names to ids. One part grows at a time, so that no entry that issues
/// ids holds up the log.
const PARTS: usize = 256;

/// What programs use instead of the id 0, which means in a tick that its symbol was never set.
/// Clusters founded before version 6 may have issued this id.
pub const ZERO: u32 = SYMBOLS_MAX;

/// The number of a symbol in programs.
pub const fn for_programs(id: u32) -> u32 {
    if id == 0 { ZERO } else { id }
}

/// The id of a symbol in the cluster, from its number in programs.
pub const fn for_cluster(number: u32) -> u32 {
    if number == ZERO { 0 } else { number }
}

/// Names and their ids. The id of a name is its position.
#[derive(Clone, Debug)]
pub struct Symbols {
    /// All names, one after another.
    text: String,
    /// By id: where the name ends in `text`.
    ends: Vec<u32>,
    /// The ids, by the hashes of their names.
    ids: Box<[HashTable<u32>]>,
    hasher: foldhash::fast::FixedState,
}

/// Why a name is not a valid symbol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SymbolError {
    /// The name is empty or too long.
    #[error("a symbol name has 1 to {SYMBOL_NAME_BYTES_MAX} bytes, this one has {0}")]
    Length(usize),
    /// The name has a character that is not allowed, or not there.
    #[error(
        "a symbol name has no commas, no control characters and no white space except spaces, and \
         neither begins nor ends with a space"
    )]
    Character,
    /// All ids are issued.
    #[error(
        "the cluster has {SYMBOLS_MAX} symbols, the maximum; these still work, others need another \
         cluster"
    )]
    Full,
}

impl Default for Symbols {
    fn default() -> Self {
        Self {
            text: String::new(),
            ends: Vec::new(),
            ids: vec![HashTable::new(); PARTS].into(),
            hasher: foldhash::fast::FixedState::with_seed(0x7a65_7074_6f00_0002),
        }
    }
}

impl Symbols {
    /// A table that issues ids from one on, so that zero means that a tick has no symbol. Its first
    /// name is empty.
    pub fn from_one() -> Self {
        Self { ends: vec![0], ..Self::default() }
    }

    /// Checks whether a name is a valid symbol.
    ///
    /// # Errors
    /// The rule that the name breaks.
    pub fn check(name: &str) -> Result<(), SymbolError> {
        if name.is_empty() || name.len() > SYMBOL_NAME_BYTES_MAX {
            return Err(SymbolError::Length(name.len()));
        }
        let is_bad = |c: char| c == ',' || c.is_control() || (c.is_whitespace() && c != ' ');
        // A start checks millions of names, and few need to be decoded for that.
        let is_plain = name.bytes().all(|byte| matches!(byte, b' '..=b'~') && byte != b',');
        if name.starts_with(' ') || name.ends_with(' ') || (!is_plain && name.contains(is_bad)) {
            return Err(SymbolError::Character);
        }
        Ok(())
    }

    /// The id of a name, or `None` if the name is new and can get one.
    ///
    /// # Errors
    /// The name is not a valid symbol, or all ids are issued.
    pub fn find(&self, name: &str) -> Result<Option<u32>, SymbolError> {
        Self::check(name)?;
        match self.id(name) {
            None if self.len() >= SYMBOLS_MAX => Err(SymbolError::Full),
            id => Ok(id),
        }
    }

    /// The id of a name.
    pub fn id(&self, name: &str) -> Option<u32> {
        let hash = self.hasher.hash_one(name);
        let is_it = |id: &u32| name_of(*id, &self.text, &self.ends) == name;
        self.ids[part(hash)].find(hash, is_it).copied()
    }

    /// The name of an id.
    pub fn name(&self, id: u32) -> Option<&str> {
        let name = (id < self.len()).then(|| name_of(id, &self.text, &self.ends));
        name.filter(|name| !name.is_empty())
    }

    /// The next id.
    pub fn len(&self) -> u32 {
        self.ends.len() as u32
    }

    /// Number of names.
    pub fn count(&self) -> u32 {
        self.len() - u32::from(self.ends.first() == Some(&0))
    }

    /// Whether no id is issued.
    pub fn is_empty(&self) -> bool {
        self.count() == 0
    }

    /// Whether no tick can exist: no id is issued, and zero is not a valid id.
    pub fn is_blank(&self) -> bool {
        self.ends == [0]
    }

    /// Makes room for so many more names, which have at most `bytes` together.
    pub fn reserve(&mut self, names: usize, bytes: usize) {
        let Self { text, ends, ids, hasher } = self;
        text.reserve(bytes);
        ends.reserve(names);
        for part in ids {
            part.reserve(names / PARTS, |id| hasher.hash_one(name_of(*id, text, ends)));
        }
    }

    /// The id of a name. A new name gets the next id.
    ///
    /// # Errors
    /// As for [`Self::find`]. Nothing changes.
    pub fn intern(&mut self, name: &str) -> Result<u32, SymbolError> {
        if let Some(id) = self.find(name)? {
            return Ok(id);
        }
        let id = self.len();
        self.text.push_str(name);
        self.ends.push(self.text.len() as u32);
        let Self { text, ends, ids, hasher } = self;
        let hash = hasher.hash_one(name);
        ids[part(hash)].insert_unique(hash, id, |id| hasher.hash_one(name_of(*id, text, ends)));
        Ok(id)
    }
}

/// The name of an issued id.
fn name_of<'a>(id: u32, text: &'a str, ends: &[u32]) -> &'a str {
    let start = id.checked_sub(1).map_or(0, |before| ends[before as usize]);
    &text[start as usize..ends[id as usize] as usize]
}

/// The part of a hash. Within a part, the table uses the lowest and the highest bits.
fn part(hash: u64) -> usize {
    (hash >> 32) as usize % PARTS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_dense_and_stable() {
        let mut symbols = Symbols::default();
        for i in 0..5000u32 {
            assert_eq!(symbols.intern(&format!("S{i}")), Ok(i));
        }
        assert_eq!(symbols.intern("S77"), Ok(77));
        assert_eq!(symbols.id("S4999"), Some(4999));
        assert_eq!(symbols.id("absent"), None);
        assert_eq!((symbols.name(0), symbols.name(4999)), (Some("S0"), Some("S4999")));
        assert_eq!(symbols.name(5000), None);
    }

    #[test]
    fn new_clusters_issue_no_zero() {
        let mut symbols = Symbols::from_one();
        assert_eq!((symbols.count(), symbols.name(0), symbols.id("")), (0, None, None));
        assert_eq!(symbols.intern("A"), Ok(1));
        assert_eq!((symbols.count(), symbols.name(1), symbols.name(0)), (1, Some("A"), None));
    }

    #[test]
    fn exchange_names_are_valid() {
        let longest = "x".repeat(70);
        for name in [
            "BRN FMJ0024!",
            "AAPL  250221C00250000",
            "OED1 SI 20260320 PS EU C 138 0",
            "spot:BTC/USDT",
            "\u{20bf}",
            "\"A\"",
            &longest,
        ] {
            assert_eq!(Symbols::check(name), Ok(()), "{name:?}");
        }
    }

    #[test]
    fn invalid_names_are_refused() {
        let mut symbols = Symbols::default();
        for name in ["", &"x".repeat(71)] {
            let error = SymbolError::Length(name.len());
            assert_eq!(symbols.intern(name), Err(error));
        }
        for name in [
            " ",
            " A",
            "A ",
            "A,B",
            "A\tB",
            "A\n",
            "A\0",
            "A\u{7f}",
            "A\u{85}B",
            "A\u{a0}B",
            "A\u{2003}B",
            "A\u{2028}B",
            "A\u{3000}B",
        ] {
            assert_eq!(symbols.intern(name), Err(SymbolError::Character), "{name:?}");
        }
        assert!(symbols.is_empty());
    }
}
