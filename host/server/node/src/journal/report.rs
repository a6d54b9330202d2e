//! Tells the control log about the disk of this node, and lets the other nodes take over while it
//! is full.

use super::NodeJournal;
use crate::context::Joined;
use crate::log::propose_note;
use std::sync::atomic::Ordering;
use zepto_client::admin::Problem;
use zepto_cluster::controllers::full_disk::FullDisk;
use zepto_cluster::recovery::RecoveryStep;
use zepto_cluster::recovery::disks::{DiskReport, DiskState};
use zepto_control::{Command, ControlLog};
use zepto_journal::Journal;

/// Proposes the state of this node's disk, if the control log does not have it yet.
pub(super) async fn update(own: &NodeJournal, joined: &Joined, full: &mut FullDisk) {
    let log = &joined.log;
    let view = joined.log.state().view();
    let me = view.placement().member(joined.node).filter(|me| me.incarnation == own.incarnation);
    let Some(me) = me.filter(|_| log.state().version().weighs_disks()) else { return };
    let space = own.journal.get().map(Journal::space);
    let command = space.and_then(|space| full.step(view.placement(), me, space));
    let state = match space {
        _ if own.failure().is_some() => DiskState::Failed,
        Some(space) if space.is_full || full.has_left() => DiskState::Full,
        _ => DiskState::Sound,
    };
    if let Some(command) = command {
        propose_note(log, command).await;
    }
    let dir = std::path::absolute(&own.location.dir).unwrap_or_else(|_| own.location.dir.clone());
    let aside_ticks = own.aside_ticks.load(Ordering::Relaxed);
    let report = DiskReport::of(dir.display().to_string(), state, aside_ticks);
    let known = view.placement().recovery.disks.get(&me.id);
    if report.as_ref() != known {
        let has_more = aside_ticks > known.map_or(0, |known| known.aside_ticks);
        let more = report.clone().filter(|_| has_more);
        if let Some(problem) = more.and_then(|more| Problem::of_aside(&(me.name.clone(), more))) {
            tracing::warn!("{problem}");
        }
        let step = RecoveryStep::Disk(me.id, me.incarnation, report);
        propose_note(log, Command::Recovery(Box::new(step))).await;
    }
}
