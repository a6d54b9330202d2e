//! What is wrong in a cluster, and which command helps: the first line of `status` and of `member
//! list`.

use crate::gaps;
use zepto_client::message::{Gaps, MemberStatus, Status};
use zepto_console::format;
use zepto_core::topology::MemberState;

/// The line, or nothing.
pub(crate) fn line(status: &Status, gaps: &Gaps) -> String {
    problem(status, gaps).map_or_else(String::new, |problem| format!("problem    {problem}\n"))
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
    (!status.log.has_leader).then(|| {
        "the control log has no leader, so nothing can be decided; an election takes a few \
         seconds, so if this lasts, check the connections between the nodes"
            .to_owned()
    })
}

/// The worst problem that the node sees.
fn problem(status: &Status, gaps: &Gaps) -> Option<String> {
    if let Some(problem) = no_majority(status) {
        return Some(problem);
    }
    let members = || status.members.iter();
    if status.offline > 0 {
        return Some(format!(
            "{} offline, because the nodes with the last copies are gone; start these nodes again, \
             or let the partitions begin empty with `zepto-host recover`",
            are(status.offline)
        ));
    }
    let can_hold = |member: &&MemberStatus| {
        member.state == MemberState::Active && !member.suspect && member.weight > 0
    };
    let (holders, copies) = (members().filter(can_hold).count(), status.copies);
    if status.short_of_copies > 0 && holders > 0 && holders < usize::from(copies) {
        return Some(format!(
            "{} short of copies and refuse ticks: {copies} copies need {copies} nodes, and there \
             are {holders}; start another node, or lower the number with `zepto-host copies \
             {holders}`",
            are(status.short_of_copies)
        ));
    }
    gaps::describe(gaps).or_else(|| {
        (status.short_of_copies > 0).then(|| {
            format!(
                "{} short of copies, so the loss of another node may lose ticks; `zepto-host \
                 rebalance status` shows how far the new copies are",
                are(status.short_of_copies)
            )
        })
    })
}

fn are(partitions: u32) -> String {
    let verb = if partitions == 1 { "is" } else { "are" };
    format!("{} {verb}", format::counted(partitions.into(), "partition"))
}
