//! Finds the rows of a block that a join needs. Most best prices are replaced before any trade.

use crate::word::{self, mark};
use crate::{BookKind, Extras};
use zepto_abi::Kind;
use zepto_store::reading::Block;

/// The rows of a block of one symbol, without the best prices that a later one replaces before the
/// time of the next trade. `None` unless the block has only trades and prices, all without venues.
/// `wanted` is the kind of book that was chosen.
pub(crate) fn needed_rows(block: &Block, wanted: Option<BookKind>) -> Option<Vec<u32>> {
    let Block { kinds, event_times_ns: times, user: [first_words, words], .. } = block;
    let is_simple = |kind: &u8| matches!(*kind, Kind::TRADE | Kind::BID | Kind::ASK);
    let has_extras = |(first, second): (&u64, &u64)| Extras::are_in([*first, *second]);
    // Unlike `all`, a fold uses vectors.
    let are_simple = kinds.iter().fold(true, |all, kind| all & is_simple(kind));
    if !are_simple || kinds.len() != times.len() || first_words.iter().zip(words).any(has_extras) {
        return None;
    }
    let mark_in = |row: usize| {
        let (mark, side, _) = word::parts(words.get(row).copied().unwrap_or(0));
        (mark, side)
    };
    // The mark and side of the prices that are left out. Others take effect in other ways.
    let plain = mark_in(kinds.iter().position(|kind| *kind != Kind::TRADE)?);
    match (plain, wanted) {
        ((0, 0), Some(BookKind::Top)) | ((mark::BEST, 0), None | Some(BookKind::Top)) => {}
        _ => return None,
    }
    // From the last row to the first, and without a branch: kinds follow each other at random.
    let mut rows = vec![0; kinds.len()];
    let mut free = kinds.len();
    // A bit for each side that has a later price before the next other row, and that row's time.
    // The next block may begin with a trade of the last time.
    let (mut replaced, mut other_ns) = (0u8, *times.last()?);
    for (row, (&kind, &time_ns)) in kinds.iter().zip(times).enumerate().rev() {
        let is_plain = (kind != Kind::TRADE) & (mark_in(row) == plain);
        let side = u8::from(is_plain) << u8::from(kind == Kind::BID);
        rows[free - 1] = row as u32;
        free -= usize::from(replaced & side == 0);
        replaced = (replaced | (side * u8::from(time_ns < other_ns))) * u8::from(is_plain);
        other_ns = core::hint::select_unpredictable(is_plain, other_ns, time_ns);
    }
    rows.drain(..free);
    Some(rows)
}
