//! Kills nodes, and measures how soon they are declared dead and their partitions take ticks again.
//!
//! There are three real nodes, and watched partitions for every pair of members. Each run kills a
//! node that owns watched partitions with SIGKILL. Every survivor is polled until one shows the
//! node as DEAD, and every watched partition of the node until it acknowledges a tick that was
//! offered after the kill. Then the node restarts, and gets its copies before the next run. With
//! one copy, no other node can take over, so the node restarts as soon as it is declared dead.

use crate::compare::Settings;
use crate::failure::{Context as _, Failure, Result, check_interrupted, fail};
use crate::nodes::{self, ANSWER_WITHIN, Nodes, Setup, describe, is_complete, is_fair};
use crate::server::wait_until;
use crate::watch::Watch;
use crate::{machine, server};
use clap::{Args, ValueEnum};
use serde_json::json;
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread::sleep;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;
use zepto_cluster::topology::MemberState;
use zepto_core::{NodeId, PartitionId};

const NODES: usize = 3;
const MEMORY: u64 = 2 << 30;
/// Time between two status requests to a survivor, and for each answer.
const ASK_EVERY: Duration = Duration::from_millis(5);
const STATUS_WITHIN: Duration = Duration::from_millis(500);
/// Time for the partitions of a dead node to take ticks again.
const RECOVER_WITHIN: Duration = Duration::from_secs(60);
/// Time for a restarted node to get its copies.
const FILL_WITHIN: Duration = Duration::from_secs(180);
/// The cluster is stable if the placement has not changed for this time.
const STABLE_AFTER: Duration = Duration::from_secs(1);
/// The same while a member owns less than its share.
const STABLE_AFTER_UNFAIR: Duration = Duration::from_secs(10);
const CHECK_EVERY: Duration = Duration::from_millis(1);

