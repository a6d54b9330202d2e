//! Checks that all members use the same access file. A stale file may still allow a revoked key.

use super::{Problem, ProblemKind, Report};
use crate::message::{Request, Response, Role};
use std::collections::BTreeMap;
use zepto_protocol::AskError;
use zepto_rpc::Peers;

impl Report {
    /// Asks the members about their access files, certificates and audit logs.
    pub(super) async fn access_problems(&self, peers: &Peers) -> Vec<Problem> {
        let mut first = None;
        let mut differ = None;
        let mut nodes_with = BTreeMap::<String, Vec<&str>>::new();
        for (name, told) in self.ask_members(peers, &Request::Whoami(Role::Monitor)).await {
            let errors = match told {
                Ok(Response::Whoami(told)) => {
                    let (other, digest) = first.get_or_insert_with(|| (name, told.digest.clone()));
                    if *digest != told.digest {
                        differ =
                            Some(format!("nodes {other} and {name} differ in their access files"));
                    }
                    told.problems
                }
                Err(AskError::Denied(why)) => vec![why],
                _ => continue,
            };
            errors.into_iter().for_each(|why| nodes_with.entry(why).or_default().push(name));
        }
        let of_files = nodes_with.into_iter().map(|(why, nodes)| {
            let label = if nodes.len() == 1 { "node" } else { "nodes" };
            let summary = format!("{label} {}: {why}", nodes.join(", "));
            let step = "mend or replace that file; a node reads it again within seconds";
            ProblemKind::Access.problem(summary).step(step)
        });
        let copy =
            |summary| ProblemKind::Access.problem(summary).step("copy the right one to all nodes");
        of_files.chain(differ.map(copy)).collect()
    }
}
