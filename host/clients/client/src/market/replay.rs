//! Replays: the stored ticks of many symbols, in the order of their times.

use super::bookmark::Bookmark;
use super::pace::{Pace, Speed};
use super::sorted::Sorted;
use super::windows::{self, Window};
use crate::connection::ask::impossible;
use crate::scan::{ColumnSet, Cut, Extent, Selection};
use crate::subscriber::cursors::{Beginning, Start};
use crate::subscriber::origin::kinds_digest;
use crate::subscriber::{Event, Position, SubscriberOptions, TickSource};
use crate::task::{Task, spawn};
use crate::{Client, ClientError, Tick};
use core::num::NonZeroUsize;
use core::pin::pin;
use core::task::{Context, Poll, Waker};
use core::time::Duration;
use std::collections::BTreeMap;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::task::Wake;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::coop::unconstrained;
use zepto_core::symbols::for_programs;
use zepto_transport::waiting::Poller;

/// The usual most ticks of a batch. They fit the first caches of a core.
const BATCH_TICKS: usize = 2048;

/// The ticks of one cut, by event time. Equal times are in the order of the symbols' names, and
/// then of the sequences, so each replay of the same ticks is the same.
///
/// It reads ahead on the runtime of its client, and its memory does not depend on its length. As a
/// [`TickSource`], it ends with [`Event::Ended`] or [`Event::Failed`].
#[derive(Debug)]
pub struct Replay {
    names: BTreeMap<u32, String>,
    windows: mpsc::Receiver<Window>,
    _task: Task,
    window: Sorted,
    ticks: Vec<Tick>,
    /// The most ticks of a batch.
    ticks_max: usize,
    pace: Option<Pace>,
    end: Option<Result<(), ClientError>>,
    /// The point before `ticks`, and the number of ticks from there on.
    bookmark: Bookmark,
    left: u64,
    /// The name of the first bookmark's symbol, until the ticks before that bookmark are skipped.
    skips_to: Option<String>,
    /// Whether ticks are gone that the first bookmark has counted.
    pub(crate) has_gap: bool,
    /// The position after the last tick.
    last_position: Position,
    has_sequences: bool,
    runtime: Handle,
    /// What [`Self::poll`] has woken when it would find an event.
    waker: Waker,
    descriptor: Option<Arc<WakesPoller>>,
}

/// Lets tasks and timers make a descriptor readable.
#[derive(Debug)]
struct WakesPoller(Arc<Poller>);

impl Wake for WakesPoller {
    fn wake(self: Arc<Self>) {
        self.0.wake();
    }
}

impl Client {
    /// Takes a cut, and begins to replay it as fast as its ticks are taken.
    ///
    /// ```no_run
    /// use zepto_client::scan::Selection;
    /// use zepto_client::subscriber::{Event, TickSource};
    ///
    /// /// Runs on a replay as it does on a subscriber.
    /// async fn trade(source: &mut impl TickSource) -> Result<(), String> {
    ///     loop {
    ///         match source.next().await {
    ///             Event::Ticks => source.ticks().iter().for_each(|it| println!("{}", it.price)),
    ///             Event::Ended => return Ok(()),
    ///             Event::Failed(why) => return Err(why),
    ///             other => eprintln!("{other:?}"),
    ///         }
    ///     }
    /// }
    /// # async fn example(client: zepto_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// trade(&mut client.replay(Selection::of(["ES", "NQ"])).await?).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Those of [`Client::scan`].
    pub async fn replay(&self, selection: Selection) -> Result<Replay, ClientError> {
        Replay::begin(self, None, selection, Bookmark::at(0)).await
    }

    /// Continues a replay of the same selection after its [position](Replay::position), with the
    /// same cut.
    ///
    /// # Errors
    /// Those of [`Client::scan`] and [`Client::subscriber_from`], and [`ClientError::Failed`] if
    /// ticks after the position are gone.
    pub async fn replay_from(
        &self,
        selection: Selection,
        position: &Position,
    ) -> Result<Replay, ClientError> {
        let Selection { table, kinds, times, .. } = selection;
        let all = SubscriberOptions::of(selection.symbols.clone());
        let options = SubscriberOptions { table, kinds, from_ns: Some(times.from_ns), ..all };
        let client = Self { is_partial: false, ..self.clone() };
        let beginning = Beginning::find(&client, &options, Start::After(position)).await?;
        let mut cut = beginning.cut();
        let bookmark =
            beginning.bookmark.filter(|it| times.contains(it.time_ns.max(times.from_ns)));
        if bookmark.is_none() {
            cut.ends.clear();
        }
        let selection = Selection { columns: selection.columns | ColumnSet::SEQUENCE, ..selection };
        let mut replay =
            Replay::begin(self, Some(&cut), selection, bookmark.unwrap_or(Bookmark::at(0))).await?;
        if replay.has_gap || bookmark.is_some() && !beginning.lost.is_empty() {
            let text = "ticks after the position were deleted, dropped or lost, or the replay ends \
                        earlier than before; begin without the position";
            return Err(ClientError::Failed(text.into()));
        }
        match bookmark {
            // A replay reports no deletions, so a later subscriber has to.
            Some(_) => replay.last_position.deletions = position.deletions,
            None if position.bookmark.is_none()
                && replay.last_position.origin != position.origin =>
            {
                let text = "the position is not within a replay of these symbols; subscribe at it";
                return Err(impossible(text.into()));
            }
            None => replay.last_position = position.clone(),
        }
        Ok(replay)
    }
}

