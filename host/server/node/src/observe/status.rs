//! The status of a node, with its opinions of the other members.

use super::Observer;
use crate::context::Joined;
use crate::shards::ShardPort;
use crate::snapshots::Backlog;
use crate::transport;
use std::collections::BTreeMap;
use zepto_cluster::balance;
use zepto_cluster::topology::{Assignment, Member, MemberState, Placement};
use zepto_control::ControlLog;
use zepto_control::raft::PeerRole;
use zepto_core::NodeId;
use zepto_core::PartitionId;
use zepto_plugin::manager::Report;
use zepto_protocol::message::{LogCounters, MemberStatus, PluginStatus, Status};
use zepto_store::StoreCounters;

impl Observer {
    /// The status as of now.
    pub(crate) fn status(&self, joined: &Joined) -> Status {
        let state = joined.log.state();
        // Read the position first, so that everything else is at least as new.
        let position = state.position();
        let view = state.view();
        let placement = view.placement();
        let shares = shares(placement);
        let consensus = joined.log.status();
        let members = placement.members.iter();
        let voters: Vec<String> = joined
            .log
            .peers()
            .into_iter()
            .filter(|(_, role)| *role == PeerRole::Voter)
            .map(|(peer, _)| peer.name)
            .collect();
        let members = members.map(|member| {
            let share = shares.get(&member.id).copied().unwrap_or_default();
            self.member_status(joined, member, share, voters.contains(&member.name))
        });
        let partitions = &placement.assignments;
        let short = |id: &u32| placement.is_short_of_copies(PartitionId(*id));
        let moving = |a: &&Assignment| balance::is_moving(placement, a);
        Status {
            name: self.local.name.clone(),
            node: joined.node,
            incarnation: self.local.incarnation,
            cluster: format!("{:032x}", joined.cluster),
            version: env!("CARGO_PKG_VERSION").into(),
            leader: joined.log.is_leader(),
            topology_index: position.index,
            topology_hash: position.hash,
            copies: placement.copies,
            partitions: placement.assignments.len() as u32,
            offline: placement.offline().count() as u32,
            short_of_copies: (0..partitions.len() as u32).filter(short).count() as u32,
            moving: partitions.iter().filter(moving).count() as u32,
            symbols: state.with_topology(|topology| topology.symbols.count()),
            transport: transport::name(&self.local.transports).into(),
            transport_notes: [
                transport::report(&self.local.transports),
                transport::report_lanes(&self.local.lanes),
            ]
            .concat(),
            members: members.collect(),
            store: store_counters(&joined.shards),
            shards: joined.shards.iter().map(|port| port.counters()).collect(),
            store_limit_bytes: joined.store_limit_bytes,
            heartbeats: self.heartbeats.counters(),
            log: LogCounters {
                applied_index: position.index,
                transactions: consensus.transactions,
                term: consensus.term,
                voters: consensus.voters.len() as u32,
                has_leader: consensus.leader.is_some(),
                calls_failed: consensus.calls_failed,
            },
            peers: self.local.peers.counters(),
            server: self.server.counters(),
            not_ready: self.not_ready(),
            uptime_ms: self.local.env.now().0 / 1_000_000,
            plugins: self.plugin_status(),
        }
    }

    /// The plugins as of now.
    pub(crate) fn plugin_status(&self) -> Vec<PluginStatus> {
        let reports = self.local.plugins.get().map(|all| all.reports()).unwrap_or_default();
        let now = self.local.env.now();
        let status = |report: Report| {
            let discovery = report.discovery.as_ref();
            let answered = discovery.and_then(|discovery| discovery.answered);
            let (state, last_error) = self.plugin_state(&report);
            PluginStatus {
                state,
                kinds: report.kinds.iter().map(|kind| (*kind).to_owned()).collect(),
                target: report.target.to_owned(),
                events: report.events,
                faults: report.faults.values().sum(),
                refused: report.refusals().values().sum(),
                restarts: report.restarts,
                rollbacks: report.rollbacks,
                nodes: discovery.map(|discovery| discovery.nodes as u32),
                answer_age_ms: answered.map(|at| now.since(at).as_millis() as u64),
                held: discovery.and_then(|d| d.held).map(|held| held.removes as u32),
                last_error,
                name: report.name,
                version: report.version,
                file: report.file,
                sha256: report.sha256,
            }
        };
        reports.into_iter().map(status).collect()
    }

    /// The state of a plugin, and what there is to say about it. The plugin's manager does not know
    /// whether a strategy is called, or whether a hook gets its work done.
    fn plugin_state(&self, report: &Report) -> (String, String) {
        if let Some(why) = self.balancer.get().and_then(|own| own.suspension(&report.name)) {
            return ("suspended".into(), why);
        }
        let Backlog { waiting, why, has_recovered, .. } = self.backlog(&report.name);
        let backlog = PluginStatus::backlog_text(waiting, why.as_deref());
        let text = match why {
            Some(_) => return (PluginStatus::FAILING.into(), backlog),
            None if waiting > 0 => backlog,
            None if has_recovered => String::new(),
            None => report.dated_error(),
        };
        (report.state.to_string(), text)
    }

    fn member_status(
        &self,
        joined: &Joined,
        member: &Member,
        share: Share,
        votes: bool,
    ) -> MemberStatus {
        let silent = joined.opinions.silence(member.id, member.incarnation, self.local.env.now());
        MemberStatus {
            name: member.name.clone(),
            node: member.id,
            incarnation: member.incarnation,
            state: member.state,
            suspect: joined.opinions.suspects(member) && member.state != MemberState::Dead,
            silent_ms: silent.map(|silent| silent.as_millis() as u64),
            address: member.address.clone(),
            partitions: share.owned,
            copies: share.in_sync,
            filling: share.filling,
            weight: member.weight,
            zone: member.zone.clone(),
            votes,
        }
    }
}

/// Numbers of partitions that a member has.
#[derive(Clone, Copy, Default)]
struct Share {
    owned: u32,
    in_sync: u32,
    filling: u32,
}

/// The shares of all members, from one pass over the partitions.
fn shares(placement: &Placement) -> BTreeMap<NodeId, Share> {
    let mut shares: BTreeMap<NodeId, Share> = BTreeMap::new();
    for assignment in &placement.assignments {
        if let Some(owner) = assignment.owner() {
            shares.entry(owner).or_default().owned += 1;
        }
        for node in assignment.in_sync() {
            shares.entry(node).or_default().in_sync += 1;
        }
        for node in assignment.filling() {
            shares.entry(node).or_default().filling += 1;
        }
    }
    shares
}

/// The sum of the counters of all shards' stores.
pub(super) fn store_counters(shards: &[ShardPort]) -> StoreCounters {
    shards.iter().fold(StoreCounters::default(), |sum, port| {
        let more = port.reader().counters();
        StoreCounters {
            rows: sum.rows + more.rows,
            bytes: sum.bytes + more.bytes,
            series: sum.series + more.series,
            partitions: sum.partitions + more.partitions,
            appended: sum.appended + more.appended,
            expired_by_count: sum.expired_by_count + more.expired_by_count,
            expired_by_bytes: sum.expired_by_bytes + more.expired_by_bytes,
            expired_by_age: sum.expired_by_age + more.expired_by_age,
            refused_full: sum.refused_full + more.refused_full,
        }
    })
}
