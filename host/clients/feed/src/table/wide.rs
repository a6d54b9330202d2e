//! Wide files, which have a column for the price and the size of each level of a book.

use std::collections::BTreeMap;

use super::header::{self, is_among};
use super::layout::Pair;
use super::search::Search;
use crate::error::HeaderError;
use crate::options::Role;

const ROLES: [Role; 4] = [Role::BidPrice, Role::BidSize, Role::AskPrice, Role::AskSize];
/// Most levels of a side.
const LEVELS_MAX: usize = 10_000;

/// The number of a level, and the index of a role, for a name such as `bids[0].price`, `bid_sz_01`
/// or `AskVolume5`.
fn level_of(name: &str) -> Option<(u32, usize)> {
    let name = header::plain(name);
    let (front, rest) = name.split_at(name.find(|c: char| c.is_ascii_digit())?);
    let back = rest.trim_start_matches(|c: char| c.is_ascii_digit());
    let number = rest[..rest.len() - back.len()].parse().ok()?;
    // `bids.0` is the first value of each level in a list.
    let singular = front.strip_suffix('s').filter(|_| !back.is_empty()).unwrap_or(front);
    let is_it = |role: &Role| {
        let (usual, rare) = header::names_of(*role);
        [usual, rare].iter().any(|names| is_among(&format!("{singular}{back}"), names))
    };
    Some((number, ROLES.iter().position(is_it)?))
}

/// Makes the first level the quote, unless the file has other prices and `has_depth` is false.
/// Returns the further levels that are kept.
///
/// # Errors
/// A level that is kept lacks a column.
pub(super) fn find(
    search: &mut Search<'_>,
    has_depth: bool,
) -> Result<Vec<[Pair; 2]>, HeaderError> {
    let header = search.header;
    let mut levels = BTreeMap::<u32, [Option<usize>; 4]>::new();
    let mut has_prices = search.is_said(Role::Price);
    for column in (0..header.len()).filter(|column| search.is_open(*column)) {
        match level_of(&header.fields()[column]).filter(|_| header.has_names()) {
            Some((number, role)) => levels.entry(number).or_default()[role] = Some(column),
            None => has_prices |= header.is_price(column),
        }
    }
    let complete = |[a, b, c, d]: &[Option<usize>; 4]| Some([(*a)?, (*b)?, (*c)?, (*d)?]);
    let is_wanted = has_depth && levels.len() > 1 || !has_prices;
    let is_said = ROLES.iter().any(|role| search.is_said(*role));
    let first = levels.values().next().and_then(complete).filter(|_| is_wanted && !is_said);
    let Some(first) = first else { return Ok(Vec::new()) };
    ROLES.into_iter().zip(first).for_each(|(role, column)| search.say(role, column));
    if has_depth && levels.len() > LEVELS_MAX {
        return Err(HeaderError::TooManyLevels { most: LEVELS_MAX });
    }
    let mut deeper = Vec::new();
    for (number, columns) in levels.iter().skip(1) {
        columns.iter().flatten().for_each(|column| search.close(*column));
        if !has_depth {
            continue;
        }
        let all @ [bid, bid_size, ask, ask_size] =
            complete(columns).ok_or(HeaderError::PartialLevel { number: *number })?;
        search.used.extend(all.map(|column| (format!("level {number}"), column)));
        let pair = |price, size| Pair { price, size: Some(size) };
        deeper.push([pair(bid, bid_size), pair(ask, ask_size)]);
    }
    Ok(deeper)
}
