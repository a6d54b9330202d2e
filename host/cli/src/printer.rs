//! Prints the ticks of many symbols as they come: as a table, as CSV or as JSON Lines.

use std::collections::BTreeMap;

use jiff::tz::TimeZone;
use zepto_abi::Tick;
use zepto_client::{Client, ClientError};
use zepto_console::argument::{show_kind, show_time_in};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::table::Table;
use zepto_export::{Lines, Text};
use zepto_feed::decimal::Units;
use zepto_store::query::price_of;

use crate::query::show::price;

/// Prints and flushes on another thread, so that a signal ends the wait for a slow reader.
pub async fn print(text: String) -> Result<(), Failure> {
    let printed = tokio::task::spawn_blocking(move || format::print(&text)).await;
    printed.map_err(|error| Failure::failed("cannot write the output", error))?
}

/// Formats batches of ticks, and keeps the names of symbols and the widths of columns between them.
pub struct TickPrinter {
    pub names: BTreeMap<u32, String>,
    /// `None` for a table.
    lines: Option<Lines>,
    widths: Vec<usize>,
    pub zone: TimeZone,
}

impl TickPrinter {
    /// Begins the output. That of CSV has a header, unless an earlier run has printed it.
    pub async fn begin(
        csv: bool,
        json: bool,
        zone: TimeZone,
        has_header: bool,
    ) -> Result<Self, Failure> {
        let text = csv.then_some(Text::Csv).or(json.then_some(Text::Json));
        print(text.filter(|_| !has_header).map(Text::header).unwrap_or_default()).await?;
        Ok(Self { names: BTreeMap::new(), lines: text.map(Lines::new), widths: Vec::new(), zone })
    }

    /// Asks the cluster for the names of those symbol ids that have none yet.
    pub async fn learn_names(
        &mut self,
        client: &Client,
        ids: impl Iterator<Item = u32>,
    ) -> Result<(), ClientError> {
        let mut new: Vec<u32> = ids.filter(|id| !self.names.contains_key(id)).collect();
        if !new.is_empty() {
            new.sort_unstable();
            new.dedup();
            for (id, name) in new.iter().zip(client.symbol_names(&new).await?) {
                let why = "has no name, or the identity has lost the right to it";
                let unknown = || ClientError::Failed(format!("the symbol id {id} {why}"));
                self.names.insert(*id, name.ok_or_else(unknown)?);
            }
        }
        Ok(())
    }

    /// Formats the next ticks. A symbol whose name is unknown is left empty.
    pub fn text(&mut self, ticks: &[Tick]) -> String {
        let name = |tick: &Tick| self.names.get(&tick.symbol).map_or("", String::as_str);
        if let Some(lines) = &mut self.lines {
            lines.clear();
            ticks.iter().for_each(|tick| lines.tick(name(tick), tick));
            return String::from_utf8_lossy(lines.bytes()).into_owned();
        }
        Table::of(ticks)
            .left("EVENT TIME", |tick| show_time_in(tick.event_time_ns, &self.zone))
            .left("SYMBOL      ", |tick| name(tick))
            .left("KIND ", |tick| show_kind(tick.kind))
            .right("       PRICE", |tick| price(price_of(tick)))
            .right("        SIZE", |tick| Units(tick.size.into()))
            .page(&mut self.widths)
    }
}
