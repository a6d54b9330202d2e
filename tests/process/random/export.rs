//! The content of a cluster, as `zepto-host export` writes it.

use super::account::Ticks;
use crate::access::page;
use jiff::fmt::temporal::DateTimeParser;
use std::collections::BTreeMap;
use zepto_tests::harness::Site;

const TIMES: DateTimeParser = DateTimeParser::new();
/// The account knows which ticks a loss has taken, so reads give what is left.
pub const GAPS: &str = "--allow-gaps";

/// Exports all ticks through a node, or tells why that has failed. Every other node merges them.
#[track_caller]
pub fn ticks(site: &Site, node: usize) -> Result<Ticks, String> {
    let order = ["symbol", "time"][node % 2];
    let ended = site.run(node, &["export", "--order", order, "--with", "side,id", GAPS]);
    if !ended.status.success() {
        return Err(ended.stderr);
    }
    let mut ticks = Ticks::new();
    for line in ended.stdout.lines().skip(1) {
        let fields: Vec<&str> = line.splitn(6, ',').collect();
        let [symbol, time, "trade", price, size, _] = fields[..] else {
            panic!("export has written {line:?}");
        };
        let whole = |text: &str| text.parse().unwrap_or_else(|_| panic!("{text} in {line:?}"));
        let time = TIMES.parse_timestamp(time).unwrap_or_else(|_| panic!("{time} in {line:?}"));
        let trade = (time.as_nanosecond() as u64, whole(price), whole(size));
        ticks.entry(symbol.into()).or_default().push(trade);
    }
    Ok(ticks)
}

/// Checks that a join has the exported trades of a symbol, or tells why it has failed.
#[track_caller]
pub fn check_join(site: &Site, node: usize, exported: &Ticks) -> Result<(), String> {
    let Some((symbol, trades)) = exported.iter().next() else { return Ok(()) };
    let ended =
        site.run(node, &["query", "trades", symbol, "--with-quotes", "--after=1s", "--json", GAPS]);
    if !ended.status.success() {
        return Err(ended.stderr);
    }
    let answer = ended.json();
    let times =
        answer["trades"].as_array().expect("trades").iter().map(|it| it["time_ns"].as_u64());
    assert!(times.eq(trades.iter().map(|it| Some(it.0))), "the join is wrong: {answer}");
    Ok(())
}

/// Checks that the bars of all symbols have the exported trades, or tells why they have failed.
#[track_caller]
pub fn check_bars(site: &Site, node: usize, exported: &Ticks) -> Result<(), String> {
    let ended = site.run(node, &["query", "ohlcv", "*", "--interval", "1mo", "--csv", GAPS]);
    if !ended.status.success() {
        return Err(ended.stderr);
    }
    let mut counts = BTreeMap::<&str, usize>::new();
    for line in ended.stdout.lines().skip(1) {
        let fields = Vec::from_iter(line.split(','));
        *counts.entry(fields[0]).or_default() += fields[8].parse::<usize>().expect("a count");
    }
    let expected = exported.iter().map(|(symbol, trades)| (symbol.as_str(), trades.len()));
    assert_eq!(counts, BTreeMap::from_iter(expected), "the bars are wrong");
    Ok(())
}

/// Checks that the web page has all running nodes and the exported trades of a symbol, or
/// tells why it has failed.
#[track_caller]
pub fn check_page(site: &Site, node: usize, exported: &Ticks) -> Result<(), String> {
    let view = page::get(site, node, "root", "cluster")?;
    let nodes = view["nodes"].as_array().expect("nodes");
    if nodes.iter().filter(|it| !it["figures"].is_null()).count() != site.running().len() {
        return Err(format!("it has other nodes: {nodes:?}"));
    }
    let Some((symbol, trades)) = exported.iter().next() else { return Ok(()) };
    let answer = page::get(site, node, "watcher", &format!("ticks?symbol={symbol}"))?;
    let prices = answer["ticks"].as_array().expect("ticks").iter().map(|it| it["price"].clone());
    let newest = trades.iter().rev().take(20).map(|it| it.1.to_string());
    assert!(prices.eq(newest), "the page is wrong: {answer}");
    let file = page::text(site, node, "watcher", &format!("csv?symbol={symbol}"))?;
    let prices = file.lines().skip(1).map(|line| line.split(',').nth(3).expect("a price"));
    assert!(prices.eq(trades.iter().map(|it| it.1.to_string())), "the download is wrong");
    Ok(())
}
