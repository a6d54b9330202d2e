//! Decides which event times an input stands for. No I/O.
//!
//! Vendors cut their files by receive time, so a file may have *stray* rows with the event times of
//! another file. The period of an input begins as the range from its first to its last event time,
//! and shrinks only where that has stored ticks of other files. Two things give these away:
//!
//! * They were received before the first row or after the last, if all rows have receive times.
//! * They lie in a pause between a few outer rows and the body of the input.

use core::ops::RangeInclusive;
use std::collections::BTreeMap;
use zepto_core::time::DAY_NS;

pub(super) const SECOND_NS: u64 = 1_000_000_000;
/// The shortest time without a row that counts as a pause.
const PAUSE_NS: u64 = 1_000_000;
/// A pause in which another file may lie.
pub(super) const LONG_PAUSE_NS: u64 = 600 * SECOND_NS;
/// The most stored ticks in a pause that still look like bad prints which the input has removed.
pub(super) const BAD_PRINTS_MAX: u64 = 2;
/// At either end of an input, at most `1 / ROWS_PER_STRAY` of its rows can be stray.
const ROWS_PER_STRAY: u64 = 3;
/// If at most `1 / ROWS_PER_LONELY` of the rows lie on one side of a long pause, any stored tick in
/// that pause may belong to another file, and makes the period ambiguous.
const ROWS_PER_LONELY: u64 = 20;
/// A bucket initially spans `2^BUCKET_BITS` nanoseconds, which is less than `PAUSE_NS`.
const BUCKET_BITS: u32 = 19;
/// With more buckets, they get twice as long. That bounds the memory at about 50 MiB.
const BUCKETS_MAX: usize = 1 << 19;

/// Times from the first to the last one.
pub(super) type Times = RangeInclusive<u64>;

/// Rows that are close in time.
#[derive(Clone, Copy, Debug)]
struct Bucket {
    first_ns: u64,
    last_ns: u64,
    rows: u64,
    /// Stored ticks in the pause after these rows.
    ticks_after: u64,
}

/// Collects the event times of an input's rows, in any order.
#[derive(Debug, Default)]
pub(super) struct RowTimes {
    buckets: BTreeMap<u64, Bucket>,
    doublings: u32,
}

impl RowTimes {
    pub fn add(&mut self, time_ns: u64) {
        self.merge(Bucket { first_ns: time_ns, last_ns: time_ns, rows: 1, ticks_after: 0 });
        if self.buckets.len() > BUCKETS_MAX {
            self.doublings += 1;
            core::mem::take(&mut self.buckets).into_values().for_each(|old| self.merge(old));
        }
    }

    fn merge(&mut self, new: Bucket) {
        let key = new.first_ns >> (BUCKET_BITS + self.doublings);
        let bucket = self.buckets.entry(key).or_insert(Bucket { rows: 0, ..new });
        bucket.first_ns = bucket.first_ns.min(new.first_ns);
        bucket.last_ns = bucket.last_ns.max(new.last_ns);
        bucket.rows += new.rows;
    }

    /// The timeline of the rows, unless there are none.
    pub fn finish(self) -> Option<Timeline> {
        let mut runs: Vec<Bucket> = Vec::new();
        for bucket in self.buckets.into_values() {
            match runs.last_mut() {
                Some(run) if bucket.first_ns - run.last_ns < PAUSE_NS => {
                    run.last_ns = bucket.last_ns;
                    run.rows += bucket.rows;
                }
                _ => runs.push(bucket),
            }
        }
        (!runs.is_empty()).then_some(Timeline(runs))
    }
}

/// The rows of an input in order of time. Invariant: there is at least one bucket, and a pause
/// between any two.
#[derive(Debug)]
pub(super) struct Timeline(Vec<Bucket>);

