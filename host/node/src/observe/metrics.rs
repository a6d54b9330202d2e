//! The metrics page, in a text format that Prometheus reads.
//!
//! Each request makes a new page from the same numbers as the status. Every family is there from
//! the start, also without samples. Structs of counters describe their own numbers; this file adds
//! the numbers that have labels or are computed. `docs/metrics.md` lists all of them, and a test
//! compares both.

pub(crate) mod format;
mod jobs;
mod plugins;
mod snapshots;

use super::Observer;
use crate::transport;
use core::fmt;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::EncodeMetric as _;
use prometheus_client::encoding::{DescriptorEncoder, EncodeCounterValue, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use std::sync::Arc;
use zepto_control::ControlLog;
use zepto_core::PartitionId;
use zepto_core::counters::{Metric, MetricKind};
use zepto_core::time::Nanos;
use zepto_core::topology::jobs::Jobs;
use zepto_core::topology::snapshots::Snapshots;
use zepto_core::topology::{Balancing, MemberState};
use zepto_core::view::OFFLINE;
use zepto_plugin::manager::Report;
use zepto_protocol::message::{
    HeartbeatCounters, LogCounters, MemberStatus, ShardCounters, Status,
};
use zepto_rpc::{BudgetCounters, ClusterSecret, KeyId, PeerCounters, ServerCounters};

/// Upper bounds for the times in which a partition takes no ticks while its owner changes.
const SWITCH_SECONDS: [f64; 10] = [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.5, 1.0, 5.0];

/// An empty histogram of the times in which partitions take no ticks while their owners change.
pub(super) fn switch_times() -> Histogram {
    Histogram::new(SWITCH_SECONDS)
}

/// The numbers of one page.
#[derive(Debug)]
struct Numbers {
    transport: &'static str,
    started_s: f64,
    ready: bool,
    alive: bool,
    server: ServerCounters,
    peers: Vec<PeerCounters>,
    heartbeats: HeartbeatCounters,
    /// Present once the node is a member.
    joined: Option<(Box<Status>, Placed)>,
    switches: Histogram,
    plugins: Vec<Report>,
    /// The ids of the keys in force.
    keys: Vec<KeyId>,
    /// Partitions, and their ticks.
    emptied: (u64, u64),
    now: Nanos,
    wall_s: f64,
}

/// What the view says about this node.
#[derive(Debug)]
struct Placed {
    view_index: u64,
    owned: u64,
    offline: u64,
    epoch_max: u64,
    /// The jobs, and whether an operator has paused the balancing.
    jobs: (Arc<Jobs>, Balancing),
    /// `None` if the cluster has a version without them.
    snapshots: Option<Arc<Snapshots>>,
    /// See [`crate::snapshots::Snapshots::lost_ms`].
    lost_ms: u64,
    /// Whether ticks are returning from snapshots.
    is_returning: bool,
}

impl Observer {
    /// The page as of now, as OpenMetrics.
    ///
    /// # Errors
    /// None are known: a string accepts everything.
    pub(crate) fn metrics(&self) -> Result<String, fmt::Error> {
        let joined = self.member.get().map(|(joined, snapshots)| {
            let view = joined.log.state().view();
            let owned = || view.placement().owned_by(joined.node);
            let all = (0..view.partitions() as u32).map(PartitionId);
            let placed = Placed {
                view_index: view.index(),
                owned: owned().count() as u64,
                offline: all.filter(|p| view.destination(*p) == OFFLINE).count() as u64,
                epoch_max: owned().map(|p| view.epoch(p).0).max().unwrap_or_default(),
                jobs: joined
                    .log
                    .state()
                    .with_topology(|topology| (Arc::clone(&topology.jobs), topology.balancing)),
                snapshots: joined.log.state().snapshots(),
                lost_ms: snapshots.lost_ms(),
                is_returning: snapshots.gaps(None).returning > 0,
            };
            (Box::new(self.status(joined)), placed)
        });
        let numbers = Numbers {
            transport: transport::name(&self.local.transports),
            started_s: self.local.started_wall_ns as f64 / 1e9,
            ready: self.not_ready().is_none(),
            alive: self.not_alive().is_none(),
            server: self.server.counters(),
            peers: self.local.peers.counters(),
            heartbeats: self.heartbeats.counters(),
            switches: self.switches.clone(),
            joined,
            plugins: self.local.plugins.get().map(|all| all.reports()).unwrap_or_default(),
            keys: self.local.secret.as_ref().map(ClusterSecret::key_ids).unwrap_or_default(),
            emptied: self.emptied.totals(),
            now: self.local.env.now(),
            wall_s: self.local.env.wall_ns() as f64 / 1e9,
        };
        let mut registry = Registry::default();
        registry.register_collector(Box::new(numbers));
        let mut page = String::new();
        prometheus_client::encoding::text::encode(&mut page, &registry)?;
        Ok(page)
    }
}

impl Collector for Numbers {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut page = Page(encoder);
        self.process(&mut page)?;
        self.topology(&mut page)?;
        let jobs = self.joined.as_ref().map(|(_, placed)| (&*placed.jobs.0, placed.jobs.1));
        jobs::write(&mut page, jobs, &self.switches)?;
        let known = self.joined.as_ref().and_then(|(_, placed)| placed.snapshots.as_deref());
        let is_returning = self.joined.as_ref().is_some_and(|(_, placed)| placed.is_returning);
        snapshots::write(&mut page, known, is_returning)?;
        self.heartbeats(&mut page)?;
        self.shards(&mut page)?;
        self.store(&mut page)?;
        self.budgets(&mut page)?;
        self.server(&mut page)?;
        self.peers(&mut page)?;
        self.keys(&mut page)?;
        plugins::write(&mut page, &self.plugins, (self.now, self.wall_s))
    }
}

