//! What is wrong, in the cluster and at its single members.

use crate::members::Answers;
use serde_json::{Value, json};
use zepto_client::admin::{Problem, ProblemKind, Report};
use zepto_client::message::{JobsReport, MemberStatus, SnapshotList};
use zepto_cluster::balance;
use zepto_cluster::topology::{MemberState, Placement};
use zepto_core::text::shell_word;

/// The problems of `status`, and then those of single members.
pub(crate) fn of_members(
    report: &Report,
    members: &[(&MemberStatus, Option<Answers>)],
) -> Vec<Value> {
    use ProblemKind as Kind;
    let mut all = Vec::from_iter(report.problems.iter().map(|problem| {
        let is_mild = matches!(
            problem.kind,
            Kind::ShortOfCopies
                | Kind::NotReady
                | Kind::FullMemory
                | Kind::ManySymbols
                | Kind::PausedRetention
        );
        let Problem { text, summary, steps, .. } = problem;
        json!({ "text": text, "summary": summary, "steps": steps, "is_severe": !is_mild })
    }));
    let is_told = |text: &String| report.problem.as_ref().is_some_and(|it| it.text.contains(text));
    for (MemberStatus { name, address, state, .. }, answers) in members {
        let texts = match answers {
            Some(answers) => answers.problems(&shell_word(address)),
            None if *state == MemberState::Dead => vec![format!(
                "this node is dead; start it again, or run `zepto-host member remove {}` if it is \
                 gone for good",
                shell_word(name)
            )],
            None if *state == MemberState::Joining => Vec::new(),
            None => vec![format!(
                "this node does not answer; check its process and the network, and try \
                 `zepto-host status --at {}`",
                shell_word(address)
            )],
        };
        let texts = texts.iter().filter(|text| *name != report.status.name || !is_told(text));
        all.extend(texts.map(|text| json!({ "node": name, "text": text })));
    }
    all
}

/// A failure of the last job to balance the nodes.
pub(crate) fn of_jobs(all: &JobsReport, placement: &Placement) -> Option<Value> {
    let last = all.failed_balancing()?;
    let text = format!(
        "the nodes are not balanced, because moves have failed ({}); try them again with \
         `zepto-host rebalance resume`",
        last.error
    );
    (last.state == "FAILED" && !balance::is_balanced(placement)).then(|| json!({ "text": text }))
}

/// A failure of the last snapshot, if that was automatic: an operator who asks for a snapshot sees
/// the failure anyway. `all` has the newest snapshot first.
pub(crate) fn of_snapshots(all: &SnapshotList) -> Option<Value> {
    let last = all.snapshots.iter().find(|it| it.is_complete() || it.is_aborted())?;
    let text = format!(
        "the last automatic snapshot was not made ({}); `zepto-host snapshot create` tries again",
        last.error
    );
    (last.is_aborted() && last.asked_by.is_empty()).then(|| json!({ "text": text }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_client::message::SnapshotReport;

    #[test]
    fn failed_automatic_snapshot_is_a_problem_until_one_completes() {
        let is_problem = |states: [&str; 2]| {
            let report = |state: &str| SnapshotReport { state: state.into(), ..Default::default() };
            of_snapshots(&SnapshotList {
                snapshots: states.map(report).into(),
                restores: Vec::new(),
            })
            .is_some()
        };
        assert!(is_problem(["ABORTED", "COMPLETE"]) && is_problem(["WRITING", "ABORTED"]));
        assert!(!is_problem(["COMPLETE", "ABORTED"]));
    }
}
