//! Reports members whose heartbeats arrive, but whose requests or ticks do not.

use super::{Problem, ProblemKind};
use crate::message::{BrokenLink, Notices, Status};

/// The first broken link, preferably one of the member that has the status.
pub(super) fn broken(status: &Status, told: &[&Notices]) -> Option<Problem> {
    let own = told.iter().filter(|notices| notices.node == status.name);
    own.chain(told).find_map(|Notices { node: from, links, .. }| {
        let BrokenLink { to, why, .. } = links.broken.first()?;
        let to = status.members.iter().find(|member| member.node == *to)?;
        let summary = format!("node {from} hears node {}, but its requests or ticks fail", to.name);
        Some(ProblemKind::CutOff.problem(summary).steps([
            format!("check the certificates, firewalls and proxies on the way to {}", to.address),
            format!("mend the cause that node {from} has met: {why}"),
            "start a node again that was declared dead meanwhile".into(),
        ]))
    })
}
