//! Prints answers as text, JSON or CSV.
//!
//! JSON has integers in the units of the store; text has the same numbers as exact decimals. A
//! missing value is null in JSON, a dash in text, and empty in CSV.

use jiff::tz::TimeZone;
use serde_json::{Map, Value, json};
use zepto_abi::Tick;
use zepto_client::market::Quote;
use zepto_client::message::Missing;
use zepto_client::scan::block_of;
use zepto_console::remark;
use zepto_store::query::{Aggregate, Bar, price_of};

use super::subject::Subject;
use super::{QueryArgs, records};
use zepto_console::argument::{show_kind, show_time_in};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::table::{Table, or_dash};
use zepto_core::lock::Lock;
use zepto_export::records::Cell;
use zepto_feed::csv::exported::field;
use zepto_feed::decimal::Units;

/// The nodes whose results an answer lacks.
#[derive(Debug, Default)]
pub(super) struct MissingNodes(pub(super) Vec<Missing>);

impl MissingNodes {
    /// Prints the missing nodes to standard error.
    pub(super) fn warn(missing: Vec<Missing>) -> Self {
        for part in &missing {
            remark!("zepto-host: warning: partial answer: {part}");
        }
        Self(missing)
    }

    /// The JSON fields that mark a partial answer; none for a complete answer.
    pub(super) fn fields(&self) -> Map<String, Value> {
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

/// A field of CSV.
fn or_empty(value: Option<impl ToString>) -> String {
    value.map_or_else(String::new, |value| value.to_string())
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
    if args.csv {
        let [symbol, ticks] = [or_empty(symbol.map(field)), or_empty(ticks)];
        return format::print(&format!("symbol,ticks\n{symbol},{ticks}\n"));
    }
    format::print(&format!("{}\n", or_dash(ticks)))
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
    if args.csv {
        return format::print(&format!(
            "symbol,vwap,ticks,volume,notional\n{},{},{},{},{}\n",
            field(symbol),
            or_empty(vwap.map(|vwap| Units(vwap.into()))),
            or_empty(aggregate.map(|some| some.count)),
            or_empty(aggregate.map(|some| size(some.size))),
            or_empty(notional.map(format::notional)),
        ));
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
    subject: &Subject<'_>,
    tick: Option<Tick>,
    missing: &MissingNodes,
) -> Result<(), Failure> {
    if subject.args.cluster.json {
        let tick = tick.as_ref().map(tick_json);
        return print_object(json!({"symbol": subject.series.symbol, "tick": tick}), missing);
    }
    if tick.is_none() && subject.out.is_none() && subject.among.is_none() {
        return format::print("no tick\n");
    }
    Pages::of_ticks(subject).ticks(tick.as_slice())
}

/// Prints rows page by page, and nothing before the first page, since the query may fail.
pub(super) struct Pages<'a> {
    subject: &'a Subject<'a>,
    /// The beginning of the JSON object, or the headings, until it is printed.
    start: String,
    has_rows: bool,
    widths: Vec<usize>,
}

impl<'a> Pages<'a> {
    /// Months have no length.
    pub(super) fn of_bars(subject: &'a Subject<'a>, length_ns: Option<u64>) -> Self {
        let length_ns = json!(length_ns);
        Self::new(subject, &format!("\"interval_ns\":{length_ns},\"bars\""))
    }

    pub(super) fn of_ticks(subject: &'a Subject<'a>) -> Self {
        Self::new(subject, "\"ticks\"")
    }

    pub(super) fn of_quotes(subject: &'a Subject<'a>) -> Self {
        Self::new(subject, "\"quotes\"")
    }

    /// `list` opens the list of the JSON object, after any fields before it.
    pub(super) fn new(subject: &'a Subject<'a>, list: &str) -> Self {
        let Subject { args, series, .. } = subject;
        let start = match args.cluster.json {
            true => format!("{{\"symbol\":{},{list}:[", json!(series.symbol)),
            false => String::new(),
        };
        Self { subject, start, has_rows: false, widths: Vec::new() }
    }

    pub(super) fn bars(&mut self, bars: &[Bar]) -> Result<(), Failure> {
        self.page(bars, bar_json, records::bar, bar_table)
    }

    pub(super) fn ticks(&mut self, ticks: &[Tick]) -> Result<(), Failure> {
        let Some(out) = self.subject.out else { return self.print(ticks, tick_json, tick_table) };
        out.write(|encoder| encoder.ticks(block_of(ticks, |_| self.subject.series.symbol.clone())))
    }

    pub(super) fn quotes(&mut self, quotes: &[Quote]) -> Result<(), Failure> {
        self.page(quotes, quote_json, records::quote, quote_table)
    }

    pub(super) fn page<'r, R>(
        &mut self,
        rows: &'r [R],
        object: impl Fn(&R) -> Value,
        record: impl Fn(&str, &R) -> Vec<Cell>,
        table: impl Fn(&'r [R], &TimeZone) -> Table<&'r R>,
    ) -> Result<(), Failure> {
        let Some(out) = self.subject.out else { return self.print(rows, object, table) };
        let records = rows.iter().map(|row| record(&self.subject.series.symbol, row));
        out.write(|encoder| encoder.records(records))
    }

    /// Prints a page as JSON or as text.
    fn print<'r, R>(
        &mut self,
        rows: &'r [R],
        object: impl Fn(&R) -> Value,
        table: impl Fn(&'r [R], &TimeZone) -> Table<&'r R>,
    ) -> Result<(), Failure> {
        let Subject { args, series, among, .. } = self.subject;
        let mut text = core::mem::take(&mut self.start);
        if args.cluster.json {
            for row in rows {
                let comma = if core::mem::replace(&mut self.has_rows, true) { "," } else { "" };
                text += &format!("{comma}{}", object(row));
            }
        } else if let Some(shared) = among {
            if !rows.is_empty() {
                let heading = format!("{:1$}", "SYMBOL", shared.name_width);
                let named = table(rows, &args.zone()).first(&heading, &series.symbol);
                text = named.page(&mut shared.widths.locked());
            }
        } else if rows.is_empty() {
            // The headings wait for rows, which give their widths.
            let headings = self.widths.is_empty().then(|| table(rows, &args.zone()).text());
            self.start = headings.unwrap_or_default();
            return Ok(());
        } else {
            text = table(rows, &args.zone()).page(&mut self.widths);
        }
        format::print(&text)
    }

    /// Ends the output. JSON gets `key` and `value` as a further field. Text and CSV print the hint
    /// `more` to standard error instead.
    pub(super) fn end(
        self,
        key: &str,
        value: Value,
        more: Option<String>,
        missing: &MissingNodes,
    ) -> Result<(), Failure> {
        let start = self.start;
        if !self.subject.args.cluster.json {
            more.iter().for_each(|more| remark!("{}", self.subject.about(more)));
            return if start.is_empty() { Ok(()) } else { format::print(&start) };
        }
        let mut fields = missing.fields();
        fields.insert(key.into(), value);
        format::print(&format!("{start}]{}\n", last_fields(&fields)))
    }
}

/// The last fields of an object that already has some, and its closing brace.
fn last_fields(fields: &Map<String, Value>) -> String {
    let fields: String = fields.iter().map(|(k, v)| format!(",{}:{v}", json!(k))).collect();
    format!("{fields}}}")
}

fn bar_json(Bar { start_ns, aggregate }: &Bar) -> Value {
    json!({
        "start_ns": start_ns,
        "open_1e9": aggregate.first.map(|edge| edge.price),
        "high_1e9": aggregate.high,
        "low_1e9": aggregate.low,
        "close_1e9": aggregate.last.map(|edge| edge.price),
        "size_1e9": aggregate.volume().map(number),
        "vwap_1e9_rounded_down": aggregate.vwap(),
        "ticks": aggregate.count,
    })
}

fn bar_table<'a>(bars: &'a [Bar], zone: &TimeZone) -> Table<&'a Bar> {
    Table::of(bars)
        .left("START                         ", |bar| show_time_in(bar.start_ns, zone))
        .right("OPEN", |bar| price(bar.aggregate.first.map(|edge| edge.price)))
        .right("HIGH", |bar| price(bar.aggregate.high))
        .right("LOW", |bar| price(bar.aggregate.low))
        .right("CLOSE", |bar| price(bar.aggregate.last.map(|edge| edge.price)))
        .right("VOLUME", |bar| or_dash(bar.aggregate.volume().map(size)))
        .right("VWAP", |bar| price(bar.aggregate.vwap()))
        .right("TICKS", |bar| bar.aggregate.count)
}

