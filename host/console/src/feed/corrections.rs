//! When a feed applies the cancellations and corrections of its rows, and what it says of them.

use core::time::Duration;

use tokio::time::Instant;
use zepto_client::ClientError;
use zepto_client::blocking::Blocking;
use zepto_load::corrections::{Applied, Corrections};

use super::outcome::Repetition;
use crate::format::counted;

/// The time between two attempts of a pipe, after one has failed.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// So many reports take seconds.
const MANY_REPORTS: u64 = 100;

/// Applies reports whenever a pipe has no more rows. A failure does not end its feed.
#[derive(Default)]
pub(super) struct InPauses {
    failed_at: Option<Instant>,
}

impl InPauses {
    pub fn apply(&mut self, all: &mut Corrections, cluster: Blocking<'_>, say: &impl Fn(String)) {
        if !all.are_waiting() || self.failed_at.is_some_and(|at| at.elapsed() < RETRY_AFTER) {
            return;
        }
        let failure = all.apply(cluster).err().filter(|_| !cluster.gauges.is_stopped());
        if let (Some(error), None) = (&failure, self.failed_at) {
            say(format!(
                "cancelled or corrected trades still count, until a retry succeeds: {error}"
            ));
        }
        self.failed_at = failure.map(|_| Instant::now());
    }
}

/// Whether reports have deleted any trade.
pub(super) fn have_acted(applied: Applied) -> bool {
    applied.cancelled + applied.corrected > 0
}

/// Says why a feed goes on after its last row, if it has many reports without a trade so far.
pub(super) fn announcement(name: &str, Applied { unmatched, .. }: Applied) -> Option<String> {
    let reports = counted(unmatched, "report");
    (unmatched >= MANY_REPORTS)
        .then(|| format!("{name}: applying {reports} of cancelled or corrected trades, one by one"))
}

/// The error of an input whose reports were not all applied.
pub(super) fn failure(error: &ClientError, repetition: Repetition) -> ClientError {
    ClientError::Failed(format!("cancelled or corrected trades still count: {error}; {repetition}"))
}

/// What the user should know about the reports of an input.
pub(super) fn warnings(name: &str, applied: Applied) -> impl Iterator<Item = String> {
    let all = [
        (
            applied.unmatched,
            "found no stored trade with that id, price and size; it may be deleted already",
        ),
        (
            applied.ambiguous,
            "fitted several trades, and changed none; `delete --sequence` removes one",
        ),
    ];
    let some = all.into_iter().filter(|(count, _)| *count > 0);
    some.map(move |(count, what)| {
        format!("{name}: {} of cancelled or corrected trades {what}", counted(count, "report"))
    })
}

/// The counts that are not zero, for the end of a sentence.
pub(super) fn clauses(Applied { cancelled, corrected, .. }: Applied) -> String {
    let all = [(cancelled, "cancelled"), (corrected, "corrected")];
    let some = all.iter().filter(|(trades, _)| *trades > 0);
    some.map(|(trades, what)| format!("; {} {what}", counted(*trades, "trade"))).collect()
}
