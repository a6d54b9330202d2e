//! The names of a file's columns, and the names that each value usually has.
//!
//! Names are compared without case, spaces and punctuation: `ts_ns`, `Timestamp`, `<BID>`.

use crate::error::clip;
use crate::options::{Column, Role};

/// For each role: its common column names, and fallback names used only if no common name occurs.
const NAMES: &[(Role, &str, &str)] = &[
    (
        Role::Time,
        "tsns ts time timestamp datetime eventtime exchangetime tradetime transacttime tsevent \
         participanttimestamp createdat",
        "timens timeus timems timestampns timestampus timestampms tsus tsms unix unixtime epoch \
         timem timeofday createdtime",
    ),
    (Role::Date, "date", "day tradedate tradingday tradingdate"),
    (Role::Nanos, "timemnano", ""),
    (Role::Zone, "timezone tz", ""),
    (Role::Received, "received receivetime tsrecv localtimestamp siptimestamp", ""),
    (
        Role::Symbol,
        "symbol sym ticker instrument product productid pair",
        "security contract ric instrumentname instid",
    ),
    (Role::Suffix, "symsuffix symbolsuffix", ""),
    (Role::Exchange, "exchange", "venue exch ex market"),
    (Role::Kind, "kind", "type eventtype ticktype tradetype recordtype action"),
    (Role::Side, "side", ""),
    (
        Role::Correction,
        "correction corr trcorr tradecorrectionindicator qucancel quotecancelcorrection",
        "corrected cancelled canceled iscancelled iscanceled",
    ),
    (Role::Price, "price px", "tradeprice lastprice last rate"),
    (
        Role::Size,
        "size sz qty quantity volume amount",
        "tradesize tradeqty tradevolume lastsize lastqty vol",
    ),
    (Role::BidPrice, "bidprice bidpx bidpx00 bid", "bestbidprice bestbid"),
    (
        Role::BidSize,
        "bidsize bidsz bidsz00 bidqty bidamount bidvolume",
        "bestbidqty bestbidsize bidvol bidquantity",
    ),
    (Role::AskPrice, "askprice askpx askpx00 ask", "bestaskprice bestask offer offerprice"),
    (
        Role::AskSize,
        "asksize asksz asksz00 askqty askamount askvolume",
        "bestaskqty bestasksize askvol askquantity offersize",
    ),
];

/// Names of columns that may change what a row means, but that zepto cannot interpret. Each entry
/// has a phrase for the error message.
const UNSAFE: &[(&str, &str)] = &[
    ("updatetype updateaction", "say whether a row is a level of a book, or a change of one"),
    (
        "ms msec millis millisecond milliseconds micros microsecond microseconds nanos nanosecond \
         nanoseconds",
        "be a part of the time",
    ),
];

/// Words that the name of a time may have beside its zone.
const TIME_WORDS: [&str; 4] = ["datetime", "timestamp", "time", "ts"];
const UTC: &str = "utc gmt z";
/// Abbreviations of zones. Most stand for several, with or without summer time.
const ZONES: &str = "et est edt ct cst cdt mt mst pt pst pdt cet cest eet eest wet bst msk jst kst \
                     hkt sgt ist aest ny nyc newyork chicago london tokyo eastern central pacific";

/// The columns of a file.
#[derive(Clone, Debug)]
pub(crate) struct Header {
    /// The names as the file has them; without names, the values of the first record.
    fields: Vec<String>,
    /// The names as they are compared; empty if the columns have none.
    plain: Vec<String>,
}

/// Normalises a name for comparison: lower case, letters and digits only.
pub(super) fn plain(name: &str) -> String {
    name.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// Whether a name is one of some that are separated by spaces.
pub(super) fn is_among(name: &str, names: &str) -> bool {
    !name.is_empty() && names.split(' ').any(|known| known == name)
}

/// The usual and the rare names of a value.
pub(super) fn names_of(role: Role) -> (&'static str, &'static str) {
    let found = NAMES.iter().find(|(other, ..)| *other == role);
    found.map_or(("", ""), |(_, usual, rare)| (usual, rare))
}

/// The error phrase for a column name that is unsafe to ignore; `None` for other names.
pub(super) fn danger_of(name: &str) -> Option<&'static str> {
    UNSAFE.iter().find(|(names, _)| is_among(name, names)).map(|(_, danger)| *danger)
}

/// The rest of a normalised column name without its word for time: `utc` for `Time (UTC)`.
fn zone_in(name: &str) -> Option<&str> {
    TIME_WORDS.iter().find_map(|word| name.strip_prefix(word).or_else(|| name.strip_suffix(word)))
}

/// Whether a name is that of a time with its zone, or of a local time.
pub(super) fn is_zoned_time(name: &str) -> bool {
    name == "localtime" || has_other_zone(name) || is_utc_time(name)
}

/// Whether the name of a time says that it is in UTC.
pub(super) fn is_utc_time(name: &str) -> bool {
    zone_in(name).is_some_and(|zone| is_among(zone, UTC))
}

/// Whether the name of a time says that it is not in UTC.
pub(super) fn has_other_zone(name: &str) -> bool {
    zone_in(name).is_some_and(|zone| is_among(zone, ZONES))
}

/// Whether the name of a time has something in brackets that is neither UTC nor a unit.
pub(super) fn has_zone_in_brackets(name: &str) -> bool {
    const HARMLESS: &str = "utc gmt z iso iso8601 unix epoch s ms us ns sec seconds";
    let inner = name.split(['(', '[', ')', ']']).nth(1).filter(|_| !name.starts_with(['(', '[']));
    inner.is_some_and(|inner| !is_among(&plain(inner), HARMLESS))
}

