//! Which column of a CSV file has which value: from the header, and from what the user says.
//!
//! Columns are recognised by their names in any order, case and spelling (`ts_ns`, `Timestamp`,
//! `exchange-time`). Whatever has two meanings is refused with the flag that decides.

use zepto_abi::Kind;

use super::exported;
use super::records::Record;
use crate::options::{Clock, Column, Options, Role, Unit, Vendor};

/// Names of the columns with a value, without case, spaces and punctuation.
struct Names {
    role: Role,
    usual: &'static [&'static str],
    /// Names that count only if no column has a usual one.
    rare: &'static [&'static str],
}

const NAMES: &[Names] = &[
    Names {
        role: Role::Time,
        usual: &[
            "tsns",
            "ts",
            "time",
            "timestamp",
            "datetime",
            "eventtime",
            "exchangetime",
            "tradetime",
            "transacttime",
            "tsevent",
            "participanttimestamp",
            "createdat",
        ],
        rare: &[
            "timens",
            "timeus",
            "timems",
            "timestampns",
            "timestampus",
            "timestampms",
            "tsus",
            "tsms",
            "unix",
            "unixtime",
            "epoch",
            "date",
        ],
    },
    Names {
        role: Role::Received,
        usual: &["received", "receivetime", "tsrecv", "localtimestamp", "siptimestamp"],
        rare: &[],
    },
    Names {
        role: Role::Symbol,
        usual: &["symbol", "sym", "ticker", "instrument", "product", "productid", "pair"],
        rare: &["security", "contract", "ric"],
    },
    Names {
        role: Role::Kind,
        usual: &["kind"],
        rare: &["type", "eventtype", "ticktype", "tradetype", "recordtype", "action"],
    },
    Names { role: Role::Side, usual: &["side"], rare: &[] },
    Names {
        role: Role::Price,
        usual: &["price", "px"],
        rare: &["tradeprice", "lastprice", "last", "rate"],
    },
    Names {
        role: Role::Size,
        usual: &["size", "sz", "qty", "quantity", "volume", "amount"],
        rare: &["tradesize", "tradeqty", "tradevolume", "lastsize", "lastqty", "vol"],
    },
    Names {
        role: Role::BidPrice,
        usual: &["bidprice", "bidpx", "bidpx00", "bid"],
        rare: &["bestbidprice", "bestbid"],
    },
    Names {
        role: Role::BidSize,
        usual: &["bidsize", "bidsz", "bidsz00", "bidqty", "bidamount", "bidvolume"],
        rare: &["bestbidqty", "bestbidsize"],
    },
    Names {
        role: Role::AskPrice,
        usual: &["askprice", "askpx", "askpx00", "ask"],
        rare: &["bestaskprice", "bestask"],
    },
    Names {
        role: Role::AskSize,
        usual: &["asksize", "asksz", "asksz00", "askqty", "askamount", "askvolume"],
        rare: &["bestaskqty", "bestasksize"],
    },
];

/// Columns that only one vendor writes.
const SIGNATURES: &[(Vendor, &[&str])] = &[
    (Vendor::Databento, &["rtype", "publisherid"]),
    (Vendor::Massive, &["siptimestamp", "participanttimestamp"]),
    (Vendor::Tardis, &["exchange", "localtimestamp"]),
    (Vendor::Binance, &["isbuyermaker"]),
    (Vendor::Coinbase, &["tradeid", "time"]),
];

/// The only name that promises a unit.
const NANOSECONDS: &str = "tsns";

/// How the kind of a row is found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kinds {
    /// In a column.
    Column(usize),
    /// All rows have the same.
    Constant(u8),
    /// By the side: buy and sell are trades, bid and ask are quotes.
    Side(usize),
    /// By Databento's action: T is a trade.
    Action(usize),
    /// By Massive's correction: 0 is a trade that was not corrected later.
    Correction(usize),
}

