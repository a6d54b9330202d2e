//! The symbol of a record, and the proof that its rows belong to one series.
//!
//! Exchanges give the same name to different things, such as a coin and its perpetual future. So a
//! symbol must keep its exchange. Only the ticks of a consolidated tape, whose exchanges are
//! single letters or numbers, are one series. Those are its [venues](Venue).

use xxhash_rust::xxh3::xxh3_64;
use zepto_market::Venue;

use super::layout::Layout;
use super::rows::Input;
use super::{Bad, Record};
use crate::Rules;
use crate::csv::exported;
use crate::error::{FeedError, Place, UnclearError, clip};
use crate::file::Account;
use crate::flag::Flag;
use crate::names::NameError;
use crate::options::Options;
use crate::options::Vendor;

/// Where the symbol of a record comes from.
enum SymbolSource {
    Column(usize),
    /// All records have the symbol with this index.
    Constant(u32),
}

/// A column in which each symbol must keep one value, such as the strike of an option.
struct ContractColumn {
    column: usize,
    name: String,
    /// Whether it is a column of the symbol, for which the user has named another.
    is_renamed: bool,
    /// By symbol: a checksum of its first value.
    values: Vec<Option<u64>>,
}

/// Finds the symbols of records.
pub(super) struct Symbols {
    source: SymbolSource,
    prefix: Option<usize>,
    suffix: Option<usize>,
    has_apostrophes: bool,
    /// Whether the suffix `NA` is none. R writes it into TAQ's files, which have no such suffix.
    is_na_empty: bool,
    /// Whether a name is the text of its column.
    is_plain: bool,
    exchange: Option<usize>,
    /// Whether the records have quotes, of which each exchange has its own.
    has_quotes: bool,
    has_venues: bool,
    /// By symbol: a venue of its quotes. An exchange that is none would replace their prices.
    venues: Vec<Option<Venue>>,
    contract: Vec<ContractColumn>,
    /// The column with the table of an export, and its first value.
    table: Option<(usize, Option<u64>)>,
    /// Scratch buffer for joining the parts of a name.
    name: Vec<u8>,
}

impl Symbols {
    pub(super) fn new(
        layout: &Layout,
        options: &Options,
        Input { has_apostrophes, .. }: Input,
        account: &mut Account,
    ) -> Result<Self, FeedError> {
        let &Layout { symbol, prefix, suffix, exchange, table, quote, .. } = layout;
        let constant = match &options.symbol {
            Some(name) => match account.names.intern(name.as_bytes()) {
                Err(NameError::Fault(fault)) => {
                    let reason =
                        UnclearError::BadSymbolOption { name: clip(name.as_bytes()), fault };
                    return Err(account.unclear(Place::Line(0), reason));
                }
                index => index.unwrap_or(0),
            },
            // A file that is only read for a proposal may lack symbols.
            None if options.target == crate::Target::Unknown => account.known(b"?").unwrap_or(0),
            None => 0,
        };
        let [of_exchange, of_symbol] = [exchange, symbol].map(|column| {
            column.map_or_else(|| "NAME".to_owned(), |column| layout.header.shown(column))
        });
        let apart = match symbol {
            Some(_) => format!(
                "add {}",
                Flag::Columns(&[("symbol", &format!("{of_exchange}+{of_symbol}"))])
            ),
            None => format!("give each exchange a {} of its own", Flag::Named("symbol")),
        };
        account.exchanges.advice = format!(
            "{apart} to keep them apart, or {} to merge them{}",
            Flag::With("ignore", &of_exchange),
            if quote.is_some() { ", so that the last quote of any counts" } else { "" }
        );
        Ok(Self {
            source: symbol.map_or(SymbolSource::Constant(constant), SymbolSource::Column),
            prefix,
            suffix,
            has_apostrophes,
            is_na_empty: layout.vendor == Some(Vendor::Taq) && options.rules >= Rules::BestOnly,
            is_plain: prefix.is_none() && suffix.is_none() && !has_apostrophes,
            exchange,
            has_quotes: quote.is_some(),
            has_venues: options.rules >= Rules::BestOnly,
            venues: Vec::new(),
            contract: layout
                .contract
                .iter()
                .chain(&layout.renamed)
                .map(|at| ContractColumn {
                    column: *at,
                    name: layout.header.shown(*at),
                    is_renamed: layout.renamed.contains(at),
                    values: Vec::new(),
                })
                .collect(),
            table: table.map(|column| (column, None)),
            name: Vec::new(),
        })
    }

