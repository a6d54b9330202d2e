//! Connects the shards with the log: opens lanes to replicas, and drives the controller that
//! proposes changes of copies and owners ([`zepto_cluster::controllers::replication`]).
//!
//! One task per node, for the partitions that the node owns. Lanes never wait for the controller:
//! a partition that has just come to this node takes no ticks without them.

pub(crate) mod emptied;
pub(crate) mod fetch;

use crate::balance::contents::{Compared, compare};
use crate::context::{Joined, Local};
use crate::log::{Log, wait};
use crate::shards::{ShardPort, by_shard};
use crate::tasks::Tasks;
use crate::transport;
use core::time::Duration;
use futures_util::future::{join, select_all};
use prometheus_client::metrics::histogram::Histogram;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};
use zepto_cluster::balance::Guide;
use zepto_cluster::controllers::Decision;
use zepto_cluster::controllers::comparison::{self, Comparisons};
use zepto_cluster::controllers::replication::{
    Effect, Event, Look, Replication as Controller, switches_max,
};
use zepto_cluster::topology::AssignmentChange;
use zepto_cluster::view::Destination;
use zepto_control::{Command as LogCommand, ControlLog, Outcome, Reason};
use zepto_core::env::Env;
use zepto_core::limits::LANE_SLOTS;
use zepto_core::{Incarnation, NodeId, PartitionId};
use zepto_protocol::lane::ucx::Dialer;
use zepto_protocol::message::{LanePurpose, LaneRequest};
use zepto_rpc::Peers;
use zepto_shard::{ShardCommand, ShardRequests};

/// Time for the log to decide a proposal.
const PROPOSE_WITHIN: Duration = Duration::from_secs(2);
/// Longest time between two steps of the controller.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// Pause between two proposals to drop the same copy.
const DROP_AGAIN_AFTER: Duration = Duration::from_secs(1);
/// Pause before the same lane is opened again.
const OPEN_AGAIN_AFTER: Duration = Duration::from_millis(200);

/// The replication task.
pub struct Replication {
    /// This node.
    me: NodeId,
    /// The incarnation of this node.
    incarnation: Incarnation,
    /// The log.
    log: Log,
    /// This node's shards.
    shards: Vec<ShardPort>,
    /// For each shard, what opens its lanes to replicas.
    dialers: Vec<Arc<Dialer>>,
    /// Connections to other nodes.
    peers: Peers,
    /// Clocks.
    env: Arc<dyn Env>,
    /// For each partition that changed its owner, the seconds in which it took no ticks.
    switches: Histogram,
}

/// A lane from a shard of this node to a shard of a replica.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LaneKey {
    shard: usize,
    to: Destination,
}

/// Lanes that are being opened, or were a moment ago.
#[derive(Default)]
struct Opening(BTreeSet<LaneKey>);

impl Opening {
    /// Allows another attempt to open a lane.
    fn finish(&mut self, tried: Result<LaneKey, JoinError>) {
        if let Ok(tried) = tried {
            self.0.remove(&tried);
        }
    }
}

/// Follows what the shards need.
struct Needs(Vec<watch::Receiver<Arc<ShardRequests>>>);

impl Needs {
    fn of(shards: &[ShardPort]) -> Self {
        Self(shards.iter().map(ShardPort::requests).collect())
    }

    fn newest(&mut self) -> Vec<Arc<ShardRequests>> {
        self.0.iter_mut().map(|receiver| Arc::clone(&receiver.borrow_and_update())).collect()
    }

    /// Waits for a change since [`Self::newest`].
    async fn changed(&mut self) {
        let changes = self.0.iter_mut().map(|receiver| Box::pin(receiver.changed()));
        if select_all(changes).await.0.is_err() {
            // A shard has ended, and the node with it.
            core::future::pending().await
        }
    }
}

/// Passes the results of comparisons to their controller.
fn note(comparisons: &mut Comparisons, compared: Result<Vec<Compared>, JoinError>) {
    match compared {
        Ok(compared) => {
            for Compared { partition, epoch, next_owner, outcome } in compared {
                if let comparison::Outcome::Different(_) = outcome {
                    tracing::error!(
                        %partition, node = %next_owner,
                        "the copy of the next owner differs; it is made again"
                    );
                }
                comparisons.end(partition, epoch, next_owner, outcome);
            }
        }
        Err(error) => tracing::error!(%error, "a comparison of copies failed"),
    }
}

