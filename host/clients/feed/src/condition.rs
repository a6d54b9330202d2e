//! The conditions of `--where`, which choose the records of a file by the text of a column.

use std::fmt;
use std::str::FromStr;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::options::Column;

/// `COLUMN=VALUE,VALUE` or `COLUMN!=VALUE,VALUE`. In a value, a backslash makes the next character
/// an ordinary one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// The column that is compared.
    pub column: Column,
    /// Sorted, so that a list of thousands of symbols is quick to search.
    values: Vec<String>,
    is_negated: bool,
}

/// A text that is no [`Condition`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("write COLUMN=VALUE or COLUMN!=VALUE, with commas between several values")]
pub struct MalformedCondition;

impl Condition {
    /// Whether a record with this text in the column is read. A missing value is the empty text.
    pub fn is_met_by(&self, text: &[u8]) -> bool {
        self.values.binary_search_by(|value| value.as_bytes().cmp(text)).is_ok() != self.is_negated
    }

    /// Tells conditions apart. The cluster stores it, so it must not change between releases.
    pub fn digest(&self) -> u64 {
        let column = match &self.column {
            Column::Named(name) => name.clone(),
            Column::Number(number) => number.to_string(),
        };
        let texts = [&column].into_iter().chain(&self.values);
        texts.fold(self.is_negated.into(), |seed, text| xxh3_64_with_seed(text.as_bytes(), seed))
    }
}

impl FromStr for Condition {
    type Err = MalformedCondition;

    fn from_str(text: &str) -> Result<Self, MalformedCondition> {
        let (front, list) = text.split_once('=').ok_or(MalformedCondition)?;
        let name = front.strip_suffix('!').unwrap_or(front).trim();
        // Names are compared without punctuation, so `size>=100` would mean `size=100`. MetaTrader
        // has names such as `<BID>`.
        let has_operator = name.ends_with(['<', '!', '~', '^', '*'])
            || name.ends_with('>') && !name.starts_with('<')
            || name.ends_with(">>")
            || list.starts_with(['=', '<', '>', '!', '~']);
        if name.is_empty() || has_operator {
            return Err(MalformedCondition);
        }
        let mut values = Vec::new();
        let mut value = String::new();
        let mut characters = list.chars();
        loop {
            match characters.next() {
                Some('\\') => value.push(characters.next().ok_or(MalformedCondition)?),
                // Readers trim the fields of a file, too.
                end @ (Some(',') | None) => {
                    values.push(core::mem::take(&mut value).trim_ascii().to_owned());
                    if end.is_none() {
                        break;
                    }
                }
                Some(other) => value.push(other),
            }
        }
        values.sort_unstable();
        Ok(Self { column: name.into(), values, is_negated: front.ends_with('!') })
    }
}

/// What the records have that do not meet it: "`EX` is not `N` or `P`".
pub(crate) struct Unmet<'a>(pub(crate) &'a Condition);

impl fmt::Display for Unmet<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN_MAX: usize = 8;
        let Condition { column, values, is_negated } = self.0;
        write!(f, "{column} is {}", if *is_negated { "" } else { "not " })?;
        match values.len() {
            ..=SHOWN_MAX => write!(f, "`{}`", values.join("` or `")),
            count => write!(f, "one of {count} values"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn other_operators_are_refused() {
        for text in ["a", "=1", "!=1", "a>=1", "a <= 1", "a==1", "a=!1", "a=~1", "a=1\\", "<A>>=1"]
        {
            assert_eq!(text.parse::<Condition>(), Err(MalformedCondition), "{text}");
        }
        assert!("<FLAGS> != 6, 2".parse::<Condition>().is_ok_and(|it| !it.is_met_by(b"2")));
    }

    proptest! {
        #[test]
        fn any_values_can_be_listed(
            values in prop::collection::vec("[a,=!é\\\\]{0,3}", 1..6),
            other in "[a,=!é\\\\]{0,3}",
        ) {
            let escaped = |value: &String| String::from_iter(value.chars().flat_map(|c| ['\\', c]));
            let list = Vec::from_iter(values.iter().map(escaped)).join(",");
            let wanted: Condition = format!("x={list}").parse().unwrap();
            let unwanted: Condition = format!("x!={list}").parse().unwrap();
            for text in values.iter().chain([&other]) {
                prop_assert_eq!(wanted.is_met_by(text.as_bytes()), values.contains(text));
                prop_assert_eq!(unwanted.is_met_by(text.as_bytes()), !values.contains(text));
            }
        }
    }
}
