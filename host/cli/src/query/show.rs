//! Prints answers as text or JSON.
//!
//! JSON has integers in the units of the store; text has the same numbers as exact decimals. A
//! missing value is null in JSON and a dash in text.

use std::collections::BTreeMap;

use jiff::tz::TimeZone;
use serde_json::{Map, Value, json};
use zepto_abi::Tick;
use zepto_client::message::Missing;
use zepto_store::query::{Aggregate, Bar, Summary, price_of};

use super::QueryArgs;
use zepto_console::argument::{show_kind, show_time_in};
use zepto_console::failure::Failure;
use zepto_console::format::{self, Align, Table};
use zepto_demo::report::Report;
use zepto_feed::decimal::Units;

const DASH: &str = "-";

/// The nodes whose results an answer lacks.
#[derive(Debug, Default)]
pub(super) struct MissingNodes(Vec<Missing>);

impl MissingNodes {
    /// Prints the missing nodes to standard error.
    pub(super) fn warn(missing: Vec<Missing>) -> Self {
        for part in &missing {
            eprintln!("zepto-host: warning: partial answer: {part}");
        }
        Self(missing)
    }

    /// The JSON fields that mark a partial answer; none for a complete answer.
    fn fields(&self) -> Map<String, Value> {
        let mut fields = Map::new();
        if !self.0.is_empty() {
            let missing =
                self.0.iter().map(|Missing { node, why }| json!({"node": node, "why": why}));
            fields.insert("partial".into(), Value::Bool(true));
            fields.insert("missing".into(), missing.collect());
        }
        fields
    }
}

fn print_object(mut object: Value, missing: &MissingNodes) -> Result<(), Failure> {
    if let Value::Object(fields) = &mut object {
        fields.extend(missing.fields());
    }
    format::print(&format!("{object}\n"))
}

pub(super) fn summary(
    args: &QueryArgs,
    answers: &BTreeMap<String, Summary>,
    missing: &MissingNodes,
) -> Result<(), Failure> {
    let report = Report::of_answers(answers);
    if args.cluster.json {
        return format::print(&summary_json(&report, missing)?);
    }
    use Align::{Left, Right};
    let mut table = Table::new(&[
        ("SYMBOL", Left),
        ("TICKS", Right),
        ("TRADES", Right),
        ("BIDS", Right),
        ("ASKS", Right),
        ("VOLUME", Right),
        ("FIRST", Right),
        ("HIGH", Right),
        ("LOW", Right),
        ("LAST", Right),
        ("VWAP", Right),
    ]);
    for (name, symbol) in &report.symbols {
        table.row([
            name.clone(),
            symbol.ticks.to_string(),
            symbol.trades.to_string(),
            symbol.bids.to_string(),
            symbol.asks.to_string(),
            size(symbol.trade_size),
            price(symbol.first_trade_price),
            price(symbol.high),
            price(symbol.low),
            price(symbol.last_trade_price),
            price(symbol.vwap),
        ]);
    }
    let ticks = format::counted(report.total_ticks, "tick");
    let symbols = format::counted(report.symbols.len() as u64, "symbol");
    format::print(&format!("{}{ticks} of {symbols}\n", table.take_text()))
}

/// The JSON of a summary. A complete answer is exactly the output of [`Report::write_json`].
fn summary_json(report: &Report, missing: &MissingNodes) -> Result<String, Failure> {
    let mut text = Vec::new();
    if missing.0.is_empty() {
        report.write_json(&mut text)?;
    } else {
        let mut object = report.to_json();
        if let Value::Object(fields) = &mut object {
            fields.extend(missing.fields());
        }
        let failed = |error| Failure::failed("cannot write the answer", error);
        text = serde_json::to_vec_pretty(&object).map_err(failed)?;
    }
    text.push(b'\n');
    String::from_utf8(text).map_err(|error| Failure::failed("cannot write the answer", error))
}

