//! The scenario of `--kill=all`: all nodes are killed during the feed, and start from their
//! journals.
//!
//! A producer never sends an acknowledged tick again. So the rows that are read back afterwards
//! prove that the journals had every tick that was acknowledged before the kill.

use core::time::Duration;

use tokio::time::Instant;
use zepto_client::Client;
use zepto_cluster::topology::{Member, Placement};

use super::cluster::Cluster;
use super::display::Display;
use super::form::{is_complete, shares};
use super::kill::{REFILLED_WITHIN, scenario_failed};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_load::pump::Gauges;

/// What the nodes had acknowledged when they were killed, and how long their return took.
#[derive(Clone, Copy, Debug)]
pub(super) struct Crash {
    /// Ticks that only the journals had while no node ran.
    pub(super) acked: u64,
    /// From the restart until every node served.
    pub(super) serving: Duration,
    /// From the restart until the cluster was complete again.
    pub(super) refilled: Duration,
}

/// Kills all nodes, starts them again, and waits until the cluster is complete.
pub(super) async fn crash(
    cluster: &Cluster,
    client: &Client,
    gauges: &Gauges,
    display: &Display,
) -> Result<Crash, Failure> {
    let before = client.view();
    let names: Vec<String> = cluster.members().into_iter().map(|member| member.name).collect();
    cluster.kill(&names).await?;
    let acked = gauges.settled();
    display.log(&format!("all nodes killed after {} acknowledged ticks", format::count(acked)));
    let started = Instant::now();
    cluster.restart_all().await?;
    let serving = started.elapsed();
    display.log(&format!("all nodes serve again after {} ms", serving.as_millis()));
    let is_back = |placement: &Placement| {
        let has_returned = |old: &Member| {
            placement.member(old.id).is_some_and(|new| new.incarnation > old.incarnation)
        };
        before.placement().members.iter().all(has_returned) && is_complete(placement, names.len())
    };
    if let Err(error) = client.wait_until("the cluster", REFILLED_WITHIN, is_back).await {
        return Err(scenario_failed(&format!("{error}: {}", shares(client.view().placement()))));
    }
    let refilled = started.elapsed();
    display.log(&format!("all have their shares and copies after {} ms", refilled.as_millis()));
    Ok(Crash { acked, serving, refilled })
}