impl Replay {
    /// Replays the selected ticks of a cut from a bookmark on.
    pub(crate) async fn begin(
        client: &Client,
        cut: Option<&Cut>,
        mut selection: Selection,
        from: Bookmark,
    ) -> Result<Self, ClientError> {
        let from_ns = selection.times.from_ns;
        let from = if from.time_ns < from_ns { Bookmark::at(from_ns) } else { from };
        selection.times.from_ns = from.time_ns;
        selection.columns = selection.columns | ColumnSet::TIME;
        let kinds = kinds_digest(selection.kinds);
        let skips_to = match from.symbol {
            0 => None,
            symbol => client.symbol_names(&[symbol]).await?.pop().flatten(),
        };
        let mut extent = Extent::of(client, cut, selection).await?;
        let ranges = windows::count(&mut extent).await?;
        let left = ranges.iter().map(|range| range.ticks).sum();
        let (sender, windows) = mpsc::channel(1);
        let runtime = client.inner.runtime.clone();
        Ok(Self {
            names: extent.spans.iter().map(|it| (for_programs(it.id), it.name.clone())).collect(),
            last_position: extent.position.clone(),
            has_sequences: extent.selection.columns.contains(ColumnSet::SEQUENCE),
            windows,
            _task: Task(spawn(&runtime, windows::read(extent, ranges, sender))),
            window: Sorted::default(),
            ticks: Vec::new(),
            ticks_max: BATCH_TICKS,
            pace: None,
            end: None,
            bookmark: Bookmark { ticks: left, kinds, ..from },
            left,
            skips_to,
            has_gap: kinds == from.kinds && left < from.ticks,
            runtime,
            waker: Waker::noop().clone(),
            descriptor: None,
        })
    }

    /// Makes the replay part of a subscriber, which sleeps on `poller`.
    pub(crate) fn serve(&mut self, poller: &Arc<Poller>, ticks_max: usize) {
        self.waker = Arc::new(WakesPoller(Arc::clone(poller))).into();
        self.ticks_max = ticks_max.min(BATCH_TICKS);
    }

    /// The position after all ticks so far, for [`Client::replay_from`] or
    /// [`Client::subscriber_from`].
    ///
    /// # Errors
    /// The selection lacks the column of sequences.
    pub fn position(&self) -> Result<Position, ClientError> {
        self.position_after(usize::MAX)
    }

    /// The same if only the first `handled` of the last ticks are done. The others come again.
    ///
    /// # Errors
    /// As for [`Self::position`].
    pub fn position_after(&self, handled: usize) -> Result<Position, ClientError> {
        if !self.has_sequences {
            let text = "a replay has a position only with sequences; select that column";
            return Err(impossible(text.into()));
        }
        Ok(self.last_position.clone().with_bookmark(self.bookmark_after(handled)))
    }

    pub(crate) fn bookmark_after(&self, handled: usize) -> Option<Bookmark> {
        let done = &self.ticks[..handled.min(self.ticks.len())];
        if self.left > done.len() as u64 {
            Some(self.bookmark.after(done, self.left))
        } else {
            self.last_position.bookmark
        }
    }

    /// The next event, if there is one. It never waits.
    pub fn poll(&mut self) -> Option<Event> {
        if let Some(Err(error)) = self.descriptor.as_ref().map(|it| it.0.wait(Duration::ZERO)) {
            tracing::debug!(%error, "cannot clear the descriptor of a replay");
        }
        let runtime = self.runtime.clone();
        let _entered = runtime.enter();
        let waker = self.waker.clone();
        let taken = pin!(unconstrained(self.take())).poll(&mut Context::from_waker(&waker));
        let Poll::Ready(taken) = taken else { return None };
        self.wake_descriptor();
        Some(event_of(taken))
    }

