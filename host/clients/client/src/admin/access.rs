//! Checks that all members use the same access file. A stale file may still allow a revoked key.

use super::{MemberNotices, Problem, ProblemKind};
use crate::ClientError;
use crate::message::Notices;
use std::collections::BTreeMap;

/// What is wrong with the access files, certificates and audit logs of the members.
pub(super) fn problems(all: &[MemberNotices]) -> Vec<Problem> {
    let mut first = None;
    let mut differ = None;
    let mut nodes_with = BTreeMap::<&str, Vec<&str>>::new();
    for MemberNotices { node, notices } in all {
        let errors = match notices {
            Ok(Notices { access, .. }) => {
                // A node without an access file differs from one that has one.
                let own = access.as_ref().and_then(|files| files.digest.as_ref());
                let (other, digest) = *first.get_or_insert((node, own));
                if digest != own {
                    differ = Some(format!("nodes {other} and {node} differ in their access files"));
                }
                access.as_ref().map_or(&[][..], |files| &files.problems)
            }
            Err(ClientError::Denied(why)) => core::slice::from_ref(why),
            Err(_) => continue,
        };
        errors.iter().for_each(|why| nodes_with.entry(why).or_default().push(node));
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