/// Kill nodes, and measure until they are declared dead and their partitions take ticks again
#[derive(Args, Clone, Debug)]
pub struct FailoverArgs {
    /// Number of kills for each profile
    #[arg(long, value_name = "N", default_value = "20")]
    runs: NonZeroU16,
    /// Profile of the failure detector
    #[arg(long, value_delimiter = ',', default_value = "fast")]
    profile: Vec<Profile>,
    /// Path of zepto-host; without it, a program beside this one is used, or built
    #[arg(long, value_name = "ZEPTO-HOST")]
    nodes: Option<PathBuf>,
    /// Copies of every partition
    #[arg(
        long,
        value_name = "N",
        default_value_t = 2,
        value_parser = clap::value_parser!(u8).range(1..=2)
    )]
    copies: u8,
    /// Nodes to kill
    #[arg(long, default_value = "any")]
    victims: Victims,
    /// Number of watched partitions for each group of members that hold the same partitions
    #[arg(
        long,
        value_name = "N",
        default_value_t = 6,
        value_parser = clap::value_parser!(u8).range(1..=32)
    )]
    watched: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Profile {
    /// Dead after 2 s
    Fast,
    /// Dead after 10 s
    Default,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Victims {
    /// Each node, one after another
    Any,
    /// The leader of the control log
    Leader,
    /// Nodes that do not lead the control log
    Followers,
}

/// The result of one kill, with times in seconds since the kill.
struct Run {
    victim: String,
    was_leader: bool,
    owned: usize,
    detected: f64,
    /// When the last watched partition that the node owned took ticks again.
    recovered: f64,
    /// The same for partitions that the node had a replica of, if there are any.
    replicas_recovered: Option<f64>,
    /// Time from the restart until the node had its copies.
    filled: f64,
}

/// Runs all kills, and prints the figures.
pub fn run(settings: Settings, args: &FailoverArgs) -> Result<()> {
    machine::pin_to_two_cores();
    let program = nodes::program(args.nodes.as_deref())?;
    eprintln!("{}: {}", program.display(), server::version(&program));
    for profile in &args.profile {
        let name = if *profile == Profile::Fast { "fast" } else { "default" };
        let setup = Setup::new(program.clone(), args.copies, name, MEMORY);
        let mut nodes = Nodes::start(setup, NODES)?;
        let mut watch = Watch::start(&nodes, args.watched.into())?;
        let mut runs = Vec::new();
        let done = (0..usize::from(args.runs.get())).try_for_each(|number| {
            wait_until_stable(&mut nodes, &mut watch, args.copies)?;
            let victim = victim(&nodes, &watch, args.victims, number)?;
            let run = kill(&mut nodes, &mut watch, args.copies, victim)?;
            eprintln!("run {} of {}: {}", number + 1, args.runs, describe_run(&run));
            runs.push(run);
            Ok(())
        });
        // Also print the runs before a failure.
        print(settings, name, &runs, watch.refused());
        done?;
    }
    Ok(())
}

/// Waits until all copies exist, nothing moves, and every watched partition acknowledges.
fn wait_until_stable(nodes: &mut Nodes, watch: &mut Watch, copies: u8) -> Result<()> {
    let client = nodes.client()?.clone();
    let mut index = 0;
    let mut since = Instant::now();
    let waited = wait_until("all copies there and nothing moving", FILL_WITHIN, || {
        nodes.check()?;
        watch.check()?;
        let view = client.view();
        if !is_complete(view.placement(), NODES, copies) || view.index() != index {
            (index, since) = (view.index(), Instant::now());
        }
        Ok(since.elapsed()
            > if is_fair(view.placement()) { STABLE_AFTER } else { STABLE_AFTER_UNFAIR })
    });
    waited.map_err(|Failure(why)| {
        Failure(format!("{why} ({})", describe(client.view().placement())))
    })?;
    watch.mark()?;
    wait_until("every watched partition acknowledging", RECOVER_WITHIN, || {
        watch.check()?;
        Ok((0..watch.partitions().len()).all(|index| watch.acknowledged(index).is_some()))
    })
}

/// The node to kill, and whether it leads the control log.
fn victim(
    nodes: &Nodes,
    watch: &Watch,
    victims: Victims,
    number: usize,
) -> Result<(usize, NodeId, bool)> {
    let (client, runtime) = nodes.with_runtime()?;
    let view = client.view();
    for index in (0..NODES).map(|offset| (number + offset) % NODES) {
        let node = &nodes.all()[index];
        let status = runtime.block_on(client.status_at(&node.address, ANSWER_WITHIN));
        let leads = status.doing("asking for the status")?.leader;
        let wanted = match victims {
            Victims::Any => true,
            Victims::Leader => leads,
            Victims::Followers => !leads,
        };
        let Some(member) = view.placement().member_named(&node.name) else { continue };
        let owns =
            |partition: &PartitionId| view.owner(*partition).is_some_and(|o| o.id == member.id);
        if wanted && watch.partitions().iter().any(owns) {
            return Ok((index, member.id, leads));
        }
    }
    fail("no node that may be killed owns a watched partition")
}

/// Kills a node, and waits until it is back.
fn kill(
    nodes: &mut Nodes,
    watch: &mut Watch,
    copies: u8,
    (index, id, was_leader): (usize, NodeId, bool),
) -> Result<Run> {
    let held = Held::of(nodes, watch, id)?;
    let survivors = Survivors::ask(nodes, index, id)?;
    let killed = Instant::now();
    nodes.kill(index)?;
    watch.mark()?;
    let mut detected = None;
    let mut restarted = None;
    let (recovered, replicas_recovered) = loop {
        check_interrupted()?;
        watch.check()?;
        detected = detected.or_else(|| survivors.dead.try_recv().ok());
        if detected.is_some() && copies == 1 && restarted.is_none() {
            restarted = Some(Instant::now());
            nodes.restart(index)?;
        }
        let last = (
            last_acknowledged(watch, &held.owned),
            last_acknowledged(watch, &held.replicas),
            detected,
        );
        if let (Some(owned), Some(replicas), Some(_)) = last {
            break (owned, replicas);
        }
        if killed.elapsed() > RECOVER_WITHIN {
            return fail(overdue(nodes, watch, index, &held, detected.is_some()));
        }
        sleep(CHECK_EVERY);
    };
    drop(survivors);
    let begun = restarted.unwrap_or_else(Instant::now);
    if restarted.is_none() {
        nodes.restart(index)?;
    }
    wait_until_filled(nodes, watch, copies, id)?;
    let since = |at: Instant| at.saturating_duration_since(killed).as_secs_f64();
    Ok(Run {
        victim: nodes.all()[index].name.clone(),
        was_leader,
        owned: held.owned.len(),
        detected: detected.map_or(0.0, since),
        recovered: recovered.map_or(0.0, since),
        replicas_recovered: replicas_recovered.map(since),
        filled: begun.elapsed().as_secs_f64(),
    })
}

/// The indexes of the watched partitions that a node owns, and of those that it has a replica of.
struct Held {
    owned: Vec<usize>,
    replicas: Vec<usize>,
}

impl Held {
    fn of(nodes: &Nodes, watch: &Watch, id: NodeId) -> Result<Self> {
        let view = nodes.client()?.view();
        let mut held = Self { owned: Vec::new(), replicas: Vec::new() };
        for (index, partition) in watch.partitions().iter().enumerate() {
            let Some(assignment) = view.placement().assignment(*partition) else { continue };
            if assignment.owner() == Some(id) {
                held.owned.push(index);
            } else if assignment.replicas().any(|node| node == id) {
                held.replicas.push(index);
            }
        }
        Ok(held)
    }
}

/// When the last of some partitions acknowledged again, once all have; `Some(None)` if there are
/// none.
fn last_acknowledged(watch: &Watch, places: &[usize]) -> Option<Option<Instant>> {
    let recovered =
        places.iter().map(|index| watch.acknowledged(*index)).collect::<Option<Vec<_>>>()?;
    Some(recovered.into_iter().max())
}

/// Describes a cluster that has not recovered in time.
fn overdue(nodes: &Nodes, watch: &Watch, index: usize, held: &Held, is_dead: bool) -> String {
    let all = held.owned.iter().chain(&held.replicas);
    let silent = all.clone().filter(|index| watch.acknowledged(**index).is_none()).count();
    let placement = nodes.client().map(|client| describe(client.view().placement()));
    format!(
        "{} s after the kill of {}: declared dead: {is_dead}; {silent} of {} watched partitions \
         acknowledge nothing ({})",
        RECOVER_WITHIN.as_secs(),
        nodes.all()[index].name,
        all.count(),
        placement.unwrap_or_default(),
    )
}

/// Waits until a restarted node holds copies again, and no partition lacks a copy.
fn wait_until_filled(nodes: &mut Nodes, watch: &mut Watch, copies: u8, id: NodeId) -> Result<()> {
    let client = nodes.client()?.clone();
    let waited = wait_until("the copies of the restarted node", FILL_WITHIN, || {
        nodes.check()?;
        watch.check()?;
        let view = client.view();
        let holds = view.placement().assignments.iter().any(|assignment| {
            assignment.owner() == Some(id) || assignment.replicas().any(|node| node == id)
        });
        Ok(is_complete(view.placement(), NODES, copies) && holds)
    });
    waited
        .map_err(|Failure(why)| Failure(format!("{why} ({})", describe(client.view().placement()))))
}

/// Polls the survivors until one of them shows a node as DEAD.
struct Survivors {
    /// Receives when that was.
    dead: Receiver<Instant>,
    tasks: Vec<JoinHandle<()>>,
}

impl Survivors {
    fn ask(nodes: &Nodes, victim: usize, id: NodeId) -> Result<Self> {
        let (client, runtime) = nodes.with_runtime()?;
        let incarnation = client.view().placement().member(id).map(|member| member.incarnation);
        let (sender, dead) = sync_channel(NODES);
        let survivors = nodes.all().iter().enumerate().filter(|(index, _)| *index != victim);
        let task = |address: String| {
            let client = client.clone();
            let sender = sender.clone();
            runtime.spawn(async move {
                loop {
                    let status = client.status_at(&address, STATUS_WITHIN).await;
                    let is_dead = status.is_ok_and(|status| {
                        status.members.iter().any(|member| {
                            let same = member.node == id && Some(member.incarnation) == incarnation;
                            same && member.state == MemberState::Dead
                        })
                    });
                    if is_dead {
                        // Only the first message is read, and the channel has room for all.
                        sender.try_send(Instant::now()).ok();
                        return;
                    }
                    tokio::time::sleep(ASK_EVERY).await;
                }
            })
        };
        let tasks = survivors.map(|(_, node)| task(node.address.clone())).collect();
        Ok(Self { dead, tasks })
    }
}

impl Drop for Survivors {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

fn describe_run(run: &Run) -> String {
    let replicas = run.replicas_recovered.map(|s| format!(", those it replicated after {s:.3} s"));
    format!(
        "{}{} killed, dead after {:.3} s, its {} watched partitions take ticks after {:.3} s{}; \
         filled {:.3} s after its start",
        run.victim,
        if run.was_leader { " (leads the log)" } else { "" },
        run.detected,
        run.owned,
        run.recovered,
        replicas.unwrap_or_default(),
        run.filled,
    )
}

/// The name of a figure, and its value in each run that has it.
type Column = (&'static str, fn(&Run) -> Option<f64>);

const COLUMNS: [Column; 4] = [
    ("declared dead", |run| Some(run.detected)),
    ("all its partitions take ticks", |run| Some(run.recovered)),
    ("all partitions it replicated take ticks", |run| run.replicas_recovered),
    ("started again until filled", |run| Some(run.filled)),
];

fn print(settings: Settings, profile: &str, runs: &[Run], refused: u64) {
    let rows = COLUMNS.iter().filter_map(|(what, of)| {
        let mut figures: Vec<f64> = runs.iter().filter_map(of).collect();
        figures.sort_by(f64::total_cmp);
        Some((*what, *figures.get(figures.len() / 2)?, *figures.last()?))
    });
    let leaders = runs.iter().filter(|run| run.was_leader).count();
    if settings.json {
        let rows = rows.map(
            |(what, median, worst)| json!({ "what": what, "median_s": median, "worst_s": worst }),
        );
        let rows: Vec<_> = rows.collect();
        println!(
            "{}",
            json!({ "failover": profile, "runs": runs.len(), "leaders": leaders,
                "refused": refused, "figures": rows })
        );
        return;
    }
    println!(
        "failover, profile {profile}, {} kills, {leaders} of them of the log's leader, {refused} \
         ticks refused: seconds, median and worst",
        runs.len()
    );
    for (what, median, worst) in rows {
        println!("  {what:<42}{median:>8.3}{worst:>8.3}");
    }
}
