//! What the cluster must have, computed from the files alone.
//!
//! Each file has symbols of its own, and the rows of a symbol are stored in their order. So a
//! symbol always has the first so many of its rows, and their sums are known for any number. A row
//! that is missing, changed or there twice is found even while the number itself is not certain.
//! Deleted rows are left out: they never return.
#![expect(clippy::single_range_in_vec_init, reason = "lists of ranges, which start with one")]

use serde_json::Value;
use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::path::{Path, PathBuf};
use zepto_sim::rng::splitmix;
use zepto_tests::harness::data::{self, START_NS, Trade};

/// Symbols of each file.
const SYMBOLS: u64 = 12;
/// Time between two rows. Larger files span days, and so their snapshots have several files.
pub const ROW_NS: u64 = 5_000_000_000;

/// By symbol: its ticks, in order. A symbol without any is left out.
pub type Ticks = BTreeMap<String, Vec<Trade>>;

/// How far into a file its symbols are: each one is in one of these ranges of rows.
type Extent = Vec<RangeInclusive<u64>>;

/// A file that is fed, and may grow.
struct File {
    rows: u64,
    /// What is in the memory of the cluster, or on its way back there.
    held: Extent,
    /// What the newest stop or snapshot has.
    saved: Extent,
    /// Whether each row is deleted.
    deleted: Vec<bool>,
    /// Whether it begins with its newest row. Its position then counts rows, as with Parquet.
    is_backward: bool,
}

impl File {
    /// The rows of the symbol that begins with row `first`, without the deleted ones.
    fn rows_of(&self, first: u64) -> impl Iterator<Item = u64> {
        (first..self.rows).step_by(SYMBOLS as usize).filter(|&row| !self.deleted[row as usize])
    }
}

/// The files, and what the cluster has of them.
pub struct Account {
    directory: PathBuf,
    files: Vec<File>,
}

fn name(file: usize, row: u64) -> String {
    format!("F{file}S{}", row % SYMBOLS)
}

fn trade(file: usize, row: u64) -> Trade {
    let bits = splitmix(((file as u64) << 32) | row);
    (START_NS + row * ROW_NS, 1 + bits % 10_000, 1 + (bits >> 32) % 9)
}

impl Account {
    /// An account without files. They will be in this directory.
    pub fn new(directory: &Path) -> Self {
        Self { directory: directory.into(), files: Vec::new() }
    }

    /// The rows of each file.
    pub fn rows(&self) -> Vec<u64> {
        self.files.iter().map(|file| file.rows).collect()
    }

    /// The rows of all files.
    pub fn total(&self) -> u64 {
        self.rows().iter().sum()
    }

    /// The path of a file.
    pub fn path(&self, file: usize) -> PathBuf {
        self.directory.join(format!("{file}.csv"))
    }

    /// Adds newer rows to a file, or begins the next file. From now on, any of them may be stored.
    pub fn grow(&mut self, file: usize, rows: u64) {
        if file == self.files.len() {
            let held = vec![0..=0];
            let saved = vec![0..=0];
            // A few rows do not show a direction.
            let is_backward = file % 2 == 1 && rows >= 1000;
            self.files.push(File { rows: 0, held, saved, deleted: Vec::new(), is_backward });
        }
        let before = self.files[file].rows;
        self.files[file].rows += rows;
        self.files[file].deleted.resize((before + rows) as usize, false);
        self.files[file].held.push(before..=before + rows);
        let trades = (0..before + rows).map(|row| (name(file, row), trade(file, row)));
        if self.files[file].is_backward {
            data::write(&self.path(file), trades.rev())
        } else {
            data::write(&self.path(file), trades)
        }
    }

    /// A feed of this file has ended with code 0.
    pub fn fed(&mut self, file: usize) {
        let File { rows, held, .. } = &mut self.files[file];
        *held = vec![*rows..=*rows];
    }

    /// The files of which rows may be missing.
    pub fn incomplete(&self) -> Vec<usize> {
        let is_whole = |file: &File| file.held.iter().all(|range| *range.start() == file.rows);
        (0..self.files.len()).filter(|&file| !is_whole(&self.files[file])).collect()
    }

    /// All ticks were saved, by a stop or a snapshot.
    pub fn save(&mut self) {
        self.files.iter_mut().for_each(|file| file.saved = file.held.clone());
    }

    /// The ticks of some partitions may have been saved.
    pub fn save_some(&mut self) {
        self.files.iter_mut().for_each(|file| file.saved.extend(file.held.clone()));
    }

    /// All partitions have lost their ticks, or some may have. With `is_latest`, they get the saved
    /// ones.
    pub fn lose(&mut self, is_all: bool, is_latest: bool) {
        for file in &mut self.files {
            file.held.retain(|_| !is_all);
            file.held.extend(if is_latest { file.saved.clone() } else { vec![0..=0] });
        }
    }

