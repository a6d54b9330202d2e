//! Sends ticks one after another, and waits as long as the cluster acknowledges any of them.
//!
//! For a thread that may block: the one that feeds a file, or restores a snapshot.

use crate::producer::{Account, IngestError, KEEP_EVERY};
use crate::{Client, ClientError, FeedPosition, TickProducer};
use core::time::Duration;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use thiserror::Error;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use zepto_cluster::view::View;
use zepto_core::Refusal;
use zepto_core::Tick;
use zepto_core::time::Nanos;
use zepto_core::{symbols, text};

/// Time between two checks whether to stop, while the producer has no room.
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// Time without any acknowledgement after which sending ends.
pub const STALLED_AFTER: Duration = Duration::from_secs(30);
/// Time between two attempts to send a lost row again.
const PASS_EVERY: Duration = Duration::from_millis(1);
/// Time for the control log to keep a position.
const KEEP_WITHIN: Duration = Duration::from_secs(5);
/// Time for all disks to sync. A node gives up its disk after 30 s, and then others take over.
const SYNC_WITHIN: Duration = Duration::from_secs(60);

/// The progress of sending, and the way to stop it from another thread.
#[derive(Debug, Default)]
pub struct Gauges {
    sent: AtomicU64,
    settled: AtomicU64,
    input_done: AtomicU64,
    stop: AtomicBool,
    abandon: AtomicBool,
}

impl Gauges {
    /// Rows that the producer took.
    pub fn sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }

    /// Rows that were acknowledged.
    pub fn settled(&self) -> u64 {
        self.settled.load(Ordering::Relaxed)
    }

    /// How much of the input was read, in its own unit.
    pub fn input_done(&self) -> u64 {
        self.input_done.load(Ordering::Relaxed)
    }

    /// Notes that nothing of the next input was read yet.
    pub fn next_input(&self) {
        self.input_done.store(0, Ordering::Relaxed);
    }

    /// Tells the sender to end as soon as it can.
    pub fn stop(&self) {
        self.stop.store(true, Ordering::Release);
    }

    /// Stops the sender, which then does not even tell the cluster how far it got.
    pub fn abandon(&self) {
        self.abandon.store(true, Ordering::Release);
        self.stop();
    }

    /// Whether [`Self::abandon`] was called.
    pub fn is_abandoned(&self) -> bool {
        self.abandon.load(Ordering::Acquire)
    }

    /// Whether [`Self::stop`] was called.
    pub fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Acquire)
    }
}

/// Why not all rows were sent or acknowledged.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SendError {
    /// The partition of a row has no running owner; with a journal, it has had none for a long
    /// time. Rows before it were sent.
    #[error("row {row} cannot be sent: its partition is offline{}", gone(owner.as_deref()))]
    Offline {
        /// The row.
        row: u64,
        /// The node that owned it.
        owner: Option<String>,
    },
    /// Another producer sends the same input.
    #[error("row {row} cannot be sent: another feed of the same file has taken over")]
    Replaced {
        /// The row.
        row: u64,
    },
    /// A row was not taken.
    #[error("row {row} cannot be sent: {error}")]
    Ingest {
        /// The row.
        row: u64,
        /// Why.
        error: IngestError,
    },
    /// The control log has not noted that the input begins. No row was sent.
    #[error("the cluster has not noted the beginning of the rows: {0}")]
    Unknown(String),
    /// Nothing was acknowledged for a long time. What is in flight may be stored or not.
    #[error("nothing was acknowledged for {} s", STALLED_AFTER.as_secs())]
    Stalled,
    /// The rows are acknowledged, but a power cut may still lose some.
    #[error("the rows may not be on the disks yet: {0}")]
    NotSynced(#[source] ClientError),
    /// The rows are stored, but a later sender of the input would not know that.
    #[error("all rows are stored, but the cluster has not noted that: {0}")]
    NotKept(#[source] ClientError),
    /// Partitions began empty, or went on from a shorter journal, while rows were sent.
    #[error(
        "{} may have lost acknowledged rows meanwhile",
        text::counted(*partitions, "partition")
    )]
    Lost {
        /// Their number.
        partitions: u64,
    },
    /// [`Gauges::stop`] was called. What is in flight may be stored or not.
    #[error("stopped")]
    Stopped,
}