/// The labels of a sample.
type Labels = Vec<(&'static str, String)>;

/// Writes families of samples.
struct Page<'a>(DescriptorEncoder<'a>);

impl Page<'_> {
    fn counter<N: EncodeCounterValue>(
        &mut self,
        name: &str,
        help: &str,
        samples: impl IntoIterator<Item = (Labels, N)>,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, MetricType::Counter)?;
        for (labels, value) in samples {
            if labels.is_empty() {
                family.encode_counter::<NoLabelSet, N, u64>(&value, None)?;
            } else {
                let mut sample = family.encode_family(&labels)?;
                sample.encode_counter::<NoLabelSet, N, u64>(&value, None)?;
            }
        }
        Ok(())
    }

    fn gauge(
        &mut self,
        name: &str,
        help: &str,
        samples: impl IntoIterator<Item = (Labels, f64)>,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (labels, value) in samples {
            if labels.is_empty() {
                family.encode_gauge(&value)?;
            } else {
                family.encode_family(&labels)?.encode_gauge(&value)?;
            }
        }
        Ok(())
    }

    fn histogram(&mut self, name: &str, help: &str, histogram: &Histogram) -> fmt::Result {
        let family = self.0.encode_descriptor(name, help, None, MetricType::Histogram)?;
        histogram.encode(family)
    }

    /// Writes the metrics that a struct of counters describes itself, with one sample per struct.
    fn all<'c, T: 'c>(
        &mut self,
        metrics: Vec<Metric<T>>,
        counters: impl Iterator<Item = (Labels, &'c T)> + Clone,
    ) -> fmt::Result {
        for Metric { name, help, kind, value } in metrics {
            let help = help.trim();
            let samples = counters.clone().map(|(labels, counters)| (labels, value(counters)));
            match kind {
                MetricKind::Counter => self.counter(name, help, samples)?,
                MetricKind::Gauge => {
                    let samples = samples.map(|(labels, value)| (labels, value as f64));
                    self.gauge(name, help, samples)?;
                }
            }
        }
        Ok(())
    }
}

/// A sample without labels.
fn plain<N>(value: N) -> [(Labels, N); 1] {
    [(Labels::new(), value)]
}

/// Samples that differ in one label.
fn by<N, const LENGTH: usize>(
    label: &'static str,
    samples: [(&str, N); LENGTH],
) -> [(Labels, N); LENGTH] {
    samples.map(|(name, value)| (vec![(label, name.to_owned())], value))
}

impl Numbers {
    fn status(&self) -> Option<&Status> {
        self.joined.as_ref().map(|(status, _)| &**status)
    }

    fn process(&self, page: &mut Page<'_>) -> fmt::Result {
        let build = vec![
            ("version", env!("CARGO_PKG_VERSION").to_owned()),
            ("transport", self.transport.to_owned()),
        ];
        page.gauge("zepto_build_info", "Always 1; the labels say what runs", [(build, 1.0)])?;
        let help = "When the process started, in seconds since the Unix epoch";
        page.gauge("zepto_process_start_time_seconds", help, plain(self.started_s))?;
        let help = "1 while every thread of the node makes progress (/healthz)";
        page.gauge("zepto_node_alive", help, plain(f64::from(u8::from(self.alive))))?;
        let help = "1 while the node serves and has its share of the partitions (/readyz)";
        page.gauge("zepto_node_ready", help, plain(f64::from(u8::from(self.ready))))
    }

