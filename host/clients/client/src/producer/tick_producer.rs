//! The producer that programs use: adds deadlines and waiting to [`Producer`].

use crate::ClientError;
use crate::client::Client;
use crate::producer::closing::Closing;
use crate::producer::connect::Connector;
use crate::producer::waiting::Waiting;
use crate::producer::{Account, IngestError, Observer, Outcome, Producer, Refused};
use crate::real::Real;
use crate::task::spawn;
use core::time::Duration;
use std::io;
use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::sync::mpsc::{TryRecvError, sync_channel};
use zepto_cluster::topology::FeedPosition;
use zepto_cluster::view::View;
use zepto_core::ProducerId;
use zepto_core::env::Env;
use zepto_core::limits::LANE_SLOTS;
use zepto_core::slot::{self, AsSlot, Slot};
use zepto_core::symbols;
use zepto_core::time::Nanos;

/// Time between two checks whether the runtime still runs a task that the producer waits for.
const RUNTIME_CHECK: Duration = Duration::from_secs(1);

/// Time for the cluster to tell whether it has issued a symbol id, while `ingest` waits.
const SYMBOL_WITHIN: Duration = Duration::from_millis(50);

/// How a producer sends ticks.
#[derive(Clone, Copy, Debug)]
pub struct ProducerOptions {
    /// Slots of each lane, a power of two: the most unsettled ticks for each shard.
    pub lane_slots: u32,
    /// Acknowledge ticks that the owner has, without waiting for its replicas.
    pub memory_only: bool,
    /// Remember the outcomes of single ticks.
    pub tickets: bool,
    /// The ticks are the rows of a feed that continues at this position: one of
    /// [`Client::feed_positions`], or a [`Client::new_feed`]. All rows follow from the first one
    /// on: those before the position go to [`TickProducer::pass`], the others to `ingest`. Owners
    /// recognise a row by its place, so no row that was sent before may have changed since.
    pub feed: Option<FeedPosition>,
}

impl Default for ProducerOptions {
    fn default() -> Self {
        Self { lane_slots: LANE_SLOTS as u32, memory_only: false, tickets: false, feed: None }
    }
}

/// An idempotent producer, for one thread at a time. Dropping it flushes, as [`Self::close`] does.
/// Without unsettled ticks, it frees its places in the nodes at once, and otherwise after ten
/// minutes.
pub struct TickProducer {
    pub(crate) producer: Producer<Connector>,
    client: Client,
    pub(crate) waiting: Waiting,
    /// The producer's number of polls when it was last busy.
    busy_at: Option<u64>,
    pub(super) closing: Closing,
}

impl TickProducer {
    pub(crate) fn new(producer: Producer<Connector>, client: Client, env: Real) -> Self {
        let (waiting, closing) = (Waiting::new(env), Closing::default());
        let mut ticks = Self { producer, client, waiting, busy_at: None, closing };
        ticks.producer.know_symbols(ticks.client.symbols());
        ticks
    }

    /// The id of the producer.
    pub fn id(&self) -> ProducerId {
        self.producer.id()
    }

    /// Ids for symbol names. The control log issues them for new names. Ticks that were taken are
    /// sent meanwhile. Must not be called from a Tokio task.
    ///
    /// # Errors
    /// A name is invalid, or the log cannot be reached.
    pub fn symbols(&mut self, names: &[String], within: Duration) -> Result<Vec<u32>, ClientError> {
        let client = self.client.patient();
        let names = names.to_vec();
        let ids = self.wait_for(async move { client.intern(&names, within).await })?;
        self.producer.know_symbols(self.client.symbols());
        Ok(ids)
    }

    /// As [`Producer::pass`]. Like [`Self::ingest`], it returns at once.
    ///
    /// # Errors
    /// Why the row was not taken.
    pub fn pass<T: AsSlot>(&mut self, tick: &T) -> Result<(), IngestError> {
        let taken = self.producer.pass(&for_cluster(tick)?);
        if taken == Err(IngestError::Busy) {
            self.poll();
        }
        taken
    }

