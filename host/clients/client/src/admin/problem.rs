//! What is wrong in a cluster, and which command helps. Every front end says it in these words.

use super::shortage::ADVICE;
use crate::message::{
    Emptied, Gaps, JournalState, JournalStatus, MemberStatus, RestoreReport, SecondCluster, Status,
};
use jiff::Timestamp;
use zepto_cluster::topology::MemberState;
use zepto_core::limits::SYMBOLS_MAX;
use zepto_core::text;

/// Something that is wrong.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, thiserror::Error)]
#[error("{text}")]
#[non_exhaustive]
pub struct Problem {
    /// What it is, for programs.
    pub kind: ProblemKind,
    /// What it is and what helps, for people. The words may change.
    pub text: String,
}

/// The kinds of problems. The numbers are those of `ZEPTO_PROBLEM_*` in C.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ProblemKind {
    /// Too many voters are missing, so nothing can be decided.
    NoMajority = 1,
    /// The control log has no leader.
    NoLeader = 2,
    /// No running node has a copy of some partitions.
    Offline = 3,
    /// There are fewer nodes than copies, so ticks are refused.
    TooFewNodes = 4,
    /// A node is silent, and has not been replaced yet.
    SilentNode = 5,
    /// Ticks are still returning from snapshots.
    Returning = 6,
    /// Acknowledged ticks were lost or set aside, or may have been lost.
    LostTicks = 7,
    /// Some partitions have fewer copies than declared.
    ShortOfCopies = 8,
    /// The node is not ready.
    NotReady = 9,
    /// The node has refused ticks, because its memory was full.
    FullMemory = 10,
    /// The disk of a node's journal is full, so that node takes no ticks.
    FullDisk = 11,
    /// The disk of a node's journal has failed, so that node takes no ticks.
    FailedJournal = 12,
    /// The node found damaged files in its journal when it started, or damaged history.
    DamagedJournal = 13,
    /// A member runs in another cluster, or another cluster has this node as a member.
    SecondCluster = 14,
    /// A hook of a member fails to upload snapshots.
    FailedUpload = 15,
    /// The cluster has used over half of the names that symbols can have.
    ManySymbols = 16,
    /// Old ticks are not deleted until an operator has checked the clocks.
    PausedRetention = 17,
    /// The members' access files differ, or a member cannot use its access file, a certificate or
    /// its audit log.
    Access = 18,
    /// New producers wait, because a shard or their identity has too many.
    WaitingProducers = 19,
    /// The disks have no room to rebuild the copies of a node, if it is lost.
    LittleDiskRoom = 20,
}

impl ProblemKind {
    pub(super) fn of(self, text: Option<String>) -> Option<Problem> {
        text.map(|text| Problem { kind: self, text })
    }
}

impl Problem {
    /// The worst problem that a member sees. `restores` explains why an automatic restore waits.
    pub(super) fn worst(
        status: &Status,
        gaps: &Gaps,
        restores: &[RestoreReport],
        journal: &JournalStatus,
    ) -> Option<Self> {
        let running = restores.iter().rev().filter(|one| one.is_running());
        let waits = running.map(|one| one.error.as_str()).find(|waits| !waits.is_empty());
        let returning = returning(gaps, waits);
        let outage = Self::of_log(status)
            .or_else(|| ProblemKind::Offline.of(offline(status, journal)))
            .or_else(|| ProblemKind::TooFewNodes.of(too_few_nodes(status)))
            .or_else(|| ProblemKind::SilentNode.of(silent(status)))
            .or_else(|| Self::of_disk(status, journal));
        if let Some(mut outage) = outage {
            outage.text.extend(returning.map(|returning| format!("; {returning}")));
            return Some(outage);
        }
        let not_ready = status.not_ready.as_ref().map(|why| format!("not ready: {why}"));
        ProblemKind::Returning
            .of(returning)
            .or_else(|| Self::of_losses(gaps, journal))
            .or_else(|| ProblemKind::ShortOfCopies.of(short_of_copies(status)))
            .or_else(|| ProblemKind::NotReady.of(not_ready))
            .or_else(|| Self::of_node(status, journal).next())
    }

    /// Problems with a member's own memory and journal files, which other members cannot see.
    pub fn of_node(status: &Status, journal: &JournalStatus) -> impl Iterator<Item = Self> + use<> {
        let full = ProblemKind::FullMemory.of(full_memory(status));
        full.into_iter().chain(ProblemKind::DamagedJournal.of(damage(journal)))
    }