/// Whether a title speaks of times in another zone than UTC.
pub(super) fn names_other_zone(title: &str) -> bool {
    let text = title.to_lowercase();
    let all = plain(title);
    let mut words = text.split(|c: char| !c.is_alphabetic());
    let has_offset = ["utc+", "utc-", "gmt+", "gmt-"].iter().any(|start| text.contains(start));
    let is_utc = !has_offset && (text.contains("utc") || text.contains("gmt"));
    let has_zone = has_offset || all.contains("timezone") || all.contains("localtime");
    let has_zone = has_zone || words.clone().any(|word| word == "tz");
    let has_zone = has_zone || all.contains("time") && all.contains("newyork");
    !is_utc && (has_zone || all.contains("time") && words.any(|word| is_among(word, ZONES)))
}

impl Header {
    /// Columns with names. OKX adds a translation behind a slash, which does not count.
    pub(crate) fn named(fields: Vec<String>) -> Self {
        let compared = |name: &String| match name.split_once('/') {
            Some((first, rest)) if !rest.is_ascii() => plain(first),
            _ => plain(name),
        };
        Self { plain: fields.iter().map(compared).collect(), fields }
    }

    /// Columns whose names are paths such as `data.price`. They are recognised by the last part.
    pub(crate) fn nested(fields: Vec<String>) -> Self {
        let last = |path: &String| plain(path.rsplit('.').next().unwrap_or(path));
        Self { plain: fields.iter().map(last).collect(), fields }
    }

    /// Columns without names, with their first values.
    pub(crate) fn unnamed(fields: Vec<String>) -> Self {
        Self { fields, plain: Vec::new() }
    }

    pub(crate) fn len(&self) -> usize {
        self.fields.len()
    }

    pub(crate) fn has_names(&self) -> bool {
        !self.plain.is_empty()
    }

    pub(super) fn fields(&self) -> &[String] {
        &self.fields
    }

    /// A name as it is compared; empty if there is none.
    pub(super) fn plain(&self, column: usize) -> &str {
        self.plain.get(column).map_or("", String::as_str)
    }

    /// The first column with one of these names.
    pub(super) fn position(&self, names: &str) -> Option<usize> {
        self.plain.iter().position(|name| is_among(name, names))
    }

    /// The columns that a user may mean. Case counts if it decides: Binance has `t` and `T`.
    pub(crate) fn find(&self, column: &Column) -> Vec<usize> {
        let all = 0..self.len();
        let name = match column {
            Column::Number(number) => return all.filter(|index| index + 1 == *number).collect(),
            Column::Named(_) if !self.has_names() => return Vec::new(),
            Column::Named(name) => name,
        };
        if let Some(exact) = self.fields.iter().position(|field| field == name) {
            return vec![exact];
        }
        let ends_so = |at: &usize| self.fields[*at].rsplit('.').next() == Some(name);
        let name = plain(name);
        let alike = all.filter(|at| plain(&self.fields[*at]) == name || self.plain[*at] == name);
        let (exact, others): (Vec<_>, _) = alike.partition(ends_so);
        if exact.is_empty() { others } else { exact }
    }

    /// Whether the header begins with exactly the names in `line`, and all further names occur in
    /// `more`. Both lists are comma-separated.
    pub(crate) fn is(&self, line: &str, more: &str) -> bool {
        let (first, rest) = self.fields.split_at(self.len().min(line.split(',').count()));
        first.iter().eq(line.split(',')) && rest.iter().all(|it| more.split(',').any(|n| n == it))
    }

    pub(super) fn has(&self, role: Role) -> bool {
        let (usual, rare) = names_of(role);
        self.position(usual).or(self.position(rare)).is_some()
    }

    /// Whether a column has the name of a time.
    pub(crate) fn has_time(&self) -> bool {
        self.has(Role::Time)
    }

    /// Whether a column has the name of a price.
    pub(crate) fn has_price(&self) -> bool {
        (0..self.len()).any(|column| self.is_price(column))
    }

    pub(super) fn is_price(&self, column: usize) -> bool {
        let names = [Role::Price, Role::BidPrice, Role::AskPrice].map(names_of);
        let is_it = |names| is_among(self.plain(column), names);
        names.into_iter().any(|(usual, rare)| is_it(usual) || is_it(rare))
    }

    /// The name of a column, or its number, for people.
    pub(crate) fn shown(&self, column: usize) -> String {
        match self.fields.get(column) {
            Some(name) if self.has_names() && !name.is_empty() => clip(name.as_bytes()),
            _ => (column + 1).to_string(),
        }
    }

    /// Whether zepto recognises the column's name, either for a role or as unsafe to ignore.
    pub(crate) fn matters(&self, column: usize) -> bool {
        let name = self.plain(column);
        NAMES.iter().any(|(_, usual, rare)| is_among(name, usual) || is_among(name, rare))
            || danger_of(name).is_some()
    }

    /// The number of columns with known names.
    pub(crate) fn known(&self) -> usize {
        (0..self.plain.len()).filter(|column| self.matters(*column)).count()
    }

    /// The fields, for an error.
    pub(super) fn listed(&self) -> String {
        const SHOWN_MAX: usize = 40;
        let shown = self.fields.iter().take(SHOWN_MAX).map(|field| clip(field.as_bytes()));
        let more = if self.len() > SHOWN_MAX { " and more" } else { "" };
        format!("`{}`{more}", shown.collect::<Vec<_>>().join("`, `"))
    }
}
