//! The web page of a node: its files, and the JSON that it shows.
//!
//! It is a front end of the client, and only reads. The node serves it, and decides who may see
//! what. `page/answers.d.ts` has the types of the JSON, which is private to the page.

#![forbid(unsafe_code)]

mod cluster;
mod files;
mod members;
mod partitions;
mod problems;
mod rates;
mod search;
mod ticks;

pub use cluster::ClusterView;
pub use files::{CONTENT_POLICY, FILES, File};
pub use search::Search;
pub use ticks::SymbolQuery;