/// Names the node that is gone, if any owned the partition.
fn gone(owner: Option<&str>) -> String {
    owner.map_or_else(String::new, |owner| format!(", because node {owner} is not running"))
}

fn none_lost(partitions: usize) -> Result<(), SendError> {
    if partitions == 0 { Ok(()) } else { Err(SendError::Lost { partitions: partitions as u64 }) }
}

/// The time of the last acknowledgement.
struct Progress {
    settled: u64,
    at: Nanos,
}

/// Sends the rows of an input through one producer.
pub struct Sending<'a> {
    /// The producer.
    pub producer: TickProducer,
    /// The feed position at which the input and the producer resume. Progress is saved in the
    /// cluster only if this is set.
    from: Option<FeedPosition>,
    gauges: &'a Gauges,
    row: u64,
    /// Rows below this are not sent.
    first_sent_row: u64,
    progress: Progress,
    /// When the cluster kept the last position.
    kept_at: Option<Nanos>,
    /// Why the cluster has not kept the position before the first row.
    first_position_error: Option<String>,
    /// The last position, if the cluster has failed to keep it.
    unkept_position: Option<FeedPosition>,
    /// The view before the first row.
    start_view: Arc<View>,
    /// Whether the cluster is known to have a journal.
    has_journal: bool,
    /// The background request for `has_journal`. It starts early, because the answer is needed when
    /// the nodes are down.
    journal_request: Option<JoinHandle<bool>>,
}

impl<'a> Sending<'a> {
    /// Begins with row `first`. The first `skip` rows are not sent, nor those before `from`.
    pub fn new(
        mut producer: TickProducer,
        from: Option<FeedPosition>,
        (first, skip): (u64, u64),
        gauges: &'a Gauges,
    ) -> Self {
        producer.producer.refuse_offline();
        let progress = Progress { settled: 0, at: producer.now() };
        let first_sent_row = first + from.map_or(skip, |from| from.rows);
        let client = producer.client().clone();
        let journal_request = async move { matches!(client.has_journal().await, Ok(true)) };
        let journal_request = producer.client().inner.runtime.spawn(journal_request);
        Self {
            start_view: Arc::clone(producer.view()),
            producer,
            from,
            gauges,
            row: first,
            first_sent_row,
            progress,
            kept_at: None,
            first_position_error: None,
            unkept_position: None,
            has_journal: false,
            journal_request: Some(journal_request),
        }
    }

    /// The number of the next row.
    #[inline]
    pub fn row(&self) -> u64 {
        self.row
    }

    /// Sends the next row, or only counts it if an earlier feed has stored it.
    ///
    /// # Errors
    /// The row was not taken.
    #[inline]
    pub fn take(&mut self, tick: &Tick) -> Result<(), SendError> {
        match self.offer(tick) {
            Ok(()) => {
                self.row += 1;
                Ok(())
            }
            Err(error) => self.retry_take(tick, error),
        }
    }

    /// Passes the next row of a feed, which an earlier feed has stored after its last position.
    ///
    /// # Errors
    /// The feed takes no rows.
    pub fn pass_found(&mut self, tick: &Tick) -> Result<(), SendError> {
        self.producer
            .pass_found(tick)
            .map_err(|error| SendError::Ingest { row: self.row, error })?;
        self.row += 1;
        Ok(())
    }

    /// Sets the number of the next row, for rows that are sent out of order and without a position.
    pub fn go_to(&mut self, row: u64) {
        debug_assert!(self.from.is_none(), "the rows of a feed are counted");
        self.row = row;
    }

    /// Lets [`Self::finish`] also report the losses since an earlier view.
    pub fn rely_on(&mut self, view: Arc<View>) {
        self.start_view = view;
    }

    /// Checks that no rows before the position were lost between the view of [`Self::rely_on`] and
    /// the producer's. The producer would send them again, although their partitions may have kept
    /// or restored some.
    ///
    /// # Errors
    /// [`SendError::Lost`].
    pub fn check_position(&self) -> Result<(), SendError> {
        let Some(from) = self.from.filter(|it| it.is_whole(self.start_view.placement())) else {
            return Ok(());
        };
        let all = self.producer.view().placement().assignments.iter();
        none_lost(all.filter(|it| it.base_epoch > from.since).count())
    }

    #[inline]
    fn offer(&mut self, tick: &Tick) -> Result<(), IngestError> {
        if self.row < self.first_sent_row {
            return self.pass(tick);
        }
        self.producer.ingest_wait(tick, CHECK_EVERY)
    }

