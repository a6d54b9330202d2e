//! Makes the cancellations and corrections of a stream act on their trades.
//!
//! A feed stores each report as a tick of the kind `other`, like any row. Once its rows are
//! acknowledged, this module reads all stored reports near their times, and the trades that these
//! name. It stores the corrected trades, and then deletes the wrong ones. So the result depends
//! neither on the input that had a report or a trade, nor on how often it was fed.

use std::collections::BTreeMap;

use zepto_client::admin::Symbols;
use zepto_client::blocking::Blocking;
use zepto_client::message::Role;
use zepto_client::sending::{STALLED_AFTER, SendError, Sending};
use zepto_client::{ClientError, Durability, ProducerOptions};
use zepto_core::symbols::for_cluster;
use zepto_core::{Kind, Tick};
use zepto_market::word::{self, mark};

use crate::pump::Sent;
use crate::survey::despite_deletions;
use changes::{Changes, Finding, ReportKey};
use stored::Span;

mod changes;
mod stored;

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

/// The reports of some inputs for one table.
#[derive(Debug, Default)]
pub struct Corrections {
    table: u16,
    /// By symbol: what each report has found so far.
    findings: BTreeMap<String, BTreeMap<ReportKey, Finding>>,
    /// By symbol: the times of the reports that were not applied yet.
    waiting: BTreeMap<String, Span>,
    /// By symbol: the times of all trades and reports.
    times: BTreeMap<String, Span>,
}

impl Corrections {
    /// Takes the reports among some rows of a table.
    pub fn note(&mut self, Sent { names, rows, .. }: Sent<'_>, table: u16) {
        self.table = table;
        for row in rows {
            let is_report =
                row.kind == Kind::OTHER && word::parts(row.word).0 == mark::TRADE_CANCELLED;
            if !is_report && row.kind != Kind::TRADE {
                continue;
            }
            let time = Span::at(row.event_time_ns);
            let name = &names[row.symbol as usize];
            if let Some(times) = self.times.get_mut(name) {
                times.include(time);
            } else {
                self.times.insert(name.clone(), time);
            }
            if is_report {
                let findings = self.findings.entry(name.clone()).or_default();
                findings.entry(ReportKey::of(&row.tick(0))).or_insert(Finding::NoTrade);
                self.waiting.entry(name.clone()).or_insert(time).include(time);
            }
        }
    }

    /// Whether some reports were not applied yet.
    pub fn are_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Lets all stored reports wait that may concern the rows. A comparison or a replacement may
    /// have brought their trades back.
    ///
    /// # Errors
    /// The cluster does not give its reports.
    pub fn recall(&mut self, cluster: Blocking<'_>) -> Result<(), ClientError> {
        let find = || stored::symbols_with_reports(cluster.client, self.table, &self.times);
        let found = despite_deletions(cluster, |_| true, || cluster.persist(find))?;
        let concerned = self.times.iter().filter(|(name, _)| found.contains(*name));
        self.waiting.extend(concerned.map(|(name, times)| (name.clone(), *times)));
        Ok(())
    }

    /// Applies the waiting reports. Call it only when all rows before them are acknowledged.
    ///
    /// # Errors
    /// Some reports still wait. Those of other symbols were tried.
    pub fn apply(&mut self, cluster: Blocking<'_>) -> Result<(), ClientError> {
        let mut result = Ok(());
        for (name, times) in self.waiting.clone() {
            match self.apply_to(cluster, &name, times) {
                Ok(()) => _ = self.waiting.remove(&name),
                Err(error) if cluster.gauges.is_stopped() => return Err(error),
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// Applies the stored reports of one symbol around some times.
    fn apply_to(
        &mut self,
        cluster: Blocking<'_>,
        name: &str,
        times: Span,
    ) -> Result<(), ClientError> {
        let table = self.table;
        let decide = || {
            let read = || cluster.persist(|| stored::read(cluster.client, table, name, times));
            despite_deletions(cluster, |_| true, read).map(|it| it.trades.follow(&it.reports))
        };
        let changes = decide()?;
        carry_out(cluster, name, &changes)?;
        let findings = self.findings.entry(name.to_owned()).or_default();
        for &(report, finding) in &changes.findings {
            // Of the reports of other inputs, only those count that have acted now.
            if findings.contains_key(&report) || finding > Finding::Done {
                let best = findings.entry(report).or_insert(finding);
                *best = finding.max(*best);
            }
        }
        // Another feed may have stored the same trades meanwhile. The later one sees both.
        if changes.added.is_empty() { Ok(()) } else { carry_out(cluster, name, &decide()?) }
    }

    /// What the reports have done.
    pub fn applied(&self) -> Applied {
        let all = || self.findings.values().flat_map(BTreeMap::values);
        let count = |finding| all().filter(|it| **it == finding).count() as u64;
        Applied {
            cancelled: count(Finding::Cancelled),
            corrected: count(Finding::Corrected),
            unmatched: count(Finding::NoTrade),
            ambiguous: count(Finding::Ambiguous),
        }
    }
}

/// Stores and deletes trades of one symbol.
fn carry_out(cluster: Blocking<'_>, name: &str, changes: &Changes) -> Result<(), ClientError> {
    let Changes { added, deleted, .. } = changes;
    let Some(&Tick { table, symbol, .. }) = deleted.first() else { return Ok(()) };
    let client = cluster.client;
    // A corrected trade must not stay beside one that cannot be deleted.
    cluster.wait(client.check_role(Role::Operator))?;
    let view = client.view();
    let partition = view.partition(table, for_cluster(symbol));
    if let Some(why) = view.placement().hinders_deletion(partition) {
        return Err(ClientError::Failed(why));
    }
    if !added.is_empty() {
        store(cluster, added, "a corrected trade")?;
    }
    for &Tick { sequence, event_time_ns, .. } in deleted {
        let trade = Symbols::named(table, [name]).at_sequence(sequence);
        cluster.persist(|| client.delete(trade.clone(), event_time_ns..=event_time_ns))?;
    }
    Ok(())
}

/// Stores ticks, and waits until they are on the disks if the cluster has any. An error says `what`
/// one of them is.
pub(crate) fn store(cluster: Blocking<'_>, ticks: &[Tick], what: &str) -> Result<(), ClientError> {
    let open = || cluster.client.producer_for(Durability::Replicated, ProducerOptions::default());
    let mut sending = Sending::new(cluster.persist(open)?, None, (0, 0), cluster.gauges);
    let send = |sending: &mut Sending<'_>| -> Result<(), SendError> {
        ticks.iter().try_for_each(|tick| sending.take(tick))?;
        sending.settle(STALLED_AFTER)?;
        sending.finish()
    };
    let failed = |why| ClientError::Failed(format!("{what} was not stored: {why}"));
    send(&mut sending).map_err(|error| failed(error.to_string()))?;
    match sending.producer.account().refused.keys().next() {
        Some(refusal) => Err(failed(refusal.to_string())),
        None => Ok(()),
    }
}
