//! One row of a transform, and the values of its fields.

use crate::read::{Fields, List, Malformed};
use core::mem::offset_of;
use zepto_abi::plugin::{self as abi, VALUE_DECIMAL, VALUE_EMPTY, VALUE_FLOAT};

/// The value of a field. The host refuses one that its field cannot hold exactly.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[non_exhaustive]
pub enum Value {
    /// None.
    #[default]
    Empty,
    /// An exact number: 1.25 has 125 units and 2 decimals.
    Decimal {
        /// The number without its point.
        units: i64,
        /// How many of its digits are behind the point.
        decimals: u8,
    },
    /// A float.
    Float(f64),
}

impl Value {
    /// The price of a tick, which is in units of 1e-9.
    pub fn of_price(price: Option<i64>) -> Self {
        price.map_or(Self::Empty, |units| Self::Decimal { units, decimals: 9 })
    }

    /// The number as a float; `None` if there is none.
    pub fn float(self) -> Option<f64> {
        match self {
            Self::Empty => None,
            Self::Float(float) => Some(float),
            Self::Decimal { units, decimals } => {
                Some(units as f64 / (0..decimals).fold(1.0, |power, _| power * 10.0))
            }
        }
    }

    fn read(fields: Fields<'_>) -> Result<Self, Malformed> {
        let bits = fields.u64(offset_of!(abi::FieldValue, units));
        let decimals = fields.u8(offset_of!(abi::FieldValue, decimals));
        match fields.u8(offset_of!(abi::FieldValue, holds)) {
            VALUE_EMPTY => Ok(Self::Empty),
            VALUE_DECIMAL => Ok(Self::Decimal { units: bits.cast_signed(), decimals }),
            VALUE_FLOAT => Ok(Self::Float(f64::from_bits(bits))),
            unknown => Err(Malformed::Kind(unknown.into())),
        }
    }

    #[inline]
    pub(crate) fn bytes(self) -> [u8; size_of::<abi::FieldValue>()] {
        let (bits, holds, decimals) = match self {
            Self::Empty => (0, VALUE_EMPTY, 0),
            Self::Decimal { units, decimals } => (units.cast_unsigned(), VALUE_DECIMAL, decimals),
            Self::Float(float) => (float.to_bits(), VALUE_FLOAT, 0),
        };
        let mut bytes = [0; _];
        bytes[..size_of::<u64>()].copy_from_slice(&bits.to_le_bytes());
        bytes[offset_of!(abi::FieldValue, holds)] = holds;
        bytes[offset_of!(abi::FieldValue, decimals)] = decimals;
        bytes
    }
}

impl From<i64> for Value {
    fn from(units: i64) -> Self {
        Self::Decimal { units, decimals: 0 }
    }
}

impl From<f64> for Value {
    fn from(float: f64) -> Self {
        Self::Float(float)
    }
}

/// A row in a batch.
#[derive(Clone, Copy, Debug)]
pub struct Row<'a> {
    /// The name of its symbol, in UTF-8.
    pub symbol: &'a [u8],
    /// In the input: 0, 1, 2 and so on, as the symbols first appear.
    pub symbol_index: u32,
    /// Its time, ns since 1970.
    pub time_ns: u64,
    values: List<'a>,
}

impl<'a> Row<'a> {
    /// Reads an element of a list.
    pub(crate) fn read(fields: Fields<'a>) -> Result<Self, Malformed> {
        Ok(Self {
            symbol: fields.bytes(offset_of!(abi::Row, symbol))?,
            symbol_index: fields.u32(offset_of!(abi::Row, symbol_index)),
            time_ns: fields.u64(offset_of!(abi::Row, time_ns)),
            values: fields.list(offset_of!(abi::Row, values), u32::MAX)?,
        })
    }

    /// The value of the field with an index.
    pub fn value(&self, field: usize) -> Value {
        self.values.iter().nth(field).and_then(|it| Value::read(it).ok()).unwrap_or_default()
    }

    /// The values of its first fields. The others are empty.
    pub fn values(&self) -> impl ExactSizeIterator<Item = Result<Value, Malformed>> + use<'a> {
        self.values.iter().map(Value::read)
    }
}
