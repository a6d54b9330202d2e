//! Whether a disk has room for a snapshot.

use super::error::Stop;
use std::path::Path;

/// Bytes of a disk that a snapshot leaves free. The control log may be on the same disk, and a node
/// that cannot write its log ends.
const DISK_ROOM: u64 = 64 << 20;
/// Bytes that a tick is expected to take at least. Those of real order books take about five.
const TICK_BYTES: u64 = 4;

/// Checks the disk of a base directory, to which at least this many ticks will be written. A disk
/// that does not tell its room is tried.
pub(super) fn check(base: &Path, ticks: u64) -> Result<(), Stop> {
    let Ok(disk) = rustix::fs::statvfs(base) else { return Ok(()) };
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    let needed = ticks.saturating_mul(TICK_BYTES).saturating_add(DISK_ROOM);
    if free >= needed {
        return Ok(());
    }
    Err(Stop::Space { base: base.into(), mib: needed.div_ceil(1 << 20), ticks })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_that_cannot_fit_is_refused_by_name() {
        let base = std::env::temp_dir();
        let why = check(&base, 1 << 60).unwrap_err().to_string();
        assert!(why.starts_with(base.to_str().unwrap()) && why.contains("more ticks; free space"));
    }
}
