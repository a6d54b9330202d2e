//! One acknowledged hop between two processes that spin, each on its own core.
//!
//! For zepto, one side is a C++ program whose thread is the producer and polls the owner, and the
//! other side is the replica. The program uses libzepto, so that this crate need not link a node.

#[cfg(feature = "aeron")]
use crate::aeron::{Medium, Pair};
use crate::compare::Settings;
use crate::failure::{Context as _, Result, fail};
use crate::machine::{self, Disturbance, FAR, NEAR};
use crate::nodes::{self, ANSWER_WITHIN, Nodes, Setup};
use crate::percentiles::{Percentiles, Table};
use crate::server::{self, Output, Server, wait_until};
use clap::Args;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const CASE: &str = "64 bytes until acknowledged, one at a time, a core for each side";
const MEMORY: u64 = 1 << 30;
const POLLED: &str = include_str!("../../capi/polled.cpp");
const INCLUDE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../include");

/// Compare a polled owner and its replica, each on its own core, with Aeron; needs c++
#[derive(Args, Clone, Debug)]
pub struct HopArgs {
    /// Path of libzepto.so; without it, the one beside zepto-host is used
    #[arg(long, value_name = "FILE")]
    library: Option<PathBuf>,
    /// Directory with the headers of that library [default: that of this source tree]
    #[arg(long, value_name = "DIR", default_value = INCLUDE, hide_default_value = true)]
    include: PathBuf,
    /// Path of zepto-host; without it, a program beside this one is used, or built
    #[arg(long, value_name = "ZEPTO-HOST")]
    nodes: Option<PathBuf>,
    /// Seconds of each measurement
    #[arg(long, value_name = "S", default_value = "1", value_parser = machine::seconds)]
    seconds: Duration,
}

/// Runs the comparison and prints it.
pub fn run(settings: Settings, args: &HopArgs) -> Result<()> {
    let program = nodes::program(args.nodes.as_deref())?;
    eprintln!("{}: {}", program.display(), server::version(&program));
    let library = args.library.clone().unwrap_or_else(|| program.with_file_name("libzepto.so"));
    let dir = server::directory()?;
    let polled = compile(&library, &args.include, dir.path())?;
    if !cfg!(feature = "aeron") {
        eprintln!("left out: Aeron; build with --features aeron");
    }
    let mut table = Table::default();
    let mut disturbance = Disturbance::default();
    for round in 1..=settings.rounds {
        eprintln!("round {round} of {}", settings.rounds);
        disturbance.look();
        table.add(CASE, "zepto, stored in 2 copies", ours(&program, &polled, args.seconds)?);
        #[cfg(feature = "aeron")]
        for (name, medium) in [("Aeron IPC", Medium::Ipc), ("Aeron UDP", Medium::Udp)] {
            machine::pin(NEAR);
            table.add(CASE, name, Pair::start(medium).round_trips(args.seconds)?);
        }
    }
    table.print(settings, "Aeron IPC");
    disturbance.print(settings);
    Ok(())
}

/// Builds the C++ program in a directory, and returns its path.
fn compile(library: &Path, include: &Path, dir: &Path) -> Result<PathBuf> {
    let library = fs::canonicalize(library).doing(&library.display().to_string())?;
    std::os::unix::fs::symlink(library, dir.join("libzepto.so.1")).doing("a link to libzepto")?;
    let include = fs::canonicalize(include).doing(&include.display().to_string())?;
    fs::write(dir.join("polled.cpp"), POLLED).doing("polled.cpp")?;
    let mut compiler = Command::new("c++");
    compiler
        .args(["-std=c++17", "-O2", "-pthread", "polled.cpp", "-o", "polled", "-I"])
        .arg(include);
    compiler.args(["-L.", "-l:libzepto.so.1", "-Wl,-rpath,$ORIGIN"]).current_dir(dir);
    if compiler.status().doing("c++")?.success() {
        Ok(dir.join("polled"))
    } else {
        fail("polled.cpp cannot be built")
    }
}

fn ours(program: &Path, polled: &Path, lasts: Duration) -> Result<Percentiles> {
    machine::pin_to_two_cores();
    let mut setup = Setup::new(program.to_owned(), 2, "default", MEMORY);
    let help = Command::new(program).arg("--help").output().doing("zepto-host --help")?;
    if String::from_utf8_lossy(&help.stdout).contains("--cores") {
        setup.flags.push(format!("--cores={FAR}"));
    } else {
        // An older node inherits its core, with all of its threads.
        setup.config = "idle.spins = 1000000000".into();
        machine::pin(FAR);
    }
    let replica = Nodes::launch_all(setup, 1)?;
    machine::pin_to_two_cores();
    let dir = server::directory()?;
    let arguments = [replica.addresses().concat(), NEAR.to_string(), lasts.as_nanos().to_string()];
    let output = Server::start("polled", polled, arguments, dir.path(), Output::Pipe)?.finish()?;
    let latencies = output.as_chunks().0.iter().map(|bytes| u64::from_ne_bytes(*bytes));
    let latencies: Vec<u64> = latencies.collect();
    // The other node has every tick, and owns none of them.
    wait_until("the replica counting every tick", ANSWER_WITHIN, || {
        let replicated = replica.counted(|shard| shard.replicated)?;
        Ok(replicated == latencies.len() as u64 && replica.counted(|shard| shard.appended)? == 0)
    })?;
    // The first tenth opens lanes and creates series.
    Ok(Percentiles::of(latencies[latencies.len() / 10..].to_vec()))
}
