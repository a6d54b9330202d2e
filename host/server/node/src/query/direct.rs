//! One thread that tells clients the last tick, over connections that it reads and writes itself.
//!
//! It waits as a shard does, so a query passes no task and usually wakes nobody. It answers only
//! what this node owns and finds in memory at once. For all else, also for every error, the client
//! sends a request.

use super::Images;
use super::owner::{Owner, Scan};
use crate::access::{Caller, Permit, Use};
use crate::context::Joined;
use crate::shards::port_of;
use crate::snapshots::Snapshots;
use crate::start_error::StartError;
use crate::tasks::Tasks;
use std::io;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use zepto_cluster::view::OFFLINE;
use zepto_core::Refusal;
use zepto_core::env::Env;
use zepto_core::limits::DIRECT_CONNECTIONS_MAX;
use zepto_core::time::Nanos;
use zepto_protocol::message::{self, PartialResult, QueryKind, SeriesQuery};
use zepto_rpc::Rejection;
use zepto_rpc::{LaneEnd, Notes, OfferedLane};
use zepto_shard::ShardCommand;
use zepto_transport::mailbox::Supervisor;
use zepto_transport::waiting::{Agent, Carries, IdlePolicy, Poller, Waiter, Watched};

/// Time without a query after which a connection is closed, to make room for others.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// Gives the thread its connections.
pub(crate) struct DirectQueries {
    places: Arc<Semaphore>,
    new: SyncSender<Connection>,
    poller: Arc<Poller>,
}

struct Connection {
    notes: Watched<Notes>,
    query: Option<Begun>,
    used: Option<Nanos>,
    _place: OwnedSemaphorePermit,
    /// The permit that counts this connection against its identity's limit.
    own: Option<Permit>,
}

/// A read, and whether the replicas have confirmed it.
struct Begun {
    scan: Scan,
    /// Empty until the shard has answered.
    confirmed: Arc<OnceLock<bool>>,
}

struct Server {
    owner: Owner,
    snapshots: Arc<Snapshots>,
    env: Arc<dyn Env>,
    poller: Arc<Poller>,
    new: Receiver<Connection>,
    connections: Vec<Connection>,
}

impl DirectQueries {
    /// Starts the thread.
    pub fn start(
        joined: &Joined,
        snapshots: Arc<Snapshots>,
        env: Arc<dyn Env>,
        idle: IdlePolicy,
        tasks: &mut Tasks,
    ) -> Result<Self, StartError> {
        let failed = |error| StartError::system("direct queries", error);
        let poller = Poller::edge_triggered().map_err(io::Error::other).map_err(failed)?;
        let mut stopped = Watched::new(tasks.wakeup()?, Carries::Signals);
        stopped.watch(&poller).map_err(failed)?;
        let (sender, new) = sync_channel(DIRECT_CONNECTIONS_MAX);
        let mut server = Server {
            owner: Owner::of(joined, Images::new(None, Arc::default())),
            snapshots,
            env,
            poller: Arc::clone(&poller),
            new,
            connections: Vec::new(),
        };
        // The thread has no core of its own, so it never spins for longer than by default.
        let most = IdlePolicy::default();
        let idle = IdlePolicy {
            spin: idle.spin.min(most.spin),
            yielding: idle.yielding.min(most.yielding),
            park: IDLE_MAX,
        };
        tasks.thread("zepto-last", move |stop| {
            let _stopped = stopped;
            let poller = Arc::clone(&server.poller);
            let mut waiter = Waiter::new(idle);
            while !stop.load(Ordering::Acquire) {
                if let Err(error) = waiter.step(&mut server, &poller) {
                    return tracing::error!(%error, "direct queries have ended");
                }
            }
        })?;
        Ok(Self { places: Arc::new(Semaphore::new(DIRECT_CONNECTIONS_MAX)), new: sender, poller })
    }

