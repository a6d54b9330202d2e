//! Sends ticks one after another, and waits as long as the cluster acknowledges any of them.
//!
//! For a thread that may block: the one that feeds a file, or restores a snapshot.

mod error;
mod gauges;
mod known;
mod position;

pub use error::SendError;
pub use gauges::Gauges;
pub use known::KnownPositions;

use crate::producer::{Account, IngestError, RowAccount};
use crate::{Client, ClientError, FeedPosition, TickProducer};
use core::time::Duration;
use position::Offer;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::task::JoinHandle;
use zepto_cluster::view::View;
use zepto_core::time::Nanos;
use zepto_core::{Refusal, Tick, symbols};
use zepto_rows::is_part;

/// Time between two checks whether to stop, while the producer has no room.
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// Time without any acknowledgement after which sending ends.
pub const STALLED_AFTER: Duration = Duration::from_secs(30);
/// Time between two attempts to send a lost row again.
const PASS_EVERY: Duration = Duration::from_millis(1);
/// Time for all disks to sync. A node gives up its disk after 30 s, and then others take over.
const SYNC_WITHIN: Duration = Duration::from_secs(60);

fn none_lost(partitions: usize) -> Result<(), SendError> {
    if partitions == 0 { Ok(()) } else { Err(SendError::Lost { partitions: partitions as u64 }) }
}

/// The time of the last acknowledgement.
struct Progress {
    settled: u64,
    at: Nanos,
}

/// The [parts](is_part) of wide rows among the ticks that the producer has taken.
#[derive(Default)]
struct SentParts {
    count: u64,
    last: Tick,
    /// The number of ticks that it had taken with `last`.
    accepted: u64,
}

/// Sends the rows of an input through one producer.
pub struct Sending<'a> {
    /// The producer.
    pub producer: TickProducer,
    /// The feed position at which the input and the producer resume. Progress is saved in the
    /// cluster only if this is set.
    from: Option<FeedPosition>,
    gauges: &'a Gauges,
    /// The number of the input's first row. The files of a command share one numbering.
    first_row: u64,
    row: u64,
    /// Rows below this are not sent.
    first_sent_row: u64,
    parts: SentParts,
    progress: Progress,
    /// The last position that the cluster was asked to keep.
    offer: Option<Offer>,
    /// The positions from which `from` was chosen. Without them, only senders with the same id
    /// count as rivals.
    known: Option<KnownPositions>,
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
        producer.waive_last_flush();
        producer.producer.refuse_offline();
        let now = producer.now();
        if from.is_some() {
            producer.producer.count_pauses(now);
        }
        let progress = Progress { settled: 0, at: now };
        let first_sent_row = first + from.map_or(skip, |from| from.rows);
        let client = producer.client().clone();
        let journal_request =
            async move { matches!(client.persist(|| client.has_journal()).await, Ok(true)) };
        let journal_request = producer.client().inner.runtime.spawn(journal_request);
        Self {
            start_view: Arc::clone(producer.view()),
            producer,
            from,
            gauges,
            first_row: first,
            row: first,
            first_sent_row,
            parts: SentParts::default(),
            progress,
            offer: None,
            known: None,
            has_journal: false,
            journal_request: Some(journal_request),
        }
    }

    /// The number of the next row.
    #[inline]
    pub fn row(&self) -> u64 {
        self.row
    }

    /// The place of the next row within its input, for errors.
    fn row_of_input(&self) -> u64 {
        self.row.saturating_sub(self.first_row)
    }

    /// What happened to the rows so far, of which a wide one counts once.
    #[doc(hidden)]
    pub fn row_account(&self) -> RowAccount {
        let SentParts { count, last, accepted } = self.parts;
        let producer = &self.producer.producer;
        let unfinished = Tick { symbol: symbols::for_cluster(last.symbol), ..last };
        producer.row_account(count, (accepted == producer.account.accepted).then_some(unfinished))
    }

    /// Call it when the producer has taken a tick.
    #[inline]
    fn note_sent(&mut self, tick: &Tick) {
        if is_part(tick) {
            let accepted = self.producer.producer.account.accepted;
            self.parts = SentParts { count: self.parts.count + 1, last: *tick, accepted };
        }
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
            .map_err(|error| SendError::Ingest { row: self.row_of_input(), error })?;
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
        self.producer.ingest_wait(tick, CHECK_EVERY).map(|()| self.note_sent(tick))
    }

    /// Counts a row that was stored earlier. The producer sends it if it was lost since.
    #[cold]
    fn pass(&mut self, tick: &Tick) -> Result<(), IngestError> {
        if self.from.is_none() {
            return Ok(());
        }
        let accepted = self.producer.producer.account.accepted;
        let passed = self.producer.pass(tick);
        if self.producer.producer.account.accepted > accepted {
            self.note_sent(tick);
        }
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
        let row = self.row_of_input();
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
    /// [`SendError::Stopped`], or after a pause as for [`Self::check_not_overtaken`].
    pub fn report(&mut self, input_done: u64) -> Result<(), SendError> {
        self.producer.poll();
        let Account { accepted, settled, .. } = self.producer.account();
        self.gauges.sent.store(accepted, Ordering::Relaxed);
        self.gauges.settled.store(settled, Ordering::Relaxed);
        self.gauges.input_done.store(input_done, Ordering::Relaxed);
        if self.gauges.is_stopped() { Err(SendError::Stopped) } else { self.check_pauses() }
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
    /// [`SendError::Stalled`], or as for [`Self::report`].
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

    /// Waits for [`Client::persist`], as a part of a sync.
    fn persist<T: Send + 'static, F>(&mut self, calls: fn(Client) -> F) -> Result<T, SendError>
    where
        F: Future<Output = Result<T, ClientError>> + Send + 'static,
    {
        self.ask_or(SendError::NotSynced, |client| async move {
            client.persist(|| calls(client.clone())).await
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

    /// Starts to wait for acknowledgements. The time that reading took does not count.
    fn restart_stall_timer(&mut self) {
        let settled = self.producer.account().settled;
        self.progress = Progress { settled, at: self.producer.now() };
    }

    /// Fails if the sender was stopped or overtaken, or if nothing was acknowledged for `patience`.
    fn check_progress(&mut self, patience: Duration) -> Result<(), SendError> {
        if self.gauges.is_stopped() {
            return Err(SendError::Stopped);
        }
        if self.producer.producer.unchecked_pauses().is_some() {
            self.check_pauses()?;
            self.restart_stall_timer();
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
