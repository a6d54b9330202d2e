//! `zepto_client._native`: the calls of the client for Python. Users see only the package around
//! it, and `zepto_client/_native.pyi` has its types.
//!
//! Architecture invariant: parses, calls the client and converts. It never waits with the GIL, and
//! none of its own threads calls Python.
#![forbid(unsafe_code)]

mod connection;
mod each_symbol;
mod errors;
mod frame;
mod market;
mod position;
mod readers;
mod room;
mod rows;
mod runtime;
mod scan;
mod settings;
mod stream;
mod subscriber;
mod subscribing;
mod timeout;
mod values;
mod write_failure;
mod writing;

// Has no code; its manifest gives all front ends one build of their dependencies.
use zepto_features as _;

/// Answers are many large columns. With the allocator of glibc, each would take new pages from the
/// kernel, one small page at a time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[pyo3::pymodule]
mod _native {
    #[pymodule_export]
    use crate::{
        connection::Connection,
        market::{Replay, Stop, bars, book, depths, last_n, no_quotes, quotes, trades},
        rows::{Joiner, RowReader, last_rows, row_kinds, row_schema},
        runtime::end_waits,
        scan::Reader,
        stream::{forget_visits, has_visits, stream},
        subscriber::Subscriber,
        subscribing::{live_books, replay_and_follow, subscribe},
        values::{addresses, floats, kinds, schema, sides_and_ids, time_ns, venues_and_conditions},
        writing::Writing,
    };
    use pyo3::prelude::*;

    #[pymodule_init]
    fn init(_: &Bound<'_, PyModule>) -> PyResult<()> {
        zepto_feed::Flag::spell_with(crate::settings::as_argument);
        Ok(())
    }
}
