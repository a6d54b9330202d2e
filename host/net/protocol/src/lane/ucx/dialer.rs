//! Opens the lanes of one thread: over UCX where that works, and on a *detour* without it until a
//! probe finds that the path is back.

use super::{Failure, LaneList, Listed, Open, Role, Wanted, open_receiver, open_sender};
use crate::error::AskError;
use crate::lane::open::{Connections, OPEN_WITHIN, opened};
use crate::lane::open_subscriber_lane;
use crate::lane::subscriber::{after_announcement, announce};
use crate::message::{LanePurpose, LaneRequest, SubscribeRequest};
use crate::real::random_128;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use zepto_cluster::topology::Member;
use zepto_core::backoff::Backoff;
use zepto_core::limits::RPC_LANE_SLOTS;
use zepto_core::lock::Lock;
use zepto_core::{Incarnation, NodeId, Refusal};
use zepto_rpc::{CallError, Peers, SideChannel};
use zepto_transport::mailbox::{LaneReceiver, Opened, Supervisor};
use zepto_transport::ucx::UcxOptions;
use zepto_transport::waiting::Poller;
use zepto_transport::{AnyTransport, Ucx, UcxError};

/// The log line of a lane that takes a detour.
const FALLS_BACK: &str = "UCX cannot carry this lane; it goes over RPC";
/// The first and the longest pause before a probe.
const PROBE_PAUSES: Backoff =
    Backoff { first: Duration::from_secs(2), longest: Duration::from_secs(16) };

/// A node to open a lane at.
#[derive(Clone)]
pub struct NodeAddress {
    /// Its name.
    pub name: String,
    /// Its address.
    pub address: String,
}

impl From<&Member> for NodeAddress {
    fn from(member: &Member) -> Self {
        Self { name: member.name.clone(), address: member.address.clone() }
    }
}

/// Opens lanes for the thread that sleeps on a poller.
pub struct Dialer {
    peers: Peers,
    /// Identifies the processes that can share memory with this one.
    host: Vec<u8>,
    poller: Arc<Poller>,
    /// `None` if the thread does without UCX. Locked while its worker is made.
    options: Option<Mutex<UcxOptions>>,
    list: LaneList,
    connections: Connections,
    /// By node and shard.
    detours: Mutex<BTreeMap<(NodeId, u16), Detour>>,
}

