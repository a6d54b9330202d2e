//! Measures very many symbols: subscriptions to them, their memory, and commands.

use crate::beside;
use crate::compare::Settings;
use crate::failure::{Context as _, Result, check_interrupted, fail};
use crate::figures::Figures;
use crate::machine::{self, Disturbance};
use crate::nodes::{ANSWER_WITHIN, Nodes, NodesArgs, Setup};
use clap::Args;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::time::{Duration, Instant};
use zepto_client::scan::Symbols;
use zepto_client::subscriber::Event;
use zepto_client::{ProducerOptions, Subscriber, SubscriberOptions};

/// The start of every name. Nothing else in the output of a command has this character.
const MARK: u8 = b'Q';
/// Names that are issued in one call.
const NAMES_AT_ONCE: usize = 100_000;
/// Time for threads to fall asleep.
const SETTLE_FOR: Duration = Duration::from_millis(500);
/// Time in which wakeups are counted.
const IDLE_FOR: Duration = Duration::from_secs(2);
const MEMORY: u64 = 16 << 30;

/// Measure subscriptions to many symbols, and the wakeups while they are idle
#[derive(Args, Clone, Debug)]
pub struct SubscribeArgs {
    /// Symbols of the subscription
    #[arg(long, value_name = "N", default_value_t = 100_000)]
    symbols: usize,
    #[command(flatten)]
    nodes: NodesArgs,
}

/// Measure the memory of many symbols with one tick each, and commands that cover them all
#[derive(Args, Clone, Debug)]
pub struct SymbolsArgs {
    /// Symbols of the node
    #[arg(long, value_name = "N", default_value_t = 10_000_000)]
    symbols: usize,
    #[command(flatten)]
    nodes: NodesArgs,
}

fn name(number: usize) -> String {
    format!("{}{number:08}", char::from(MARK))
}

fn issue(nodes: &Nodes, symbols: usize) -> Result<Vec<u32>> {
    let (client, runtime) = nodes.with_runtime()?;
    let mut ids = Vec::with_capacity(symbols);
    while ids.len() < symbols {
        check_interrupted()?;
        let names: Vec<String> = (ids.len()..symbols).take(NAMES_AT_ONCE).map(name).collect();
        ids.extend(runtime.block_on(client.intern(&names, 6 * ANSWER_WITHIN)).doing("names")?);
    }
    Ok(ids)
}

fn store_one_tick_each(nodes: &Nodes, ids: &[u32]) -> Result<()> {
    let mut producer = nodes.client()?.producer(ProducerOptions::default());
    beside::store(&mut producer, ids.iter().zip(0..).map(|(id, at)| beside::tick(at, &[*id])))
}

/// Measures subscriptions on three nodes with two copies, and prints the figures.
pub fn subscribe(settings: Settings, args: &SubscribeArgs) -> Result<()> {
    let nodes = beside::cluster(&args.nodes.prepare()?, 3, 2)?;
    let (client, runtime) = nodes.with_runtime()?;
    let ids = issue(&nodes, args.symbols)?;
    store_one_tick_each(&nodes, &ids)?;
    let mut figures = Figures::default();
    let mut disturbance = Disturbance::default();
    for _ in 0..settings.rounds {
        wakeups(&mut figures, &nodes, "no subscriber", || {
            std::thread::sleep(IDLE_FOR);
            Ok(())
        })?;
        disturbance.look();
        let named = Symbols::Named((0..args.symbols).map(name).collect());
        let prefix = Symbols::Prefix(char::from(MARK).into());
        for (how, symbols) in [("by name", named), ("by prefix", prefix)] {
            let begun = Instant::now();
            let subscriber = runtime.block_on(client.subscriber(SubscriberOptions::of(symbols)));
            let mut subscriber = subscriber.doing("subscribing")?;
            figures.add("until the call returns, ms", how, begun.elapsed().as_secs_f64() * 1e3);
            store_one_tick_each(&nodes, &ids)?;
            receive_one_tick_each(&mut subscriber, &ids)?;
            let case = "until a new tick of every symbol is sent and delivered, too, ms";
            figures.add(case, how, begun.elapsed().as_secs_f64() * 1e3);
            wakeups(&mut figures, &nodes, how, || match subscriber.wait(IDLE_FOR) {
                None => Ok(()),
                Some(event) => fail(format!("an idle subscriber got {event:?}")),
            })?;
        }
    }
    figures.print(settings);
    disturbance.print(settings);
    Ok(())
}

