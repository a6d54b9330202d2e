//! Checks that all members use the same access file. A stale file may still allow a revoked key.

use super::status::joined;
use super::{ProblemKind, Report};
use crate::message::{MemberStatus, Request, Response, Role};
use core::time::Duration;
use futures_util::future::join_all;
use zepto_cluster::topology::MemberState;
use zepto_protocol::{AskError, ask};
use zepto_rpc::Peers;

/// Timeout for asking a member about its access file. Short, because the answer is optional.
const TOLD_WITHIN: Duration = Duration::from_secs(1);

impl Report {
    /// Asks the members about their access files, certificates and audit logs, and appends any
    /// problem found to the report's existing problem.
    #[doc(hidden)]
    pub async fn add_access(&mut self, peers: &Peers) {
        let runs = |it: &&MemberStatus| it.state != MemberState::Dead && !it.suspect;
        let members = Vec::from_iter(self.status.members.iter().filter(runs));
        let request = Request::Whoami(Role::Monitor);
        let asked = members.iter().map(|it| ask(peers, &it.address, &request, TOLD_WITHIN));
        let mut first = None;
        let mut text = None;
        for (MemberStatus { name, .. }, told) in members.iter().zip(join_all(asked).await) {
            match told {
                Ok(Response::Whoami(told)) => {
                    let (other, digest) = first.get_or_insert_with(|| (name, told.digest.clone()));
                    let differ = (*digest != told.digest).then(|| {
                        format!("nodes {other} and {name} differ in their access files; copy one")
                    });
                    let own = told.problems.first().map(|why| format!("node {name}: {why}"));
                    text = own.or(text).or(differ);
                }
                Err(AskError::Denied(why)) => text = text.or(Some(format!("node {name}: {why}"))),
                _ => {}
            }
        }
        self.problem = joined(self.problem.take().into_iter().chain(ProblemKind::Access.of(text)));
    }
}
