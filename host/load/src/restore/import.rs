//! A restore that an operator asks for. The cluster may have some of the ticks already, so it is
//! checked first.

use super::Restore;
use super::attempt::Attempt;
use core::time::Duration;
use std::collections::BTreeMap;
use zepto_client::query::Summary;
use zepto_client::{Client, ClientError, FeedPosition};
use zepto_snapshot::SnapshotError;
use zepto_snapshot::choice::Choice;
use zepto_snapshot::read::{Selection, Ticks};
use zepto_snapshot::totals::{self, Total};

/// Time for the control log, or for a snapshot hook.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// Time for a summary of all symbols.
const SUMMARY_WITHIN: Duration = Duration::from_secs(60);

/// Some ticks of a snapshot, on their way into a cluster.
pub struct Import {
    /// The files that are read.
    pub choice: Choice,
    /// Sends the ticks, after [`Import::check`] and [`Import::announce`].
    pub restore: Restore,
    /// The totals of the selected symbols.
    pub totals: Vec<Total>,
    attempt: Attempt,
}

/// What a cluster has of an import already.
#[derive(Debug)]
pub struct Begin {
    /// How far an earlier restore of the same ticks got.
    pub from: Option<FeedPosition>,
    /// Symbols of which the cluster has ticks from the same time, which may be the same ticks.
    pub twice: Vec<String>,
}

/// Why an import cannot begin.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// The cluster does not answer, or refuses.
    #[error(transparent)]
    Cluster(#[from] ClientError),
    /// An earlier restore has read other copies of the files.
    #[error(
        "the cluster has ticks from an earlier restore of this snapshot, which has read other \
         copies of its files, so they would be stored twice; to continue, name the directories \
         that it has read, in the same order, and replace damaged files from a backup; or restore \
         into an empty cluster"
    )]
    OtherCopies,
}

impl Import {
    /// Reads the totals of the chosen files.
    pub fn new(choice: Choice, selection: Selection) -> Result<Self, SnapshotError> {
        let mut totals = totals::of(&choice.sources)?;
        totals.retain(|total| is_selected(total, &selection));
        let attempt = Attempt::new(&choice, &selection);
        let restore = Restore::new(&choice.manifest, choice.sources.clone(), selection);
        Ok(Self { choice, restore, totals, attempt })
    }

    /// Reads all files, and counts the selected ticks and their symbols.
    pub fn count(&self) -> Result<(u64, u64), SnapshotError> {
        let mut all = Ticks::new(&self.restore.sources, self.restore.selection.clone())?;
        let (mut batch, mut ticks) = (Vec::new(), 0);
        while all.next_batch(&mut batch)? {
            ticks += batch.len() as u64;
            batch.clear();
        }
        Ok((ticks, all.names().len() as u64))
    }

    /// Finds what the cluster has already. With `add`, ticks from the same time do not matter.
    /// With `again`, it begins with the first tick, also after an earlier restore of the same
    /// ticks.
    pub async fn check(
        &self,
        client: &Client,
        add: bool,
        again: bool,
    ) -> Result<Begin, ImportError> {
        let from = self.restore.earlier(client, ANSWER_WITHIN).await?.filter(|_| !again);
        let is_other = self.attempt.follows_another(client, ANSWER_WITHIN).await?;
        let is_safe = !is_other && (from.is_some() || add);
        let twice = if is_safe { Vec::new() } else { self.stored(client).await? };
        if is_other && !twice.is_empty() {
            return Err(ImportError::OtherCopies);
        }
        Ok(Begin { from, twice })
    }

    /// Asks the snapshot hook about the snapshot at this path, and has the cluster keep which
    /// copies are read. Call it before the first tick.
    pub async fn announce(&self, client: &Client, path: &str) -> Result<(), ClientError> {
        let manifest = &self.choice.manifest;
        let size = (manifest.ticks, manifest.bytes());
        client.may_restore(&manifest.name, path, size, ANSWER_WITHIN).await?;
        self.attempt.keep(client, ANSWER_WITHIN).await
    }

    /// Symbols of which the cluster has ticks from the same time.
    async fn stored(&self, client: &Client) -> Result<Vec<String>, ClientError> {
        let (rows, selection) =
            (client.within(SUMMARY_WITHIN).summaries().await?.rows, &self.restore.selection);
        let known: BTreeMap<(u16, String), Summary> =
            rows.into_iter().map(|(table, name, summary)| ((table, name), summary)).collect();
        let last = selection.range.last_ns().unwrap_or_default();
        let is_stored = |total: &&Total| {
            let summary = known.get(&(total.table, total.symbol.clone()));
            let times = summary.and_then(|summary| summary.first_time_ns.zip(summary.last_time_ns));
            times.is_some_and(|(first_ns, last_ns)| {
                first_ns <= total.last_ns.min(last)
                    && total.first_ns.max(selection.range.from_ns) <= last_ns
            })
        };
        Ok(self.totals.iter().filter(is_stored).map(|total| total.symbol.clone()).collect())
    }
}

fn is_selected(total: &Total, selection: &Selection) -> bool {
    let Selection { table, symbols, range } = selection;
    let last = range.last_ns().unwrap_or_default();
    table.is_none_or(|table| table == total.table)
        && (symbols.is_empty() || symbols.contains(&total.symbol))
        && total.first_ns <= last
        && range.from_ns <= total.last_ns
}
