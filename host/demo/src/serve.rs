//! `demo --serve`: keeps the nodes running with live ticks, and restarts those that are killed.

use crate::args::DemoArgs;
use crate::cluster::{Cluster, Member};
use crate::display::Display;
use crate::form::form;
use crate::gateway::Gateway;
use crate::market::{Instrument, SYMBOLS};
use crate::node::Node;
use core::convert::Infallible;
use core::time::Duration;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::{Instant, sleep};
use zepto_client::producer::IngestError;
use zepto_client::real::Real;
use zepto_client::{Client, ProducerOptions, Tick, TickProducer};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::launch::log_tail;
use zepto_console::remark;
use zepto_core::env::Env;

/// Time to see a node dead on the page.
const RESTART_AFTER: Duration = Duration::from_secs(15);
const WATCH_EVERY: Duration = Duration::from_millis(200);
const SEND_EVERY: Duration = Duration::from_millis(50);
/// Time for the symbols to get their ids.
const INTERN_WITHIN: Duration = Duration::from_secs(30);
/// Rounds between two snapshots of the books.
const SNAPSHOT_EVERY: u64 = 1200;
/// The trades before the start, so that there are bars at once: two hours of them.
const PAST_TRADES: u64 = 1440;
const PAST_STEP_NS: u64 = 5_000_000_000;

#[derive(Serialize)]
struct ServingNode {
    name: String,
    address: String,
    page: String,
    pid: u32,
}

/// Serves until the future is dropped, or the ticks cannot be sent.
pub(super) async fn serve(
    args: &DemoArgs,
    cluster: &Cluster,
    display: &Display,
) -> Result<Infallible, Failure> {
    let addresses = cluster.addresses();
    let client = tokio::select! {
        exit = cluster.first_exit() => return Err(exit),
        client = form(&args.secret, &addresses, display) => client?,
    };
    let ids = client.intern(&SYMBOLS.map(|(name, _)| name.into()), INTERN_WITHIN).await;
    let ids = ids.map_err(|error| Failure::of_client("demo", &error))?;
    let market =
        ids.iter().zip(SYMBOLS).map(|(id, (_, cents))| Instrument::new(*id, cents, args.seed));
    let members = cluster.members();
    let nodes = Vec::from_iter(members.iter().filter_map(|member| describe(cluster, &member.name)));
    let gateway = Gateway::start(&addresses).await?;
    display.clear();
    format::print(&if args.json {
        format!("{}\n", serde_json::json!({ "nodes": nodes, "gateway": gateway.url }))
    } else {
        invitation(args, &nodes, &gateway.url)
    })?;
    tokio::select! {
        failed = send_market(&client, market.collect()) => failed,
        failed = restart_killed(cluster) => failed,
    }
}

fn describe(cluster: &Cluster, name: &str) -> Option<ServingNode> {
    cluster.with(name, |node| {
        let page = format!("http://{}/", node.admin.as_ref()?);
        Some(ServingNode {
            name: name.into(),
            address: node.address.clone(),
            page,
            pid: node.child.id()?,
        })
    })?
}

