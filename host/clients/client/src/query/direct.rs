//! Asks an owner for the last tick on the caller's thread, over a connection for that alone.
//!
//! This path is only an optimisation. Without an answer, the caller falls back to an ordinary
//! request, which handles retries and errors.

use super::{Selection, Series};
use crate::Client;
use crate::task::spawn;
use std::collections::BTreeMap;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use zepto_cluster::topology::Member;
use zepto_core::counting::Counting;
use zepto_core::env::Env;
use zepto_core::lock::Lock;
use zepto_core::time::Nanos;
use zepto_core::{NodeId, Tick, slot};
use zepto_protocol::lane::DIRECT_QUERIES;
use zepto_protocol::message::{self, PartialResult, QueryKind};
use zepto_protocol::real::Real;
use zepto_rpc::Notes;
use zepto_transport::waiting::{Agent, Carries, IdlePolicy, Poller, Waiter, Watched};

/// Timeout for an answer. A tenth of the client's timeout applies if that is shorter.
const ANSWER_WITHIN: Duration = Duration::from_millis(50);
/// Time for a connection to open, and until the next attempt if it does not.
const OPEN_WITHIN: Duration = Duration::from_secs(1);
/// Time for which the caller yields its core before it sleeps. Most answers come sooner.
const YIELD_FOR: Duration = Duration::from_micros(100);
/// Connections that a client keeps to one node.
const KEPT_MAX: usize = 16;

/// The connections that no thread uses now, by node.
#[derive(Default)]
pub(crate) struct DirectConnections(Mutex<BTreeMap<NodeId, Kept>>);

#[derive(Default)]
struct Kept {
    idle: Vec<Connection>,
    is_opening: bool,
}

impl DirectConnections {
    fn with<T>(&self, node: NodeId, change: impl FnOnce(&mut Kept) -> T) -> T {
        change(self.0.locked().entry(node).or_default())
    }

    fn keep(&self, node: NodeId, connection: Connection) {
        self.with(node, |kept| {
            kept.idle.truncate(KEPT_MAX - 1);
            kept.idle.push(connection);
        });
    }
}

impl Client {
    /// As [`Client::last`], for a thread that may block: it talks to the owner itself, without
    /// a hand-over to another thread.
    ///
    /// # Panics
    /// In a Tokio task.
    pub fn blocking_last(
        &self,
        series: impl Into<Series>,
        range: impl RangeBounds<u64> + Clone,
    ) -> Result<Option<Tick>, crate::ClientError> {
        let series = series.into();
        match self.try_last(series.clone(), range.clone()) {
            Some(last) => Ok(last),
            None => self.inner.runtime.block_on(self.last(series, range)),
        }
    }

    /// Only the fast path of [`Client::blocking_last`], for a caller that falls back to
    /// [`Client::last`] itself. Blocks for at most 50 ms. Returns `None` without an answer, as on
    /// the first query about a symbol or to a node.
    pub fn try_last(&self, series: Series, range: impl RangeBounds<u64>) -> Option<Option<Tick>> {
        let is_plain = self.at_cut.is_none() && self.counting == Counting::default();
        let id = self.cached_id(&series.symbol).filter(|_| is_plain)?;
        super::check_table(series.table).ok()?;
        let view = self.inner.views.load();
        let owner = view.owner(view.partition(series.table, id)).filter(|it| it.takes_part())?;
        let Some(mut connection) = self.inner.direct.with(owner.id, |kept| kept.idle.pop()) else {
            self.open_direct(owner);
            return None;
        };
        let selection = Selection::new(self, series, range);
        let answer = connection
            .ask(&selection.question(selection.last()), ANSWER_WITHIN.min(self.timeout / 10))?;
        self.inner.direct.keep(owner.id, connection);
        let mut part: PartialResult = message::decode::<Option<_>>(&answer).ok()??;
        super::for_programs(&mut part);
        if let PartialResult::Last(last) = part {
            Some(last.as_ref().map(slot::tick_of))
        } else {
            None
        }
    }

    /// Opens another connection in the background.
    fn open_direct(&self, owner: &Member) {
        let inner = Arc::clone(&self.inner);
        let node = owner.id;
        let address = owner.address.clone();
        if inner.direct.with(node, |kept| core::mem::replace(&mut kept.is_opening, true)) {
            return;
        }
        let view = self.view();
        inner.direct.0.locked().retain(|node, _| view.placement().member(*node).is_some());
        spawn(&self.inner.runtime, async move {
            if let Ok(opened) =
                inner.peers.open_side_channel(&address, DIRECT_QUERIES, OPEN_WITHIN).await
                && let Some(connection) = Connection::new(opened.into_notes())
            {
                inner.direct.keep(node, connection);
            } else {
                tokio::time::sleep(OPEN_WITHIN).await;
            }
            inner.direct.with(node, |kept| kept.is_opening = false);
        });
    }
}

struct Connection {
    waiter: Waiter,
    poller: Arc<Poller>,
    asking: Asking,
}

struct Asking {
    notes: Watched<Notes>,
    clock: Real,
    until: Nanos,
}

impl Connection {
    fn new(notes: Notes) -> Option<Self> {
        let poller = Poller::new().ok()?;
        let mut notes = Watched::new(notes, Carries::Data);
        notes.watch(&poller).ok()?;
        let waiter = Waiter::new(IdlePolicy { yielding: YIELD_FOR, ..IdlePolicy::default() });
        Some(Self { waiter, poller, asking: Asking { notes, clock: Real::new(), until: Nanos(0) } })
    }

    /// Sends a query and waits for its answer. After `None`, drop the connection: a late answer
    /// would be taken for that of the next query.
    fn ask(&mut self, question: &QueryKind, within: Duration) -> Option<Vec<u8>> {
        let Self { waiter, poller, asking } = self;
        asking.notes.send(&message::encode(question)).ok()?;
        asking.until = asking.now().after(within);
        waiter.restart();
        while asking.now() < asking.until {
            waiter.step(asking, poller).ok()?;
            if let Some(answer) = asking.notes.take() {
                return Some(answer);
            }
        }
        None
    }
}

impl Agent for Asking {
    fn now(&self) -> Nanos {
        self.clock.now()
    }

    fn work(&mut self, now: Nanos) -> usize {
        let is_ready = self.notes.take_ready();
        if is_ready && self.notes.read().is_err() {
            self.until = now;
        }
        is_ready.into()
    }

    fn set_parked(&mut self, _: bool) {}

    fn sleep_max(&self, now: Nanos) -> Duration {
        self.until.since(now)
    }
}
