//! Finds the table in which to open a symbol.

use futures_util::{StreamExt as _, stream};
use serde::Deserialize;
use serde_json::{Value, json};
use zepto_client::query::Series;
use zepto_client::tables::TableRef;
use zepto_client::{Client, ClientError};
use zepto_core::limits::TABLES_MAX;

/// Tables that are asked at once.
const AT_ONCE: usize = 8;

/// The query string of a request for the table of a symbol.
#[derive(Debug, Deserialize)]
pub struct HomeQuery {
    /// The name.
    pub symbol: String,
    /// The table that the visitor has looked at last.
    #[serde(default)]
    preferred: TableRef,
}

impl HomeQuery {
    /// The preferred table if the symbol has ticks there, or else the first one in which it has.
    /// Without any, it is the first one that the reader may see.
    ///
    /// # Errors
    /// Those of a query.
    pub async fn answer(
        &self,
        client: &Client,
        has_table: impl Fn(u16) -> bool,
    ) -> Result<Value, ClientError> {
        let defined = client.tables_at_node().await?;
        let mut tables = Vec::from_iter((0..TABLES_MAX).filter(|table| has_table(*table)));
        let preferred = defined.number_of(&self.preferred).ok();
        tables.sort_by_key(|table| Some(*table) != preferred);
        let mut home = tables.first().copied().unwrap_or(0);
        let count = async |table| {
            let series = Series { table, symbol: self.symbol.clone(), kinds: None };
            client.count(series, ..).await.map(|ticks| (ticks > 0).then_some(table))
        };
        let mut counted = stream::iter(tables).map(count).buffered(AT_ONCE);
        while let Some(found) = counted.next().await {
            if let Some(table) = found? {
                home = table;
                break;
            }
        }
        Ok(json!({ "table": crate::text::table(&defined, home) }))
    }
}
