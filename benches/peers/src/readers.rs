//! Measures what a producer notices of a scan, and of a subscriber that takes no ticks.

use crate::beside::LoadArgs;
use crate::compare::Settings;
use crate::failure::{Context as _, Result, check_interrupted, fail};
use crate::machine;
use crate::nodes::{ANSWER_WITHIN, Nodes};
use clap::Args;
use std::time::{Duration, Instant};
use zepto_client::SubscriberOptions;
use zepto_client::scan::{Selection, Symbols};
use zepto_client::subscriber::Event;

/// Measure the effect of a scan and of a stalled subscriber on producers
#[derive(Args, Clone, Debug)]
pub struct ReadersArgs {
    /// Seconds for which the scans go on, and the subscriber stalls
    #[arg(long, value_name = "S", default_value = "2", value_parser = machine::seconds)]
    seconds: Duration,
    #[command(flatten)]
    load: LoadArgs,
}

/// Runs both measurements, and prints the figures.
pub fn run(settings: Settings, args: &ReadersArgs) -> Result<()> {
    let program = args.load.prepare()?;
    let lasts = args.seconds;
    args.load.measure(settings, &program, "scans", &|nodes| scans(nodes, lasts))?;
    args.load.measure(settings, &program, "a stalled subscriber", &|nodes| stall(nodes, lasts))
}

/// Reads all ticks of one cut as fast as possible, again and again.
fn scans(nodes: &Nodes, lasts: Duration) -> Result<()> {
    let (client, runtime) = nodes.with_runtime()?;
    runtime.block_on(async {
        let begun = Instant::now();
        let mut total = 0;
        let cut = client.cut().await.doing("the cut")?;
        while begun.elapsed() < lasts {
            check_interrupted()?;
            let scan = client.scan_at(&cut, Selection::of(Symbols::All)).await;
            let mut scan = scan.doing("the scan")?;
            let mut rows = 0;
            let stored = scan.count().await.doing("the count")?;
            while let Some(block) = scan.next_block().await.doing("the scan")? {
                rows += block.len() as u64;
            }
            if rows != stored {
                return fail(format!("a scan gave {rows} of {stored} ticks"));
            }
            total += rows;
        }
        let rate = total as f64 / begun.elapsed().as_secs_f64() / 1e6;
        eprintln!("the scans read {rate:.1} M ticks/s");
        Ok(())
    })
}

/// Subscribes to all symbols, and looks for ticks only after the time.
fn stall(nodes: &Nodes, lasts: Duration) -> Result<()> {
    let (client, runtime) = nodes.with_runtime()?;
    let subscriber = runtime.block_on(client.subscriber(SubscriberOptions::of(Symbols::All)));
    let mut subscriber = subscriber.doing("subscribing")?;
    std::thread::sleep(lasts);
    match subscriber.wait(ANSWER_WITHIN) {
        Some(Event::Ticks) => Ok(()),
        other => fail(format!("the subscriber got {other:?} instead of ticks")),
    }
}
