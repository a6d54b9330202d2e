//! The definitions of tables. Ticks, messages and files have only their numbers.

use crate::fields::Fields;
use crate::limits::{TABLE_NAME_BYTES_MAX, TABLES_MAX};
use core::fmt;
use core::str::FromStr;
use serde::de::{self, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The views that SQL has of every table of ticks. A table with fields gets a view of its own name.
const VIEWS: [&str; 5] = ["ticks", "trades", "bids", "asks", "quotes"];
/// The beginning of the names of SQL's inner views.
const INNER_VIEWS: &str = "zepto_";

/// Why a name or a number gives no table, or a definition is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TableError {
    /// The number is too high.
    #[error("a table is a number below {TABLES_MAX}, or a name")]
    Number,
    /// The text is no name.
    #[error(
        "the name of a table has up to {TABLE_NAME_BYTES_MAX} of a-z, 0-9 and _, and does not \
         begin with a digit"
    )]
    Name,
    /// No table has the name.
    #[error("there is no table {0}; `zepto-host table list` shows the names")]
    Unknown(TableName),
    /// This table has the name or the number of another definition.
    #[error("table {} is called {} already, and names never change", .0.number, .0.name)]
    Defined(Table),
    /// This table has other fields than a second definition.
    #[error("table {} has the fields {} already, and fields never change", .0.name, .0.fields)]
    OtherFields(Table),
    /// The table was defined without fields, or not at all.
    #[error(
        "table {0} has plain ticks and no fields; `zepto-host table create NAME --fields ...` \
         makes one for rows"
    )]
    NoFields(TableRef),
    /// A definition gives table 0 fields.
    #[error("table 0 gets the ticks of all who name no table, so it cannot have fields")]
    FieldsOfDefault,
    /// A table with fields would have the name of a view.
    #[error("SQL keeps the name {0} for a view; choose another one for a table with fields")]
    NameOfView(TableName),
}

/// Whether a text may be the name of a table or a field.
pub(crate) fn is_name(text: &str) -> bool {
    text.len() <= TABLE_NAME_BYTES_MAX
        && text.starts_with(|it: char| !it.is_ascii_digit())
        && text.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'_'))
}

/// The name of a table. It needs no quotes in a shell or an address, and is no number.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct TableName(String);

impl TryFrom<String> for TableName {
    type Error = TableError;

    fn try_from(text: String) -> Result<Self, TableError> {
        if is_name(&text) { Ok(Self(text)) } else { Err(TableError::Name) }
    }
}

impl FromStr for TableName {
    type Err = TableError;

    fn from_str(text: &str) -> Result<Self, TableError> {
        text.to_owned().try_into()
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A table as a user gives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TableRef {
    /// By its number.
    Number(u16),
    /// By its name.
    Name(TableName),
}

impl TableRef {
    /// The table with a number.
    ///
    /// # Errors
    /// There is no such table.
    pub fn numbered(number: impl TryInto<u16>) -> Result<Self, TableError> {
        let number = number.try_into().ok().filter(|number| *number < TABLES_MAX);
        number.map(Self::Number).ok_or(TableError::Number)
    }
}

impl Default for TableRef {
    fn default() -> Self {
        Self::Number(0)
    }
}

impl FromStr for TableRef {
    type Err = TableError;

    fn from_str(text: &str) -> Result<Self, TableError> {
        match text.parse::<i128>() {
            Ok(number) => Self::numbered(number),
            Err(_) => text.parse().map(Self::Name),
        }
    }
}

impl fmt::Display for TableRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Name(name) => name.fmt(f),
        }
    }
}

/// A number or a text, so only for formats that tell them apart.
impl Serialize for TableRef {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Number(number) => number.serialize(to),
            Self::Name(name) => name.serialize(to),
        }
    }
}

impl<'de> Deserialize<'de> for TableRef {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(NumberOrName)
    }
}

struct NumberOrName;

impl Visitor<'_> for NumberOrName {
    type Value = TableRef;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the number or the name of a table")
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<TableRef, E> {
        TableRef::numbered(number).map_err(E::custom)
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<TableRef, E> {
        TableRef::numbered(number).map_err(E::custom)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<TableRef, E> {
        text.parse().map_err(E::custom)
    }
}

/// The definition of a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Table {
    /// The number that its ticks have.
    pub number: u16,
    /// Its name.
    pub name: TableName,
    /// The fields of its rows. A table has some from its definition on, or never.
    #[serde(default)]
    pub fields: Fields,
}

impl Table {
    /// Whether it has rows instead of plain ticks.
    pub fn has_fields(&self) -> bool {
        !self.fields.is_empty()
    }

    fn check(&self) -> Result<(), TableError> {
        TableRef::numbered(self.number)?;
        if self.has_fields() && self.number == 0 {
            return Err(TableError::FieldsOfDefault);
        }
        let name = self.name.0.as_str();
        if self.has_fields() && (VIEWS.contains(&name) || name.starts_with(INNER_VIEWS)) {
            return Err(TableError::NameOfView(self.name.clone()));
        }
        Ok(())
    }