impl Replication {
    /// Starts the task.
    pub(crate) fn start(
        local: &Arc<Local>,
        joined: &Joined,
        switches: Histogram,
        tasks: &mut Tasks,
    ) {
        let Joined { node: me, log, shards, .. } = joined.clone();
        let dialers = shards.iter().map(|port| transport::dialer(local, port)).collect();
        let incarnation = local.incarnation;
        let env = Arc::clone(&local.env);
        let task = Self {
            me,
            incarnation,
            log,
            shards,
            dialers,
            peers: local.peers.clone(),
            env,
            switches,
        };
        tasks.spawn(async move {
            join(task.keep_lanes(), task.control()).await;
        });
    }

    /// Opens lanes as soon as the shards need them. Never returns.
    async fn keep_lanes(&self) {
        let mut needs = Needs::of(&self.shards);
        let mut opening = Opening::default();
        let mut lanes = JoinSet::new();
        loop {
            self.open_lanes(&needs.newest(), &mut opening, &mut lanes);
            tokio::select! {
                () = needs.changed() => {}
                Some(tried) = lanes.join_next() => opening.finish(tried),
            }
        }
    }

    /// Reacts to every change of the placement and to the requests of the shards. Never returns.
    async fn control(&self) {
        let state = self.log.state();
        let mut needs = Needs::of(&self.shards);
        let at_once = switches_max(state.view().partitions());
        let mut controller = Controller::new(self.me, DROP_AGAIN_AFTER, at_once);
        let mut comparisons = Comparisons::default();
        let mut comparing = JoinSet::new();
        let mut limit = 0;
        loop {
            let index = state.index();
            let requests = needs.newest();
            self.set_limit(&mut limit);
            while let Some(compared) = comparing.try_join_next() {
                note(&mut comparisons, compared);
            }
            self.compare(&mut comparisons, &mut comparing);
            self.run_controller(&requests, &comparisons, &mut controller).await;
            if !controller.pause().is_zero() {
                tokio::time::sleep(controller.pause()).await;
            }
            if state.index() != index {
                continue;
            }
            tokio::select! {
                () = needs.changed() => {}
                () = wait::for_change(state, index, CHECK_EVERY) => {}
                Some(compared) = comparing.join_next() => note(&mut comparisons, compared),
            }
        }
    }

    /// Opens the lanes that the shards need, each in its own task.
    fn open_lanes(
        &self,
        requests: &[Arc<ShardRequests>],
        opening: &mut Opening,
        lanes: &mut JoinSet<LaneKey>,
    ) {
        let view = self.log.state().view();
        for (shard, needs) in requests.iter().enumerate() {
            for &(to, incarnation) in &needs.wanted {
                let Some(member) = view.placement().member(to.node) else { continue };
                if member.incarnation != incarnation || !opening.0.insert(LaneKey { shard, to }) {
                    continue;
                }
                let request = LaneRequest {
                    node: to.node,
                    incarnation,
                    shard: to.shard,
                    slots: LANE_SLOTS as u32,
                    purpose: LanePurpose::Replica { owner: self.me, incarnation: self.incarnation },
                };
                let dialer = Arc::clone(&self.dialers[shard]);
                let at = member.into();
                let port = self.shards[shard].clone();
                lanes.spawn(async move {
                    match dialer.open_lane(&at, request).await {
                        Ok(opened) => drop(port.send(ShardCommand::SendLane(opened))),
                        Err(error) => {
                            tracing::debug!(node = %to.node, %error, "no lane to a replica");
                        }
                    }
                    // The shard repeats its request until it has the lane.
                    tokio::time::sleep(OPEN_AGAIN_AFTER).await;
                    LaneKey { shard, to }
                });
            }
        }
    }

    /// Passes the operator's limit for copies to the shards, each its part.
    fn set_limit(&self, limit: &mut u64) {
        let wanted = self.log.state().jobs().bytes_per_s;
        if core::mem::replace(limit, wanted) != wanted {
            let part = wanted.div_ceil(self.shards.len() as u64);
            for port in &self.shards {
                port.send(ShardCommand::Limit(part));
            }
        }
    }