pub(super) fn count(
    args: &QueryArgs,
    symbol: Option<&str>,
    ticks: Option<u64>,
    missing: &MissingNodes,
) -> Result<(), Failure> {
    if args.cluster.json {
        return print_object(json!({"symbol": symbol, "ticks": ticks}), missing);
    }
    let text = ticks.map_or_else(|| DASH.to_owned(), |ticks| ticks.to_string());
    format::print(&format!("{text}\n"))
}

pub(super) fn vwap(
    args: &QueryArgs,
    symbol: &str,
    aggregate: Option<&Aggregate>,
    missing: &MissingNodes,
) -> Result<(), Failure> {
    let vwap = aggregate.and_then(Aggregate::vwap);
    let notional = aggregate.filter(|some| !some.overflow()).map(|some| some.notional);
    if args.cluster.json {
        let object = json!({
            "symbol": symbol,
            "vwap_1e9_rounded_down": vwap,
            "vwap": vwap.map(|vwap| Units(vwap.into()).to_string()),
            "ticks": aggregate.map(|some| some.count),
            "size_1e9": aggregate.map(|some| number(some.size)),
            "notional_1e18": notional.map(|notional| notional.to_string()),
        });
        return print_object(object, missing);
    }
    let Some(aggregate) = aggregate else { return format::print("-\n") };
    let exact = vwap.map_or_else(|| "no volume".to_owned(), |vwap| format!("{vwap} x 1e-9"));
    format::print(&format!(
        "vwap      {} ({exact}, rounded down)\nticks     {}\nvolume    {}\nnotional  {}\n",
        price(vwap),
        aggregate.count,
        size(aggregate.size),
        notional.map_or_else(|| "does not fit 128 bits".to_owned(), format::notional),
    ))
}

pub(super) fn last(
    args: &QueryArgs,
    symbol: &str,
    tick: Option<Tick>,
    missing: &MissingNodes,
) -> Result<(), Failure> {
    if args.cluster.json {
        let tick = tick.as_ref().map(tick_json);
        return print_object(json!({"symbol": symbol, "tick": tick}), missing);
    }
    let Some(tick) = tick else { return format::print("no tick\n") };
    let mut table = tick_table();
    table.row(tick_cells(&tick, &args.zone()));
    format::print(&table.take_text())
}

/// Prints bars page by page, and nothing before the first page, since the query may fail.
pub(super) struct Bars {
    json: bool,
    start: String,
    interval_ns: u64,
    zone: TimeZone,
    printed: u64,
    table: Table,
}

impl Bars {
    pub(super) fn new(args: &QueryArgs, symbol: &str, interval_ns: u64) -> Self {
        let symbol = json!(symbol);
        let start = format!("{{\"symbol\":{symbol},\"interval_ns\":{interval_ns},\"bars\":[");
        use Align::{Left, Right};
        let table = Table::new(&[
            ("START                         ", Left),
            ("OPEN", Right),
            ("HIGH", Right),
            ("LOW", Right),
            ("CLOSE", Right),
            ("VOLUME", Right),
            ("VWAP", Right),
            ("TICKS", Right),
        ]);
        Self { json: args.cluster.json, start, interval_ns, zone: args.zone(), printed: 0, table }
    }

    pub(super) fn page(&mut self, bars: &[Bar]) -> Result<(), Failure> {
        let mut text = core::mem::take(&mut self.start);
        for Bar { start_ns, aggregate } in bars {
            if self.json {
                separate(&mut text, self.printed);
                text.push_str(&bar_json(*start_ns, aggregate).to_string());
            } else {
                self.table.row(bar_cells(*start_ns, aggregate, &self.zone));
            }
            self.printed += 1;
        }
        if !self.json {
            text = self.table.take_text();
        }
        format::print(&text)
    }