    /// Takes the further fields of another definition of this table. Returns whether it has any.
    fn extend(&mut self, new: &Self) -> Result<bool, TableError> {
        if (self.number, &self.name) != (new.number, &new.name) {
            return Err(TableError::Defined(self.clone()));
        }
        if !self.has_fields() && new.has_fields() {
            return Err(TableError::NoFields(TableRef::Name(self.name.clone())));
        }
        let agree = self.fields.iter().zip(new.fields.iter()).all(|(old, new)| old == new);
        if !agree || self.has_fields() != new.has_fields() {
            return Err(TableError::OtherFields(self.clone()));
        }
        let has_more = new.fields.len() > self.fields.len();
        if has_more {
            self.fields = new.fields.clone();
        }
        Ok(has_more)
    }
}

/// The tables that have names, in order of number. No two have the same name or number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Vec<Table>")]
pub struct Tables(Vec<Table>);

impl Tables {
    /// Whether no table has a name.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All of them.
    pub fn iter(&self) -> impl Iterator<Item = &Table> {
        self.0.iter()
    }

    /// The table with a number, if it has a name.
    pub fn numbered(&self, number: u16) -> Option<&Table> {
        self.iter().find(|table| table.number == number)
    }

    /// The table with a name.
    pub fn named(&self, name: &TableName) -> Option<&Table> {
        self.iter().find(|table| table.name == *name)
    }

    /// The number of a table.
    ///
    /// # Errors
    /// No table has the name.
    pub fn number_of(&self, table: &TableRef) -> Result<u16, TableError> {
        match table {
            TableRef::Number(number) => Ok(*number),
            TableRef::Name(name) => self
                .named(name)
                .map(|it| it.number)
                .ok_or_else(|| TableError::Unknown(name.clone())),
        }
    }

    /// Adds a definition, or the fields that it has behind the known ones. Returns false if it has
    /// nothing new.
    ///
    /// # Errors
    /// It is invalid, or contradicts the definition with its name or its number.
    pub fn define(&mut self, new: &Table) -> Result<bool, TableError> {
        new.check()?;
        match self.named(&new.name).or(self.numbered(new.number)).map(|old| old.number) {
            Some(number) => {
                let place = self.0.partition_point(|it| it.number < number);
                self.0[place].extend(new)
            }
            None => {
                self.0.insert(self.0.partition_point(|it| it.number < new.number), new.clone());
                Ok(true)
            }
        }
    }

    /// Keeps the tables with some numbers.
    pub fn retain(&mut self, keeps: impl Fn(u16) -> bool) {
        self.0.retain(|table| keeps(table.number));
    }
}

impl TryFrom<Vec<Table>> for Tables {
    type Error = TableError;

    fn try_from(list: Vec<Table>) -> Result<Self, TableError> {
        let mut all = Self::default();
        list.iter().try_for_each(|table| all.define(table).map(drop))?;
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(number: u16, name: &str) -> Table {
        Table { number, name: name.parse().unwrap(), fields: Fields::default() }
    }

    #[test]
    fn text_is_a_number_or_a_name_and_never_both() {
        let longest = "x".repeat(TABLE_NAME_BYTES_MAX);
        for name in ["a", "_1", "bars_1m", &longest] {
            assert_eq!(name.parse(), Ok(TableRef::Name(TableName(name.into()))));
        }
        for (text, number) in [("0", 0), ("007", 7), ("+7", 7), ("255", 255)] {
            assert_eq!(text.parse(), Ok(TableRef::Number(number)));
            assert_eq!(text.parse::<TableName>(), Err(TableError::Name));
        }
        for text in ["256", "-1", "65536"] {
            assert_eq!(text.parse::<TableRef>(), Err(TableError::Number));
        }
        for text in ["", "1m", "Bars", "a b", "a-b", "ä", "a\n", &format!("{longest}x")] {
            assert_eq!(text.parse::<TableRef>(), Err(TableError::Name), "{text:?}");
        }
    }

    #[test]
    fn fields_are_added_and_never_changed() {
        let with = |fields: &str| Table { fields: fields.parse().unwrap(), ..table(9, "bars") };
        let mut all = Tables::default();
        let defined = ["a,b", "a,b", "a", "a,b,c:0"].map(|fields| all.define(&with(fields)));
        assert_eq!(defined, [Ok(true), Ok(false), Ok(false), Ok(true)]);
        for second in [with("a,b,c"), with("b,a"), table(9, "bars")] {
            assert_eq!(all.define(&second), Err(TableError::OtherFields(with("a,b,c:0"))));
        }
        assert_eq!(all.define(&table(8, "plain")), Ok(true));
        for (number, name) in [(8, "plain"), (0, "first"), (7, "trades")] {
            let second = Table { fields: with("a").fields, ..table(number, name) };
            assert!(all.define(&second).is_err(), "{name}");
        }
    }

    #[test]
    fn name_and_number_are_defined_once() {
        let first = table(9, "live");
        let mut all = Tables::default();
        assert_eq!([all.define(&first), all.define(&first)], [Ok(true), Ok(false)]);
        for second in [table(9, "other"), table(8, "live")] {
            assert_eq!(all.define(&second), Err(TableError::Defined(first.clone())));
            assert!(Tables::try_from(vec![first.clone(), second]).is_err());
        }
        assert_eq!(all.define(&table(TABLES_MAX, "other")), Err(TableError::Number));
        assert_eq!(all.define(&table(0, "other")), Ok(true));
        assert!(all.iter().map(|it| it.number).eq([0, 9]));
    }
}
