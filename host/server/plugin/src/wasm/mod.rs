//! Wasm plugins: scanned, compiled, and run in a sandbox with deadlines and a memory limit.

mod cache;
mod engine;
mod fault;
mod image;
mod imports;
mod instance;
mod limiter;
mod printed;
mod scan;
mod ticker;
mod wasi;

pub use engine::{Engines, Module};
pub(crate) use image::{take_bytes, with_exported_globals};
pub use instance::WasmInstance;
pub use scan::{Scan, scan};
pub use ticker::Ticker;
pub use wasi::is_closed;
