//! Prices and sizes in units of 1e-9: their decimal mark, their scale, and their rounding.

use super::{Bad, Record};
use crate::decimal::{self, DecimalFault};
use crate::error::Fault;
use crate::{Flag, Notes, Options};

/// Databento's undefined price and size as whole numbers.
pub(super) const UNDEFINED: &[u8] = b"9223372036854775807";
pub(super) const UNDEFINED_SIZE: &[u8] = b"4294967295";
/// Databento's whole numbers are prices in units of 1e-9.
const DATABENTO_DECIMALS: i8 = 9;
/// An integer price with at least this many digits is taken for fixed-point: no real price on
/// Databento's markets is that large.
const DATABENTO_DIGITS: usize = 8;
/// Rounding is noticeable if it moves a number by more than one part in so many: a basis point.
const NOTICEABLE_PART: u128 = 10_000;
/// Further decimals with which a rounded number is read again, to see how far it has moved.
const FINER_DECIMALS: i8 = 18;

/// How prices are scaled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scale {
    /// Without scaling.
    Plain,
    /// As the user said; see [`Options::price_exponent`].
    Asked(i8),
    /// Not known yet: Databento writes either decimals or fixed-point integers. The first nonzero
    /// or decimal price decides for the file.
    Undecided,
    /// Provisionally unscaled, until a price with a decimal point confirms it. A program that
    /// re-saves Databento's decimals may drop trailing zeros, so that 3703.00 becomes 3703.
    Unproven,
    /// With Databento's implied decimals. No price may have a point.
    Databento,
}

impl Scale {
    /// The scale before the first price is read.
    pub(super) fn of(options: &Options, is_databento: bool) -> Self {
        match options.price_exponent {
            Some(exponent) => Self::Asked(exponent),
            None if is_databento => Self::Undecided,
            None => Self::Plain,
        }
    }
}

/// Reads the prices and sizes of a file.
pub(super) struct Numbers {
    pub(super) scale: Scale,
    size_exponent: i8,
    /// `None` if numbers with more than nine decimals are malformed.
    rounding: Option<Rounding>,
    /// Whether the decimal mark may be a comma.
    may_have_commas: bool,
    /// The first decimal mark decides for the file, because 1.234 and 1,234 may be the same number.
    mark: Option<u8>,
    /// Whether times are written as dates. Databento then usually writes prices as decimals.
    pub(super) has_dates: bool,
}

/// The notes that count the numbers which rounding has moved noticeably.
struct Rounding {
    price_note: String,
    size_note: String,
}

impl Rounding {
    fn new() -> Self {
        let note = |what: &str| {
            format!(
                "{what} that rounding has moved by over 0.01 %; {} keeps six more decimals by \
                 multiplying each {what}, and {} corrects stored rows",
                Flag::With(&format!("{what}-scale"), "1e6"),
                Flag::With("overlap", "replace")
            )
        };
        Self { price_note: note("price"), size_note: note("size") }
    }
}

impl Numbers {
    pub(super) fn new(scale: Scale, options: &Options, may_have_commas: bool) -> Self {
        let Options { size_exponent, round, .. } = *options;
        let rounding = round.then(Rounding::new);
        Self { scale, size_exponent, rounding, may_have_commas, mark: None, has_dates: false }
    }

    /// Whether prices or sizes may differ from the numbers in the file.
    pub(super) fn is_scaled(&self) -> bool {
        self.scale != Scale::Plain || self.size_exponent != 0
    }

    #[inline(always)]
    pub(super) fn price(
        &mut self,
        record: &impl Record,
        column: usize,
        notes: &mut Notes,
    ) -> Result<i64, Bad> {
        if self.scale == Scale::Plain && !self.may_have_commas {
            let quick = record.units(column);
            if let Some(price) = quick.or_else(|| decimal::parse_i64(record.text(column)).ok()) {
                return Ok(price);
            }
        }
        let parsed = self.parse_price(record.text(column), record.has_point(column), notes);
        parsed.map_err(|fault| Bad::Value(fault, column))
    }

    #[inline(always)]
    pub(super) fn size(
        &mut self,
        record: &impl Record,
        column: usize,
        notes: &mut Notes,
    ) -> Result<u64, Bad> {
        if self.size_exponent == 0 && !self.may_have_commas {
            let quick = record.units(column).and_then(|size| size.try_into().ok());
            if let Some(size) = quick.or_else(|| decimal::parse_u64(record.text(column)).ok()) {
                return Ok(size);
            }
        }
        self.parse_size(record.text(column), notes).map_err(|fault| Bad::Value(fault, column))
    }

