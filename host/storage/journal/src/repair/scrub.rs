//! Reads all files of a running shard, so that damage is found while the ticks can still be
//! recovered from memory or another copy. A damaged file counts as lost, and the next checkpoint
//! replaces it.

use crate::copies::{Holes, listed};
use crate::error::Result;
use crate::format::block::{BLOCKS, Blocks};
use crate::format::manifest::Manifest;
use crate::format::names::{Kind, ROOT, Stream};
use crate::format::sealed::is_intact;
use crate::shared::{Log, Shared, Worker};
use core::time::Duration;
use std::sync::atomic::Ordering::{Acquire, Relaxed};
use zepto_core::PartitionId;
use zepto_core::lock::Lock;
use zepto_core::time::Nanos;
use zepto_store::cold::Bounds;

/// The most entries in a shard's lists of damaged files and of errors.
const NAMES_MAX: usize = 32;

/// How fast files are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pace {
    /// At the rate of [`Setup::scrub_bytes_per_s`](crate::Setup::scrub_bytes_per_s).
    Slow,
    /// As fast as checkpoints allow.
    Fast,
}

/// What is known of the damage to a journal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The pace of the current scrub, if there is one.
    pub pace: Option<Pace>,
    /// The bytes that the last scrub has checked.
    pub done_bytes: u64,
    /// The bytes that the scrub has to check.
    pub bytes: u64,
    /// The first files that the scrub has found damaged.
    pub damaged: Vec<String>,
    /// Why the scrub could not check or replace some files.
    pub errors: Vec<String>,
    /// The damaged files of all scrubs since the start.
    pub damaged_files: u64,
    /// The ticks that copies lack, and may still get from others.
    pub holes: Vec<(PartitionId, Bounds)>,
    /// Like `holes`, for ticks that were evicted from memory.
    pub cold_holes: Vec<(PartitionId, Bounds)>,
    /// The holes that were given up since the start.
    pub given_up: Vec<(PartitionId, Bounds)>,
    /// Whether the scrub has to begin again.
    is_new: bool,
}

impl Findings {
    pub(crate) fn begin(&mut self, pace: Pace) {
        if self.pace.is_none() {
            self.damaged = Vec::new();
            self.errors = Vec::new();
        }
        self.pace = self.pace.max(Some(pace));
        self.is_new = true;
        self.done_bytes = 0;
    }

    pub(crate) fn note_holes(&mut self, holes: &Holes, given_up: &[(PartitionId, Bounds)]) {
        self.holes = listed(holes);
        self.given_up.extend(given_up);
    }

    /// Adds the findings of another shard.
    pub(crate) fn merge(mut self, other: Self) -> Self {
        self.pace = self.pace.max(other.pace);
        self.done_bytes += other.done_bytes;
        self.bytes += other.bytes;
        self.damaged_files += other.damaged_files;
        self.damaged.extend(other.damaged);
        self.errors.extend(other.errors);
        self.holes.extend(other.holes);
        self.cold_holes.extend(other.cold_holes);
        self.given_up.extend(other.given_up);
        self
    }
}

/// Reads one file in each step.
#[derive(Default)]
pub(crate) struct Scrubber {
    /// The files that are left, with their bytes.
    left: Vec<(Kind, u64)>,
    /// When a slow scrub goes on.
    due: Nanos,
}

impl Scrubber {
    /// Returns the time of the next step, if one is needed.
    pub fn step(
        &mut self,
        shared: &Shared,
        shard: usize,
        manifest: &Manifest,
        now: Nanos,
    ) -> Option<Nanos> {
        let log = &shared.logs[shard];
        let mut findings = log.findings.locked();
        if findings.pace? == Pace::Slow && now < self.due {
            return Some(self.due);
        }
        if core::mem::take(&mut findings.is_new) {
            self.left = list(log);
            findings.done_bytes = 0;
            findings.bytes = self.left.iter().map(|it| it.1).sum();
        }
        let Some((kind, bytes)) = self.left.pop() else {
            findings.pace = None;
            return None;
        };
        drop(findings);
        let mut damaged = Vec::new();
        let checked = match kind {
            Kind::Position => check_small_files(shared, log, &mut damaged),
            _ => check_file(shared, log, manifest, kind, bytes, &mut damaged),
        };
        damaged.iter().for_each(|file| tracing::error!(file, "{REPLACED}"));
        let error = checked.inspect_err(|error| tracing::warn!(%error, "cannot check the journal"));
        let mut findings = log.findings.locked();
        findings.done_bytes += bytes;
        findings.damaged_files += damaged.len() as u64;
        findings.damaged.extend(damaged);
        findings.damaged.truncate(NAMES_MAX);
        findings.errors.extend(error.err().map(|error| error.to_string()));
        findings.errors.truncate(NAMES_MAX);
        let micros = bytes * shared.logs.len() as u64 * 1_000_000 / shared.scrub_bytes_per_s.max(1);
        self.due = now.after(Duration::from_micros(micros));
        Some(now)
    }
}

