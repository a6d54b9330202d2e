//! The sides of a quote, and what an empty one means.

use std::sync::LazyLock;

use super::kinds::Kinds;
use super::layout::Pair;
use super::numbers::UNDEFINED;
use super::{Bad, Record, Rows};
use crate::Rules;
use crate::books::Level;
use crate::error::Fault;
use crate::flag::Flag;
use crate::options::{EmptySide, Options};

/// A placeholder for a price has at least this many nines, and no other digit but zeros behind
/// them. LOBSTER's has ten.
const PLACEHOLDER_NINES_MIN: u32 = 9;

impl Rows {
    /// The best bid and ask of a record.
    #[inline(always)]
    pub(super) fn sides(
        &mut self,
        record: &impl Record,
        [bid, ask]: [Pair; 2],
        has_event: bool,
    ) -> Result<[Option<Level>; 2], Bad> {
        let is_empty = |Pair { price, size }: Pair| {
            record.is_empty(price) && size.is_none_or(|size| record.is_empty(size))
        };
        // Each of Databento's records has its quote, also if the book is empty.
        if let Some(event) = self.layout.event
            && self.layout.details.databento.is_none()
            && is_empty(bid)
            && is_empty(ask)
        {
            let is_complete = has_event || matches!(self.layout.kind, Kinds::Flags(_));
            return is_complete
                .then_some([None; 2])
                .ok_or(Bad::Value(Fault::PriceEmpty, event.price));
        }
        Ok([self.side(record, bid)?, self.side(record, ask)?])
    }

    #[inline(always)]
    pub(super) fn side(&mut self, record: &impl Record, pair: Pair) -> Result<Option<Level>, Bad> {
        if record.units(pair.price).is_none() {
            match is_missing(record, pair.price) {
                true if self.layout.is_strict && self.options.empty_side.is_none() => {
                    return Err(Bad::Value(Fault::SideEmpty, pair.price));
                }
                true => return Ok(self.empty_side()),
                false if record.text(pair.price) == UNDEFINED => return Ok(Some(None)),
                false => {}
            }
        }
        let size = pair.size.filter(|size| !record.is_empty(*size) || self.layout.is_strict);
        let size = self.size(record, size)?;
        let price = self.numbers.price(record, pair.price, &mut self.account.notes)?;
        let is_current = self.options.rules >= Rules::BestOnly;
        Ok(match (price, size) {
            (0, 0) => self.filled_empty_side(),
            (_, 0) if is_current && pair.size.is_some() && is_placeholder(price) => {
                self.filled_empty_side()
            }
            level => Some(Some(level)),
        })
    }

    /// What a side means that has zeros or a placeholder. Unlike a missing value, these are a
    /// statement, so the side is gone unless the user says otherwise.
    fn filled_empty_side(&self) -> Option<Level> {
        let Options { empty_side, rules, .. } = self.options;
        (empty_side != Some(EmptySide::Unchanged) || rules < Rules::BestOnly).then_some(None)
    }

    fn empty_side(&mut self) -> Option<Level> {
        if self.layout.empty_side == EmptySide::Unchanged {
            return None;
        }
        if self.layout.vendor.is_none() && self.options.empty_side.is_none() {
            // Format the note only once, because every row may have an empty side.
            static NOTE: LazyLock<String> = LazyLock::new(|| {
                let flag = Flag::With("empty-side", "unchanged");
                format!("empty side of a quote, read as gone; {flag} keeps the last")
            });
            self.account.notes.count(NOTE.as_str());
        }
        Some(None)
    }
}

/// Whether a price without a size stands for no price.
pub(super) fn is_placeholder(price: i64) -> bool {
    let mut digits = price.unsigned_abs();
    while digits != 0 && digits.is_multiple_of(10) {
        digits /= 10;
    }
    let nines = (digits + 1).ilog10();
    nines >= PLACEHOLDER_NINES_MIN && digits + 1 == 10u64.pow(nines)
}

#[inline(always)]
pub(super) fn is_missing(record: &impl Record, price: usize) -> bool {
    record.units(price).is_none() && (record.is_empty(price) || is_nan(record.text(price)))
}

fn is_nan(text: &[u8]) -> bool {
    text.is_empty() || text.eq_ignore_ascii_case(b"nan")
}