    pub(super) fn end(self, next_ns: Option<u64>, missing: &MissingNodes) -> Result<(), Failure> {
        if self.json {
            let mut fields = missing.fields();
            fields.insert("next_start_ns".into(), json!(next_ns));
            return format::print(&format!("{}]{}\n", self.start, last_fields(&fields)));
        }
        if let Some(next_ns) = next_ns {
            let (length, next) = (self.interval_ns, show_time_in(next_ns, &self.zone));
            eprintln!(
                "more bars of {length} ns follow; continue with --from {next}, or raise --limit"
            );
        }
        Ok(())
    }
}

/// Prints ticks page by page, like [`Bars`].
pub(super) struct Ticks {
    json: bool,
    start: String,
    zone: TimeZone,
    printed: u64,
    table: Table,
}

impl Ticks {
    pub(super) fn new(args: &QueryArgs, symbol: &str) -> Self {
        let start = format!("{{\"symbol\":{},\"ticks\":[", json!(symbol));
        Self { json: args.cluster.json, start, zone: args.zone(), printed: 0, table: tick_table() }
    }

    pub(super) fn page(&mut self, ticks: &[Tick]) -> Result<(), Failure> {
        let mut text = core::mem::take(&mut self.start);
        for tick in ticks {
            if self.json {
                separate(&mut text, self.printed);
                text.push_str(&tick_json(tick).to_string());
            } else {
                self.table.row(tick_cells(tick, &self.zone));
            }
            self.printed += 1;
        }
        if !self.json {
            text = self.table.take_text();
        }
        format::print(&text)
    }

    pub(super) fn end(self, has_more: bool, missing: &MissingNodes) -> Result<(), Failure> {
        if self.json {
            let mut fields = missing.fields();
            fields.insert("more".into(), Value::Bool(has_more));
            return format::print(&format!("{}]{}\n", self.start, last_fields(&fields)));
        }
        if has_more {
            eprintln!("more ticks follow; raise --limit or narrow --from and --to");
        }
        Ok(())
    }
}

fn separate(text: &mut String, printed: u64) {
    if printed > 0 {
        text.push(',');
    }
}

/// The last fields of an object that already has some, and its closing brace.
fn last_fields(fields: &Map<String, Value>) -> String {
    let fields: String = fields.iter().map(|(k, v)| format!(",{}:{v}", json!(k))).collect();
    format!("{fields}}}")
}

fn bar_json(start_ns: u64, aggregate: &Aggregate) -> Value {
    json!({
        "start_ns": start_ns,
        "open_1e9": aggregate.first.map(|edge| edge.price),
        "high_1e9": aggregate.high,
        "low_1e9": aggregate.low,
        "close_1e9": aggregate.last.map(|edge| edge.price),
        "size_1e9": number(aggregate.size),
        "vwap_1e9_rounded_down": aggregate.vwap(),
        "ticks": aggregate.count,
    })
}

fn bar_cells(start_ns: u64, aggregate: &Aggregate, zone: &TimeZone) -> [String; 8] {
    [
        show_time_in(start_ns, zone),
        price(aggregate.first.map(|edge| edge.price)),
        price(aggregate.high),
        price(aggregate.low),
        price(aggregate.last.map(|edge| edge.price)),
        size(aggregate.size),
        price(aggregate.vwap()),
        aggregate.count.to_string(),
    ]
}

fn tick_json(tick: &Tick) -> Value {
    json!({
        "event_time_ns": tick.event_time_ns,
        "sequence": tick.sequence,
        "kind": show_kind(tick.kind),
        "price_1e9": price_of(tick),
        "size_1e9": tick.size,
        "receive_time_ns": tick.receive_time_ns,
        "flags": tick.flags,
        "user": tick.user,
    })
}

fn tick_table() -> Table {
    use Align::{Left, Right};
    Table::new(&[
        ("EVENT TIME                    ", Left),
        ("KIND ", Left),
        ("       PRICE", Right),
        ("        SIZE", Right),
        ("    USER", Right),
    ])
}