/// Why a thread has no UCX worker.
#[derive(Debug, thiserror::Error)]
enum WorkerError {
    #[error(transparent)]
    Open(#[from] UcxError),
    #[error("UCX is not wanted")]
    NotWanted,

    #[error(transparent)]
    Poller(#[from] std::io::Error),
}

/// Records that UCX has failed to a shard, in one incarnation of its node.
struct Detour {
    incarnation: Incarnation,
    why: Failure,
    is_logged: bool,
}

impl Dialer {
    /// With options, the first lane gives the poller a worker, unless it has one.
    pub fn new(
        peers: Peers,
        host: Vec<u8>,
        poller: Arc<Poller>,
        options: Option<UcxOptions>,
        list: LaneList,
    ) -> Arc<Self> {
        let options = options.map(Mutex::new);
        Arc::new(Self {
            peers,
            host,
            poller,
            options,
            list,
            connections: Connections::default(),
            detours: Mutex::default(),
        })
    }

    /// Opens a lane to a shard.
    ///
    /// # Errors
    /// The node cannot be reached, or refuses the lane.
    pub async fn open_lane(
        self: &Arc<Self>,
        at: &NodeAddress,
        lane: LaneRequest,
    ) -> Result<Opened<AnyTransport>, AskError> {
        let (role, slots) = match lane.purpose {
            LanePurpose::Replica { .. } => (Role::Replica(at.name.clone()), lane.slots),
            // Keep a producer's ring small, because the node locks the memory of each ring.
            _ => (Role::Owner(at.name.clone()), lane.slots.min(RPC_LANE_SLOTS as u32)),
        };
        let over_ucx = LaneRequest { slots, ..lane.clone() };
        if self.tries_ucx(&lane)
            && let Some(open) =
                self.attempt(at, &over_ucx, Wanted::Lane(over_ucx.clone()), open_sender).await?
        {
            return Ok(opened(&lane, open.finish(self.list.add(role))));
        }
        let mut opened =
            self.connections.open_lane(&self.peers, &self.host, &at.address, lane).await?;
        if let Some(supervisor) = self.take_detour(at, over_ucx, role) {
            opened.sender = opened.sender.supervised_by(supervisor);
        }
        Ok(opened.into_transport())
    }

    /// Opens a lane from a shard to a subscriber.
    ///
    /// # Errors
    /// The node cannot be reached, or refuses.
    pub async fn open_subscriber_lane(
        self: &Arc<Self>,
        at: &NodeAddress,
        request: SubscribeRequest,
    ) -> Result<LaneReceiver<AnyTransport>, AskError> {
        let SubscribeRequest { node, incarnation, shard, slots, .. } = request;
        // The request for the probes of a detour. A producer's lane will do, since a probe tests
        // both directions.
        let purpose = LanePurpose::Producer { memory_only: false };
        let lane = LaneRequest { node, incarnation, shard, slots, purpose };
        let role = Role::Owner(at.name.clone());
        if self.tries_ucx(&lane) {
            let nonce = random_128();
            let request = SubscribeRequest { nonce, is_shared: false, ..request.clone() };
            announce(&self.peers, &at.address, request).await?;
            if let Some(open) =
                self.attempt(at, &lane, Wanted::Subscriber(nonce), open_receiver).await?
            {
                return Ok(open.finish(self.list.add(role)));
            }
        }
        let mut opened =
            open_subscriber_lane(&self.peers, &self.host, &at.address, request, &self.poller)
                .await?;
        if let Some(supervisor) = self.take_detour(at, lane, role) {
            opened = opened.supervised_by(supervisor);
        }
        Ok(opened.into_transport())
    }

    fn tries_ucx(&self, lane: &LaneRequest) -> bool {
        let is_other = |detour: &Detour| detour.incarnation != lane.incarnation;
        self.options.is_some()
            && self.detours.locked().get(&(lane.node, lane.shard)).is_none_or(is_other)
    }

    fn record_detour(&self, lane: &LaneRequest, why: Failure) {
        let incarnation = lane.incarnation;
        let mut detours = self.detours.locked();
        let last = detours.get(&(lane.node, lane.shard));
        let is_logged = last.is_some_and(|last| last.incarnation == incarnation && last.is_logged);
        detours.insert((lane.node, lane.shard), Detour { incarnation, why, is_logged });
    }

    /// Tries UCX. `None` if the lane needs a detour, which is then noted.
    async fn attempt<E: Send + 'static, F>(
        self: &Arc<Self>,
        at: &NodeAddress,
        lane: &LaneRequest,
        wanted: Wanted,
        open: fn(Ucx, SideChannel, u32) -> F,
    ) -> Result<Option<Open<E>>, AskError>
    where
        F: Future<Output = Result<Open<E>, Failure>> + Send + 'static,
    {
        let lost = |error: tokio::task::JoinError| AskError::Unknown(error.to_string());
        let this = Arc::clone(self);
        let tried = match tokio::task::spawn_blocking(move || this.worker()).await.map_err(lost)? {
            Ok(ucx) => match self.connect(at, &wanted).await? {
                // The handshake is spawned so that it cannot be cancelled halfway: the peer might
                // then put with a revoked key.
                Ok(side) => tokio::spawn(open(ucx, side, lane.slots)).await.map_err(lost)?,
                Err(failure) => Err(failure),
            },
            Err(error) => Err(Failure::Path(error.to_string())),
        };
        let this = Arc::clone(self);
        let lane = lane.clone();
        match tried {
            Ok(open) => {
                open.guard.on_failure(Box::new(move |why| this.record_detour(&lane, why)));
                Ok(Some(open))
            }
            Err(Failure::Gone(why)) => Err(AskError::Unknown(why)),
            Err(why) => {
                self.record_detour(&lane, why);
                Ok(None)
            }
        }
    }

    /// The UCX worker of the poller. The first call opens it, which may block.
    fn worker(&self) -> Result<Ucx, WorkerError> {
        let options = self.options.as_ref().ok_or(WorkerError::NotWanted)?.locked();
        if let Some(ucx) = self.poller.ucx() {
            return Ok(ucx.clone());
        }
        let ucx = Ucx::open(&options)?;
        self.poller.drive(ucx.clone())?;
        Ok(ucx)
    }

    async fn connect(
        &self,
        at: &NodeAddress,
        wanted: &Wanted,
    ) -> Result<Result<SideChannel, Failure>, AskError> {
        match self.peers.open_side_channel(&at.address, &wanted.encode(), OPEN_WITHIN).await {
            Err(CallError::Refused { reason: Refusal::LimitReached, text }) => {
                Ok(Err(Failure::Lasting(text)))
            }
            Err(error) if matches!(wanted, Wanted::Subscriber(_)) => Err(after_announcement(error)),
            connected => Ok(Ok(connected?)),
        }
    }

    /// The supervisor of a lane that has opened without UCX, if this thread is configured for UCX.
    fn take_detour(
        self: &Arc<Self>,
        at: &NodeAddress,
        lane: LaneRequest,
        role: Role,
    ) -> Option<Box<dyn Supervisor>> {
        self.options.as_ref()?;
        let mut detours = self.detours.locked();
        let mut detour = detours.get_mut(&(lane.node, lane.shard));
        if let Some(Detour { why, is_logged: is_logged @ false, .. }) = &mut detour {
            *is_logged = true;
            tracing::warn!(node = at.name, address = at.address, %why, "{FALLS_BACK}");
        }
        let is_back = Arc::<AtomicBool>::default();
        if detour.is_none_or(|detour| !matches!(detour.why, Failure::Lasting(_))) {
            tokio::spawn(probe(Arc::downgrade(self), at.clone(), lane, Arc::downgrade(&is_back)));
        }
        Some(Box::new(OnDetour { is_back, _listed: self.list.add(role) }))
    }
}

/// Tries UCX for as long as a lane is on a detour, and ends that lane when it works.
async fn probe(
    dialer: Weak<Dialer>,
    at: NodeAddress,
    lane: LaneRequest,
    is_back: Weak<AtomicBool>,
) {
    for pause in PROBE_PAUSES.whole_pauses() {
        tokio::time::sleep(pause).await;
        let Some((dialer, is_back)) = dialer.upgrade().zip(is_back.upgrade()) else { return };
        match dialer.attempt(&at, &lane, Wanted::Probe(lane.clone()), open_sender).await {
            Ok(Some(_)) => {
                tracing::info!(node = at.name, "UCX works again; the lane returns to it");
                dialer.detours.locked().remove(&(lane.node, lane.shard));
                is_back.store(true, Ordering::Release);
                return dialer.poller.wake();
            }
            Ok(None) => {}
            Err(error) => tracing::debug!(node = at.name, %error, "cannot probe UCX"),
        }
    }
}

struct OnDetour {
    is_back: Arc<AtomicBool>,
    _listed: Listed,
}

impl Supervisor for OnDetour {
    fn has_ended(&self) -> bool {
        self.is_back.load(Ordering::Acquire)
    }
}
