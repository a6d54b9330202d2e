//! `zepto-host demo`: runs a cluster on this machine, feeds it, and verifies the result.
//!
//! The demo starts real nodes as child processes and feeds them through one producer. It compares
//! the answers of every node with its own tally, reads every row back, and stops the nodes. With
//! `--kill`, one node is lost during the feed and returns, or all of them. Every wait has a
//! deadline. If a node ends unexpectedly, the demo fails with the name of the node.
//! With `--serve`, it verifies nothing, and runs until it is interrupted.

#![forbid(unsafe_code)]
#![deny(clippy::print_stderr, reason = "`remark!` survives a closed pipe")]

mod args;
mod cluster;
mod crash;
mod display;
mod form;
mod gateway;
mod kill;
mod market;
mod node;
mod outage;
mod outcome;
pub mod report;
pub mod rows;
mod serve;
pub mod tally;
mod verify;

use core::time::Duration;
use std::sync::Arc;

pub use args::{DemoArgs, Kill};
use tokio::time::{sleep, timeout};
use zepto_client::{Client, ClientOptions, ProducerOptions};
use zepto_console::remark;

use crate::tally::Tally;
use cluster::{Cluster, Member};
use crash::{Crash, crash};
use display::{Display, while_shown};
use form::form;
use kill::{CHECK_EVERY, Recovery, Scenario};
use outage::Outage;
use outcome::{Failover, Outcome, Verified, conclude};
use verify::{Symbol, TABLE, verify};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::pumped::report_skipped;
use zepto_console::signal::{Signals, terminal_end};
use zepto_feed::{self as feed, Feed, FeedError, GeneratedFeed};
use zepto_load::overlap::Gate;
use zepto_load::pump::{self, BATCH_ROWS, Gauges, PumpError, Pumped, Target};

/// Time to check whether a failure was caused by a node that ended.
const EXIT_SHOWS_WITHIN: Duration = Duration::from_millis(500);
/// Time for a node to answer a ping.
const PING_WITHIN: Duration = Duration::from_secs(1);
/// Duration of the feed with `--kill`. The half after the kill is long enough for a failover.
const FEED_FOR: Duration = Duration::from_secs(10);

/// Runs the command.
///
/// # Errors
/// The first step that failed, or every check that the result did not pass.
pub async fn run(args: DemoArgs) -> Result<(), Failure> {
    // Most mistakes are found here, before anything starts.
    args.check()?;
    let feed = open(&args)?;
    let mut signals = Signals::listen()?;
    let terminal_end = terminal_end()?;
    args.secret.read()?;
    let cluster = Cluster::new(&args)?;
    let display = Display::new(args.nodes.into());
    let gauges = Arc::new(Gauges::default());
    let result = tokio::select! {
        biased;
        () = signals.next() => Err(Failure::Interrupted),
        () = terminal_end => Err(Failure::Interrupted),
        result = drive(&args, feed, &cluster, &display, &gauges) => result,
    };
    gauges.stop();
    display.show_step("stopping the nodes");
    let failures = cluster.stop(args.keep).await;
    display.clear();
    if let Err(Failure::Interrupted) | Ok(_) = result {
        for failure in &failures {
            remark!("{failure}");
        }
    }
    let verified = result?;
    conclude(&args, &verified, failures.is_empty())
}

fn open(args: &DemoArgs) -> Result<Box<dyn Feed>, Failure> {
    let feed = match &args.input {
        Some(path) => {
            // The check finds each row by its number.
            feed::open(path, &feed::Options { drops_extras: true, ..args.reading.options() })
        }
        None => GeneratedFeed::new(args.ticks, args.symbols, args.seed)
            .map(|feed| Box::new(feed) as Box<dyn Feed>),
    };
    feed.map_err(|error| Failure::failed("demo", error))
}

/// Runs the demo. If a node causes a failure, the failure names it.
async fn drive(
    args: &DemoArgs,
    feed: Box<dyn Feed>,
    cluster: &Cluster,
    display: &Display,
    gauges: &Arc<Gauges>,
) -> Result<Verified, Failure> {
    let result = start_and_verify(args, feed, cluster, display, gauges).await;
    match result {
        Err(failure) => {
            // A node that ends can cause many errors. Report the node instead.
            match timeout(EXIT_SHOWS_WITHIN, cluster.first_exit()).await {
                Ok(exit) => Err(exit),
                Err(_) => Err(name_silent_nodes(args, failure, &cluster.members()).await),
            }
        }
        verified => verified,
    }
}