const REPLACED: &str = "a file of the journal is damaged; the node writes it again; check the disk";

/// A reader of cold ticks has found a file damaged.
pub(crate) fn note_damage(log: &Log, file: &str) {
    if let Some((_, kind)) = Stream::of(file).filter(|(stream, _)| *stream == log.stream)
        && log.inventory.stamp(kind).is_some_and(|stamp| log.inventory.lose(kind, stamp))
    {
        tracing::error!(file, "{REPLACED}");
        log.findings.locked().damaged_files += 1;
        log.wake(Worker::Shard);
    }
}

/// The files of a shard with the bytes that count.
fn list(log: &Log) -> Vec<(Kind, u64)> {
    let mut end = log.written.load(Acquire);
    let files = log.inventory.files().into_iter().rev().map(|(kind, stamp)| match kind {
        Kind::Log(start) => {
            let bytes = end.saturating_sub(start);
            end -= bytes;
            (kind, bytes)
        }
        _ => (kind, stamp.map_or(0, |stamp| stamp.size)),
    });
    [(Kind::Position, 0)].into_iter().chain(files).collect()
}

/// Reads a file, of which `bytes` count. A damaged one is noted as lost.
fn check_file(
    shared: &Shared,
    log: &Log,
    manifest: &Manifest,
    kind: Kind,
    bytes: u64,
    damaged: &mut Vec<String>,
) -> Result<()> {
    // A checkpoint may have replaced the file meanwhile.
    let Some(stamp) = log.inventory.stamp(kind) else { return Ok(()) };
    let name = log.stream.name(kind);
    let disk = &*shared.disk;
    let is_sound = match kind {
        Kind::Log(start) => disk.passes(&name, |file| {
            let mut blocks = Blocks::new(log.stream, &BLOCKS, file, start)?;
            while blocks.position < start + bytes && blocks.next()?.is_some() {}
            Ok(blocks.position >= start + bytes)
        }),
        Kind::Rows(_) | Kind::Catalog(_) => {
            let saved = manifest.file(kind);
            disk.is_sound(&name, |bytes| saved.is_none_or(|saved| saved.matches(bytes)))
        }
        Kind::Manifest | Kind::Position => disk.is_sound(&name, is_intact),
        Kind::Old(_) => unreachable!("an inventory has no file of format 1"),
    };
    if !is_sound? && log.inventory.lose(kind, stamp) {
        damaged.push(name);
        log.wake(Worker::Shard);
    }
    Ok(())
}

/// Checks and replaces the files that need no checkpoint. The first shard also checks the files
/// that all shards share.
fn check_small_files(shared: &Shared, log: &Log, damaged: &mut Vec<String>) -> Result<()> {
    let disk = &*shared.disk;
    let root = shared.root.locked();
    // A missing or different root is left to `Shared::check_files`.
    if !shared.is_complete() || shared.is_stopping.load(Relaxed) || !shared.has_root(&root)? {
        return Ok(());
    }
    if !log.positions.is_sound(disk)? {
        log.positions.restore(disk).inspect_err(|error| shared.fail_unless_shortage(error))?;
        damaged.push(log.stream.position());
    }
    if log.stream.shard == 0 {
        if !disk.is_sound(ROOT, is_intact)? {
            root.write(disk).inspect_err(|error| shared.fail_unless_shortage(error))?;
            damaged.push(ROOT.into());
        }
        damaged.extend(shared.symbols.locked().scrub(disk)?);
    }
    Ok(())
}
