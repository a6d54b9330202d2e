//! `zepto-host doctor`: prints what the node's checks find on this machine.
//!
//! UCX aborts on some faults, so it is loaded only in a second process.

use crate::args::RunArgs;
use crate::{block_on, run, ucx};
use clap::Args;
use core::time::Duration;
use rustix::process::{Pid, Resource, Rlimit, Signal, kill_process, setrlimit};
use serde_json::json;
use std::process::{Command, Stdio};
use std::{env, io};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::table::Table;
use zepto_node::config::Config;
use zepto_node::doctor::{Finding, Level, check_machine, check_ucx};

/// Time for UCX to open all its workers, and to close them.
const UCX_WITHIN: Duration = Duration::from_secs(60);

/// The end of the command's help.
pub const HELP: &str = "\
Example:
  sudo -u zepto zepto-host doctor --config /etc/zepto/node.toml

Give it the flags, the user and the limits of the node. It changes no data, connects to no other
process, and may run beside the node. The exit code is 1 if it finds an error, and 0 with warnings.";

#[derive(Args, Debug)]
pub struct DoctorArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
    /// Load UCX in this process, and print its findings as JSON
    #[arg(long, hide = true)]
    only_ucx: bool,
    #[command(flatten)]
    node: RunArgs,
}

/// Prints all findings, and fails if one is an error.
pub fn run(args: DoctorArgs) -> Result<(), Failure> {
    if args.node.print_config {
        return run::run(args.node);
    }
    let config = args.node.into_config()?;
    run::raise_descriptor_limit();
    if args.only_ucx {
        return load_ucx(&config);
    }
    block_on(async {
        let findings = [check_machine(&config), ucx_findings(&config).await].concat();
        let errors = findings.iter().filter(|finding| finding.level == Level::Error);
        let errors: Vec<&str> = errors.map(|finding| finding.check.as_str()).collect();
        format::print(&if args.json {
            format!("{}\n", json!({ "ok": errors.is_empty(), "findings": findings }))
        } else {
            Table::of(&findings)
                .left("level", |finding| finding.level)
                .left("check", |finding| finding.check.clone())
                .left("finding", |finding| finding.text.clone())
                .text()
        })?;
        if errors.is_empty() {
            Ok(())
        } else {
            Err(Failure::failed("a node would not work here; see", errors.join(", ")))
        }
    })
}

fn load_ucx(config: &Config) -> Result<(), Failure> {
    ucx::prepare()?;
    // If UCX aborts, it must not leave a core dump: the working directory may be that of a node.
    setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) })
        .map_err(|error| Failure::failed("cannot switch off core dumps", error))?;
    format::print(&format!("\n{}\n", json!(check_ucx(config))))
}

async fn ucx_findings(config: &Config) -> Vec<Finding> {
    if config.transport != "ucx" {
        return vec![Level::Ok.of("ucx", "not used; --transport ucx checks it, and RDMA")];
    }
    ask_second_process().await.unwrap_or_else(|error| {
        let remedy = "see its messages on standard error, and try other UCX_TLS or \
                      UCX_NET_DEVICES, or another --ucx-library";
        vec![
            Level::Error.of("ucx", format!("the process that opens UCX failed: {error}; {remedy}")),
        ]
    })
}

async fn ask_second_process() -> io::Result<Vec<Finding>> {
    let mut command = Command::new(env::current_exe()?);
    let flags = env::args_os().skip(1).filter(|flag| flag != "--");
    command.args(flags).arg("--only-ucx").stdout(Stdio::piped());
    let child = command.spawn()?;
    let id = Pid::from_child(&child);
    let ending = tokio::task::spawn_blocking(|| child.wait_with_output());
    let Ok(ended) = tokio::time::timeout(UCX_WITHIN, ending).await else {
        kill_process(id, Signal::KILL)?;
        return Err(io::Error::other(format!("no answer in {} s", UCX_WITHIN.as_secs())));
    };
    let ended = ended??;
    // UCX may log to standard output.
    let mut lines = ended.stdout.split(|byte| *byte == b'\n');
    let findings = lines.find_map(|line| serde_json::from_slice(line).ok());
    let findings = findings.filter(|_| ended.status.success());
    findings.ok_or_else(|| io::Error::other(ended.status.to_string()))
}
