//! Sends the ticks of a snapshot to a cluster, each exactly once.
//!
//! The ticks always come in the same order, like the rows of a file, and the control log keeps how
//! far they got. So a restore that was interrupted continues, and one that is repeated sends only
//! what the cluster has lost since.

mod attempt;
mod import;
mod losses;
mod resume;
pub mod tables;

pub use import::{Begin, Import, ImportError};

use self::attempt::Attempt;
use crate::deleted::Deleted;
use crate::overlap::{Gate, Names, OverlapError};
use core::ops::RangeInclusive;
use core::time::Duration;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use zepto_client::blocking::Blocking;
use zepto_client::lease::Lease;
use zepto_client::producer::Account;
use zepto_client::sending::{Gauges, STALLED_AFTER, SendError, Sending};
use zepto_client::{Client, ClientError, FeedPosition, ProducerOptions};
use zepto_cluster::topology::deletions::Selector;
use zepto_core::hash::{digest, mix};
use zepto_core::{ProducerId, Tick};
use zepto_snapshot::SnapshotError;
use zepto_snapshot::manifest::{CarriedLoss, Manifest, Source};
use zepto_snapshot::read::{Selection, Ticks};
use zepto_snapshot::totals::Total;

/// Time for the control log to issue the ids of a batch of names.
const INTERN_WITHIN: Duration = Duration::from_secs(15);
/// Batches that were read and wait to be sent.
const BATCHES: usize = 2;

/// What is restored.
#[derive(Clone, Debug)]
pub struct Restore {
    /// The parts to read.
    sources: Vec<Source>,
    /// Which of their ticks.
    selection: Selection,
    /// Ticks that are left out.
    deleted: Vec<Selector>,
    /// A digest of the sources, the selection and the deletions. Positions of this restore have it
    /// as their first row and checksum.
    id: u64,
    /// The feed positions saved in the snapshot. Empty unless the whole snapshot is restored.
    feeds: Vec<FeedPosition>,
    /// The name of the snapshot, and what it may lack.
    name: String,
    losses: Vec<CarriedLoss>,
}

