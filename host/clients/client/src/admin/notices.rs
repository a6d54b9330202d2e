//! What single members have to tell: certificates and identities that end soon, and control logs
//! that were put aside.

use super::{Problem, Report};
use crate::message::{Expiry, Request, Response};
use zepto_rpc::Peers;

/// The notices of all members.
pub(super) struct AllNotices {
    pub expiries: Vec<Expiry>,
    pub problems: Vec<Problem>,
}

impl Report {
    /// Asks the members for their notices.
    pub(super) async fn notices(&self, peers: &Peers) -> AllNotices {
        let mut expiries = Vec::new();
        let mut problems = Vec::new();
        for (node, answer) in self.ask_members(peers, &Request::Notices).await {
            let Ok(Response::Notices(notices)) = answer else { continue };
            expiries.extend(notices.expiries);
            let logs = notices.forked_logs.iter();
            problems.extend(logs.map(|file| Problem::of_forked_log(node, file)));
        }
        // All members tell the same identities.
        expiries.sort();
        expiries.dedup();
        AllNotices { expiries, problems }
    }
}