    /// The index of a record's symbol.
    #[inline(always)]
    pub(super) fn read(&mut self, record: &impl Record, account: &mut Account) -> Result<u32, Bad> {
        let symbol = match self.source {
            SymbolSource::Column(column) => {
                let name =
                    if self.is_plain { record.text(column) } else { self.join(record, column) };
                match account.names.intern(name) {
                    Ok(symbol) => symbol,
                    Err(NameError::Fault(fault)) => return Err(Bad::Value(fault, column)),
                    Err(NameError::TooMany) => return Err(account.too_many(record.place()).into()),
                }
            }
            SymbolSource::Constant(constant) => constant,
        };
        if let Some(column) = self.exchange {
            self.check_exchange(record, record.text(column), symbol, account)?;
        }
        if !self.contract.is_empty() {
            self.check_contract(record, symbol as usize, account)?;
        }
        if let Some((column, first)) = &mut self.table
            && let Some(table) = record.whole(*column)
            && *first.get_or_insert(table) != table
        {
            let reason = UnclearError::SeveralTables;
            return Err(account.unclear(record.place(), reason).into());
        }
        Ok(symbol)
    }

    /// The index of a record's symbol, if an earlier record has had it.
    pub(super) fn find(&mut self, record: &impl Record, account: &Account) -> Option<u32> {
        match self.source {
            SymbolSource::Column(column) => account.names.find(self.join(record, column)),
            SymbolSource::Constant(constant) => Some(constant),
        }
    }

    /// A name of several parts: `binance:BTCUSDT`, `BRK.B`.
    fn join(&mut self, record: &impl Record, column: usize) -> &[u8] {
        let part =
            |column: Option<usize>| column.map(|at| record.text(at)).filter(|t| !t.is_empty());
        let name = record.text(column);
        self.name.clear();
        if name.is_empty() {
            return b"";
        }
        if let Some(prefix) = part(self.prefix) {
            self.name.extend(prefix.iter().chain(b":"));
        }
        self.name.extend(if self.has_apostrophes { exported::symbol(name) } else { name });
        if let Some(suffix) = part(self.suffix).filter(|it| !(self.is_na_empty && *it == b"NA")) {
            self.name.extend(b".".iter().chain(suffix));
        }
        &self.name
    }

    #[inline(never)]
    fn check_contract(
        &mut self,
        record: &impl Record,
        symbol: usize,
        account: &Account,
    ) -> Result<(), FeedError> {
        let filled = self.contract.iter_mut().filter(|it| !record.is_empty(it.column));
        for ContractColumn { column, name, is_renamed, values } in filled {
            let value = xxh3_64(record.text(*column));
            values.resize(values.len().max(symbol + 1), None);
            if *values[symbol].get_or_insert(value) != value {
                let (symbol, column) = (account.names.as_slice()[symbol].clone(), name.clone());
                let reason = match is_renamed {
                    true => UnclearError::SeveralSymbols { column },
                    false => UnclearError::SeveralContracts { symbol, column },
                };
                return Err(account.unclear(record.place(), reason));
            }
        }
        Ok(())
    }

    #[inline]
    fn check_exchange(
        &mut self,
        record: &impl Record,
        exchange: &[u8],
        symbol: u32,
        account: &mut Account,
    ) -> Result<(), FeedError> {
        let is_code = exchange.len() <= 1 || exchange.iter().all(u8::is_ascii_digit);
        if exchange.is_empty() || is_code && !self.has_quotes {
            return Ok(());
        }
        let Account { exchanges, names, .. } = &mut *account;
        let symbol = symbol as usize;
        if let Some(venue) = Venue::of_code(exchange).filter(|_| is_code && self.has_venues) {
            self.venues.resize(self.venues.len().max(symbol + 1), None);
            self.venues[symbol] = Some(venue);
            if exchanges.of(symbol).is_none() {
                return Ok(());
            }
        }
        let venue = self.venues.get(symbol).copied().flatten();
        if venue.is_none() && exchanges.keep(symbol, exchange) {
            return Ok(());
        }
        let venue = venue.map(|venue| venue.to_string());
        let earlier = exchanges.of(symbol).or(venue.as_deref().map(str::as_bytes));
        let reason = exchanges.conflict(&names.as_slice()[symbol], exchange, earlier);
        Err(account.unclear(record.place(), reason))
    }
}
