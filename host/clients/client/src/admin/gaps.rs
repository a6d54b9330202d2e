//! The problems of ticks that answers may lack: those that are lost, and those that still return.

use super::{Problem, ProblemKind};
use crate::message::{Emptied, Gaps, JournalStatus};
use jiff::Timestamp;
use zepto_core::text::{self, shell_word};

impl Problem {
    /// What answers lack, if anything.
    pub fn of_gaps(gaps: &Gaps) -> Option<Self> {
        Self::of_losses(gaps, &JournalStatus::default())
    }

    /// As [`Self::of_gaps`], but uses `journal` to distinguish shortened from emptied partitions.
    pub(crate) fn of_losses(gaps: &Gaps, journal: &JournalStatus) -> Option<Self> {
        Self::of_return(gaps, None).or_else(|| Self::joined(Self::of_lost(gaps, journal)))
    }

    /// The ticks that a query may have missed, given the gap reports from before and after it.
    /// Assumes that `before` shows no gap.
    pub fn between(before: &Gaps, after: &Gaps) -> Option<Self> {
        let was_emptied = before.generation != 0 && after.generation > before.generation;
        let returned = || {
            let summary = "ticks returned from snapshots during the query";
            ProblemKind::Returning.problem(summary).step("repeat it")
        };
        Self::of_gaps(after).or_else(|| was_emptied.then(returned))
    }

    /// The ticks that still return from snapshots. `waits` says why they do not come.
    pub(super) fn of_return(gaps: &Gaps, waits: Option<&str>) -> Option<Self> {
        let partitions = text::counted(gaps.returning.into(), "partition");
        let summary = format!("ticks of {partitions} are still returning from snapshots");
        (gaps.returning > 0).then(|| match waits {
            Some(waits) => ProblemKind::Returning
                .of_error(&format!("{summary}; the return {waits}"))
                .step("or give the ticks up with `zepto-host snapshot cancel-return`"),
            None => ProblemKind::Returning
                .problem(summary)
                .step("wait for them: `zepto-host snapshot list` shows how far they are"),
        })
    }

    /// The partitions that began empty, and those that may lack their last ticks.
    pub(super) fn of_lost(gaps: &Gaps, journal: &JournalStatus) -> Vec<Self> {
        // Match by time and node, not by partition count: `gaps` leaves out the partitions that are
        // restored from snapshots.
        let is_shortened = |loss: &&Emptied| {
            let is_same = |one: &Emptied| (one.at_ms, &one.node) == (loss.at_ms, &loss.node);
            loss.ticks.is_none() && journal.shortened.iter().any(is_same)
        };
        // No node of this cluster has had the ticks that a restored snapshot lacked.
        let is_inherited = |loss: &&Emptied| loss.node.is_empty() && is_shortened(loss);
        let (inherited, own): (Vec<_>, Vec<_>) = gaps.lost.iter().partition(is_inherited);
        let (short, empty): (Vec<_>, Vec<_>) = own.into_iter().partition(is_shortened);
        let salvage = (!journal.damage.is_empty()).then(|| {
            format!(
                "first try the damaged files of this node with `zepto-host journal restore {}`",
                shell_word(&journal.dir)
            )
        });
        let problem = |summary: String, remedies: &[&str]| {
            ProblemKind::LostTicks
                .problem(summary)
                .step("`zepto-host losses` names the symbols")
                .steps(&salvage)
                .steps(remedies.iter().copied())
                .step("if files or snapshots have brought deleted ticks back, delete them again")
                .step("once the ticks are back or given up, run `zepto-host losses --clear`")
        };
        let emptied = extent(&empty).map(|Extent { partitions, at }| {
            let ticks = match empty.iter().map(|one| one.ticks).sum::<Option<u64>>() {
                Some(ticks @ 1..) => format!(" ({} at the last count)", text::count(ticks)),
                _ => String::new(),
            };
            let remedy =
                "repeat the feeds, or run `zepto-host snapshot restore --overlap skip DIR`";
            problem(format!("{partitions} lost their ticks{ticks}, noticed at {at}"), &[remedy])
        });
        let shortened = extent(&short).map(|Extent { partitions, at }| {
            let summary = format!(
                "{partitions} may lack the last ticks before a power cut or damage to a journal, \
                 noticed at {at}"
            );
            let remedies = [
                "after a power cut, repeat the feeds that were running then",
                "after damage or a recovery, earlier ticks may be missing, too: load them with \
                 `zepto-host feed --overlap skip FILE`",
            ];
            problem(summary, &remedies)
        });
        let restored = extent(&inherited).map(|Extent { partitions, at }| {
            let summary = format!(
                "{partitions} got the ticks of a snapshot that was taken after a loss, at {at}"
            );
            problem(summary, &["load what is missing with `zepto-host feed --overlap skip FILE`"])
        });
        emptied.into_iter().chain(shortened).chain(restored).collect()
    }
}

/// The partitions of some losses in words, and the time of the newest.
struct Extent {
    partitions: String,
    at: Timestamp,
}

fn extent(losses: &[&Emptied]) -> Option<Extent> {
    let at = Timestamp::from_second((losses.first()?.at_ms / 1000) as i64);
    let partitions = losses.iter().map(|one| u64::from(one.partitions)).sum();
    let partitions = text::counted(partitions, "partition");
    Some(Extent { partitions, at: at.unwrap_or(Timestamp::MAX) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_have_partitions_time_and_ticks() {
        let loss = |at_ms, ticks| Emptied { at_ms, node: "b".into(), partitions: 600, ticks };
        let text = |lost, returning| {
            let problem = Problem::of_gaps(&Gaps { lost, returning, generation: 1 });
            problem.map_or_else(String::new, |problem| problem.text)
        };
        assert_eq!(text(vec![], 0), "");
        let both = text(vec![loss(61_000, Some(5)), loss(0, Some(6))], 0);
        assert!(both.starts_with("1,200 partitions lost their ticks (11 at the last"), "{both}");
        assert!(both.contains("1970-01-01T00:01:01Z"), "{both}");
        let unknown = text(vec![loss(0, Some(5)), loss(0, None)], 0);
        assert!(!unknown.contains("count"), "{unknown}");
        assert!(text(vec![loss(0, None)], 7).starts_with("ticks of 7 partitions are still"));
    }

    #[test]
    fn shortened_partitions_are_told_from_empty_ones() {
        let loss = |at_ms, partitions| Emptied { at_ms, node: "b".into(), partitions, ticks: None };
        let journal = JournalStatus { shortened: vec![loss(7, 9)], ..JournalStatus::default() };
        let text = |lost| {
            let gaps = Gaps { lost, returning: 0, generation: 1 };
            Problem::of_losses(&gaps, &journal).unwrap().text
        };
        let short = text(vec![loss(7, 3)]);
        assert!(short.starts_with("3 partitions may lack the last ticks"), "{short}");
        let both = text(vec![loss(7, 3), loss(5, 2)]);
        assert!(both.starts_with("2 partitions lost their") && both.ends_with(&short), "{both}");
    }

    #[test]
    fn ticks_that_return_during_a_query_are_reported() {
        let gaps = |(returning, generation)| Gaps { lost: vec![], returning, generation };
        let warns = |before, after| Problem::between(&gaps(before), &gaps(after)).is_some();
        assert!(warns((0, 5), (1, 9)) && warns((0, 5), (0, 9)));
        assert!(!warns((0, 5), (0, 5)));
        assert!(!warns((0, 0), (0, 5)), "the symbol is new");
    }
}
