//! Adds to a report what only the single members know.

use super::{Problem, ProblemKind, Report, Uploads, access, links, producers};
use crate::ClientError;
use crate::message::Notices;

/// The answer of one running member.
#[derive(Debug)]
pub struct MemberNotices {
    /// Its text id.
    pub node: String,
    /// What it has told, or why it has not.
    pub notices: Result<Notices, ClientError>,
}

impl Report {
    /// Adds the notices of the running members, among them the reporting one.
    #[doc(hidden)]
    pub fn add_notices(&mut self, all: &[MemberNotices]) {
        let told = Vec::from_iter(all.iter().filter_map(|member| member.notices.as_ref().ok()));
        self.uploads = Uploads::of_all(&self.status, &told);
        self.problems.retain(|it| it.kind != ProblemKind::FailedUpload);
        self.add(self.uploads.problem());
        // A broken link may be the cause of all other problems.
        self.insert(0, links::broken(&self.status, &told));
        self.add(producers::waiting(&told).into_iter().chain(access::problems(all)));
        for Notices { node, forked_logs, expiries, .. } in told {
            self.add(forked_logs.iter().map(|file| Problem::of_forked_log(node, file)));
            self.expiries.extend_from_slice(expiries);
        }
        // All members tell the same identities.
        self.expiries.sort();
        self.expiries.dedup();
    }
}
