//! Snapshots of the ticks: what a node does for them.
//!
//! * [`leader`]: leads a snapshot to its end, and begins those that are due.
//! * [`part`]: what this node writes.
//! * [`allowed`]: where it may write.
//! * [`free_space`]: whether the disk has room.
//! * [`pace`]: how fast it writes.
//! * [`follow`]: makes snapshots visible or removes them, as the log has decided.
//! * [`folder`]: what is in this node's folder, and what should be.
//! * [`tidy`]: deletes snapshots whose ticks are in newer ones.
//! * [`hook`]: asks the plugins with snapshot hooks.
//! * [`kept`]: which snapshots the hooks still need.
//! * [`veto`]: a hook's veto as a text, with the time to begin again.
//! * [`last`]: what a node writes when it is stopped as one of the last.
//! * [`auto_restore`]: restores ticks from snapshots when the nodes start again.
//! * [`losses`]: which ticks of emptied partitions are being restored, and which are lost.
//! * [`report`]: the snapshots of the cluster, for operators.

mod allowed;
mod auto_restore;
mod error;
mod folder;
mod follow;
mod free_space;
mod hook;
mod kept;
mod last;
mod leader;
mod losses;
mod pace;
mod part;
mod report;
mod tidy;
mod veto;

pub use hook::kept_message;
pub(crate) use kept::Backlog;
pub use last::Saved;

use crate::config::Config;
use crate::context::{Joined, Local};
use crate::heartbeat::opinions::Opinions;
use crate::log::Log;
use crate::replication::emptied::EmptiedPartitions;
use crate::service::refusal::refused;
use crate::shards::ShardPort;
use crate::tasks::Tasks;
use core::time::Duration;
use error::NoAnswer;
use folder::Notes;
use futures_util::future::{BoxFuture, join_all};
use hook::Hooks;
use part::Parts;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use tokio::time::Instant;
use zepto_client::sending::Gauges;
use zepto_cluster::controllers::part::PartStage;
use zepto_cluster::recovery::restore::RestorePolicy;
use zepto_cluster::topology::Member;
use zepto_cluster::topology::jobs::JobId;
use zepto_cluster::topology::snapshots::{Snapshot, Snapshots as Known};
use zepto_control::ControlLog;
use zepto_core::env::Env;
use zepto_core::lock::Lock;
use zepto_core::{Incarnation, NodeId, Refusal};
use zepto_protocol::ask;
use zepto_protocol::message::{Request, Response, SnapshotAnswer, SnapshotList, SnapshotRequest};
use zepto_rpc::{ClusterSecret, HandlerError, Peers};

/// Time for ticks in flight to settle when the node stops.
const STOP_WITHIN: Duration = Duration::from_secs(2);

/// The settings and the state of a node's snapshots.
pub(crate) struct Snapshots {
    /// The node's text id, and the address at which it restores ticks as a client.
    name: String,
    address: String,
    node: NodeId,
    incarnation: Incarnation,
    cluster: u128,
    log: Log,
    shards: Vec<ShardPort>,
    opinions: Opinions,
    peers: Peers,
    env: Arc<dyn Env>,
    /// When the node started: milliseconds since 1970, UTC.
    started_ms: u64,
    emptied: Arc<EmptiedPartitions>,
    hooks: Hooks,
    /// The base directory, unless a snapshot names another one.
    base: PathBuf,
    /// The other base directories that a snapshot may name.
    allowed: allowed::Allowed,
    /// Time between two snapshots that the cluster makes by itself.
    pub every: Option<Duration>,
    /// Number of scheduled snapshots that are kept.
    keep: Option<usize>,
    /// Bytes that this node writes per second at most.
    bytes_per_s: Option<u64>,
    /// Whether the base directory was configured. Only then does a node write ticks when it stops.
    pub(crate) is_configured: bool,
    /// Which snapshots are restored automatically.
    which: RestorePolicy,
    /// Whether this node has just founded the cluster.
    is_new: bool,
    /// The cluster secret.
    secret: Option<ClusterSecret>,
    parts: Parts,
    notes: Arc<Notes>,
    /// The progress of the ticks that this node sends for an automatic restore.
    sending: Mutex<Option<Arc<Gauges>>>,
    is_stopping: AtomicBool,
}

