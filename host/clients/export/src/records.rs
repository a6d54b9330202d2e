//! Answers other than ticks and rows, such as bars: their columns, their cells, and their text.

use crate::Text;
use crate::digits::{Clock, LINE_BYTES, Line};
use std::borrow::Cow;
use zepto_feed::csv::exported;
use zepto_feed::decimal::Units;

/// What the cells of a column hold, unless they are empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holds {
    /// [`Cell::Text`].
    Text,
    /// [`Cell::Time`].
    Time,
    /// [`Cell::Decimal`].
    Decimal,
    /// [`Cell::Count`].
    Count,
    /// [`Cell::Flag`].
    Flag,
}

/// A column of an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Its name, which needs no escaping in CSV or JSON.
    pub name: Cow<'static, str>,
    /// What it holds.
    pub holds: Holds,
}

/// A value of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cell {
    /// No value.
    Empty,
    /// A name, which stays text in a spreadsheet.
    Text(String),
    /// Nanoseconds since 1970.
    Time(u64),
    /// An exact number in units of 1e-9.
    Decimal(i128),
    /// A whole number.
    Count(u64),
    /// Yes or no.
    Flag(bool),
}

impl Cell {
    /// The cell of some text.
    pub fn text(text: impl Into<String>) -> Self {
        Self::Text(text.into())
    }

    /// The cell of a price.
    pub fn price(price: i64) -> Self {
        Self::Decimal(price.into())
    }

    /// The cell of a sum of sizes. It overflows only with 2^63 ticks of the largest size.
    pub fn size(size: u128) -> Self {
        Self::Decimal(size.try_into().unwrap_or(i128::MAX))
    }
}

impl From<Option<Self>> for Cell {
    fn from(cell: Option<Self>) -> Self {
        cell.unwrap_or(Self::Empty)
    }
}

impl Text {
    /// What comes before the first record.
    pub(crate) fn record_header(self, columns: &[Column]) -> String {
        match self {
            Self::Csv => Vec::from_iter(columns.iter().map(|it| &*it.name)).join(",") + "\n",
            Self::Json => String::new(),
        }
    }

    /// A line for each record. JSON has the same values as CSV, and null for an empty one.
    pub(crate) fn records(self, columns: &[Column], cells: &[Cell]) -> String {
        let is_json = self == Self::Json;
        let mut clock = Clock::default();
        let mut out = String::new();
        for record in cells.chunks(columns.len()) {
            for (at, (column, cell)) in columns.iter().zip(record).enumerate() {
                match (is_json, at) {
                    (true, 0) => out.extend(["{\"", &column.name, "\":"]),
                    (true, _) => out.extend([",\"", &column.name, "\":"]),
                    (false, 0) => {}
                    (false, _) => out.push(','),
                }
                write_cell(cell, is_json, &mut clock, &mut out);
            }
            out += if is_json { "}\n" } else { "\n" };
        }
        out
    }
}

fn write_cell(cell: &Cell, is_json: bool, clock: &mut Clock, out: &mut String) {
    match cell {
        Cell::Empty => *out += if is_json { "null" } else { "" },
        Cell::Text(text) if is_json => *out += &serde_json::json!(text).to_string(),
        Cell::Text(text) => *out += &exported::field(text),
        Cell::Time(time_ns) => {
            let mut line = Line { room: &mut [0; LINE_BYTES], len: 0 };
            line.time(*time_ns, clock);
            let quote = if is_json { "\"" } else { "" };
            out.extend([quote, &String::from_utf8_lossy(&line.room[..line.len]), quote]);
        }
        Cell::Decimal(units) => *out += &Units(*units).to_string(),
        Cell::Count(count) => *out += &count.to_string(),
        Cell::Flag(flag) => *out += &flag.to_string(),
    }
}
