//! The web page of a node: its files, and the JSON that it shows.
//!
//! It is a front end of the client, and only reads. The node serves it, and decides who may see
//! what. `page/answers.d.ts` has the types of the JSON, which is private to the page.

#![forbid(unsafe_code)]

mod book;
mod catalogue;
mod chart;
mod clients;
mod cluster;
mod download;
mod files;
mod home;
mod latest;
mod members;
mod newest;
mod partitions;
mod problems;
mod rates;
mod search;
mod subject;
mod text;

pub use catalogue::CatalogueQuery;
pub use clients::clients;
pub use cluster::ClusterView;
pub use download::Download;
pub use files::{CONTENT_POLICY, FILES, File};
pub use home::HomeQuery;
pub use latest::Latest;
pub use search::Search;
pub use subject::{Subject, SymbolQuery};
