//! The metrics page, in a text format that Prometheus reads.
//!
//! Each request makes a new page from the same numbers as the status. Every family is there from
//! the start, also without samples. Structs of counters describe their own numbers; this file adds
//! the numbers that have labels or are computed. `docs/reference/metrics.md` lists all of them,
//! and a test compares both.

pub(crate) mod format;
mod history;
mod jobs;
mod journal;
mod plugins;
mod snapshots;

use super::{Membership, Observer};
use crate::transport;
use core::fmt;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::EncodeMetric as _;
use prometheus_client::encoding::{DescriptorEncoder, EncodeCounterValue, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use zepto_cluster::topology::MemberState;
use zepto_cluster::view::{OFFLINE, View};
use zepto_control::ControlLog;
use zepto_core::counters::{Metric, MetricKind};
use zepto_core::{NodeId, PartitionId};
use zepto_protocol::message::{
    AccessEnd, HeartbeatCounters, LogCounters, MemberStatus, ShardCounters, Status,
};
use zepto_rpc::{BudgetCounters, ClusterSecret, PeerCounters, ServerCounters};

/// Upper bounds for the times in which a partition takes no ticks while its owner changes.
const SWITCH_SECONDS: [f64; 10] = [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.5, 1.0, 5.0];

/// An empty histogram of the times in which partitions take no ticks while their owners change.
pub(super) fn switch_times() -> Histogram {
    Histogram::new(SWITCH_SECONDS)
}

/// One page. What the status has is read once, so that these numbers fit each other.
struct Numbers {
    observer: Arc<Observer>,
    server: ServerCounters,
    /// Present once the node is a member.
    status: Option<Status>,
}

impl fmt::Debug for Numbers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Numbers").finish_non_exhaustive()
    }
}

