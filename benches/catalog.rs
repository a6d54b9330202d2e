//! What the catalog of a very long history costs a start and a checkpoint.
//!
//! `cargo bench --bench catalog -- BILLIONS` generates the catalog of one shard with so many
//! billions of ticks, 800 by default. Each slice has one tick, and stands for [`TICKS_OF_SLICE`]. A
//! second process then measures, so that its memory is that of a node.
#![expect(clippy::disallowed_methods, reason = "a bench reads the clock")]

use std::error::Error;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Instant;
use std::{env, fs};
use zepto_core::hash::partition_of;
use zepto_core::time::Nanos;
use zepto_core::{Epoch, Incarnation, PartitionId, Tick, slot};
use zepto_journal::{Folder, Found, Grain, Journal, Parts, Record, Setup};
use zepto_store::{Retention, Store, StoreConfig};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// The shard has a copy of each of 2^bits partitions.
const BITS: u8 = 12;
/// Slices that are not merged any more have between 2^17 and 2^20 ticks.
const TICKS_OF_SLICE: u64 = 400_000;
/// Makes files of about four slices, as real ones are.
const SMALL_FILES: Grain = Grain { chunk: 4, span: 64 };
/// The measured checkpoints. The slices of the first eight are merged by the ninth.
const CHECKPOINTS: u32 = 9;

/// A node that has only one shard with its journal.
struct Node {
    journal: Journal,
    parts: Parts,
    store: Store,
}

impl Node {
    fn start(folder: &Path, incarnation: u64, grain: Grain) -> Result<Self> {
        let found = Found::read(Arc::new(Folder::new(folder)), "a", "boot")?;
        let retention = Retention::default();
        let config = StoreConfig { partition_bits: BITS, bytes_max: 8 << 30, retention };
        let (mut store, _) = zepto_store::open(config)?;
        let recovered = found.replay(0, 1, &mut store, 0)?;
        if grain != SMALL_FILES {
            store.keep_history();
            store.evict_beyond(0);
        }
        let setup = Setup {
            cluster: 1,
            bits: BITS,
            node: "a".into(),
            incarnation: Incarnation(incarnation),
            interval: u64::MAX / 8,
            reserve: 0,
            history_bytes_max: u64::MAX,
            scrub_bytes_per_s: 1,
            grain,
            names: Arc::new(|symbol| format!("S{symbol}")),
        };
        let (journal, mut parts) = Journal::open(&found, &setup, vec![recovered])?;
        let mut parts = parts.pop().ok_or("the journal has no shard")?;
        parts.complete(&mut store)?;
        Ok(Self { journal, parts, store })
    }

    /// Gives each copy so many settled ticks, whose sequences are `apart`.
    fn fill(&mut self, ticks: u64, apart: u64) -> Result<()> {
        let Self { parts: Parts { recorder, .. }, store, .. } = self;
        let mut symbols = vec![0; 1 << BITS];
        (0..64 << BITS).for_each(|it| symbols[partition_of(0, it, BITS).0 as usize] = it);
        for (partition, symbol) in (0..).map(PartitionId).zip(symbols) {
            if store.next_sequence(partition).is_none() {
                store.open_partition(partition, Epoch(1), 1)?;
                recorder.record(Record::Open { partition, base_epoch: Epoch(1), began: Epoch(1) });
            }
            let from = store.next_sequence(partition).ok_or("a copy is closed")?;
            let end = from + ticks * apart;
            store.truncate(partition, from)?;
            recorder.record(Record::Fill { partition, from });
            for sequence in (from..end).step_by(apart as usize) {
                let tick = Tick { symbol, sequence, event_time_ns: sequence, ..Tick::default() };
                store.backfill(&tick)?;
                recorder.row(&slot::slot_of(&tick));
            }
            store.resume(partition, end)?;
            recorder.record(Record::Filled { partition, end });
            recorder.record(Record::Settled { partition, end });
        }
        Ok(())
    }

    fn write_log(&mut self) {
        self.parts.recorder.hand_over(&self.store, &self.parts.producers);
        self.parts.writer.step();
        self.parts.recorder.poll();
    }

    fn checkpoint(&mut self) -> Result<()> {
        let before = self.journal.counters().checkpoints;
        self.parts.recorder.want_checkpoint();
        self.write_log();
        self.parts.checkpointer.step(Nanos(0));
        while self.parts.recorder.evict(&mut self.store) {}
        if self.journal.counters().checkpoints == before {
            return Err(format!("a checkpoint has failed: {:?}", self.journal.failure()).into());
        }
        Ok(())
    }
}

/// A number from a file of this process in `/proc`.
fn figure(file: &str, name: &str) -> Result<u64> {
    let text = fs::read_to_string(Path::new("/proc/self").join(file))?;
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    Ok(line.and_then(|it| it.split_whitespace().next()).ok_or("no such figure")?.parse()?)
}

fn generate(folder: &Path, billions: u64) -> Result<()> {
    let slices = (billions * 1_000_000_000 / TICKS_OF_SLICE) >> BITS;
    let mut node = Node::start(folder, 1, SMALL_FILES)?;
    node.fill(slices, Grain::default().span)?;
    node.checkpoint()?;
    node.journal.close()?;
    drop(node);
    // Only now the history begins, so that the files of its catalog have the usual size.
    let mut node = Node::start(folder, 2, Grain::default())?;
    node.checkpoint()?;
    node.journal.close()?;
    let files = fs::read_dir(folder)?.count();
    println!("{billions} billion ticks: {} slices in {files} files", slices << BITS);
    Ok(())
}

fn measure(folder: &Path) -> Result<()> {
    let began = Instant::now();
    let mut node = Node::start(folder, 3, Grain::default())?;
    let memory_mib = figure("status", "RssAnon:")? >> 10;
    println!("a start: {:.2?}, and {memory_mib} MiB after it", began.elapsed());
    for _ in 0..CHECKPOINTS {
        node.fill(1, 1)?;
        node.write_log();
        let before = figure("io", "wchar:")?;
        let began = Instant::now();
        node.checkpoint()?;
        let written_kib = (figure("io", "wchar:")? - before) >> 10;
        println!("a checkpoint of all copies: {:.2?}, {written_kib} KiB", began.elapsed());
    }
    println!("the most memory: {} MiB", figure("status", "VmHWM:")? >> 10);
    Ok(())
}

fn main() -> Result<()> {
    let arguments = Vec::from_iter(env::args().skip(1));
    if let [verb, folder] = &arguments[..]
        && verb == "measure"
    {
        return measure(folder.as_ref());
    }
    // `cargo test` runs a bench without this flag.
    let usual = if arguments.iter().any(|it| it == "--bench") { 800 } else { 4 };
    let billions = arguments.iter().find_map(|it| it.parse().ok()).unwrap_or(usual);
    let folder = tempfile::tempdir_in("/dev/shm")?;
    generate(folder.path(), billions)?;
    let status = Command::new(env::current_exe()?).arg("measure").arg(folder.path()).status()?;
    if status.success() { Ok(()) } else { Err(format!("the measurement: {status}").into()) }
}
