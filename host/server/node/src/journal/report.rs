//! Tells the control log about the disk of this node, and the journal whether room is being made.

use super::NodeJournal;
use crate::context::Joined;
use crate::log::propose_note;
use std::sync::atomic::Ordering;
use zepto_client::admin::Problem;
use zepto_cluster::recovery::RecoveryStep;
use zepto_cluster::recovery::disks::{DiskReport, DiskState};
use zepto_cluster::space::{Patience, Situation};
use zepto_cluster::topology::Placement;
use zepto_control::{Command, ControlLog};
use zepto_core::NodeId;
use zepto_core::disk_use::DiskUse;
use zepto_core::time::Nanos;
use zepto_journal::Journal;

/// The bytes in the journal of a member.
pub(crate) fn disk_use(journal: &Journal, placement: &Placement, me: NodeId) -> DiskUse {
    journal.disk_use(|partition| placement.needs_bytes_of(me, partition))
}

/// Decides whether ticks wait if they find the disk full.
pub(super) fn expect_room(journal: &Journal, joined: &Joined, patience: &mut Patience, now: Nanos) {
    let state = joined.log.state();
    let view = state.view();
    let situation = Situation {
        placement: view.placement(),
        balancing: state.balancing(),
        me: joined.node,
        disk: disk_use(journal, view.placement(), joined.node),
        is_full: journal.space().is_full,
    };
    journal.expect_room(patience.step(now, &situation));
}

/// Proposes the state of this node's disk, if the control log does not have it yet.
pub(super) async fn update(own: &NodeJournal, joined: &Joined) {
    let log = &joined.log;
    let view = joined.log.state().view();
    let me = view.placement().member(joined.node).filter(|me| me.incarnation == own.incarnation);
    let Some(me) = me else { return };
    let journal = own.journal.get();
    let state = match journal.map(Journal::space) {
        _ if own.failure().is_some() => DiskState::Failed,
        Some(space) if space.is_full => DiskState::Full,
        _ => DiskState::Sound,
    };
    if let Some(journal) = journal
        && let disk = disk_use(journal, view.placement(), me.id)
        && let Some(command) = view.placement().report_space(me, disk)
    {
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