impl Observer {
    /// The page as of now, as OpenMetrics.
    ///
    /// # Errors
    /// None are known: a string accepts everything.
    pub(crate) fn metrics(self: Arc<Self>) -> Result<String, fmt::Error> {
        let status = self.joined().map(|joined| self.status(joined));
        let numbers = Numbers { server: self.server.counters(), status, observer: self };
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
        let Observer { local, switches, .. } = &*self.observer;
        let state = self.observer.joined().map(|joined| joined.log.state());
        let jobs =
            state.map(|state| state.with_topology(|all| (Arc::clone(&all.jobs), all.balancing)));
        jobs::write(
            &mut page,
            jobs.as_ref().map(|(jobs, balancing)| (&**jobs, *balancing)),
            switches,
        )?;
        let is_returning =
            self.observer.snapshots().is_some_and(|own| own.gaps(None).returning > 0);
        snapshots::write(
            &mut page,
            state.map(|state| state.snapshots()).as_deref(),
            is_returning,
            self.observer.snapshots().and_then(|own| own.every),
        )?;
        history::write(&mut page, &self.observer.storage.history_status().unwrap_or_default())?;
        history::write_space(&mut page, &self.observer.storage.space_status().unwrap_or_default())?;
        journal::write(
            &mut page,
            &self.observer.journal_status(),
            self.observer.storage.journal.get(),
        )?;
        self.heartbeats(&mut page)?;
        self.shards(&mut page)?;
        self.store(&mut page)?;
        self.budgets(&mut page)?;
        self.server(&mut page)?;
        self.peers(&mut page)?;
        self.books(&mut page)?;
        self.keys(&mut page)?;
        let reports = local.plugins.get().map(|all| all.reports()).unwrap_or_default();
        plugins::backlogs(&mut page, &reports, |plugin| self.observer.backlog(plugin))?;
        plugins::write(&mut page, &reports, local.env.now(), local.env.wall_ns() as f64 / 1e9)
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
    fn process(&self, page: &mut Page<'_>) -> fmt::Result {
        let observer = &self.observer;
        let local = &self.observer.local;
        let flag = |is_set: bool| plain(f64::from(u8::from(is_set)));
        let build = vec![
            ("version", env!("CARGO_PKG_VERSION").to_owned()),
            ("transport", transport::name(&local.transports).to_owned()),
        ];
        page.gauge("zepto_build_info", "Always 1; the labels say what runs", [(build, 1.0)])?;
        let lanes = transport::count_lanes(&local.lanes).into_iter().map(|(peer, way, count)| {
            (vec![("peer", peer.to_owned()), ("way", way.to_owned())], count as f64)
        });
        page.gauge(
            "zepto_ucx_lanes",
            "Lanes of a node with UCX, by how their ticks travel",
            lanes,
        )?;
        let help = "When the process started, in seconds since the Unix epoch";
        page.gauge(
            "zepto_process_start_time_seconds",
            help,
            plain(local.started.wall_ns as f64 / 1e9),
        )?;
        let help = "How far the wall clock has jumped ahead since the process started";
        page.gauge("zepto_clock_jump_seconds", help, plain(local.clock_jump_ns() as f64 / 1e9))?;
        let help = "1 while every thread of the node makes progress (/healthz)";
        page.gauge("zepto_node_alive", help, flag(observer.not_alive().is_none()))?;
        let help = "1 while the node serves and has its share of the partitions (/readyz)";
        page.gauge("zepto_node_ready", help, flag(observer.not_ready().is_none()))
    }

    fn topology(&self, page: &mut Page<'_>) -> fmt::Result {
        let member = self.observer.member.get();
        let emptied = self.observer.emptied.totals();
        let view = member.map(|Membership { joined, .. }| (joined.log.state().view(), joined.node));
        let of_view = |number: fn(&View, NodeId) -> u64| {
            view.iter().map(move |(view, node)| (Labels::new(), number(view, *node) as f64))
        };
        let status = || self.status.iter();
        let one = |value: u64| (Labels::new(), value as f64);
        let help = "Partitions of the cluster";
        let samples = status().map(|status| one(status.partitions.into()));
        page.gauge("zepto_partitions", help, samples)?;
        let help = "Partitions that this node owns";
        page.gauge(
            "zepto_partitions_owned",
            help,
            of_view(|view, node| view.placement().owned_by(node).count() as u64),
        )?;
        let help = "Partitions without a running owner; above 0, some ticks are refused";
        page.gauge("zepto_partitions_offline", help, of_view(offline))?;
        let help = "Partitions with fewer in-sync copies than declared; above 0 after a loss, \
                    until new replicas are filled";
        let samples = status().map(|status| one(status.short_of_copies.into()));
        page.gauge("zepto_partitions_short_of_copies", help, samples)?;
        let help = "Partitions that began empty again since the start of this node, because no copy \
                    of their ticks was left";
        page.counter("zepto_partitions_emptied", help, [(Labels::new(), emptied.partitions)])?;
        let help = "Ticks of partitions that began empty again, as this node had last counted them";
        page.counter("zepto_ticks_emptied", help, [(Labels::new(), emptied.ticks)])?;
        let help = "When partitions last began empty again whose ticks do not all return by \
                    themselves, in seconds since the Unix epoch; 0 if this node has seen none";
        let samples = member
            .map(|Membership { snapshots, .. }| (Labels::new(), snapshots.lost_ms() as f64 / 1e3));
        page.gauge("zepto_ticks_lost_timestamp_seconds", help, samples)?;
        let help = "Partitions that move to another owner, or have a copy that moves";
        let samples = status().map(|status| one(status.moving.into()));
        page.gauge("zepto_partitions_moving", help, samples)?;
        let help = "Highest epoch of the partitions that this node owns";
        page.gauge("zepto_partition_epoch_max", help, of_view(epoch_max))?;
        let help = "Index of the newest view of this node";
        page.gauge("zepto_view_index", help, of_view(|view, _| view.index()))?;
        let help = "Symbols with an id";
        page.gauge("zepto_symbols", help, status().map(|status| one(status.symbols.into())))?;
        let help = "Members by state; suspect is the opinion of this node";
        page.gauge("zepto_members", help, self.status.as_ref().map(members).into_iter().flatten())?;
        let help = "1 on the node that leads the control log";
        let samples = status().map(|status| one(u64::from(status.leader)));
        page.gauge("zepto_control_log_leader", help, samples)?;
        page.all(LogCounters::metrics(), status().map(|status| (Labels::new(), &status.log)))
    }

    fn heartbeats(&self, page: &mut Page<'_>) -> fmt::Result {
        let heartbeats = &self.observer.heartbeats.counters();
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
        let shards = self.status.as_ref().map_or(&[][..], |status| &status.shards);
        let label = |shard: usize| vec![("shard", shard.to_string())];
        let labelled = shards.iter().enumerate().map(|(shard, counters)| (label(shard), counters));
        page.all(ShardCounters::metrics(), labelled)?;
        let ports = self.observer.joined().map_or(&[][..], |joined| &joined.shards);
        let missed = ports.iter().enumerate().map(|(at, port)| (label(at), port.missed_wakeups()));
        let help =
            "Times that a shard slept although it had been given work; it should stay near 0";
        page.counter("zepto_shard_missed_wakeups", help, missed)?;
        let copiers = || ports.iter().enumerate().map(|(at, port)| (label(at), port.copier()));
        let sent = copiers().map(|(label, it)| (label, it.sent_bytes.load(Relaxed)));
        page.counter(
            "zepto_chunk_bytes_sent",
            "Bytes of compressed ticks sent to other copies",
            sent,
        )?;
        let received = copiers().map(|(label, it)| (label, it.received_bytes.load(Relaxed)));
        page.counter(
            "zepto_chunk_bytes_received",
            "Bytes of compressed ticks received from other copies",
            received,
        )?;
        let lanes =
            ports.iter().enumerate().map(|(at, port)| (label(at), port.subscribers() as f64));
        page.gauge("zepto_shard_subscribers", "Subscribers that a shard sends ticks to", lanes)?;
        let refused = shards.iter().enumerate().flat_map(|(shard, counters)| {
            counters.refused_by.iter().map(move |(reason, count)| {
                (vec![("shard", shard.to_string()), ("reason", snake(&reason))], count)
            })
        });
        page.counter("zepto_ticks_refused", "Refused ticks by reason", refused)
    }

    fn store(&self, page: &mut Page<'_>) -> fmt::Result {
        let store = || self.status.iter().map(|status| &status.store);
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
        let ticks = self.status.as_ref().map(|status| BudgetCounters {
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

    fn books(&self, page: &mut Page<'_>) -> fmt::Result {
        let tally = &self.observer.images;
        let ticks = [("query", &tally.for_readers), ("files", &tally.for_files)];
        let ticks = ticks.map(|(purpose, ticks)| (purpose, ticks.load(Relaxed)));
        let help =
            "Ticks that were read to make images of books: while a query waited, or for files";
        page.counter("zepto_book_ticks", help, by("use", ticks))
    }

    fn keys(&self, page: &mut Page<'_>) -> fmt::Result {
        let ids = self.observer.local.secret.iter().flat_map(ClusterSecret::key_ids);
        let keys = ids.zip(["connect", "accept"]);
        let keys = keys
            .map(|(id, purpose)| (vec![("key", id.to_string()), ("use", purpose.to_owned())], 1.0));
        let help = "Always 1; the labels are the ids of the keys in the cluster secret. The node \
                    connects with the first key, and accepts both";
        page.gauge("zepto_cluster_secret_key_info", help, keys)?;
        let problems = self.observer.local.access.as_ref().map_or(0, |it| it.problems().len());
        let help = "Access files, certificates and audit logs that the node cannot use";
        page.gauge("zepto_access_problems", help, plain(problems as f64))?;
        let ends = Vec::from_iter(self.observer.local.access.iter().flat_map(|it| it.ends()));
        let labels = |AccessEnd { expiry, .. }: &AccessEnd| {
            vec![("kind", expiry.kind.name().to_owned()), ("name", expiry.name.clone())]
        };
        let help = "When the node's certificate expires, and the next identities and certificates \
                    of clients, in seconds since the Unix epoch; by the labels kind and name";
        let samples = ends.iter().map(|end| (labels(end), end.expiry.at_s as f64));
        page.gauge("zepto_access_expiry_timestamp_seconds", help, samples)?;
        let help = "1 in the last three weeks before a certificate or an identity expires; for a \
                    certificate, at most in the last quarter of its time";
        let samples = ends.iter().map(|end| (labels(end), f64::from(end.is_soon)));
        page.gauge("zepto_access_expires_soon", help, samples)
    }

    fn peers(&self, page: &mut Page<'_>) -> fmt::Result {
        let broken = self.observer.joined().map_or(0, |joined| joined.links.broken().len());
        let help =
            "Members whose heartbeats arrive, but which get no requests or ticks of this node";
        page.gauge("zepto_links_broken", help, plain(broken as f64))?;
        let peers = self.observer.local.peers.counters();
        let label = |peer: &PeerCounters| vec![("peer", peer.address.clone())];
        page.all(PeerCounters::metrics(), peers.iter().map(|peer| (label(peer), peer)))?;
        // There is no round trip before the first ping is answered.
        let seconds = |ns: u64| ns as f64 / 1e9;
        let measured = || peers.iter().filter(|peer| peer.rtt_last_ns > 0);
        let last = measured().map(|peer| (label(peer), seconds(peer.rtt_last_ns)));
        let help = "Last round trip of a ping; absent before the first";
        page.gauge("zepto_peer_rtt_last_seconds", help, last)?;
        let smoothed = measured().map(|peer| (label(peer), seconds(peer.rtt_smoothed_ns)));
        let help = "Mean round trip of pings, in which the last one weighs an eighth";
        page.gauge("zepto_peer_rtt_smoothed_seconds", help, smoothed)
    }
}

fn offline(view: &View, _: NodeId) -> u64 {
    let all = (0..view.partitions() as u32).map(PartitionId);
    all.filter(|partition| view.destination(*partition) == OFFLINE).count() as u64
}

fn epoch_max(view: &View, node: NodeId) -> u64 {
    view.placement().owned_by(node).map(|owned| view.epoch(owned).0).max().unwrap_or_default()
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
