//! Snapshots of the ticks. [`Client::operate`] begins and cancels them.

use crate::connection::ask::{answer, impossible};
use crate::message::{
    Request, Response, SnapshotAnswer, SnapshotList, SnapshotReport, SnapshotRequest,
};
use crate::{Client, ClientError};
use core::time::Duration;
use tokio::time::Instant;
use zepto_cluster::topology::Member;

/// Pause before the first look at the progress. Each further pause is half as long again.
const PAUSE_MIN: Duration = Duration::from_millis(150);
/// Longest pause. For each look, all nodes read the manifests in their folders.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Time for the nodes to show the files of a snapshot that is not being written any more.
const VISIBLE_WITHIN: Duration = Duration::from_secs(20);

impl Client {
    /// All snapshots of the cluster, and the automatic restores from them.
    ///
    /// # Errors
    /// No member answers.
    pub async fn snapshots(&self, within: Duration) -> Result<SnapshotList, ClientError> {
        let response = self.within(within).ask(Request::Snapshot(SnapshotRequest::List)).await?;
        answer!(response, Response::Snapshot(SnapshotAnswer::List(list)) => list)
    }

    /// Waits until the snapshot with this id is complete and its files are visible, and calls
    /// `progress` meanwhile. It also waits while no member answers.
    ///
    /// # Errors
    /// [`ClientError::Failed`] if the snapshot was given up.
    pub async fn wait_for_snapshot(
        &self,
        id: u64,
        mut progress: impl FnMut(&SnapshotReport),
    ) -> Result<SnapshotReport, ClientError> {
        let mut pause = PAUSE_MIN;
        let mut ended = None;
        loop {
            tokio::time::sleep(pause).await;
            pause = PAUSE_MAX.min(pause * 3 / 2);
            let all = match self.snapshots(self.timeout).await {
                Err(ClientError::Unreachable(_) | ClientError::Unknown(_)) => continue,
                all => all?.snapshots,
            };
            match all.into_iter().find(|report| report.id == Some(id)) {
                Some(report) if report.is_aborted() => {
                    return Err(ClientError::Failed(report.error));
                }
                Some(report) if !report.is_complete() => {
                    ended = None;
                    progress(&report);
                }
                Some(report) if !report.stored.is_empty() || report.ticks == 0 => {
                    return Ok(report);
                }
                _ if ended.get_or_insert_with(Instant::now).elapsed() > VISIBLE_WITHIN => {
                    let text = "the snapshot has ended, but no node shows its files: it was \
                                deleted, or their folders fail; see `zepto-host snapshot list` and \
                                their logs";
                    return Err(ClientError::Failed(text.into()));
                }
                _ => {}
            }
        }
    }

    /// Deletes a snapshot on all members. Returns the index of the placement that lists the
    /// members, and the names of those that had the snapshot.
    ///
    /// # Errors
    /// No member has it, or [`ClientError::Failed`] if one may still have it.
    pub async fn delete_snapshot(&self, name: &str) -> Result<(u64, Vec<String>), ClientError> {
        let placement = self.placement(0, Duration::ZERO).await?;
        let (running, absent): (Vec<&Member>, Vec<&Member>) =
            placement.members.iter().partition(|member| member.takes_part());
        let mut deleted = Vec::new();
        for Member { name: node, address, .. } in running {
            let request = Request::Snapshot(SnapshotRequest::Delete { name: name.to_owned() });
            let failed =
                |error| ClientError::Failed(format!("{node}: {error}; repeat the command"));
            let response = self.at(address).ask(request).await.map_err(failed)?;
            if answer!(response, Response::Snapshot(SnapshotAnswer::Deleted(had)) => had)? {
                deleted.push(node.clone());
            }
        }
        let absent: Vec<&str> = absent.iter().map(|member| member.name.as_str()).collect();
        if !absent.is_empty() {
            return Err(ClientError::Failed(format!(
                "no running node has snapshot {name} any more, but these are not running and may \
                 have it: {}; repeat the command when they are back",
                absent.join(", ")
            )));
        }
        if deleted.is_empty() {
            let text =
                format!("no node has a snapshot {name}; `zepto-host snapshot list` shows them");
            return Err(impossible(text));
        }
        Ok((placement.index, deleted))
    }

    /// Cancels the automatic restore, and gives up the ticks that it has not restored yet; their
    /// files stay. `asked_by` names the operator. Returns the index of a log entry after its end.
    pub async fn cancel_return(&self, asked_by: String) -> Result<u64, ClientError> {
        let response =
            self.ask(Request::Snapshot(SnapshotRequest::CancelReturn { asked_by })).await?;
        answer!(response, Response::Snapshot(SnapshotAnswer::Cancelled { index }) => index)
    }

    /// Asks the snapshot hook of a member whether a snapshot may be restored.
    ///
    /// # Errors
    /// The hook does not allow it, or no member answers.
    pub async fn may_restore(
        &self,
        name: &str,
        path: &str,
        (ticks, bytes): (u64, u64),
        within: Duration,
    ) -> Result<(), ClientError> {
        let name = name.to_owned();
        let path = path.to_owned();
        let request = Request::Snapshot(SnapshotRequest::MayRestore { name, path, ticks, bytes });
        let response = self.within(within).ask(request).await?;
        answer!(response, Response::Snapshot(SnapshotAnswer::MayRestore) => ())
    }
}
