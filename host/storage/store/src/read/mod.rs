//! What readers compute from the rows: ranges, aggregates and bars. None makes the writer wait.

pub(crate) mod bars;
pub(crate) mod block;
pub(crate) mod books;
pub(crate) mod extent;
pub(crate) mod filter;
pub(crate) mod flagged;
pub(crate) mod load;
pub(crate) mod merge;
pub(crate) mod packed_bars;
pub(crate) mod range;
pub(crate) mod reader;
pub(crate) mod scan;
pub(crate) mod search;
pub(crate) mod since;
pub(crate) mod step;
pub(crate) mod sums;
pub(crate) mod tail;
#[cfg_attr(target_arch = "x86_64", expect(unsafe_code, reason = "instructions of some processors"))]
pub(crate) mod vectors;
