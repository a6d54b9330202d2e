//! Says beforehand when the ticks will not fit the memory of the nodes.

use futures_util::future::join_all;
use zepto_client::ask_once;
use zepto_client::message::{Request, Response};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_core::NodeId;
use zepto_core::forecast::Forecast;
use zepto_core::room::{Memory, Sizes};
use zepto_core::topology::{Member, Placement};

use super::{ClusterArgs, STATUS_WITHIN};

/// What helps if ticks do not fit.
const ADVICE: &str = "raise --memory, add a node, or set [retention]";

/// The sizes that the members tell. Those that do not answer are left out.
pub(super) async fn sizes(cluster: &ClusterArgs, placement: &Placement) -> Result<Sizes, Failure> {
    let secret = cluster.secret.read()?;
    let ask = async |member: &Member| {
        // Without a time to measure, the answer may be some seconds old.
        let loads = Request::Loads { window_ms: 1, symbols: 0 };
        let loads = ask_once(&member.address, secret, &loads, STATUS_WITHIN).await;
        let Ok(Response::Loads(load)) = loads else { return None };
        let kept = match ask_once(&member.address, secret, &Request::Retention, STATUS_WITHIN).await
        {
            Ok(Response::Retention(retention)) => retention.bytes_max,
            // An older program does not tell, but its counters show whether it drops ticks.
            _ => match ask_once(&member.address, secret, &Request::Status, STATUS_WITHIN).await {
                Ok(Response::Status(status)) if status.store.expired_by_bytes > 0 => Some(0),
                _ => None,
            },
        };
        let (used, limit) = (load.used_bytes, load.capacity_bytes);
        let makes_room = kept.is_some_and(|bytes| bytes < limit);
        Some((member.id, Memory { used, limit, makes_room }, load.partitions))
    };
    let members = placement.members.iter().filter(|member| member.takes_part());
    let mut sizes = Sizes::default();
    for (node, memory, partitions) in join_all(members.map(ask)).await.into_iter().flatten() {
        sizes.members.insert(node, memory);
        sizes.partitions.extend(partitions.iter().map(|load| (load.partition, load.bytes)));
    }
    Ok(sizes)
}

/// Why the ticks do not fit, or only with full nodes.
pub(super) struct Shortage {
    /// Some copies have room on no node.
    pub is_final: bool,
    /// The reason, and what helps.
    pub text: String,
}

impl Shortage {
    /// The shortage at the end of a forecast in which these members leave, if there is one.
    pub fn of(forecast: &Forecast, leaving: &[NodeId], sizes: &Sizes) -> Option<Self> {
        let Forecast { before, after } = forecast;
        let needs = sizes.overfull(forecast).into_iter().filter_map(|(node, bytes)| {
            let (name, limit) = (&before.member(node)?.name, sizes.members.get(&node)?.limit);
            Some(format!(
                "{name} would need {} and has {}",
                format::bytes(bytes),
                format::bytes(limit)
            ))
        });
        let needs = needs.collect::<Vec<_>>().join(", ");
        if needs.is_empty() {
            return None;
        }
        let missing = sizes.missing(before, leaving, after.copies);
        let text = match missing {
            0 => format!(
                "the ticks fit only with nodes whose memory is full, which then refuse new ticks: \
                 {needs}; lower their weights, {ADVICE}"
            ),
            _ => format!(
                "the ticks do not fit the memory of the nodes, by {}: {needs}; {ADVICE}",
                format::bytes(missing)
            ),
        };
        Some(Self { is_final: missing > 0, text })
    }
}

/// Fails if some copies would have room on no node once these members have left and the partitions
/// have this many copies, and warns if nodes would be full. Everything else is for the cluster to
/// refuse.
pub(super) async fn check(
    cluster: &ClusterArgs,
    what: &str,
    leaving: &[String],
    copies: Option<u8>,
) -> Result<(), Failure> {
    let Ok(Response::Balance { placement, .. }) =
        cluster.ask(&Request::Balance, STATUS_WITHIN).await
    else {
        return Ok(());
    };
    let id = |name: &String| placement.member_named(name).map(|member| member.id);
    let leaving: Vec<NodeId> = leaving.iter().filter_map(id).collect();
    let staying = placement.members.iter().filter(|m| m.can_hold() && !leaving.contains(&m.id));
    let forecast = match copies {
        Some(copies) if copies > placement.copies => Forecast::with_copies(*placement, copies),
        None if !leaving.is_empty() && staying.count() >= usize::from(placement.copies) => {
            Forecast::without(*placement, &leaving)
        }
        _ => None,
    };
    let Some(forecast) = forecast else { return Ok(()) };
    let sizes = sizes(cluster, &forecast.before).await?;
    match Shortage::of(&forecast, &leaving, &sizes) {
        Some(Shortage { is_final: true, text }) => {
            let text = format!("{text}; nothing was changed, and --force begins nevertheless");
            return Err(Failure::failed(&cluster.doing(what), text));
        }
        Some(Shortage { text, .. }) => eprintln!("zepto-host: {text}"),
        None => {}
    }
    Ok(())
}
