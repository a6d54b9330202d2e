//! The fields of a table with rows.

use crate::limits::{FIELD_DECIMALS_MAX, FIELDS_MAX, TABLE_NAME_BYTES_MAX};
use crate::tables::is_name;
use core::fmt;
use core::ops::Deref;
use core::str::FromStr;
use serde::{Deserialize, Serialize};

/// The columns that every row has before its fields.
const KEY_COLUMNS: [&str; 2] = ["symbol", "time"];

/// Why some text or list defines no fields.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FieldError {
    /// The text is no name.
    #[error(
        "{0:?} is no name for a field, which has up to {TABLE_NAME_BYTES_MAX} of a-z, 0-9 and _, \
         and does not begin with a digit"
    )]
    Name(String),
    /// The name is that of a column which every row has.
    #[error("every row has the column {0} already; leave it out of the fields")]
    Reserved(String),
    /// The text is no type.
    #[error(
        "{0:?} is no type of a field; write its decimals from 0 to {FIELD_DECIMALS_MAX}, or float"
    )]
    Type(String),
    /// Two fields have this name.
    #[error("there is a field {0} already, and fields never change")]
    Defined(String),
    /// There are too many.
    #[error("a table has at most {FIELDS_MAX} fields")]
    TooMany,
}

/// The values that a field holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Option<u8>", into = "Option<u8>")]
pub enum FieldType {
    /// Exact numbers with so many decimals, in 64 bits with a sign.
    Decimal(u8),
    /// Floats of 64 bits.
    Float,
}

impl FieldType {
    /// The type of a field that names none, and of the prices of ticks.
    pub const USUAL: Self = Self::Decimal(9);
}

impl TryFrom<Option<u8>> for FieldType {
    type Error = FieldError;

    fn try_from(decimals: Option<u8>) -> Result<Self, FieldError> {
        match decimals {
            None => Ok(Self::Float),
            Some(decimals @ ..=FIELD_DECIMALS_MAX) => Ok(Self::Decimal(decimals)),
            Some(decimals) => Err(FieldError::Type(decimals.to_string())),
        }
    }
}

impl From<FieldType> for Option<u8> {
    fn from(of: FieldType) -> Self {
        match of {
            FieldType::Decimal(decimals) => Some(decimals),
            FieldType::Float => None,
        }
    }
}

/// The name of a field and its type. As text, it is `NAME`, `NAME:DECIMALS` or `NAME:float`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Field {
    /// Its name, which is that of its column in every output.
    pub name: String,
    /// Its type.
    #[serde(rename = "decimals")]
    pub holds: FieldType,
}

impl Field {
    fn check(&self) -> Result<(), FieldError> {
        FieldType::try_from(Option::from(self.holds))?;
        match &self.name {
            name if !is_name(name) => Err(FieldError::Name(name.clone())),
            name if KEY_COLUMNS.contains(&name.as_str()) => Err(FieldError::Reserved(name.clone())),
            _ => Ok(()),
        }
    }
}

impl FromStr for Field {
    type Err = FieldError;

    fn from_str(text: &str) -> Result<Self, FieldError> {
        let (name, holds) = match text.trim().split_once(':') {
            None => (text.trim(), FieldType::USUAL),
            Some((name, "float")) => (name, FieldType::Float),
            Some((name, decimals)) => {
                let decimals = decimals.parse().map_err(|_| FieldError::Type(decimals.into()))?;
                (name, FieldType::Decimal(decimals))
            }
        };
        let field = Self { name: name.into(), holds };
        field.check().map(|()| field)
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.holds {
            FieldType::USUAL => f.write_str(&self.name),
            FieldType::Decimal(decimals) => write!(f, "{}:{decimals}", self.name),
            FieldType::Float => write!(f, "{}:float", self.name),
        }
    }
}

/// The fields of a table, in order; none for a table of plain ticks. As text, they have commas
/// between them.
///
/// Invariant: each is valid, no two have the same name, and there are at most [`FIELDS_MAX`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Vec<Field>")]
pub struct Fields(Vec<Field>);

impl Fields {
    /// Adds a field behind the others.
    ///
    /// # Errors
    /// It is invalid, its name is taken, or there are too many.
    pub fn push(&mut self, field: Field) -> Result<(), FieldError> {
        field.check()?;
        if self.index_of(&field.name).is_some() {
            return Err(FieldError::Defined(field.name));
        }
        if self.len() == FIELDS_MAX {
            return Err(FieldError::TooMany);
        }
        self.0.push(field);
        Ok(())
    }

    /// The index of the field with a name.
    pub fn index_of(&self, name: &str) -> Option<usize> {
        self.iter().position(|field| field.name == name)
    }

    /// Keeps only the first fields, as the table had them earlier.
    pub fn truncate(&mut self, count: usize) {
        self.0.truncate(count);
    }
}

impl Deref for Fields {
    type Target = [Field];

    fn deref(&self) -> &[Field] {
        &self.0
    }
}

impl TryFrom<Vec<Field>> for Fields {
    type Error = FieldError;

    fn try_from(list: Vec<Field>) -> Result<Self, FieldError> {
        let mut all = Self::default();
        list.into_iter().try_for_each(|field| all.push(field))?;
        Ok(all)
    }
}

impl FromStr for Fields {
    type Err = FieldError;

    fn from_str(text: &str) -> Result<Self, FieldError> {
        text.split(',').map(str::parse).collect::<Result<Vec<Field>, _>>()?.try_into()
    }
}

impl fmt::Display for Fields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.iter().map(Field::to_string)).join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_shown_as_they_are_written() {
        let text = "open,volume:0,tiny:18,delta:float";
        assert_eq!(text.parse::<Fields>().unwrap().to_string(), text);
        assert_eq!("a:9, b".parse::<Fields>().unwrap().to_string(), "a,b");
    }

    #[test]
    fn wrong_field_is_refused_by_name() {
        let many = Vec::from_iter((0..=FIELDS_MAX).map(|number| format!("f{number}"))).join(",");
        for (text, error) in [
            ("", FieldError::Name(String::new())),
            ("a,Open", FieldError::Name("Open".into())),
            ("a,time", FieldError::Reserved("time".into())),
            ("a:19", FieldError::Type("19".into())),
            ("a:text", FieldError::Type("text".into())),
            ("a,b,a:0", FieldError::Defined("a".into())),
            (&many, FieldError::TooMany),
        ] {
            assert_eq!(text.parse::<Fields>(), Err(error));
        }
    }
}
