//! Reads the values of fields from records.

use zepto_core::fields::{Field, FieldType};
use zepto_rows::Value;

use super::layout::Layout;
use super::numbers::{self, Numbers, Scale, UNDEFINED};
use super::{Bad, Record};
use crate::decimal::{self, DecimalFault};
use crate::error::{Fault, clip};
use crate::options::{Options, Target, Vendor};
use crate::proposal::{Proposal, Seen};
use crate::{Flag, Notes};

/// What programs write for a missing value.
const MISSING: [&str; 6] = ["", "NA", "N/A", "null", "None", "\\N"];
/// The columns and fields that have prices.
pub(super) const PRICES: [&str; 5] = ["open", "high", "low", "close", "price"];

/// How a column writes its values.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Plain,
    /// In the [scale](Scale) of the file.
    ScaledPrice,
    /// The quantity of Databento's statistics.
    Quantity,
    /// The time to which such a statistic refers: nanoseconds since 1970, or ISO 8601.
    Time,
}

impl Form {
    fn of(layout: &Layout, column: usize, field: &Field) -> Self {
        let is_price = |name| PRICES.contains(&name) && layout.scale != Scale::Plain;
        match (layout.header.plain(column), layout.vendor) {
            ("quantity", Some(Vendor::Databento)) => Self::Quantity,
            ("tsref", Some(Vendor::Databento)) => Self::Time,
            (name, _) if is_price(name) || is_price(&field.name) => Self::ScaledPrice,
            _ => Self::Plain,
        }
    }

    /// Whether this is Databento's number for a missing value.
    fn is_undefined(self, text: &[u8]) -> bool {
        match self {
            Self::Plain => false,
            Self::ScaledPrice => text == UNDEFINED,
            // Before version 3 of DBN, a quantity had 32 bits.
            Self::Quantity => matches!(text, UNDEFINED | b"2147483647"),
            Self::Time => text == b"18446744073709551615",
        }
    }
}

/// A column, and the field that takes its values.
struct Source {
    column: usize,
    /// The index of the field.
    index: usize,
    field: Field,
    form: Form,
    /// Set if values are rounded.
    rounding_note: Option<String>,
}

/// Reads the fields of a file's records.
pub(super) struct FieldValues {
    sources: Vec<Source>,
    /// By field: its word in the last record.
    words: Vec<Option<u64>>,
    /// For [`Target::Unknown`], by source: what its values were. No words are made then.
    seen: Option<Vec<Seen>>,
}

impl FieldValues {
    /// The reader of a layout that has fields.
    pub(super) fn new(layout: &Layout, options: &Options) -> Option<Self> {
        let by_field = &layout.fields.as_ref()?.by_field;
        let source = |(index, column): (usize, &Option<usize>)| {
            let column = (*column)?;
            let field = match &options.target {
                Target::Rows(fields) => fields[index].clone(),
                _ => Field { name: layout.header.shown(column), holds: FieldType::Float },
            };
            let note = || {
                let (name, flag) = (&field.name, Flag::On("round"));
                format!("value of {name} that {flag} has moved by over 0.01 %")
            };
            let form = Form::of(layout, column, &field);
            let rounding_note = options.round.then(note);
            Some(Source { column, index, field, form, rounding_note })
        };
        let sources = Vec::from_iter(by_field.iter().enumerate().filter_map(source));
        let is_unknown = options.target == Target::Unknown;
        Some(Self {
            words: vec![None; sources.last().map_or(0, |last| last.index + 1)],
            seen: is_unknown.then(|| vec![Seen::default(); sources.len()]),
            sources,
        })
    }

    /// The words of a record whose values all have types and fit, on the fast path.
    #[inline(always)]
    pub(super) fn typed(&mut self, record: &impl Record) -> Option<&[Option<u64>]> {
        for source in &self.sources {
            self.words[source.index] = source.typed(record)?;
        }
        self.seen.is_none().then_some(&self.words)
    }

    /// The words of a record. If it is only looked at, there are none.
    #[inline]
    pub(super) fn read(
        &mut self,
        record: &impl Record,
        numbers: &mut Numbers,
        notes: &mut Notes,
    ) -> Result<&[Option<u64>], Bad> {
        if let Some(seen) = &mut self.seen {
            for (source, seen) in self.sources.iter().zip(seen) {
                source.look_at(record, numbers, seen);
            }
            return Ok(&[]);
        }
        for source in &self.sources {
            let word =
                source.typed(record).map_or_else(|| source.parse(record, numbers, notes), Ok);
            self.words[source.index] = word.map_err(|fault| Bad::Value(fault, source.column))?;
        }
        Ok(&self.words)
    }

    /// A malformed value, after the name of its field if it has one.
    pub(super) fn named(&self, column: usize, text: &[u8]) -> String {
        match self.sources.iter().find(|source| source.column == column) {
            Some(source) => format!("{} = {}", source.field, clip(text)),
            None => clip(text),
        }
    }

    /// As [`Feed::proposal`](crate::Feed::proposal).
    pub(super) fn proposal(&self, layout: &Layout) -> Proposal {
        let names = self.sources.iter().map(|source| &*layout.header.fields()[source.column]);
        Proposal::of(names.zip(self.seen.iter().flatten()), layout.symbol.is_some())
    }
}

