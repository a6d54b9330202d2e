//! Symbols as people name them: names, prefixes such as `spot:*`, and patterns.

use crate::query::Series;
use crate::scan::Symbols;
use crate::{Client, ClientError};

impl Client {
    /// As [`Client::list_symbols`], for a pattern: `*` is any number of characters, and `?` is one.
    pub async fn match_symbols(&self, pattern: &str) -> Result<Vec<(u32, String)>, ClientError> {
        let prefix = pattern.split(['*', '?']).next().unwrap_or_default();
        let mut symbols = self.list_symbols(prefix).await?;
        symbols.retain(|(_, name)| matches(pattern, name));
        Ok(symbols)
    }

    /// Selections that together have each of the symbols once. A word that ends with `*` is a
    /// prefix, unless a symbol has exactly that name. No words are all symbols.
    pub async fn resolve_symbols(&self, words: &[String]) -> Result<Vec<Symbols>, ClientError> {
        let (starred, mut names): (Vec<String>, Vec<String>) =
            words.iter().cloned().partition(|word| word.ends_with('*'));
        let ids = if starred.is_empty() { Vec::new() } else { self.find_symbols(&starred).await? };
        let mut prefixes = Vec::from_iter(words.is_empty().then(String::new));
        for (mut word, id) in starred.into_iter().zip(ids) {
            if id.is_some() {
                names.push(word);
            } else {
                word.pop();
                prefixes.push(word);
            }
        }
        Ok(disjoint(names, prefixes))
    }

    /// The same as one selection. Prefixes among other words become the names that they have now.
    pub async fn select_symbols(&self, words: &[String]) -> Result<Symbols, ClientError> {
        let (parts, mut all) = (self.resolve_symbols(words).await?, Vec::new());
        let is_alone = parts.len() == 1;
        for part in parts {
            match part {
                Symbols::Named(names) => all.extend(names),
                Symbols::Prefix(prefix) if !is_alone => {
                    self.each_symbol(&prefix, (0, None), |_, name| all.push(name)).await?;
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

fn disjoint(mut names: Vec<String>, mut prefixes: Vec<String>) -> Vec<Symbols> {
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

/// Whether the whole name matches. After a mismatch, only the last `*` takes one more character, so
/// the time is at most the product of the lengths.
fn matches(pattern: &str, name: &str) -> bool {
    let (mut pattern, mut name) = (pattern.chars(), name.chars());
    let mut star = None;
    loop {
        let wanted = pattern.next();
        if wanted == Some('*') {
            star = Some((pattern.clone(), name.clone()));
            continue;
        }
        match (wanted, name.next(), &mut star) {
            (None, None, _) => return true,
            (Some(wanted), Some(found), _) if wanted == '?' || wanted == found => {}
            (_, Some(_), Some((after, rest))) => {
                rest.next();
                (pattern, name) = (after.clone(), rest.clone());
            }
            _ => return false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::matches;

    #[test]
    fn pattern_matches_the_whole_name() {
        for pattern in ["*", "a\u{20ac}bab", "a?bab", "*ab", "a*b", "**b*?", "a\u{20ac}bab*"] {
            assert!(matches(pattern, "a\u{20ac}bab"), "{pattern}");
        }
        for pattern in ["", "a", "A*", "*a", "a???bab", "*ab?", "*c*"] {
            assert!(!matches(pattern, "a\u{20ac}bab"), "{pattern}");
        }
    }
}
