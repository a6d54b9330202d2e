//! Checks whether this machine suits a node with a given configuration.
//!
//! A node may be running meanwhile. So no check locks or changes its files, or takes its port. And
//! none connects to another process.

mod devices;
mod disk;
mod limits;

use crate::config::{ADMIN_OFF, Config};
use crate::node::advertise;
use crate::observe::admin::Admin;
use crate::start_error::StartError;
use crate::transport;
use crate::transport::report::{self, Line};
use core::fmt::{self, Display};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::path::Path;
use zepto_rpc::{BindError, bind, try_addresses};

/// How bad a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// Nothing needs to be done.
    Ok,
    /// A node would run, but be slower or less safe.
    Warning,
    /// A node would not start, or take no ticks.
    Error,
}

impl Level {
    /// A finding of this level.
    pub fn of(self, check: &str, text: impl Display) -> Finding {
        Finding { check: check.to_owned(), level: self, text: text.to_string() }
    }
}

impl Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A result of a check.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Finding {
    /// The name of the check, which may have several findings.
    pub check: String,
    /// How bad it is.
    pub level: Level,
    /// What was found, and unless that is fine, what to do.
    pub text: String,
}

impl Finding {
    /// Makes this a warning with a remedy, if the condition holds.
    fn warn_if(self, is_bad: bool, remedy: impl Display) -> Self {
        if is_bad {
            Level::Warning.of(&self.check, format!("{}; {remedy}", self.text))
        } else {
            self
        }
    }
}

/// All checks that do not load UCX. Blocks on the disk.
pub fn check_machine(config: &Config) -> Vec<Finding> {
    let mut findings = vec![
        check_address(config).unwrap_or_else(|error| Level::Error.of("address", error)),
        limits::memory(config),
        limits::cores(config),
        limits::open_files(),
        limits::huge_pages(),
    ];
    findings.extend(disk::check(config));
    if config.transport == "ucx" {
        findings.extend(devices::check(Path::new("/")));
    }
    findings
}

/// Opens UCX as a node does at its start. UCX may end the process.
pub fn check_ucx(config: &Config) -> Vec<Finding> {
    let transports = match own_address(&config.listen).and_then(|at| transport::open(config, at)) {
        Ok(transports) => transports,
        Err(error) => return vec![Level::Error.of("ucx", error)],
    };
    let remedy = "for RDMA, install the card's library for verbs (ibverbs-providers), listen \
                  beyond loopback, and check UCX_TLS and UCX_NET_DEVICES";
    let judge = |line| match line {
        Line::Process(text) => Some(Level::Ok.of("ucx", text)),
        Line::NoRdma(text) => Some(Level::Ok.of("ucx", text).warn_if(true, remedy)),
        Line::Peers(_) => None,
    };
    report::lines(&transports).into_iter().filter_map(judge).collect()
}

/// The address that a node would listen on. The test binds a free port, because a running node may
/// have the configured one.
fn own_address(address: &str) -> Result<SocketAddr, StartError> {
    let invalid = |text| BindError::Address { address: address.into(), text };
    Ok(try_addresses(address, invalid, |wanted| {
        let mut any_port = wanted;
        any_port.set_port(0);
        bind(&any_port.to_string()).map(|_| wanted)
    })?)
}

fn check_address(config: &Config) -> Result<Finding, StartError> {
    crate::access::open(config)?;
    if config.admin != ADMIN_OFF {
        Admin::check_address(config, own_address(&config.admin)?)?;
    }
    Ok(Level::Ok.of("address", advertise(config, own_address(&config.listen)?)?))
}