/// Why the times that an input stands for are not known.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Ambiguity {
    /// Its body has pauses with stored ticks.
    #[error("the cluster has ticks in times in which it has no rows")]
    TicksInPauses,
    /// Its rows of this symbol cover only a part of its times, and the rest has stored ticks.
    #[error("the cluster has ticks of {0:?} where it has only rows of other symbols or kinds")]
    PartOfSymbol(String),
    /// Receive times do not tell its own ticks from others.
    #[error("many stored ticks of its times were received before its first row or after its last")]
    ReceivedApart,
    /// It has a long pause, whose ticks could not be read.
    #[error("it has a long time without rows, and a disk cannot read all stored ticks")]
    Damage,
    /// It has rows with fields, and the stored rows between them could not be read.
    #[error("a disk cannot read all stored rows of its symbols and times")]
    UnreadRows,
}

impl Timeline {
    pub fn times(&self) -> Times {
        self.0[0].first_ns..=self.0[self.0.len() - 1].last_ns
    }

    pub fn rows(&self) -> u64 {
        self.0.iter().map(|bucket| bucket.rows).sum()
    }

    /// About the number of rows within some times.
    pub fn rows_within(&self, times: &Times) -> u64 {
        let share = |bucket: &Bucket| {
            let last_ns = bucket.last_ns.min(*times.end());
            let inside = last_ns.checked_sub(bucket.first_ns.max(*times.start()))?;
            let length = u128::from(bucket.last_ns - bucket.first_ns) + 1;
            Some((u128::from(bucket.rows) * (u128::from(inside) + 1)).div_ceil(length) as u64)
        };
        self.0.iter().filter_map(share).sum()
    }

    pub fn has_long_pause(&self) -> bool {
        self.0.windows(2).any(|pair| pair[1].first_ns - pair[0].last_ns >= LONG_PAUSE_NS)
    }

    /// Notes a stored tick with the symbol and kind of any row.
    pub fn add_stored(&mut self, time_ns: u64) {
        let next = self.0.partition_point(|bucket| bucket.last_ns < time_ns);
        if next > 0 && self.0.get(next).is_some_and(|bucket| time_ns < bucket.first_ns) {
            self.0[next - 1].ticks_after += 1;
        }
    }

    /// The time range of the input without its stray rows, judged by the stored ticks in the
    /// pauses. `are_own` means that those ticks were received within the input's receive times;
    /// borderline rows then count as part of the body instead of causing an error.
    pub fn body(&self, are_own: bool) -> Result<Times, Ambiguity> {
        let all = &self.0[..];
        let rows_max = self.rows() / ROWS_PER_STRAY;
        let early = strays(all.windows(2).map(|pair| pair[0]), rows_max);
        let late = all.windows(2).rev().map(|pair| Bucket { rows: pair[1].rows, ..pair[0] });
        let late = strays(late, rows_max);

        // Ticks between the body and rows close to it may just as well be bad prints.
        let confirm = |count, from_ns, to_ns| match count {
            0 => Ok(0),
            _ if to_ns - from_ns >= LONG_PAUSE_NS || !is_same_day(from_ns, to_ns) => Ok(count),
            _ if are_own => Ok(0),
            _ => Err(Ambiguity::TicksInPauses),
        };
        let last = all.len() - 1;
        let early = confirm(early, all[0].first_ns, all[early].first_ns)?;
        let late = confirm(late, all[last - late].last_ns, all[last].last_ns)?;
        let body = &all[early..=last - late];

        // If the pauses within the body are full of stored ticks too, the ticks in the outer pauses
        // are no evidence of stray rows.
        let ticks: u64 = body.windows(2).map(|pair| pair[0].ticks_after).sum();
        let is_thin = early + late > 0 && ticks > BAD_PRINTS_MAX * (body.len() as u64 - 1);
        if is_thin || may_hide_file(body) {
            return Err(Ambiguity::TicksInPauses);
        }
        Ok(body[0].first_ns..=body[body.len() - 1].last_ns)
    }
}

