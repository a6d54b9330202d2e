//! Subscribers: owners push the ticks of any number of symbols, first stored ones, then new ones.
//!
//! ```no_run
//! use zepto_client::SubscriberOptions;
//! use zepto_client::subscriber::Event;
//!
//! # async fn example(client: zepto_client::Client) -> Result<(), zepto_client::ClientError> {
//! let mut subscriber = client.subscriber(SubscriberOptions::of(["ES", "NQ"])).await?;
//! loop {
//!     match subscriber.next().await {
//!         Event::Ticks => subscriber.ticks().iter().for_each(|tick| println!("{}", tick.price)),
//!         other => eprintln!("{other:?}"),
//!     }
//! }
//! # }
//! ```

mod books;
pub(crate) mod cursors;
mod deletions;
mod event;
pub(crate) mod liveness;
mod opener;
pub(crate) mod origin;
mod past;
pub(crate) mod position;
mod prefix;
mod receiver;
pub(crate) mod series;
mod start;
mod waker;

pub use deletions::Deletion;
pub use event::{Event, Gap, GapReason, TickSource};
pub use position::Position;
pub use receiver::{Lanes, Receiver, WantedLane};
pub use start::SubscriberOptions;
pub use waker::Waker;

use crate::Client;
use crate::market::Speed;
use crate::producer::waiting::waiter;
use crate::real::Real;
use arc_swap::{ArcSwap, Cache};
use books::Books;
use core::cell::Cell;
use core::fmt;
use core::time::Duration;
use deletions::Deletions;
use opener::Opener;
use origin::Origin;
use past::Past;
use position::Floors;
use prefix::Prefix;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use zepto_cluster::view::View;
use zepto_core::Tick;
use zepto_core::env::Env;
use zepto_core::symbols::for_cluster;
use zepto_core::time::Nanos;
use zepto_transport::waiting::{Agent, Poller, Waiter};

/// Pause between two looks while the system cannot wait for the descriptor.
const WITHOUT_DESCRIPTOR: Duration = Duration::from_millis(1);

/// Delivers ticks once the declared number of copies have them: those of each symbol in the order
/// in which its owner took them, and each once, across moves and failovers. What it cannot deliver
/// is an [`Event::Gap`].
///
/// A slow subscriber delays nobody else: it gets its ticks from the store, as long as retention
/// keeps them. One thread at a time uses it, and no thread of the client is in between.
pub struct Subscriber {
    receiver: Receiver<Opener>,
    views: Cache<Arc<ArcSwap<View>>, Arc<View>>,
    poller: Arc<Poller>,
    waker: Waker,
    env: Real,
    /// `None` during a wait.
    waiter: Option<Waiter>,
    /// Set once the program has the descriptor: a poll without an event then prepares for a sleep.
    is_handed_out: Cell<bool>,
    ticks: Vec<Tick>,
    ticks_max: usize,
    prefix: Option<Prefix>,
    deletions: Deletions,
    /// An event that waits for the names of new symbols.
    held: Option<Event>,
    origin: Origin,
    /// The replay that comes before the ticks of the lanes, until it has ended.
    past: Option<Box<Past>>,
    /// Empty once the subscriber has caught up.
    floors: Floors,
    books: Option<Box<Books>>,
}

impl Subscriber {
    fn new(
        client: &Client,
        receiver: Receiver<Opener>,
        poller: Arc<Poller>,
        prefix: Option<Prefix>,
        deletions: Deletions,
        ticks_max: usize,
        origin: Origin,
    ) -> Self {
        Self {
            receiver,
            views: Cache::new(Arc::clone(&client.inner.views)),
            waker: Waker::new(Some(Arc::clone(&poller))),
            poller,
            env: Real::new(),
            waiter: None,
            is_handed_out: Cell::new(false),
            ticks: Vec::new(),
            ticks_max,
            prefix,
            deletions,
            held: None,
            past: None,
            floors: Floors::new(),
            books: None,
            origin,
        }
    }

    /// The next event, if there is one. It never waits.
    pub fn poll(&mut self) -> Option<Event> {
        report(self.poller.check(self.env.now()));
        let event = self.take();
        if event.is_some() || !self.is_handed_out.get() { event } else { self.take_or_park() }
    }

