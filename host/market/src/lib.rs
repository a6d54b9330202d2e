//! Order books and best quotes from the ticks of one symbol.
//!
//! A [`Builder`] takes ticks in the order of a scan, and keeps their [`Book`].
//!
//! Architecture invariant: the crate does no I/O, and its memory is that of the book.
#![forbid(unsafe_code)]

mod book;
mod builder;
mod order;

pub use book::{Book, BookError, BookKind, Level, Quote};
pub use builder::{Builder, effective_ns};
pub use order::is_of_snapshot;
