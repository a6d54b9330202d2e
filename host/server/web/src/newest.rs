//! The last ticks or rows of a range.

use crate::Subject;
use crate::text::{age_s, decimal, time};
use serde_json::{Value, json};
use zepto_client::market::{BookKind, word};
use zepto_client::query::{KindSet, price_of, show_kind};
use zepto_client::rows::{self, Assembler, Row, WIDEST_ROW_TICKS};
use zepto_client::tables::Fields;
use zepto_client::{Client, ClientError, Kind, Tick};

/// How many the page shows.
const SHOWN: usize = 20;

impl Subject {
    /// The last ticks or rows, the newest first, and what answers about the symbol may lack.
    ///
    /// # Errors
    /// Those of a query.
    pub async fn newest(&self, client: &Client) -> Result<Value, ClientError> {
        let table = self.row_table(client).await?;
        let series = self.series(Some(if table.is_some() { rows::KINDS } else { KindSet::ALL }));
        let count = if table.is_some() { SHOWN * WIDEST_ROW_TICKS } else { SHOWN };
        let gaps = client.check_gaps(Some(&series)).await?;
        let ticks = client.last_matching(series, self.times, count, |_| true).await?;
        let mut answer = match table {
            Some(table) => of_rows(&table.fields, &ticks),
            None => json!({ "ticks": Vec::from_iter(ticks.iter().rev().map(tick)) }),
        };
        answer["age_s"] = json!(ticks.last().map(|last| age_s(last.event_time_ns)));
        answer["warning"] = json!(gaps.end().await.or(gaps.known));
        Ok(answer)
    }
}

fn of_rows(fields: &Fields, ticks: &[Tick]) -> Value {
    let shown = |row: Row<'_>| {
        let values = fields.iter().enumerate().map(|(at, field)| {
            row.word(at).map(|word| rows::Value::of_word(word, field.holds).to_string())
        });
        json!({ "time": time(row.head().event_time_ns), "values": Vec::from_iter(values) })
    };
    let mut assembler = Assembler::default();
    let rows = Vec::from_iter(ticks.iter().filter_map(|tick| assembler.take(tick).map(shown)));
    json!({
        "fields": Vec::from_iter(fields.iter().map(|field| field.name.to_string())),
        "rows": Vec::from_iter(rows.into_iter().rev().take(SHOWN)),
    })
}

/// The kind of a tick. The events of orders share one kind, so their marks name them.
fn kind_name(tick: &Tick) -> String {
    let is_order_event = tick.kind == Kind::OTHER && BookKind::of(tick) == Some(BookKind::Orders);
    match is_order_event.then(|| word::parts(tick.user[1]).0) {
        Some(word::mark::ADD) => "add".into(),
        Some(word::mark::MODIFY) => "modify".into(),
        Some(word::mark::CANCEL) => "cancel".into(),
        _ => show_kind(tick.kind),
    }
}

fn tick(tick: &Tick) -> Value {
    json!({
        "time": time(tick.event_time_ns), "kind": kind_name(tick), "side": word::side_of(tick),
        "price": price_of(tick).and_then(decimal), "size": decimal(tick.size),
    })
}
