//! Finds the symbols whose names best match a text, in constant memory.

use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Names in an answer.
const SHOWN: usize = 40;

/// A search for a part of a name, whatever the case of its ASCII letters.
#[derive(Debug)]
pub struct Search {
    text: String,
    /// The best matches: one more than are shown, to tell whether there are more.
    best: BTreeSet<(Match, String)>,
}

/// How well a name matches. Better matches sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    Exact,
    Whole,
    Prefix,
    Part,
}

impl Search {
    /// A search that has seen no name. An empty text matches all.
    pub fn new(text: &str) -> Self {
        Self { text: text.trim().into(), best: BTreeSet::new() }
    }

    /// Considers a name for the result. Calls `is_allowed` only if the name ranks high enough.
    pub fn offer(&mut self, name: &str, is_allowed: impl FnOnce() -> bool) {
        let Some(found) = self.match_of(name) else { return };
        let worst = self.best.last().filter(|_| self.best.len() > SHOWN);
        if worst.is_none_or(|(rank, other)| (found, name) < (*rank, other)) && is_allowed() {
            if worst.is_some() {
                self.best.pop_last();
            }
            self.best.insert((found, name.into()));
        }
    }

    fn match_of(&self, name: &str) -> Option<Match> {
        let text = self.text.as_bytes();
        if text.is_empty() {
            return Some(Match::Prefix);
        }
        let at =
            name.as_bytes().windows(text.len()).position(|it| it.eq_ignore_ascii_case(text))?;
        Some(match at {
            0 if name == self.text => Match::Exact,
            0 if name.len() == text.len() => Match::Whole,
            0 => Match::Prefix,
            _ => Match::Part,
        })
    }

    /// The best names so far.
    pub fn answer(&self) -> Value {
        let names = Vec::from_iter(self.best.iter().take(SHOWN).map(|(_, name)| name));
        json!({ "names": names, "has_more": self.best.len() > SHOWN })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_name_comes_before_prefixes_and_parts() {
        let mut search = Search::new(" Es ");
        (0..1000).for_each(|number| search.offer(&format!("AES{number}"), || true));
        ["ESZ5", "NQ", "E", "es", "ES", "Es"]
            .into_iter()
            .for_each(|name| search.offer(name, || true));
        let answer = search.answer();
        let names = answer["names"].as_array().unwrap();
        assert_eq!(names[..5], ["Es", "ES", "es", "ESZ5", "AES0"]);
        assert!(names.len() == SHOWN && answer["has_more"] == true);
    }

    #[test]
    fn forbidden_names_leave_no_trace() {
        let mut search = Search::new("");
        (0..1000).for_each(|number| search.offer(&format!("S{number}"), || number == 999));
        assert_eq!(search.answer(), json!({ "names": ["S999"], "has_more": false }));
    }
}
