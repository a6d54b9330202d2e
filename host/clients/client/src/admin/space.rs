//! The room on the disks of a cluster.

use super::shortage::DISK_ADVICE;
use super::{Problem, ProblemKind, Report};
use crate::connection::ask::answer;
use crate::message::{HistoryAnswer, HistoryRequest, Request, Response, Shortfall, SpaceStatus};
use crate::{Client, ClientError};
use zepto_core::text;

impl Client {
    /// The room on the disk of any member, and in the cluster. It is never `None`.
    pub async fn space(&self) -> Result<Option<SpaceStatus>, ClientError> {
        let response = self.ask(Request::History(HistoryRequest::Space)).await?;
        answer!(response, Response::History(HistoryAnswer::Space(space)) => Some(space))
    }
}

impl Report {
    /// Adds a lack of disk space as a problem.
    pub fn add_space(&mut self, space: Option<SpaceStatus>) {
        self.add(space.as_ref().and_then(Problem::of_space));
    }
}

impl Problem {
    /// Says that copies wait for disk space, or would after the loss of a node.
    pub fn of_space(space: &SpaceStatus) -> Option<Self> {
        let what = match (&space.waiting[..], &space.shortfall) {
            ([], None) => return None,
            ([], Some(Shortfall { node, bytes })) => format!(
                "the cluster could not absorb the loss of node {node}: the other disks lack about \
                 {} for its copies",
                text::bytes(*bytes)
            ),
            (names, _) => format!(
                "copies wait for room on the disk of {}, where the rest is kept for new ticks",
                names.join(" and ")
            ),
        };
        Some(ProblemKind::LittleDiskRoom.problem(what).step(DISK_ADVICE))
    }
}
