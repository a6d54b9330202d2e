//! Checks a snapshot without a cluster: sizes, checksums, and the totals of every symbol.

use crate::SnapshotError;
use crate::directory::unlisted_files;
use crate::file::open_checked;
use crate::manifest::{Manifest, Source};
use crate::read::{Selection, Ticks};
use crate::totals::{self, Total};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use zepto_abi::Kind;
use zepto_core::counting::Eligibility;
use zepto_store::query::{Edge, Summary};

/// What a check has found to be right.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    /// Files.
    pub files: u64,
    /// Their bytes.
    pub bytes: u64,
    /// Ticks in these files.
    pub ticks: u64,
    /// Symbols with ticks.
    pub symbols: u64,
    /// Those of them with event or receive times after 2262, which other programs misread.
    pub symbols_after_2262: u64,
}

/// Compares the size and the checksum of every file of a source with the manifest.
///
/// # Errors
/// [`SnapshotError::Damaged`] names the first file that is missing or changed.
/// [`SnapshotError::File`] is a failure of the system, and says nothing about the file.
pub fn check(source: &Source) -> Result<(), SnapshotError> {
    check_selected(source, &Selection::default())
}

/// Like [`check`], for the files that a selection needs.
pub(crate) fn check_selected(source: &Source, selection: &Selection) -> Result<(), SnapshotError> {
    let mut files =
        source.part.files.iter().filter(|file| selection.needs(file) && source.needs(file));
    files.try_for_each(|file| open_checked(&source.directory, file).map(drop))
}

/// Checks everything that lies beside a manifest.
///
/// # Errors
/// The first file that is missing, changed, has other ticks than its totals say, or is a Parquet
/// file that does not belong to the snapshot.
pub fn verify(directory: &Path, manifest: &Manifest) -> Result<Verified, SnapshotError> {
    let mut verified = Verified::default();
    for file in manifest.here().flat_map(|part| &part.files) {
        // Files of ticks and totals are checked when they are read.
        if !file.path.starts_with("ticks/") && !file.path.starts_with("symbols/") {
            open_checked(directory, file)?;
        }
        verified.files += 1;
        verified.bytes += file.bytes;
    }
    for part in manifest.here() {
        let source = Source {
            directory: directory.into(),
            part: part.clone(),
            partitions: part.partitions.clone(),
            days: None,
        };
        let (found, late) = summarize(&source)?;
        verified.symbols_after_2262 += late;
        for file in part.total_files() {
            let path = directory.join(&file.path);
            for total in totals::read(directory, file)? {
                compare(&path, &total, &found)?;
                verified.ticks += total.ticks;
                verified.symbols += 1;
            }
        }
        let ticks: u64 = found.values().map(|summary| summary.ticks).sum();
        let rows = part.rows().saturating_sub(part.leftover_rows);
        if ticks != rows {
            let why = format!("node {} has {ticks} ticks, expected {rows}", part.node);
            return Err(SnapshotError::damaged(directory, why));
        }
    }
    let is_parquet = |path: &&PathBuf| path.extension().is_some_and(|end| end == "parquet");
    if let Some(path) = unlisted_files(directory, manifest)?.iter().find(is_parquet) {
        let why =
            "it does not belong to the snapshot, but other programs would read it; move it away";
        return Err(SnapshotError::damaged(path, why));
    }
    Ok(verified)
}

type Summaries = BTreeMap<(String, u16), Summary>;

fn compare(path: &Path, total: &Total, found: &Summaries) -> Result<(), SnapshotError> {
    let Total { symbol, table, partition, .. } = total;
    let summary = found.get(&(symbol.clone(), *table)).cloned().unwrap_or_default();
    let actual = Total::new(symbol.clone(), *table, *partition, &summary);
    if actual == *total {
        Ok(())
    } else {
        let why = format!("the totals of {symbol} differ: {total:?}, but its ticks are {actual:?}");
        Err(SnapshotError::damaged(path, why))
    }
}

/// Adds up the ticks of a part, one by one. Also counts the series with a time after 2262.
fn summarize(source: &Source) -> Result<(Summaries, u64), SnapshotError> {
    let mut ticks = Ticks::new(core::slice::from_ref(source), Selection::default())?;
    let mut batch = Vec::new();
    let mut found = BTreeMap::<(u32, u16), Summary>::new();
    let mut late = BTreeSet::new();
    while ticks.next_batch(&mut batch)? {
        for same in batch.chunk_by(|a, b| (a.symbol, a.table) == (b.symbol, b.table)) {
            let summary = found.entry((same[0].symbol, same[0].table)).or_default();
            summary.ticks += same.len() as u64;
            let mut plain = same.iter().copied().map(zepto_rows::without_values);
            if plain.any(|t| i64::try_from(t.event_time_ns | t.receive_time_ns).is_err()) {
                late.insert((same[0].symbol, same[0].table));
            }
            let times = || same.iter().map(|tick| tick.event_time_ns);
            let first = summary.first_time_ns.into_iter().chain(times().min()).min();
            summary.first_time_ns = first;
            summary.last_time_ns = summary.last_time_ns.max(times().max());
            for tick in same.iter().filter(|tick| tick.kind == Kind::TRADE) {
                let edge = Edge { time_ns: tick.event_time_ns, sequence: 0, price: tick.price };
                summary.trades.add_eligible(edge, tick.size, Eligibility::of(tick));
            }
        }
        batch.clear();
    }
    let named =
        |((symbol, table), summary)| ((ticks.names()[symbol as usize].clone(), table), summary);
    Ok((found.into_iter().map(named).collect(), late.len() as u64))
}
