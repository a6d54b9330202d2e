//! What a member knows about itself and the cluster.

use super::{Problem, ProblemKind, Uploads};
use crate::connection::ask::{TRY_PAUSES, answer, if_supported, mismatch};
use crate::connection::placement::ANSWER_WITHIN;
use crate::message::{
    Activity, Clients, Emptied, Expiry, Gaps, HistoryStatus, JournalStatus, Links, MemberStatus,
    Request, Response, RestoreReport, Retention, SecondCluster, Status,
};
use crate::{Client, ClientError};
use core::time::Duration;
use futures_util::future::join_all;
use tokio::time::Instant;
use zepto_cluster::recovery::disks::DiskReport;
use zepto_cluster::topology::{Balancing, MemberState, Placement};
use zepto_core::version::Version;
use zepto_protocol::{AskError, ask};
use zepto_rpc::Peers;

/// How long to wait for the cluster version to rise once all members support a newer one.
const RAISED_WITHIN: Duration = Duration::from_secs(5);
/// Timeout for an answer that a report can do without, such as a member's version or commit.
const OPTIONAL_WITHIN: Duration = Duration::from_secs(1);
/// The version of all programs that do not know [`Request::Commit`].
const WITHOUT_COMMIT: &str = "0.1.0";

/// A member with the version of its program. As JSON, it is an element of what
/// `zepto-host member list --json` gives.
#[derive(Clone, Debug, serde::Serialize)]
#[non_exhaustive]
pub struct ListedMember {
    /// The member.
    #[serde(flatten)]
    pub member: MemberStatus,
    /// The version of its program; `None` if it is dead or does not answer.
    pub version: Option<String>,
}

impl ListedMember {
    /// A member that runs this version.
    pub fn new(member: MemberStatus, version: Option<String>) -> Self {
        Self { member, version }
    }
}

/// The status of a member with its diagnosis. As JSON, it is what `zepto-host status --json` and
/// the route `/status` give.
#[derive(Clone, Debug, serde::Serialize)]
#[non_exhaustive]
pub struct Report {
    /// The status.
    #[serde(flatten)]
    pub status: Status,
    /// The last partitions that began empty again, the newest first.
    pub emptied: Vec<Emptied>,
    /// The ticks that answers may lack.
    pub gaps: Gaps,
    /// The journal of the member; `None` if it runs an older program.
    pub journal: Option<JournalStatus>,
    /// The worst problem that the member sees, if it sees one. Its `text` has the others, too.
    pub problem: Option<Problem>,
    /// All problems that the member sees, the worst first.
    pub problems: Vec<Problem>,
    /// The commit that the member's program was built from, if it is known.
    pub commit: Option<String>,
    /// The snapshots that wait for their upload.
    pub uploads: Uploads,
    /// The history of the member, without times; `None` if it runs an older program.
    pub history: Option<HistoryStatus>,
    /// The certificates and identities that end soon, the earliest first.
    pub expiries: Vec<Expiry>,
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

    /// Asks the other members for their pending uploads, for up to a second.
    pub async fn add_uploads(&mut self, peers: &Peers) {
        self.uploads = Uploads::of_all(&self.status, peers).await;
        self.problems.retain(|it| it.kind != ProblemKind::FailedUpload);
        self.add(self.uploads.problem());
    }

    /// Adds what only the single members know. All are asked at once, for up to a second.
    #[doc(hidden)]
    pub async fn add_members(&mut self, peers: &Peers, has_secret: bool, own: Links) {
        let access =
            async { if has_secret { self.access_problems(peers).await } else { Vec::new() } };
        let (cut_off, waiting, access, notices) = futures_util::future::join4(
            self.broken_link(peers, own),
            self.waiting_producers(peers),
            access,
            self.notices(peers),
        )
        .await;
        // A broken link may be the cause of all other problems.
        self.insert(0, cut_off);
        self.add(waiting.into_iter().chain(access).chain(notices.problems));
        self.expiries = notices.expiries;
    }

