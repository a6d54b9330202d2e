//! Makes the cancellations and corrections of a stream act on their trades.
//!
//! A feed stores each report as a tick of the kind `other`, like any row. Once the rows before it
//! are acknowledged, this module finds its trade in the cluster, stores the corrected one if there
//! is any, and then deletes the wrong one. So the trade may be from any earlier input.

use std::collections::{BTreeMap, BTreeSet};

use zepto_client::admin::Symbols;
use zepto_client::blocking::Blocking;
use zepto_client::message::Role;
use zepto_client::query::KindSet;
use zepto_client::scan::{Selection, TimeRange};
use zepto_client::sending::{STALLED_AFTER, SendError, Sending};
use zepto_client::{Client, ClientError, Durability, ProducerOptions};
use zepto_core::symbols::for_cluster;
use zepto_core::{Kind, Tick};
use zepto_market::word::{self, mark};

use crate::pump::Sent;
use crate::survey::despite_deletions;
use changes::{Changes, Finding, Report, Trades};

mod changes;

/// What the reports of some inputs have done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// Trades that were deleted.
    pub cancelled: u64,
    /// Trades that got other values.
    pub corrected: u64,
    /// Reports whose trade is not stored, or no longer.
    pub unmatched: u64,
    /// Reports that fit several trades.
    pub ambiguous: u64,
}

/// The reports of some inputs, in their order.
#[derive(Debug, Default)]
pub struct Corrections {
    by_symbol: BTreeMap<String, OfSymbol>,
    /// The symbols with reports that were not applied yet.
    waiting: BTreeSet<String>,
}

#[derive(Debug, Default)]
struct OfSymbol {
    reports: Vec<Report>,
    /// One for each report that was applied.
    findings: Vec<Finding>,
}

impl Corrections {
    /// Takes the reports among some rows of a table.
    pub fn note(&mut self, Sent { names, ids, rows, .. }: Sent<'_>, table: u16) {
        for row in rows.iter().filter(|row| row.kind == Kind::OTHER) {
            let name = &names[row.symbol as usize];
            let tick = Tick { table, symbol: ids[row.symbol as usize], ..row.tick(0) };
            match word::parts(row.word).0 {
                mark::TRADE_CANCELLED => {
                    let report = Report { cancellation: tick, corrected: None };
                    self.by_symbol.entry(name.clone()).or_default().reports.push(report);
                    self.waiting.insert(name.clone());
                }
                // Both rows of a correction come in the same batch.
                mark::TRADE_CORRECTED => {
                    let last = self.by_symbol.get_mut(name).and_then(|it| it.reports.last_mut());
                    let is_its =
                        |it: &&mut Report| it.cancellation.event_time_ns == row.event_time_ns;
                    last.filter(is_its)
                        .into_iter()
                        .for_each(|report| report.corrected = Some(tick));
                }
                _ => {}
            }
        }
    }