/// Adds the names of running nodes that do not answer.
async fn name_silent_nodes(args: &DemoArgs, failure: Failure, members: &[Member]) -> Failure {
    let secret = match args.secret.read() {
        Ok(secret) => secret.cloned(),
        Err(unreadable) => return unreadable,
    };
    let mut silent = Vec::new();
    for Member { name, address } in members.iter().filter(|member| !member.address.is_empty()) {
        let options = ClientOptions { secret: secret.clone(), ..ClientOptions::new([address]) };
        if Client::direct(options).within(PING_WITHIN).ping().await.is_err() {
            silent.push(name.as_str());
        }
    }
    if silent.is_empty() {
        return failure;
    }
    Failure::Failed(format!("{failure}; no answer from {}", silent.join(", ")))
}

async fn start_and_verify(
    args: &DemoArgs,
    feed: Box<dyn Feed>,
    cluster: &Cluster,
    display: &Display,
    gauges: &Arc<Gauges>,
) -> Result<Verified, Failure> {
    let plan = args.kill.map(|_| plan(args, &*feed)).transpose()?;
    for number in 0..usize::from(args.nodes) {
        display.show_step(&format!("starting node {} of {}", number + 1, args.nodes));
        cluster.start_node().await?;
        if let Some(Member { name, address }) = cluster.members().last() {
            display.node(number, &format!("{name} serves at {address}"));
        }
    }
    if args.serve {
        match serve::serve(args, cluster, display).await? {}
    }
    tokio::select! {
        exit = cluster.first_exit() => Err(exit),
        verified = feed_and_verify(args, plan, feed, cluster, display, gauges) => verified,
    }
}

/// The feed of a demo with `--kill`.
#[derive(Clone, Copy, Debug)]
struct Plan {
    /// Number of rows before the kill.
    half: u64,
    rows_per_s: u64,
}

/// Plans the kill after exactly half of the rows. If the number of rows is unknown, the file is
/// read twice.
fn plan(args: &DemoArgs, feed: &dyn Feed) -> Result<Plan, Failure> {
    let rows = match feed.rows_expected() {
        Some(rows) => rows,
        None => count_rows(args)?,
    };
    // The second half must contain rows that are certainly sent after the kill.
    let rows_min = 3 * BATCH_ROWS as u64;
    if rows < rows_min {
        let [rows_min, rows] = [rows_min, rows].map(format::count);
        let text = format!("demo: --kill needs a feed of at least {rows_min} rows, not {rows}");
        return Err(Failure::Usage(text));
    }
    Ok(Plan { half: rows / 2, rows_per_s: (rows / FEED_FOR.as_secs()).max(1) })
}

fn count_rows(args: &DemoArgs) -> Result<u64, Failure> {
    if let Some(path) = args.input.as_ref().filter(|path| !path.is_file()) {
        let text = format!("demo: --kill reads {} twice, so it must be a file", path.display());
        return Err(Failure::Usage(text));
    }
    let mut feed = open(args)?;
    let mut rows = 0;
    let mut batch = Vec::new();
    loop {
        batch.clear();
        let read = feed.next_batch(&mut batch, BATCH_ROWS);
        rows += batch.len() as u64;
        // The producer reports errors of the file later.
        if !read.is_ok_and(|read| read > 0) {
            return Ok(rows);
        }
    }
}