    /// Accepts a connection, or refuses it.
    pub fn take(&self, offered: OfferedLane, caller: Option<&Caller>) {
        let own = match caller.map(|it| it.take(Use::DirectQueries)).transpose() {
            Ok(own) => own,
            Err(Rejection { reason, text }) => return offered.refuse(reason, &text),
        };
        let Ok(place) = Arc::clone(&self.places).try_acquire_owned() else {
            return offered
                .refuse(Refusal::LimitReached, "too many connections for direct queries");
        };
        let taken = offered.into_notes().map_err(io::Error::other).and_then(|notes| {
            let mut notes = Watched::new(notes, Carries::Data);
            notes.watch(&self.poller)?;
            self.new
                .try_send(Connection { notes, query: None, used: None, _place: place, own })
                .map_err(|_| io::ErrorKind::BrokenPipe.into())
        });
        match taken {
            Ok(()) => self.poller.wake(),
            Err(error) => tracing::debug!(%error, "a connection for direct queries has not opened"),
        }
    }
}

impl Connection {
    /// Takes a query, and answers it once it is confirmed. Returns how many of the two it did.
    fn serve(
        &mut self,
        owner: &Owner,
        snapshots: &Snapshots,
        poller: &Arc<Poller>,
    ) -> Result<usize, LaneEnd> {
        if self.own.as_ref().is_some_and(Permit::has_ended) {
            return Err(LaneEnd::Dropped);
        }
        let mut work = 0;
        if self.notes.take_ready()
            && self.notes.read()? > 0
            && let Some(note) = self.notes.take()
        {
            if self.query.is_some() || self.notes.take().is_some() {
                return Err(LaneEnd::Protocol("a query before the last answer".into()));
            }
            self.query = begin(&note, self.own.as_ref(), owner, snapshots, poller);
            if self.query.is_none() {
                self.answer(None)?;
            }
            work += 1;
        }
        if let Some(Begun { scan, confirmed }) =
            self.query.take_if(|it| it.confirmed.get().is_some())
        {
            self.answer(confirmed.get().filter(|it| **it).and_then(|_| scan.run_at_once()?.ok()))?;
            work += 1;
        }
        Ok(work)
    }

    fn answer(&mut self, part: Option<PartialResult>) -> Result<(), LaneEnd> {
        self.notes.send(&message::encode(&part))
    }
}

fn begin(
    note: &[u8],
    own: Option<&Permit>,
    owner: &Owner,
    snapshots: &Snapshots,
    poller: &Arc<Poller>,
) -> Option<Begun> {
    let QueryKind::Series { table, symbol, range, of } = message::decode_request(note).ok()? else {
        return None;
    };
    let restriction = own.and_then(|own| own.caller.restriction());
    if restriction.is_some_and(|it| !it.has_table(table) || !it.has_symbol(&symbol)) {
        return None;
    }
    let id = owner.state.symbol_id(&symbol)?;
    let view = owner.state.view();
    let partition = view.partition(table, id);
    let is_own = view.owner(partition)?.id == owner.me && view.destination(partition) != OFFLINE;
    if !is_own || !matches!(of, SeriesQuery::Last(_) | SeriesQuery::UnconfirmedLast(_)) {
        return None;
    }
    if !snapshots.lacks(Some(partition)).is_empty() {
        return None;
    }
    let (scan, needs_confirmation) =
        owner.check(table, id, view.epoch(partition), range, of).ok()?;
    if !needs_confirmation {
        return Some(Begun { scan, confirmed: Arc::new(true.into()) });
    }
    let confirmed = Arc::<OnceLock<bool>>::default();
    let answer = Arc::clone(&confirmed);
    let poller = Arc::clone(poller);
    let reply = Box::new(move |is_owner| {
        answer.get_or_init(|| is_owner);
        poller.ask_for_round();
    });
    port_of(&owner.shards, partition)
        .send(ShardCommand::Confirm(vec![partition], reply))
        .then_some(Begun { scan, confirmed })
}

impl Agent for Server {
    fn now(&self) -> Nanos {
        self.env.now()
    }

    fn work(&mut self, now: Nanos) -> usize {
        let mut work = 0;
        self.connections.extend(self.new.try_iter());
        self.connections.retain_mut(|one| {
            match one.serve(&self.owner, &self.snapshots, &self.poller) {
                Ok(0) => now.since(*one.used.get_or_insert(now)) < IDLE_MAX,
                Ok(done) => {
                    work += done;
                    one.used = Some(now);
                    true
                }
                Err(end) => {
                    tracing::debug!(%end, "a connection for direct queries has ended");
                    false
                }
            }
        });
        work
    }

    fn set_parked(&mut self, is_parked: bool) {
        self.poller.set_awake(!is_parked);
    }

    fn sleep_max(&self, _: Nanos) -> Duration {
        IDLE_MAX
    }
}
