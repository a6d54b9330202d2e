//! Follows a drain to its end.

use super::diagnosis::too_few_nodes;
use crate::message::MemberStatus;
use crate::{Client, ClientError};
use core::time::Duration;
use zepto_cluster::topology::MemberState;

/// Time between two status requests.
const POLL_EVERY: Duration = Duration::from_millis(200);

impl Client {
    /// Waits until a node that is being drained holds nothing, and calls `progress` meanwhile. It
    /// also waits while no member answers, so give it a timeout.
    ///
    /// # Errors
    /// [`ClientError::Failed`] if the node stops or is removed first.
    pub async fn wait_for_drain(
        &self,
        node: &str,
        mut progress: impl FnMut(&MemberStatus),
    ) -> Result<(), ClientError> {
        let mut polls = tokio::time::interval(POLL_EVERY);
        loop {
            polls.tick().await;
            let members = match self.status(self.timeout).await {
                Err(ClientError::Unreachable(_) | ClientError::Unknown(_)) => continue,
                status => status?.members,
            };
            let Some(member) = members.iter().find(|member| member.name == node) else {
                return Err(ClientError::Failed(format!("{node} was removed from the cluster")));
            };
            let is_empty = member.partitions == 0 && member.copies == 0 && member.filling == 0;
            match member.state {
                MemberState::Leaving if is_empty => return Ok(()),
                // A member that is not leaving yet: the answering node has not applied the drain.
                MemberState::Leaving | MemberState::Joining | MemberState::Active => {
                    progress(member)
                }
                MemberState::Dead => {
                    return Err(ClientError::Failed(format!(
                        "{node} stopped before it was empty; `zepto-host status` shows whether \
                         partitions are offline"
                    )));
                }
            }
        }
    }

    /// What holds up the nodes that leave, if the cluster knows it.
    pub async fn drain_obstacle(&self) -> Result<Option<String>, ClientError> {
        let leaves =
            self.jobs(false, self.timeout).await?.jobs.into_iter().filter(|job| job.is_leave());
        match leaves.map(|job| job.error).find(|error| !error.is_empty()) {
            None => Ok(too_few_nodes(&self.status(self.timeout).await?).map(|it| it.text)),
            found => Ok(found),
        }
    }
}
