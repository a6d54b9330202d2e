//! Finds the symbols whose names best match a text, in constant memory.

use std::collections::BTreeSet;

/// A search for a part of a name, whatever the case of its ASCII letters. Each name may come with
/// something more, which also orders equal names.
#[derive(Debug)]
pub struct Search<T> {
    text: String,
    shown: usize,
    /// The best matches: one more than are shown, to tell whether there are more.
    best: BTreeSet<(Match, String, T)>,
}

/// How well a name matches. Better matches sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    Exact,
    Whole,
    Prefix,
    Part,
}

impl<T: Ord> Search<T> {
    /// A search for so many names, which has seen none. An empty text matches all.
    pub fn new(text: &str, shown: usize) -> Self {
        Self { text: text.trim().into(), shown, best: BTreeSet::new() }
    }

    /// Considers a name for the result. Calls `admit` only if the name ranks high enough, and
    /// leaves the name out if that gives nothing.
    pub fn offer(&mut self, name: &str, admit: impl FnOnce() -> Option<T>) {
        let Some(found) = self.match_of(name) else { return };
        let worst = self.best.last().filter(|_| self.has_more());
        if worst.is_none_or(|(rank, other, _)| (found, name) <= (*rank, other))
            && let Some(more) = admit()
        {
            self.best.insert((found, name.into(), more));
            if self.best.len() > self.shown + 1 {
                self.best.pop_last();
            }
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
    pub fn best(&self) -> impl Iterator<Item = (&str, &T)> {
        self.best.iter().take(self.shown).map(|(_, name, more)| (name.as_str(), more))
    }

    /// Whether further names match.
    pub fn has_more(&self) -> bool {
        self.best.len() > self.shown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(search: &Search<()>) -> Vec<&str> {
        search.best().map(|(name, ())| name).collect()
    }

    #[test]
    fn whole_name_comes_before_prefixes_and_parts() {
        let mut search = Search::new(" Es ", 5);
        (0..1000).for_each(|number| search.offer(&format!("AES{number}"), || Some(())));
        for name in ["ESZ5", "NQ", "E", "es", "ES", "Es"] {
            search.offer(name, || Some(()));
        }
        assert_eq!(names(&search), ["Es", "ES", "es", "ESZ5", "AES0"]);
        assert!(search.has_more());
    }

    #[test]
    fn forbidden_names_leave_no_trace() {
        let mut search = Search::new("", 5);
        (0..1000).for_each(|it| search.offer(&format!("S{it}"), || (it == 999).then_some(())));
        assert_eq!((names(&search), search.has_more()), (vec!["S999"], false));
    }
}
