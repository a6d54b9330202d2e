//! How a starting node gets its control log: it reopens its own file, bootstraps a cluster, or
//! joins one.

use crate::config::Config;
use crate::context::Local;
use crate::journal::NodeJournal;
use crate::journal::start::{Starting, StartingNode};
use crate::log::{ConsensusLink, Log, propose_fixed};
use crate::membership::join::{Membership, SearchTime, join};
use crate::membership::settings::OwnSettings;
use crate::membership::{earlier, fork};
use crate::observe::events::log_events;
use crate::observe::{Observer, disk};
use crate::plugins::promise::Founding;
use crate::plugins::{FoundZone, Seeds, may_found};
use crate::start_error::StartError;
use crate::tasks::Tasks;
use core::time::Duration;
use std::sync::{Arc, OnceLock};
use tokio::sync::SetOnce;
use zepto_cluster::topology::Member;
use zepto_cluster::topology::journals::JournalStep;
use zepto_control::datadir::DataDir;
use zepto_control::raft::Raft;
use zepto_control::state::{Position, WaitError};
use zepto_control::{Command, ControlLog, LogError, Outcome, Reason};
use zepto_core::limits::PROPOSE_MS;
use zepto_core::version::Version;
use zepto_core::{Incarnation, NodeId};
use zepto_protocol::message::JoinRequest;
use zepto_protocol::real::random_128;
use zepto_rpc::Peers;

/// Time for the log to decide a proposal of a starting node.
const PROPOSE_WITHIN: Duration = Duration::from_millis(PROPOSE_MS);
/// Time to apply the entries that the log already has.
const CATCH_UP_WITHIN: Duration = Duration::from_secs(30);
/// The part of that time after which the node says what it waits for.
const WARN_AFTER: Duration = Duration::from_secs(5);

/// What other nodes may ask for before this one is a member.
#[derive(Default)]
pub(crate) struct Joining {
    /// The log, once it is open.
    pub log: OnceLock<Log>,
    /// Set once the log has been compared with that of another voter.
    checked: Arc<SetOnce<()>>,
    /// The founding state, until the node belongs to a cluster.
    pub founding: Founding,
}

/// The parts of a starting node that it needs to enter a cluster.
#[derive(Clone, Copy)]
pub(crate) struct Entrant<'a> {
    pub config: &'a Config,
    pub local: &'a Local,
    pub joining: &'a Joining,
    pub observer: &'a Arc<Observer>,
    pub journal: &'a Arc<NodeJournal>,
}

/// A node that is a member of its cluster.
pub(crate) struct Entered {
    pub node: NodeId,
    pub cluster: u128,
    pub log: Log,
    /// Whether this node has just founded the cluster.
    pub is_new: bool,
}

