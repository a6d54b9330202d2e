//! What is wrong in a cluster, and which command helps: the first line of `status` and of `member
//! list`.

use crate::gaps;
use zepto_client::message::{Gaps, MemberStatus, Status};
use zepto_console::format;
use zepto_core::topology::MemberState;

/// The line, or nothing. `waits` says what a return of ticks waits for.
pub(crate) fn line(status: &Status, gaps: &Gaps, waits: Option<&str>) -> String {
    problem(status, gaps, waits)
        .map_or_else(String::new, |problem| format!("problem    {problem}\n"))
}

/// Why the cluster can decide nothing, if so.
pub(crate) fn no_majority(status: &Status) -> Option<String> {
    let is_missing = |member: &&MemberStatus| member.state == MemberState::Dead || member.suspect;
    let (missing, there): (Vec<&MemberStatus>, Vec<&MemberStatus>) =
        status.members.iter().filter(|member| member.votes).partition(is_missing);
    let missing: Vec<&str> = missing.into_iter().map(|member| member.name.as_str()).collect();
    let voters = status.log.voters as usize;
    if !missing.is_empty() && 2 * there.len() <= voters {
        return Some(format!(
            "no majority of the {voters} voters is there ({} missing), so nothing can be decided, \
             and ticks are refused after a while; start the missing nodes again, or, if they are \
             lost for good, let this node decide alone with `zepto-host recover --without {}`",
            missing.join(", "),
            missing.join(",")
        ));
    }
    (!status.log.has_leader).then(|| match &status.not_ready {
        // This node needs no other, so its own log has failed, or is just being opened.
        Some(why) if voters == 1 && there.iter().any(|voter| voter.node == status.node) => {
            why.clone()
        }
        _ => "the control log has no leader, so nothing can be decided; an election takes a few \
              seconds, so if this lasts, check the connections between the nodes"
            .to_owned(),
    })
}

/// The worst problem that the node sees.
fn problem(status: &Status, gaps: &Gaps, waits: Option<&str>) -> Option<String> {
    let returning = || (gaps.returning > 0).then(|| gaps::returning(gaps, waits));
    let is_returning = |problem: String| match returning() {
        Some(returning) => format!("{problem}; {returning}"),
        None => problem,
    };
    no_majority(status)
        .or_else(|| offline(status))
        .or_else(|| too_few_nodes(status))
        .or_else(|| silent(status))
        .map(is_returning)
        .or_else(returning)
        .or_else(|| gaps::describe(gaps))
        .or_else(|| short_of_copies(status))
        .or_else(|| status.not_ready.as_ref().map(|why| format!("not ready: {why}")))
        .or_else(|| full_memory(status))
}

fn offline(status: &Status) -> Option<String> {
    (status.offline > 0).then(|| {
        format!(
            "{} offline, because the nodes with the last copies are gone; start these nodes again, \
             or let the partitions begin empty with `zepto-host recover`",
            are(status.offline)
        )
    })
}

fn too_few_nodes(status: &Status) -> Option<String> {
    let can_hold = |member: &&MemberStatus| {
        member.state == MemberState::Active && !member.suspect && member.weight > 0
    };
    let (holders, copies) = (status.members.iter().filter(can_hold).count(), status.copies);
    (status.short_of_copies > 0 && holders > 0 && holders < usize::from(copies)).then(|| {
        format!(
            "{} short of copies and refuse ticks: {copies} copies need {copies} nodes, and there \
             are {holders}; start another node, or lower the number with `zepto-host copies \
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
        format::counted(member.copies.into(), "partition")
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
             {} used now); raise --memory, add a node, or set [retention]",
            format::counted(status.store.refused_full, "tick"),
            format::bytes(status.store.bytes),
            format::bytes(status.store_limit_bytes)
        )
    })
}

fn are(partitions: u32) -> String {
    let verb = if partitions == 1 { "is" } else { "are" };
    format!("{} {verb}", format::counted(partitions.into(), "partition"))
}
