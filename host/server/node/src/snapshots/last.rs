//! What a node writes when it is stopped as one of the last, so that its ticks can be restored.
//!
//! [`zepto_cluster::controllers::stop`] decides what. When the nodes start again, each partition is
//! restored from the snapshot with most of its ticks ([`zepto_cluster::recovery::restore`]).

use super::Snapshots;
use super::error::{Stop, WorkError};
use super::folder::{Kept, name_for, saved};
use super::pace::Pace;
use super::part::{SHARD_WITHIN, Work, WriteJob, blocking, hold, raise_watermarks};
use crate::shards::{ShardPort, by_shard};
use core::fmt;
use core::time::Duration;
use std::path::{Path, PathBuf};
use std::sync::mpsc::sync_channel;
use tokio::time::Instant;
use zepto_cluster::controllers::part::PartStage;
use zepto_cluster::controllers::stop::{self, Last, Plan};
use zepto_cluster::topology::jobs::JobId;
use zepto_cluster::view::View;
use zepto_control::ControlLog;
use zepto_core::partitions::Partitions;
use zepto_core::{NodeId, PartitionId, ProducerId};
use zepto_shard::{Save, ShardCommand};
use zepto_snapshot::SnapshotError;
use zepto_snapshot::directory;
use zepto_snapshot::manifest::{FORMAT, Manifest};
use zepto_store::HeldPartition;

/// Time between two checks of the writer.
const POLL_EVERY: Duration = Duration::from_millis(20);
/// Time between two log lines about the progress.
const LOG_EVERY: Duration = Duration::from_secs(5);

/// The snapshot that a node has written at its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Saved {
    /// The number of ticks in the snapshot.
    pub ticks: u64,
    /// The directory of the snapshot.
    pub path: PathBuf,
    /// Partitions left out, because they were still being restored from other files.
    pub returning: usize,
}

impl fmt::Display for Saved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path.display();
        match (self.ticks, self.returning) {
            (0, 1..) => write!(f, "the ticks that were returning are still in their snapshots"),
            (ticks, 0) => write!(f, "{ticks} ticks are in {path}"),
            (ticks, _) => {
                write!(f, "{ticks} ticks are in {path}, the others in earlier snapshots,")
            }
        }
    }
}

impl Snapshots {
    /// Writes the ticks of the partitions that no other node has taken over; if no other node stays
    /// (`is_last`), or the stop is unannounced, all that this node has.
    /// The shards must take no new ones. `interrupt` ends it.
    ///
    /// # Errors
    /// Why the ticks are not on disk.
    pub(crate) async fn save(
        &self,
        abandoned: &[PartitionId],
        is_last: bool,
        interrupt: impl Future<Output = ()>,
    ) -> Result<Saved, WorkError> {
        let state = self.log.state();
        let notes = &self.notes;
        let is_unannounced = stop::is_unannounced(state.view().placement(), self.node);
        let wanted: Partitions = if is_last || is_unannounced {
            stop::held(state.view().placement(), self.node)
        } else {
            abandoned.iter().copied().collect()
        };
        // Waits for copies that are being repaired.
        raise_watermarks(state, &self.shards, &wanted, |_| None).await;
        let feeds = state.with_topology(|topology| topology.feeds.clone());
        let view = state.view();
        let last = ask_shards(&self.shards, &view, &wanted, stop::counted(&feeds), is_last).await;
        let plan = stop::plan(view.placement(), &feeds, self.node, self.incarnation, last);
        let returning = plan.unsaved.as_ref().map_or(0, |unsaved| unsaved.partitions.len());
        if let Some(unsaved) = plan.unsaved.clone() {
            notes.change(|kept| kept.receipts.add_unsaved(unsaved)).await;
        }
        let base = self.base.clone();
        if plan.ends.is_empty() {
            let saved = Saved { ticks: 0, path: base, returning };
            return if returning > 0 { Ok(saved) } else { Err(WorkError::SilentShards) };
        }
        let manifest = self.write_last(&view, plan, interrupt).await?;
        let note = |kept: &mut Kept| {
            kept.rotating_since.get_or_insert(manifest.index);
            kept.receipts.add(saved(self.node, &manifest));
        };
        notes.change(note).await;
        let ticks = manifest.ticks;
        let path = base.join(&manifest.name);
        self.hooks.tell_stop(&manifest, &self.base, false).await;
        let name = manifest.name.clone();
        // The snapshot is complete. If it stays hidden, the next start makes it visible.
        match blocking(move || directory::publish(&base, &name)).await {
            Ok(true) => {
                self.hooks.tell_stop(&manifest, &self.base, true).await;
                self.hooks.look_again();
            }
            Ok(false) => return Err(WorkError::Vanished(path)),
            Err(error) => tracing::warn!(
                error = error.to_string(),
                "the snapshot stays hidden until the next start"
            ),
        }
        Ok(Saved { ticks, path, returning })
    }

