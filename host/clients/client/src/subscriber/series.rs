//! The new ticks of one series. A [`Subscriber`] delivers them. Where there can be none, the
//! subscription asks for them again and again.

use crate::message::{PartialResult, SeriesQuery};
use crate::query::{KindSet, Selection, Series, mismatch};
use crate::subscriber::{Event, Subscriber, SubscriberOptions, Waker};
use crate::{Client, ClientError, Refusal};
use core::time::Duration;
use rustix::process::{Resource, getrlimit};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use tokio::runtime::Handle;
use tokio::time::timeout;
use zepto_core::limits::RANGE_ROWS_MAX;
use zepto_core::{Epoch, Tick};

/// Time between two questions when there are no new ticks.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Time between two questions while the owner cannot be reached, and the longest wait of a poll.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Time for a subscriber to begin.
const PUSHED_WITHIN: Duration = Duration::from_secs(2);
/// A subscriber of one symbol has three descriptors. One for each eight that the process may open
/// leaves the program most of them.
const DESCRIPTORS_PER_PUSHED: u64 = 8;

/// Subscriptions that may ask at every interval. More of them ask less often, or their questions
/// would only wait for each other.
const POLLED_AT_ONCE: u64 = 4;

/// The subscriptions of this process, and those of them that have a subscriber.
static ALL: AtomicU64 = AtomicU64::new(0);
static PUSHED: AtomicU64 = AtomicU64::new(0);