fn tick_cells(tick: &Tick, zone: &TimeZone) -> [String; 5] {
    [
        show_time_in(tick.event_time_ns, zone),
        show_kind(tick.kind),
        price(price_of(tick)),
        Units(tick.size.into()).to_string(),
        tick.user[0].to_string(),
    ]
}

fn price(price: Option<i64>) -> String {
    price.map_or_else(|| DASH.to_owned(), |price| Units(price.into()).to_string())
}

fn size(size: u128) -> String {
    // Overflows only for more than 2^63 ticks of the largest size.
    i128::try_from(size).map_or_else(|_| format!("{size} x 1e-9"), |size| Units(size).to_string())
}

/// A number if it fits 64 bits, otherwise a string.
fn number(size: u128) -> Value {
    u64::try_from(size).map_or_else(|_| json!(size.to_string()), |size| json!(size))
}

#[cfg(test)]
mod tests {
    use zepto_abi::Kind;
    use zepto_store::query::NO_PRICE;

    use super::*;

    fn missing() -> MissingNodes {
        MissingNodes(vec![Missing { node: "b".into(), why: "gone".into() }])
    }

    #[test]
    fn partial_answer_names_missing_nodes() {
        let report = Report::default();
        let whole = summary_json(&report, &MissingNodes::default()).unwrap();
        assert_eq!(whole, "{\n \"total_ticks\": 0,\n \"symbols\": {}\n}\n");
        let partial: Value =
            serde_json::from_str(&summary_json(&report, &missing()).unwrap()).unwrap();
        assert_eq!(partial["partial"], true);
        assert_eq!(partial["missing"], json!([{"node": "b", "why": "gone"}]));
        let closed = format!("{{\"ticks\":[{}", "]".to_owned() + &last_fields(&missing().fields()));
        let streamed: Value = serde_json::from_str(&closed).unwrap();
        assert_eq!(streamed["missing"][0]["node"], "b");
    }

    #[test]
    fn tick_is_shown_completely_and_exactly() {
        let tick = Tick {
            sequence: 9,
            event_time_ns: 1_723_161_599_999_231_384,
            kind: 200,
            flags: 3,
            price: -1_500_000_000,
            size: 1,
            user: [7, u64::MAX],
            ..Tick::default()
        };
        let expected = json!({
            "event_time_ns": 1_723_161_599_999_231_384u64, "sequence": 9, "kind": "200",
            "price_1e9": -1_500_000_000, "size_1e9": 1, "receive_time_ns": 0, "flags": 3,
            "user": [7, u64::MAX],
        });
        assert_eq!(tick_json(&tick), expected);
        let cells = tick_cells(&tick, &TimeZone::UTC);
        assert_eq!(cells[..4], ["2024-08-08T23:59:59.999231384Z", "200", "-1.5", "0.000000001"]);
    }

    #[test]
    fn empty_side_has_no_price() {
        let cases = [(NO_PRICE, 0, 0, None), (0, 0, 0, Some(0)), (NO_PRICE, 5, 0, Some(5))];
        for (flags, price, size, expected) in cases {
            let tick = Tick { kind: Kind::BID, flags, price, size, ..Tick::default() };
            assert_eq!(tick_json(&tick)["price_1e9"], json!(expected), "{tick:?}");
        }
        let tick = Tick { kind: Kind::BID, flags: NO_PRICE, ..Tick::default() };
        assert_eq!(tick_cells(&tick, &TimeZone::UTC)[1..4], ["bid", "-", "0"]);
    }

    #[test]
    fn large_sizes_are_exact() {
        assert_eq!(number(u64::MAX.into()), json!(u64::MAX));
        assert_eq!(number(u128::from(u64::MAX) + 1), json!("18446744073709551616"));
        assert_eq!(size(1_500_000_000), "1.5");
    }
}