    pub(crate) fn pass_found<T: AsSlot>(&mut self, tick: &T) -> Result<(), IngestError> {
        self.producer.pass_found(&for_cluster(tick)?)
    }

    /// As [`Producer::feed_position`].
    pub fn feed_position(&self, bytes: u64, checksum: u64) -> Option<FeedPosition> {
        self.producer.feed_position(bytes, checksum)
    }

    /// As [`Client::keep_feed_position`]. Must not be called from a Tokio task.
    ///
    /// # Errors
    /// The position may not be kept.
    pub fn keep_feed_position(
        &mut self,
        position: &FeedPosition,
        within: Duration,
    ) -> Result<(), ClientError> {
        let client = self.client.clone();
        let position = *position;
        self.wait_for(async move { client.keep_feed_position(&position, within).await })
    }

    /// As [`Client::sync`]. It covers the ticks that are acknowledged, so [`Self::flush`] comes
    /// first. Must not be called from a Tokio task.
    ///
    /// # Errors
    /// Acknowledged ticks may not be on the disks.
    pub fn sync(&mut self, within: Duration) -> Result<bool, ClientError> {
        let client = self.client.patient().within(within);
        self.wait_for(async move { client.sync().await })
    }

    /// Begins a new account, so that the producer can send another input over its open lanes.
    /// Returns `false` if only a new producer is sure to get its ticks accepted: this one has
    /// unsettled or refused ticks, or its lanes or their owners have changed.
    #[doc(hidden)]
    pub fn begin_again(&mut self) -> bool {
        let lanes = |it: &Producer<Connector>| it.windows.iter().flatten().count();
        let lanes_before = lanes(&self.producer);
        let view_before = self.view().index();
        self.poll();
        let account = self.account();
        let is_plain = self.producer.feed.is_none()
            && self.producer.token.is_none()
            && self.producer.tickets.is_none();
        let is_unchanged =
            lanes(&self.producer) == lanes_before && self.view().index() == view_before;
        let can = is_plain && is_unchanged && account.settled == account.accepted;
        if can {
            self.producer.account = Account::default();
        }
        can
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// Waits for a task. Ticks that were taken are sent meanwhile.
    fn wait_for<T: Send + 'static>(
        &mut self,
        task: impl Future<Output = Result<T, ClientError>> + Send + 'static,
    ) -> Result<T, ClientError> {
        self.wait_unless(task, || false)
    }

