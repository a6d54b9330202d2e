//! History: switching it on, how much the members have, and how long it is kept.

use super::{Operation, Problem, ProblemKind, Report};
use crate::connection::ask::answer;
use crate::message::{
    HistoryAnswer, HistoryRequest, HistoryStatus, MemberStatus, MissingTicks, OldTicks, Request,
    Response, SpaceStatus,
};
use crate::{Client, ClientError};
use core::time::Duration;
use futures_util::future::join_all;
use zepto_cluster::topology::MemberState;
use zepto_core::text;

/// Polling interval while waiting for the members to begin their history.
const POLL_EVERY: Duration = Duration::from_millis(100);
/// Timeout for a member's history status.
const STATUS_WITHIN: Duration = Duration::from_secs(10);

/// The history of one member.
#[derive(Debug)]
#[non_exhaustive]
pub struct MemberHistory {
    /// The member.
    pub member: MemberStatus,
    /// Its history, or why that is unknown.
    pub history: Result<HistoryStatus, ClientError>,
    /// The room on its disk, if it has told that.
    pub space: Option<SpaceStatus>,
}

impl Client {
    /// The history of any member, without times. It is never `None`.
    pub async fn history(&self) -> Result<Option<HistoryStatus>, ClientError> {
        self.history_status(false).await.map(Some)
    }

    /// Whether the cluster keeps history.
    pub async fn has_history(&self) -> Result<bool, ClientError> {
        Ok(self.history_status(false).await?.is_on)
    }

    async fn history_status(&self, has_times: bool) -> Result<HistoryStatus, ClientError> {
        let response = self.ask(Request::History(HistoryRequest::Status { has_times })).await?;
        answer!(response, Response::History(HistoryAnswer::Status(status)) => *status)
    }

    /// The history status of every member. `has_times` adds the oldest time and the growth, which
    /// takes longer.
    pub async fn histories(&self, has_times: bool) -> Result<Vec<MemberHistory>, ClientError> {
        let ask = async |member: MemberStatus| {
            let node = self.at(&member.address).within(STATUS_WITHIN);
            let history = match member.state {
                MemberState::Dead => Err(ClientError::Failed("it does not run".into())),
                _ => node.history_status(has_times).await,
            };
            let space = if history.is_ok() { node.space().await.unwrap_or(None) } else { None };
            MemberHistory { member, history, space }
        };
        Ok(join_all(self.status(self.timeout).await?.members.into_iter().map(ask)).await)
    }

    /// Makes the cluster keep history, for good: `[retention]` then drops no tick any more. Returns
    /// the index of the entry in the control log.
    ///
    /// # Errors
    /// As for [`Client::operate`]. It is refused without a journal.
    pub async fn switch_history_on(&self) -> Result<u64, ClientError> {
        let all = self.histories(false).await?;
        let after_retention =
            all.iter().any(|one| one.history.as_ref().map_or(true, |it| it.has_retention));
        self.operate(Operation::HistoryOn { after_retention }, self.timeout).await
    }

    /// Waits until all members that are not dead have begun their history. Give it a timeout.
    ///
    /// # Errors
    /// As for [`Client::wait_for_journals`].
    pub async fn wait_for_histories(&self) -> Result<(), ClientError> {
        let is_late = |it: &MemberHistory| {
            it.member.state != MemberState::Dead
                && !it.history.as_ref().is_ok_and(|it| it.has_begun)
        };
        while self.histories(false).await?.iter().any(is_late) {
            self.wait_for_journals(|_| ()).await?;
            tokio::time::sleep(POLL_EVERY).await;
        }
        Ok(())
    }

    /// Counts what [`Client::keep_history`] would delete now.
    ///
    /// # Errors
    /// A partition is offline, or a member does not answer.
    pub async fn count_old_ticks(
        &self,
        table: Option<u16>,
        age: Option<Duration>,
    ) -> Result<Vec<OldTicks>, ClientError> {
        self.ask_keep(table, age, true).await
    }

    /// Keeps ticks up to an age by event time, or forever, and deletes older ones now and from now
    /// on. Without a table, that holds for all tables that have no age of their own.
    ///
    /// # Errors
    /// As for [`Client::delete`]. It is refused without history.
    pub async fn keep_history(
        &self,
        table: Option<u16>,
        age: Option<Duration>,
    ) -> Result<Vec<OldTicks>, ClientError> {
        self.ask_keep(table, age, false).await
    }

    async fn ask_keep(
        &self,
        table: Option<u16>,
        age: Option<Duration>,
        is_dry: bool,
    ) -> Result<Vec<OldTicks>, ClientError> {
        let age_ns = age.map(|age| age.as_nanos().try_into().unwrap_or(u64::MAX));
        let response =
            self.ask(Request::History(HistoryRequest::Keep { table, age_ns, is_dry })).await?;
        answer!(response, Response::History(HistoryAnswer::Keep(old)) => old)
    }

    /// Discards the damaged ticks of the member at `address` that no other copy has, and records
    /// the loss. `is_dry` makes this a dry run. Returns an upper bound on the number of ticks, and
    /// the first missing ranges.
    ///
    /// # Errors
    /// A member that may have a copy of the ticks is not running.
    pub async fn discard_damaged(
        &self,
        address: &str,
        is_dry: bool,
    ) -> Result<(u64, Vec<MissingTicks>), ClientError> {
        let response =
            self.at(address).ask(Request::History(HistoryRequest::Discard { is_dry })).await?;
        answer!(response, Response::History(HistoryAnswer::Discard(ticks, first)) => (ticks, first))
    }
}

impl Report {
    /// Adds the member's history status, with its problems.
    pub fn add_history(&mut self, history: Option<HistoryStatus>) {
        let Some(history) = history else { return };
        if let Some(short) =
            self.problems.iter_mut().find(|it| it.kind == ProblemKind::ShortOfCopies)
            && let Some(name) = history.restarting.first()
        {
            *short = short.kind.problem(&short.summary).steps([
                format!("start node {name} again: the others wait some minutes for its restart"),
                format!(
                    "or end the wait with `zepto-host member remove {}`",
                    text::shell_word(name)
                ),
            ]);
        }
        let full = self.problems.iter_mut().find(|it| it.kind == ProblemKind::FullMemory);
        if let Some(full) = full.filter(|_| history.is_on) {
            *full = Problem::of_full_memory(&full.summary, super::shortage::HISTORY_ADVICE);
        }
        self.add(Problem::of_history(&history));
        self.history = Some(history);
    }
}

impl Problem {
    /// What is wrong with the history of a member.
    pub fn of_history(history: &HistoryStatus) -> impl Iterator<Item = Self> + use<> {
        let damaged = (history.damaged_ticks > 0).then(|| {
            let summary = format!(
                "the disk of this node has damaged up to {}, and queries of their times fail",
                text::counted(history.damaged_ticks, "tick")
            );
            ProblemKind::DamagedJournal.problem(summary).steps([
                "start all nodes, so that another copy mends them",
                "if this lasts, `zepto-host journal verify` names them",
                "give them up with `zepto-host history discard --yes`",
            ])
        });
        let paused = history.keep.is_paused(history.now_ns).then(|| {
            let summary = "old ticks are not deleted, because the clock of this node is several \
                           days away from the last sweep";
            let steps = ["check the clocks", "repeat `zepto-host history keep AGE --yes`"];
            ProblemKind::PausedRetention.problem(summary).steps(steps)
        });
        damaged.into_iter().chain(paused)
    }
}