/// How prices without a decimal point are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scale {
    /// As they are.
    Plain,
    /// With implied decimals, as the user said. Prices with a point are read as they are.
    Asked(u32),
    /// Databento writes either kind. The first price decides for the file.
    Undecided,
    /// With Databento's implied decimals. No price may have a point.
    Databento,
}

/// The columns of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Layout {
    /// Number of columns.
    pub(super) columns: usize,
    pub(super) time: usize,
    pub(super) received: Option<usize>,
    /// `None` if all rows have the same symbol.
    pub(super) symbol: Option<usize>,
    pub(super) kind: Kinds,
    pub(super) side: Option<usize>,
    /// Price and size of a trade or of a changed level.
    pub(super) event: Option<[usize; 2]>,
    /// Price and size of the best bid and of the best ask.
    pub(super) quote: Option<[[usize; 2]; 2]>,
    pub(super) unit: Unit,
    pub(super) scale: Scale,
    /// The first line, if it is a header.
    pub(super) header: Option<Vec<u8>>,
    pub(super) vendor: Option<Vendor>,
    /// Whether the columns are those of [`exported::HEADER`].
    pub(super) is_export: bool,
    /// The name of each used column, or its number, for people.
    pub(super) found: Vec<(Role, String)>,
}

/// The name of a column as it is compared.
fn plain(name: &[u8]) -> String {
    let name = String::from_utf8_lossy(name);
    name.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

fn is_number(field: &[u8]) -> bool {
    field.iter().any(u8::is_ascii_digit)
        && field.iter().all(|byte| byte.is_ascii_digit() || b"+-.,eE".contains(byte))
}

impl Layout {
    /// Whether the columns are those of [`HEADER`](super::HEADER), without any option.
    pub(super) fn is_native(&self) -> bool {
        let Self { columns, time, symbol, kind, event, unit, scale, .. } = self;
        (*columns, *time, *symbol, *kind) == (5, 0, Some(1), Kinds::Column(2))
            && (*event, *unit, *scale) == (Some([3, 4]), Unit::Nanoseconds, Scale::Plain)
            && (self.received, self.side, self.quote) == (None, None, None)
    }

    /// Finds the columns in the first line.
    ///
    /// # Errors
    /// What is missing or has two meanings, and the flag that helps.
    pub(super) fn of(first: Record<'_>, options: &Options) -> Result<Self, String> {
        let names: Vec<String> = first.iter().map(plain).collect();
        let has_header = !first.iter().any(is_number);
        let vendor = vendor_of(first, &names, has_header, options.vendor)?;
        let mut columns =
            Columns { first, names: &names, has_header, options, vendor, found: Vec::new() };
        if !has_header {
            columns.number(vendor)?;
        }
        let received = columns.find(Role::Received)?;
        let side = columns.find(Role::Side)?;
        let quote = columns.quote()?;
        let special = |name: &str| names.iter().position(|other| has_header && other == name);
        // Databento's quotes at fixed intervals repeat the last trade: that is no event, and the
        // time of the quote is that of its receipt.
        let is_sampled =
            vendor == Some(Vendor::Databento) && quote.is_some() && special("action").is_none();
        let time = received.filter(|_| is_sampled || options.clock == Clock::Receive);
        let time = match (time, options.clock) {
            (None, Clock::Receive) => columns.need(Role::Received)?,
            (time, _) => time.map_or_else(|| columns.need(Role::Time), Ok)?,
        };
        let symbol = match options.symbol {
            Some(_) => None,
            None => Some(columns.need(Role::Symbol)?),
        };
        let event = match quote {
            Some(_) if is_sampled => None,
            Some(_) => columns.find(Role::Price)?.zip(columns.find(Role::Size)?),
            None => Some((columns.need(Role::Price)?, columns.need(Role::Size)?)),
        };
        let kind = match (columns.find(Role::Kind)?, options.kind) {
            (_, Some(kind)) => Kinds::Constant(kind),
            (Some(column), None) => Kinds::Column(column),
            (None, None) => match (vendor, side) {
                (Some(Vendor::Databento), _) => special("action").map(Kinds::Action),
                (Some(Vendor::Massive), _) => special("correction").map(Kinds::Correction),
                // The side is that of the order that waited in the book.
                (Some(Vendor::Coinbase), _) | (_, None) => None,
                (_, Some(side)) => Some(Kinds::Side(side)),
            }
            .unwrap_or(Kinds::Constant(Kind::TRADE)),
        };
        let is_nanoseconds = has_header && names[time] == NANOSECONDS;
        let unit = if is_nanoseconds { Unit::Nanoseconds } else { Unit::Auto };
        let scale = match (options.price_decimals, vendor) {
            (Some(decimals), _) => Scale::Asked(decimals),
            (None, Some(Vendor::Databento)) => Scale::Undecided,
            (None, _) => Scale::Plain,
        };
        Ok(Self {
            columns: first.len(),
            time,
            received,
            symbol,
            kind,
            side: side.filter(|_| vendor != Some(Vendor::Coinbase)),
            event: event.map(|(price, size)| [price, size]),
            quote,
            unit: options.time_unit.unwrap_or(unit),
            scale,
            header: has_header.then(|| first.text().to_vec()),
            vendor,
            is_export: first.iter().eq(exported::HEADER.split(',').map(str::as_bytes)),
            found: columns.found,
        })
    }
}

fn vendor_of(
    first: Record<'_>,
    names: &[String],
    has_header: bool,
    wanted: Option<Vendor>,
) -> Result<Option<Vendor>, String> {
    let has = |name: &&str| names.iter().any(|other| other == name);
    let found = SIGNATURES.iter().find(|(_, signature)| signature.iter().all(has));
    let found = found.map(|(vendor, _)| *vendor);
    match wanted {
        Some(vendor) if has_header && found != Some(vendor) && vendor != Vendor::Kraken => {
            let seen = crate::error::clip(first.text());
            Err(format!("the header is not that of {vendor}: `{seen}`; leave --format out"))
        }
        Some(vendor) => Ok(Some(vendor)),
        None => Ok(found),
    }
}

/// The search for columns.
struct Columns<'a> {
    first: Record<'a>,
    names: &'a [String],
    has_header: bool,
    options: &'a Options,
    vendor: Option<Vendor>,
    found: Vec<(Role, String)>,
}

