//! The retention of a cluster. A sweep is one ordinary [deletion](crate::history::delete) for each
//! table that has old ticks.

use super::History;
use crate::history::delete;
use crate::journal::sync::left;
use crate::log::propose_fixed;
use crate::service::refusal::{catch_up, committed, of_member, refused};
use core::time::Duration;
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::{Instant, sleep};
use zepto_cluster::controllers::deletion::Mode;
use zepto_cluster::topology::Member;
use zepto_cluster::topology::history::{HistoryStep, Keep, agreed_time};
use zepto_control::ControlLog;
use zepto_core::Refusal;
use zepto_core::limits::TABLES_MAX;
use zepto_core::selector::Selector;
use zepto_protocol::ask_living;
use zepto_protocol::message::{HistoryAnswer, HistoryRequest, OldTicks, Request, Response};
use zepto_rpc::HandlerError;
use zepto_store::{ColdImage, ReadError};

/// Time between two looks at the wall clock, which may jump.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Time for a sweep, and the pause after one that has failed.
const SWEEP_WITHIN: Duration = Duration::from_mins(10);
const AGAIN_AFTER: Duration = Duration::from_secs(30);

type Result<T> = core::result::Result<T, HandlerError>;

impl History {
    fn retention(&self) -> Keep {
        self.joined.log.state().view().placement().journals.history.keep.clone()
    }

    /// Sweeps while this node leads the log. Never returns.
    pub(super) async fn sweep_regularly(self: Arc<Self>) {
        let mut has_jumped = false;
        loop {
            sleep(LOOK_EVERY).await;
            let ahead_s = Duration::from_nanos(self.local.clock_jump_ns()).as_secs();
            if ahead_s > 0 && !has_jumped {
                tracing::warn!(
                    ahead_s,
                    "the clock has jumped ahead, and ticks expire as if it had not; set the clock \
                     back, or restart this node if the new time is right"
                );
            }
            has_jumped = ahead_s > 0;
            if self.joined.log.is_leader()
                && self.is_sweep_due(&self.retention(), self.local.steady_ns())
                && let Err(HandlerError::Refused(_, why) | HandlerError::Unknown(why)) =
                    self.sweep_if_due().await
            {
                tracing::warn!(why, "old ticks are not deleted yet; the leader tries again");
                sleep(AGAIN_AFTER).await;
            }
        }
    }

    fn is_sweep_due(&self, keep: &Keep, now_ns: u64) -> bool {
        let running = self.local.env.now().since(self.local.started.at);
        keep.is_due(now_ns) && !keep.waits_for_clock(now_ns, running.as_nanos() as u64)
    }

    async fn sweep_if_due(&self) -> Result<()> {
        let seen = self.retention();
        let until = Instant::now() + SWEEP_WITHIN;
        let next = Keep { swept_ns: self.now(until).await?, ..seen.clone() };
        if self.is_sweep_due(&seen, next.swept_ns) {
            self.sweep(&next, false, until).await?;
            self.propose(HistoryStep::Keep(seen, next), until).await?;
        }
        Ok(())
    }

    /// Answers [`HistoryRequest::Keep`].
    pub(super) async fn keep(
        &self,
        table: Option<u16>,
        age_ns: Option<u64>,
        is_dry: bool,
        until: Instant,
    ) -> Result<Vec<OldTicks>> {
        catch_up(&self.joined.log, left(until)).await?;
        let seen = self.retention();
        let mut next = seen.clone().with(table, age_ns);
        // To keep ticks forever must work whatever nodes are missing.
        if age_ns.is_some() {
            next.swept_ns = self.now(until).await?;
        }
        if !is_dry {
            self.propose(HistoryStep::Keep(seen, next.clone()), until).await?;
        }
        if age_ns.is_none() {
            return Ok(Vec::new());
        }
        self.sweep(&next, is_dry, until).await.map_err(|error| match error {
            HandlerError::Refused(_, why) if !is_dry => HandlerError::Unknown(format!(
                "the age is set, but old ticks stay until you repeat this, or until the next \
                 sweep ({why})"
            )),
            error => error,
        })
    }