    /// Writes a snapshot that is still hidden. After an error, nothing of it is left.
    async fn write_last(
        &self,
        view: &View,
        Plan { writer, mut ends, feeds, numbers, .. }: Plan,
        interrupt: impl Future<Output = ()>,
    ) -> Result<Manifest, WorkError> {
        let shards = self.shards.clone();
        let raised = ends.iter().copied().collect();
        let held = tokio::task::spawn_blocking(move || {
            let (held, sources, ticks) = hold(&shards, &raised);
            let is_long = sources.values().any(HeldPartition::may_have_long_numbers);
            (held, sources, ticks, is_long)
        });
        let (held, sources, ticks, is_long) = held.await?;
        ends.retain(|(partition, _)| held.contains(*partition));
        let now_ms = self.env.wall_ms();
        let base = self.base.clone();
        let (name, folder) = {
            let base = base.clone();
            let node = self.node;
            let own = name_for(self.cluster, self.env.random());
            blocking(move || {
                let name = free_name(&base, now_ms, node)?;
                Ok((name.clone(), directory::begin(&base, &name, &own)?))
            })
            .await?
        };
        let work = Work::new(JobId(0), base.clone(), name.clone(), folder.clone(), u64::MAX);
        work.begin(held, ticks, WriteJob::new(self, sources, is_long, Pace::Full)).await;
        let written = tokio::select! {
            written = follow(&work) => written,
            () = interrupt => Err(Stop::Interrupted),
        };
        work.stop().await;
        let parts = vec![work.part(&self.name)];
        let losses = self.carried_losses();
        let manifest = Manifest {
            format: FORMAT,
            name,
            cluster: format!("{:032x}", self.cluster),
            scheduled: false,
            stop: Some(ends),
            index: view.index(),
            cut_ms: now_ms,
            partitions: view.placement().assignments.len() as u32,
            ticks: work.report().ticks,
            folder,
            parts,
            feeds,
            writer: Some(writer),
            numbers,
            follows_loss: !losses.is_empty(),
            losses,
            tables: self.tables(),
        };
        blocking(move || {
            let written = written.map_err(|stop| SnapshotError::Stopped(stop.into()));
            match written.and_then(|()| directory::seal(&base, &manifest)) {
                Ok(()) => Ok(manifest),
                Err(error) => directory::discard(&base, &manifest.name).and(Err(error)),
            }
        })
        .await
    }
}

/// A name for the snapshot of a stop. Names have whole seconds, and a node may stop twice in one.
fn free_name(base: &Path, mut time_ms: u64, node: NodeId) -> Result<String, SnapshotError> {
    loop {
        let name = directory::name_of_stop(time_ms, node);
        if !directory::is_taken(base, &name)? {
            return Ok(name);
        }
        time_ms += 1000;
    }
}

/// Asks the shards where their copies of the `wanted` partitions end.
async fn ask_shards(
    shards: &[ShardPort],
    view: &View,
    wanted: &Partitions,
    feeds: Vec<ProducerId>,
    is_last: bool,
) -> Vec<Last> {
    let mut answers = Vec::new();
    for (port, own) in shards.iter().zip(by_shard(wanted.iter(), shards.len())) {
        let base_epoch =
            |partition| Some((partition, view.placement().assignment(partition)?.base_epoch));
        let partitions = own.into_iter().filter_map(base_epoch).collect();
        let (sender, answer) = sync_channel(1);
        if port.send(ShardCommand::Save(Save { partitions, feeds: feeds.clone(), is_last }, sender))
        {
            answers.push(tokio::task::spawn_blocking(move || answer.recv_timeout(SHARD_WITHIN)));
        }
    }
    let mut all = Vec::new();
    for answer in answers {
        all.extend(answer.await.ok().and_then(Result::ok).unwrap_or_default());
    }
    all
}

/// Waits for the writer, and logs its progress.
async fn follow(work: &Work) -> Result<(), Stop> {
    let mut logged = Instant::now();
    loop {
        let report = work.report();
        match report.stage {
            PartStage::Written => return Ok(()),
            PartStage::Failed(why) => return Err(Stop::WriterFailed(why)),
            PartStage::Ready | PartStage::Writing | PartStage::Sealed(_) => {}
        }
        if logged.elapsed() >= LOG_EVERY {
            logged = Instant::now();
            tracing::info!("writing ticks: {} of {}", report.ticks, report.of);
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}
