//! What vendors' files mean beyond the usual names of their columns.

use super::details::Taker;
use super::header::Header;
use super::search::Search;
use crate::Rules;
use crate::error::HeaderError;
use crate::options::{Options, Role, Vendor};

/// Columns that only one vendor writes. The first line that fits counts.
const SIGNATURES: &[(Vendor, &str)] = &[
    (Vendor::Databento, "rtype publisherid"),
    (Vendor::Taq, "timem symroot"),
    (Vendor::Taq, "symbol date time g127"),
    (Vendor::Taq, "symbol date time ofr"),
    (Vendor::Taq, "time exchange symbol salecondition tradevolume"),
    (Vendor::Taq, "time exchange symbol offerprice quotecondition"),
    (Vendor::Massive, "siptimestamp participanttimestamp"),
    (Vendor::Massive, "siptimestamp ticker"),
    (Vendor::Alpaca, "timestamp exchange price size conditions tape"),
    (Vendor::Tardis, "exchange localtimestamp"),
    (Vendor::Binance, "isbuyermaker"),
    (Vendor::Binance, "firstupdateid updatetype"),
    (Vendor::MetaTrader, "timemsc flags volumereal"),
    (Vendor::Kraken, "ordertype misc"),
    (Vendor::Bybit, "trdmatchid"),
    (Vendor::Okx, "tradeid createdtime"),
    (Vendor::Coinbase, "tradeid time"),
];

/// Vendors whose headers need no signature, because their columns have the usual names.
const UNSIGNED: [Vendor; 8] = [
    Vendor::Alpaca,
    Vendor::Kraken,
    Vendor::Taq,
    Vendor::MetaTrader,
    Vendor::Dukascopy,
    Vendor::Bybit,
    Vendor::Okx,
    Vendor::Bitmex,
];

/// The names that a vendor has for a value, best first. They go before the usual ones.
const NAMES: &[(Vendor, Role, &str)] = &[
    (Vendor::Massive, Role::Time, "participanttimestamp siptimestamp"),
    (Vendor::Massive, Role::Conditions, "conditions"),
    (Vendor::Alpaca, Role::Conditions, "conditions"),
    (Vendor::Taq, Role::Conditions, "trscond salecondition cond"),
    (Vendor::Taq, Role::Time, "timem time"),
    (Vendor::Taq, Role::Symbol, "symroot"),
    (Vendor::Taq, Role::Exchange, "ex"),
    (Vendor::Taq, Role::Price, "tradeprice"),
    (Vendor::Taq, Role::Size, "tradevolume"),
    (Vendor::Taq, Role::BidPrice, "bestbidprice bestbid"),
    (Vendor::Taq, Role::BidSize, "bestbidsizeshares bestbidsize bestbidsiz bidsiz"),
    (Vendor::Taq, Role::AskPrice, "bestofferprice bestask offerprice ofr"),
    (
        Vendor::Taq,
        Role::AskSize,
        "bestasksizeshares bestoffersize bestasksiz asksiz offersize ofrsiz",
    ),
    (Vendor::MetaTrader, Role::Time, "timemsc"),
    (Vendor::MetaTrader, Role::Price, "last"),
    (Vendor::MetaTrader, Role::Size, "volumereal"),
    (Vendor::Coinbase, Role::Kind, "type"),
    (Vendor::Kraken, Role::Side, "side type"),
    (Vendor::Okx, Role::Time, "createdtime"),
    (Vendor::Okx, Role::Symbol, "instrumentname"),
];

/// The vendor of a file: the one that the user named, or the one that its header shows.
///
/// # Errors
/// The header is not that of the vendor that the user named.
pub(super) fn of(header: &Header, options: &Options) -> Result<Option<Vendor>, HeaderError> {
    let wanted = options.vendor;
    let fits = |names: &str| names.split(' ').all(|name| header.position(name).is_some());
    // Earlier releases did not know Alpaca, and a user's other vendor stays as it was for them.
    let knows_alpaca = options.rules >= Rules::BestOnly && wanted.is_none();
    let mut known = SIGNATURES.iter().filter(|(it, _)| *it != Vendor::Alpaca || knows_alpaca);
    let found = known.find(|(_, names)| fits(names)).map(|(vendor, _)| *vendor);
    let is_bracketed = header.fields().iter().any(|name| name == "<BID>");
    let found = found.or(is_bracketed.then_some(Vendor::MetaTrader));
    match wanted {
        Some(vendor) if header.has_names() && found != wanted && !UNSIGNED.contains(&vendor) => {
            let seen = header.listed();
            Err(HeaderError::OtherVendor { vendor, seen })
        }
        _ => Ok(wanted.or(found)),
    }
}