    /// Waits for the next event. `None` after the time, or after [`Waker::wake`].
    pub fn wait(&mut self, within: Duration) -> Option<Event> {
        let mut waiter = self.waiter.take().unwrap_or_else(waiter);
        let poller = Arc::clone(&self.poller);
        let until = self.env.now().after(within);
        let mut call = Call { subscriber: self, until, event: None, is_over: false };
        waiter.restart();
        while !call.is_over {
            if waiter.step(&mut call, &poller).is_err() {
                call.work(call.now());
                Real::pause(u32::MAX);
            }
        }
        let event = call.event;
        self.waiter = Some(waiter);
        if self.is_handed_out.get() {
            poller.wake();
        }
        event
    }

    /// Waits for the next event in a Tokio task. Dropping the future loses none.
    pub async fn next(&mut self) -> Event {
        tokio::task::coop::consume_budget().await;
        loop {
            if let Some(event) = self.poll().or_else(|| self.take_or_park()) {
                return event;
            }
            #[expect(deprecated, reason = "its successor is unsafe; the borrow keeps the fd open")]
            let watched = AsyncFd::with_interest(self.poller.as_fd(), Interest::READABLE);
            match watched {
                Ok(watched) => report(watched.readable().await.map(drop)),
                Err(_) => tokio::time::sleep(WITHOUT_DESCRIPTOR).await,
            }
        }
    }

    /// The ticks of the last [`Event::Ticks`]. Their `sequence` is that of their partition.
    pub fn ticks(&self) -> &[Tick] {
        if self.held.is_some() { &[] } else { &self.ticks }
    }

    /// The position after all events so far, for [`Client::subscriber_from`].
    pub fn position(&self) -> Position {
        self.position_after(usize::MAX)
    }

    /// The same if only the first `handled` of [`Self::ticks`] are done. The others come again.
    pub fn position_after(&self, handled: usize) -> Position {
        let left = &self.ticks[handled.min(self.ticks().len())..];
        let of_lanes = if self.past.is_some() { &[] } else { left };
        let cursors = self.receiver.cursors_before(of_lanes, &self.views.arc_swap().load());
        let mut position =
            Position::new(self.origin.clone(), self.deletions.delivered_index(), cursors);
        position.floors.clone_from(&self.floors);
        position.with_bookmark(self.past.as_ref().and_then(|past| past.bookmark(left.len())))
    }

    /// Whether the last ticks and perhaps the next ones are those of a replay, in order of time.
    pub fn is_replaying(&self) -> bool {
        self.past.is_some()
    }

    /// Keeps the pauses between the ticks of its replay, if it begins with one.
    #[must_use]
    pub fn at_speed(mut self, speed: Speed) -> Self {
        self.past.iter_mut().for_each(|past| past.replay.set_speed(speed));
        self
    }

