//! Selects the ticks of many symbols: for a scan, for last ticks and for a subscriber.

use crate::client::{self, Shared, zepto_client};
use crate::error::{Failure, check_flags, zepto_error};
use crate::query::{range_of, table_of, timeout_of};
use crate::sized::{self, extensible};
use crate::status::*;
use crate::text::zepto_str;
use ::zepto_client::Client;
use ::zepto_client::query::KindSet;
use ::zepto_client::scan::{ColumnSet, Selection, Symbols};
use std::sync::Arc;

/// Select all symbols of the table, instead of names or a prefix. Since 1.8.
pub const ZEPTO_SELECT_ALL_SYMBOLS: u32 = 1;
/// Has no effect since 1.17: every scan fails after its last batch if retention has dropped ticks
/// before the scan reached them. Since 1.11.
pub const ZEPTO_SELECT_COMPLETE: u32 = 2;

/// The column `sequence` of a scan.
pub const ZEPTO_COLUMN_SEQUENCE: u32 = 1;
/// `time`: the event time.
pub const ZEPTO_COLUMN_TIME: u32 = 2;
/// `kind`, as a name such as "trade".
pub const ZEPTO_COLUMN_KIND: u32 = 4;
/// `price`: decimal128(19, 9).
pub const ZEPTO_COLUMN_PRICE: u32 = 8;
/// `size`: decimal128(20, 9).
pub const ZEPTO_COLUMN_SIZE: u32 = 16;
/// `flags`.
pub const ZEPTO_COLUMN_FLAGS: u32 = 32;
/// `received`: the receive time.
pub const ZEPTO_COLUMN_RECEIVE_TIME: u32 = 64;
/// `user_0` and `user_1`.
pub const ZEPTO_COLUMN_USER: u32 = 128;

const _: () = {
    let all = [
        (ZEPTO_COLUMN_SEQUENCE, ColumnSet::SEQUENCE),
        (ZEPTO_COLUMN_TIME, ColumnSet::TIME),
        (ZEPTO_COLUMN_KIND, ColumnSet::KIND),
        (ZEPTO_COLUMN_PRICE, ColumnSet::PRICE),
        (ZEPTO_COLUMN_SIZE, ColumnSet::SIZE),
        (ZEPTO_COLUMN_FLAGS, ColumnSet::FLAGS),
        (ZEPTO_COLUMN_RECEIVE_TIME, ColumnSet::RECEIVE_TIME),
        (ZEPTO_COLUMN_USER, ColumnSet::USER),
    ];
    let mut i = 0;
    while i < all.len() {
        assert!(all[i].0 == all[i].1.0 as u32);
        i += 1;
    }
};

/// The ticks of many symbols. Zero the struct and set the fields you need, among them exactly one
/// of `symbols`, `prefix` and `ZEPTO_SELECT_ALL_SYMBOLS`. Since 1.8.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_selection {
    /// `sizeof` of this struct.
    pub struct_size: u32,
    /// Table of the symbols.
    pub table: u32,
    /// Symbol names. One that has no id fails with `ZEPTO_E_NOT_FOUND`.
    pub symbols: *const zepto_str,
    /// Number of names.
    pub symbols_len: usize,
    /// Selects all symbols whose names begin with it.
    pub prefix: zepto_str,
    /// Start of the range of event times, inclusive, ns since 1970.
    pub from_ns: u64,
    /// End of the range, exclusive; 0 is no end.
    pub to_ns: u64,
    /// Kinds of ticks: bit k % 64 of word k / 64 selects kind k. All zero selects all kinds, and in
    /// `zepto_last_ticks` trades.
    pub kinds: [u64; 4],
    /// Time for each answer of the cluster, ns; 0 is 10 seconds.
    pub timeout_ns: u64,
    /// `ZEPTO_SELECT_*`.
    pub flags: u32,
    /// Only for scans: the `ZEPTO_COLUMN_*` that follow `symbol` and `table_id`; 0 is all.
    pub columns: u32,
}
extensible!(zepto_selection = 104);

impl zepto_selection {
    /// # Safety
    /// The names and the prefix must be readable.
    unsafe fn parse(&self) -> Result<Selection, Failure> {
        check_flags(self.flags, ZEPTO_SELECT_ALL_SYMBOLS | ZEPTO_SELECT_COMPLETE)?;
        check_flags(self.columns, ColumnSet::ALL.0.into())?;
        // SAFETY: guaranteed by the caller.
        let names = unsafe { zepto_str::read_all(self.symbols, self.symbols_len, "symbols") }?;
        // SAFETY: guaranteed by the caller.
        let prefix = unsafe { self.prefix.read("prefix") }?;
        let symbols = match (names.len(), prefix.len(), self.flags & ZEPTO_SELECT_ALL_SYMBOLS) {
            (1.., 0, 0) => Symbols::Named(names),
            (0, 1.., 0) => Symbols::Prefix(prefix.to_owned()),
            (0, 0, 1..) => Symbols::All,
            _ => return Err(Failure::invalid("select either names, or a prefix, or all symbols")),
        };
        let mut selection = Selection::of(symbols).during(range_of(self.from_ns, self.to_ns));
        selection.table = table_of(self.table)?;
        if self.kinds != [0; 4] {
            selection.kinds = KindSet::of_words(self.kinds);
        }
        if self.columns != 0 {
            selection.columns = ColumnSet(self.columns as u8);
        }
        Ok(selection)
    }
}

/// A selection, checked and converted.
pub(crate) struct ParsedSelection {
    /// The client, with the timeout of the selection.
    pub client: Client,
    pub selection: Selection,
    /// As the program wrote it.
    pub given: zepto_selection,
}

/// Runs the body of a function that takes a selection.
///
/// # Safety
/// Same as the C functions.
pub(crate) unsafe fn with_selection(
    client: *const zepto_client,
    selection: *const zepto_selection,
    error: *mut *mut zepto_error,
    body: impl FnOnce(&Arc<Shared>, ParsedSelection) -> Result<(), Failure>,
) -> zepto_status {
    let body = |zepto_client { shared, .. }: &zepto_client| {
        // SAFETY: guaranteed by the caller.
        let given = unsafe { sized::read(selection) }?;
        // SAFETY: guaranteed by the caller.
        let selection = unsafe { given.parse() }?;
        let client = shared.client.within(timeout_of(given.timeout_ns));
        body(shared, ParsedSelection { client, selection, given })
    };
    // SAFETY: guaranteed by the caller.
    unsafe { client::with_client(client, error, body) }
}
