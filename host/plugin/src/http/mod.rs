//! HTTP requests of plugins: checked during the plugin's call, and made by tasks of the manager.

mod body;
mod client;
mod prepare;
mod sign;

pub use body::FileBody;
pub use client::{Part, perform};
pub use prepare::{Prepared, prepare};
