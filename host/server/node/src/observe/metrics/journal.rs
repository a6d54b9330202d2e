//! Metrics of the journal.

use super::{Labels, Page, by, plain};
use core::fmt;
use zepto_journal::Journal;
use zepto_protocol::message::{JournalCounters, JournalState, JournalStatus};

pub(super) fn write(
    page: &mut Page<'_>,
    status: &JournalStatus,
    journal: Option<&Journal>,
) -> fmt::Result {
    use JournalState::{Failed, Full, Off, On, Starting};
    let format = journal.map_or(0, |_| zepto_journal::FORMAT);
    let repairs = journal.map_or(0, |it| it.findings().damaged_files);
    let states = [Off, Starting, On, Full, Failed];
    let states = states.map(|state| (state.name(), f64::from(u8::from(state == status.state))));
    let help = "1 for the state of the journal: off, starting, on, full (ticks are refused) or \
                failed (only queries are answered)";
    page.gauge("zepto_journal_state", help, by("state", states))?;
    let help = "Damaged files that the node found in its journal when it started";
    page.gauge("zepto_journal_damaged_files", help, plain(status.damage.len() as f64))?;
    let help = "Damaged files that the node found while it ran, and writes again";
    page.gauge("zepto_journal_repaired_files", help, plain(repairs as f64))?;
    let help = "The format of the checkpoints: 2, or 0 without a journal";
    page.gauge("zepto_journal_format", help, plain(f64::from(format)))?;
    page.all(JournalCounters::metrics(), [(Labels::new(), &status.counters)].into_iter())
}