impl Source {
    #[inline(always)]
    fn typed(&self, record: &impl Record) -> Option<Option<u64>> {
        let value = record.value(self.column).filter(|_| self.form == Form::Plain)?;
        value.word(self.field.holds).ok()
    }

    /// The power of ten by which a text is multiplied.
    fn exponent(&self, record: &impl Record, numbers: &mut Numbers) -> Result<i8, Fault> {
        if self.form != Form::ScaledPrice {
            return Ok(0);
        }
        numbers.price_exponent(record.text(self.column), record.has_point(self.column))
    }

    /// The value of a text that stands for a number.
    #[inline]
    fn value_of_text(&self, record: &impl Record) -> Option<Value> {
        let text = record.text(self.column);
        if self.form != Form::Time {
            return value_of_word(text);
        }
        let written = || {
            let time: jiff::Timestamp = str::from_utf8(text).ok()?.parse().ok()?;
            time.as_nanosecond().try_into().ok()
        };
        record.timestamp(self.column).map(|(time_ns, _)| time_ns).or_else(written).map(Value::from)
    }

    fn is_missing(&self, text: &[u8]) -> bool {
        !text.last().is_some_and(u8::is_ascii_digit)
            && MISSING.iter().any(|word| text.eq_ignore_ascii_case(word.as_bytes()))
            || self.form.is_undefined(text)
    }

    #[inline]
    fn parse(
        &self,
        record: &impl Record,
        numbers: &mut Numbers,
        notes: &mut Notes,
    ) -> Result<Option<u64>, Fault> {
        let text = record.text(self.column);
        if self.is_missing(text) {
            return Ok(None);
        }
        let holds = self.field.holds;
        if let Some(value) = self.value_of_text(record) {
            return Ok(value.word(holds)?);
        }
        let comma = numbers.mark(text)?;
        let exponent = self.exponent(record, numbers)?;
        let FieldType::Decimal(decimals) = holds else {
            return Ok(Some((float_of(text, comma)? / 10f64.powi((-exponent).into())).to_bits()));
        };
        if let (false, 0, Ok(units)) = (comma, exponent, decimal::parse_i64(text))
            && let Ok(word) = (Value::Decimal { units, decimals: 9 }).word(holds)
        {
            return Ok(word);
        }
        let exponent = exponent + decimals.cast_signed() - 9;
        let note = self.rounding_note.as_deref();
        let units = numbers::parse(text, comma, exponent, note, notes).map_err(fault_of)?;
        Ok(Some(i64::try_from(units).map_err(|_| Fault::ValueTooLarge)?.cast_unsigned()))
    }

    fn look_at(&self, record: &impl Record, numbers: &mut Numbers, seen: &mut Seen) {
        let text = record.text(self.column);
        if self.is_missing(text) {
            return;
        }
        let comma = numbers.mark(text) == Ok(true);
        // A feed of the file says what is wrong with its scale.
        let exponent = self.exponent(record, numbers).unwrap_or(0);
        match self.value_of_text(record) {
            Some(Value::Float(float)) if float.is_nan() => {}
            Some(Value::Float(_)) => seen.add(None),
            Some(_) => seen.add(Some(0)),
            None if is_code(text) => seen.has_text = true,
            None => match decimal::parse_scaled(text, comma, false, exponent) {
                Err(DecimalFault::NotANumber) => seen.has_text = true,
                units => seen.add(units.ok()),
            },
        }
    }
}

/// Whether a text that could be read as a number is rather a code, such as a CUSIP: `037833100`
/// would lose its zero, and `38259E105` would become a float.
fn is_code(text: &[u8]) -> bool {
    let is_digits = |text: &[u8]| !text.is_empty() && text.iter().all(u8::is_ascii_digit);
    match text.iter().position(|byte| matches!(byte, b'e' | b'E')) {
        Some(at) => at >= 4 && is_digits(&text[..at]) && is_digits(&text[at + 1..]),
        None => text.len() > 1 && text[0] == b'0' && is_digits(text),
    }
}

/// The value of a word that stands for a number.
#[inline]
fn value_of_word(text: &[u8]) -> Option<Value> {
    if text.last().is_some_and(u8::is_ascii_digit) {
        return None;
    }
    let word = str::from_utf8(text).ok()?;
    let truth = ["false", "true"].iter().position(|it| word.eq_ignore_ascii_case(it));
    let endless = || word.parse().ok().filter(|float: &f64| !float.is_finite()).map(Value::Float);
    truth.map(|truth| Value::from(truth as i64)).or_else(endless)
}

fn float_of(text: &[u8], comma: bool) -> Result<f64, Fault> {
    let text = str::from_utf8(text).map_err(|_| Fault::ValueNotANumber)?;
    let float: Result<f64, _> = if comma { text.replace(',', ".").parse() } else { text.parse() };
    let float = float.map_err(|_| Fault::ValueNotANumber)?;
    if float.is_finite() { Ok(float) } else { Err(Fault::ValueTooLarge) }
}

fn fault_of(fault: DecimalFault) -> Fault {
    match fault {
        DecimalFault::TooFine => Fault::ValueTooFine,
        DecimalFault::Overflow => Fault::ValueTooLarge,
        DecimalFault::NotANumber | DecimalFault::Negative => Fault::ValueNotANumber,
    }
}
