//! Compares zepto with other products and with the limits of the machine, in one run.
//!
//! Run `cargo run --release -- all` in this folder; see benches/README.md. Each operation is
//! measured alternately with its limit and with its peers. Compare the ratios, not the times. The
//! machine needs two cores and should run nothing else.
#![forbid(unsafe_code)]

#[cfg(feature = "aeron")]
mod aeron;
mod beside;
mod cluster;
mod compare;
mod failover;
mod failure;
mod figures;
mod histogram;
mod hop;
mod lane;
mod machine;
mod moves;
mod nodes;
mod percentiles;
mod readers;
mod reading;
mod replay;
mod route;
mod rpc;
mod server;
mod snapshots;
mod store;
mod storm;
mod symbols;
mod watch;

use clap::{Parser, Subcommand};
use cluster::{delivery, journal, latency, throughput};
use compare::Settings;
use failure::{Failure, Result};
use std::ffi::OsString;
use std::num::NonZeroU16;
use std::process::ExitCode;

/// Compare zepto with other products
#[derive(Parser)]
#[command(after_help = "Nodes keep a journal in TMPDIR. ZEPTO_JOURNAL=off measures them without.")]
struct Arguments {
    #[command(subcommand)]
    what: Command,
    /// Measurements of each contender; the median is shown
    #[arg(long, global = true, default_value = "5")]
    rounds: NonZeroU16,
    /// One JSON object per operation
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Subcommand)]
enum Command {
    /// The four operations below
    All,
    /// Find the owner of a symbol
    Route,
    /// Send messages between two processes over shared memory
    Lane,
    /// Append and query ticks
    Store,
    /// Call a server over TCP
    Rpc,
    Cluster(throughput::ClusterArgs),
    Latency(latency::LatencyArgs),
    Last(latency::LastArgs),
    Journal(journal::JournalArgs),
    Replay(replay::ReplayArgs),
    Hop(hop::HopArgs),
    Failover(failover::FailoverArgs),
    Moves(moves::MovesArgs),
    Snapshots(snapshots::SnapshotsArgs),
    Storm(storm::StormArgs),
    Reading(reading::ReadingArgs),
    Readers(readers::ReadersArgs),
    Delivery(delivery::DeliveryArgs),
    Subscribe(symbols::SubscribeArgs),
    Symbols(symbols::SymbolsArgs),
    /// Run a server that ends with its parent
    #[command(hide = true)]
    Exec {
        /// Program and arguments
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        command: Vec<OsString>,
    },
    /// Run the other side of a measurement
    #[command(hide = true)]
    Serve {
        /// Name of the measurement
        what: String,
        /// Name or port of the connection
        name: String,
    },
}

fn main() -> ExitCode {
    let Arguments { what, rounds, json } = Arguments::parse();
    let settings = Settings { rounds: rounds.get().into(), json };
    let done = match &what {
        Command::Serve { what, name } => {
            let serve = if what.starts_with("rpc") { rpc::serve } else { lane::serve };
            serve(what, name);
            Ok(())
        }
        Command::Exec { command } => Err(server::exec_server(command)),
        Command::Cluster(args) => with_servers(|| throughput::run(settings, args)),
        Command::Latency(args) => with_servers(|| latency::acknowledgements(settings, args)),
        Command::Last(args) => with_servers(|| latency::last(settings, args)),
        Command::Journal(args) => with_servers(|| journal::run(settings, args)),
        Command::Replay(args) => with_servers(|| replay::run(settings, args)),
        Command::Hop(args) => with_servers(|| hop::run(settings, args)),
        Command::Failover(args) => with_servers(|| failover::run(settings, args)),
        Command::Moves(args) => with_servers(|| moves::run(settings, args)),
        Command::Snapshots(args) => with_servers(|| snapshots::run(settings, args)),
        Command::Storm(args) => with_servers(|| storm::run(settings, args)),
        Command::Reading(args) => with_servers(|| reading::run(settings, args)),
        Command::Readers(args) => with_servers(|| readers::run(settings, args)),
        Command::Delivery(args) => with_servers(|| delivery::run(settings, args)),
        Command::Subscribe(args) => with_servers(|| symbols::subscribe(settings, args)),
        Command::Symbols(args) => with_servers(|| symbols::commands(settings, args)),
        operations => {
            compare_operations(settings, operations);
            Ok(())
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(Failure(why)) => {
            eprintln!("{why}");
            ExitCode::FAILURE
        }
    }
}

/// Runs a measurement that stops its servers and removes their directories even when interrupted.
fn with_servers(measure: impl FnOnce() -> Result<()>) -> Result<()> {
    failure::listen()?;
    measure()
}

fn compare_operations(settings: Settings, what: &Command) {
    machine::pin(machine::NEAR);
    let is = |operation: &Command| {
        core::mem::discriminant(operation) == core::mem::discriminant(what)
            || matches!(what, Command::All)
    };
    if is(&Command::Route) {
        route::run(settings);
    }
    if is(&Command::Lane) {
        lane::run(settings);
    }
    if is(&Command::Store) {
        store::run(settings);
    }
    if is(&Command::Rpc) {
        rpc::run(settings);
    }
}
