//! Why a node is not alive, or not ready.

use super::Observer;
use super::status::store_counters;
use crate::context::Joined;
use core::time::Duration;
use zepto_cluster::balance::{self, Guide};
use zepto_cluster::topology::MemberState;
use zepto_control::ControlLog;

/// Longest time without a leader in which a node stays ready. An election takes less.
const LEADERLESS_MAX: Duration = Duration::from_secs(5);

impl Observer {
    /// Why the node is not alive; `None` if it is.
    pub(crate) fn not_alive(&self) -> Option<String> {
        let joined = self.joined()?;
        let mut rounds: Vec<u64> = joined.shards.iter().map(|port| port.rounds()).collect();
        rounds.push(self.heartbeats.rounds());
        let (agent, time) = self.condition.stuck(&rounds, self.local.env.now())?;
        let name = if agent < joined.shards.len() {
            format!("shard {agent}")
        } else {
            "the failure detector".to_owned()
        };
        Some(format!("{name} has made no progress for {} ms", time.as_millis()))
    }

    /// Why the node needs a restart; `None` also if a restart may lose ticks. A node whose ticks
    /// have other copies ends by itself.
    pub(crate) fn needs_restart(&self) -> Option<String> {
        let joined = self.joined()?;
        let is_safe = self.storage.journal.is_sound() || store_counters(&joined.shards).rows == 0;
        self.storage
            .journal
            .failure()
            .or_else(|| self.condition.log_failure.get().cloned())
            .filter(|_| is_safe)
    }

    /// Why the node is not ready; `None` if it is.
    pub(crate) fn not_ready(&self) -> Option<String> {
        if self.condition.is_draining() {
            return Some("this node is stopping".to_owned());
        }
        if let Some(why) = self.condition.log_failure.get() {
            return Some(why.clone());
        }
        if let Some(why) = self.storage.journal.failure() {
            return Some(why);
        }
        if let Some(why) = self.local.access.as_ref().and_then(|it| it.refused_by_peers()) {
            return Some(why);
        }
        if let Some(why) = self.not_alive() {
            return Some(format!("{why}; if this lasts, start the node again"));
        }
        match self.joined() {
            Some(joined) => self.not_serving(joined),
            None => Some(self.condition.not_joined()),
        }
    }

    fn not_serving(&self, joined: &Joined) -> Option<String> {
        let view = joined.log.state().view();
        let member = view.placement().member(joined.node);
        let Some(member) = member.filter(|member| member.incarnation == self.local.incarnation)
        else {
            return Some("this incarnation of the node is not a member of the cluster".to_owned());
        };
        if member.state != MemberState::Active {
            let state = format!("{:?}", member.state).to_uppercase();
            return Some(format!("this node is {state} in the cluster"));
        }
        if !joined.log.had_leader(LEADERLESS_MAX) {
            return Some("the control log has no leader, so nothing can be decided".to_owned());
        }
        // Later views come all the time; only the first with this node ACTIVE must be installed.
        let active_from = self.condition.active_from(view.index());
        let behind = |index: u64| index < active_from;
        let late = joined.shards.iter().position(|port| behind(port.view_index()));
        if let Some(shard) = late {
            return Some(format!("shard {shard} has not installed the view yet"));
        }
        let placement = view.placement();
        if placement.owned_by(joined.node).any(|partition| placement.is_repairing(partition)) {
            return Some("this node is mending damaged files from other copies".to_owned());
        }
        // An operator who restarts all nodes continues with the next one when this one is ready.
        match self.condition.awaited(|| self.awaited(joined)) {
            0 => None,
            left => Some(format!("this node still waits for {left} partitions")),
        }
    }

    /// How many partitions the node still has to receive.
    fn awaited(&self, joined: &Joined) -> usize {
        let (view, (balancing, jobs)) = joined.log.state().view_with_jobs();
        let published = joined.log.state().view();
        let guide = Guide { balancing, jobs: &jobs, now_ms: self.local.env.wall_ms() };
        let left = |placement| balance::awaited(placement, joined.node, &guide);
        // What has arrived counts only once the published view shows it, too.
        left(view.placement()).max(left(published.placement()))
    }
}