/// Opens the log, replays the journal, and joins or bootstraps a cluster.
pub(crate) async fn enter(
    entrant: Entrant<'_>,
    data_dir: &mut DataDir,
    consensus: Peers,
    tasks: &mut Tasks,
) -> Result<(Entered, OwnSettings, Starting), StartError> {
    let Entrant { config, local, joining, observer, journal } = entrant;
    let seeds = Seeds::new(config, local);
    let path = data_dir.log_path();
    let name = local.name.clone();
    let address = local.address.clone();
    let times = config.heartbeat.profile.times();
    let access = local.access.as_ref().map(Arc::downgrade).unwrap_or_default();
    let events = log_events(Arc::clone(&observer.emptied), access);
    let link = ConsensusLink::new(consensus, Arc::clone(&joining.checked));
    let opened = tokio::task::spawn_blocking(move || {
        Raft::open(&path, &name, &address, link, times, events)
    });
    let opened = opened.await.map_err(|error| StartError::Log(error.to_string()))?;
    let (unstarted, worker) = opened.map_err(|error| match error {
        LogError::Open { .. } | LogError::Damaged(_) => {
            StartError::Log(format!("{error}; if it is damaged, {}", without_log(data_dir)))
        }
        error => StartError::Log(error.to_string()),
    })?;
    let fresh = unstarted.is_fresh();
    if fresh
        && seeds.configured().is_empty()
        && !seeds.is_discovering()
        && let Some(cluster) = data_dir.cluster()
    {
        return Err(StartError::Refused(format!(
            "{} belongs to cluster {cluster:032x}, but its log is gone; give --seed with the \
             address of one of its members; {}",
            data_dir.path().display(),
            without_members(data_dir)
        )));
    }
    disk::run_worker(worker, observer, data_dir, tasks)?;
    let started = unstarted.start().await;
    let log = started.map_err(|error| StartError::Log(error.to_string()))?;
    tasks.keep_log(log.clone());
    disk::watch(log.clone(), observer, data_dir, tasks)?;
    // Symbols that the log gains from now on may come from another history.
    let own_symbols = log.state().symbols_len();
    match enter_with(entrant, data_dir, log.clone(), fresh, &seeds, tasks).await {
        Err(error) if fork::may_have_caused(&error, &log) => {
            // Without its names, the journal needs the log.
            if let Err(why) = journal.save_names(&log, own_symbols, &tasks.failure()).await {
                tracing::warn!(%why, "the journal may lack the names of the newest symbols");
                fork::report(&log, local, data_dir.path()).await;
                return Err(error);
            }
            Err(fork::resolve(error, &log, local, data_dir).await)
        }
        entered => entered,
    }
}

/// The steps after the log is open. A `fresh` log has never had an entry.
async fn enter_with(
    entrant: Entrant<'_>,
    data_dir: &mut DataDir,
    log: Log,
    fresh: bool,
    seeds: &Seeds,
    tasks: &mut Tasks,
) -> Result<(Entered, OwnSettings, Starting), StartError> {
    let Entrant { config, local, joining, observer, journal } = entrant;
    let known = data_dir.cluster();
    // A node that has a log, or has belonged to a cluster, must not found another one.
    let is_new = fresh && known.is_none();
    if !is_new {
        earlier::check_all_have_stopped(&log, local, seeds).await?;
    }
    // Check for a fork before consensus talks to other voters, which might elect this node.
    fork::check(&log, local).await?;
    joining.log.get_or_init(|| log.clone());
    joining.checked.set(()).map_err(|_| StartError::Log("it was opened twice".into()))?;

    let failure = tasks.failure();
    let node = StartingNode {
        config,
        local,
        log: &log,
        known_cluster: known,
        has_new_log: fresh,
        condition: &observer.condition,
        failure: &failure,
    };
    let starting = journal.replay(node).await?;
    let may_found = may_found(local, &joining.founding, &observer.condition, seeds, config.expect);
    let founds = if is_new && seeds.is_discovering() {
        may_found.await
    } else {
        is_new && seeds.configured().is_empty()
    };
    if founds {
        let cluster = random_128();
        starting.check_cluster(journal, cluster)?;
        bootstrap(config, &log, cluster).await?;
    }
    joining.founding.set_clustered();
    let request = request(config, local, known, log.id());
    let mut settings = OwnSettings::new(config, data_dir, FoundZone::new(local));
    let time = Duration::from_millis(config.join_timeout_ms);
    // A restarted node may be the one that the others need for a majority, and discovery may find
    // nodes later: both wait without a limit. A program that embeds a node needs an answer.
    let waits = seeds.is_discovering() || (!fresh && !config.embedded);
    let time_limit = if waits { SearchTime::Unlimited(time) } else { SearchTime::Limited(time) };
    let admission =
        join(&log, &local.peers, &observer.condition, seeds, &request, &mut settings, time_limit);
    let joined = tokio::select! {
        joined = admission => joined?,
        why = failure.reason() => return Err(StartError::Failed(why)),
    };
    settings.applied();
    if fresh {
        observer.emptied.forget_before(joined.index);
    }
    let Membership { node, cluster, index } = joined;
    data_dir.set_cluster(cluster)?;
    let caught_up = catch_up(&log, index, &local.address).await;
    fork::check(&log, local).await?;
    caught_up.map_err(|error| match error {
        WaitError::Ended { .. } if !fresh && log.disk_failure().is_none() => {
            StartError::CatchUp(error)
        }
        WaitError::Deadline { .. } => {
            StartError::Log(format!("{error}; {}, and start it again", way_in(&local.address)))
        }
        WaitError::Ended { .. } => StartError::Log(error.to_string()),
    })?;
    earlier::raise_version(&log).await?;
    Ok((Entered { node, cluster, log, is_new: founds }, settings, starting))
}

