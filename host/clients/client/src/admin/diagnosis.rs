//! Finds the problems in the status of a member. Every front end says them in these words.

use super::shortage::ADVICE;
use super::{Problem, ProblemKind};
use crate::message::{
    Gaps, JournalState, JournalStatus, MemberStatus, RestoreReport, SecondCluster, Status,
};
use zepto_cluster::topology::MemberState;
use zepto_core::limits::SYMBOLS_MAX;
use zepto_core::text::{self, shell_word};

impl Problem {
    /// The problems that a member sees, the worst first, without those that only follow from
    /// others. `restores` explains why an automatic restore waits.
    pub(super) fn of_status(
        status: &Status,
        gaps: &Gaps,
        restores: &[RestoreReport],
        journal: &JournalStatus,
    ) -> Vec<Self> {
        let running = restores.iter().rev().filter(|one| one.is_running());
        let waits = running.map(|one| one.error.as_str()).find(|waits| !waits.is_empty());
        let outage = Self::of_log(status)
            .or_else(|| offline(status, journal))
            .or_else(|| too_few_nodes(status))
            .or_else(|| silent(status))
            .or_else(|| Self::of_disk(status, journal));
        let mut all = Vec::from_iter(outage.into_iter().chain(Self::of_return(gaps, waits)));
        let not_ready = || {
            let why = status.not_ready.as_ref()?;
            Some(ProblemKind::NotReady.of_error(&format!("not ready: {why}")))
        };
        let lesser = short_of_copies(status).or_else(not_ready).filter(|_| all.is_empty());
        all.extend(Self::of_lost(gaps, journal));
        all.extend(lesser);
        all.extend(Self::of_node(status, journal));
        all.extend(many_symbols(status));
        all
    }

    /// Problems with a member's own memory and journal files, which other members cannot see.
    pub fn of_node(status: &Status, journal: &JournalStatus) -> impl Iterator<Item = Self> + use<> {
        full_memory(status).into_iter().chain(damage(journal))
    }

    /// What both clusters say about a member of the first one that runs in the second.
    pub fn of_second_cluster(found: &SecondCluster) -> Self {
        let SecondCluster { node, address, first, second, seed } = found;
        let summary = format!(
            "there are two clusters: node {node} at {address} is a member of {first:032x}, but \
             runs in {second:032x}"
        );
        ProblemKind::SecondCluster.problem(summary).steps([
            format!(
                "if two clusters are intended, only run `zepto-host member remove {} --at {seed}`",
                shell_word(node)
            ),
            format!(
                "without a journal, save each --table with `zepto-host export --at {address} -o \
                 ticks.csv`"
            ),
            "start any other member that does not run".to_owned(),
            format!("stop {node}, and start it on another, empty --data-dir with --seed {seed}"),
            format!(
                "bring back the ticks that it has taken with `zepto-host journal restore --all \
                 OLD_DIR --at {seed}`, or feed the saved files"
            ),
        ])
    }

    pub(super) fn of_full_memory(summary: &str, advice: &str) -> Self {
        let problem = ProblemKind::FullMemory.problem(summary).step(advice);
        problem.step("restart the node to end this warning")
    }

    /// Why the journal takes no ticks, if so.
    fn of_disk(status: &Status, journal: &JournalStatus) -> Option<Self> {
        let (kind, what) = match journal.state {
            JournalState::Full => (ProblemKind::FullDisk, "refuses ticks"),
            JournalState::Failed => (ProblemKind::FailedJournal, "only answers queries"),
            JournalState::Off | JournalState::Starting | JournalState::On => return None,
        };
        let check = || format!("check the disk of {}", journal.dir);
        let why = journal.problem.clone().unwrap_or_else(check);
        Some(kind.of_error(&format!("node {} {what}: {why}", status.name)))
    }

    /// Why the cluster can decide nothing, if so.
    pub fn of_log(status: &Status) -> Option<Self> {
        let is_missing =
            |member: &&MemberStatus| member.state == MemberState::Dead || member.suspect;
        let (missing, there): (Vec<&MemberStatus>, Vec<&MemberStatus>) =
            status.members.iter().filter(|member| member.votes).partition(is_missing);
        let missing: Vec<&str> = missing.into_iter().map(|member| member.name.as_str()).collect();
        let voters = status.log.voters as usize;
        if !missing.is_empty() && 2 * there.len() <= voters {
            let summary = format!(
                "no majority of the {voters} voters is there ({} missing), so nothing can be \
                 decided, and ticks are refused after a while",
                missing.join(", ")
            );
            return Some(ProblemKind::NoMajority.problem(summary).steps([
                "start the missing nodes again".to_owned(),
                format!(
                    "only if they are lost for good, let this node decide alone with `zepto-host \
                     recover --without {}`",
                    Vec::from_iter(missing.iter().map(|name| shell_word(name))).join(",")
                ),
                "then see in `zepto-host status` what their loss has cost".to_owned(),
            ]));
        }
        (!status.log.has_leader).then(|| match &status.not_ready {
            // The only voter needs no peers, so its own log has failed or is still being opened.
            Some(why) if voters == 1 && there.iter().any(|voter| voter.node == status.node) => {
                ProblemKind::NoLeader.of_error(why)
            }
            _ => ProblemKind::NoLeader
                .problem("the control log has no leader, so nothing can be decided")
                .step("wait a few seconds for the election")
                .step("if this lasts, check the connections between the nodes"),
        })
    }
}