fn invitation(args: &DemoArgs, nodes: &[ServingNode], gateway: &str) -> String {
    let Some((first, last)) = nodes.first().zip(nodes.last()) else { return String::new() };
    let mut text = format!("The cluster runs, and gets invented ticks. Open {}\n\n", first.page);
    for ServingNode { name, address, page, pid } in nodes {
        text += &format!("  {name}  {address}  {page}  process {pid}\n");
    }
    // After `cargo run`, the program is not in PATH.
    let program = std::env::args_os().next().unwrap_or_else(|| "zepto-host".into());
    let command =
        |words: &str| format!("{} {words}", format::shell_word(&program.to_string_lossy()));
    let with_key = " --oauth2-bearer \"$(tail -n 1 \"$ZEPTO_CLUSTER_SECRET_FILE\")\"";
    let key = if args.secret.secret_file.is_some() { with_key } else { "" };
    let mut tries = vec![
        (command("query book OAK --depth 5"), "the order book"),
        (command("watch OAK"), "ticks as they arrive"),
        (format!("curl{key} '{gateway}/v1/last?symbol=OAK'"), "the last trade, over HTTP"),
        (command("snapshot create"), "save all ticks"),
        (format!("kill -9 {}", last.pid), "kill a node; the demo starts it again"),
    ];
    if args.nodes > args.copies().into() {
        tries.push((command("drain node-2"), "move all partitions off a node"));
        tries.push((command("drain node-2 --cancel"), "and back"));
    }
    text += &format!("\nTry in another terminal:\n\n  export ZEPTO_AT={}\n", first.address);
    if let Some(file) = &args.secret.secret_file {
        let file = std::path::absolute(file).unwrap_or_else(|_| file.clone());
        let file = format::shell_word(&file.to_string_lossy());
        text += &format!("  export ZEPTO_CLUSTER_SECRET_FILE={file}\n");
    }
    let width = tries.iter().map(|(command, _)| command.len()).max().unwrap_or(0);
    text.extend(tries.iter().map(|(command, what)| format!("  {command:width$}  # {what}\n")));
    text + "\nCtrl-C stops the nodes"
        + if args.keep { ".\n" } else { ", and removes their data.\n" }
}

async fn send_market(client: &Client, mut market: Vec<Instrument>) -> Result<Infallible, Failure> {
    let mut producer = client.producer(ProducerOptions::default());
    // The nodes end with it.
    producer.waive_last_flush();
    let clock = Real::new();
    let mut now_ns = clock.wall_ns();
    let mut ticks = Vec::new();
    for back in (1..=PAST_TRADES).rev() {
        let time_ns = now_ns.saturating_sub(back * PAST_STEP_NS);
        ticks.extend(market.iter_mut().map(|it| it.past_trade(time_ns)));
    }
    let mut round = 0;
    let mut told = BTreeSet::new();
    loop {
        now_ns = clock.wall_ns().max(now_ns + 1);
        // The activity rises and falls, so that the chart has something to show.
        let busy = 6.0 + 2.0 * (round as f64 / 170.0).sin() + (round as f64 / 47.0).sin();
        for (number, instrument) in market.iter_mut().enumerate() {
            if round % SNAPSHOT_EVERY == 0 {
                instrument.snapshot(now_ns, &mut ticks);
            }
            let events = busy + number as f64 / SYMBOLS.len() as f64;
            (0..events as u32).for_each(|_| instrument.step(now_ns, &mut ticks));
        }
        for tick in ticks.drain(..) {
            send(&mut producer, &tick).await?;
        }
        producer.publish();
        producer.poll();
        for reason in producer.account().refused.into_keys().filter(|it| told.insert(*it)) {
            remark!("demo: the cluster refuses ticks: {reason}");
        }
        sleep(SEND_EVERY).await;
        round += 1;
    }
}

/// Waits for room, also while all nodes are down.
async fn send(producer: &mut TickProducer, tick: &Tick) -> Result<(), Failure> {
    loop {
        match producer.ingest(tick) {
            Err(IngestError::Busy) => sleep(SEND_EVERY).await,
            sent => return sent.map_err(|error| Failure::failed("demo", error)),
        }
        producer.poll();
    }
}

async fn restart_killed(cluster: &Cluster) -> Result<Infallible, Failure> {
    let mut ended = BTreeMap::new();
    loop {
        sleep(WATCH_EVERY).await;
        for Member { name, address } in cluster.members() {
            let Some(Ok(Some(status))) = cluster.with(&name, Node::exit) else { continue };
            let since = ended.entry(name.clone()).or_insert_with(|| {
                cluster.with(&name, |node| node.is_victim = true);
                let log = if status.code() > Some(0) {
                    log_tail(&cluster.log_of(&name))
                } else {
                    String::new()
                };
                remark!("demo: {name} has ended, and starts again in {RESTART_AFTER:?}{log}");
                Instant::now()
            });
            if since.elapsed() >= RESTART_AFTER {
                ended.remove(&name);
                cluster.restart_in_place(&name, address)?;
                if let Some(ServingNode { pid, .. }) = describe(cluster, &name) {
                    remark!("demo: {name} starts again as process {pid}");
                }
            }
        }
    }
}
