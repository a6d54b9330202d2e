//! Acknowledged ticks that answers may lack.

use crate::client::{Shared, zepto_client};
use crate::error::zepto_error;
use crate::query::{ParsedQuery, with_query, zepto_query};
use crate::sized::{self, extensible};
use crate::status::zepto_status;
use std::sync::Arc;

/// Acknowledged ticks that answers may lack, although the queries succeed.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_gaps {
    /// `sizeof` of this struct.
    pub struct_size: u32,
    /// Number of partitions whose ticks are still returning from snapshots.
    pub returning_partitions: u32,
    /// When the node last noticed that ticks were lost, or may have been in a power cut, ns since
    /// 1970; 0 if no loss is on record. With a journal, a loss stays on record until an operator
    /// clears it, otherwise for a day.
    pub lost_at_ns: u64,
    /// Changes whenever a partition begins empty again or is shortened; 0 for an unknown symbol.
    pub generation: u64,
}
extensible!(zepto_gaps = 24);

/// Tells whether ticks of a series were lost, or are still returning from snapshots. With an empty
/// symbol, it tells this about all series. Only `table`, `symbol` and `timeout_ns` of the query
/// count. Since 1.4.
/// [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_aggregate_get`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_gaps_get(
    client: *const zepto_client,
    query: *const zepto_query,
    out: *mut zepto_gaps,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |shared: &Arc<Shared>, ParsedQuery { client, series, within, .. }| {
        let series = (!series.symbol.is_empty()).then_some((series.table, series.symbol));
        let gaps = shared.block_on(client.gaps(series, within))??;
        let gaps = zepto_gaps {
            struct_size: size_of::<zepto_gaps>() as u32,
            returning_partitions: gaps.returning,
            lost_at_ns: gaps.lost.first().map_or(0, |loss| loss.at_ms.saturating_mul(1_000_000)),
            generation: gaps.generation,
        };
        // SAFETY: guaranteed by the caller.
        unsafe { sized::write(out, &gaps) }
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_query(client, query, error, body) }
}
