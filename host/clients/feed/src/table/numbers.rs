//! Prices and sizes in units of 1e-9: their decimal mark, and the scale of whole prices.

use super::{Bad, Record};
use crate::decimal::{self, DecimalFault};
use crate::error::Fault;

/// Databento's undefined price and size as whole numbers.
pub(super) const UNDEFINED: &[u8] = b"9223372036854775807";
pub(super) const UNDEFINED_SIZE: &[u8] = b"4294967295";
/// Databento's whole numbers are prices in units of 1e-9.
const DATABENTO_DECIMALS: u32 = 9;
/// An integer price with at least this many digits is taken for fixed-point: no real price on
/// Databento's markets is that large.
const DATABENTO_DIGITS: usize = 8;

/// How prices without a decimal point are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scale {
    /// Without scaling.
    Plain,
    /// With implied decimals, as the user said. Prices with a point are read as they are.
    Asked(u32),
    /// Not known yet: Databento writes either decimals or fixed-point integers. The first nonzero
    /// or decimal price decides for the file.
    Undecided,
    /// Provisionally unscaled, until a price with a decimal point confirms it. A program that
    /// re-saves Databento's decimals may drop trailing zeros, so that 3703.00 becomes 3703.
    Unproven,
    /// With Databento's implied decimals. No price may have a point.
    Databento,
}

/// Reads the prices and sizes of a file.
pub(super) struct Numbers {
    pub(super) scale: Scale,
    round: bool,
    /// Whether the decimal mark may be a comma.
    may_have_commas: bool,
    /// The first decimal mark decides for the file, because 1.234 and 1,234 may be the same number.
    mark: Option<u8>,
    /// Whether times are written as dates. Databento then usually writes prices as decimals.
    pub(super) has_dates: bool,
}

impl Numbers {
    pub(super) fn new(scale: Scale, round: bool, may_have_commas: bool) -> Self {
        Self { scale, round, may_have_commas, mark: None, has_dates: false }
    }

    #[inline(always)]
    pub(super) fn price(&mut self, record: &impl Record, column: usize) -> Result<i64, Bad> {
        if self.scale == Scale::Plain && !self.may_have_commas {
            let quick = record.units(column);
            if let Some(price) = quick.or_else(|| decimal::parse_i64(record.text(column)).ok()) {
                return Ok(price);
            }
        }
        let parsed = self.parse_price(record.text(column), record.has_point(column));
        parsed.map_err(|fault| Bad::Value(fault, column))
    }

    #[inline(always)]
    pub(super) fn size(&mut self, record: &impl Record, column: usize) -> Result<u64, Bad> {
        if !self.may_have_commas {
            let quick = record.units(column).and_then(|size| size.try_into().ok());
            if let Some(size) = quick.or_else(|| decimal::parse_u64(record.text(column)).ok()) {
                return Ok(size);
            }
        }
        self.parse_size(record.text(column)).map_err(|fault| Bad::Value(fault, column))
    }

    #[inline(never)]
    fn parse_price(&mut self, text: &[u8], has_point: bool) -> Result<i64, Fault> {
        if text.is_empty() {
            return Err(Fault::PriceEmpty);
        }
        let comma = self.mark(text)?;
        let price = decimal::parse_any(text, comma, self.round).map_err(price_fault)?;
        let is_whole = !text.iter().any(|byte| matches!(byte, b'.' | b','));
        let is_long = text.iter().filter(|byte| byte.is_ascii_digit()).count() >= DATABENTO_DIGITS;
        self.scale = match self.scale {
            Scale::Undecided | Scale::Unproven if has_point || !is_whole => Scale::Plain,
            Scale::Undecided if price == 0 => Scale::Undecided,
            Scale::Undecided if is_long || !self.has_dates => Scale::Databento,
            Scale::Undecided | Scale::Unproven if is_long => return Err(Fault::PriceScaleUnclear),
            Scale::Undecided => Scale::Unproven,
            Scale::Databento if !is_whole => return Err(Fault::PriceScale),
            scale => scale,
        };
        let power = match self.scale {
            Scale::Asked(decimals) if is_whole => 10i128.pow(decimals),
            Scale::Databento => 10i128.pow(DATABENTO_DECIMALS),
            _ => 1,
        };
        if price % power != 0 {
            return Err(Fault::PriceTooFine);
        }
        i64::try_from(price / power).map_err(|_| Fault::PriceOverflow)
    }

    #[inline(never)]
    fn parse_size(&mut self, text: &[u8]) -> Result<u64, Fault> {
        if text.is_empty() {
            return Err(Fault::SizeEmpty);
        }
        let comma = self.mark(text)?;
        let size = decimal::parse_any(text, comma, self.round).map_err(size_fault)?;
        if size < 0 {
            return Err(Fault::SizeNegative);
        }
        u64::try_from(size).map_err(|_| Fault::SizeOverflow)
    }

    /// Whether the decimal mark is a comma.
    fn mark(&mut self, text: &[u8]) -> Result<bool, Fault> {
        let found = text.iter().copied().find(|byte| matches!(byte, b'.' | b','));
        let Some(found) = found.filter(|_| self.may_have_commas) else { return Ok(false) };
        match *self.mark.get_or_insert(found) {
            mark if mark == found => Ok(mark == b','),
            _ => Err(Fault::DecimalMark),
        }
    }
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