impl Columns<'_> {
    /// Without a header, columns are known by number: from the user or by the vendor.
    fn number(&mut self, vendor: Option<Vendor>) -> Result<(), String> {
        let numbers = match vendor {
            Some(Vendor::Kraken) => vec![(Role::Time, 0), (Role::Price, 1), (Role::Size, 2)],
            Some(Vendor::Binance) => {
                // Behind the time, files of all ages say whether the buyer was the maker.
                let is_flag = |field: &[u8]| {
                    field.eq_ignore_ascii_case(b"true") || field.eq_ignore_ascii_case(b"false")
                };
                let flag = self.first.iter().position(is_flag).filter(|flag| *flag > 2);
                let flag =
                    flag.ok_or("this is not a file of Binance: no column is true or false")?;
                vec![(Role::Time, flag - 1), (Role::Price, 1), (Role::Size, 2)]
            }
            _ if self.options.columns.is_empty() => {
                return Err("the first line has numbers and is no header: name the columns by \
                            number, such as --columns time=1,price=2,size=3, or the vendor, such \
                            as --format binance"
                    .into());
            }
            _ => Vec::new(),
        };
        for (role, index) in numbers {
            self.found.push((role, (index + 1).to_string()));
        }
        Ok(())
    }

    fn quote(&mut self) -> Result<Option<[[usize; 2]; 2]>, String> {
        let roles = [Role::BidPrice, Role::BidSize, Role::AskPrice, Role::AskSize];
        let mut columns = [None; 4];
        for (column, role) in columns.iter_mut().zip(roles) {
            *column = self.find(role)?;
        }
        match columns {
            [Some(bid), Some(bid_size), Some(ask), Some(ask_size)] => {
                Ok(Some([[bid, bid_size], [ask, ask_size]]))
            }
            [None, None, None, None] => Ok(None),
            _ => {
                let missing = roles.iter().zip(columns).find(|(_, column)| column.is_none());
                let role = missing.map_or(Role::BidPrice, |(role, _)| *role);
                Err(format!("a quote has no {role}: name its column with --columns {role}=NAME"))
            }
        }
    }

    fn need(&mut self, role: Role) -> Result<usize, String> {
        if let Some(column) = self.find(role)? {
            return Ok(column);
        }
        let value = match role {
            Role::Received => "time of receipt".to_owned(),
            role => role.to_string(),
        };
        let constant = if role == Role::Symbol { "add --symbol NAME, or " } else { "" };
        let seen: Vec<String> = self.first.iter().map(crate::error::clip).collect();
        Err(format!(
            "no column has the {value}: {constant}name it with --columns {role}=NAME; there are `{}`",
            seen.join("`, `")
        ))
    }

    /// The column of a role, if there is one.
    fn find(&mut self, role: Role) -> Result<Option<usize>, String> {
        let said = self.options.columns.iter().find(|(other, _)| *other == role);
        let column = match said {
            Some((_, column)) => Some(self.column(column)?),
            None if self.has_header => self.recognise(role)?,
            None => {
                let known = self.found.iter().find(|(other, _)| *other == role);
                return Ok(known
                    .and_then(|(_, number)| number.parse::<usize>().ok())
                    .map(|n| n - 1));
            }
        };
        if let Some(column) = column
            && !self.found.iter().any(|(other, _)| *other == role)
        {
            let name = match self.has_header {
                true => crate::error::clip(self.first.field(column)),
                false => (column + 1).to_string(),
            };
            self.found.push((role, name));
        }
        Ok(column)
    }

    fn column(&self, column: &Column) -> Result<usize, String> {
        let index = match column {
            Column::Number(number) => Some(number - 1).filter(|index| *index < self.names.len()),
            Column::Named(name) => {
                let name = plain(name.as_bytes());
                self.names.iter().position(|other| self.has_header && *other == name)
            }
        };
        index.ok_or_else(|| {
            let count = self.names.len();
            format!("there is no column {column}; the first line has {count}: `{}`", self.listed())
        })
    }

    fn recognise(&self, role: Role) -> Result<Option<usize>, String> {
        let Some(names) = NAMES.iter().find(|names| names.role == role) else { return Ok(None) };
        // The files of vendors have such columns with other meanings.
        let rare = if self.vendor.is_none() { names.rare } else { &[] };
        match self.only(role, names.usual)? {
            Some(column) => Ok(Some(column)),
            None => self.only(role, rare),
        }
    }

    /// The column with one of these names, unless the user gave it another role.
    fn only(&self, role: Role, known: &[&str]) -> Result<Option<usize>, String> {
        let is_known = |name: &str| known.contains(&name);
        let taken = |index: usize| {
            self.options.columns.iter().any(|(_, column)| self.column(column) == Ok(index))
        };
        let mut matches =
            (0..self.names.len()).filter(|index| is_known(&self.names[*index]) && !taken(*index));
        match (matches.next(), matches.next()) {
            (Some(first), Some(second)) => {
                let [first, second] =
                    [first, second].map(|index| crate::error::clip(self.first.field(index)));
                Err(format!(
                    "both `{first}` and `{second}` can be the {role}: choose with --columns \
                     {role}={first}"
                ))
            }
            (first, _) => Ok(first),
        }
    }

    fn listed(&self) -> String {
        crate::error::clip(self.first.text())
    }
}
