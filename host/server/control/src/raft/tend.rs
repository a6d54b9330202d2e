//! The leader checks after each change whether the right peers vote.

use super::choose::{Candidate, choose_voters};
use super::members::half_installed;
use super::{Demoted, PeerRole, Raft};
use crate::{ControlLog, Outcome};
use core::time::Duration;
use openraft::async_runtime::WatchReceiver;
use std::collections::BTreeSet;
use tokio::time::sleep;
use zepto_cluster::topology::MemberState;

/// Shortest time between two checks.
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// Deadline for a change of the voters: new voters have to catch up first.
const CHANGE_WITHIN: Duration = Duration::from_secs(10);

impl Raft {
    /// Replaces voters whose members are dead, adds voters if there are too few, and completes a
    /// change that was interrupted. Never returns. Does nothing while another node leads.
    pub async fn tend_voters(&self) {
        let mut roles = self.core.server_metrics();
        loop {
            let index = self.state().index();
            if !self.is_leader() || self.check_voters().await {
                // If the log has ended, the pause below keeps this loop from spinning.
                tokio::select! {
                    biased;
                    _changed = roles.changed() => {}
                    _applied = self.state().wait_for(index + 1, Duration::MAX) => {}
                }
            }
            sleep(CHECK_EVERY).await;
        }
    }

    /// Returns whether the right peers voted already.
    async fn check_voters(&self) -> bool {
        let view = self.state().view();
        let peers = self.peers();
        let candidate = |(peer, _): &(super::Peer, PeerRole)| {
            let member = view.placement().member_named(&peer.name);
            Candidate {
                id: peer.id,
                alive: member.is_some_and(|member| member.state == MemberState::Active),
                witness: member.is_some_and(|member| member.weight == 0),
            }
        };
        let candidates: Vec<Candidate> = peers.iter().map(candidate).collect();
        let voters = peers.iter().filter(|(_, role)| *role == PeerRole::Voter);
        let voters: BTreeSet<u64> = voters.map(|(peer, _)| peer.id).collect();
        let wanted = choose_voters(&candidates, &voters);
        if wanted == voters && half_installed(&self.metrics()).is_none() {
            return true;
        }
        tracing::info!(from = ?voters, to = ?wanted, "changing the voters");
        match self.set_voters(wanted, Demoted::Learner, CHANGE_WITHIN).await {
            Outcome::Committed { .. } => {}
            Outcome::Refused { why, .. } => tracing::info!(%why, "the voters were not changed"),
            Outcome::Unknown(why) => tracing::info!(why, "no answer to a change of the voters"),
        }
        false
    }
}