/// Waits until the leader has sent the entries up to the join of this node.
async fn catch_up(log: &Log, index: u64, address: &str) -> Result<Position, WaitError> {
    let waited = log.state().wait_for(index, WARN_AFTER).await;
    let Err(WaitError::Deadline { .. }) = waited else { return waited };
    tracing::warn!("this node waits for the control log; if that lasts, {}", way_in(address));
    log.state().wait_for(index, CATCH_UP_WITHIN - WARN_AFTER).await
}

/// What helps a node that can send, but gets nothing.
fn way_in(address: &str) -> String {
    format!(
        "check that the other nodes reach this one at {address}, through certificates, firewalls \
         and proxies"
    )
}

/// What helps a node whose control log is damaged. Its journal may have the only copy of ticks.
fn without_log(data_dir: &DataDir) -> String {
    format!(
        "move only {} away, and start the node with the --seed of another node; {}",
        data_dir.log_path().display(),
        without_members(data_dir)
    )
}

fn without_members(data_dir: &DataDir) -> String {
    format!(
        "if the cluster has no other voter, save the ticks with `zepto-host journal export {} -o \
         ticks.csv`, and feed them to a new cluster in another --data-dir",
        data_dir.path().display()
    )
}

/// Activates this node if no member is running yet: then no other node can hear and propose it. The
/// controller does the same for a node that is left alone later, but only on the leader and after a
/// pause.
pub(crate) async fn activate_first(
    log: &Log,
    node: NodeId,
    incarnation: Incarnation,
) -> Result<(), StartError> {
    if log.state().view().placement().members.iter().any(Member::takes_part) {
        return Ok(());
    }
    match propose_fixed(log, PROPOSE_WITHIN, Command::Activate { node, incarnation }).await {
        // Another starting node has heard this one, and proposed its activation first.
        Outcome::Refused { why: Reason::Topology(_), .. } => Ok(()),
        // The leader has just failed. This node may be needed to elect the next one.
        Outcome::Refused { why: Reason::NoLeader(_), .. } | Outcome::Unknown(_) => Ok(()),
        outcome => committed(outcome),
    }
}

/// Starts a new cluster, with this node as its only voter.
async fn bootstrap(config: &Config, log: &Log, cluster: u128) -> Result<(), StartError> {
    log.bootstrap().await.map_err(|why| StartError::Log(why.to_string()))?;
    let bits = config.cluster.partition_bits;
    let copies = config.cluster.copies.unwrap_or(0);
    let command = match config.founds_with_journal() {
        true if config.founds_with_history() => {
            Command::Journal(Box::new(JournalStep::CreateWithHistory { cluster, bits, copies }))
        }
        true => Command::Journal(Box::new(JournalStep::Create { cluster, bits, copies })),
        false => Command::CreateCluster { cluster, bits, copies },
    };
    committed(log.propose(command, PROPOSE_WITHIN).await)
}

fn request(config: &Config, local: &Local, cluster: Option<u128>, voter: u64) -> JoinRequest {
    JoinRequest {
        name: local.name.clone(),
        incarnation: local.incarnation,
        address: local.address.clone(),
        shards: config.shard_count(),
        // Weight and zone are filled in for each attempt to join.
        weight: 0,
        zone: String::new(),
        cluster,
        voter,
        knows: Version::NEWEST,
    }
}

fn committed(outcome: Outcome) -> Result<(), StartError> {
    match outcome {
        Outcome::Committed { .. } => Ok(()),
        Outcome::Refused { why, .. } => Err(StartError::Log(why.to_string())),
        Outcome::Unknown(why) => Err(StartError::Log(why)),
    }
}
