//! A restore that an operator asks for. The cluster may have some of the ticks already, so it is
//! checked first.

use super::attempt::Attempt;
use super::{Restore, RestoreError, Restored};
use crate::deleted::Deleted;
use crate::overlap::record::{self, Mark};
use crate::overlap::{Counts, Gate, Overlap, OverlapError, Replacement};
use crate::survey::deletions;
use core::ops::RangeInclusive;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;
use zepto_client::blocking::Blocking;
use zepto_client::lease::Lease;
use zepto_client::query::Summary;
use zepto_client::tables::Tables;
use zepto_client::{Client, ClientError, FeedPosition, scan};
use zepto_cluster::view::View;
use zepto_core::Epoch;
use zepto_core::time_unit::is_nanoseconds;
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
    /// The event times that a replacement deletes, if the user has named them.
    pub replaced_times: Option<RangeInclusive<u64>>,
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
    risk: Option<Risk>,
    /// The view of the check.
    view: Arc<View>,
}

/// A reason why a restore may be unable to resume at its saved position. Deciding requires reading
/// the snapshot's files.
#[derive(Clone, Copy, Debug)]
enum Risk {
    /// Other producers may have stored some of the ticks after the position.
    Overtaken,
    /// The user has asked to append, and the cluster has deletions. If the earlier restore was
    /// complete, this one compares, to bring back the ticks that were deleted since.
    Complete,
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
    /// A file cannot be read.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The stored ticks cannot be read.
    #[error(transparent)]
    Overlap(#[from] OverlapError),
}

impl Import {
    /// Reads the totals of the chosen files.
    pub fn new(choice: Choice, selection: Selection) -> Result<Self, SnapshotError> {
        let mut totals = totals::of(&choice.sources)?;
        let attempt = Attempt::new(&choice, &selection);
        let restore = Restore::new(&choice.manifest, choice.sources.clone(), selection);
        let Selection { table, symbols, .. } = &restore.selection;
        totals.retain(|total| {
            table.is_none_or(|table| table == total.table)
                && (symbols.is_empty() || symbols.contains(&total.symbol))
                && !restore.selected_times(total).is_empty()
        });
        Ok(Self { choice, restore, totals, replaced_times: None, attempt })
    }

    /// The only table that is restored.
    pub fn table(&self) -> Option<u16> {
        self.restore.selection.table
    }

    /// The names that the restored tables have in the snapshot.
    pub fn tables(&self) -> Tables {
        let mut all = self.choice.manifest.tables.clone();
        all.retain(|number| self.table().is_none_or(|only| only == number));
        all
    }

    pub(super) fn ticks(&self) -> Result<Ticks, SnapshotError> {
        Ticks::new(&self.restore.sources, self.restore.selection.clone())
    }

    /// Reads all files, and counts the selected ticks and their symbols.
    pub fn count(&self) -> Result<(u64, u64), SnapshotError> {
        let mut all = self.ticks()?;
        let mut batch = Vec::new();
        let mut ticks = 0;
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
        let overlap = overlap.unwrap_or_default();
        if overlap != Overlap::Replace
            && recorded.as_ref().and_then(Mark::of) == Some(Mark::Replacing)
        {
            return Err(ImportError::Replacing);
        }
        let from = self.restore.earlier(&kept).filter(|_| !again);
        let twice = Vec::new();
        let view = client.view();
        let mut begin = Begin { from, twice, overlap, recorded, repeats: None, risk: None, view };
        if overlap != Overlap::Append {
            return Ok(Begin { from: None, ..begin });
        }
        let mut misleads = recorded.is_some();
        if let Some(from) = from {
            let has_deleted = !client.deletions().await?.list.is_empty();
            misleads |= has_deleted && !add || !from.is_whole(begin.view.placement());
            begin.risk =
                if add { has_deleted.then_some(Risk::Complete) } else { Some(Risk::Overtaken) };
        }
        if misleads && !again {
            begin.compare();
            return Ok(begin);
        }
        let is_other = self.attempt.follows_another(&kept, &begin.view);
        let is_safe = !is_other && (from.is_some() || add);
        begin.twice = if is_safe { Vec::new() } else { self.stored(client).await? };
        if is_other && !begin.twice.is_empty() {
            return Err(ImportError::OtherCopies);
        }
        Ok(begin)
    }

    /// Decides which stored ticks it would replace.
    ///
    /// # Errors
    /// That is not clear, or the ticks cannot be read.
    pub fn replacement(&self, cluster: Blocking<'_>) -> Result<Replacement, ImportError> {
        Replacement::by_snapshot(cluster, self.ticks()?, self.replaced_times.clone())
    }