    /// A return was given up at an unknown point.
    pub fn give_up(&mut self) {
        self.files.iter_mut().for_each(|file| file.held = vec![0..=file.rows]);
        self.save_some();
    }

    /// An empty cluster got a snapshot that was made when the files had these rows.
    pub fn restored(&mut self, rows: &[u64]) {
        self.files.iter_mut().zip(rows).for_each(|(file, &rows)| file.held = vec![rows..=rows]);
    }

    /// Deletes the ticks with the times of these rows: of all symbols, or of the one that a file
    /// has in a row. Returns the arguments of `delete` for this, and the number of ticks.
    pub fn delete(&mut self, symbol: Option<(usize, u64)>, rows: Range<u64>) -> (Vec<String>, u64) {
        let symbol = symbol.map(|(file, row)| name(file, row));
        let mut ticks = 0;
        for (file, File { rows: end, deleted, .. }) in self.files.iter_mut().enumerate() {
            for row in rows.start..rows.end.min(*end) {
                if symbol.as_ref().is_none_or(|symbol| *symbol == name(file, row)) {
                    ticks += u64::from(!core::mem::replace(&mut deleted[row as usize], true));
                }
            }
        }
        let [from, to] = [rows.start, rows.end].map(|row| trade(0, row).0.to_string());
        let symbol = symbol.unwrap_or("--all-symbols".into());
        (vec![symbol, "--from".into(), from, "--to".into(), to], ticks)
    }

    /// The ticks that are due if each symbol has so many, unless one cannot have that number.
    fn due(&self, count_of: impl Fn(&str) -> u64) -> Result<Ticks, String> {
        let mut all = Ticks::new();
        for (file, content @ File { held, .. }) in self.files.iter().enumerate() {
            for first in 0..SYMBOLS {
                let name = name(file, first);
                let ticks = count_of(&name);
                let rows: Vec<u64> = content.rows_of(first).collect();
                let share = |end: &u64| rows.partition_point(|row| row < end) as u64;
                let due: Extent = held.iter().map(|r| share(r.start())..=share(r.end())).collect();
                if !due.iter().any(|range| range.contains(&ticks)) {
                    return Err(format!("{name} has {ticks} ticks instead of {due:?}"));
                }
                let trades = rows[..ticks as usize].iter().map(|&row| trade(file, row));
                all.extend((ticks > 0).then(|| (name, trades.collect())));
            }
        }
        Ok(all)
    }

    /// Compares an answer to `query summary`, and names the first difference.
    pub fn compare(&self, summary: &Value) -> Result<(), String> {
        let due = self.due(|name| summary["symbols"][name]["ticks"].as_u64().unwrap_or(0))?;
        for (name, trades) in &due {
            let found = &summary["symbols"][name];
            if let Some(due) = data::summary(trades).filter(|due| due != found) {
                return Err(format!("{name} is {found} instead of {due}"));
            }
        }
        let total: usize = due.values().map(Vec::len).sum();
        if summary["total_ticks"] == total {
            Ok(())
        } else {
            Err(format!("{} ticks, but {total} of the files", summary["total_ticks"]))
        }
    }

    /// Compares every tick, and names the first difference.
    pub fn compare_ticks(&self, found: &Ticks) -> Result<(), String> {
        same(found, &self.due(|name| found.get(name).map_or(0, Vec::len) as u64)?)
    }

    /// Leaves out the ticks that are deleted.
    pub fn without_deleted(&self, mut ticks: Ticks) -> Ticks {
        for (file, File { deleted, .. }) in self.files.iter().enumerate() {
            let row = |time_ns: u64| (time_ns.wrapping_sub(START_NS) / ROW_NS) as usize;
            for first in 0..SYMBOLS {
                let Some(trades) = ticks.get_mut(&name(file, first)) else { continue };
                trades.retain(|(time_ns, ..)| deleted.get(row(*time_ns)) != Some(&true));
            }
        }
        ticks.retain(|_, trades| !trades.is_empty());
        ticks
    }
}

/// Names the first difference between two sets of ticks.
pub fn same(found: &Ticks, due: &Ticks) -> Result<(), String> {
    let mut names = found.keys().chain(due.keys());
    let Some(name) = names.find(|name| found.get(*name) != due.get(*name)) else { return Ok(()) };
    let [found, due] = [found, due].map(|ticks| ticks.get(name).map_or(&[][..], Vec::as_slice));
    let at = found.iter().zip(due).take_while(|(found, due)| found == due).count();
    Err(format!("tick {at} of {name} is {:?} instead of {:?}", found.get(at), due.get(at)))
}
