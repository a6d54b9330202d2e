//! Keeps an answer that is held in memory from ending the interpreter. Intervals make rows without
//! ticks, so a small question can ask for billions.

use core::ops::Range;
use core::sync::atomic::{AtomicU64, Ordering};
use zepto_client::query::Calendar;
use zepto_client::{ClientError, Refusal};
use zepto_core::text::count;

/// The most rows of an answer: about 25 GB of bars.
const ROWS_MAX: u64 = 200_000_000;
/// Rows between two checks that the process can still get memory, and how much is tried.
const CHECK_EVERY_ROWS: u64 = 1 << 17;
const SPARE_BYTES: usize = 256 << 20;

/// Counts the rows of an answer.
#[derive(Default)]
pub(crate) struct Room(AtomicU64);

impl Room {
    /// Fails if the answer cannot have so many more rows.
    pub fn take(&self, rows: u64) -> Result<(), ClientError> {
        let before = self.0.fetch_add(rows, Ordering::Relaxed);
        let is_due = (before + rows) / CHECK_EVERY_ROWS > before / CHECK_EVERY_ROWS;
        if before + rows > ROWS_MAX {
            return Err(too_many(&format!("the answer has over {} rows", count(ROWS_MAX))));
        }
        // The compiler must not take the unused allocation for granted.
        if is_due && core::hint::black_box(&mut Vec::<u8>::new()).try_reserve(SPARE_BYTES).is_err()
        {
            return Err(too_many(&format!("the memory ends after {} rows", count(before))));
        }
        Ok(())
    }
}

/// Refuses at once a range with too many intervals, each of which would get a row.
pub(crate) fn check_intervals(times: Range<u64>, calendar: &Calendar) -> Result<(), ClientError> {
    let is_closed = times.start > 0 && times.end < u64::MAX;
    let intervals = times.end.saturating_sub(times.start) / calendar.length_ns();
    if is_closed && intervals > ROWS_MAX {
        let (intervals, most) = (count(intervals), count(ROWS_MAX));
        return Err(too_many(&format!(
            "the range has {intervals} intervals, and an answer at most {most}"
        )));
    }
    Ok(())
}

fn too_many(what: &str) -> ClientError {
    let text = format!("{what}; choose a longer interval, or ask for shorter ranges in turn");
    ClientError::Refused { reason: Refusal::Malformed, text }
}
