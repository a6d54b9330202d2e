//! What a node writes when it is stopped as one of the last, so that its ticks return.
//!
//! There may be no majority left that could decide anything. So each node writes what it has, also
//! as a copy of others. When the nodes start again, each partition returns from where it has the
//! most ticks ([`zepto_core::controllers::restore`]).

use super::pace::Pace;
use super::part::{Work, WriteJob, blocking, hold, show};
use crate::membership::leave::Abandoned;
use crate::service::{Joined, Service};
use core::fmt;
use core::time::Duration;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::time::Instant;
use zepto_control::ControlLog;
use zepto_core::NodeId;
use zepto_core::controllers::part::PartStage;
use zepto_core::partitions::Partitions;
use zepto_core::topology::jobs::JobId;
use zepto_snapshot::SnapshotError;
use zepto_snapshot::directory;
use zepto_snapshot::manifest::{FORMAT, Manifest};

/// Time between two looks at the writer.
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// Time between two log lines about the progress.
const LOG_EVERY: Duration = Duration::from_secs(5);

/// Begins the label of such a snapshot. The id of the node follows.
const LABEL: &str = "stop";

/// Whether another node writes a snapshot with this name at its end.
pub(super) fn is_of_other_node(name: &str, me: NodeId) -> bool {
    let label = name.split_once('-').and_then(|(_, label)| label.strip_prefix(LABEL));
    label.is_some_and(|node| node.parse() != Ok(me.0) && node.parse::<u32>().is_ok())
}

/// The snapshot that a node has written at its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Saved {
    /// Its ticks.
    pub ticks: u64,
    /// Its directory.
    pub path: PathBuf,
}

impl fmt::Display for Saved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ticks are in {}", self.ticks, self.path.display())
    }
}

impl Service {
    /// Writes all ticks that this node has and no other node will keep. The shards must take no new
    /// ones. `interrupt` ends it.
    ///
    /// # Errors
    /// Why the ticks are not on disk.
    pub(crate) async fn save(
        &self,
        joined: &Joined,
        abandoned: &Abandoned,
        interrupt: impl Future<Output = ()>,
    ) -> Result<Saved, String> {
        let state = Arc::clone(joined.log.state());
        let view = state.view();
        let holds = |partition| {
            let assignment = view.placement().assignment(partition);
            assignment.is_some_and(|assignment| assignment.holds(joined.node))
        };
        let of = view.placement().assignments.len() as u32;
        // Other nodes that stop may be killed before they have written theirs.
        let wanted: Partitions = match abandoned.is_avoidable() {
            false => Partitions::all(of).iter().filter(|partition| holds(*partition)).collect(),
            true => abandoned.partitions.iter().copied().collect(),
        };
        let ends = show(&state, &joined.shards, &wanted, |_| None).await;
        let (holding, shards, shown) = (Arc::clone(&state), joined.shards.clone(), ends.clone());
        let held = tokio::task::spawn_blocking(move || {
            let (held, sources, ticks) = hold(&holding, &shards, &shown);
            let is_long = sources.iter().any(|source| source.held.ticks().has_long_numbers());
            (held, sources, ticks, is_long)
        });
        let (held, sources, ticks, is_long) = held.await.map_err(|error| error.to_string())?;
        let now_ms = self.env.wall_ms();
        let name = directory::name_of(now_ms, &format!("{LABEL}{}", joined.node.0));
        let base = joined.snapshots.base.clone();
        let path = base.join(&name);
        if sources.is_empty() {
            return Ok(Saved { ticks: 0, path });
        }
        let own = format!("{:016x}", self.env.random());
        let folder = {
            let (base, name) = (base.clone(), name.clone());
            blocking(move || directory::begin(&base, &name, &own)).await?
        };
        let work = Work::new(JobId(0), (base.clone(), name.clone(), folder.clone()), u64::MAX);
        work.begin(held, ticks, WriteJob::new(self, joined, sources, is_long, Pace::Full));
        let written = tokio::select! {
            written = follow(&work) => written,
            () = interrupt => Err("a second signal ended the wait".to_owned()),
        };
        work.stop().await;
        let ticks = work.report().ticks;
        let manifest = Manifest {
            format: FORMAT,
            name: name.clone(),
            cluster: format!("{:032x}", joined.cluster),
            scheduled: false,
            stop: Some(ends.into_iter().collect()),
            index: view.index(),
            cut_ms: now_ms,
            partitions: of,
            ticks,
            folder,
            parts: vec![work.part(&self.name)],
            feeds: state.with_topology(|topology| topology.feeds.iter().copied().collect()),
        };
        let node = self.name.clone();
        blocking(move || {
            if let Err(why) = written {
                directory::remove(&base, &name)?;
                return Err(SnapshotError::Stopped(why));
            }
            directory::seal(&base, &manifest)?;
            directory::publish(&base, &name)?;
            // What this node wrote at an earlier stop is outdated.
            let is_older = |other: &&Manifest| {
                other.stop.is_some() && other.name != name && other.parts[0].node == node
            };
            for older in directory::list(&base)?.iter().filter(is_older) {
                directory::remove(&base, &older.name)?;
            }
            Ok(())
        })
        .await?;
        Ok(Saved { ticks, path })
    }
}

/// Waits for the writer, and logs its progress.
async fn follow(work: &Work) -> Result<(), String> {
    let mut logged = Instant::now();
    loop {
        let report = work.report();
        match report.stage {
            PartStage::Written => return Ok(()),
            PartStage::Failed(why) => return Err(why),
            PartStage::Ready | PartStage::Writing | PartStage::Sealed(_) => {}
        }
        if logged.elapsed() >= LOG_EVERY {
            logged = Instant::now();
            tracing::info!("writing ticks: {} of {}", report.ticks, report.of);
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}