    /// What both clusters say about a member of the first one that runs in the second.
    pub fn of_second_cluster(found: &SecondCluster) -> Self {
        let SecondCluster { node, address, first, second, seed } = found;
        let text = format!(
            "there are two clusters: node {node} at {address} is a member of {first:032x}, but \
             runs in {second:032x}, as after a start without seeds on an empty disk; start it \
             on another, empty --data-dir with --seed {seed}, and bring back the ticks that it has \
             taken with `zepto-host journal restore --all OLD-DIR`; without a journal, first save \
             each --table with `zepto-host export --at {address} -o ticks.csv`; if two clusters \
             are intended, run `zepto-host member remove {node} --at {seed}`"
        );
        Self { kind: ProblemKind::SecondCluster, text }
    }

    /// Warns once half of the symbol names are used: early, because names are never freed.
    pub(super) fn of_symbols(status: &Status) -> Option<Self> {
        ProblemKind::ManySymbols.of((status.symbols >= SYMBOLS_MAX / 2).then(|| {
            format!(
                "the cluster has used {} of its {} names for symbols, and deletions free none; \
                 send new symbols to another cluster before they are refused",
                text::count(status.symbols.into()),
                text::count(SYMBOLS_MAX.into())
            )
        }))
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
        kind.of(Some(format!("node {} {what}: {why}", status.name)))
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
            return ProblemKind::NoMajority.of(Some(format!(
                "no majority of the {voters} voters is there ({} missing), so nothing can be \
                 decided, and ticks are refused after a while; start the missing nodes again, or, \
                 if they are lost for good, let this node decide alone with `zepto-host recover \
                 --without {}`",
                missing.join(", "),
                missing.join(",")
            )));
        }
        ProblemKind::NoLeader.of((!status.log.has_leader).then(|| match &status.not_ready {
            // The only voter needs no peers, so its own log has failed or is still being opened.
            Some(why) if voters == 1 && there.iter().any(|voter| voter.node == status.node) => {
                why.clone()
            }
            _ => "the control log has no leader, so nothing can be decided; an election takes a \
                  few seconds, so if this lasts, check the connections between the nodes"
                .to_owned(),
        }))
    }

    /// What answers lack, if anything.
    pub fn of_gaps(gaps: &Gaps) -> Option<Self> {
        Self::of_losses(gaps, &JournalStatus::default())
    }

    /// As [`Self::of_gaps`], but uses `journal` to distinguish shortened from emptied partitions.
    pub(crate) fn of_losses(gaps: &Gaps, journal: &JournalStatus) -> Option<Self> {
        ProblemKind::Returning
            .of(returning(gaps, None))
            .or_else(|| ProblemKind::LostTicks.of(losses(gaps, journal)))
    }

    /// The ticks that a query may have missed, given the gap reports from before and after it.
    /// Assumes that `before` shows no gap.
    pub fn between(before: &Gaps, after: &Gaps) -> Option<Self> {
        let was_emptied = before.generation != 0 && after.generation > before.generation;
        let returned = || "ticks returned from snapshots during the query; repeat it".into();
        Self::of_gaps(after).or_else(|| ProblemKind::Returning.of(was_emptied.then(returned)))
    }
}

fn returning(gaps: &Gaps, waits: Option<&str>) -> Option<String> {
    let partitions = text::counted(gaps.returning.into(), "partition");
    let next = match waits {
        Some(waits) => format!(
            "the return {waits}; or give the ticks up with `zepto-host snapshot cancel-return`"
        ),
        None => "`zepto-host snapshot list` shows how far they are".to_owned(),
    };
    let text = format!("ticks of {partitions} are still returning from snapshots; {next}");
    (gaps.returning > 0).then_some(text)
}

fn losses(gaps: &Gaps, journal: &JournalStatus) -> Option<String> {
    // Match by time and node, not by partition count: `gaps` leaves out the partitions that are
    // restored from snapshots.
    let is_shortened = |loss: &&Emptied| {
        let is_same = |one: &Emptied| (one.at_ms, &one.node) == (loss.at_ms, &loss.node);
        loss.ticks.is_none() && journal.shortened.iter().any(is_same)
    };
    let (short, empty): (Vec<&Emptied>, Vec<&Emptied>) = gaps.lost.iter().partition(is_shortened);
    let texts: Vec<String> = [lost(&empty), shortened(&short)].into_iter().flatten().collect();
    let first = if journal.damage.is_empty() {
        ""
    } else {
        "; but first try `zepto-host journal restore` on the damaged files of this node"
    };
    (!texts.is_empty())
        .then(|| texts.join("; ") + first + "; `zepto-host losses` names the symbols")
}

/// The partitions of some losses, and the time of the newest.
fn extent(losses: &[&Emptied]) -> Option<(String, Timestamp)> {
    let at = Timestamp::from_second((losses.first()?.at_ms / 1000) as i64);
    let partitions = losses.iter().map(|one| u64::from(one.partitions)).sum();
    Some((text::counted(partitions, "partition"), at.unwrap_or(Timestamp::MAX)))
}