impl Snapshots {
    /// The names of tables, for a manifest.
    fn tables(&self) -> zepto_core::tables::Tables {
        self.log.state().with_topology(|topology| (*topology.tables).clone())
    }

    /// The snapshots of a node that has just started.
    pub(crate) fn new(
        config: &Config,
        local: &Local,
        joined: &Joined,
        emptied: Arc<EmptiedPartitions>,
        is_new: bool,
    ) -> Self {
        let settings = &config.snapshots;
        let minutes = |minutes: u32| Duration::from_secs(60 * u64::from(minutes));
        Self {
            name: local.name.clone(),
            address: local.address.clone(),
            node: joined.node,
            incarnation: local.incarnation,
            cluster: joined.cluster,
            log: joined.log.clone(),
            shards: joined.shards.clone(),
            opinions: joined.opinions.clone(),
            peers: local.peers.clone(),
            env: Arc::clone(&local.env),
            started_ms: local.started.wall_ns / 1_000_000,
            emptied,
            hooks: Hooks::among(local.plugins.get()),
            base: config.snapshot_dir(),
            allowed: allowed::Allowed::new(config),
            every: settings.every_minutes.map(minutes),
            keep: settings.keep.map(|keep| keep as usize),
            bytes_per_s: settings.bytes_per_s.map(|limit| limit.0),
            is_configured: settings.dir.is_some(),
            which: settings.restore,
            is_new,
            secret: local.secret.clone(),
            parts: Parts::default(),
            notes: Notes::open(&config.data_dir),
            sending: Mutex::default(),
            is_stopping: AtomicBool::new(false),
        }
    }

    /// Starts the tasks. The node must answer requests by now, because it restores as a client.
    pub(crate) fn start(self: &Arc<Self>, tasks: &mut Tasks) {
        if !self.is_configured && !self.log.state().view().placement().journals.is_on() {
            tracing::info!(
                "ticks are lost when all nodes stop; to keep them, run `zepto-host journal on`, or \
                 set `dir` under [snapshots]"
            );
        }
        tasks.spawn(losses::log(Arc::clone(self)));
        tasks.spawn(leader::run(Arc::clone(self)));
        tasks.spawn(follow::run(Arc::clone(self)));
        tasks.spawn(tidy::after_start(Arc::clone(self)));
        for hook in &self.hooks.all {
            tasks.spawn(kept::run(Arc::clone(self), Arc::clone(hook)));
        }
        tasks.spawn(auto_restore::lead::run(Arc::clone(self)));
        tasks.spawn(auto_restore::send::run(Arc::clone(self)));
    }

    /// Whether ticks that leave the memory may be restored automatically.
    fn may_auto_restore(&self) -> bool {
        match self.which {
            RestorePolicy::Never => false,
            RestorePolicy::Stopped => self.saves(),
            RestorePolicy::Latest => true,
        }
    }

    /// Whether this node writes its ticks when it stops, or has done so.
    fn saves(&self) -> bool {
        self.is_configured
            || self.notes.kept.locked().receipts.saved.iter().any(|one| one.is_stop())
    }

    fn has_history(&self) -> bool {
        self.log.state().view().placement().journals.has_history
    }

    /// The snapshots that the log knows.
    fn known(&self) -> Arc<Known> {
        self.log.state().snapshots()
    }

    /// The base directory of a snapshot on this node.
    fn base_of(&self, snapshot: &Snapshot) -> PathBuf {
        match snapshot.directory.as_str() {
            "" => self.base.clone(),
            named => named.into(),
        }
    }

    /// The configured base directory, and those that snapshots have named.
    fn bases(&self, known: &Known) -> BTreeSet<PathBuf> {
        let named = known.iter().map(|snapshot| self.base_of(snapshot));
        named.chain([self.base.clone()]).collect()
    }

    /// Stops writing and restoring, and waits until both have ended.
    pub(crate) async fn stop(&self) {
        self.is_stopping.store(true, Ordering::Release);
        let until = Instant::now() + STOP_WITHIN;
        loop {
            match &*self.sending.locked() {
                Some(gauges) => gauges.stop(),
                None => break,
            }
            if Instant::now() > until {
                tracing::warn!("the ticks that were returning have not settled");
                break;
            }
            tokio::time::sleep(STOP_WITHIN / 100).await;
        }
        if let Some(work) = self.parts.take() {
            work.stop().await;
        }
    }