    pub(super) async fn propose(&self, step: HistoryStep, until: Instant) -> Result<u64> {
        committed(propose_fixed(&self.joined.log, left(until), step.into()).await)
    }

    /// Counts or deletes the ticks that are too old at the time of a retention.
    async fn sweep(&self, keep: &Keep, is_dry: bool, until: Instant) -> Result<Vec<OldTicks>> {
        let last_ns = |age_ns: Option<u64>| keep.swept_ns.checked_sub(age_ns?)?.checked_sub(1);
        let mut tables = BTreeSet::new();
        let mut swept = Vec::new();
        let Some(latest_ns) = last_ns(keep.shortest_ns()) else { return Ok(swept) };
        for answer in self.ask_all(HistoryRequest::Tables(latest_ns), until).await? {
            if let HistoryAnswer::Tables(some) = answer {
                tables.extend(some);
            }
        }
        let peers = &self.local.peers;
        let entry = |deletion| HistoryStep::Sweep(keep.clone(), deletion).into();
        for (table, last_ns) in
            tables.into_iter().filter_map(|it| Some((it, last_ns(keep.of(it))?)))
        {
            let selector = Selector::new(table, None, 0..=last_ns);
            // Skip a deletion of no ticks, because every deletion interrupts scans.
            let mode = if is_dry { Mode::Count } else { Mode::DeleteIfAny };
            let deleted = delete::selected(&self.joined, peers, selector, mode, &entry, until);
            let ticks = deleted.await?.ticks;
            swept.extend((ticks > 0).then_some(OldTicks { table, before_ns: last_ns + 1, ticks }));
        }
        Ok(swept)
    }

    /// Answers [`HistoryRequest::Tables`].
    pub(super) async fn tables(&self, last_ns: u64) -> Result<Vec<u16>> {
        let tables = self.fold(BTreeSet::new(), move |mut all, copy| {
            match copy.count(ColdImage::ALL_SERIES, (0, last_ns), |(table, _)| table) {
                // The damaged ticks may be of any table.
                Err(ReadError::Damaged(_)) => all.extend(0..TABLES_MAX),
                counted => all.extend(counted?.keys()),
            }
            Ok(all)
        });
        Ok(tables.await?.into_iter().collect())
    }

    /// The time by the clocks of the members.
    async fn now(&self, until: Instant) -> Result<u64> {
        let answers = self.ask_all(HistoryRequest::Status { has_times: false }, until).await?;
        let clocks = answers.iter().filter_map(|it| {
            if let HistoryAnswer::Status(status) = it { Some(status.now_ns) } else { None }
        });
        agreed_time(clocks.collect(), answers.len())
            .ok_or_else(|| refused(Refusal::NotReady, "no node is active yet"))
    }

    /// Asks all running members. Fails if an offline partition prevents a deletion.
    async fn ask_all(&self, request: HistoryRequest, until: Instant) -> Result<Vec<HistoryAnswer>> {
        let view = self.joined.log.state().view();
        let request = Request::History(request);
        if let Some(why) =
            view.placement().offline().find_map(|it| view.placement().hinders_deletion(it))
        {
            return Err(refused(Refusal::Offline, &why));
        }
        let ask = async |Member { name, address, .. }: &Member| match ask_living(
            &self.local.peers,
            address,
            &request,
            left(until),
        )
        .await
        {
            Ok(Response::History(answer)) => Ok(answer),
            Ok(_) => Err(refused(Refusal::NotReady, &format!("node {name} has no history"))),
            Err(error) => Err(refused(Refusal::NotReady, &of_member(name, &error))),
        };
        join_all(view.placement().members.iter().filter(|it| it.takes_part()).map(ask))
            .await
            .into_iter()
            .collect()
    }
}
