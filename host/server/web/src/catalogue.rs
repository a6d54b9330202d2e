//! The tables and the symbols that a reader may see, with their sizes and dates.

use crate::Search;
use crate::text::{self, age_s, time};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use zepto_client::query::Summary;
use zepto_client::rows::NARROW_FIELDS;
use zepto_client::tables::{TableRef, Tables, refused};
use zepto_client::{Client, ClientError};

/// Symbols in an answer.
const SHOWN: usize = 200;

/// The query string of a request for the catalogue.
#[derive(Debug, Deserialize)]
pub struct CatalogueQuery {
    /// A part of the names of the listed symbols.
    #[serde(default)]
    text: String,
    /// Their table; without it, all.
    table: Option<TableRef>,
}

/// What one or more symbols have in a table.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Holding {
    table: u16,
    symbols: u64,
    ticks: u64,
    first_ns: u64,
    last_ns: u64,
}

impl CatalogueQuery {
    /// All tables, and the symbols that match best. It holds only these, whatever the cluster has.
    ///
    /// # Errors
    /// Those of a scan, or the reader sees no table of that name.
    pub async fn answer(
        &self,
        client: &Client,
        has_table: impl Fn(u16) -> bool,
        has_symbol: impl Fn(&str) -> bool,
    ) -> Result<Value, ClientError> {
        let mut defined = client.tables_at_node().await?;
        defined.retain(&has_table);
        let listed = self.table.as_ref().map(|table| defined.number_of(table)).transpose();
        let listed = listed.map_err(|why| refused(&why))?;
        let mut tables =
            BTreeMap::from_iter(defined.iter().map(|it| (it.number, Holding::none(it.number))));
        let mut search = Search::new(&self.text, SHOWN);
        let take = |table, name: String, summary: Summary| {
            if let Some(holding) = Holding::of(table, &summary)
                && has_table(table)
                && has_symbol(&name)
            {
                tables.entry(table).or_insert(Holding::none(table)).add(holding);
                search.offer(&name, || listed.is_none_or(|it| it == table).then_some(holding));
            }
        };
        let gaps = client.check_gaps(None).await?;
        client.each_summary(take).await?;
        let warning = gaps.end().await.or(gaps.known);
        let table = |holding: &Holding| {
            let mut answer = holding.json(&defined);
            let fields =
                defined.numbered(holding.table).into_iter().flat_map(|it| it.fields.iter());
            answer["fields"] = fields.map(|it| it.name.to_string()).collect();
            answer
        };
        let symbol = |(name, holding): (&str, &Holding)| {
            let mut answer = holding.json(&defined);
            answer["name"] = name.into();
            answer
        };
        Ok(json!({
            "tables": Vec::from_iter(tables.values().map(table)),
            "symbols": Vec::from_iter(search.best().map(symbol)),
            "has_more": search.has_more(),
            "warning": warning,
        }))
    }
}

impl Holding {
    fn none(table: u16) -> Self {
        Self { table, symbols: 0, ticks: 0, first_ns: u64::MAX, last_ns: 0 }
    }

    fn of(table: u16, summary: &Summary) -> Option<Self> {
        let Summary { ticks, first_time_ns, last_time_ns, .. } = *summary;
        Some(Self { table, symbols: 1, ticks, first_ns: first_time_ns?, last_ns: last_time_ns? })
    }

    fn add(&mut self, more: Self) {
        self.symbols += more.symbols;
        self.ticks += more.ticks;
        self.first_ns = self.first_ns.min(more.first_ns);
        self.last_ns = self.last_ns.max(more.last_ns);
    }

    fn json(&self, defined: &Tables) -> Value {
        let table = defined.numbered(self.table);
        // A wider row is several ticks, and only a read of all could count the whole ones.
        let is_of_rows = table.is_some_and(|it| (1..=NARROW_FIELDS).contains(&it.fields.len()));
        let dates = (self.symbols > 0).then(|| {
            json!({
                "first": time(self.first_ns), "last": time(self.last_ns),
                "age_s": age_s(self.last_ns),
            })
        });
        json!({
            "table": text::table(defined, self.table),
            "symbols": self.symbols,
            "count": self.ticks,
            "unit": if is_of_rows { "row" } else { "tick" },
            "dates": dates,
        })
    }
}