    /// A descriptor for the program's event loop. When it is readable, call [`Self::poll`] until
    /// that returns `None`.
    pub fn descriptor(&self) -> BorrowedFd<'_> {
        // Nothing is prepared for a sleep until the next poll.
        if !self.is_handed_out.replace(true) {
            self.poller.wake();
        }
        self.poller.as_fd()
    }

    /// What ends a [`Self::wait`] from another thread.
    pub fn waker(&self) -> Waker {
        self.waker.clone()
    }

    pub(crate) fn limit(&mut self, ticks_max: usize) {
        self.ticks_max = ticks_max.max(1);
    }

    /// Looks once more after the shards know that they must wake this subscriber.
    fn take_or_park(&mut self) -> Option<Event> {
        report(self.poller.wait(Duration::ZERO).map(drop));
        self.receiver.set_parked(true);
        let event = self.take();
        match event {
            // More may follow, and the wakeup for it is gone.
            Some(_) => self.poller.wake(),
            None => self.poller.arm(),
        }
        event
    }

    fn take(&mut self) -> Option<Event> {
        let event = self.find_event()?;
        if let Some(books) = &mut self.books {
            books.follow(&event, &self.ticks);
        }
        Some(event)
    }

    fn find_event(&mut self) -> Option<Event> {
        self.receiver.lanes().follow_probe();
        let notice = self.deletions.poll().or_else(|| self.take_event_of_lanes());
        if let Some(event) = notice.or_else(|| self.books.as_mut()?.poll()) {
            if self.held.is_none() {
                self.ticks.clear();
            }
            return Some(event);
        }
        if let Some(past) = &mut self.past {
            if let Some(loss) = self.receiver.take_gap() {
                return Some(loss);
            }
            match past.poll(&mut self.ticks) {
                Some(Event::Ended) => self.past = None,
                event => return event,
            }
        }
        // The lanes may learn of a denial only now, and its wakeup is used up.
        self.take_above_floors().or_else(|| self.take_event_of_lanes())
    }

    /// A denial or a failure that the opener has met. It may be about a lane that the receiver no
    /// longer needs, so the receiver must learn that it has an interruption to end.
    fn take_event_of_lanes(&mut self) -> Option<Event> {
        let event = self.receiver.lanes().event.take()?;
        if matches!(event, Event::Interrupted(_)) {
            self.receiver.note_interruption();
        }
        Some(event)
    }

    /// The next event of the lanes, without the ticks that come only because another symbol of
    /// their partition begins earlier.
    fn take_above_floors(&mut self) -> Option<Event> {
        while !self.floors.is_empty() {
            let event = self.take_from_lanes()?;
            let Self { floors, ticks, .. } = self;
            match event {
                Event::Ticks => {
                    ticks.retain(|it| floors.get(&for_cluster(it.symbol)) <= Some(&it.sequence))
                }
                Event::Gap(Gap { reason: GapReason::Lost, symbol: Some(symbol), .. }) => {
                    floors.remove(&for_cluster(symbol));
                }
                Event::CaughtUp => floors.clear(),
                _ => {}
            }
            if event != Event::Ticks || !ticks.is_empty() {
                return Some(event);
            }
        }
        self.take_from_lanes()
    }

    fn take_from_lanes(&mut self) -> Option<Event> {
        let Self { receiver, views, ticks, ticks_max, prefix, held, poller, .. } = self;
        let view = views.load();
        let Some(prefix) = prefix else { return receiver.poll(view, ticks, *ticks_max) };
        loop {
            let event = held.take().or_else(|| receiver.poll(view, ticks, *ticks_max))?;
            let highest = match &event {
                Event::Ticks => ticks.iter().map(|tick| for_cluster(tick.symbol)).max(),
                Event::Gap(gap) => gap.symbol.map(for_cluster),
                _ => None,
            };
            if highest.is_some_and(|highest| !prefix.learn(highest, receiver, view, poller)) {
                *held = Some(event);
                return None;
            }
            ticks.retain(|tick| prefix.wants(tick.symbol));
            if prefix.take_waste() {
                receiver.reopen();
            }
            match event {
                Event::Ticks if ticks.is_empty() => {}
                Event::Gap(Gap { symbol: Some(symbol), .. }) if !prefix.wants(symbol) => {}
                event => return Some(event),
            }
        }
    }
}

impl TickSource for Subscriber {
    fn next(&mut self) -> impl Future<Output = Event> + Send {
        Self::next(self)
    }

    fn ticks(&self) -> &[Tick] {
        Self::ticks(self)
    }
}

impl fmt::Debug for Subscriber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let partitions = self.receiver.cursors().count();
        f.debug_struct("Subscriber").field("partitions", &partitions).finish_non_exhaustive()
    }
}

fn report(result: std::io::Result<()>) {
    if let Err(error) = result {
        tracing::debug!(%error, "cannot watch the lanes of a subscriber");
    }
}

/// A call that waits.
struct Call<'a> {
    subscriber: &'a mut Subscriber,
    until: Nanos,
    event: Option<Event>,
    is_over: bool,
}

impl Agent for Call<'_> {
    fn now(&self) -> Nanos {
        self.subscriber.env.now()
    }

    fn work(&mut self, now: Nanos) -> usize {
        if !self.is_over {
            self.event = self.subscriber.take();
            self.is_over =
                self.event.is_some() || self.subscriber.waker.take() || now >= self.until;
        }
        usize::from(self.is_over)
    }

    fn set_parked(&mut self, is_parked: bool) {
        self.subscriber.receiver.set_parked(is_parked);
    }

    fn sleep_max(&self, now: Nanos) -> Duration {
        self.until.since(now)
    }
}
