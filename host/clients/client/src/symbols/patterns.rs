//! Symbols as people name them: names, prefixes such as `spot:*`, and patterns.

use crate::query::Series;
use crate::scan::{Selection, Symbols};
use crate::{Client, ClientError};
use wildmatch::WildMatch;

/// What a word that ends with `*` means.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Star {
    /// A prefix, unless a symbol with exactly that name has ticks in the table.
    #[default]
    Auto,
    /// A name.
    Name,
    /// A prefix.
    Prefix,
}

impl core::str::FromStr for Star {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "prefix" => Ok(Self::Prefix),
            "name" => Ok(Self::Name),
            _ => Err("write prefix or name"),
        }
    }
}

/// The symbols that some words stand for.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Resolved {
    /// Selections that together have each of the symbols once.
    pub parts: Vec<Symbols>,
    /// A message for each word that [`Star::Auto`] has taken as a name.
    pub warnings: Vec<String>,
}

impl Client {
    /// As [`Client::list_symbols`], for a pattern: `*` is any number of characters, and `?` is one.
    pub async fn match_symbols(&self, pattern: &str) -> Result<Vec<(u32, String)>, ClientError> {
        let prefix = pattern.split(['*', '?']).next().unwrap_or_default();
        let mut symbols = self.list_symbols(prefix).await?;
        let pattern = WildMatch::new(pattern);
        symbols.retain(|(_, name)| pattern.matches(name));
        Ok(symbols)
    }

    /// Resolves names and prefixes to the symbols of a table. Empty `words` selects all symbols.
    pub async fn resolve_in_table(
        &self,
        table: u16,
        words: &[String],
        star: Star,
    ) -> Result<Resolved, ClientError> {
        let mut names = Vec::new();
        if star == Star::Auto {
            for name in self.starred_names(words).await? {
                let selection = Selection { table, ..Selection::of(vec![name.clone()]) };
                if self.scan_what_is_left(None, selection).await?.count().await? > 0 {
                    names.push(name);
                }
            }
        }
        let warning = |name| {
            format!("{name:?} is not read as a prefix, since a symbol with this name has ticks")
        };
        Ok(Resolved {
            parts: parts(words, if star == Star::Name { words } else { &names }),
            warnings: names.iter().map(warning).collect(),
        })
    }

    /// Resolves names and prefixes regardless of table. A word that ends with `*` is taken
    /// literally if such a symbol exists, even without ticks, so prefer
    /// [`Client::resolve_in_table`].
    pub async fn resolve_symbols(&self, words: &[String]) -> Result<Vec<Symbols>, ClientError> {
        Ok(parts(words, &self.starred_names(words).await?))
    }

    /// [`Client::resolve_symbols`] as one selection.
    pub async fn select_symbols(&self, words: &[String]) -> Result<Symbols, ClientError> {
        self.join_symbols(self.resolve_symbols(words).await?).await
    }

    /// The words that end with `*` and are names of symbols.
    async fn starred_names(&self, words: &[String]) -> Result<Vec<String>, ClientError> {
        let starred = Vec::from_iter(words.iter().filter(|word| word.ends_with('*')).cloned());
        let ids = if starred.is_empty() { Vec::new() } else { self.find_symbols(&starred).await? };
        Ok(starred.into_iter().zip(ids).filter_map(|(word, id)| id.and(Some(word))).collect())
    }

    /// [`Resolved::parts`] as one selection. Prefixes among other parts become the names that they
    /// have now.
    pub async fn join_symbols(&self, parts: Vec<Symbols>) -> Result<Symbols, ClientError> {
        let mut all = Vec::new();
        let is_alone = parts.len() == 1;
        for part in parts {
            match part {
                Symbols::Named(names) => all.extend(names),
                Symbols::Prefix(prefix) if !is_alone => {
                    self.each_symbol(&prefix, 0, None, |_, name| all.push(name)).await?;
                }
                whole => return Ok(whole),
            }
        }
        Ok(Symbols::Named(all))
    }
}

impl Series {
    /// The series, if exactly one is named.
    pub fn only(table: u16, symbols: &[Symbols]) -> Option<Self> {
        let [Symbols::Named(names)] = symbols else { return None };
        let [symbol] = &names[..] else { return None };
        Some(Self { table, symbol: symbol.clone(), kinds: None })
    }
}

/// Selections without common symbols. A word that ends with `*` is a prefix unless it is `literal`.
fn parts(words: &[String], literal: &[String]) -> Vec<Symbols> {
    let mut names = Vec::new();
    let mut prefixes = Vec::from_iter(words.is_empty().then(String::new));
    for word in words {
        match word.strip_suffix('*') {
            Some(prefix) if !literal.contains(word) => prefixes.push(prefix.into()),
            _ => names.push(word.clone()),
        }
    }
    prefixes.sort();
    prefixes.dedup_by(|longer, prefix| longer.starts_with(&**prefix));
    names.retain(|name| !prefixes.iter().any(|prefix| name.starts_with(prefix)));
    names.sort();
    names.dedup();
    let of =
        |prefix: String| if prefix.is_empty() { Symbols::All } else { Symbols::Prefix(prefix) };
    // Names come first, because an unknown one is an error.
    let named = (!names.is_empty()).then_some(Symbols::Named(names));
    named.into_iter().chain(prefixes.into_iter().map(of)).collect()
}

#[cfg(test)]
mod tests {
    use super::WildMatch;

    #[test]
    fn pattern_matches_the_whole_name() {
        for pattern in ["*", "a\u{20ac}bab", "a?bab", "*ab", "a*b", "**b*?", "a\u{20ac}bab*"] {
            assert!(WildMatch::new(pattern).matches("a\u{20ac}bab"), "{pattern}");
        }
        for pattern in ["", "a", "A*", "*a", "a???bab", "*ab?", "*c*"] {
            assert!(!WildMatch::new(pattern).matches("a\u{20ac}bab"), "{pattern}");
        }
    }
}
