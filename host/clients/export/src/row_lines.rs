//! Rows with fields as lines of CSV or JSON.

use crate::Text;
use crate::digits::{Clock, LINE_BYTES, Line};
use std::io::Write as _;
use zepto_core::fields::{FieldType, Fields};
use zepto_feed::csv::exported;
use zepto_rows::{RowBlock, Value};

impl Text {
    /// What comes before the first row.
    pub fn row_header(self, fields: &Fields) -> String {
        let names = fields.iter().map(|field| format!(",{}", field.name));
        match self {
            Self::Csv => format!("symbol,time{}\n", String::from_iter(names)),
            Self::Json => String::new(),
        }
    }

    /// Appends a line for each row. JSON has no number for NaN and infinities, so they are strings.
    pub fn rows(self, fields: &Fields, block: &RowBlock, out: &mut Vec<u8>) {
        let is_json = self == Self::Json;
        let mut clock = Clock::default();
        let mut room = [0; LINE_BYTES];
        let mut rows = 0..0;
        for series in &block.series {
            let start = match self {
                Self::Csv => format!("{},", exported::field(&series.name)),
                Self::Json => {
                    format!("{{\"symbol\":{},\"time\":\"", serde_json::json!(series.name))
                }
            };
            rows = rows.end..rows.end + series.rows as usize;
            for row in rows.clone() {
                let mut line = Line { room: &mut room, len: 0 };
                line.time(block.times_ns[row], &mut clock);
                out.extend_from_slice(start.as_bytes());
                out.extend_from_slice(&line.room[..line.len]);
                out.extend(is_json.then_some(b'"'));
                for (field, words) in fields.iter().zip(&block.fields) {
                    out.push(b',');
                    if is_json {
                        out.extend(b"\"".iter().chain(field.name.as_bytes()).chain(b"\":"));
                    }
                    write_value(words.value(row, field.holds), is_json, &mut room, out);
                }
                out.extend_from_slice(if is_json { b"}\n" } else { b"\n" });
            }
        }
    }
}

#[inline]
fn write_value(value: Value, is_json: bool, room: &mut [u8; LINE_BYTES], out: &mut Vec<u8>) {
    let mut line = Line { room, len: 0 };
    match value {
        Value::Empty => line.text(if is_json { b"null" } else { b"" }),
        Value::Decimal { units, decimals }
            if decimals == 0 || FieldType::Decimal(decimals) == FieldType::USUAL =>
        {
            line.word(b'-'.into(), usize::from(units < 0));
            let size = units.unsigned_abs();
            if decimals == 0 { line.integer(size) } else { line.decimal(size) }
        }
        _ => {
            let is_text = is_json && matches!(value, Value::Float(float) if !float.is_finite());
            let quote = if is_text { "\"" } else { "" };
            write!(out, "{quote}{value}{quote}").expect("memory takes any text");
        }
    }
    out.extend_from_slice(&line.room[..line.len]);
}