    /// Sends the ticks, after [`Import::check`] and [`Import::announce`]. The lease must be from
    /// before the check, so that its result still holds. If the stored ticks do not fit the
    /// position, it changes `begin` and compares.
    ///
    /// # Errors
    /// No tick was sent.
    pub fn run(
        &self,
        cluster: Blocking<'_>,
        begin: &mut Begin,
        lease: Option<&Lease>,
    ) -> Result<(Restored, Counts), ImportError> {
        let replace = || self.replacement(cluster);
        let mut replacement = (begin.overlap == Overlap::Replace).then(replace).transpose()?;
        let mut gate = Gate::open(cluster);
        if let Some(replacement) = &replacement {
            gate.replace(cluster, replacement);
        }
        self.verify_position(cluster, begin, &mut gate)?;
        let from = self.prepare_gate(cluster, begin, &mut gate)?;
        let mut restored = self.restore.send_all(cluster, lease, from, from, &mut gate);
        // To a restore that continues, its own earlier ticks would look like an overlap.
        if restored.end.is_ok() && restored.account.refused.is_empty() && begin.from.is_none() {
            let closed = gate.close(cluster, &restored.names, replacement.as_mut());
            let finish = |replacement| gate.finish_replacement(cluster, replacement);
            if let Err(error) = closed.and_then(|()| replacement.map_or(Ok(()), finish)) {
                restored.end = Err(RestoreError::Unfinished(error));
            }
        }
        Ok((restored, gate.counts().clone()))
    }

    /// Checks the position of an earlier restore against the files, and falls back to a comparison
    /// if it cannot be continued.
    fn verify_position(
        &self,
        cluster: Blocking<'_>,
        begin: &mut Begin,
        gate: &mut Gate<'_>,
    ) -> Result<(), ImportError> {
        if let (Some(from), Some(risk)) = (begin.from, begin.risk) {
            match risk {
                Risk::Overtaken => match self.stored_after(cluster, &begin.view, from.rows)? {
                    Some(found) => gate.pass_further_rows(found),
                    None => begin.compare(),
                },
                Risk::Complete if from.rows == self.count()?.0 => begin.compare(),
                Risk::Complete => {}
            }
        }
        Ok(())
    }

    /// Configures the gate for the overlap mode. An appending restore returns the position at which
    /// it resumes. The other modes save a marker in the cluster instead, and return `None`.
    fn prepare_gate<'a>(
        &self,
        cluster: Blocking<'a>,
        begin: &Begin,
        gate: &mut Gate<'a>,
    ) -> Result<Option<FeedPosition>, ImportError> {
        let mut from = None;
        // After a comparison or a replacement, every later restore of these ticks compares.
        let position =
            begin.recorded.unwrap_or_else(|| record::new(cluster.client, 0, self.restore.id));
        match begin.overlap {
            Overlap::Append => {
                let new = || self.restore.new_position(cluster.client);
                let start = begin.from.unwrap_or_else(new);
                from = Some(start);
                gate.continue_at(&start, 0);
                gate.rely_on(Arc::clone(&begin.view));
            }
            Overlap::Skip => {
                record::keep(cluster, &Mark::Comparing.on(position))?;
                gate.skip_stored(cluster);
                if let Some(Epoch(since)) = begin.repeats {
                    let later =
                        deletions(cluster)?.list.into_iter().filter(|(index, _)| *index > since);
                    gate.suspect_deletions(Deleted::new(later.map(|(_, selector)| selector)));
                }
            }
            Overlap::Replace => {
                record::keep(cluster, &Mark::Replacing.on(position))?;
                gate.record_at_close(Mark::Comparing.on(position));
            }
        }
        Ok(from)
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
        let rows = client.within(SUMMARY_WITHIN).allowing_gaps().summaries().await?.rows;
        let known: BTreeMap<(u16, String), Summary> =
            rows.into_iter().map(|(table, name, summary)| ((table, name), summary)).collect();
        let mut by_table = BTreeMap::<u16, Vec<&Total>>::new();
        for total in &self.totals {
            if self.overlaps(total, known.get(&(total.table, total.symbol.clone()))) {
                by_table.entry(total.table).or_default().push(total);
            }
        }
        let mut symbols = Vec::new();
        for (table, mut totals) in by_table {
            // Overlapping time ranges are no proof: the stored ticks may all lie before and after
            // the restored range. So look within that range.
            let times = || totals.iter().map(|total| self.restore.selected_times(total));
            let first_ns = times().map(|times| *times.start()).min().unwrap_or_default();
            let last_ns = times().map(|times| *times.end()).max().unwrap_or_default();
            let names = Vec::from_iter(totals.iter().map(|total| total.symbol.clone()));
            let selection = scan::Selection { table, ..scan::Selection::of(names) };
            if is_nanoseconds(first_ns) {
                let patient = client.within(SUMMARY_WITHIN);
                let scan =
                    patient.scan_what_is_left(None, selection.during(first_ns..=last_ns)).await?;
                let within = BTreeMap::from_iter(scan.summaries().await?);
                totals.retain(|total| self.overlaps(total, within.get(&total.symbol)));
            }
            symbols.extend(totals.iter().map(|total| total.symbol.clone()));
        }
        Ok(symbols)
    }

    /// Whether the restored times of a symbol reach into those of some stored ticks.
    fn overlaps(&self, total: &Total, stored: Option<&Summary>) -> bool {
        let own = self.restore.selected_times(total);
        let times = stored.and_then(|summary| summary.first_time_ns.zip(summary.last_time_ns));
        times.is_some_and(|(first_ns, last_ns)| first_ns <= *own.end() && *own.start() <= last_ns)
    }
}

impl Begin {
    /// Compares with the stored ticks instead of going on at a position.
    fn compare(&mut self) {
        self.overlap = Overlap::Skip;
        self.repeats = self.from.take().or(self.recorded).map(|earlier| earlier.since);
    }
}
