//! Asks the nodes what their folders have, and proposes what the controller decides, while this
//! node leads the log.

use super::{CHECK_EVERY, members_key, propose_restore, propose_return};
use crate::log::wait;
use crate::service::{Joined, Service};
use core::time::Duration;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;
use zepto_control::ControlLog;
use zepto_core::NodeId;
use zepto_core::controllers::files::{Folder, Offer, Saved};
use zepto_core::controllers::restore::{Inputs, PATIENCE, Return, next, next_before_returns};
use zepto_core::detect::Opinion;
use zepto_core::topology::snapshots::Snapshots as Known;
use zepto_core::topology::{Member, Placement};
use zepto_core::version::Version;
use zepto_protocol::message::{SnapshotAnswer, SnapshotRequest};

/// Time for a node to look into its folder.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// Time after the last change of members for a cluster to reach the version with returns. One that
/// does not has a node with an older program, or a dead one.
const UPGRADE_WITHIN: Duration = Duration::from_secs(3);

/// What the leader has seen.
struct Leader {
    /// See [`members_key`], and when it last changed.
    members: (u64, Instant),
    /// When the nodes were last asked, unless the members have changed since.
    asked: Option<Instant>,
}

/// Runs until the node ends.
pub(crate) async fn run(service: Arc<Service>) {
    let Some(joined) = service.joined.get() else { return };
    let state = joined.log.state();
    let mut leader = Leader { members: (0, Instant::now()), asked: None };
    loop {
        let index = state.index();
        if let Some(known) = state.snapshots()
            && joined.log.is_leader()
        {
            leader.step(&service, joined, &known).await;
        }
        wait::for_change(state, index, CHECK_EVERY).await;
    }
}

impl Leader {
    async fn step(&mut self, service: &Service, joined: &Joined, known: &Known) {
        let state = joined.log.state();
        let (version, view) = (state.version(), state.view());
        let (placement, snapshots) = (view.placement(), &joined.snapshots);
        if members_key(placement) != self.members.0 {
            *self = Self { members: (members_key(placement), Instant::now()), asked: None };
        }
        let unchanged_for = self.members.1.elapsed();
        let is_new = snapshots.is_new
            && snapshots.which == Return::Latest
            && known.restores.iter().next().is_none();
        let has_returns = version >= Version::RETURNS;
        let is_stale = self.asked.is_none_or(|asked| asked.elapsed() >= PATIENCE / 2);
        let is_due = match has_returns {
            true => {
                let may_resume = snapshots.may_return() && placement.offline().next().is_some();
                placement.returns.is_running()
                    || (is_new && self.asked.is_none())
                    || (may_resume && unchanged_for >= PATIENCE && is_stale)
            }
            false => {
                unchanged_for >= UPGRADE_WITHIN && is_stale && !known.restores.is_sending(placement)
            }
        };
        if !is_due {
            return;
        }
        self.asked = Some(Instant::now());
        let input = Inputs {
            placement,
            folders: &folders(service, joined, placement, has_returns).await,
            which: snapshots.which,
            is_new,
            is_patient: unchanged_for < PATIENCE,
            now_ms: service.env.wall_ms(),
        };
        let is_decided = match has_returns {
            true => match next(&input) {
                Some(step) => propose_return(joined, step).await,
                None => true,
            },
            false => match next_before_returns(&input, &known.restores) {
                Some(step) => propose_restore(joined, step).await,
                None => true,
            },
        };
        self.asked = self.asked.filter(|_| is_decided);
    }
}

/// What the members that answer have in their folders.
async fn folders(
    service: &Service,
    joined: &Joined,
    placement: &Placement,
    has_returns: bool,
) -> BTreeMap<NodeId, Folder> {
    let folder = async |member: &Member| {
        let ask = |request| service.ask_about_snapshot(joined, member, request, ANSWER_WITHIN);
        let answer = match ask(SnapshotRequest::Folder).await {
            Err(_) if !has_returns => ask(SnapshotRequest::Offers).await,
            answer => answer,
        };
        match answer {
            Ok(SnapshotAnswer::Folder(folder)) => Some((member.id, folder)),
            Ok(SnapshotAnswer::Offers(offers)) => Some((member.id, of_older_program(offers))),
            Ok(_) => None,
            Err(error) => {
                tracing::debug!(node = member.name, error, "a node did not tell what it has saved");
                None
            }
        }
    };
    // Partitions wait meanwhile, so a silent node is not worth the time limit.
    let opinions = joined.opinions.load_full();
    let is_silent = |member: &Member| {
        let seen = opinions.get(&member.id).filter(|seen| seen.incarnation == member.incarnation);
        seen.is_some_and(|seen| seen.opinion != Opinion::Alive)
    };
    let members =
        placement.members.iter().filter(|member| member.takes_part() && !is_silent(member));
    join_all(members.map(folder)).await.into_iter().flatten().collect()
}

fn of_older_program(offers: Vec<Offer>) -> Folder {
    let saved =
        |offer| Saved { offer, ticks: u64::MAX, is_scheduled: false, writer: None, absence: None };
    let saves = offers.iter().any(|offer| offer.stop.is_some());
    Folder { saves, saved: offers.into_iter().map(saved).collect(), ..Folder::default() }
}
