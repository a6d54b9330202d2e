//! Rows with named fields, such as bars, funding rates and signals.
//!
//! ```no_run
//! use zepto_client::rows::{RowEncoder, Value};
//! use zepto_client::scan::Selection;
//!
//! # use zepto_client::{Client, Tick};
//! # async fn example(client: Client, mut send: impl FnMut(&[Tick]), symbol: u32, time_ns: u64)
//! # -> Result<(), Box<dyn std::error::Error>> {
//! let fields = "rate:8,interest:0,delta:float".parse()?;
//! let table = client.create_table_with(&"funding".parse()?, None, &fields).await?;
//!
//! // The ticks of a row go to a producer, in their order.
//! let mut encoder = RowEncoder::new(table.clone());
//! let rate = Value::Decimal { units: -5, decimals: 5 };
//! send(encoder.ticks(symbol, time_ns, &[rate, 24_817_302_911.into(), Value::Empty])?);
//!
//! let mut rows = client.rows(Selection { table: table.number, ..Selection::of("BTC") }).await?;
//! while let Some(block) = rows.next_block().await? {
//!     println!("{}", block.fields[0].value(0, fields[0].holds));
//! }
//! # Ok(()) }
//! ```
//!
//! A row is one tick, or one for every four fields if it has more than five. Every reader here
//! gives a row whole or not at all. [`Client::bars_with`](crate::Client::bars_with) makes longer
//! bars of rows that are bars.

pub(crate) mod bars;
mod encoder;
mod joiner;
mod last;
mod scan;

pub use encoder::RowEncoder;
pub use joiner::{Joined, RowJoiner};
pub use scan::RowScan;
pub use zepto_rows::{
    Assembler, KINDS, Misfit, NARROW_FIELDS, Row, RowBlock, RowError, TickCount, Value,
    WIDEST_ROW_TICKS, Words,
};

use crate::scan::{ColumnSet, Selection};

impl Selection {
    /// The same symbols and times, with the kinds and the columns that rows need.
    #[must_use]
    pub fn of_rows(self) -> Self {
        Self { kinds: KINDS, columns: ColumnSet::ALL, ..self }
    }
}