    /// As [`Self::wait_for`], but the task is cancelled within a second once `is_stopped` holds.
    pub(crate) fn wait_unless<T: Send + 'static>(
        &mut self,
        task: impl Future<Output = Result<T, ClientError>> + Send + 'static,
        is_stopped: impl Fn() -> bool,
    ) -> Result<T, ClientError> {
        let unknown = |error: &dyn ToString| ClientError::Unknown(error.to_string());
        let poller = self.producer.lanes().poller().map_err(|error| unknown(&error))?;
        let poller = Arc::clone(poller);
        let (answer, answers) = sync_channel(1);
        let runtime = &self.client.inner.runtime;
        let running = runtime.spawn(task);
        let cancel = running.abort_handle();
        spawn(runtime, async move {
            // The channel has room, and its receiver waits.
            drop(answer.try_send(running.await));
            poller.wake();
        });
        let mut done = Err(TryRecvError::Empty);
        // A runtime that stops drops its tasks without a wakeup.
        while matches!(done, Err(TryRecvError::Empty)) {
            if is_stopped() {
                cancel.abort();
            }
            self.waiting.until(&mut self.producer, RUNTIME_CHECK, |_| {
                done = answers.try_recv();
                !matches!(done, Err(TryRecvError::Empty))
            });
        }
        done.map_err(|error| unknown(&error))?.map_err(|error| unknown(&error))?
    }

    /// Takes a tick and returns at once, unless this client has not heard of its symbol id. That
    /// may have been given to another client, so it asks the cluster, for at most 50 ms. Without an
    /// answer the tick is taken, and is refused later if the id was never issued.
    ///
    /// # Errors
    /// Why the tick was not taken.
    #[inline(always)]
    pub fn ingest<T: AsSlot>(&mut self, tick: &T) -> Result<(), IngestError> {
        if self.ingest_now(tick) { Ok(()) } else { self.ingest_slowly(tick) }
    }

    /// As [`Producer::ingest_now`].
    #[inline(always)]
    pub fn ingest_now<T: AsSlot>(&mut self, tick: &T) -> bool {
        tick.series().1 != 0 && self.producer.ingest_now(tick)
    }

    /// The slow path. It learns of symbols that were issued meanwhile.
    #[cold]
    #[inline(never)]
    fn ingest_slowly<T: AsSlot>(&mut self, tick: &T) -> Result<(), IngestError> {
        let slot = for_cluster(tick)?;
        match self.offer(&slot) {
            Err(IngestError::UnknownSymbol) if self.producer.may_be_issued(&slot) => {
                // A cluster that is slow to answer delays one tick, not each.
                if !self.producer.is_asking() && self.ask_for_symbol(&slot, SYMBOL_WITHIN) {
                    return self.offer(&slot);
                }
                let taken = self.producer.ingest_unconfirmed(&slot);
                self.poll_if_stuck(taken)
            }
            other => other,
        }
    }

    /// Asks the cluster about the symbol id of a tick, once an earlier question is answered.
    /// Returns whether the answer came in time.
    fn ask_for_symbol(&mut self, slot: &Slot, within: Duration) -> bool {
        let mut has_asked = false;
        self.waiting.until(&mut self.producer, within, |producer| {
            if !has_asked && !producer.is_asking() {
                producer.ask_for_symbol(slot::series_of(slot).1);
                has_asked = true;
            }
            !producer.is_asking()
        });
        !self.producer.is_asking()
    }

    /// Takes a tick whose symbol id this client knows.
    fn offer(&mut self, slot: &Slot) -> Result<(), IngestError> {
        let mut taken = self.producer.ingest(slot);
        if taken == Err(IngestError::UnknownSymbol) {
            self.producer.know_symbols(self.client.symbols());
            taken = self.producer.ingest(slot);
        }
        self.poll_if_stuck(taken)
    }

    /// Polls for a caller that is turned away twice without polling in between, so that it gets
    /// room in the end. No other caller pays for a poll in `ingest`.
    fn poll_if_stuck(&mut self, taken: Result<(), IngestError>) -> Result<(), IngestError> {
        let polls = self.producer.polls;
        if taken == Err(IngestError::Busy) && self.busy_at.replace(polls) == Some(polls) {
            self.poll();
        }
        taken
    }

    /// Takes a tick, and waits if necessary: for room, and for the cluster to tell whether it has
    /// issued a symbol id that this client has not heard of.
    ///
    /// # Errors
    /// `Busy` after the deadline; other errors at once.
    #[inline]
    pub fn ingest_wait<T: AsSlot>(
        &mut self,
        tick: &T,
        within: Duration,
    ) -> Result<(), IngestError> {
        if self.ingest_now(tick) {
            Ok(())
        } else {
            self.wait_and_ingest(&for_cluster(tick)?, within)
        }
    }

    #[cold]
    fn wait_and_ingest(&mut self, slot: &Slot, mut within: Duration) -> Result<(), IngestError> {
        let mut taken = self.offer(slot);
        if taken == Err(IngestError::UnknownSymbol) && self.producer.may_be_issued(slot) {
            let begun = self.now();
            if !self.ask_for_symbol(slot, within.max(SYMBOL_WITHIN)) {
                return Err(IngestError::Busy);
            }
            within = within.saturating_sub(self.now().since(begun));
            taken = self.offer(slot);
        }
        if taken != Err(IngestError::Busy) {
            return taken;
        }
        self.waiting.until(&mut self.producer, within, |producer| {
            taken = producer.ingest(slot);
            taken != Err(IngestError::Busy)
        });
        taken
    }

    /// Publishes all ticks, and waits until each is acknowledged or refused, at most until the
    /// deadline: see [`Account::is_final`].
    pub fn flush(&mut self, within: Duration) -> Account {
        self.waiting.until(&mut self.producer, within, |producer| producer.is_final());
        let account = self.producer.account();
        self.closing.refused_at_flush = account.refused_total();
        account
    }

    /// Publishes all ticks, and sleeps until any tick is acknowledged or refused, at most for this
    /// time. Returns how many were.
    pub fn wait(&mut self, within: Duration) -> u64 {
        let before = self.producer.answered();
        self.waiting.until(&mut self.producer, within, |producer| producer.answered() > before);
        self.producer.answered() - before
    }

    /// A descriptor for `epoll` or `poll`, which becomes readable when [`Self::poll`] has something
    /// to do. Call that function then, and after the last `ingest` before each sleep. Only wait for
    /// the descriptor; never read it.
    ///
    /// # Errors
    /// The process has no descriptor left.
    pub fn descriptor(&mut self) -> io::Result<BorrowedFd<'_>> {
        self.waiting.descriptor(&mut self.producer)
    }

    /// Publishes all ticks, and reads nothing.
    pub fn publish(&mut self) {
        self.producer.publish();
    }

    /// Publishes all ticks and reads acknowledgements, without waiting. To be called when there is
    /// nothing to ingest.
    pub fn poll(&mut self) -> u64 {
        self.waiting.poll(&mut self.producer)
    }

    /// The ticket of the last tick: the number of ticks taken so far.
    #[inline]
    pub fn last_ticket(&self) -> u64 {
        self.producer.last_ticket()
    }

    /// The outcome of a tick, as of the last call that read acknowledgements.
    pub fn outcome(&self, ticket: u64) -> Outcome {
        self.producer.outcome(ticket)
    }

    /// As [`Producer::keep_refused`].
    pub fn keep_refused(&mut self) {
        self.producer.keep_refused();
    }

    /// As [`Producer::keeps_refused`].
    pub fn keeps_refused(&self) -> bool {
        self.producer.keeps_refused()
    }

    /// Removes and returns the tick that was refused first, with its reason, as of the last call
    /// that read acknowledgements. There is none without [`Self::keep_refused`].
    pub fn next_refused(&mut self) -> Option<Refused> {
        self.producer.next_refused()
    }

    /// Waits for some time, in which ticks that were taken are sent.
    pub fn rest(&mut self, time: Duration) {
        self.waiting.until(&mut self.producer, time, |_| false);
    }

    /// Calls `observer` with every acknowledged tick, on the producer's thread.
    pub fn observe(&mut self, observer: Observer) {
        self.producer.observe(observer);
    }

    /// What happened to every tick so far.
    pub fn account(&self) -> Account {
        self.producer.account()
    }

    /// Number of parked ticks that were never in a lane, and so are certainly not stored.
    pub fn never_sent(&self) -> u64 {
        self.producer.never_sent()
    }

    /// The view that the producer routes by.
    pub fn view(&self) -> &Arc<View> {
        self.producer.view()
    }

    /// The monotonic clock of the producer.
    pub fn now(&self) -> Nanos {
        self.waiting.env.now()
    }
}

/// The tick with the id of its symbol in the cluster.
///
/// # Errors
/// The symbol was never set.
fn for_cluster<T: AsSlot>(tick: &T) -> Result<Slot, IngestError> {
    match tick.series().1 {
        0 => Err(IngestError::UnknownSymbol),
        number => Ok(slot::with_symbol(&tick.as_slot(), symbols::for_cluster(number))),
    }
}
