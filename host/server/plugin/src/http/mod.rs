//! HTTP requests of plugins: checked during the plugin's call, and made by tasks of the manager.

mod body;
mod client;
mod connection;
mod error;
mod pool;
mod prepare;
mod roles;
mod sign;

pub use body::{FileBody, Written};
pub use client::{Client, Part, perform};
pub use prepare::{Prepared, prepare};
