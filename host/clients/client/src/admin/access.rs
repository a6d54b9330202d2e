//! Checks that all members use the same access file. A stale file may still allow a revoked key.

use super::status::joined;
use super::{ProblemKind, Report};
use crate::message::{Request, Response, Role};
use zepto_protocol::AskError;
use zepto_rpc::Peers;

impl Report {
    /// Asks the members about their access files, certificates and audit logs, and appends any
    /// problem found to the report's existing problem.
    #[doc(hidden)]
    pub async fn add_access(&mut self, peers: &Peers) {
        let mut first = None;
        let mut text = None;
        for (name, told) in self.ask_members(peers, &Request::Whoami(Role::Monitor)).await {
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