    /// A descriptor for the program's event loop. When it is readable, call [`Self::poll`] until
    /// that returns `None` or the end.
    ///
    /// # Errors
    /// The process has no descriptor left.
    pub fn descriptor(&mut self) -> Result<BorrowedFd<'_>, ClientError> {
        let descriptor = match self.descriptor.take() {
            Some(descriptor) => descriptor,
            None => {
                let failed = |error| ClientError::Failed(format!("cannot watch a replay: {error}"));
                let poller = Poller::new().map_err(failed)?;
                poller.wake();
                Arc::new(WakesPoller(poller))
            }
        };
        self.waker = Arc::clone(&descriptor).into();
        Ok(self.descriptor.insert(descriptor).0.as_fd())
    }

    /// Only a poll that finds nothing arranges a wakeup. So any other call leaves the descriptor
    /// readable.
    fn wake_descriptor(&self) {
        self.descriptor.iter().for_each(|descriptor| descriptor.0.wake());
    }

    pub(crate) fn set_speed(&mut self, speed: Speed) {
        self.pace = Some(Pace::new(speed));
    }

    /// Gives no tick before its time, counted from the first one.
    #[must_use]
    pub fn at_speed(mut self, speed: Speed) -> Self {
        self.set_speed(speed);
        self
    }

    /// Gives up to so many ticks at a time, for a reader that pays for each batch.
    #[doc(hidden)]
    #[must_use]
    pub fn in_batches_of(self, ticks: NonZeroUsize) -> Self {
        Self { ticks_max: ticks.get(), ..self }
    }

    /// The names of the symbols, by their ids.
    pub fn names(&self) -> &BTreeMap<u32, String> {
        &self.names
    }

    /// The next ticks, at least one; `None` after the last ones. Dropping the future loses none.
    ///
    /// # Errors
    /// Those of [`Scan::next_block`](crate::scan::Scan::next_block), and [`ClientError::Failed`] if
    /// retention has dropped ticks before they were read. Later calls give the same error.
    pub async fn next_ticks(&mut self) -> Result<Option<&[Tick]>, ClientError> {
        self.wake_descriptor();
        Ok(self.take().await?.then_some(&self.ticks))
    }

    /// Replaces `ticks` by the next ones. Returns false after the last ones.
    async fn take(&mut self) -> Result<bool, ClientError> {
        self.bookmark = self.bookmark.after(&self.ticks, self.left);
        self.left = self.left.saturating_sub(self.ticks.len() as u64);
        self.ticks.clear();
        let Some(due_ns) = self.due_ns().await? else { return Ok(false) };
        self.window.take(due_ns, self.ticks_max, &mut self.ticks);
        Ok(true)
    }

    /// Waits until [`Self::next_ticks`] would return at once, and returns whether it has ticks.
    ///
    /// # Errors
    /// As for [`Self::next_ticks`].
    pub async fn wait(&mut self) -> Result<bool, ClientError> {
        self.wake_descriptor();
        Ok(self.due_ns().await?.is_some())
    }

    /// Waits for a tick, and returns the latest event time that is due.
    async fn due_ns(&mut self) -> Result<Option<u64>, ClientError> {
        loop {
            self.skip_delivered();
            if let Some(next) = self.window.first() {
                let Some(pace) = &mut self.pace else { return Ok(Some(u64::MAX)) };
                return Ok(Some(pace.wait_for(next.event_time_ns).await));
            }
            if let Some(end) = &self.end {
                return end.clone().map(|()| None);
            }
            let failed = || Err(ClientError::Failed("the replay has failed; read again".into()));
            match self.windows.recv().await.unwrap_or_else(failed) {
                Ok(Some(blocks)) => self.window.fill(blocks),
                end => self.end = Some(end.map(drop)),
            }
        }
    }

    /// Drops the ticks that have the time of the first bookmark, and come before it.
    fn skip_delivered(&mut self) {
        let Bookmark { time_ns, sequence, .. } = self.bookmark;
        while let Some(name) = &self.skips_to
            && let Some(tick) = self.window.first()
        {
            let order = (tick.event_time_ns, self.names.get(&tick.symbol), tick.sequence);
            if order < (time_ns, Some(name), sequence) {
                self.window.take(time_ns, 1, &mut self.ticks);
                self.ticks.clear();
                self.left = self.left.saturating_sub(1);
            } else {
                self.skips_to = None;
            }
        }
    }
}

pub(super) fn event_of(taken: Result<bool, ClientError>) -> Event {
    match taken {
        Ok(true) => Event::Ticks,
        Ok(false) => Event::Ended,
        Err(error) => Event::Failed(error.to_string()),
    }
}

impl TickSource for Replay {
    async fn next(&mut self) -> Event {
        event_of(self.next_ticks().await.map(|ticks| ticks.is_some()))
    }

    fn ticks(&self) -> &[Tick] {
        &self.ticks
    }
}