/// Adds one to a counter until it is dropped.
#[derive(Debug)]
struct CounterGuard(&'static AtomicU64);

impl CounterGuard {
    fn among(count: &'static AtomicU64) -> Self {
        count.fetch_add(1, Relaxed);
        Self(count)
    }
}

impl Drop for CounterGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

/// The pause of a subscription that has asked in vain.
fn idle_pause() -> Duration {
    let polled = ALL.load(Relaxed).saturating_sub(PUSHED.load(Relaxed));
    (POLL_INTERVAL * polled.div_ceil(POLLED_AT_ONCE).max(1) as u32).min(RETRY_INTERVAL)
}

/// Delivers the new ticks of a series in the order in which their owner took them, once the
/// declared number of copies have them.
///
/// A slow reader misses the ticks that retention drops meanwhile. If all copies of the partition
/// are lost, the subscription continues with the ticks that come afterwards. The log says so; a
/// [`Subscriber`] has events for both, and takes any number of symbols.
#[derive(Debug)]
pub struct Subscription {
    pushed: Option<Pushed>,
    /// What asks if there is no subscriber: for an owner that only other members can reach, and
    /// beyond the limits of the process or the owner.
    polled: Polled,
    runtime: Handle,
    waker: Waker,
    _counted: CounterGuard,
}

#[derive(Debug)]
struct Pushed {
    /// The lock is never taken. It lets threads share references to a subscription.
    subscriber: Mutex<Subscriber>,
    /// Why no ticks come.
    interruption: Option<String>,
    _counted: CounterGuard,
}

#[derive(Debug)]
struct Polled {
    selection: Selection,
    symbol: String,
    /// The epoch in which the partition last began empty. Sequences of different ones are not
    /// comparable.
    base_epoch: Option<Epoch>,
    /// The sequence of the next new tick.
    from: u64,
    limit: u32,
    /// Time to wait before the next question.
    pause: Duration,
}

impl Client {
    /// The ticks of a series with the lowest sequences.
    #[doc(hidden)]
    pub async fn first_stored(&self, series: Series, limit: u32) -> Result<Vec<Tick>, ClientError> {
        let symbol = series.symbol.clone();
        let selection = Selection::new(self, series, ..);
        Polled { selection, symbol, base_epoch: None, from: 1, limit, pause: Duration::ZERO }
            .poll()
            .await
    }

    /// Subscribes to the ticks that arrive from now on. A new symbol gets an id.
    ///
    /// ```no_run
    /// # async fn example(client: zepto_client::Client) -> Result<(), zepto_client::ClientError> {
    /// let mut subscription = client.subscribe("ES").await?;
    /// loop {
    ///     match subscription.poll().await {
    ///         Ok(ticks) => ticks.iter().for_each(|tick| println!("{}", tick.price)),
    ///         Err(error) => eprintln!("waiting for the owner: {error}"),
    ///     }
    /// }
    /// # }
    /// ```
    pub async fn subscribe(&self, series: impl Into<Series>) -> Result<Subscription, ClientError> {
        let series = series.into();
        self.intern(core::slice::from_ref(&series.symbol), self.timeout).await?;
        let mut pushed = Pushed::begin(self, &series).await;
        let symbol = series.symbol.clone();
        let selection = Selection::new(self, series, ..);
        // A sequence above all others returns no ticks, only the current end.
        let from = u64::MAX;
        let limit = RANGE_ROWS_MAX as u32;
        let pause = Duration::ZERO;
        let mut polled = Polled { selection, symbol, base_epoch: None, from, limit, pause };
        let waker = match &mut pushed {
            Some(pushed) => pushed.subscriber().waker(),
            None => polled.poll().await.map(|_| Waker::new(None))?,
        };
        let runtime = self.inner.runtime.clone();
        Ok(Subscription { pushed, polled, runtime, waker, _counted: CounterGuard::among(&ALL) })
    }
}

impl Subscription {
    /// Delivers at most this many ticks at a time.
    #[must_use]
    pub fn limit(mut self, ticks: u32) -> Self {
        self.pushed.iter_mut().for_each(|pushed| pushed.subscriber().limit(ticks as usize));
        self.polled.limit = ticks;
        self
    }

    /// The ticks since the last call. If there are none, it waits up to 100 ms for some, so a loop
    /// needs no pause of its own. Dropping the future loses no tick.
    ///
    /// # Errors
    /// The owner has failed, or the partition is moving. A later call continues without a gap.
    pub async fn poll(&mut self) -> Result<Vec<Tick>, ClientError> {
        let Some(pushed) = &mut self.pushed else { return self.polled.poll().await };
        let event = timeout(RETRY_INTERVAL, pushed.subscriber().next()).await.ok();
        self.take(event)
    }

    /// Like [`Self::poll`], for a thread that is not one of Tokio's. It returns no ticks after the
    /// time, after [`Waker::wake`], and sometimes earlier.
    ///
    /// # Errors
    /// As for [`Self::poll`].
    pub fn wait(&mut self, within: Duration) -> Result<Vec<Tick>, ClientError> {
        let Some(pushed) = &mut self.pushed else {
            return self.runtime.block_on(async {
                tokio::select! {
                    polled = self.polled.poll() => polled,
                    () = self.waker.woken() => Ok(Vec::new()),
                    () = tokio::time::sleep(within) => Ok(Vec::new()),
                }
            });
        };
        let within =
            if pushed.interruption.is_some() { within.min(RETRY_INTERVAL) } else { within };
        let event = pushed.subscriber().wait(within);
        self.take(event)
    }

    /// What ends a [`Self::wait`] from another thread.
    pub fn waker(&self) -> Waker {
        self.waker.clone()
    }

    fn take(&mut self, event: Option<Event>) -> Result<Vec<Tick>, ClientError> {
        let Some(pushed) = &mut self.pushed else { return Ok(Vec::new()) };
        match event {
            Some(Event::Ticks) => return Ok(pushed.subscriber().ticks().to_vec()),
            Some(Event::Gap(gap)) => tracing::warn!(symbol = self.polled.symbol, "{}", gap.reason),
            Some(Event::Interrupted(why) | Event::Denied(why) | Event::Failed(why)) => {
                pushed.interruption = Some(why)
            }
            Some(Event::Resumed) => pushed.interruption = None,
            _ => {}
        }
        match pushed.interruption.clone() {
            Some(text) => Err(ClientError::Refused { reason: Refusal::Offline, text }),
            None => Ok(Vec::new()),
        }
    }
}

impl Pushed {
    async fn begin(client: &Client, series: &Series) -> Option<Self> {
        let most = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) / DESCRIPTORS_PER_PUSHED;
        if client.given.is_some() {
            return None;
        }
        if PUSHED.load(Relaxed) >= most {
            if ALL.load(Relaxed) == most {
                tracing::warn!(
                    "subscriptions beyond the first {most} are slow; raise the limit of open \
                     files, or let one subscriber take many symbols"
                );
            }
            return None;
        }
        let options = SubscriberOptions {
            table: series.table,
            kinds: series.kinds.unwrap_or(KindSet::ALL),
            ticks_max: RANGE_ROWS_MAX,
            ..SubscriberOptions::of(series.symbol.as_str())
        };
        // A worker of UCX for each symbol would lock far too much memory.
        let client = Client { ucx: None, ..client.within(client.timeout.min(PUSHED_WITHIN)) };
        let begun = client.subscriber(options).await;
        let subscriber = begun.inspect_err(|error| tracing::debug!(%error, "a subscription polls"));
        let subscriber = Mutex::new(subscriber.ok()?);
        Some(Self { subscriber, interruption: None, _counted: CounterGuard::among(&PUSHED) })
    }

    fn subscriber(&mut self) -> &mut Subscriber {
        self.subscriber.get_mut().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Polled {
    async fn poll(&mut self) -> Result<Vec<Tick>, ClientError> {
        if !self.pause.is_zero() {
            tokio::time::sleep(self.pause).await;
        }
        self.pause = RETRY_INTERVAL;
        let query =
            SeriesQuery::Since { life: self.base_epoch, from: self.from, limit: self.limit };
        let PartialResult::Since { ticks, life: base_epoch, next } =
            self.selection.ask(query).await?
        else {
            return Err(mismatch());
        };
        self.base_epoch = Some(base_epoch);
        self.from = next;
        self.pause = if ticks.is_empty() { idle_pause() } else { Duration::ZERO };
        Ok(self.selection.ticks(&ticks))
    }
}
