//! Many symbols at one cut, for the functions that are about one symbol each.

use crate::client::{Shared, zepto_client};
use crate::error::zepto_error;
use crate::handle::Out;
use crate::selection::{ParsedSelection, with_selection, zepto_selection};
use crate::status::*;
use crate::symbols::zepto_names;
use std::sync::Arc;

/// Takes a cut of the selected symbols that have a tick in the selected times. `names` receives
/// them in order. `at_cut` receives a client whose bars, books, quotes, trades, last ticks,
/// aggregates and scans of these names all read that cut; it refuses other names, and
/// `zepto_range`. Ask it in the order of the names and for the selected times: then one request
/// brings the bars of a hundred symbols. Free both, in any order. Since 1.17.
/// [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `selection` readable, `at_cut` and `names` writable, `error`
/// NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_many_symbols(
    client: *const zepto_client,
    selection: *const zepto_selection,
    at_cut: *mut *mut zepto_client,
    names: *mut *mut zepto_names,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |shared: &Arc<Shared>, ParsedSelection { client, selection, .. }| {
        // SAFETY: guaranteed by the caller.
        let at_cut = unsafe { Out::clear(at_cut, "at_cut") };
        // SAFETY: guaranteed by the caller.
        let names = unsafe { Out::clear(names, "names") }?;
        let at_cut = at_cut?;
        let many = shared.block_on(client.many_symbols(selection))??;
        let all = many.series().iter().map(|series| series.symbol.clone());
        names.put(zepto_names(many.ids().iter().copied().zip(all).collect()))?;
        at_cut.put(shared.with(many.client().clone()))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_selection(client, selection, error, body) }
}
