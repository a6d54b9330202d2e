//! What a record says beside its prices: sides, ids, flags, venues, and where a new book begins.
//! [`Rules::Unmarked`] read none of this.

use zepto_abi::Kind;
use zepto_market::word::{self, ID_MASK, mark, side};
use zepto_store::query::NO_PRICE;

use super::header::{Header, is_among};
use super::kinds::{self, Kinds};
use super::numbering::Numbering;
use super::search::Search;
use super::{Bad, Record, vendors};
use crate::books::{Books, Entry};
use crate::error::Fault;
use crate::options::{Role, Vendor};
use crate::publishers::{Published, set_order_id};
use crate::{Notes, Row, Rules};

/// The names of a trade's id, best first.
pub(super) const IDS: &str = "tradeid aggtradeid id";
/// The names of a column that is true for a sale.
const BUYER_IS_MAKER: &str = "isbuyermaker buyermaker m";

/// How a column encodes the side of a trade's taker (aggressor).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Taker {
    /// As buy or sell.
    Named,
    /// The column gives the side of the resting order, so the taker is on the other side.
    Opposite,
    /// A boolean that is true if the buyer was the maker, so the taker sold.
    BuyerIsMaker,
}

/// The extra columns needed to give Databento's tabular files the same ticks as its DBN files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Databento {
    flags: Option<usize>,
    publisher: Option<usize>,
    instrument: Option<usize>,
    /// The columns with the publishers of a consolidated bid and ask.
    venues: [Option<usize>; 2],
    is_sampled: bool,
}

/// The columns of these details.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Details {
    pub(super) taker: Option<(usize, Taker)>,
    /// The column with the id of a trade, or with Databento of an order.
    pub(super) id: Option<usize>,
    pub(super) snapshot: Option<usize>,
    /// Whether the file's snapshots cover only one side of the book. Another feed may supply the
    /// other side.
    is_one_sided: bool,
    pub(super) databento: Option<Databento>,
    /// The mark byte of bid and ask events: book level or best price; zero if unknown.
    pub(super) mark: u8,
    /// Whether a clear gets that mark, too.
    pub(super) marks_clears: bool,
    pub(super) numbering: Option<Numbering>,
}

/// What a layout has found before it looks for details.
pub(super) struct MainColumns {
    pub(super) kind: Kinds,
    pub(super) side: Option<usize>,
    pub(super) id: Option<usize>,
    pub(super) has_events: bool,
    pub(super) has_quote: bool,
    pub(super) rules: Rules,
}

/// What the name of a price column tells about its ticks, as in `bids[0].price`.
#[derive(Clone, Copy)]
pub(super) struct PathSide {
    /// Bid or ask.
    pub(super) kind: u8,
    /// The mark of a level or of a best price; zero if that is unknown.
    pub(super) mark: u8,
    /// Whether a word names the side. A single letter may mean something else.
    pub(super) is_word: bool,
}

/// Whether the column of the side is true for a sale.
pub(super) fn is_buyer_maker(header: &Header, vendor: Option<Vendor>, column: usize) -> bool {
    is_among(header.plain(column), BUYER_IS_MAKER)
        || vendor == Some(Vendor::Binance) && !header.has_names()
}