fn receive_one_tick_each(subscriber: &mut Subscriber, ids: &[u32]) -> Result<()> {
    let mut received = Vec::with_capacity(ids.len());
    while received.len() < ids.len() {
        match subscriber.wait(ANSWER_WITHIN) {
            Some(Event::Ticks) => received.extend(subscriber.ticks().iter().map(|t| t.symbol)),
            other => return fail(format!("after {} ticks came {other:?}", received.len())),
        }
    }
    let mut sent = ids.to_vec();
    sent.sort_unstable();
    received.sort_unstable();
    if received == sent { Ok(()) } else { fail("the subscriber got other ticks than were sent") }
}

/// Counts how often threads fall asleep during `idle`. This thread does so at least once.
fn wakeups(
    figures: &mut Figures,
    nodes: &Nodes,
    how: &str,
    idle: impl FnOnce() -> Result<()>,
) -> Result<()> {
    check_interrupted()?;
    let of_nodes = |threads| -> Result<u64> {
        nodes.all().iter().map(|node| machine::sleeps(node.process(), threads)).sum()
    };
    let count = || -> Result<[u64; 4]> {
        let own = machine::status("/proc/thread-self", machine::SLEEPS)?;
        let all = machine::sleeps(std::process::id(), "")?;
        Ok([own, all - own, of_nodes("zepto-shard")?, of_nodes("")?])
    };
    std::thread::sleep(SETTLE_FOR);
    let before = count()?;
    idle()?;
    let threads = ["the waiting thread", "the client's other threads", "the shards", "the nodes"];
    for ((threads, before), after) in threads.into_iter().zip(before).zip(count()?) {
        let case = format!("wakeups of {threads} in {} s", IDLE_FOR.as_secs());
        figures.add(&case, how, after.saturating_sub(before) as f64);
    }
    Ok(())
}

/// Measures one node with many symbols, and prints the figures.
pub fn commands(settings: Settings, args: &SymbolsArgs) -> Result<()> {
    let nodes = Nodes::start(Setup::new(args.nodes.prepare()?, 1, "default", MEMORY), 1)?;
    let process = format!("/proc/{}", nodes.all()[0].process());
    let resident = || machine::status(&process, "VmRSS").map(|kib| kib as f64 * 1024.0);
    let mut figures = Figures::default();
    let symbols = args.symbols as f64;
    let empty = resident()?;
    let begun = Instant::now();
    let ids = issue(&nodes, args.symbols)?;
    figures.add("seconds", "issue the ids", begun.elapsed().as_secs_f64());
    let named = resident()?;
    let begun = Instant::now();
    store_one_tick_each(&nodes, &ids)?;
    figures.add("seconds", "store the ticks", begun.elapsed().as_secs_f64());
    figures.add("resident bytes", "a name", (named - empty) / symbols);
    figures.add("resident bytes", "a series with one tick", (resident()? - named) / symbols);
    for _ in 0..settings.rounds {
        let begun = Instant::now();
        let count = nodes.command(&["query", "count"])?;
        figures.add("seconds", "query count --json", begun.elapsed().as_secs_f64());
        if count["ticks"] != args.symbols {
            return fail(format!("{} ticks were stored, but the count is {count}", args.symbols));
        }
        for command in ["query summary --json", "symbols"] {
            list(&mut figures, &nodes, command, args.symbols)?;
        }
    }
    figures.print(settings);
    Ok(())
}

/// Runs a command that prints the name of every symbol once.
fn list(figures: &mut Figures, nodes: &Nodes, command: &str, symbols: usize) -> Result<()> {
    check_interrupted()?;
    let begun = Instant::now();
    let child = nodes.program().args(command.split(' ')).stdout(Stdio::piped()).spawn();
    let mut child = child.doing(command)?;
    let Some(output) = child.stdout.take() else { return fail("a command without output") };
    let mut output = BufReader::new(output);
    let process = format!("/proc/{}", child.id());
    let mut names = 0;
    let mut most_kib = 0;
    while !output.fill_buf().doing(command)?.is_empty() {
        // Read while the command waits for this pipe; once it has ended, the figure is gone.
        if names % (symbols / 20).max(1) == 0 {
            most_kib = most_kib.max(machine::status(&process, "VmHWM").unwrap_or(0));
        }
        output.skip_until(MARK).doing(command)?;
        names += 1;
    }
    // The last piece ends with the output, not with a name.
    if !child.wait().doing(command)?.success() || names != symbols + 1 {
        return fail(format!("`{command}` printed {} of {symbols} names", names.max(1) - 1));
    }
    figures.add("seconds", command, begun.elapsed().as_secs_f64());
    figures.add("most resident MB of the command", command, most_kib as f64 * 1024.0 / 1e6);
    Ok(())
}