    fn topology(&self, page: &mut Page<'_>) -> fmt::Result {
        let placed = || self.joined.iter().map(|(_, placed)| placed);
        let status = || self.status().into_iter();
        let one = |value: u64| (Labels::new(), value as f64);
        let help = "Partitions of the cluster";
        let samples = status().map(|status| one(status.partitions.into()));
        page.gauge("zepto_partitions", help, samples)?;
        let help = "Partitions that this node owns";
        page.gauge("zepto_partitions_owned", help, placed().map(|p| one(p.owned)))?;
        let help = "Partitions without a running owner; above 0, some ticks are refused";
        page.gauge("zepto_partitions_offline", help, placed().map(|p| one(p.offline)))?;
        let help = "Partitions with fewer in-sync copies than declared; above 0 after a loss, \
                    until new replicas are filled";
        let samples = status().map(|status| one(status.short_of_copies.into()));
        page.gauge("zepto_partitions_short_of_copies", help, samples)?;
        let help = "Partitions that began empty again since the start of this node, because no copy \
                    of their ticks was left";
        page.counter("zepto_partitions_emptied", help, [(Labels::new(), self.emptied.0)])?;
        let help = "Ticks of partitions that began empty again, as this node had last counted them";
        page.counter("zepto_ticks_emptied", help, [(Labels::new(), self.emptied.1)])?;
        let help = "When partitions last began empty again whose ticks do not all return by \
                    themselves, in seconds since the Unix epoch; 0 if this node has seen none";
        let samples = placed().map(|placed| (Labels::new(), placed.lost_ms as f64 / 1e3));
        page.gauge("zepto_ticks_lost_timestamp_seconds", help, samples)?;
        let help = "Partitions that move to another owner, or have a copy that moves";
        let samples = status().map(|status| one(status.moving.into()));
        page.gauge("zepto_partitions_moving", help, samples)?;
        let help = "Highest epoch of the partitions that this node owns";
        page.gauge("zepto_partition_epoch_max", help, placed().map(|p| one(p.epoch_max)))?;
        let help = "Index of the newest view of this node";
        page.gauge("zepto_view_index", help, placed().map(|p| one(p.view_index)))?;
        let help = "Symbols with an id";
        page.gauge("zepto_symbols", help, status().map(|status| one(status.symbols.into())))?;
        let help = "Members by state; suspect is the opinion of this node";
        page.gauge("zepto_members", help, self.status().map(members).into_iter().flatten())?;
        let help = "1 on the node that leads the control log";
        let samples = status().map(|status| one(u64::from(status.leader)));
        page.gauge("zepto_control_log_leader", help, samples)?;
        page.all(LogCounters::metrics(), status().map(|status| (Labels::new(), &status.log)))
    }

    fn heartbeats(&self, page: &mut Page<'_>) -> fmt::Result {
        let heartbeats = &self.heartbeats;
        page.all(HeartbeatCounters::metrics(), core::iter::once((Labels::new(), heartbeats)))?;
        let ignored = [
            ("malformed", heartbeats.malformed),
            ("unauthenticated", heartbeats.unauthenticated),
            ("stranger", heartbeats.stranger),
            ("other_incarnation", heartbeats.other_incarnation),
            ("replayed", heartbeats.replayed),
        ];
        let help = "Ignored packets by reason";
        page.counter("zepto_heartbeats_ignored", help, by("reason", ignored))
    }

    fn shards(&self, page: &mut Page<'_>) -> fmt::Result {
        let shards = self.status().map_or(&[][..], |status| &status.shards);
        let label = |shard: usize| vec![("shard", shard.to_string())];
        let labelled = shards.iter().enumerate().map(|(shard, counters)| (label(shard), counters));
        page.all(ShardCounters::metrics(), labelled)?;
        let refused = shards.iter().enumerate().flat_map(|(shard, counters)| {
            counters.refused_by.iter().map(move |(reason, count)| {
                (vec![("shard", shard.to_string()), ("reason", snake(&reason))], count)
            })
        });
        page.counter("zepto_ticks_refused", "Refused ticks by reason", refused)
    }

    fn store(&self, page: &mut Page<'_>) -> fmt::Result {
        let store = || self.status().into_iter().map(|status| &status.store);
        let one = |value: u64| (Labels::new(), value as f64);
        page.gauge("zepto_store_ticks", "Stored ticks", store().map(|s| one(s.rows)))?;
        page.gauge("zepto_store_series", "Stored series", store().map(|s| one(s.series)))?;
        let help = "Partitions with a copy on this node";
        page.gauge("zepto_store_partitions", help, store().map(|s| one(s.partitions)))?;
        let expired = store().flat_map(|s| {
            let causes = [
                ("count", s.expired_by_count),
                ("bytes", s.expired_by_bytes),
                ("age", s.expired_by_age),
            ];
            by("cause", causes)
        });
        page.counter("zepto_store_expired_ticks", "Ticks dropped by retention", expired)
    }

