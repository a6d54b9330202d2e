//! The status of a member with its diagnosis. The member puts it together, with these functions.

use super::{Problem, ProblemKind, Uploads};
use crate::message::{
    Emptied, Expiry, Gaps, HistoryStatus, JournalStatus, RestoreReport, SecondCluster, Status,
};
use zepto_cluster::recovery::disks::DiskReport;
use zepto_core::version::Version;

/// The status of a member with its diagnosis. As JSON, it is what `zepto-host status --json` and
/// the route `/status` give.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct Report {
    /// The status.
    #[serde(flatten)]
    pub status: Status,
    /// The last partitions that began empty again, the newest first.
    pub emptied: Vec<Emptied>,
    /// The ticks that answers may lack.
    pub gaps: Gaps,
    /// The journal of the member.
    pub journal: Option<JournalStatus>,
    /// The worst problem that the member sees, if it sees one. Its `text` has the others, too.
    pub problem: Option<Problem>,
    /// All problems that the member sees, the worst first.
    pub problems: Vec<Problem>,
    /// The commit that the member's program was built from, if it is known.
    pub commit: Option<String>,
    /// The snapshots that wait for their upload.
    pub uploads: Uploads,
    /// The history of the member, without times.
    pub history: Option<HistoryStatus>,
    /// The certificates and identities that end soon, the earliest first.
    pub expiries: Vec<Expiry>,
    /// The newest version that the programs of all members know.
    pub cluster_version: Version,
}

impl Report {
    /// Builds a report from a member's answers, without a journal status.
    pub fn new(
        status: Status,
        emptied: Vec<Emptied>,
        gaps: Gaps,
        restores: &[RestoreReport],
    ) -> Self {
        Self::with_journal(status, emptied, gaps, restores, None)
    }

    /// As [`Report::new`], with the member's journal status if there is one.
    pub fn with_journal(
        status: Status,
        emptied: Vec<Emptied>,
        gaps: Gaps,
        restores: &[RestoreReport],
        journal: Option<JournalStatus>,
    ) -> Self {
        let none = JournalStatus::default();
        let found = Problem::of_status(&status, &gaps, restores, journal.as_ref().unwrap_or(&none));
        let uploads = Uploads::of_one(&status);
        let mut report = Self {
            status,
            emptied,
            gaps,
            journal,
            problem: None,
            problems: Vec::new(),
            commit: None,
            uploads,
            history: None,
            expiries: Vec::new(),
            cluster_version: Version::SERVED,
        };
        report.add(found.into_iter().chain(report.uploads.problem()));
        report
    }

    /// Adds problems that are less severe than the known ones.
    pub(super) fn add(&mut self, problems: impl IntoIterator<Item = Problem>) {
        self.insert(self.problems.len(), problems);
    }

    /// Puts problems before the one at a place.
    pub(super) fn insert(&mut self, place: usize, problems: impl IntoIterator<Item = Problem>) {
        self.problems.splice(place..place, problems);
        self.problem = Problem::joined(self.problems.clone());
    }

    /// Puts a second cluster, if there is one, before any other problem.
    pub fn add_second_cluster(&mut self, found: Option<SecondCluster>) {
        self.insert(0, found.iter().map(Problem::of_second_cluster));
    }

    /// Adds the disk problems that members have reported. Only an outage is listed before them.
    pub fn add_disks(&mut self, disks: &[(String, DiskReport)]) {
        use ProblemKind::{FailedJournal, FullDisk, NoLeader, NoMajority, Offline, TooFewNodes};
        let is_own = |it: &Problem| matches!(it.kind, FullDisk | FailedJournal);
        let outage = self.problems.first().filter(|it| {
            is_own(it) || matches!(it.kind, NoMajority | NoLeader | Offline | TooFewNodes)
        });
        let is_told = outage.is_some_and(is_own);
        let others = disks.iter().filter(|(node, _)| !is_told || *node != self.status.name);
        let aside = disks.iter().filter_map(Problem::of_aside);
        let of_disks = Vec::from_iter(others.filter_map(Problem::of_reported).chain(aside));
        self.insert(outage.iter().count(), of_disks);
    }
}