impl Details {
    /// Finds the optional detail columns after the main ones. A detail never makes a file
    /// ambiguous.
    pub(super) fn find(
        search: &mut Search<'_>,
        MainColumns { kind, side, id, has_events, has_quote, rules }: MainColumns,
        wanted: Option<Vendor>,
    ) -> Self {
        let header = search.header;
        let vendor = search.vendor;
        if vendor == Some(Vendor::Databento) {
            let [flags, publisher, instrument, id] =
                ["flags", "publisherid", "instrumentid", "orderid"].map(|it| search.special(it));
            let venues = ["bidpb00 bidpb", "askpb00 askpb"].map(|names| search.special(names));
            let databento =
                Some(Databento { flags, publisher, instrument, venues, is_sampled: !has_events });
            return Self { id, databento, ..Self::default() };
        }
        if !has_events {
            return Self::default();
        }
        let numbered = vendor.filter(|_| !header.has_names());
        let (by_number, id_by_number) =
            numbered.map(|vendor| vendors::details(vendor, header.fields())).unwrap_or_default();
        let taker = match (side, vendor) {
            (Some(at), _) if is_buyer_maker(header, vendor, at) => Some((at, Taker::BuyerIsMaker)),
            (Some(at), _) => Some((at, Taker::Named)),
            _ if search.is_denied(Role::Side) => None,
            (_, Some(Vendor::Coinbase)) => {
                let is_sure = wanted.is_some() || vendors::is_surely_coinbase(header);
                if search.is_said(Role::Side) {
                    search.find(Role::Side).ok().flatten().map(|at| (at, Taker::Named))
                } else {
                    search
                        .unused(Role::Side, "side", None)
                        .map(|at| (at, if is_sure { Taker::Opposite } else { Taker::Named }))
                }
            }
            _ => search
                .unused(Role::Side, "isbuyermaker", by_number.map(|(at, _)| at))
                .map(|at| (at, by_number.map_or(Taker::BuyerIsMaker, |(_, how)| how))),
        };
        let is_depth = matches!(kind, Kinds::Depth { .. });
        let snapshot = if has_quote {
            None
        } else if is_depth {
            kind.column()
        } else {
            search.special("issnapshot")
        };
        let is_of_tardis = vendor == Some(Vendor::Tardis) && matches!(kind, Kinds::Side(_));
        let mark = if snapshot.is_some() || is_of_tardis { mark::LEVEL } else { 0 };
        let may_have_id = !search.is_said(Role::Id) && kind.may_be_trade() && snapshot.is_none();
        let id = if may_have_id { search.unused(Role::Id, IDS, id_by_number) } else { id };
        let is_one_sided = snapshot.is_some() && matches!(kind, Kinds::Constant(_));
        let has_numbers = is_depth && rules >= Rules::BestOnly && header.position("pu").is_some();
        let numbering = has_numbers.then(|| search.special("lastupdateid")).flatten();
        let numbering =
            numbering.map(|last| Numbering { last, previous: search.special("pu"), first: None });
        let numbering = numbering.filter(|it| it.previous.is_some());
        Self { taker, id, snapshot, is_one_sided, mark, numbering, ..Self::default() }
    }

    /// Whether events may say that they change a book.
    pub(super) fn have_books(&self) -> bool {
        self.mark != 0 || self.databento.is_some()
    }

    /// The columns that have few values.
    pub(super) fn labels(&self) -> impl Iterator<Item = usize> {
        let Databento { flags, publisher, .. } = self.databento.unwrap_or_default();
        [self.taker.map(|(column, _)| column), self.snapshot, flags, publisher]
            .into_iter()
            .flatten()
    }

    /// Adds the details of a record to its entry.
    #[inline]
    pub(super) fn read(
        &self,
        record: &impl Record,
        entry: &mut Entry,
        books: &mut Books,
        notes: &mut Notes,
    ) -> Result<(), Bad> {
        if let Some(columns) = &self.databento {
            columns.read_flags(record, entry)?;
            columns.read_source(record, entry, books);
        }
        let row = &mut entry.row;
        match (entry.has_event, row.kind, self.taker) {
            (false, ..) => return Ok(()),
            (_, Kind::TRADE, Some((column, how))) if row.word == 0 => {
                row.word = how.read(record.text(column)).map_or(0, kinds::trade);
            }
            (_, Kind::BID | Kind::ASK, _) => {
                row.word = word::of(self.mark, 0, 0);
                if let Some(column) = self.snapshot {
                    let is_snapshot = truth(record.text(column));
                    entry.is_snapshot = is_snapshot.ok_or(Bad::Value(Fault::Snapshot, column))?;
                    if entry.is_snapshot && self.is_one_sided {
                        entry.sides[usize::from(row.kind == Kind::ASK)] = Some(None);
                    }
                }
            }
            (_, Kind::CLEAR, _) if self.marks_clears => row.word = word::of(self.mark, 0, 0),
            _ => {}
        }
        self.read_id(record, row, books.rules, notes);
        Ok(())
    }

    /// Adds what differs between records with the same [labels](Self::labels) to an event.
    #[inline]
    pub(super) fn read_unlabelled(
        &self,
        record: &impl Record,
        entry: &mut Entry,
        books: &mut Books,
        notes: &mut Notes,
    ) {
        if let Some(columns) = &self.databento {
            columns.read_source(record, entry, books);
        }
        self.read_id(record, &mut entry.row, books.rules, notes);
    }