/// How many buckets from one end are stray: those whose pauses have the largest excess of stored
/// ticks over what bad prints could explain.
fn strays(inward: impl Iterator<Item = Bucket>, rows_max: u64) -> usize {
    let mut rows = 0;
    let mut ticks = 0u64;
    let mut largest_excess = 0;
    let mut strays = 0;
    for (count, bucket) in (1..).zip(inward) {
        rows += bucket.rows;
        ticks += bucket.ticks_after;
        let excess = ticks.saturating_sub(BAD_PRINTS_MAX * count as u64);
        if rows <= rows_max && excess > largest_excess {
            largest_excess = excess;
            strays = count;
        }
    }
    strays
}

/// Whether the stored ticks in a long pause may be those of another file.
fn may_hide_file(buckets: &[Bucket]) -> bool {
    let rows: u64 = buckets.iter().map(|bucket| bucket.rows).sum();
    let mut rows_before = 0;
    buckets.iter().zip(&buckets[1..]).any(|(before, after)| {
        rows_before += before.rows;
        let is_inside = rows_before.min(rows - rows_before) > rows / ROWS_PER_LONELY
            && is_same_day(before.last_ns, after.first_ns);
        let ticks_max = if is_inside { BAD_PRINTS_MAX } else { 0 };
        after.first_ns - before.last_ns >= LONG_PAUSE_NS && before.ticks_after > ticks_max
    })
}

fn is_same_day(one_ns: u64, other_ns: u64) -> bool {
    one_ns / DAY_NS == other_ns / DAY_NS
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The body of some rows among stored ticks. All times are in seconds.
    fn body(
        rows: impl IntoIterator<Item = u64>,
        stored: impl IntoIterator<Item = u64>,
    ) -> Result<Times, Ambiguity> {
        let mut times = RowTimes::default();
        rows.into_iter().for_each(|second| times.add(second * SECOND_NS));
        let mut timeline = times.finish().unwrap();
        stored.into_iter().for_each(|second| timeline.add_stored(second * SECOND_NS));
        timeline.body(false).map(|body| body.start() / SECOND_NS..=body.end() / SECOND_NS)
    }

    #[test]
    fn stray_rows_at_both_ends_are_outside() {
        assert_eq!(body((5000..6000).chain([7, 4990, 9000]), 0..10_000), Ok(5000..=5999));
    }

    #[test]
    fn lonely_rows_belong_to_the_body_if_no_other_ticks_lie_between() {
        let rows = (5000..6000).chain([7, 9000]);
        assert_eq!(body(rows.clone(), rows), Ok(7..=9000));
    }

    #[test]
    fn removed_prints_do_not_shorten_the_body() {
        let rows = (5000..6000).filter(|second| *second != 5001 && !(5100..5150).contains(second));
        assert_eq!(body(rows.chain([7]), 0..6000), Ok(5000..=5999));
    }

    #[test]
    fn input_around_another_one_is_ambiguous() {
        assert_eq!(body((0..1000).chain(2000..3000), 0..3000), Err(Ambiguity::TicksInPauses));
        assert_eq!(body([7, 90_000], [50_000]), Err(Ambiguity::TicksInPauses));
        assert_eq!(body((0..1000).step_by(10), 0..1000), Err(Ambiguity::TicksInPauses));
    }

    #[test]
    fn close_cases_are_ambiguous() {
        let rows = (0..1000).step_by(10);
        assert!(body(rows.clone(), rows.chain(1..4)).is_err());
        assert!(body((300..600).chain([200; 60]), 0..600).is_err());
        assert!(body((3600..3700).chain([97]), 0..100).is_err());
    }

    #[test]
    fn row_just_before_midnight_is_stray() {
        assert_eq!(body((86_400..86_500).chain([86_390]), 0..86_500), Ok(86_400..=86_499));
    }

    #[test]
    fn long_input_keeps_its_strays_apart() {
        let last = 2 * BUCKETS_MAX as u64;
        assert_eq!(body((5000..=last).chain([7]), 0..6000), Ok(5000..=last));
    }
}