/// Why not everything was restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// A file cannot be read.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The cluster issues no symbol ids.
    #[error("no ids for symbols: {0}")]
    Symbols(#[source] ClientError),
    /// The cluster has not recorded what the snapshot lacks.
    #[error("the snapshot follows a loss, which cannot be recorded: {0}")]
    Losses(#[source] ClientError),
    /// Not all ticks were sent or acknowledged.
    #[error(transparent)]
    Send(#[from] SendError),
    /// Ticks could not be compared with the stored ones, and were not sent.
    #[error(transparent)]
    Overlap(OverlapError),
    /// All ticks are stored, but old ones may be left, or the cluster has not noted the end.
    #[error("all ticks are stored, but the restore is not complete: {0}")]
    Unfinished(#[source] ClientError),
}

impl From<OverlapError> for RestoreError {
    fn from(error: OverlapError) -> Self {
        match error {
            OverlapError::Send(error) => Self::Send(error),
            error => Self::Overlap(error),
        }
    }
}

/// The result of a restore.
#[derive(Debug)]
pub struct Restored {
    /// The outcome of every tick that was sent.
    pub account: Account,
    /// The rows that these ticks make. A plain tick is one.
    pub rows: u64,
    /// Ticks of the snapshot that are stored or were sent, by this restore or an earlier one.
    pub ticks: u64,
    /// The error that ended it, if any.
    pub end: Result<(), RestoreError>,
    /// The symbols that were read.
    names: Vec<String>,
}

/// What the reading thread hands to the sender.
struct Batch {
    /// The names that no earlier batch had.
    names: Vec<String>,
    ticks: Vec<Tick>,
}

impl Restore {
    /// What to restore from a snapshot.
    pub fn new(manifest: &Manifest, sources: Vec<Source>, selection: Selection) -> Self {
        let parts = sources.iter().map(Source::key);
        let Selection { table, symbols, range } = &selection;
        let text = format!(
            "{} {} {} {table:?} {symbols:?} {range:?} {}",
            manifest.cluster,
            manifest.name,
            manifest.index,
            parts.collect::<Vec<_>>().join(";")
        );
        // Keep only the positions of file feeds. Positions of restores into the snapshot's source
        // cluster do not apply to the target cluster.
        let is_of_file =
            |it: &&FeedPosition| it.checksum != it.first_row && !Attempt::is_attempt(it);
        let has_whole_tables = Selection { table: None, ..selection.clone() }.is_all();
        let is_restored =
            |it: &&FeedPosition| has_whole_tables && table.is_none_or(|only| only == it.table);
        let feeds = manifest.feeds.iter().filter(is_restored);
        let feeds = feeds.filter(is_of_file).copied().collect();
        let id = mix(digest(text.as_bytes()));
        let (name, losses) = (manifest.name.clone(), manifest.lacks());
        Self { sources, selection, deleted: Vec::new(), id, feeds, name, losses }
    }

    /// Excludes the ticks that `deleted` selects. They are not sent and get no row number, so a
    /// restore with other selectors cannot resume this restore.
    #[must_use]
    pub fn without(mut self, deleted: Vec<Selector>) -> Self {
        for Selector { table, symbols, first_ns, last_ns, .. } in &deleted {
            let text = format!("{} {table} {symbols:?} {first_ns} {last_ns}", self.id);
            self.id = mix(digest(text.as_bytes()));
        }
        self.deleted.extend(deleted);
        self
    }

    /// Has the cluster keep how far feeds were when the snapshot was made, so that they continue
    /// there and do not send all their rows again. Call it once everything is restored.
    ///
    /// # Errors
    /// No member answers.
    pub async fn keep_feeds(&self, client: &Client, within: Duration) -> Result<(), ClientError> {
        let known = client.feed_positions(within).await?;
        let view = client.view();
        for feed in &self.feeds {
            // Do not overwrite a position saved after the data loss: its feed has resent the lost
            // rows.
            if !known.iter().any(|kept| kept.feed == feed.feed && kept.is_whole(view.placement())) {
                let FeedPosition { since, .. } = client.new_feed(0, 0);
                client.keep_feed_position(&FeedPosition { since, ..*feed }, within).await?;
            }
        }
        Ok(())
    }

    /// Where the restore begins, given the positions that the cluster keeps: behind the ticks that
    /// an earlier one has stored. `None` if there was none.
    pub fn earlier(&self, kept: &[FeedPosition]) -> Option<FeedPosition> {
        kept.iter().rfind(|it| it.first_row == self.id && it.checksum == self.id).copied()
    }

    /// The times of a series that are restored; empty if there are none.
    fn selected_times(&self, total: &Total) -> RangeInclusive<u64> {
        let range = &self.selection.range;
        total.first_ns.max(range.from_ns)..=total.last_ns.min(range.last_ns().unwrap_or_default())
    }

    /// Sends the ticks, and waits until each is acknowledged or refused; with a journal, also until
    /// they are synced. Call it on a thread that may block, not in a Tokio task.
    pub fn run(&self, client: &Client, from: Option<FeedPosition>, gauges: &Gauges) -> Restored {
        let from = Some(from.unwrap_or_else(|| self.new_position(client)));
        self.send_all(Blocking { client, gauges }, None, from, from, &mut Gate::default())
    }

    fn new_position(&self, client: &Client) -> FeedPosition {
        FeedPosition { checksum: self.id, ..client.new_feed(0, self.id) }
    }

    /// As [`Self::run`], under a producer id reserved for these ticks. It sends all ticks and saves
    /// no position, and relies on owners to discard duplicates.
    pub fn run_as(&self, client: &Client, producer: ProducerId, gauges: &Gauges) -> Restored {
        let feed = FeedPosition { feed: producer, ..client.new_feed(0, 0) };
        self.send_all(Blocking { client, gauges }, None, Some(feed), None, &mut Gate::default())
    }

    fn send_all(
        &self,
        Blocking { client, gauges }: Blocking<'_>,
        lease: Option<&Lease>,
        feed: Option<FeedPosition>,
        from: Option<FeedPosition>,
        gate: &mut Gate<'_>,
    ) -> Restored {
        let options = ProducerOptions { feed, ..ProducerOptions::default() };
        let mut sending = Sending::new(client.producer(options), from, (0, 0), gauges);
        if let Some(lease) = lease {
            lease.bind(&mut sending.producer);
        }
        let mut names = Vec::new();
        let mut ticks = 0;
        if let Err(error) = gate.begin(&mut sending) {
            return Restored {
                account: Account::default(),
                rows: 0,
                ticks,
                end: Err(error.into()),
                names,
            };
        }
        let (full, batches) = sync_channel(BATCHES);
        let sent = std::thread::scope(|scope| {
            scope.spawn(move || self.read(&full));
            // When the sender gives up, the reader must not wait for it.
            let batches = batches;
            self.send(&batches, &mut sending, gate, &mut names, &mut ticks)
        });
        let settled = match &sent {
            Err(RestoreError::Send(SendError::Stalled)) => Ok(()),
            // If it was stopped, what is in flight still has a moment.
            _ => sending.settle(STALLED_AFTER).map_err(RestoreError::from),
        };
        let end = sent.and(settled).and_then(|()| Ok(sending.finish()?));
        sending.keep_position(sending.row(), self.id);
        let end = end.and_then(|()| Ok(sending.insist_on_position()?));
        let rows = sending.row_account().account.accepted;
        Restored { account: sending.producer.account(), rows, ticks, end, names }
    }

    /// Reads ahead of the sender.
    fn read(&self, full: &SyncSender<Result<Batch, SnapshotError>>) {
        let mut ticks = match Ticks::new(&self.sources, self.selection.clone()) {
            Ok(ticks) => ticks,
            Err(error) => return drop(full.send(Err(error))),
        };
        let mut known = 0;
        loop {
            let mut batch = Vec::new();
            let read = ticks.next_batch(&mut batch);
            let names = ticks.names()[known..].to_vec();
            known += names.len();
            let is_last = !matches!(read, Ok(true));
            let batch = read.map(|_| Batch { names, ticks: batch });
            // If the sender has given up, nobody reads the batches any more.
            if full.send(batch).is_err() || is_last {
                return;
            }
        }
    }

    fn send(
        &self,
        batches: &Receiver<Result<Batch, SnapshotError>>,
        sending: &mut Sending<'_>,
        gate: &mut Gate<'_>,
        texts: &mut Vec<String>,
        rows: &mut u64,
    ) -> Result<(), RestoreError> {
        let mut ids: Vec<u32> = Vec::new();
        let mut deleted = Deleted::new(self.deleted.clone());
        while let Ok(batch) = batches.recv() {
            let Batch { names, ticks } = batch?;
            if !names.is_empty() {
                let new = sending.producer.symbols(&names, INTERN_WITHIN);
                ids.extend(new.map_err(RestoreError::Symbols)?);
                texts.extend(names);
            }
            if sending.is_keep_due() {
                sending.prepare_position()?;
                sending.keep_position(sending.row(), self.id);
                sending.check_known()?;
            }
            let names = Names { texts, ids: &ids };
            for tick in ticks.iter().filter(|tick| !deleted.takes(&names.resolve(tick))) {
                gate.take(sending, names, &Tick { sequence: *rows, ..*tick })?;
                *rows += 1;
            }
            gate.check();
            sending.report(*rows)?;
        }
        Ok(gate.release(sending, Names { texts, ids: &ids })?)
    }
}
