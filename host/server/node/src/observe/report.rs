//! The report of a node: its status, and what is wrong in the cluster. `zepto-host status`, the
//! libraries, `/status` and the web page all get it from here.

use super::{Membership, NotMember, Observer};
use crate::access::hide_text;
use crate::context::Joined;
use crate::membership::links;
use core::time::Duration;
use futures_util::future::join_all;
use tokio::time::{Instant, timeout};
use zepto_client::admin::{MemberNotices, Report};
use zepto_cluster::topology::MemberState;
use zepto_control::ControlLog;
use zepto_control::datadir::forked_logs;
use zepto_protocol::message::{self, MemberStatus, Notices, Request, Response};
use zepto_protocol::{ask, unexpected};

/// Time for another member to tell its notices. A report can do without them.
const NOTICES_WITHIN: Duration = Duration::from_secs(1);

/// Who reads a report.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Audience {
    /// Somebody who may see all symbols and tables.
    Unrestricted,
    /// Somebody who must not learn of other identities, nor read what plugins have written.
    Restricted,
}

impl Observer {
    /// The report, or what the node waits for to become a member.
    pub(super) async fn report(&self) -> Result<Report, NotMember> {
        self.report_for(Audience::Unrestricted, NOTICES_WITHIN).await
    }

    /// The answer to [`Request::Report`]. Silent members cannot make it miss its deadline.
    pub(crate) async fn answer_report(
        &self,
        audience: Audience,
        with_snapshots: bool,
        deadline: Instant,
    ) -> Result<Response, NotMember> {
        let within = deadline.saturating_duration_since(Instant::now()) / 2;
        let snapshots = async {
            let all = self.snapshots().filter(|_| with_snapshots)?;
            timeout(within, all.list()).await.ok()
        };
        let (report, snapshots) =
            tokio::join!(self.report_for(audience, NOTICES_WITHIN.min(within)), snapshots);
        let report = message::encode(&report?);
        Ok(Response::Report { report, snapshots: snapshots.unwrap_or_default() })
    }

    async fn report_for(&self, audience: Audience, within: Duration) -> Result<Report, NotMember> {
        let Membership { joined, snapshots } = self.membership()?;
        let mut status = self.status(joined);
        let mut restores = snapshots.list_restores();
        let is_running = |it: &&MemberStatus| {
            it.node == joined.node || (it.state != MemberState::Dead && !it.suspect)
        };
        let running = status.members.iter().filter(is_running);
        let mut members = join_all(running.map(|it| self.notices_of(joined, it, within))).await;
        if audience == Audience::Restricted {
            status.plugins.iter_mut().for_each(|plugin| hide_text(&mut plugin.last_error));
            restores.iter_mut().for_each(|restore| hide_text(&mut restore.error));
            members.iter_mut().flat_map(|member| &mut member.notices).for_each(restrict);
        }
        let journal = Some(self.journal_status());
        let gaps = snapshots.gaps(None);
        let mut report =
            Report::with_journal(status, self.emptied.last(), gaps, &restores, journal);
        report.commit.clone_from(&self.commit);
        report.cluster_version = joined.log.state().version();
        report.add_history(self.storage.history_status());
        report.add_space(self.storage.space_status());
        report.add_disks(&joined.log.state().view().placement().reported_disks());
        report.add_second_cluster(self.second_cluster.get());
        report.add_notices(&members);
        Ok(report)
    }

    async fn notices_of(
        &self,
        joined: &Joined,
        member: &MemberStatus,
        within: Duration,
    ) -> MemberNotices {
        let notices = if member.node == joined.node {
            Ok(self.notices(joined).await)
        } else {
            match ask(&self.local.peers, &member.address, &Request::Notices, within).await {
                Ok(Response::Notices(notices)) if notices.node == member.name => Ok(*notices),
                // Another node may have the address by now.
                Ok(other) => Err(unexpected(&other)),
                Err(error) => Err(error),
            }
        };
        MemberNotices { node: member.name.clone(), notices }
    }

    /// What only this node knows, and every report has to.
    pub(crate) async fn notices(&self, joined: &Joined) -> Notices {
        let data_dir = self.data_dir.clone();
        let logs = tokio::task::spawn_blocking(move || forked_logs(&data_dir)).await;
        // A directory that cannot be read ends the node anyway.
        let logs = logs.into_iter().flatten().flatten();
        let access = self.local.access.as_ref().filter(|access| access.has_logins());
        let ends = access.iter().flat_map(|access| access.ends());
        let waiting = joined.shards.iter().map(|port| port.counters().waiting_producers);
        // A node that stops lets its lanes wait.
        let is_stopping = self.condition.is_draining();
        Notices {
            node: self.local.name.clone(),
            expiries: ends.filter(|end| end.is_soon).map(|end| end.expiry).collect(),
            forked_logs: logs.map(|path| path.display().to_string()).collect(),
            waiting_producers: waiting.sum(),
            links: if is_stopping { Default::default() } else { links::answer(joined) },
            plugins: self.plugin_status(),
            access: access.map(|access| access.files()),
        }
    }
}

/// Removes what a restricted identity must not see.
fn restrict(notices: &mut Notices) {
    notices.expiries.clear();
    notices.access.iter_mut().for_each(|files| files.problems.clear());
    notices.plugins.iter_mut().for_each(|plugin| hide_text(&mut plugin.last_error));
}