/// Warns once half of the symbol names are used: early, because names are never freed.
fn many_symbols(status: &Status) -> Option<Problem> {
    (status.symbols >= SYMBOLS_MAX / 2).then(|| {
        let summary = format!(
            "the cluster has used {} of its {} names for symbols, and deletions free none",
            text::count(status.symbols.into()),
            text::count(SYMBOLS_MAX.into())
        );
        let step = "send new symbols to another cluster before they are refused";
        ProblemKind::ManySymbols.problem(summary).step(step)
    })
}

fn damage(journal: &JournalStatus) -> Option<Problem> {
    let first = journal.damage.first()?;
    let summary = format!(
        "this node found damage in {} of its journal when it started ({first})",
        text::counted(journal.damage.len() as u64, "file")
    );
    Some(ProblemKind::DamagedJournal.problem(summary).steps([
        format!("check the disk of {}", journal.dir),
        format!(
            "only if `zepto-host losses` shows a loss, send what the damaged files still have with \
             `zepto-host journal restore {}` on its machine",
            shell_word(&journal.dir)
        ),
        "if days lack ticks even then, load them with `zepto-host feed --overlap skip FILE`".into(),
        "restart the node to end this warning".into(),
    ]))
}

fn offline(status: &Status, journal: &JournalStatus) -> Option<Problem> {
    let (start, go_on) = match journal.state {
        JournalState::Off => ("start these nodes again", "let the partitions begin empty"),
        _ => (
            "start these nodes again, since their journals have the ticks",
            "go on with the best journal that is there",
        ),
    };
    (status.offline > 0).then(|| {
        let summary = format!(
            "{} offline, because the nodes with the last copies are gone",
            are(status.offline)
        );
        ProblemKind::Offline.problem(summary).step(start).step(format!(
            "only if they are lost for good, {go_on}: `zepto-host recover --accept-loss`"
        ))
    })
}

pub(super) fn too_few_nodes(status: &Status) -> Option<Problem> {
    let can_hold = |member: &&MemberStatus| {
        member.state == MemberState::Active && !member.suspect && member.weight > 0
    };
    let holders = status.members.iter().filter(can_hold).count();
    let copies = status.copies;
    if status.short_of_copies == 0 || holders >= usize::from(copies) {
        return None;
    }
    let problem = |nodes| {
        ProblemKind::TooFewNodes.problem(format!(
            "{} short of copies and refuse ticks: {copies} copies need {copies} {nodes}, and there \
             are {holders}",
            are(status.short_of_copies)
        ))
    };
    let is_weightless = |it: &&MemberStatus| it.state == MemberState::Active && it.weight == 0;
    if let Some(MemberStatus { name, .. }) = status.members.iter().find(is_weightless) {
        let weigh = format!("or run `zepto-host weight {} 100`", shell_word(name));
        return Some(problem("nodes with a weight").step("start another node").step(weigh));
    }
    let is_leaving = |it: &&MemberStatus| it.state == MemberState::Leaving && !it.suspect;
    let keep = status.members.iter().find(is_leaving).map(|MemberStatus { name, .. }| {
        format!("or keep {name} with `zepto-host drain {} --cancel`", shell_word(name))
    });
    let lower = format!("or lower the number with `zepto-host copies {holders}`");
    (holders > 0).then(|| problem("nodes").step("start another node").steps(keep).step(lower))
}

fn silent(status: &Status) -> Option<Problem> {
    let mut living = status.members.iter().filter(|member| member.state != MemberState::Dead);
    let member = living.find(|member| member.suspect && member.copies > 0)?;
    let summary = format!(
        "node {} is silent, so ticks and queries for {} wait",
        member.name,
        text::counted(member.copies.into(), "partition")
    );
    Some(ProblemKind::SilentNode.problem(summary).steps([
        "wait some seconds, until other nodes take over",
        "if this lasts, check that node and the network",
    ]))
}

fn short_of_copies(status: &Status) -> Option<Problem> {
    (status.short_of_copies > 0).then(|| {
        let summary = format!(
            "{} short of copies, so the loss of another node may lose ticks",
            are(status.short_of_copies)
        );
        let step = "wait for the new copies: `zepto-host rebalance status` shows how far they are";
        let dead = status.members.iter().filter(|member| member.state == MemberState::Dead);
        let dead = Vec::from_iter(dead.map(|member| member.name.as_str())).join(", ");
        let start = (!dead.is_empty()).then(|| format!("start {dead} again, unless lost for good"));
        ProblemKind::ShortOfCopies.problem(summary).steps(start).step(step)
    })
}

fn full_memory(status: &Status) -> Option<Problem> {
    (status.store.refused_full > 0).then(|| {
        let summary = format!(
            "this node has refused at least {} since its start, because its memory was full ({} of \
             {} used now)",
            text::counted(status.store.refused_full, "tick"),
            text::bytes(status.store.bytes),
            text::bytes(status.store_limit_bytes)
        );
        Problem::of_full_memory(&summary, ADVICE)
    })
}

fn are(partitions: u32) -> String {
    let verb = if partitions == 1 { "is" } else { "are" };
    format!("{} {verb}", text::counted(partitions.into(), "partition"))
}
