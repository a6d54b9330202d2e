//! Reports members whose heartbeats arrive, but whose requests or ticks do not.

use super::{Problem, ProblemKind, Report};
use crate::message::{BrokenLink, Links, Request, Response};
use zepto_rpc::Peers;

impl Report {
    /// Asks the members for their broken links, and describes the first. `own` are those of the
    /// reporting member, which may be unreachable at its advertised address.
    pub(super) async fn broken_link(&self, peers: &Peers, own: Links) -> Option<Problem> {
        let answers = self.ask_members(peers, &Request::Links).await;
        let told = answers.into_iter().filter_map(|(from, answer)| match answer {
            Ok(Response::Links(links)) => Some((from, links)),
            _ => None,
        });
        [(self.status.name.as_str(), own)].into_iter().chain(told).find_map(|(from, links)| {
            let BrokenLink { to, why, .. } = links.broken.first()?;
            let to = self.status.members.iter().find(|member| member.node == *to)?;
            let summary =
                format!("node {from} hears node {}, but its requests or ticks fail", to.name);
            Some(ProblemKind::CutOff.problem(summary).steps([
                format!(
                    "check the certificates, firewalls and proxies on the way to {}",
                    to.address
                ),
                format!("mend the cause that node {from} has met: {why}"),
                "start a node again that was declared dead meanwhile".into(),
            ]))
        })
    }
}