async fn feed_and_verify(
    args: &DemoArgs,
    plan: Option<Plan>,
    feed: Box<dyn Feed>,
    cluster: &Cluster,
    display: &Display,
    gauges: &Arc<Gauges>,
) -> Result<Verified, Failure> {
    let client = form(&args.secret, &cluster.addresses(), display).await?;
    display.show_step("feeding");
    let progress = feed.progress();
    let outage = Arc::new(Outage::new(client.view(), plan.map(|plan| plan.rows_per_s)));
    let watched = plan.map(|_| Arc::clone(&outage));
    let feeding = feed_all(client.clone(), feed, plan, watched, Arc::clone(gauges));
    let scenario = run_scenario(args, plan, cluster, &client, gauges, &outage, display);
    let both = async { tokio::try_join!(feeding, scenario) };
    let (fed, killed) = while_shown(display, &client, cluster, gauges, progress, both).await?;
    let (failover, crash) = match killed {
        Killed::Nothing => (None, None),
        Killed::One(recovery) => {
            (Some(Failover { outage: outage.measure(recovery.detection), recovery }), None)
        }
        Killed::All(crash) => (None, Some(crash)),
    };
    let Fed { pumped, tally, feed } = fed;
    let symbols = feed.names().iter().zip(&pumped.ids);
    let symbols: Vec<Symbol> =
        symbols.map(|(name, id)| Symbol { name: name.clone(), id: *id }).collect();
    let findings = verify(&client, &cluster.members(), &tally, &symbols, display).await?;
    let refilled = failover.as_ref().map(|failover| failover.recovery.refilled);
    let refilled = refilled.or(crash.map(|crash| crash.refilled));
    let outcome = Outcome {
        nodes: args.nodes.into(),
        sent: tally.rows(),
        acked: pumped.account.settled,
        stored: findings.stored,
        lost: findings.lost,
        duplicates: findings.duplicates,
        mismatches: findings.mismatches,
        ticks_per_s: format::per_second(pumped.account.settled, pumped.elapsed),
        symbols: tally.symbols() as u64,
        seconds: pumped.elapsed.as_millis() as f64 / 1e3,
        copies: args.copies().into(),
        kill: args.kill.map(Kill::name),
        victim: failover.as_ref().map(|failover| failover.recovery.victim.clone()),
        detection_ms: failover.as_ref().map(|s| s.recovery.detection.as_millis() as u64),
        failover_ms: failover.as_ref().map(|s| s.outage.length.as_millis() as u64),
        refilled_ms: refilled.map(|time| time.as_millis() as u64),
    };
    Ok(Verified { outcome, pumped, findings, failover, crash })
}

/// Which nodes were killed during the feed, and how they recovered.
enum Killed {
    Nothing,
    One(Recovery),
    All(Crash),
}

/// Kills one node or all of them after half of the rows, if the arguments ask for it.
async fn run_scenario(
    args: &DemoArgs,
    plan: Option<Plan>,
    cluster: &Cluster,
    client: &Client,
    gauges: &Gauges,
    outage: &Outage,
    display: &Display,
) -> Result<Killed, Failure> {
    let Some(plan) = plan else { return Ok(Killed::Nothing) };
    while gauges.sent() < plan.half {
        sleep(CHECK_EVERY).await;
    }
    if args.kills_all() {
        return Ok(Killed::All(crash(cluster, client, gauges, display).await?));
    }
    let pauses = args.kill == Some(Kill::Pause);
    let victim = args.victim();
    let scenario = Scenario { pauses, victim, cluster, client, gauges, outage, display };
    Ok(Killed::One(scenario.run().await?))
}

fn explain(error: &PumpError) -> String {
    match error {
        PumpError::Feed(FeedError::Row { .. }) => {
            format!("{error}; fix the file, or add --skip-bad to skip and report malformed rows")
        }
        _ => error.to_string(),
    }
}

/// A feed after it was sent.
struct Fed {
    pumped: Pumped,
    tally: Tally,
    feed: Box<dyn Feed>,
}

/// Sends the feed on its own thread, and tallies the rows.
async fn feed_all(
    client: Client,
    mut feed: Box<dyn Feed>,
    plan: Option<Plan>,
    outage: Option<Arc<Outage>>,
    gauges: Arc<Gauges>,
) -> Result<Fed, Failure> {
    let feeding = tokio::task::spawn_blocking(move || {
        let mut producer = client.producer(ProducerOptions::default());
        if let Some(outage) = outage.clone() {
            producer.observe(Box::new(move |slot| outage.acknowledged(slot)));
        }
        let mut tally = Tally::new();
        let rows_per_s = plan.map(|plan| plan.rows_per_s);
        let target = Target { table: TABLE, rows_per_s, ..Target::default() };
        let pump::Finished { pumped, .. } =
            pump::pump(producer, &mut *feed, target, &mut Gate::default(), &gauges, &mut |sent| {
                tally.add(sent.names, sent.rows);
                if let Some(outage) = &outage {
                    outage.sent(sent);
                }
            });
        Fed { pumped, tally, feed }
    });
    let fed = feeding.await.map_err(|error| Failure::failed("demo: feeding", error))?;
    report_skipped(&*fed.feed);
    match &fed.pumped.end {
        Ok(()) => Ok(fed),
        Err(error) => Err(Failure::failed("demo", explain(error))),
    }
}
