//! Alpaca's stream: lists of messages whose key `T` says what they are.
//!
//! A trade, a quote and a cancellation are one record each. A correction is two: the right values,
//! and then the cancellation of the trade. So no cancellation is stored without them. Other
//! messages are counted.

use std::ops::Range;

use zepto_abi::Kind;

use super::values::{Keys, Values};
use crate::options::{Column, Direction, KindName, Options, Role, Vendor};
use crate::{Notes, Rules};

const OF_ALL: [(Role, &str); 3] = [(Role::Kind, "T"), (Role::Time, "t"), (Role::Symbol, "S")];
const OF_TRADES: [(Role, &str); 6] = [
    (Role::Price, "p"),
    (Role::Size, "s"),
    (Role::Id, "i"),
    (Role::Exchange, "x"),
    (Role::Side, "tks"),
    (Role::Conditions, "c"),
];
const OF_QUOTES: [(Role, &str); 4] =
    [(Role::BidPrice, "bp"), (Role::BidSize, "bs"), (Role::AskPrice, "ap"), (Role::AskSize, "as")];
/// The keys of a trade, and those that a correction has for the original and the right values.
const CORRECTED: [[&str; 3]; 4] =
    [["i", "oi", "ci"], ["p", "op", "cp"], ["s", "os", "cs"], ["c", "oc", "cc"]];

/// The record that a message gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Message {
    /// The part of the line with this index is a record as it is.
    Plain(usize),
    /// The first record of the correction in this part.
    Corrected(usize),
    /// Its second record.
    Original(usize),
}

impl Message {
    pub(super) fn part(self) -> usize {
        let (Self::Plain(part) | Self::Original(part) | Self::Corrected(part)) = self;
        part
    }
}

/// The columns of a stream.
pub(super) struct Stream {
    kind: usize,
    /// As [`CORRECTED`].
    corrected: [[usize; 3]; 4],
    has_trades: bool,
    has_quotes: bool,
}

impl Stream {
    /// Recognises a stream, and adds the keys that may still come. Also returns the options that
    /// read it. A user who names only the prices of trades, or of quotes, gets only these.
    pub(super) fn find(keys: &mut Keys, options: &Options) -> Option<(Self, Options)> {
        let has = |names: &str| names.split(' ').all(|it| keys.paths.iter().any(|key| key == it));
        let is_stream = match options.vendor {
            None => has("T S t") && (has("p s") || has("bp bs") || has("op os")),
            vendor => vendor == Some(Vendor::Alpaca) && has("T"),
        };
        let named = |role| options.columns.iter().find(|(it, _)| *it == role).map(|(_, it)| it);
        let is_ignored = |key: &str| options.ignored.contains(&Column::Named(key.into()));
        let differs = |(role, key): &(Role, &str)| {
            matches!(role, Role::Kind | Role::Price | Role::Size)
                && named(*role).is_some_and(|column| *column != Column::from(*key))
        };
        if !is_stream
            || options.rules < Rules::BestOnly
            || options.kind.is_some_and(|kind| kind != Kind::TRADE)
            || is_ignored("T")
            || OF_ALL.iter().chain(&OF_TRADES).any(differs)
        {
            return None;
        }
        let names_trades = named(Role::Price).is_some();
        let names_quotes = named(Role::BidPrice).is_some();
        let has_trades = names_trades || !names_quotes;
        let has_quotes = names_quotes || !names_trades;
        let mut own = Options {
            vendor: Some(Vendor::Alpaca),
            kind: None,
            direction: Some(Direction::Forward),
            ..options.clone()
        };
        let roles = OF_ALL.iter().chain(OF_TRADES.iter().filter(|_| has_trades));
        for (role, key) in roles.chain(OF_QUOTES.iter().filter(|_| has_quotes)) {
            keys.column(key)?;
            if named(*role).is_none() && !is_ignored(key) {
                own.columns.push((*role, Column::from(*key)));
            }
        }
        let kinds = [("t", "trade"), ("q", "quote"), ("x", KindName::CANCEL)];
        let kinds = kinds.into_iter().chain([("c", KindName::CANCEL), ("", KindName::CORRECTED)]);
        own.kind_names.extend(kinds.map(|(value, kind)| KindName { value: value.into(), kind }));
        keys.column("z")?;
        CORRECTED[3].iter().for_each(|key| keys.join(key));
        let mut corrected = [[0; 3]; 4];
        for (column, key) in corrected.as_flattened_mut().iter_mut().zip(CORRECTED.as_flattened()) {
            *column = keys.column(key)?;
        }
        Some((Self { kind: keys.column("T")?, corrected, has_trades, has_quotes }, own))
    }

    /// The columns that only corrections have.
    pub(super) fn uses(&self) -> impl Iterator<Item = (&'static str, usize)> {
        let of =
            |&[_, original, right]: &[usize; 3]| [("original", original), ("corrected", right)];
        self.corrected.iter().flat_map(of)
    }

    /// Appends the records of a line, the last one first. Its values are sorted by their parts.
    pub(super) fn find_messages(&self, values: &Values, out: &mut Vec<Message>, notes: &mut Notes) {
        for message in values.all.chunk_by(|a, b| a.part == b.part).rev() {
            let part = message[0].part;
            let kind = message.iter().find(|value| value.column == self.kind);
            match kind.map_or("", |value| &values.text[value.text.clone()]) {
                "t" | "x" if self.has_trades => out.push(Message::Plain(part)),
                "c" if self.has_trades => {
                    out.extend([Message::Original(part), Message::Corrected(part)]);
                }
                "q" if self.has_quotes => out.push(Message::Plain(part)),
                "t" | "x" | "c" | "q" => notes.count("message whose prices are not named, no tick"),
                _ => notes.count("message that is no trade or quote, no tick"),
            }
        }
    }

    /// Puts the values of a correction's record where those of a trade are.
    pub(super) fn fill(&self, message: Message, cells: &mut [Range<usize>]) {
        for &[of_trade, original, right] in &self.corrected {
            match message {
                Message::Plain(_) => {}
                Message::Original(_) => cells[of_trade] = cells[original].clone(),
                Message::Corrected(_) => cells[of_trade] = cells[right].clone(),
            }
        }
        if matches!(message, Message::Corrected(_)) {
            cells[self.kind] = 0..0;
        }
    }
}
