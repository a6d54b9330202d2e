//! Binds lanes to the login that has opened them, and gives an identity at most half of each kind
//! of permit that a node has.

use super::Caller;
use crate::service::symbols;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use zepto_core::dedupe::IdentityKey;
use zepto_core::hash::digest;
use zepto_core::limits::{
    CLIENTS_MAX, DIRECT_CONNECTIONS_MAX, LANES_PER_SHARD_MAX, QUERIES_MAX,
    SUBSCRIBERS_PER_SHARD_MAX,
};
use zepto_core::lock::Lock;
use zepto_core::{ProducerId, Refusal};
use zepto_protocol::message::{Query, QueryKind, ReadRequest, Request, Role, SeriesQuery};
use zepto_rpc::Rejection;
use zepto_shard::{Guard, Rights, Verdicts};
use zepto_store::reading::Wanted;
use zepto_transport::AnyTransport;
use zepto_transport::mailbox::{LaneReceiver, LaneSender, Supervisor};

/// A kind of resource of which an identity may hold only a limited number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Use {
    Connection,
    DirectQueries,
    /// A lane to this shard.
    Producer(u16),
    /// A lane from this shard.
    Subscriber(u16),
}

/// The free permits of an identity.
pub(super) struct Shares {
    held: Mutex<BTreeMap<Use, Arc<Semaphore>>>,
    newest: Semaphore,
    /// A node runs one long read on each core, in the order of their arrival.
    reads: Semaphore,
}

impl Default for Shares {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let [newest, reads] =
            [QUERIES_MAX, QUERIES_MAX.min(8 * cores)].map(|all| Semaphore::new(all / 2));
        Self { held: Mutex::default(), newest, reads }
    }
}

impl Shares {
    /// Lets a query or a step of a scan wait behind those of its own identity, so that the queues
    /// of the node stay short for all others.
    pub async fn turn(&self, request: &Request) -> Option<SemaphorePermit<'_>> {
        use SeriesQuery::{Last, Since, UnconfirmedLast};
        let is_short = match request {
            Request::Query(Query { ask, .. }) => {
                matches!(
                    ask,
                    QueryKind::Series { of: Last(_) | UnconfirmedLast(_) | Since { .. }, .. }
                )
            }
            Request::Read(ReadRequest::Step(step))
            | Request::ReadAt(_, ReadRequest::Step(step)) => {
                step.question.wanted == Wanted::Last(Default::default())
            }
            _ => return None,
        };
        let queue = if is_short { &self.newest } else { &self.reads };
        queue.acquire().await.ok()
    }
}

/// A permit of a caller. Its lane ends with the login.
pub(crate) struct Permit {
    pub caller: Caller,
    _permit: Option<OwnedSemaphorePermit>,
}

impl Supervisor for Permit {
    fn has_ended(&self) -> bool {
        self.caller.has_ended()
    }
}

impl Caller {
    /// Takes one of the permits of its identity. Nodes have no limit of their own.
    pub fn take(&self, wanted: Use) -> Result<Permit, Rejection> {
        let (all, what) = match wanted {
            _ if self.role() == Role::Node => {
                return Ok(Permit { caller: self.clone(), _permit: None });
            }
            Use::Connection => (CLIENTS_MAX, "connections to this node"),
            Use::DirectQueries => (DIRECT_CONNECTIONS_MAX, "connections for direct queries"),
            Use::Producer(_) => (LANES_PER_SHARD_MAX, "producers at a shard"),
            Use::Subscriber(_) => (SUBSCRIBERS_PER_SHARD_MAX, "subscribers at a shard"),
        };
        let new = || Arc::new(Semaphore::new(all / 2));
        let free = Arc::clone(self.login.shares.held.locked().entry(wanted).or_insert_with(new));
        let permit = free.try_acquire_owned().map_err(|_| {
            let right = format!("room for more than {} {what}; close some", all / 2);
            Rejection::new(Refusal::LimitReached, self.deny("connect", &right).text)
        })?;
        Ok(Permit { caller: self.clone(), _permit: Some(permit) })
    }

    /// Whether two callers are the same identity.
    pub fn is(&self, other: &Self) -> bool {
        self.identity().name == other.identity().name
    }

    /// Takes the permit and makes the guard for an opened lane; `None` if the lane must close.
    fn bind(&self, lane: Use) -> Option<(Box<Permit>, Option<Guard>)> {
        let permit = self.take(lane).ok().filter(|permit| !permit.has_ended())?;
        let guard = (self.role() < Role::Operator).then(|| Guard {
            rights: Box::new(LaneRights { caller: self.clone(), denial: None }),
            verdicts: self
                .restriction()
                .map(|_| self.login.verdicts.get_or_init(Verdicts::default).clone()),
        });
        Some((Box::new(permit), guard))
    }
}

/// Binds a lane to a shard to its caller's login and rights; `None` if the lane must close.
pub(crate) fn guard_receiver(
    caller: Option<&Caller>,
    shard: u16,
    lane: LaneReceiver<AnyTransport>,
) -> Option<(LaneReceiver<AnyTransport>, Option<Guard>)> {
    let Some(caller) = caller else { return Some((lane, None)) };
    let (permit, guard) = caller.bind(Use::Producer(shard))?;
    if caller.role() < Role::Node {
        caller.note_once("produces");
    }
    Some((lane.supervised_by(permit), guard))
}

/// Binds a lane from a shard to its caller's login and rights; `None` if the lane must close.
pub(crate) fn guard_sender(
    caller: Option<&Caller>,
    shard: u16,
    lane: LaneSender<AnyTransport>,
) -> Option<(LaneSender<AnyTransport>, Option<Guard>)> {
    let Some(caller) = caller else { return Some((lane, None)) };
    caller.bind(Use::Subscriber(shard)).map(|(permit, guard)| (lane.supervised_by(permit), guard))
}

/// Whether an identity has half of the `permits` for lanes that have not connected yet.
pub(crate) fn is_crowding<'a>(
    caller: Option<&Caller>,
    waiting: impl Iterator<Item = Option<&'a Caller>>,
    permits: usize,
) -> bool {
    caller.is_some_and(|own| {
        own.role() < Role::Node && waiting.flatten().filter(|it| own.is(it)).count() >= permits / 2
    })
}

struct LaneRights {
    caller: Caller,
    /// The first denial, kept so that a lane gets only one line in the audit log.
    denial: Option<Refusal>,
}

impl Rights for LaneRights {
    fn has_series(&self, table: u16, symbol: u32) -> Option<bool> {
        symbols::is_within(self.caller.state()?, &self.caller.identity().restriction, table, symbol)
    }

    fn has_producer(&self, producer: ProducerId) -> bool {
        self.caller.rival(producer).is_none()
    }

    fn identity(&self) -> IdentityKey {
        IdentityKey(digest(self.caller.identity().name.as_bytes()))
    }

    fn deny(&mut self) -> Refusal {
        let right = "the right to the symbol, the table or the producer of a tick";
        *self.denial.get_or_insert_with(|| self.caller.deny("tick", right).reason)
    }
}
