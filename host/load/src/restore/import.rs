//! A restore that an operator asks for. The cluster may have some of the ticks already, so it is
//! checked first.

use super::attempt::Attempt;
use super::{Restore, RestoreError, Restored};
use crate::deleted::Deleted;
use crate::overlap::record::{self, Mark};
use crate::overlap::{Counts, Gate, Overlap, Replacement};
use crate::survey::deletions;
use core::time::Duration;
use std::collections::BTreeMap;
use zepto_client::blocking::Blocking;
use zepto_client::query::Summary;
use zepto_client::turn::Turn;
use zepto_client::{Client, ClientError, FeedPosition};
use zepto_core::Epoch;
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
    /// Reads and sends the ticks.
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
    /// What happens to such ticks. It is `Skip` if the position of an earlier restore may mislead.
    pub overlap: Overlap,
    /// The mark of an earlier comparison or replacement.
    recorded: Option<FeedPosition>,
    /// When an earlier restore began, if this one compares without being asked to.
    repeats: Option<Epoch>,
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
         that it has read, in the same order, and replace damaged files from a backup; or add \
         --overlap skip"
    )]
    OtherCopies,
    /// A replacement with the same ticks was interrupted.
    #[error("{}", crate::start::StartError::Replacing)]
    Replacing,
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

    /// Finds what the cluster has already. With an `overlap`, ticks from the same time are no
    /// obstacle. With `again`, it begins with the first tick, also after an earlier restore of the
    /// same ticks.
    pub async fn check(
        &self,
        client: &Client,
        overlap: Option<Overlap>,
        again: bool,
    ) -> Result<Begin, ImportError> {
        let kept = client.feed_positions(ANSWER_WITHIN).await?;
        let is_mine =
            |kept: &FeedPosition| kept.first_row == self.restore.id && record::is_record(kept);
        let recorded = kept.iter().copied().find(is_mine);
        let add = overlap.is_some();
        let mut overlap = overlap.unwrap_or_default();
        if overlap != Overlap::Replace
            && recorded.as_ref().and_then(Mark::of) == Some(Mark::Replacing)
        {
            return Err(ImportError::Replacing);
        }
        let from = self.restore.earlier(client, ANSWER_WITHIN).await?.filter(|_| !again);
        let mut repeats = None;
        let is_overtaken = !add && from.is_some_and(|from| self.is_overtaken(&from, &kept));
        if overlap == Overlap::Append
            && !again
            && (recorded.is_some() || must_compare(client, from, is_overtaken).await?)
        {
            overlap = Overlap::Skip;
            repeats = from.or(recorded).map(|earlier| earlier.since);
        }
        if overlap != Overlap::Append {
            return Ok(Begin { from: None, twice: Vec::new(), overlap, recorded, repeats });
        }
        let is_other = self.attempt.follows_another(client, ANSWER_WITHIN).await?;
        let is_safe = !is_other && (from.is_some() || add);
        let twice = if is_safe { Vec::new() } else { self.stored(client).await? };
        if is_other && !twice.is_empty() {
            return Err(ImportError::OtherCopies);
        }
        Ok(Begin { from, twice, overlap, recorded, repeats })
    }

    /// Whether a restore may be unfinished, and another input was loaded after it, which may have
    /// some of its further ticks.
    fn is_overtaken(&self, from: &FeedPosition, kept: &[FeedPosition]) -> bool {
        let mut later = kept.iter().skip_while(|it| it.feed != from.feed).skip(1);
        from.rows < self.totals.iter().map(|total| total.ticks).sum() && !later.all(Attempt::is_one)
    }

    /// Sends the ticks, after [`Import::check`] and [`Import::announce`]. The turn is from before
    /// the check, so that its result still holds.
    ///
    /// # Errors
    /// No tick was sent.
    pub fn run(
        &self,
        cluster: Blocking<'_>,
        begin: &Begin,
        turn: Option<&Turn>,
    ) -> Result<(Restored, Counts), ClientError> {
        let mut replacement =
            (begin.overlap == Overlap::Replace).then(|| Replacement::begin(cluster)).transpose()?;
        let mut gate = Gate::open(cluster);
        let mut from = None;
        // After a comparison or a replacement, every later restore of these ticks compares.
        let position =
            begin.recorded.unwrap_or_else(|| record::new(cluster.client, 0, self.restore.id));
        match begin.overlap {
            Overlap::Append => {
                let new = || self.restore.new_position(cluster.client);
                gate.passed = from.insert(begin.from.unwrap_or_else(new)).rows;
                gate.counts.stored_before = gate.passed;
            }
            Overlap::Skip => {
                record::keep(cluster, &Mark::Comparing.on(position))?;
                gate.skip_stored(cluster);
                if let Some(Epoch(since)) = begin.repeats {
                    let later =
                        deletions(cluster)?.list.into_iter().filter(|(index, _)| *index > since);
                    gate.suspected = Deleted::new(later.map(|(_, selector)| selector));
                }
            }
            Overlap::Replace => {
                record::keep(cluster, &Mark::Replacing.on(position))?;
                gate.record = Some(Mark::Comparing.on(position));
            }
        }
        let mut restored = self.restore.send_all(cluster, turn, from, from, &mut gate);
        // To a restore that continues, its own earlier ticks would look like an overlap.
        if restored.end.is_ok() && restored.account.refused.is_empty() && begin.from.is_none() {
            let closed = gate.close(cluster, &restored.names, replacement.as_mut());
            let finish = |old: Replacement| old.finish(cluster, &mut gate.counts);
            if let Err(error) = closed.and_then(|()| replacement.map_or(Ok(()), finish)) {
                restored.end = Err(RestoreError::Unfinished(error));
            }
        }
        Ok((restored, gate.counts))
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

/// Whether the position of an earlier restore may not tell which ticks are there, and the nodes can
/// show that.
async fn must_compare(
    client: &Client,
    from: Option<FeedPosition>,
    is_overtaken: bool,
) -> Result<bool, ClientError> {
    let Some(from) = from else { return Ok(false) };
    match client.deletions().await {
        Err(ClientError::Unsupported(_)) => Ok(false),
        known => {
            Ok(!known?.list.is_empty() || is_overtaken || !from.is_whole(client.view().placement()))
        }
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
