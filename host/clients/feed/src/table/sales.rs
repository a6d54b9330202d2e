//! Gives US trades the sale conditions in their records.

use zepto_abi::Kind;
use zepto_market::word::{self, mark, side};
use zepto_market::{Digits, sale_of_text};

use super::search::Search;
use super::{Bad, Record, kinds};
use crate::error::HeaderError;
use crate::options::{Role, Vendor};
use crate::{Fault, Notes, Row};

/// The columns that say what a trade counts for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sales {
    conditions: usize,
    /// Alpaca's trades of options have no tape, and the same letters mean other things there.
    tape: Option<usize>,
    /// Where exchanges have numbers, conditions have Massive's.
    exchange: Option<usize>,
    /// What digits mean without such an exchange.
    digits: Digits,
}

impl Sales {
    /// Finds the column that the user or a vendor names. Other sources have other codes, so no
    /// name is enough by itself.
    pub(super) fn find(
        search: &mut Search<'_>,
        exchange: Option<usize>,
    ) -> Result<Option<Self>, HeaderError> {
        let Some(conditions) = search.find(Role::Conditions)? else { return Ok(None) };
        let is_of = |vendor| search.vendor == Some(vendor);
        let digits = match search.vendor {
            Some(Vendor::Massive) => Digits::Numbers,
            Some(Vendor::Taq | Vendor::Alpaca) => Digits::Codes,
            _ => Digits::Unknown,
        };
        let tape = if is_of(Vendor::Alpaca) { search.special("tape z") } else { None };
        Ok(Some(Self { conditions, tape, exchange, digits }))
    }

    /// The columns that decide the result.
    pub(super) fn labels(self) -> impl Iterator<Item = usize> {
        [Some(self.conditions), self.tape].into_iter().flatten()
    }

    /// Refuses a trade whose conditions are such as `Regular` or `AUCTION`.
    pub(super) fn check(self, record: &impl Record, row: &Row) -> Result<(), Bad> {
        let text = record.text(self.conditions);
        let has_run =
            |length, is_of: fn(&u8) -> bool| text.windows(length).any(|it| it.iter().all(is_of));
        let is_word = has_run(2, u8::is_ascii_lowercase) || has_run(5, u8::is_ascii_alphabetic);
        // Some words stand for no value.
        let has_codes = || sale_of_text(text, self.digits) != sale_of_text(b"", self.digits);
        if row.kind == Kind::TRADE && is_word && has_codes() {
            return Err(Bad::Value(Fault::ConditionWords, self.conditions));
        }
        Ok(())
    }

    /// Gives a trade its conditions. Returns whether that has needed a note.
    #[inline]
    pub(super) fn read(self, record: &impl Record, row: &mut Row, notes: &mut Notes) -> bool {
        let is_trade = row.kind == Kind::TRADE || word::parts(row.word).0 == mark::TRADE_CORRECTED;
        if !is_trade || self.tape.is_some_and(|tape| record.is_empty(tape)) {
            return false;
        }
        let digits = match self.exchange {
            Some(column) if record.whole(column).is_some() => Digits::Numbers,
            Some(_) if self.digits == Digits::Unknown => Digits::Codes,
            _ => self.digits,
        };
        let text = record.text(self.conditions);
        let sale = sale_of_text(text, digits);
        let is_guess = digits == Digits::Unknown && matches!(text, [b'0'..=b'9']);
        if is_guess {
            notes.count("trade whose sale condition is one digit, read as a code of the tapes");
        }
        row.extras.conditions = Some(sale.conditions);
        row.flags |= sale.flags;
        // Only a tick with a mark has extras.
        if row.word == 0 {
            row.word = kinds::trade(side::UNKNOWN);
        }
        if sale.has_unknown {
            notes.count("trade with a sale condition that has no rule here, counted as usual");
        }
        if sale.has_more {
            notes.count("trade with sale conditions that all count, but are not all kept");
        }
        sale.has_unknown || sale.has_more || is_guess
    }
}