    /// Counts a row that was stored earlier. The producer sends it if it was lost since.
    #[cold]
    fn pass(&mut self, tick: &Tick) -> Result<(), IngestError> {
        if self.from.is_none() {
            return Ok(());
        }
        let passed = self.producer.pass(tick);
        if passed == Err(IngestError::Busy) {
            self.producer.rest(PASS_EVERY);
        }
        passed
    }

    /// Retries a row while its error is transient, and otherwise converts the error to a
    /// [`SendError`].
    #[cold]
    fn retry_take(&mut self, tick: &Tick, mut error: IngestError) -> Result<(), SendError> {
        self.restart_stall_timer();
        // With a journal, an offline partition returns with its ticks once its nodes have started.
        while error == IngestError::Busy || error == IngestError::Offline && self.has_journal() {
            if error == IngestError::Offline {
                self.producer.rest(CHECK_EVERY);
            }
            match self.check_progress(STALLED_AFTER) {
                Err(SendError::Stalled) if error == IngestError::Offline => break,
                checked => checked?,
            }
            match self.offer(tick) {
                Ok(()) => {
                    self.row += 1;
                    return Ok(());
                }
                Err(next) => error = next,
            }
        }
        let row = self.row;
        Err(match error {
            IngestError::Offline => {
                let view = self.producer.view();
                let owner =
                    view.owner(view.route(tick.table, symbols::for_cluster(tick.symbol)).partition);
                SendError::Offline { row, owner: owner.map(|member| member.name.clone()) }
            }
            IngestError::Refused(Refusal::UnknownProducer) if self.from.is_some() => {
                SendError::Replaced { row }
            }
            error => SendError::Ingest { row, error },
        })
    }

    fn has_journal(&mut self) -> bool {
        if let Some(journal_request) = self.journal_request.take() {
            let answer = self.ask(|_| async { Ok(journal_request.await) });
            self.has_journal |= matches!(answer, Ok(Ok(true)));
        }
        self.has_journal
    }

    /// Reads acknowledgements, and publishes the progress. `input_done` is how much was read.
    ///
    /// # Errors
    /// [`SendError::Stopped`].
    pub fn report(&mut self, input_done: u64) -> Result<(), SendError> {
        self.producer.poll();
        let Account { accepted, settled, .. } = self.producer.account();
        self.gauges.sent.store(accepted, Ordering::Relaxed);
        self.gauges.settled.store(settled, Ordering::Relaxed);
        self.gauges.input_done.store(input_done, Ordering::Relaxed);
        if self.gauges.is_stopped() { Err(SendError::Stopped) } else { Ok(()) }
    }

    /// Waits for some time, in which ticks that were taken are sent.
    ///
    /// # Errors
    /// [`SendError::Stopped`].
    pub fn rest(&mut self, time: Duration) -> Result<(), SendError> {
        if self.gauges.is_stopped() {
            return Err(SendError::Stopped);
        }
        self.producer.rest(time.min(CHECK_EVERY));
        Ok(())
    }

    /// Waits until everything is acknowledged or refused.
    ///
    /// # Errors
    /// [`SendError::Stalled`] or [`SendError::Stopped`].
    pub fn settle(&mut self, patience: Duration) -> Result<(), SendError> {
        self.restart_stall_timer();
        loop {
            let account = self.producer.flush(CHECK_EVERY);
            self.gauges.settled.store(account.settled, Ordering::Relaxed);
            if account.is_final() {
                return Ok(());
            }
            self.check_progress(patience)?;
        }
    }

    /// Waits until all rows are acknowledged and synced, so that a position can be saved. A node
    /// also syncs before it saves a position, but with a short timeout. This sync only does that
    /// work in advance, so its failure is not fatal.
    ///
    /// # Errors
    /// As for [`Self::settle`].
    pub fn prepare_position(&mut self) -> Result<(), SendError> {
        self.settle(STALLED_AFTER)?;
        if self.producer.account().settled == 0 {
            return Ok(());
        }
        match self.sync() {
            Err(SendError::NotSynced(error)) => tracing::warn!(%error, "the rows were not synced"),
            synced => drop(synced?),
        }
        Ok(())
    }

