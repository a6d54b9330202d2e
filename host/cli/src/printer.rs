//! Prints the ticks or rows of many symbols as they come: as a table, as CSV or as JSON Lines.

use std::collections::BTreeMap;

use jiff::tz::TimeZone;
use zepto_abi::Tick;
use zepto_client::rows::{Joined, RowBlock, RowJoiner, Value};
use zepto_client::tables::Fields;
use zepto_client::{Client, ClientError};
use zepto_console::argument::{show_kind, show_time_in};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::table::{Table, or_dash};
use zepto_export::{Lines, Text};
use zepto_feed::decimal::Units;
use zepto_store::query::price_of;

use crate::query::show::price;
use crate::selection::ChosenTable;

/// Prints and flushes on another thread, so that a signal ends the wait for a slow reader.
pub async fn print(text: String) -> Result<(), Failure> {
    let printed = tokio::task::spawn_blocking(move || format::print(&text)).await;
    printed.map_err(|error| Failure::failed("cannot write the output", error))?
}

/// How lines look. It keeps the widths of a table's columns between them.
pub struct Style {
    /// `None` for a table.
    text: Option<Text>,
    widths: Vec<usize>,
    pub zone: TimeZone,
}

impl Style {
    /// The style of `--csv` and `--json`.
    pub fn new(csv: bool, json: bool, zone: TimeZone) -> Self {
        let text = csv.then_some(Text::Csv).or(json.then_some(Text::Json));
        Self { text, widths: Vec::new(), zone }
    }

    /// What comes before the first row with these fields, or without any before the first tick.
    pub fn header(&self, fields: &Fields) -> String {
        let of =
            |text: Text| if fields.is_empty() { text.header() } else { text.row_header(fields) };
        self.text.map(of).unwrap_or_default()
    }

    /// Formats the next rows.
    pub fn rows(&mut self, fields: &Fields, rows: &RowBlock) -> String {
        if let Some(text) = self.text {
            let mut bytes = Vec::new();
            text.rows(fields, rows, &mut bytes);
            return String::from_utf8_lossy(&bytes).into_owned();
        }
        if rows.is_empty() {
            return String::new();
        }
        let mut table = Table::of(rows.names().enumerate())
            .left("SYMBOL", |(_, name)| *name)
            .left("TIME", |(row, _)| show_time_in(rows.times_ns[*row], &self.zone));
        for (field, words) in fields.iter().zip(&rows.fields) {
            let value = |row| Some(words.value(row, field.holds)).filter(|it| *it != Value::Empty);
            table = table.right(&field.name.to_uppercase(), |(row, _)| or_dash(value(*row)));
        }
        table.page(&mut self.widths)
    }
}

/// The text of some ticks.
pub struct Printed {
    pub text: String,
    /// Its lines, apart from headings.
    pub lines: u64,
    /// The ticks that it stands for. There are more only if the limit is reached.
    pub ticks: usize,
}

/// Formats batches of the ticks of one table, and keeps the names of symbols between them.
pub struct TickPrinter {
    pub names: BTreeMap<u32, String>,
    pub style: Style,
    lines: Option<Lines>,
    /// Set if the table has rows.
    joiner: Option<RowJoiner>,
}

impl TickPrinter {
    /// Begins the output. That of CSV has a header, unless an earlier run has printed it.
    pub async fn begin(
        client: &Client,
        table: &ChosenTable,
        style: Style,
        has_header: bool,
    ) -> Result<Self, Failure> {
        let header = match &table.with_fields {
            _ if has_header => String::new(),
            Some(table) => style.header(&table.fields),
            None => style.header(&Fields::default()),
        };
        print(header).await?;
        Ok(Self::of(client, table, style))
    }

    /// A printer of the ticks or rows of a table, which prints no header.
    pub fn of(client: &Client, table: &ChosenTable, style: Style) -> Self {
        let joiner = table.with_fields.clone().map(|table| RowJoiner::new(client, table));
        Self { joiner, ..Self::new(style) }
    }

    /// A printer of plain ticks, which prints no header.
    pub fn new(style: Style) -> Self {
        Self { names: BTreeMap::new(), lines: style.text.map(Lines::new), style, joiner: None }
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

    /// Formats the next ticks, in up to `limit` lines. A symbol without a name is left empty.
    pub async fn format(&mut self, ticks: &[Tick], limit: u64) -> Result<Printed, ClientError> {
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        let Some(joiner) = &mut self.joiner else {
            let ticks = &ticks[..limit.min(ticks.len())];
            return Ok(Printed {
                text: self.plain(ticks),
                lines: ticks.len() as u64,
                ticks: ticks.len(),
            });
        };
        let name = |id| self.names.get(&id).cloned().unwrap_or_default();
        let Joined { rows, ticks } = joiner.join(ticks, limit, name).await?;
        let text = self.style.rows(&joiner.table().fields, &rows);
        Ok(Printed { text, lines: rows.len() as u64, ticks })
    }

    /// Formats plain ticks.
    pub fn plain(&mut self, ticks: &[Tick]) -> String {
        let name = |tick: &Tick| self.names.get(&tick.symbol).map_or("", String::as_str);
        if let Some(lines) = &mut self.lines {
            lines.clear();
            ticks.iter().for_each(|tick| lines.tick(name(tick), tick));
            return String::from_utf8_lossy(lines.bytes()).into_owned();
        }
        Table::of(ticks)
            .left("EVENT TIME", |tick| show_time_in(tick.event_time_ns, &self.style.zone))
            .left("SYMBOL      ", |tick| name(tick))
            .left("KIND ", |tick| show_kind(tick.kind))
            .right("       PRICE", |tick| price(price_of(tick)))
            .right("        SIZE", |tick| Units(tick.size.into()))
            .page(&mut self.style.widths)
    }
}
