//! What `status` and the metrics say about UCX.

use std::collections::{BTreeMap, BTreeSet};
use zepto_protocol::lane::ucx::{LaneList, Role};
use zepto_transport::ucx::{self, Way};
use zepto_transport::{AnyTransport, Ucx};

const WAYS: [(Option<Way>, &str); 4] = [
    (Some(Way::Puts), "puts"),
    (Some(Way::Messages), "messages"),
    (Some(Way::Mapped), "mapped"),
    (None, "tcp"),
];
const PEERS: [&str; 4] = ["replica", "owner", "producer", "subscriber"];

/// The kind of a peer, and its name.
fn describe(role: &Role) -> (&'static str, &str) {
    let [replica, owner, producer, subscriber] = PEERS;
    match role {
        Role::Replica(name) => (replica, name),
        Role::Owner(name) => (owner, name),
        Role::Producer => (producer, "producers"),
        Role::Subscriber => (subscriber, "subscribers"),
    }
}

/// The number of lanes for each kind of peer and each way.
pub(crate) fn count_lanes(list: &LaneList) -> Vec<(&'static str, &'static str, usize)> {
    let all = list.all();
    let count =
        |peer, way| all.iter().filter(|it| (describe(&it.0).0, it.1) == (peer, way)).count();
    PEERS
        .into_iter()
        .flat_map(|peer| WAYS.map(|(way, name)| (peer, name, count(peer, way))))
        .collect()
}

/// A line for each way that lanes take, with their peers.
pub(crate) fn report_lanes(list: &LaneList) -> Vec<String> {
    let all = list.all();
    let line = |(way, name)| {
        let peers = || all.iter().filter(|it| it.1 == way).map(|it| describe(&it.0).1);
        let names = Vec::from_iter(BTreeSet::from_iter(peers())).join(", ");
        peers().next().map(|_| format!("lanes by {name}: {} ({names})", peers().count()))
    };
    WAYS.into_iter().filter_map(line).collect()
}

/// A line of the report, by what it is about.
pub(crate) enum Line {
    /// The process, whatever peers it has.
    Process(String),
    /// The connections to peers.
    Peers(String),
    /// UCX has no RDMA device.
    NoRdma(String),
}

/// Describes the transport for an operator, in lines.
pub fn report(transports: &[AnyTransport]) -> Vec<String> {
    let text = |(Line::Process(text) | Line::Peers(text) | Line::NoRdma(text))| text;
    lines(transports).into_iter().map(text).collect()
}

/// The lines of [`report`]; none without UCX.
pub(crate) fn lines(transports: &[AnyTransport]) -> Vec<Line> {
    let workers = || {
        transports.iter().filter_map(|transport| match transport {
            AnyTransport::Ucx(ucx) => Some(ucx),
            AnyTransport::Shm(_) => None,
        })
    };
    let Some(process) = workers().next().and_then(|_| ucx::report()) else { return Vec::new() };
    let mut endpoints: BTreeMap<String, usize> = BTreeMap::new();
    for name in workers().flat_map(Ucx::lanes) {
        *endpoints.entry(name).or_default() += 1;
    }
    let endpoints = endpoints.into_iter().map(|(name, count)| format!("{name} {count}")).collect();
    let [carried, put, mapped] =
        Way::ALL.map(|way| workers().map(|it| it.regions(way)).sum::<usize>());
    let limit =
        process.locked_bytes_max.map_or("unlimited".into(), |it| format!("{} KiB", it >> 10));
    let hooks =
        if process.is_hooked { "mmap and its like (UCX_MEM_EVENTS=n: none)" } else { "none" };
    let or_none =
        |list: Vec<String>| if list.is_empty() { "none".to_owned() } else { list.join(", ") };
    let rdma = if process.rdma_devices.is_empty() { Line::NoRdma } else { Line::Process };
    let tcp =
        if process.avoids_tcp { ", without its own TCP (UCX_TLS=tcp,shm: with it)" } else { "" };
    vec![
        Line::Process(format!("UCX {}{tcp}", process.version)),
        Line::Peers(format!("endpoints by transport: {}", or_none(endpoints))),
        Line::Peers(format!(
            "ends of lanes: {mapped} by mapped memory, {carried} by message, {put} by puts"
        )),
        Line::Process(format!("network devices: {}", process.devices.as_deref().unwrap_or("all"))),
        rdma(format!("RDMA devices: {}", or_none(process.rdma_devices))),
        Line::Process(format!(
            "locked memory: {} MiB reserved, ulimit -l {limit}",
            process.locked_bytes >> 20
        )),
        Line::Process(format!("hooks: {hooks}")),
        Line::Process(format!("environment: {}", or_none(process.variables))),
    ]
}
