//! The eight words of a staged tick. Table and symbol are not among them: the series has them.

use zepto_abi::Tick;

use crate::series::staging::Row;

pub(crate) const SEQUENCE: usize = 0;
pub(crate) const TIME: usize = 1;
pub(crate) const RECEIVE_TIME: usize = 2;
/// Kind in the lowest byte, flags in the next.
pub(crate) const KIND_FLAGS: usize = 3;
pub(crate) const PRICE: usize = 4;
pub(crate) const SIZE: usize = 5;
pub(crate) const USER: [usize; 2] = [6, 7];

/// The fewest bits of a number that [`is_long`].
pub(crate) const LONG_BITS: u8 = 10u64.pow(18).ilog2() as u8 + 1;

/// Whether a price or a size has more than 18 decimal digits.
#[inline(always)]
pub(crate) fn is_long(price: i64, size: u64) -> bool {
    price.unsigned_abs().max(size) >= 10u64.pow(18)
}

/// Packs a tick with the sequence that its partition gave it.
#[inline(always)]
pub(crate) fn pack(tick: &Tick, sequence: u64) -> Row {
    [
        sequence,
        tick.event_time_ns,
        tick.receive_time_ns,
        u64::from(tick.kind) | u64::from(tick.flags) << 8,
        tick.price as u64,
        tick.size,
        tick.user[0],
        tick.user[1],
    ]
}

pub(crate) fn unpack(row: &Row, table: u16, symbol: u32) -> Tick {
    Tick {
        sequence: row[SEQUENCE],
        event_time_ns: row[TIME],
        receive_time_ns: row[RECEIVE_TIME],
        symbol,
        table,
        kind: row[KIND_FLAGS] as u8,
        flags: (row[KIND_FLAGS] >> 8) as u8,
        price: row[PRICE] as i64,
        size: row[SIZE],
        user: [row[USER[0]], row[USER[1]]],
    }
}