    /// Replaces the id of a row by the trade or order id of `record`.
    #[inline]
    fn read_id(&self, record: &impl Record, row: &mut Row, rules: Rules, notes: &mut Notes) {
        let Some(column) = self.id else { return };
        if self.databento.is_some() {
            let id = record.whole(column).or(record.is_empty(column).then_some(0));
            set_order_id(row, id, rules, notes);
        } else if row.kind == Kind::TRADE {
            let (_, side, _) = word::parts(row.word);
            let side = if side == 0 { side::UNKNOWN } else { side };
            let id = record.whole(column).filter(|id| *id <= ID_MASK);
            if id.is_none() && !record.is_empty(column) {
                notes.count("trade whose id is no whole number below 2^48, kept without it");
            }
            row.word = id.map_or(kinds::trade(side), |id| word::of(mark::TRADE_WITH_ID, side, id));
        } else if let (mark @ (mark::TRADE_CANCELLED | mark::TRADE_CORRECTED), side, _) =
            word::parts(row.word)
        {
            row.word = word::of(mark, side, record.whole(column).unwrap_or(ID_MASK).min(ID_MASK));
        }
    }
}

fn number<T: TryFrom<u64>>(record: &impl Record, column: Option<usize>) -> Option<T> {
    record.whole(column?)?.try_into().ok()
}

impl Databento {
    #[inline]
    fn read_flags(&self, record: &impl Record, entry: &mut Entry) -> Result<(), Bad> {
        if let Some(column) = self.flags.filter(|column| !record.is_empty(*column)) {
            let flags = number::<u8>(record, self.flags).ok_or(Bad::Value(Fault::Flags, column))?;
            entry.row.flags |= flags & !NO_PRICE;
        }
        Ok(())
    }

    #[inline]
    fn read_source(&self, record: &impl Record, entry: &mut Entry, books: &mut Books) {
        let publisher = number(record, self.publisher).unwrap_or(0);
        entry.row.word |= u64::from(publisher);
        if entry.sides != [None; 2] {
            entry.venues = self.venues.map(|column| number(record, column).unwrap_or(publisher));
        }
        let published = Published {
            publisher,
            instrument: number(record, self.instrument).unwrap_or(entry.row.symbol),
            is_consolidated: self.venues != [None; 2],
            is_sample: self.is_sampled,
        };
        published.describe(entry, books);
    }
}

impl Taker {
    fn read(self, text: &[u8]) -> Option<u8> {
        let is_sale = match (self, text) {
            (Self::BuyerIsMaker, _) => truth(text).filter(|_| !text.is_empty())?,
            (Self::Named, b"a" | b"A") => true,
            _ => match kinds::taker_of(text)? {
                side::UNKNOWN => return Some(side::UNKNOWN),
                side => (side == side::SELL) == (self == Self::Named),
            },
        };
        Some(if is_sale { side::SELL } else { side::BUY })
    }
}

/// Reads a boolean. Binance's update types count too: `snap` marks a level of a snapshot, and `set`
/// any other.
fn truth(text: &[u8]) -> Option<bool> {
    let is = |words: [&str; 5]| words.iter().any(|word| text.eq_ignore_ascii_case(word.as_bytes()));
    if is(["false", "set", "0", "f", ""]) {
        Some(false)
    } else if is(["true", "snap", "1", "t", "yes"]) {
        Some(true)
    } else {
        text.eq_ignore_ascii_case(b"no").then_some(false)
    }
}

/// The book side implied by the name of a price column, such as `bids.0.price`, if any.
pub(super) fn side_in_path(path: &str) -> Option<PathSide> {
    let path = path.to_ascii_lowercase();
    let keys = Vec::from_iter(path.split(['.', '_', '[', ']']).filter(|key| !key.is_empty()));
    keys.iter().enumerate().find_map(|(at, key)| {
        let rest = &keys[at + 1..];
        let (kind, is_list) = match (*key, rest) {
            ("bids", _) | ("b", ["0"]) => (Kind::BID, true),
            ("asks" | "offers", _) | ("a", ["0"]) => (Kind::ASK, true),
            ("bid", _) => (Kind::BID, false),
            ("ask", _) => (Kind::ASK, false),
            _ => return None,
        };
        // `bids.0` is the first field of every level, but `bids.0.price` belongs to level 0 only.
        let is_value = is_list && rest == ["0"];
        let mark = match rest.iter().find_map(|key| key.parse::<u32>().ok()).filter(|_| !is_value) {
            None if is_list => mark::LEVEL,
            None | Some(0) => mark::BEST,
            Some(_) => 0,
        };
        Some(PathSide { kind, mark, is_word: key.len() > 1 })
    })
}