/// The name of a vendor for people. Bybit took its header from BitMEX.
pub(super) fn shown(vendor: Vendor, wanted: Option<Vendor>) -> String {
    match (vendor, wanted) {
        (Vendor::Bybit, None) => "bybit or bitmex".to_owned(),
        _ => vendor.to_string(),
    }
}

/// The names that a vendor has for a value, best first.
pub(super) fn names_of(vendor: Option<Vendor>, role: Role) -> &'static str {
    let found = NAMES.iter().find(|(of, other, _)| (Some(*of), *other) == (vendor, role));
    found.map_or("", |(.., names)| names)
}

/// The zone of a vendor's times, if they have none and are not in UTC.
pub(super) fn zone_of(vendor: Vendor) -> Option<&'static str> {
    match vendor {
        Vendor::Taq => Some("America/New_York"),
        // Five hours behind UTC, all year.
        Vendor::HistData => Some("Etc/GMT+5"),
        _ => None,
    }
}

/// Whether a file is surely that of a vendor whose times are in UTC.
pub(super) fn writes_utc(search: &Search<'_>, options: &Options) -> bool {
    match search.vendor {
        None | Some(Vendor::Taq | Vendor::HistData | Vendor::MetaTrader) => false,
        Some(Vendor::Coinbase) => options.vendor.is_some() || is_surely_coinbase(search.header),
        Some(_) => true,
    }
}

/// The columns of a vendor's file without a header, by its first record.
///
/// # Errors
/// The record is not one of the vendor's ticks.
pub(super) fn numbered(
    vendor: Vendor,
    first: &[String],
) -> Result<Vec<(Role, usize)>, HeaderError> {
    use Role::{AskPrice, BidPrice, Price, Side, Size, Symbol, Time};
    let is = |column: usize, words: [&str; 2]| {
        first.get(column).is_some_and(|field| words.iter().any(|w| field.eq_ignore_ascii_case(w)))
    };
    let is_flag = |at| is(at, ["true", "false"]);
    let is_side = |at| is(at, ["buy", "sell"]);
    let columns: &[(Role, usize)] = match (vendor, first.len()) {
        (Vendor::Kraken, 3) => &[(Time, 0), (Price, 1), (Size, 2)],
        // Bars have numbers where newer files of trades have the side.
        (Vendor::Kraken, 4..) if is(3, ["b", "s"]) => &[(Time, 0), (Price, 1), (Size, 2)],
        // In old and new files alike, the buyer-is-maker flag follows the time.
        (Vendor::Binance, 6 | 7) if is_flag(5) => &[(Time, 4), (Price, 1), (Size, 2)],
        (Vendor::Binance, 7 | 8) if is_flag(6) => &[(Time, 5), (Price, 1), (Size, 2)],
        (Vendor::HistData, 4) => &[(Time, 0), (BidPrice, 1), (AskPrice, 2)],
        (Vendor::Okx, 5) if is_side(1) => &[(Time, 4), (Side, 1), (Price, 3), (Size, 2)],
        (Vendor::Okx, 6) if is_side(2) => {
            &[(Time, 5), (Symbol, 0), (Side, 2), (Price, 4), (Size, 3)]
        }
        (Vendor::Kraken | Vendor::Binance | Vendor::HistData | Vendor::Okx, count) => {
            return Err(HeaderError::NoTickOfVendor { vendor, count });
        }
        _ => &[],
    };
    Ok(columns.to_vec())
}

/// The columns with the taker's side and with the id, in a file that [`numbered`] has accepted.
pub(super) fn details(vendor: Vendor, first: &[String]) -> (Option<(usize, Taker)>, Option<usize>) {
    let is_flag =
        |field: &String| ["true", "false"].iter().any(|it| field.eq_ignore_ascii_case(it));
    match (vendor, first.len()) {
        (Vendor::Kraken, count @ 4..) => (Some((3, Taker::Named)), (count == 7).then_some(6)),
        (Vendor::Binance, _) => {
            (first.iter().position(is_flag).map(|at| (at, Taker::BuyerIsMaker)), Some(0))
        }
        (Vendor::Okx, count) => (None, Some(usize::from(count == 6))),
        _ => (None, None),
    }
}

/// Whether a header is certainly Coinbase's. The signature alone also matches other files.
pub(super) fn is_surely_coinbase(header: &Header) -> bool {
    header.position("productid makerorderid").is_some()
        || ["trade_id,side,size,price,time", "time,trade_id,price,size,side"]
            .iter()
            .any(|line| header.is(line, ""))
}