    #[inline(never)]
    fn parse_price(
        &mut self,
        text: &[u8],
        has_point: bool,
        notes: &mut Notes,
    ) -> Result<i64, Fault> {
        if text.is_empty() {
            return Err(Fault::PriceEmpty);
        }
        let comma = self.mark(text)?;
        let note = self.rounding.as_ref().map(|it| it.price_note.as_str());
        if let Scale::Asked(exponent) = self.scale {
            let price = parse(text, comma, exponent, note, notes).map_err(price_fault)?;
            return i64::try_from(price).map_err(|_| Fault::PriceOverflow);
        }
        let price = parse(text, comma, 0, note, notes).map_err(price_fault)?;
        let power = 10i128.pow(self.price_exponent(text, has_point)?.min(0).unsigned_abs().into());
        if price % power != 0 {
            return Err(Fault::PriceTooFine);
        }
        i64::try_from(price / power).map_err(|_| Fault::PriceOverflow)
    }

    /// The power of ten by which a price is multiplied. The price may decide the file's scale.
    pub(super) fn price_exponent(&mut self, text: &[u8], has_point: bool) -> Result<i8, Fault> {
        let digits = || text.iter().filter(|byte| byte.is_ascii_digit());
        let is_whole = !text.iter().any(|byte| matches!(byte, b'.' | b','));
        let is_long = digits().count() >= DATABENTO_DIGITS;
        self.scale = match self.scale {
            Scale::Undecided | Scale::Unproven if has_point || !is_whole => Scale::Plain,
            Scale::Undecided if digits().all(|digit| *digit == b'0') => Scale::Undecided,
            Scale::Undecided if is_long || !self.has_dates => Scale::Databento,
            Scale::Undecided | Scale::Unproven if is_long => return Err(Fault::PriceScaleUnclear),
            Scale::Undecided => Scale::Unproven,
            Scale::Databento if !is_whole => return Err(Fault::PriceScale),
            scale => scale,
        };
        Ok(match self.scale {
            Scale::Asked(exponent) => exponent,
            Scale::Databento => -DATABENTO_DECIMALS,
            _ => 0,
        })
    }

    #[inline(never)]
    fn parse_size(&mut self, text: &[u8], notes: &mut Notes) -> Result<u64, Fault> {
        if text.is_empty() {
            return Err(Fault::SizeEmpty);
        }
        let comma = self.mark(text)?;
        let note = self.rounding.as_ref().map(|it| it.size_note.as_str());
        let size = parse(text, comma, self.size_exponent, note, notes).map_err(size_fault)?;
        if size < 0 {
            return Err(Fault::SizeNegative);
        }
        u64::try_from(size).map_err(|_| Fault::SizeOverflow)
    }

    /// Whether the decimal mark is a comma.
    pub(super) fn mark(&mut self, text: &[u8]) -> Result<bool, Fault> {
        let found = text.iter().copied().find(|byte| matches!(byte, b'.' | b','));
        let Some(found) = found.filter(|_| self.may_have_commas) else { return Ok(false) };
        match *self.mark.get_or_insert(found) {
            mark if mark == found => Ok(mark == b','),
            _ => Err(Fault::DecimalMark),
        }
    }
}

/// Reads a number times a power of ten. With a `rounding_note`, it rounds, and counts that note if
/// the number moves noticeably.
pub(super) fn parse(
    text: &[u8],
    comma: bool,
    exponent: i8,
    rounding_note: Option<&str>,
    notes: &mut Notes,
) -> Result<i128, DecimalFault> {
    let units = decimal::parse_scaled(text, comma, rounding_note.is_some(), exponent)?;
    if let Some(note) = rounding_note.filter(|_| units.unsigned_abs() < NOTICEABLE_PART) {
        let exact = decimal::parse_scaled(text, comma, true, exponent + FINER_DECIMALS)?;
        let error = exact.abs_diff(units * 10i128.pow(FINER_DECIMALS as u32));
        if error * NOTICEABLE_PART > exact.unsigned_abs() {
            notes.add(note, 1);
        }
    }
    Ok(units)
}

fn price_fault(fault: DecimalFault) -> Fault {
    match fault {
        DecimalFault::TooFine => Fault::PriceTooFine,
        DecimalFault::Overflow => Fault::PriceOverflow,
        DecimalFault::NotANumber | DecimalFault::Negative => Fault::PriceNotANumber,
    }
}

fn size_fault(fault: DecimalFault) -> Fault {
    match fault {
        DecimalFault::NotANumber => Fault::SizeNotANumber,
        DecimalFault::TooFine => Fault::SizeTooFine,
        DecimalFault::Overflow => Fault::SizeOverflow,
        DecimalFault::Negative => Fault::SizeNegative,
    }
}
