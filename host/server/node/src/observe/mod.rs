//! What a node reports about itself: status, metrics, health and readiness.

mod activity;
pub(crate) mod admin;
mod clients;
pub(crate) mod condition;
pub(crate) mod disk;
pub(crate) mod events;
mod limits;
mod metrics;
mod readiness;
mod report;
mod second_cluster;
mod status;

pub(crate) use report::Audience;

use crate::balance::Balancer;
use crate::config::Config;
use crate::context::{Joined, Local};
use crate::heartbeat::tally::HeartbeatTally;
use crate::query::ImageTally;
use crate::replication::emptied::EmptiedPartitions;
use crate::snapshots::{Backlog, Snapshots};
use crate::storage::Storage;
use crate::tasks::Tasks;
use condition::Condition;
use core::time::Duration;
use prometheus_client::metrics::histogram::Histogram;
use second_cluster::Sighting;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use tokio::time::MissedTickBehavior;
use zepto_control::ControlLog;
use zepto_protocol::message::JournalStatus;
use zepto_rpc::ServerTally;

/// Time between two counts of the ticks of all partitions.
const COUNT_EVERY: Duration = Duration::from_secs(10);

/// Owns the counters of a node and reports on it. It exists before the node joins, and so can show
/// what the node waits for.
pub(crate) struct Observer {
    local: Arc<Local>,
    /// The counters of the RPC server.
    pub server: Arc<ServerTally>,
    /// The counters of the failure detector.
    pub heartbeats: Arc<HeartbeatTally>,
    /// The counters of the images of books.
    pub images: Arc<ImageTally>,
    /// For each partition that this node gave away, the seconds in which it took no ticks.
    pub switches: Histogram,
    /// Whether the node is alive and ready.
    pub condition: Condition,
    /// Partitions that have lost their ticks.
    pub emptied: Arc<EmptiedPartitions>,
    /// Only read here, for the state of the journal and the history.
    storage: Arc<Storage>,
    /// A member that runs in another cluster, or the cluster that misses this node.
    pub second_cluster: Arc<Sighting>,
    /// The commit that the program was built from, if it is known.
    pub commit: Option<String>,
    data_dir: PathBuf,
    samples: Arc<activity::Samples>,
    /// Set once the node is a member.
    member: OnceLock<Membership>,
    balancer: OnceLock<Arc<Balancer>>,
}

/// The parts that the observer reports on once the node is a member.
struct Membership {
    joined: Joined,
    snapshots: Arc<Snapshots>,
}

/// The node has not joined its cluster yet.
#[derive(Debug, thiserror::Error)]
#[error("{waits_for}")]
pub(crate) struct NotMember {
    waits_for: String,
}

impl Observer {
    /// The observer of a node that has not joined yet.
    pub fn new(config: &Config, local: Arc<Local>, storage: Arc<Storage>) -> Self {
        Self {
            storage,
            local,
            server: ServerTally::new(&zepto_rpc::Config::default()),
            heartbeats: Arc::default(),
            images: Arc::default(),
            switches: metrics::switch_times(),
            condition: Condition::default(),
            emptied: Arc::default(),
            second_cluster: Arc::default(),
            commit: config.commit.clone(),
            data_dir: std::path::absolute(&config.data_dir).unwrap_or(config.data_dir.clone()),
            samples: Arc::default(),
            member: OnceLock::new(),
            balancer: OnceLock::new(),
        }
    }

    fn joined(&self) -> Option<&Joined> {
        self.member.get().map(|member| &member.joined)
    }

    fn snapshots(&self) -> Option<&Snapshots> {
        self.member.get().map(|member| &*member.snapshots)
    }

    /// What the node has as a member, or what it waits for to become one.
    fn membership(&self) -> Result<&Membership, NotMember> {
        self.member
            .get()
            .ok_or_else(|| NotMember { waits_for: self.not_ready().unwrap_or_default() })
    }

    /// The journal as of now.
    pub(crate) fn journal_status(&self) -> JournalStatus {
        let view = self.joined().map(|joined| joined.log.state().view());
        let shortened =
            view.iter().flat_map(|view| self.emptied.shortened(view.placement())).collect();
        let is_on = view.is_some_and(|view| view.placement().journals.is_on());
        JournalStatus { shortened, ..self.storage.journal.status(is_on) }
    }

    /// The snapshots that a plugin still needs.
    fn backlog(&self, plugin: &str) -> Backlog {
        self.snapshots().map(|snapshots| snapshots.backlog(plugin)).unwrap_or_default()
    }

    /// Reports on a member from now on, and starts the tasks that watch it.
    pub fn start(
        self: &Arc<Self>,
        joined: &Joined,
        snapshots: &Arc<Snapshots>,
        balancer: &Arc<Balancer>,
        tasks: &mut Tasks,
    ) {
        self.balancer.get_or_init(|| Arc::clone(balancer));
        self.member.get_or_init(|| Membership {
            joined: joined.clone(),
            snapshots: Arc::clone(snapshots),
        });
        tasks.spawn(Arc::clone(&self.samples).run(joined.clone()));
        tasks.spawn(events::log_balance(joined.log.clone()));
        tasks.spawn(limits::log_refusals(Arc::clone(&self.server), joined.shards.clone()));
        let found = Arc::clone(&self.second_cluster);
        tasks.spawn(second_cluster::search(found, joined.clone(), self.local.secret.clone()));
        tasks.spawn(count_ticks(Arc::clone(balancer), Arc::clone(&self.emptied)));
    }
}

/// Counts the ticks of all partitions again and again, so that a loss can be reported with its
/// size. Never returns.
async fn count_ticks(balancer: Arc<Balancer>, emptied: Arc<EmptiedPartitions>) {
    let mut counts = tokio::time::interval(COUNT_EVERY);
    counts.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        counts.tick().await;
        let loads = balancer.all_loads(0, 0).await;
        let partitions = loads.values().flat_map(|load| &load.partitions);
        emptied.count(partitions.map(|one| (one.partition, one.ticks)));
    }
}
