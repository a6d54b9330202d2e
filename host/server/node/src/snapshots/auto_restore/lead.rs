//! Asks the nodes what their folders have, and proposes what the controller decides, while this
//! node leads the log.

use super::{CHECK_EVERY, members_key, propose_step};
use crate::log::wait;
use crate::snapshots::Snapshots;
use core::time::Duration;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;
use zepto_cluster::recovery::files::Folder;
use zepto_cluster::recovery::restore::{Inputs, PATIENCE, RestorePolicy, next};
use zepto_cluster::topology::snapshots::Snapshots as Known;
use zepto_cluster::topology::{Member, Placement};
use zepto_control::ControlLog;
use zepto_core::NodeId;
use zepto_protocol::message::{SnapshotAnswer, SnapshotRequest};

/// Time for a node to look into its folder.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// What the task remembers between steps, to decide when to ask the nodes again.
struct Lead {
    /// See [`members_key`].
    members_key: u64,
    members_changed: Instant,
    /// When the nodes were last asked, unless members have changed since.
    asked: Option<Instant>,
}

/// Runs until the node ends.
pub(crate) async fn run(snapshots: Arc<Snapshots>) {
    let state = snapshots.log.state();
    let mut lead = Lead { members_key: 0, members_changed: Instant::now(), asked: None };
    loop {
        let index = state.index();
        let view = state.view();
        let placement = view.placement();
        if members_key(placement) != lead.members_key {
            lead = Lead {
                members_key: members_key(placement),
                members_changed: Instant::now(),
                asked: None,
            };
        }
        if snapshots.log.is_leader() {
            lead.step(&snapshots, placement, &state.snapshots()).await;
        }
        wait::for_change(state, index, CHECK_EVERY).await;
    }
}

impl Lead {
    fn is_stale(&self, after: Duration) -> bool {
        self.asked.is_none_or(|asked| asked.elapsed() >= after)
    }

    fn input<'a>(
        &self,
        snapshots: &Snapshots,
        placement: &'a Placement,
        known: &Known,
        folders: &'a BTreeMap<NodeId, Folder>,
    ) -> Inputs<'a> {
        Inputs {
            placement,
            folders,
            which: snapshots.which,
            is_new: is_new(snapshots, known),
            is_patient: self.members_changed.elapsed() < PATIENCE,
            now_ms: snapshots.env.wall_ms(),
        }
    }

    async fn step(&mut self, snapshots: &Snapshots, placement: &Placement, known: &Known) {
        let may_resume = snapshots.may_auto_restore()
            && placement.offline().next().is_some()
            && self.members_changed.elapsed() >= PATIENCE;
        let is_due = placement.auto_restores.is_running()
            || (is_new(snapshots, known) && self.asked.is_none())
            || (may_resume && self.is_stale(PATIENCE / 2));
        if !is_due {
            return;
        }
        self.asked = Some(Instant::now());
        let folders = folders(snapshots, placement).await;
        if let Some(step) = next(&self.input(snapshots, placement, known, &folders))
            && !propose_step(snapshots, step).await
        {
            self.asked = None;
        }
    }
}

/// Whether the cluster may still begin with the ticks of another one.
fn is_new(snapshots: &Snapshots, known: &Known) -> bool {
    snapshots.is_new
        && snapshots.which == RestorePolicy::Latest
        && known.restores.iter().next().is_none()
}

/// What the members that answer have in their folders.
async fn folders(snapshots: &Snapshots, placement: &Placement) -> BTreeMap<NodeId, Folder> {
    let folder = async |member: &Member| match snapshots
        .ask(member, SnapshotRequest::Folder, ANSWER_WITHIN)
        .await
    {
        Ok(SnapshotAnswer::Folder(folder)) => Some((member.id, folder)),
        Ok(_) => None,
        Err(error) => {
            tracing::debug!(
                node = member.name,
                error = error.to_string(),
                "a node did not tell what it has saved"
            );
            None
        }
    };
    // Skip suspects: partitions would have to wait until the request times out.
    let is_heard = |member: &&Member| member.takes_part() && !snapshots.opinions.suspects(member);
    let members = placement.members.iter().filter(is_heard);
    join_all(members.map(folder)).await.into_iter().flatten().collect()
}