    /// In a cluster with a journal, waits until the acknowledged rows are on the disks, and checks
    /// that none was lost before. Call it after the last [`Self::settle`]. It does nothing if a row
    /// was refused, since the input has failed then anyway.
    ///
    /// # Errors
    /// [`SendError::NotSynced`], [`SendError::Lost`] or [`SendError::Stopped`].
    pub fn finish(&mut self) -> Result<(), SendError> {
        if !self.producer.account().refused.is_empty() || !self.sync()? {
            return Ok(());
        }
        let now = self.persist(|client| async move {
            client.update_view(SYNC_WITHIN).await.map(|()| client.view())
        })?;
        let both = self.start_view.placement().assignments.iter().zip(&now.placement().assignments);
        let lost = both.filter(|(was, is)| was.owner().is_some() && was.base_epoch < is.base_epoch);
        none_lost(lost.count())
    }

    fn sync(&mut self) -> Result<bool, SendError> {
        self.has_journal =
            self.persist(|client| async move { client.within(SYNC_WITHIN).sync_disks().await })?;
        Ok(self.has_journal)
    }

    /// Repeats calls for the timeout of the client, while nodes are silent or start.
    fn persist<T: Send + 'static, F>(&mut self, calls: fn(Client) -> F) -> Result<T, SendError>
    where
        F: Future<Output = Result<T, ClientError>> + Send + 'static,
    {
        self.ask_or(SendError::NotSynced, |client| async move {
            let until = Instant::now() + client.timeout;
            client.patient().repeat(until, || calls(client.clone())).await
        })
    }

    /// As [`TickProducer::symbols`], with at least the timeout of the client.
    ///
    /// # Errors
    /// As for [`TickProducer::symbols`]. [`Gauges::abandon`] cancels the call.
    pub fn symbols(&mut self, names: &[String], within: Duration) -> Result<Vec<u32>, ClientError> {
        let client = self.producer.client().patient();
        let names = names.to_vec();
        let intern = async move { client.intern(&names, within.max(client.timeout)).await };
        let ids = self.producer.wait_unless(intern, || self.gauges.is_abandoned())?;
        let issued = self.producer.client().symbols();
        self.producer.producer.know_symbols(issued);
        Ok(ids)
    }