fn lost(losses: &[&Emptied]) -> Option<String> {
    let (partitions, at) = extent(losses)?;
    let ticks = match losses.iter().map(|one| one.ticks).sum::<Option<u64>>() {
        Some(ticks @ 1..) => format!(" ({} at the last count)", text::count(ticks)),
        _ => String::new(),
    };
    Some(format!(
        "{partitions} lost their ticks{ticks}, noticed at {at}; to bring them back, repeat the \
         feeds or run `zepto-host snapshot restore`"
    ))
}

fn shortened(losses: &[&Emptied]) -> Option<String> {
    let (partitions, at) = extent(losses)?;
    Some(format!(
        "{partitions} may lack the last ticks before a power cut or damage to a journal, noticed \
         at {at}; after a power cut, repeat the feeds that were running then; after damage or \
         `recover`, earlier ticks may be missing, too: load their files with \
         `zepto-host feed --overlap skip`"
    ))
}

fn damage(journal: &JournalStatus) -> Option<String> {
    let first = journal.damage.first()?;
    Some(format!(
        "this node found damage in {} of its journal when it started ({first}); other copies \
         replace the ticks where there are any; only if `zepto-host losses` shows a loss, \
         `zepto-host journal restore` sends what the damaged files still have; if days lack ticks \
         even then, load their files with `zepto-host feed --overlap skip`; check the disk of {}",
        text::counted(journal.damage.len() as u64, "file"),
        journal.dir
    ))
}

fn offline(status: &Status, journal: &JournalStatus) -> Option<String> {
    let advice = match journal.state {
        JournalState::Off => "or let the partitions begin empty with `zepto-host recover`",
        _ => {
            "since their journals have the ticks, or go on without them with `zepto-host recover`, \
             which uses the best journal that is there"
        }
    };
    (status.offline > 0).then(|| {
        format!(
            "{} offline, because the nodes with the last copies are gone; start these nodes again, \
             {advice}",
            are(status.offline)
        )
    })
}

pub(super) fn too_few_nodes(status: &Status) -> Option<String> {
    let can_hold = |member: &&MemberStatus| {
        member.state == MemberState::Active && !member.suspect && member.weight > 0
    };
    let holders = status.members.iter().filter(can_hold).count();
    let copies = status.copies;
    if status.short_of_copies == 0 || holders >= usize::from(copies) {
        return None;
    }
    let is_weightless = |it: &&MemberStatus| it.state == MemberState::Active && it.weight == 0;
    if let Some(MemberStatus { name, .. }) = status.members.iter().find(is_weightless) {
        return Some(format!(
            "{} short of copies and refuse ticks: {copies} copies need {copies} nodes with a \
             weight, and there are {holders}; start another node, or run `zepto-host weight {name} \
             100`",
            are(status.short_of_copies)
        ));
    }
    (holders > 0).then(|| {
        let is_leaving = |it: &&MemberStatus| it.state == MemberState::Leaving && !it.suspect;
        let keep = status.members.iter().find(is_leaving).map_or_else(String::new, |member| {
            format!("keep {0} with `zepto-host drain {0} --cancel`, ", member.name)
        });
        format!(
            "{} short of copies and refuse ticks: {copies} copies need {copies} nodes, and there \
             are {holders}; {keep}start another node, or lower the number with `zepto-host copies \
             {holders}`",
            are(status.short_of_copies)
        )
    })
}

fn silent(status: &Status) -> Option<String> {
    let mut living = status.members.iter().filter(|member| member.state != MemberState::Dead);
    let member = living.find(|member| member.suspect && member.copies > 0)?;
    Some(format!(
        "node {} is silent, so ticks and queries for {} wait; other nodes take over within \
         seconds, so if this lasts, check that node and the network",
        member.name,
        text::counted(member.copies.into(), "partition")
    ))
}

fn short_of_copies(status: &Status) -> Option<String> {
    (status.short_of_copies > 0).then(|| {
        format!(
            "{} short of copies, so the loss of another node may lose ticks; `zepto-host \
             rebalance status` shows how far the new copies are",
            are(status.short_of_copies)
        )
    })
}

fn full_memory(status: &Status) -> Option<String> {
    (status.store.refused_full > 0).then(|| {
        format!(
            "this node has refused at least {} since its start, because its memory was full ({} of \
             {} used now); {ADVICE}",
            text::counted(status.store.refused_full, "tick"),
            text::bytes(status.store.bytes),
            text::bytes(status.store_limit_bytes)
        )
    })
}

fn are(partitions: u32) -> String {
    let verb = if partitions == 1 { "is" } else { "are" };
    format!("{} {verb}", text::counted(partitions.into(), "partition"))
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