    /// The answer of each running member, with its name. Each has a second, because a report can do
    /// without it.
    pub(super) async fn ask_members(
        &self,
        peers: &Peers,
        request: &Request,
    ) -> Vec<(&str, Result<Response, AskError>)> {
        let running = self.status.members.iter();
        let running = running.filter(|it| it.state != MemberState::Dead && !it.suspect);
        let asked = running.map(|MemberStatus { name, address, .. }| async move {
            (name.as_str(), ask(peers, address, request, OPTIONAL_WITHIN).await)
        });
        join_all(asked).await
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

impl Client {
    /// The status of any member, what the cluster has lost, and what is wrong.
    pub async fn report(&self) -> Result<Report, ClientError> {
        let status = self.status(self.timeout).await?;
        let emptied = match if_supported(self.ask(Request::Emptied).await)? {
            Some(response) => answer!(response, Response::Emptied(emptied) => emptied)?,
            None => Vec::new(),
        };
        let gaps = self.known_gaps(None).await?;
        // Listing snapshots makes all members read their folders, so list them only to explain a
        // running automatic restore.
        let list = if gaps.returning > 0 { self.snapshots(self.timeout).await.ok() } else { None };
        let restores = list.unwrap_or_default().restores;
        let journal = self.journal().await?;
        let mut report = Report::with_journal(status, emptied, gaps, &restores, journal);
        if report.status.version != WITHOUT_COMMIT {
            report.commit = self.commit_of(&report.status).await;
        }
        report.add_uploads(&self.inner.peers).await;
        report.add_history(self.history().await?);
        report.add_space(self.space().await?);
        report.add_disks(&if_supported(self.recovery().await)?.unwrap_or_default().disks);
        if let Some(response) = if_supported(self.ask(Request::SecondCluster).await)? {
            let found = answer!(response, Response::SecondCluster(found) => found)?;
            report.add_second_cluster(found.map(|found| *found));
        }
        let links = match self.within(OPTIONAL_WITHIN).ask(Request::Links).await {
            Ok(Response::Links(links)) => links,
            _ => Links::default(),
        };
        report.add_members(&self.inner.peers, self.inner.seeds.secret.is_some(), links).await;
        Ok(report)
    }

    /// The commit of a member's program, if that member is the one that answers, and knows it.
    async fn commit_of(&self, status: &Status) -> Option<String> {
        match self.within(OPTIONAL_WITHIN).ask(Request::Commit).await {
            Ok(Response::Commit { node, commit }) if node == status.node => commit,
            _ => None,
        }
    }

    /// The members of a status with the versions of their programs. All are asked at once, and have
    /// a second to answer.
    pub async fn list_members(&self, status: &Status) -> Vec<ListedMember> {
        join_all(status.members.iter().map(|member| self.list_member(status, member))).await
    }

    async fn list_member(&self, status: &Status, member: &MemberStatus) -> ListedMember {
        let version = if member.node == status.node {
            Some(status.version.clone())
        } else if member.state == MemberState::Dead {
            None
        } else {
            let own = self.status_at(&member.address, OPTIONAL_WITHIN).await.ok();
            // Another node may have the address by now.
            own.filter(|own| own.name == member.name).map(|own| own.version)
        };
        ListedMember::new(member.clone(), version)
    }

    /// The status of any member.
    ///
    /// # Errors
    /// No member answers.
    pub async fn status(&self, deadline: Duration) -> Result<Status, ClientError> {
        let response = self.within(deadline).ask(Request::Status).await?;
        answer!(response, Response::Status(status) => *status)
    }

    /// The status of one member.
    ///
    /// # Errors
    /// The member does not answer.
    pub async fn status_at(
        &self,
        address: &str,
        deadline: Duration,
    ) -> Result<Status, ClientError> {
        self.at(address).status(deadline).await
    }

    /// What any member has done in the last minutes; `None` if it runs an older program.
    pub async fn activity(&self) -> Result<Option<Activity>, ClientError> {
        let response = if_supported(self.ask(Request::Activity).await)?;
        response.map(|it| answer!(it, Response::Activity(activity) => *activity)).transpose()
    }

    /// The producers and subscribers of any member.
    #[doc(hidden)]
    pub async fn clients(&self) -> Result<Clients, ClientError> {
        answer!(self.ask(Request::Clients).await?, Response::Clients(clients) => clients)
    }

    /// Checks that a member answers, even one that has not joined yet.
    pub async fn ping(&self) -> Result<(), ClientError> {
        answer!(self.ask(Request::Ping).await?, Response::Pong { .. } => ())
    }

    /// The newest version that the programs of all members know.
    pub async fn cluster_version(&self) -> Result<Version, ClientError> {
        match if_supported(self.ask(Request::Version).await)? {
            Some(response) => answer!(response, Response::Version { cluster, .. } => cluster),
            None => Ok(Version::FIRST),
        }
    }

    /// Checks that the cluster has a version.
    ///
    /// # Errors
    /// [`ClientError::Unsupported`] while a node runs an older program.
    #[doc(hidden)]
    pub async fn check_version(&self, version: Version) -> Result<(), ClientError> {
        match self.allow_time_for(version).await? {
            cluster if cluster >= version => Ok(()),
            cluster => Err(mismatch(&Response::Version { cluster, program: Version::NEWEST })),
        }
    }

    /// Gives the cluster a moment to reach a version: it is raised shortly after the cluster is
    /// founded, and after its last node is upgraded. Returns the version that it has then.
    #[doc(hidden)]
    pub async fn allow_time_for(&self, version: Version) -> Result<Version, ClientError> {
        let until = Instant::now() + RAISED_WITHIN.min(self.timeout / 2);
        loop {
            let reached = self.cluster_version().await?;
            if reached >= version || Instant::now() >= until {
                return Ok(reached);
            }
            tokio::time::sleep(TRY_PAUSES.first).await;
        }
    }

    /// The address of the leader of the control log, if the member knows one.
    pub async fn leader(&self) -> Result<Option<String>, ClientError> {
        answer!(self.ask(Request::Leader).await?, Response::Leader { address } => address)
    }

    /// The placement, and whether an operator has paused the balancing.
    pub async fn balancing(&self) -> Result<(Balancing, Placement), ClientError> {
        let response = self.ask(Request::Balance).await?;
        answer!(response, Response::Balance { balancing, placement } => (balancing, *placement))
    }

    /// The placement, once its index is above `after` or `wait` has passed.
    pub(crate) async fn placement(
        &self,
        after: u64,
        wait: Duration,
    ) -> Result<Placement, ClientError> {
        let request = Request::Placement { after, wait_ms: wait.as_millis() as u32 };
        let response = self.within(wait + ANSWER_WITHIN).ask(request).await?;
        answer!(response, Response::Placement { placement, .. } => *placement)
    }

    /// The placement of one member, once its index is above `after` or `wait` has passed.
    ///
    /// # Errors
    /// The member does not answer.
    pub async fn placement_at(
        &self,
        address: &str,
        after: u64,
        wait: Duration,
    ) -> Result<Placement, ClientError> {
        self.at(address).placement(after, wait).await
    }

    /// Which ticks one member drops to make room.
    ///
    /// # Errors
    /// The member does not answer, or runs an older program.
    pub async fn retention_at(
        &self,
        address: &str,
        deadline: Duration,
    ) -> Result<Retention, ClientError> {
        let response = self.at(address).within(deadline).ask(Request::Retention).await?;
        answer!(response, Response::Retention(retention) => retention)
    }
}