pub(super) fn quote_json(Quote { time_ns, bid, ask }: &Quote) -> Value {
    json!({
        "time_ns": time_ns,
        "bid_1e9": bid.map(|(price, _)| price),
        "bid_size_1e9": bid.map(|(_, size)| number(size)),
        "ask_1e9": ask.map(|(price, _)| price),
        "ask_size_1e9": ask.map(|(_, size)| number(size)),
    })
}

fn quote_table<'a>(quotes: &'a [Quote], zone: &TimeZone) -> Table<&'a Quote> {
    Table::of(quotes)
        .left("TIME                          ", |quote| show_time_in(quote.time_ns, zone))
        .right("BID", |quote| price(quote.bid.map(|it| it.0)))
        .right("BID SIZE", |quote| or_dash(quote.bid.map(|it| size(it.1))))
        .right("ASK", |quote| price(quote.ask.map(|it| it.0)))
        .right("ASK SIZE", |quote| or_dash(quote.ask.map(|it| size(it.1))))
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

fn tick_table<'a>(ticks: &'a [Tick], zone: &TimeZone) -> Table<&'a Tick> {
    Table::of(ticks)
        .left("EVENT TIME                    ", |tick| show_time_in(tick.event_time_ns, zone))
        .left("KIND ", |tick| show_kind(tick.kind))
        .right("       PRICE", |tick| price(price_of(tick)))
        .right("        SIZE", |tick| Units(tick.size.into()))
        .right("    USER", |tick| tick.user[0])
}