    /// The snapshots of the cluster, and its automatic restores.
    pub(crate) async fn list(&self) -> SnapshotList {
        SnapshotList { snapshots: self.list_snapshots().await, restores: self.list_restores() }
    }

    /// Answers a request about snapshots.
    pub(crate) fn answer(
        &self,
        request: SnapshotRequest,
    ) -> BoxFuture<'_, Result<SnapshotAnswer, HandlerError>> {
        Box::pin(async move {
            Ok(match request {
                SnapshotRequest::List => SnapshotAnswer::List(self.list().await),
                SnapshotRequest::Part { id } => {
                    let work = self.parts.of(JobId(id));
                    SnapshotAnswer::Part(work.map(|work| work.report()))
                }
                SnapshotRequest::Prepare { id } => {
                    SnapshotAnswer::Part(self.prepare_part(JobId(id)).await)
                }
                SnapshotRequest::Ends { id } => self.ends(id).await,
                SnapshotRequest::Write { id, cut, partitions } => {
                    SnapshotAnswer::Part(self.write_part(JobId(id), cut, partitions).await)
                }
                SnapshotRequest::Files { id } => {
                    let none = || refused(Refusal::NotReady, "this node has no part in it");
                    self.parts.of(JobId(id)).ok_or_else(none)?.files(&self.name)?
                }
                SnapshotRequest::Seal { id, round, manifest } => {
                    let Some(work) = self.parts.of(JobId(id)) else {
                        return Ok(SnapshotAnswer::Part(None));
                    };
                    work.seal(round, &manifest).await;
                    let report = work.report();
                    if let Some(snapshot) = self.known().get(JobId(id))
                        && matches!(report.stage, PartStage::Sealed(_))
                    {
                        self.hooks.tell_prepared(snapshot, &work, &self.name).await;
                    }
                    SnapshotAnswer::Part(Some(report))
                }
                SnapshotRequest::Folder => SnapshotAnswer::Folder(self.folder().await),
                SnapshotRequest::CancelReturn { asked_by } => self.cancel_return(&asked_by).await?,
                SnapshotRequest::MayRestore { name, path, ticks, bytes } => {
                    self.hooks.may_restore(&name, &path, ticks, bytes).await?;
                    SnapshotAnswer::MayRestore
                }
                SnapshotRequest::Parts => SnapshotAnswer::Parts(self.stored().await),
                SnapshotRequest::Delete { name } => tidy::delete(self, name).await?,
            })
        })
    }

    /// Sends a request about snapshots to the `members` that take part.
    async fn ask_all<'a>(
        &self,
        members: impl IntoIterator<Item = &'a Member>,
        request: &SnapshotRequest,
        within: Duration,
    ) -> Vec<(&'a Member, Result<SnapshotAnswer, NoAnswer>)> {
        let members = members.into_iter().filter(|member| member.takes_part());
        let asked = members
            .map(|member| async move { (member, self.ask(member, request.clone(), within).await) });
        join_all(asked).await
    }

    /// Sends a request about snapshots to a member, which may be this node.
    async fn ask(
        &self,
        member: &Member,
        request: SnapshotRequest,
        within: Duration,
    ) -> Result<SnapshotAnswer, NoAnswer> {
        if member.id == self.node {
            let answer = tokio::time::timeout(within, self.answer(request));
            return match answer.await {
                Ok(Ok(answer)) => Ok(answer),
                Ok(Err(HandlerError::Refused(_, why) | HandlerError::Unknown(why))) => {
                    Err(NoAnswer::Local(why))
                }
                Err(_) => Err(NoAnswer::Late),
            };
        }
        match ask(&self.peers, &member.address, &Request::Snapshot(request), within).await {
            Ok(Response::Snapshot(answer)) => Ok(answer),
            Ok(_) => Err(NoAnswer::Unexpected),
            Err(error) => Err(error.into()),
        }
    }
}
