//! A real name server, dnsmasq, that has only the records of a test and asks no other server.

use super::{Process, SOON, skipped, system};
use std::process::Command;

/// Whether dnsmasq is installed. Otherwise reports that a test is skipped.
pub fn is_installed() -> bool {
    let works = system::works("dnsmasq", &["--version"]);
    if !works {
        skipped("discovery by DNS: it needs dnsmasq (the package dnsmasq-base)");
    }
    works
}

/// Starts a server for the domain `test`. `before` is a command that runs it, or empty. `records`
/// are options of dnsmasq without their dashes.
#[track_caller]
pub fn serve(before: &[&str], ip: &str, port: u16, records: &[String]) -> Process {
    // It ends with the test, even if that is killed.
    let line = [before, &["setpriv", "--pdeathsig", "KILL", "dnsmasq"]].concat();
    let mut command = Command::new(line[0]);
    command.args(&line[1..]).args(["--no-daemon", "--conf-file=/dev/null", "--bind-interfaces"]);
    command.args(["--no-resolv", "--no-hosts", "--local=/test/"]);
    command.arg(format!("--listen-address={ip}")).arg(format!("--port={port}"));
    command.args(records.iter().map(|record| format!("--{record}")));
    let server = Process::spawn(command);
    server.wait_for("started, version", SOON);
    server
}
