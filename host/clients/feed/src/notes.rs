//! Counts of records that are neither rows nor malformed.
//!
//! Recordings have records that are not market events, and values that do not fit a tick. These are
//! counted by type, and the command shows the counts.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

/// Counts by type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Notes(BTreeMap<Cow<'static, str>, u64>);

impl Notes {
    /// Whether nothing was counted.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The count of each type that occurred.
    pub fn counts(&self) -> &BTreeMap<Cow<'static, str>, u64> {
        &self.0
    }

    /// Counts a record of a type.
    pub(super) fn count(&mut self, what: impl Into<Cow<'static, str>>) {
        let count = self.0.entry(what.into()).or_default();
        *count = count.saturating_add(1);
    }

    /// Counts any number of records, and copies the text only the first time.
    pub(super) fn add(&mut self, what: &str, records: u64) {
        match self.0.get_mut(what) {
            Some(count) => *count = count.saturating_add(records),
            None => drop(self.0.insert(what.to_owned().into(), records)),
        }
    }
}

/// A line for each type. No newline at the end.
impl fmt::Display for Notes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (what, count)) in self.0.iter().enumerate() {
            let separator = if index > 0 { "\n" } else { "" };
            write!(f, "{separator}{count} x {what}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_have_a_line_each() {
        let mut notes = Notes::default();
        assert!(notes.is_empty());
        for what in ["b", "a", "b"] {
            notes.count(what);
        }
        assert_eq!(notes.to_string(), "1 x a\n2 x b");
        assert_eq!(notes.counts()["b"], 2);
    }
}
