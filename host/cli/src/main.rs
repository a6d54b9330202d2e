//! `zepto-host`: runs a node, and has the commands for a cluster.
//!
//! This binary handles arguments, logging and exit codes; `zepto-node` has the node. An error is
//! one line on standard error: `zepto-host: what failed: why; what to do`.
#![forbid(unsafe_code)]

mod args;
mod doctor;
mod run;

// Has no code; its manifest gives all front ends one build of their dependencies.
use zepto_features as _;

use args::{Cli, Command};
use clap::{CommandFactory, Parser};
use std::io::{IsTerminal, Write, stderr};
use std::process::ExitCode;
use std::str::FromStr;
use tokio::runtime::Builder;
use tracing_subscriber::Layer;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_host::command::Command as Tool;
use zepto_host::plugin::{PluginArgs, PluginCommand};
use zepto_host::ucx;

fn main() -> ExitCode {
    let cli = Cli::parse();
    let result = start_logging(&cli).and_then(|()| {
        if is_node(&cli) && !zepto_store::return_large_blocks() {
            tracing::warn!(
                "the allocator keeps freed memory, so large answers may exceed --memory"
            );
        }
        dispatch(cli)
    });
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            if !failure.is_silent() {
                // If standard error is a file on a full disk, only the exit code is left.
                drop(writeln!(stderr(), "zepto-host: {failure}"));
            }
            ExitCode::from(failure.exit_code())
        }
    }
}

fn is_node(cli: &Cli) -> bool {
    matches!(cli.command, None | Some(Command::Run(_)))
}

/// Runs a future on a new runtime, whose threads inherit the cores of this one.
fn block_on(work: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    // The gateway runs commands on other threads, which so need the stack of the main one.
    const STACK_BYTES: usize = 8 << 20;
    let runtime = Builder::new_multi_thread().enable_all().thread_stack_size(STACK_BYTES).build();
    let runtime = runtime.map_err(|error| Failure::failed("cannot start", error))?;
    let result = runtime.block_on(work);
    // Do not wait for the thread that reads standard input.
    runtime.shutdown_background();
    result
}

fn dispatch(cli: Cli) -> Result<(), Failure> {
    match cli.command {
        None => run::run(cli.run),
        Some(Command::Run(args)) => run::run(*args),
        Some(Command::Doctor(args)) => doctor::run(*args),
        Some(Command::Tool(command)) => {
            if command.uses_ucx() {
                ucx::prepare()?;
            }
            block_on(command.run())
        }
        Some(Command::Completions { shell }) => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "zepto-host", &mut script);
            format::print(&String::from_utf8_lossy(&script))
        }
    }
}

/// A command logs only warnings, but `plugin try` also has the lines of its plugin.
fn default_level(cli: &Cli) -> &'static str {
    match &cli.command {
        Some(Command::Tool(tool))
            if matches!(**tool, Tool::Plugin(PluginArgs { command: PluginCommand::Try(_) })) =>
        {
            "warn,zepto_plugin::context=info,zepto_plugin::wasm=info"
        }
        _ if is_node(cli) => "info",
        _ => "warn",
    }
}

/// Sends log lines to standard error. openraft logs each of its steps at `info`, so a plain level
/// shows only its errors.
fn start_logging(cli: &Cli) -> Result<(), Failure> {
    let level = cli.log.as_deref().unwrap_or_else(|| default_level(cli));
    let quiet = zepto_node::QUIET_TARGETS.map(|target| format!("{target}=off")).join(",");
    let level = match level.parse::<LevelFilter>() {
        Ok(LevelFilter::OFF) | Err(_) => level.to_owned(),
        Ok(LevelFilter::ERROR | LevelFilter::WARN) => format!("{level},{quiet}"),
        Ok(_) => format!("{level},openraft=error,{quiet}"),
    };
    let filter = Targets::from_str(&level).map_err(|error| {
        Failure::Usage(format!("log level {level:?}: {error}; write error, warn, info or debug"))
    })?;
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(stderr)
        .with_ansi(stderr().is_terminal())
        // A failed write, such as on a full disk, must not end the thread that logs.
        .log_internal_errors(false);
    tracing_subscriber::registry().with(lines.with_filter(filter)).init();
    Ok(())
}
