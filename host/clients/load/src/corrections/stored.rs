//! Reads the reports that a cluster has stored, and the trades that they name.

use std::collections::{BTreeMap, BTreeSet};

use zepto_client::query::KindSet;
use zepto_client::scan::{Selection, Symbols, TimeRange};
use zepto_client::{Client, ClientError};
use zepto_core::{Kind, Tick};
use zepto_market::word::{self, mark};

use super::changes::{REACH_NS, Report, Trades};

/// The earliest and the latest time of some rows.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    first_ns: u64,
    last_ns: u64,
}

impl Span {
    pub fn at(time_ns: u64) -> Self {
        Self { first_ns: time_ns, last_ns: time_ns }
    }

    pub fn include(&mut self, other: Self) {
        self.first_ns = self.first_ns.min(other.first_ns);
        self.last_ns = self.last_ns.max(other.last_ns);
    }

    /// The times of the trades that these rows may be, or may name.
    fn of_trades(self) -> TimeRange {
        let from_ns = self.first_ns.saturating_sub(REACH_NS);
        TimeRange { from_ns, to_ns: self.last_ns.saturating_add(1) }
    }

    /// The times of all reports that may name those trades.
    fn of_reports(self) -> TimeRange {
        let trades = self.of_trades();
        TimeRange { to_ns: trades.to_ns.saturating_add(REACH_NS), ..trades }
    }
}

/// What a cluster has of one symbol.
pub(super) struct Stored {
    /// In the order of their times.
    pub reports: Vec<Report>,
    /// Those with the ids that the reports name.
    pub trades: Trades,
}

/// Reads the reports and trades of a symbol around the times of some rows.
pub(super) async fn read(
    client: &Client,
    table: u16,
    name: &str,
    rows: Span,
) -> Result<Stored, ClientError> {
    let selection = |kinds, times| Selection { table, times, kinds, ..Selection::of(name) };
    let mut ticks = Vec::new();
    let others = selection(KindSet::of(Kind::OTHER), rows.of_reports());
    scan(client, others, |_, tick| ticks.extend(is_of_report(&tick).then_some(tick))).await?;
    let ids = BTreeSet::from_iter(ticks.iter().filter_map(word::id_of));
    let mut trades = Trades::default();
    let add_named = |_: &str, trade| {
        if word::id_of(&trade).is_some_and(|id| ids.contains(&id)) {
            trades.add(trade);
        }
    };
    scan(client, selection(KindSet::TRADES, rows.of_trades()), add_named).await?;
    Ok(Stored { reports: Report::all(&ticks), trades })
}

/// Those of some symbols that have reports around the times of all their rows.
pub(super) async fn symbols_with_reports(
    client: &Client,
    table: u16,
    by_symbol: &BTreeMap<String, Span>,
) -> Result<BTreeSet<String>, ClientError> {
    let Some(&(mut rows)) = by_symbol.values().next() else { return Ok(BTreeSet::new()) };
    by_symbol.values().for_each(|times| rows.include(*times));
    let all = Selection::of(Symbols::Named(by_symbol.keys().cloned().collect()));
    let others =
        Selection { table, times: rows.of_reports(), kinds: KindSet::of(Kind::OTHER), ..all };
    let mut found = BTreeSet::new();
    scan(client, others, |name, tick| found.extend(is_of_report(&tick).then(|| name.to_owned())))
        .await?;
    Ok(found)
}

fn is_of_report(other: &Tick) -> bool {
    matches!(word::parts(other.user[1]).0, mark::TRADE_CANCELLED | mark::TRADE_CORRECTED)
}

async fn scan(
    client: &Client,
    selection: Selection,
    mut take: impl FnMut(&str, Tick),
) -> Result<(), ClientError> {
    let mut scan = client.scan_what_is_left(None, selection).await?;
    while let Some(block) = scan.next_block().await? {
        block.ticks().for_each(|(name, tick)| take(name, tick));
    }
    Ok(())
}
