//! What is wrong, in the cluster and at its single members.

use crate::members::Answers;
use serde::Serialize;
use zepto_client::admin::{Problem, ProblemKind as Kind, Report};
use zepto_client::message::{JobsReport, MemberStatus, SnapshotList};
use zepto_cluster::balance;
use zepto_cluster::topology::{MemberState, Placement};
use zepto_core::text::shell_word;

/// What is wrong, and what helps. One failure makes one banner.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Banner {
    /// The members that have reported it about themselves.
    nodes: Vec<String>,
    summary: String,
    steps: Vec<String>,
    is_severe: bool,
}

impl Banner {
    fn of_text(summary: String) -> Self {
        Self { summary, ..Self::default() }
    }
}

impl From<&Problem> for Banner {
    fn from(Problem { kind, summary, steps, .. }: &Problem) -> Self {
        let is_mild = matches!(
            kind,
            Kind::ShortOfCopies
                | Kind::NotReady
                | Kind::FullMemory
                | Kind::ManySymbols
                | Kind::PausedRetention
        );
        Self { steps: steps.clone(), is_severe: !is_mild, ..Self::of_text(summary.clone()) }
    }
}

/// The problems of `status`, and then those of single members.
pub(crate) fn of_members(
    report: &Report,
    members: &[(&MemberStatus, Option<Answers>)],
) -> Vec<Banner> {
    let absent = members
        .iter()
        .filter(|(it, answers)| answers.is_none() && it.state != MemberState::Joining);
    let absent = Vec::from_iter(absent.map(|(member, _)| *member));
    let (effects, others): (Vec<&Problem>, _) =
        report.problems.iter().partition(|it| !absent.is_empty() && follows_from_absence(it));
    let mut all = Vec::from_iter(of_absence(&absent, &effects));
    all.extend(others.into_iter().map(Banner::from));
    let is_told = |text: &String| report.problem.as_ref().is_some_and(|it| it.text.contains(text));
    for (MemberStatus { name, address, .. }, answers) in members {
        for text in answers.iter().flat_map(|it| it.problems(&shell_word(address))) {
            if *name == report.status.name && is_told(&text) {
                continue;
            }
            match all.iter_mut().find(|it| it.summary == text) {
                Some(same) => same.nodes.push(name.clone()),
                None => all.push(Banner { nodes: vec![name.clone()], ..Banner::of_text(text) }),
            }
        }
    }
    all
}

fn follows_from_absence(problem: &Problem) -> bool {
    matches!(
        problem.kind,
        Kind::NoMajority
            | Kind::NoLeader
            | Kind::Offline
            | Kind::TooFewNodes
            | Kind::SilentNode
            | Kind::ShortOfCopies
            | Kind::NotReady
            | Kind::CutOff
    )
}

/// The one banner for the members that are dead or do not answer, with what follows from that.
fn of_absence(absent: &[&MemberStatus], effects: &[&Problem]) -> Option<Banner> {
    let mut causes = Vec::new();
    let mut remedies = Vec::new();
    for MemberStatus { name, address, state, .. } in absent {
        if *state == MemberState::Dead {
            causes.push(format!("node {name} is dead"));
            remedies.extend(effects.is_empty().then(|| format!("start {name} again")));
            let remove = format!("zepto-host member remove {}", shell_word(name));
            remedies.push(format!("if {name} is gone for good, run `{remove}`"));
        } else {
            causes.push(format!("node {name} does not answer"));
            let ask = format!("zepto-host status --at {}", shell_word(address));
            remedies.push(format!("check the process of {name}, and try `{ask}`"));
        }
    }
    // The steps of these problems are complete, and no member can be removed meanwhile.
    if effects.iter().any(|it| matches!(it.kind, Kind::NoMajority | Kind::Offline)) {
        remedies.clear();
    }
    let summaries =
        [causes.join(", ")].into_iter().chain(effects.iter().map(|it| it.summary.clone()));
    (!absent.is_empty()).then(|| Banner {
        steps: effects.iter().flat_map(|it| it.steps.clone()).chain(remedies).collect(),
        is_severe: effects.iter().any(|it| Banner::from(*it).is_severe),
        ..Banner::of_text(Vec::from_iter(summaries).join("; "))
    })
}

/// A failure of the last job to balance the nodes.
pub(crate) fn of_jobs(all: &JobsReport, placement: &Placement) -> Option<Banner> {
    let last = all.failed_balancing()?;
    let text = format!(
        "the nodes are not balanced, because moves have failed ({}); try them again with \
         `zepto-host rebalance resume`",
        last.error
    );
    (last.state == "FAILED" && !balance::is_balanced(placement)).then(|| Banner::of_text(text))
}

/// A failure of the last snapshot, if that was automatic: an operator who asks for a snapshot sees
/// the failure anyway. `all` has the newest snapshot first.
pub(crate) fn of_snapshots(all: &SnapshotList) -> Option<Banner> {
    let last = all.snapshots.iter().find(|it| it.is_complete() || it.is_aborted())?;
    let text = format!(
        "the last automatic snapshot was not made ({}); `zepto-host snapshot create` tries again",
        last.error
    );
    (last.is_aborted() && last.asked_by.is_empty()).then(|| Banner::of_text(text))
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
