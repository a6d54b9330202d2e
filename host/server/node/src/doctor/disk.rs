//! The disks of the data directory and the journal. It writes only to a file without a name.

use super::{Finding, Level};
use crate::config::Config;
use crate::journal::{RESERVE, in_memory_warning};
use core::time::Duration;
use std::fs;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use tokio::time::Instant;
use zepto_core::text::bytes;
use zepto_journal::{Disk, Folder};

const SYNCS: usize = 9;
/// A sync that takes longer comes from a rotating, distant or overloaded disk.
const SLOW_SYNC: Duration = Duration::from_millis(10);

pub(super) fn check(config: &Config) -> Vec<Finding> {
    let mut findings = in_folder("data-dir", &config.data_dir, |_| Ok(Vec::new()));
    let dir = config.journal_dir();
    // A node that joins keeps a journal if its cluster does.
    if config.founds_with_journal() || !config.seeds.is_empty() || dir.exists() {
        findings.extend(in_folder("journal", &dir, |existing| {
            let folder = Folder::read_only(existing);
            let mut findings = vec![judge_space(config, folder.free()?, used(&dir))];
            if folder.is_in_memory() {
                findings.push(Level::Warning.of("journal", in_memory_warning(&dir)));
            }
            Ok(findings)
        }));
    }
    findings
}

/// Measures syncs and makes more checks in a folder, or where a node would create it.
fn in_folder(
    check: &str,
    dir: &Path,
    more: impl Fn(&Path) -> io::Result<Vec<Finding>>,
) -> Vec<Finding> {
    let checked = nearest_existing(dir).and_then(|existing| {
        Ok([vec![judge_sync(check, &existing, median_sync(&existing)?)], more(&existing)?].concat())
    });
    checked.unwrap_or_else(|error| {
        let remedy = "give the node's user a folder there on a disk with room, or choose another";
        vec![
            Level::Error.of(check, format!("cannot write in {}: {error}; {remedy}", dir.display())),
        ]
    })
}

fn nearest_existing(dir: &Path) -> io::Result<PathBuf> {
    let mut path = std::path::absolute(dir)?;
    loop {
        match path.symlink_metadata() {
            Err(error) if error.kind() == ErrorKind::NotFound && path.pop() => {}
            found => return found.map(|_| path),
        }
    }
}

fn median_sync(dir: &Path) -> io::Result<Duration> {
    let mut file = tempfile::tempfile_in(dir)?;
    let mut times = [Duration::ZERO; SYNCS];
    for time in &mut times {
        file.write_all(&[1; 4096])?;
        let begun = Instant::now();
        file.sync_data()?;
        *time = begun.elapsed();
    }
    times.sort();
    Ok(times[SYNCS / 2])
}

fn judge_sync(check: &str, dir: &Path, time: Duration) -> Finding {
    let text = format!("a sync in {} takes {:.2} ms", dir.display(), time.as_secs_f64() * 1e3);
    let remedy = "synced ticks and the control log wait for syncs, so use a local SSD";
    Level::Ok.of(check, text).warn_if(time > SLOW_SYNC, remedy)
}

/// Bytes of the journal so far. A running node may remove files meanwhile.
fn used(dir: &Path) -> u64 {
    let files = fs::read_dir(dir).into_iter().flatten().flatten();
    files.filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum()
}

fn judge_space(config: &Config, free: u64, used: u64) -> Finding {
    let logs = config.journal.checkpoint_bytes.0.saturating_mul(4);
    let parts = [config.memory.0, config.memory.0 / 2, logs];
    let growth = parts.into_iter().fold(0, u64::saturating_add).saturating_sub(used);
    let needed = growth.saturating_add(RESERVE);
    let text = format!("{} are free, and it may need {}", bytes(free), bytes(needed));
    let remedy = format!("ticks are refused below {}, so make room on the disk", bytes(RESERVE));
    let finding = Level::Ok.of("journal", text).warn_if(free < needed, remedy);
    if free < RESERVE { Finding { level: Level::Error, ..finding } } else { finding }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn journal_needs_room_to_grow() {
        let level = |(free, used)| judge_space(&Config::default(), free, used).level;
        let disks = [(2 << 30, 0), (1 << 30, 1 << 30), (1 << 30, 0), (RESERVE - 1, 9 << 30)];
        assert_eq!(disks.map(level), [Level::Ok, Level::Ok, Level::Warning, Level::Error]);
    }

    #[test]
    fn slow_sync_is_a_warning() {
        let level = |time| judge_sync("journal", Path::new("a"), time).level;
        assert_eq!([SLOW_SYNC, 2 * SLOW_SYNC].map(level), [Level::Ok, Level::Warning]);
    }
}
