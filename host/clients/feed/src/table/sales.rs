//! Reads the sale conditions of US trades, in the forms that vendors and programs write them.

use zepto_abi::Kind;
use zepto_core::sale::{Conditions, Sale};
use zepto_market::word::{self, mark, side};

use super::search::Search;
use super::{Record, kinds};
use crate::error::HeaderError;
use crate::options::{Role, Vendor};
use crate::{Notes, Row};

/// What R, pandas and databases write for a missing value. `NA` would be two conditions.
const MISSING: [&[u8]; 5] = [b"na", b"nan", b"none", b"null", b"<na>"];

/// The columns that say what a trade counts for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sales {
    conditions: usize,
    /// Alpaca's trades of options have no tape, and the same letters mean other things there.
    tape: Option<usize>,
    /// Where exchanges have numbers, conditions have Massive's.
    exchange: Option<usize>,
    is_of_massive: bool,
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
        let is_of_massive = is_of(Vendor::Massive);
        let tape = if is_of(Vendor::Alpaca) { search.special("tape z") } else { None };
        Ok(Some(Self { conditions, tape, exchange, is_of_massive }))
    }

    /// The columns that decide the result.
    pub(super) fn labels(self) -> impl Iterator<Item = usize> {
        [Some(self.conditions), self.tape].into_iter().flatten()
    }

    /// Gives a trade its conditions. Returns whether that has needed a note.
    #[inline]
    pub(super) fn read(self, record: &impl Record, row: &mut Row, notes: &mut Notes) -> bool {
        let is_trade = row.kind == Kind::TRADE || word::parts(row.word).0 == mark::TRADE_CORRECTED;
        if !is_trade || self.tape.is_some_and(|tape| record.is_empty(tape)) {
            return false;
        }
        let is_numbered = || self.exchange.is_some_and(|column| record.whole(column).is_some());
        let sale = parse(record.text(self.conditions), self.is_of_massive || is_numbered());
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
        sale.has_unknown || sale.has_more
    }
}

/// Reads `F I`, `['@', 'I']`, or if they may be numbers `14,37`, `[14 37]` and `37.0`.
fn parse(text: &[u8], may_be_numbers: bool) -> Sale {
    let is_missing = MISSING.iter().any(|word| text.eq_ignore_ascii_case(word));
    let text = if is_missing { &[] } else { text };
    let is_code = |byte: &u8| !b" ,;|[]{}()'\"".contains(byte);
    if may_be_numbers && !text.iter().any(|byte| byte.is_ascii_alphabetic() || *byte == b'@') {
        let number = |word: &[u8]| {
            let digits = word.strip_suffix(b".0").unwrap_or(word);
            crate::decimal::parse_whole(digits).unwrap_or(u64::MAX)
        };
        let words = text.split(|byte| !is_code(byte)).filter(|word| !word.is_empty());
        return Sale::of_numbers(words.map(number));
    }
    let is_of_tape =
        text.len() <= Conditions::CODES_MAX && text.iter().all(|it| is_code(it) || *it == b' ');
    Sale::of_letters(text.iter().copied().filter(|byte| is_of_tape || is_code(byte)))
}
