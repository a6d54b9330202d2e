//! The symbols that a command line names: names, and prefixes such as `spot:*`.

use zepto_client::query::Series;
use zepto_client::scan::Symbols;
use zepto_client::{Client, ClientError};

/// Selections that together have each of the symbols once. A word that ends with `*` is a prefix,
/// unless a symbol has exactly that name. No words are all symbols.
pub async fn resolve(client: &Client, words: &[String]) -> Result<Vec<Symbols>, ClientError> {
    let (starred, mut names): (Vec<String>, Vec<String>) =
        words.iter().cloned().partition(|word| word.ends_with('*'));
    let ids = if starred.is_empty() { Vec::new() } else { client.find_symbols(&starred).await? };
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

/// The series, if exactly one is named.
pub fn only_series(table: u16, symbols: &[Symbols]) -> Option<Series> {
    let [Symbols::Named(names)] = symbols else { return None };
    let [symbol] = &names[..] else { return None };
    Some(Series { table, symbol: symbol.clone(), kinds: None })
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