    /// Whether some reports were not applied yet.
    pub fn are_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Applies the waiting reports. Call it only when all rows before them are acknowledged.
    ///
    /// # Errors
    /// Some reports still wait. Those of other symbols were tried.
    pub fn apply(&mut self, cluster: Blocking<'_>) -> Result<(), ClientError> {
        if self.are_waiting() {
            cluster.wait(cluster.client.check_role(Role::Operator))?;
        }
        let mut result = Ok(());
        for name in self.waiting.clone() {
            let Some(of) = self.by_symbol.get_mut(&name) else { continue };
            match apply(cluster, &name, &of.reports[of.findings.len()..]) {
                Ok(findings) => {
                    of.findings.extend(findings);
                    self.waiting.remove(&name);
                }
                Err(error) if cluster.gauges.is_stopped() => return Err(error),
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// Applies all reports once more, because a comparison may have sent their trades later.
    ///
    /// # Errors
    /// As for [`Self::apply`].
    pub fn apply_again(&mut self, cluster: Blocking<'_>) -> Result<(), ClientError> {
        for (name, of) in self.by_symbol.iter_mut().filter(|(_, it)| !it.findings.is_empty()) {
            let again = apply(cluster, name, &of.reports[..of.findings.len()])?;
            for (first, again) in of.findings.iter_mut().zip(again) {
                *first = if *first == Finding::NoTrade { again } else { *first };
            }
        }
        self.apply(cluster)
    }

    /// What the reports have done.
    pub fn applied(&self) -> Applied {
        let all = || self.by_symbol.values().flat_map(|of| &of.findings);
        let count = |finding| all().filter(|it| **it == finding).count() as u64;
        Applied {
            cancelled: count(Finding::Cancelled),
            corrected: count(Finding::Corrected),
            unmatched: count(Finding::NoTrade),
            ambiguous: count(Finding::Ambiguous),
        }
    }
}

/// Applies some reports about one symbol.
fn apply(
    cluster: Blocking<'_>,
    name: &str,
    reports: &[Report],
) -> Result<Vec<Finding>, ClientError> {
    let Some(&Report { cancellation: Tick { table, symbol, .. }, .. }) = reports.first() else {
        return Ok(Vec::new());
    };
    let client = cluster.client;
    // A corrected trade must not stay beside one that cannot be deleted.
    let view = client.view();
    let partition = view.partition(table, for_cluster(symbol));
    if let Some(why) = view.placement().hinders_deletion(partition) {
        return Err(ClientError::Failed(why));
    }
    let read = || cluster.persist(|| stored_trades(client, table, name, reports));
    let mut trades = despite_deletions(cluster, |_| true, read)?;
    let findings = reports.iter().map(|report| trades.apply(report)).collect();
    let Changes { added, deleted } = trades.changes();
    if !added.is_empty() {
        store(cluster, &added)?;
    }
    for Tick { sequence, event_time_ns, .. } in deleted {
        let trade = Symbols::named(table, [name]).at_sequence(sequence);
        cluster.persist(|| client.delete(trade.clone(), event_time_ns..=event_time_ns))?;
    }
    Ok(findings)
}

/// The stored trades with the ids that the reports name.
async fn stored_trades(
    client: &Client,
    table: u16,
    name: &str,
    reports: &[Report],
) -> Result<Trades, ClientError> {
    let ids = BTreeSet::from_iter(reports.iter().flat_map(Report::ids));
    let all = reports.iter().map(Report::times);
    let (from_ns, last_ns) = all.fold((u64::MAX, 0), |a, b| (a.0.min(b.0), a.1.max(b.1)));
    let times = TimeRange { from_ns, to_ns: last_ns.saturating_add(1) };
    let selection = Selection { table, times, kinds: KindSet::TRADES, ..Selection::of(name) };
    let mut scan = client.uncounted_scan(None, selection).await?;
    let mut trades = Trades::default();
    while let Some(block) = scan.next_block().await? {
        let ticks = block.ticks().map(|(_, tick)| tick);
        let is_named = |trade: &Tick| word::id_of(trade).is_some_and(|id| ids.contains(&id));
        ticks.filter(is_named).for_each(|trade| trades.add(trade));
    }
    Ok(trades)
}

/// Stores trades, and waits until they are on the disks if the cluster has any.
fn store(cluster: Blocking<'_>, trades: &[Tick]) -> Result<(), ClientError> {
    let open = || cluster.client.producer_for(Durability::Replicated, ProducerOptions::default());
    let mut sending = Sending::new(cluster.persist(open)?, None, (0, 0), cluster.gauges);
    let send = |sending: &mut Sending<'_>| -> Result<(), SendError> {
        trades.iter().try_for_each(|trade| sending.take(trade))?;
        sending.settle(STALLED_AFTER)?;
        sending.finish()
    };
    let failed = |why| ClientError::Failed(format!("a corrected trade was not stored: {why}"));
    send(&mut sending).map_err(|error| failed(error.to_string()))?;
    match sending.producer.account().refused.keys().next() {
        Some(refusal) => Err(failed(refusal.to_string())),
        None => Ok(()),
    }
}
