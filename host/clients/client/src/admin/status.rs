//! What a member knows about itself and the cluster.

use super::Report;
use crate::connection::ask::answer;
use crate::connection::placement::ANSWER_WITHIN;
use crate::message::{
    self, Activity, Clients, MemberStatus, PlacementRequest, Request, Response, Retention,
    SnapshotList, Status,
};
use crate::{Client, ClientError};
use core::time::Duration;
use futures_util::future::join_all;
use zepto_cluster::topology::{Balancing, MemberState, Placement};
use zepto_core::version::Version;

/// Timeout for an answer that a list of members can do without.
const OPTIONAL_WITHIN: Duration = Duration::from_secs(1);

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

impl Client {
    /// The status of any member, what the cluster has lost, and what is wrong.
    pub async fn report(&self) -> Result<Report, ClientError> {
        Ok(self.ask_for_report(false).await?.0)
    }

    /// [`Self::report`] and [`Self::snapshots`] in one request. The list is empty if the member
    /// does not get it in time.
    pub async fn report_with_snapshots(&self) -> Result<(Report, SnapshotList), ClientError> {
        self.ask_for_report(true).await
    }

    async fn ask_for_report(
        &self,
        with_snapshots: bool,
    ) -> Result<(Report, SnapshotList), ClientError> {
        let response = self.ask(Request::Report { with_snapshots }).await?;
        let (report, snapshots) =
            answer!(response, Response::Report { report, snapshots } => (report, snapshots))?;
        Ok((message::decode(&report)?, snapshots))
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

    /// What any member has done in the last minutes. It is never `None`.
    pub async fn activity(&self) -> Result<Option<Activity>, ClientError> {
        answer!(self.ask(Request::Activity).await?, Response::Activity(activity) => Some(*activity))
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
        answer!(self.ask(Request::Version).await?, Response::Version { cluster, .. } => cluster)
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
        let member = self.within(wait + ANSWER_WITHIN);
        // No fork is news: the caller gets the placement as it is, and keeps no earlier one.
        let request = PlacementRequest { after, wait_ms: wait.as_millis() as u32, forks: u32::MAX };
        let response = match member.ask(Request::Placement(request)).await? {
            Response::SamePlacement { .. } => {
                let now = PlacementRequest { after: 0, wait_ms: 0, ..request };
                member.ask(Request::Placement(now)).await?
            }
            newer => newer,
        };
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
    /// The member does not answer.
    pub async fn retention_at(
        &self,
        address: &str,
        deadline: Duration,
    ) -> Result<Retention, ClientError> {
        let response = self.at(address).within(deadline).ask(Request::Retention).await?;
        answer!(response, Response::Retention(retention) => retention)
    }
}