    /// Waits for calls of the producer's client. Ticks that were taken are sent meanwhile.
    ///
    /// # Errors
    /// That of the calls. [`Gauges::stop`] cancels them.
    pub fn ask<T: Send + 'static, F>(
        &mut self,
        calls: impl FnOnce(Client) -> F,
    ) -> Result<T, ClientError>
    where
        F: Future<Output = Result<T, ClientError>> + Send + 'static,
    {
        let task = calls(self.producer.client().clone());
        self.producer.wait_unless(task, || self.gauges.is_stopped())
    }

    /// As [`Self::ask`], but maps an error with `failed`, or to `Stopped` if the sender was
    /// stopped.
    fn ask_or<T: Send + 'static, F>(
        &mut self,
        failed: fn(ClientError) -> SendError,
        calls: impl FnOnce(Client) -> F,
    ) -> Result<T, SendError>
    where
        F: Future<Output = Result<T, ClientError>> + Send + 'static,
    {
        let done = self.ask(calls);
        done.map_err(|why| if self.gauges.is_stopped() { SendError::Stopped } else { failed(why) })
    }

    /// Whether the cluster should keep a position before the next rows are sent. There is nothing
    /// to keep before the position at which the input continues.
    pub fn is_keep_due(&self) -> bool {
        let now = self.producer.now();
        self.from.is_some()
            && self.row >= self.first_sent_row
            && self.kept_at.is_none_or(|kept| now.since(kept) > KEEP_EVERY)
    }

    /// Saves the feed position in the cluster, if all rows so far are acknowledged. A failure is
    /// not fatal: a later sender of the same input then resumes from an earlier position.
    pub fn keep_position(&mut self, bytes: u64, checksum: u64) {
        let position = self.from.and_then(|_| self.producer.feed_position(bytes, checksum));
        let Some(position) = position else { return };
        self.kept_at = Some(self.producer.now());
        let client = self.producer.client().clone();
        let keep = async move { client.keep_feed_position(&position, KEEP_WITHIN).await };
        let kept = self.producer.wait_unless(keep, || self.gauges.is_abandoned());
        self.unkept_position = kept.is_err().then_some(position);
        match kept {
            Ok(()) => self.producer.producer.note_kept(&position),
            Err(error) if position.rows == 0 => self.first_position_error = Some(error.to_string()),
            Err(error) => {
                let rows = position.rows;
                tracing::warn!(%error, rows, "the position of the feed was not kept");
            }
        }
    }

    /// At the end of the input: repeats the last position until the cluster has kept it. Otherwise,
    /// if the last rows are deleted, a later sender would conclude that they were never sent.
    ///
    /// # Errors
    /// [`SendError::NotKept`] or [`SendError::Stopped`].
    pub fn insist_on_position(&mut self) -> Result<(), SendError> {
        let Some(position) = self.unkept_position.take() else { return Ok(()) };
        let keep = move |client: Client| async move {
            client.patient().keep_feed_position(&position, STALLED_AFTER.max(client.timeout)).await
        };
        self.ask_or(SendError::NotKept, keep)?;
        self.producer.producer.note_kept(&position);
        Ok(())
    }

    /// Checks that the cluster has kept the first position. Without it, a later sender of the same
    /// input would store all rows again.
    ///
    /// # Errors
    /// [`SendError::Unknown`].
    pub fn check_known(&mut self) -> Result<(), SendError> {
        self.first_position_error.take().map_or(Ok(()), |why| Err(SendError::Unknown(why)))
    }

    /// After the first position of a new input: gives way to a sender of the same input that has
    /// begun a moment earlier. Each has its own id, so owners would store the rows of both.
    ///
    /// # Errors
    /// [`SendError::Replaced`] or [`SendError::Unknown`].
    pub fn check_alone(&mut self) -> Result<(), SendError> {
        let Some(own) = self.from else { return Ok(()) };
        let mut kept = self.kept_positions()?;
        kept.retain(|other| (other.table, other.first_row) == (own.table, own.first_row));
        if kept.first().is_none_or(|it| it.feed == own.feed) && kept.iter().all(|it| it.rows == 0) {
            return Ok(());
        }
        // Withdraw this position, so that a repeated command continues the other sender's.
        self.from = None;
        let of_no_input = FeedPosition { first_row: 0, ..own };
        match self.producer.keep_feed_position(&of_no_input, KEEP_WITHIN) {
            Ok(()) => Err(SendError::Replaced { row: self.row }),
            Err(error) => Err(SendError::Unknown(error.to_string())),
        }
    }

    /// Before the first row of a continued input: gives way to a sender that has got further since
    /// the position was read. That one may have closed, so owners may not recognise its rows.
    ///
    /// # Errors
    /// [`SendError::Replaced`] or [`SendError::Unknown`].
    pub fn check_not_overtaken(&mut self) -> Result<(), SendError> {
        let Some(own) = self.from else { return Ok(()) };
        if self.kept_positions()?.iter().any(|it| it.feed == own.feed && it.rows > own.rows) {
            self.from = None;
            return Err(SendError::Replaced { row: self.row });
        }
        Ok(())
    }

    fn kept_positions(&mut self) -> Result<Vec<FeedPosition>, SendError> {
        let kept =
            self.ask(|client| async move { client.patient().feed_positions(STALLED_AFTER).await });
        kept.map_err(|error| SendError::Unknown(error.to_string()))
    }

    /// Starts to wait for acknowledgements. The time that reading took does not count.
    fn restart_stall_timer(&mut self) {
        let settled = self.producer.account().settled;
        self.progress = Progress { settled, at: self.producer.now() };
    }

    /// Fails if the sender was stopped, or if nothing was acknowledged for `patience`.
    fn check_progress(&mut self, patience: Duration) -> Result<(), SendError> {
        if self.gauges.is_stopped() {
            return Err(SendError::Stopped);
        }
        let account = self.producer.account();
        let now = self.producer.now();
        tracing::debug!(row = self.row, ?account, "waiting");
        let settled = account.settled;
        self.gauges.settled.store(settled, Ordering::Relaxed);
        if settled != self.progress.settled {
            self.progress = Progress { settled, at: now };
        }
        // A client with a long timeout outwaits a longer stall.
        let patience = if patience < STALLED_AFTER {
            patience
        } else {
            patience.max(self.producer.client().timeout)
        };
        if now.since(self.progress.at) > patience {
            return Err(SendError::Stalled);
        }
        Ok(())
    }
}