    fn budgets(&self, page: &mut Page<'_>) -> fmt::Result {
        let ticks = self.status().map(|status| BudgetCounters {
            limit_bytes: status.store_limit_bytes,
            used_bytes: status.store.bytes,
            refused: status.store.refused_full,
        });
        let rpc =
            [("requests", self.server.request_budget), ("answers", self.server.answer_budget)];
        let all = || ticks.map(|ticks| ("ticks", ticks)).into_iter().chain(rpc);
        let label = |name: &str| vec![("budget", name.to_owned())];
        let help = "Maximum bytes of ticks (--memory), of requests in flight, of waiting answers";
        let limits = all().map(|(name, budget)| (label(name), budget.limit_bytes as f64));
        page.gauge("zepto_budget_limit_bytes", help, limits)?;
        let used = all().map(|(name, budget)| (label(name), budget.used_bytes as f64));
        page.gauge("zepto_budget_used_bytes", "Bytes of a budget in use", used)?;
        let refused = all().map(|(name, budget)| (label(name), budget.refused));
        page.counter("zepto_budget_refused", "Times a budget was exhausted", refused)
    }

    fn server(&self, page: &mut Page<'_>) -> fmt::Result {
        let server = &self.server;
        page.all(ServerCounters::metrics(), core::iter::once((Labels::new(), server)))?;
        let refused = server.turned_away.iter();
        let refused = refused.map(|(why, count)| (vec![("reason", why.clone())], *count));
        let help = "Connections refused during the handshake, by reason";
        page.counter("zepto_rpc_connections_turned_away", help, refused)?;
        let cut = [
            ("faulty", server.ended_faulty),
            ("silent", server.ended_silent),
            ("slow", server.ended_slow),
        ];
        let help = "Connections closed because of the peer, by reason";
        page.counter("zepto_rpc_connections_cut", help, by("reason", cut))?;
        let refused = server.refused.iter();
        let refused = refused.map(|(why, count)| (vec![("reason", snake(&why))], count));
        let help = "Requests that were not executed, by reason";
        page.counter("zepto_rpc_requests_refused", help, refused)
    }

    fn keys(&self, page: &mut Page<'_>) -> fmt::Result {
        let keys = self.keys.iter().zip(["connect", "accept"]);
        let keys = keys
            .map(|(id, purpose)| (vec![("key", id.to_string()), ("use", purpose.to_owned())], 1.0));
        let help = "Always 1; the labels are the ids of the keys in the cluster secret. The node \
                    connects with the first key, and accepts both";
        page.gauge("zepto_cluster_secret_key_info", help, keys)
    }

    fn peers(&self, page: &mut Page<'_>) -> fmt::Result {
        let label = |peer: &PeerCounters| vec![("peer", peer.address.clone())];
        page.all(PeerCounters::metrics(), self.peers.iter().map(|peer| (label(peer), peer)))?;
        // There is no round trip before the first ping is answered.
        let seconds = |ns: u64| ns as f64 / 1e9;
        let measured = || self.peers.iter().filter(|peer| peer.rtt_last_ns > 0);
        let last = measured().map(|peer| (label(peer), seconds(peer.rtt_last_ns)));
        let help = "Last round trip of a ping; absent before the first";
        page.gauge("zepto_peer_rtt_last_seconds", help, last)?;
        let smoothed = measured().map(|peer| (label(peer), seconds(peer.rtt_smoothed_ns)));
        let help = "Mean round trip of pings, in which the last one weighs an eighth";
        page.gauge("zepto_peer_rtt_smoothed_seconds", help, smoothed)
    }
}

fn members(status: &Status) -> [(Labels, f64); 5] {
    let count = |wanted: &dyn Fn(&MemberStatus) -> bool| {
        status.members.iter().filter(|member| wanted(member)).count() as f64
    };
    let of = |state| count(&|member| member.state == state && !member.suspect);
    let states = [
        ("joining", of(MemberState::Joining)),
        ("active", of(MemberState::Active)),
        ("suspect", count(&|member| member.suspect && member.state != MemberState::Dead)),
        ("leaving", of(MemberState::Leaving)),
        ("dead", count(&|member| member.state == MemberState::Dead)),
    ];
    by("state", states)
}

/// `NotOwner` as `not_owner`.
fn snake(name: &str) -> String {
    let mut text = String::with_capacity(name.len() + 4);
    for (place, letter) in name.chars().enumerate() {
        if letter.is_uppercase() && place > 0 {
            text.push('_');
        }
        text.push(letter.to_ascii_lowercase());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_become_label_values() {
        assert_eq!(snake("NotOwner"), "not_owner");
        assert_eq!(snake("Other"), "other");
    }
}
