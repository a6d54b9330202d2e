//! Limit: the disk that all systems write to, as `fio` measures it.
//!
//! Throughput is that of appends to one new file for each copy, with a sync at the end. Latency is
//! that of `fdatasync` after a small append. No tick passes through a network.

use super::engine::{Flow, Load, Pace};
use super::system::{Role, Running, System};
use crate::failure::{Context as _, Result, fail};
use crate::percentiles::Percentiles;
use crate::server::{Output, Server, directory};
use serde_json::Value;
use std::path::PathBuf;
use std::time::Duration;

/// Bytes of a tick in a journal.
const TICK_BYTES: u64 = 64;
/// Bytes of one append when the throughput is measured.
const APPEND_BYTES: u64 = 1 << 20;
/// Appends to files that have no blocks yet, as a journal does.
const APPEND: [&str; 7] = [
    "--name=journal",
    "--rw=write",
    "--ioengine=psync",
    "--fallocate=none",
    "--create_on_open=1",
    "--group_reporting",
    "--output-format=json",
];

/// The disk of the temporary directory.
#[derive(Clone)]
pub struct Disk {
    /// `fio`.
    pub program: PathBuf,
    /// How often each tick is written.
    pub copies: u8,
}

impl Disk {
    /// Runs `fio` in a directory of its own, and returns its report.
    fn fio(&self, within: Duration, more: &[&str]) -> Result<Value> {
        let dir = directory()?;
        let runtime = format!("--runtime={}ms", within.as_millis());
        let arguments = [&APPEND[..], more, &[&runtime]].concat();
        let fio = Server::start("fio", &self.program, arguments, dir.path(), Output::Pipe)?;
        serde_json::from_slice(&fio.finish()?).doing("the report of fio")
    }
}

fn figure(report: &Value, path: &str) -> Result<f64> {
    match report.pointer(&format!("/jobs/0/{path}")).and_then(Value::as_f64) {
        Some(figure) => Ok(figure),
        None => fail(format!("the report of fio has no {path}")),
    }
}

impl System for Disk {
    fn name(&self) -> String {
        "the disk: fio".into()
    }

    fn role(&self) -> Role {
        Role::Peer
    }

    fn knob(&self) -> Option<(&'static str, &'static [usize])> {
        None
    }

    fn start(&self, _knob: usize) -> Result<Box<dyn Running>> {
        Ok(Box::new(self.clone()))
    }
}

impl Running for Disk {
    fn flat_out(&mut self, _producers: usize, load: Load) -> Result<Flow> {
        let block = format!("--bs={APPEND_BYTES}");
        let size = format!("--size={}", (load.ticks * TICK_BYTES).max(APPEND_BYTES));
        let files = format!("--numjobs={}", self.copies);
        let report = self.fio(load.within, &[&block, &size, &files, "--end_fsync=1"])?;
        let tick_bytes = (TICK_BYTES * u64::from(self.copies)) as f64;
        let ticks = (figure(&report, "write/io_bytes")? / tick_bytes) as u64;
        Ok(Flow { ticks, per_second: figure(&report, "write/bw_bytes")? / tick_bytes })
    }

    /// One sync follows another, whatever the rate.
    fn paced(&mut self, pace: Pace) -> Result<Percentiles> {
        let syncs = ["--bs=4k", "--size=16g", "--fdatasync=1", "--percentile_list=50:99:99.9"];
        let report = self.fio(pace.lasts, &syncs)?;
        let ns = |at: f64| figure(&report, &format!("sync/lat_ns/percentile/{at:.6}"));
        Ok(Percentiles([ns(50.0)?, ns(99.0)?, ns(99.9)?].map(|ns| ns / 1e3)))
    }
}
