//! Measures the start of a node from its journal, and the size of checkpoints.
//!
//! One node with one shard is killed and started again. Its checkpoints are in the page cache then,
//! as after any crash of a process. A start without ticks shows what is not replay.

use crate::beside::Load;
use crate::compare::{Settings, median};
use crate::failure::{Context as _, Result, fail};
use crate::machine;
use crate::nodes::{self, Nodes, Setup};
use crate::server::{self, wait_until};
use clap::Args;
use serde_json::json;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const MEMORY: u64 = 8 << 30;
/// Time for a start, a checkpoint or a count.
const WITHIN: Duration = Duration::from_secs(120);
const CHECKPOINT_BYTES: &str = "zepto_journal_checkpoint_bytes";

/// Measure the start of a node from its journal, and the size of checkpoints
#[derive(Args, Clone, Debug)]
pub struct ReplayArgs {
    /// Ticks of the smaller journal; the larger one has ten times as many
    #[arg(
        long,
        value_name = "N",
        default_value_t = 3_000_000,
        value_parser = clap::value_parser!(u64).range(1000..=10_000_000)
    )]
    ticks: u64,
    /// File of ticks whose checkpoint is measured, in any format of `zepto-host feed`
    #[arg(long, value_name = "FILE")]
    input: Option<PathBuf>,
    /// Path of zepto-host; without it, a program beside this one is used, or built
    #[arg(long, value_name = "ZEPTO-HOST")]
    nodes: Option<PathBuf>,
}

/// One start.
struct Start {
    /// From the start of the process until the node is ready.
    seconds: f64,
    /// The processor time of all its threads until then.
    processor_seconds: f64,
    /// Bytes of the journal after its last checkpoint, and of the checkpoints.
    log_bytes: f64,
    checkpoint_bytes: f64,
}

/// Runs the measurements, and prints the figures.
pub fn run(settings: Settings, args: &ReplayArgs) -> Result<()> {
    machine::pin_to_two_cores();
    let program = nodes::program(args.nodes.as_deref())?;
    eprintln!("{}: {}", program.display(), server::version(&program));
    let mut sizes = [0, args.ticks, 10 * args.ticks].map(|ticks| (ticks, Vec::new()));
    for round in 1..=settings.rounds {
        eprintln!("round {round} of {}", settings.rounds);
        for (ticks, starts) in &mut sizes {
            starts.push(start(&program, *ticks)?);
        }
    }
    let medians = sizes.map(|(ticks, starts)| (ticks, Start::median(&starts)));
    for (ticks, start) in &medians {
        start.print(settings, *ticks, &medians[0].1);
    }
    args.input.as_ref().map_or(Ok(()), |input| checkpoint(settings, &program, input))
}

fn one_node(program: &Path, journal: &str) -> Result<Nodes> {
    let mut setup = Setup::new(program.to_owned(), 1, "fast", MEMORY);
    setup.flags.extend(["--shards=1".into(), format!("--journal={journal}")]);
    Nodes::start(setup, 1)
}

fn start(program: &Path, ticks: u64) -> Result<Start> {
    let mut nodes = one_node(program, "on")?;
    drop(Load::new(&nodes, ticks)?);
    let log_bytes = total(&nodes, "zepto_journal_log_bytes")?;
    let checkpoint_bytes = total(&nodes, CHECKPOINT_BYTES)?;
    nodes.kill(0)?;
    let begun = Instant::now();
    nodes.restart(0)?;
    wait_until("the node being ready", WITHIN, || Ok(total(&nodes, "zepto_node_ready")? > 0.0))?;
    let seconds = begun.elapsed().as_secs_f64();
    let processor_seconds = nodes.processor_seconds()?;
    match stored(&nodes)? {
        back if back == ticks => {
            Ok(Start { seconds, processor_seconds, log_bytes, checkpoint_bytes })
        }
        back => fail(format!("{ticks} ticks acknowledged, {back} there after the start")),
    }
}

/// Switches the journal on after the feed, so that one checkpoint has the whole file.
fn checkpoint(settings: Settings, program: &Path, input: &Path) -> Result<()> {
    let nodes = one_node(program, "off")?;
    let input = input.display().to_string();
    nodes.command(&["feed", &input])?;
    nodes.command(&["journal", "on"])?;
    let mut bytes = 0.0;
    wait_until("the first checkpoint", WITHIN, || {
        bytes = total(&nodes, CHECKPOINT_BYTES)?;
        Ok(bytes > 0.0)
    })?;
    let ticks = stored(&nodes)?;
    let each = bytes / ticks as f64;
    if settings.json {
        println!("{}", json!({ "checkpoint": input, "ticks": ticks, "bytes_per_tick": each }));
    } else {
        println!("checkpoint of {input}: {ticks} ticks, {bytes} bytes, {each:.2} bytes a tick");
    }
    Ok(())
}

/// The sum of the samples of a metric.
fn total(nodes: &Nodes, metric: &str) -> Result<f64> {
    Ok(nodes.samples(metric)?.iter().map(|(_, value)| value).sum())
}

/// The ticks that a query finds.
fn stored(nodes: &Nodes) -> Result<u64> {
    let (client, runtime) = nodes.with_runtime()?;
    let all = runtime.block_on(client.within(WITHIN).summaries()).doing("counting the ticks")?;
    Ok(all.rows.iter().map(|(_, _, summary)| summary.ticks).sum())
}

impl Start {
    fn median(starts: &[Self]) -> Self {
        let of = |figure: fn(&Self) -> f64| median(&starts.iter().map(figure).collect::<Vec<_>>());
        Self {
            seconds: of(|start| start.seconds),
            processor_seconds: of(|start| start.processor_seconds),
            log_bytes: of(|start| start.log_bytes),
            checkpoint_bytes: of(|start| start.checkpoint_bytes),
        }
    }

    /// Rates count only the time beyond that of the start without ticks, if there is any.
    fn print(&self, settings: Settings, ticks: u64, empty: &Self) {
        let Self { seconds, processor_seconds, log_bytes, checkpoint_bytes } = self;
        let rate = |seconds: f64| (seconds > 0.0).then(|| ticks as f64 / seconds);
        let per_second = rate(seconds - empty.seconds);
        let per_core = rate(processor_seconds - empty.processor_seconds);
        if settings.json {
            let line = json!({
                "start": ticks, "seconds": seconds, "processor_seconds": processor_seconds,
                "ticks_per_s": per_second, "ticks_per_processor_s": per_core,
                "log_bytes": log_bytes, "checkpoint_bytes": checkpoint_bytes,
            });
            println!("{line}");
            return;
        }
        let [per_second, per_core] = [per_second, per_core]
            .map(|rate| rate.map_or("-".into(), |rate| format!("{:.2} M", rate / 1e6)));
        println!(
            "{ticks:>10} ticks ({:.0} MB of checkpoints, {:.0} MB after them): ready after \
             {seconds:.2} s, {processor_seconds:.2} s of processor; ticks/s {per_second}, for each \
             core {per_core}",
            checkpoint_bytes / 1e6,
            log_bytes / 1e6,
        );
    }
}