pub(crate) fn price(price: Option<i64>) -> String {
    or_dash(price.map(|price| Units(price.into())))
}

pub(super) fn size(size: u128) -> String {
    // Overflows only for more than 2^63 ticks of the largest size.
    i128::try_from(size).map_or_else(|_| format!("{size} x 1e-9"), |size| Units(size).to_string())
}

/// A number if it fits 64 bits, otherwise a string.
pub(super) fn number(size: u128) -> Value {
    u64::try_from(size).map_or_else(|_| json!(size.to_string()), |size| json!(size))
}

#[cfg(test)]
mod tests {
    use zepto_abi::Kind;
    use zepto_store::query::NO_PRICE;

    use super::*;

    fn tick_cells(tick: Tick) -> Vec<String> {
        let text = tick_table(&[tick], &TimeZone::UTC).text();
        text.lines().skip(1).flat_map(str::split_whitespace).map(str::to_owned).collect()
    }

    fn missing() -> MissingNodes {
        MissingNodes(vec![Missing { node: "b".into(), why: "gone".into() }])
    }

    #[test]
    fn partial_answer_names_missing_nodes() {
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
        let cells = tick_cells(tick);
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
        assert_eq!(tick_cells(tick)[1..4], ["bid", "-", "0"]);
    }

    #[test]
    fn large_sizes_are_exact() {
        assert_eq!(number(u64::MAX.into()), json!(u64::MAX));
        assert_eq!(number(u128::from(u64::MAX) + 1), json!("18446744073709551616"));
        assert_eq!(size(1_500_000_000), "1.5");
    }
}
