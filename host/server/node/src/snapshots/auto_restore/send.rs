//! Sends the parts that the log has given to this node, again and again until they have ended.

use super::attempt::{Attempt, Obstacle};
use super::{CHECK_EVERY, members_key, propose_step};
use crate::log::wait;
use crate::snapshots::Snapshots;
use core::time::Duration;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::time::Instant;
use zepto_cluster::recovery::restore::for_folder;
use zepto_cluster::topology::Placement;
use zepto_cluster::topology::auto_restores::{
    AutoRestoreStep, Outcome, Part, PartStage, shortened,
};
use zepto_control::ControlLog;
use zepto_core::backoff::Backoff;
use zepto_core::lock::Lock;

/// Pauses between attempts that found no room. Each reads the files from their beginning.
const MEMORY_PAUSES: Backoff =
    Backoff { first: Duration::from_secs(2), longest: Duration::from_secs(60) };
/// What the operator can do about full memory.
const MEMORY: &str = "memory: a node is full; start the nodes again with a higher --memory, or add \
                      a node; if `status` names a full disk, free space there";

/// Runs until the node stops.
pub(crate) async fn run(snapshots: Arc<Snapshots>) {
    let state = snapshots.log.state();
    // Attempts in a row that found no room, with the same members.
    let mut full = 0;
    let mut members = 0;
    while !snapshots.is_stopping.load(Ordering::Acquire) {
        let index = state.index();
        let view = state.view();
        let placement = view.placement();
        if core::mem::replace(&mut members, members_key(placement)) != members_key(placement) {
            full = 0;
        }
        let mut obstacles = Vec::new();
        let is_own = |part: &&Part| part.is_open() && part.source.node == snapshots.node;
        // Forget read errors of snapshots that have no part to send: only an attempt to send would
        // clear them.
        snapshots.notes.unreadable.locked().retain(|name, _| {
            placement
                .auto_restores
                .parts
                .iter()
                .filter(is_own)
                .any(|part| part.source.snapshot == *name)
        });
        for part in placement.auto_restores.parts.iter().filter(is_own) {
            obstacles.extend(send_part(&snapshots, part, view.index(), full > 0).await.err());
        }
        let pause = if obstacles.iter().any(|obstacle| matches!(obstacle, Obstacle::Memory)) {
            full += 1;
            MEMORY_PAUSES.pause(full - 1, snapshots.env.random())
        } else if obstacles.iter().any(|obstacle| waits_for(&snapshots, obstacle).is_some()) {
            full = 0;
            CHECK_EVERY
        } else {
            wait::for_change(state, index, CHECK_EVERY).await;
            continue;
        };
        // End the pause when members change: a new or restarted node may have room.
        let until = Instant::now() + pause;
        let is_same = |now: &Placement| {
            members_key(now) == members
                && now.auto_restores.is_running() == placement.auto_restores.is_running()
        };
        while Instant::now() < until && is_same(state.view().placement()) {
            wait::for_change(state, state.index(), CHECK_EVERY).await;
        }
    }
}

/// What an obstacle makes the automatic restore wait for.
fn waits_for(snapshots: &Snapshots, obstacle: &Obstacle) -> Option<String> {
    let node = &snapshots.name;
    match obstacle {
        Obstacle::Folder(why) => Some(for_folder(node, why)),
        Obstacle::Memory => Some(MEMORY.to_owned()),
        Obstacle::Cluster(why) => Some(format!("the cluster to take the ticks of {node} ({why})")),
        Obstacle::Failed(..) | Obstacle::Stopped => None,
    }
}

/// Sends a part as it was at an index of the log, and tells the log how it went. `was_full` says
/// that the last attempt found no room, and that this one is unlikely to find any.
async fn send_part(
    snapshots: &Snapshots,
    part: &Part,
    begun: u64,
    was_full: bool,
) -> Result<(), Obstacle> {
    let snapshot = part.source.snapshot.as_str();
    let partitions = &part.source.partitions;
    let attempt = Attempt { snapshots, snapshot, partitions };
    let report = |outcome| {
        propose_step(snapshots, AutoRestoreStep::Report { part: part.producer, begun, outcome })
    };
    let is_wanted = || {
        let view = snapshots.log.state().view();
        let now = view.placement().auto_restores.part(part.producer);
        now.is_some_and(|now| now.is_open() && now.source == part.source)
            && view.placement().keeps_sent(part, begun)
    };
    let mut told = part.stage.clone();
    let sent = async {
        let checked = attempt.check().await?;
        let is_news = !part.is_checked || (!was_full && told != PartStage::Open(String::new()));
        if !is_wanted() || (is_news && !report(Outcome::Checked).await) {
            return Err(Obstacle::Stopped);
        }
        if is_news {
            told = PartStage::Open(String::new());
        }
        let ticks = attempt.send(&checked, part.producer, is_wanted).await?;
        let feeds = checked.manifest.feeds;
        let numbers = checked.manifest.numbers;
        Ok(Outcome::Sent { ticks, feeds, numbers })
    };
    let (outcome, end) = match sent.await {
        Ok(sent) => (Some(sent), Ok(())),
        Err(Obstacle::Failed(partitions, why)) => (Some(Outcome::Failed(partitions, why)), Ok(())),
        Err(obstacle) => {
            let why = waits_for(snapshots, &obstacle).map(|why| shortened(&why));
            let news = why.filter(|why| told != PartStage::Open(why.clone()));
            (news.map(Outcome::Waits), Err(obstacle))
        }
    };
    if let Some(outcome) = outcome.filter(|_| is_wanted()) {
        report(outcome).await;
    }
    end
}
