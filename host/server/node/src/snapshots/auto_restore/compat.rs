//! Automatic restore in a cluster whose version is below `Version::RETURNS`.

use super::CHECK_EVERY;
use super::attempt::{Attempt, Obstacle};
use super::lead::{Lead, folders};
use super::send::waits_for;
use crate::snapshots::Snapshots;
use crate::snapshots::leader::propose;
use core::time::Duration;
use tokio::time::Instant;
use zepto_cluster::compat::{expected_before_returns, next_before_returns};
use zepto_cluster::recovery::files::{Folder, Offer, Saved};
use zepto_cluster::recovery::restore::PATIENCE;
use zepto_cluster::topology::restores::{INTERRUPTED, Restore, RestoreEnd, RestoreStep};
use zepto_cluster::topology::snapshots::{SnapshotStep, Snapshots as Known};
use zepto_cluster::topology::{Member, Placement};
use zepto_control::{Command, ControlLog};
use zepto_core::lock::Lock;
use zepto_core::partitions::Partitions;

/// Time after the last change of members for a cluster to reach `Version::RETURNS`. A cluster that
/// does not has a node with an older program, or a dead one.
const UPGRADE_WITHIN: Duration = Duration::from_secs(3);
/// Time after the last change of members in which an older program that leads begins a restore.
const OLDER_BEGINS_WITHIN: Duration = Duration::from_secs(60);

impl Lead {
    /// Every node finds out what will be restored, so that its reports are true before the log has
    /// the restore.
    pub async fn step_before_returns(
        &mut self,
        snapshots: &Snapshots,
        placement: &Placement,
        known: &Known,
    ) {
        let unchanged_for = self.members_changed.elapsed();
        let leads = snapshots.log.is_leader();
        let is_due = if snapshots.expected.locked().is_empty() {
            self.asked.is_none() || (leads && self.is_stale(PATIENCE / 2))
        } else {
            self.is_stale(if leads { CHECK_EVERY } else { PATIENCE / 2 })
        };
        if !is_due || !placement.member(snapshots.node).is_some_and(Member::takes_part) {
            return;
        }
        self.asked = Some(Instant::now());
        let (folders, has_older) = folders(snapshots, placement, false).await;
        let input = self.input(snapshots, placement, known, &folders);
        let is_given_up = has_older && !leads && unchanged_for > OLDER_BEGINS_WITHIN;
        *snapshots.expected.locked() = if snapshots.may_auto_restore() && !is_given_up {
            expected_before_returns(&input, &known.restores)
        } else {
            Partitions::default()
        };
        if leads
            && unchanged_for >= UPGRADE_WITHIN
            && !known.restores.is_sending(placement)
            && let Some(step) = next_before_returns(&input, &known.restores)
        {
            propose_restore(snapshots, step).await;
        }
    }
}

pub(super) fn of_older_program(offers: Vec<Offer>) -> Folder {
    let saved =
        |offer| Saved { offer, ticks: u64::MAX, is_scheduled: false, writer: None, absence: None };
    let saves = offers.iter().any(|offer| offer.stop.is_some());
    Folder { saves, saved: offers.into_iter().map(saved).collect(), ..Folder::default() }
}

/// Sends the part that this node has in a restore, if any.
pub(super) async fn send_before_returns(
    snapshots: &Snapshots,
    restore: &Restore,
) -> Result<(), Obstacle> {
    let Some(part) = restore.open_part(snapshots.node) else { return Ok(()) };
    let state = snapshots.log.state();
    // An owner that is not heard may have restarted, and its partitions are about to be emptied.
    // Ticks that wait for it would arrive after that, and the next restore would bring them again.
    let view = state.view();
    let now = snapshots.env.now();
    let is_heard = |&Member { id, incarnation, .. }: &Member| {
        (id, incarnation) == (snapshots.node, snapshots.incarnation)
            || snapshots.opinions.silence(id, incarnation, now).is_some()
    };
    let is_served = |one| view.owner(one).is_some_and(|it| it.takes_part() && is_heard(it));
    let may_send = restore.is_foreign || part.partitions.iter().all(is_served);
    if !may_send && part.is_kept(restore, view.placement()) {
        return Ok(());
    }
    let attempt = Attempt { snapshots, snapshot: &part.snapshot, partitions: &part.partitions };
    let is_open = || {
        let known = state.snapshots().unwrap_or_default();
        let mut now = known.restores.iter().filter(|now| now.id == restore.id);
        now.any(|now| now.open_part(snapshots.node) == Some(part))
    };
    let is_kept = || part.is_kept(restore, state.view().placement());
    let sent = async {
        // Partitions that were emptied again get another restore.
        if !is_kept() {
            return Err(Obstacle::Failed(part.partitions.clone(), INTERRUPTED.into()));
        }
        attempt.send(&attempt.check().await?, None, || is_open() && is_kept()).await
    };
    let end = match sent.await {
        _ if !is_open() => return Ok(()),
        Ok(ticks) => RestoreEnd::Complete(ticks),
        Err(Obstacle::Failed(_, why)) => RestoreEnd::Failed(why),
        Err(obstacle) => {
            if let Some(why) = waits_for(snapshots, &obstacle) {
                tracing::warn!("the return of ticks waits for {why}");
            }
            return Err(obstacle);
        }
    };
    propose_restore(snapshots, RestoreStep::End { id: restore.id, node: snapshots.node, end })
        .await;
    Ok(())
}

/// Returns whether the step took effect.
pub(super) async fn propose_restore(snapshots: &Snapshots, step: RestoreStep) -> bool {
    propose(snapshots, Command::Snapshot(Box::new(SnapshotStep::Restore(step)))).await
}
