//! Ticks as Arrow batches.
//!
//! ```no_run
//! use std::time::Duration;
//! use zepto_arrow::Batches;
//! use zepto_client::scan::{ColumnSet, Selection};
//! use zepto_client::{Client, ClientOptions};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let options = ClientOptions::new(["127.0.0.1:9000"]);
//!     let client = Client::connect(options, Duration::from_secs(10)).await?;
//!
//!     let columns = ColumnSet::TIME | ColumnSet::PRICE;
//!     let scan = client.scan(Selection { columns, ..Selection::of(["ES", "NQ"]) }).await?;
//!     let mut batches = Batches::new(scan);
//!     while let Some(batch) = batches.next_batch().await? {
//!         println!("{:?}", batch["price"]);
//!     }
//!     Ok(())
//! }
//! ```
//!
//! The columns have the names of those in the Parquet files of snapshots. The first two are always
//! there, and a [`ColumnSet`](zepto_client::scan::ColumnSet) chooses the others.
//!
//! | column | type | |
//! |---|---|---|
//! | `symbol` | dictionary of strings | |
//! | `table_id` | uint16 | |
//! | `time` | timestamp(ns, UTC) | null after 2262-04-11; see [`LateTimes`] |
//! | `kind` | dictionary of strings | `trade`, `bid`, `ask`, `fill`, `clear`, `other`, or digits |
//! | `price` | decimal128(19, 9) | null if the tick has none |
//! | `size` | decimal128(20, 9) | |
//! | `flags` | uint8 | |
//! | `received` | timestamp(ns, UTC) | null if the producer gave none, and after that day |
//! | `user_0`, `user_1` | uint64 | never null: pandas would round the others to floats |
//! | `sequence` | uint64 | orders the ticks of a symbol that have the same time |
//!
//! Architecture invariant: only converts; starts no thread, and sends no request of its own.
#![forbid(unsafe_code)]

pub mod answers;
mod batches;
mod columns;
mod floats;
mod late;
pub mod rows;

pub use arrow_array::{RecordBatch, RecordBatchReader};
pub use arrow_schema::{ArrowError, SchemaRef};
pub use batches::Batches;
pub use columns::{batch, columns_named, schema};
pub use floats::floats;
pub use late::LateTimes;