    /// Begins to compare the copies of partitions that will change their owners.
    fn compare(&self, comparisons: &mut Comparisons, comparing: &mut JoinSet<Vec<Compared>>) {
        let view = self.log.state().view();
        for question in comparisons.begin(view.placement(), self.me) {
            let Some(next_owner) = view.placement().member(question.next_owner) else { continue };
            let log = self.log.clone();
            let shards = self.shards.clone();
            let peers = self.peers.clone();
            comparing.spawn(compare(log, shards, peers, next_owner.address.clone(), question));
        }
    }

    /// Lets the controller decide, and carries out its effects until there are none.
    async fn run_controller(
        &self,
        requests: &[Arc<ShardRequests>],
        comparisons: &Comparisons,
        controller: &mut Controller,
    ) {
        let found = requests.iter().flat_map(|needs| &needs.changes).copied();
        let found: Vec<AssignmentChange> = found.chain(comparisons.changes()).collect();
        // Read before the jobs: a move must not begin under the epoch of the pause that forbids it.
        let view = self.log.state().view();
        let state = self.log.state();
        let now_ms = self.env.wall_ms();
        let balancing = state.balancing();
        let jobs = state.jobs();
        let guide = Guide { balancing, jobs: &jobs, now_ms };
        let compared = comparisons.equal();
        let look = Look { found: &found, guide, compared };
        let mut effect = controller.step(Event::Look(&look), self.env.now(), view.placement());
        let mut step = |event: Event<'_>| {
            let view = self.log.state().view();
            controller.step(event, self.env.now(), view.placement())
        };
        let mut freeze = None;
        while let Some(next) = effect {
            effect = match next {
                Effect::Propose(changes) => {
                    let decision = self.propose(changes).await;
                    if let (Some((since, count)), Decision::Committed) = (freeze.take(), decision) {
                        let took = self.env.now().since(since).as_secs_f64();
                        (0..count).for_each(|_| self.switches.observe(took));
                    }
                    step(Event::Decided(decision))
                }
                Effect::Freeze(partitions) => {
                    let since = self.env.now();
                    let frozen = self.freeze(partitions).await;
                    freeze = Some((since, frozen.len()));
                    step(Event::Frozen(&frozen))
                }
                Effect::Thaw(partitions) => {
                    for port in &self.shards {
                        port.send(ShardCommand::Thaw(partitions.clone()));
                    }
                    None
                }
            };
        }
    }

    async fn propose(&self, changes: Vec<AssignmentChange>) -> Decision {
        let count = changes.len();
        let node = self.me;
        let incarnation = self.incarnation;
        let command = LogCommand::Change { node, incarnation, changes };
        match self.log.propose(command, PROPOSE_WITHIN).await {
            Outcome::Committed { .. } => Decision::Committed,
            // Normal while copies move: the controller repeats the proposal.
            Outcome::Refused { why: why @ Reason::InFlight(_), .. } => {
                tracing::debug!(count, %why, "the log refused changes of copies or owners");
                Decision::NotTaken
            }
            Outcome::Refused { why, .. } => {
                // `Outdated` is not logged: a node that has left may run for minutes while its
                // hooks upload.
                if !matches!(
                    why,
                    Reason::Topology(zepto_cluster::topology::Refused::Outdated { .. })
                ) {
                    tracing::info!(count, %why, "the log refused changes of copies or owners");
                }
                match why {
                    Reason::Topology(_) => Decision::Refused,
                    _ => Decision::NotTaken,
                }
            }
            Outcome::Unknown(why) => {
                tracing::warn!(count, why, "no answer to changes of copies or owners");
                Decision::Unknown
            }
        }
    }

    /// Freezes partitions, in all shards at the same time. Returns those whose ticks are confirmed
    /// by all replicas.
    async fn freeze(&self, partitions: Vec<PartitionId>) -> BTreeSet<PartitionId> {
        let mine = self.shards.iter().zip(by_shard(partitions, self.shards.len()));
        let asked = mine.filter(|(_, mine)| !mine.is_empty());
        let answers: Vec<_> =
            asked.map(|(port, mine)| port.ask(|reply| ShardCommand::Freeze(mine, reply))).collect();
        let mut frozen = BTreeSet::new();
        for answer in answers {
            // A shard that did not get the command has frozen nothing.
            frozen.extend(answer.await.unwrap_or_default());
        }
        frozen
    }
}
