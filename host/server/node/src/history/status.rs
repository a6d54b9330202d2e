//! How much history a node has, and how long its disk will do.

use super::History;
use crate::journal::report::disk_use;
use zepto_control::ControlLog;
use zepto_core::time::DAY_NS;
use zepto_journal::Journal;
use zepto_protocol::message::{HistoryStatus, SpaceStatus};
use zepto_rpc::HandlerError;
use zepto_store::SAVED_TICK_BYTES;

/// The event times from which the growth is estimated. They include a weekend.
const RECENT_NS: u64 = 7 * DAY_NS;

impl History {
    /// The status without times, which needs only counters.
    pub fn status(&self) -> HistoryStatus {
        let view = self.joined.log.state().view();
        let journal = self.journal.get();
        let placement = view.placement();
        let space = journal.map(Journal::space);
        let restarting = placement.members.iter().filter(|it| placement.is_restarting(it.id));
        let holes = journal.map(|it| it.findings().cold_holes).unwrap_or_default();
        let mut status = HistoryStatus {
            is_on: placement.journals.has_history,
            has_begun: journal.is_some_and(Journal::has_history),
            keep: placement.journals.history.keep.clone(),
            restarting: restarting.map(|member| member.name.clone()).collect(),
            now_ns: self.local.steady_ns(),
            has_retention: self.has_retention,
            disk_bytes: space.map_or(0, |space| space.used),
            free_bytes: space.map_or(0, |space| space.spare),
            damaged_ticks: holes.iter().map(|(_, hole)| hole.ticks_max().max(1)).sum(),
            verified_s: self.journal.verified_s(),
            ..HistoryStatus::default()
        };
        for reader in self.joined.shards.iter().map(|port| port.reader()) {
            let counters = reader.counters();
            let cold = reader.cold_ticks();
            status.memory_ticks += counters.rows.saturating_sub(cold);
            status.memory_bytes += counters.bytes;
            status.disk_ticks += cold;
        }
        status
    }

    /// The room on this disk, and on those of the cluster.
    pub fn space(&self) -> SpaceStatus {
        let view = self.joined.log.state().view();
        let placement = view.placement();
        let disk = self.journal.get().map(|it| disk_use(it, placement, self.joined.node));
        SpaceStatus {
            dead_bytes: disk.map_or(0, |disk| disk.dead),
            is_tight: placement.is_tight(self.joined.node),
            waiting: placement.waiting_for_disk().map(|member| member.name.clone()).collect(),
            shortfall: placement.shortfall(),
        }
    }

    /// The status with event times and growth. The growth comes from event times, so restarts and
    /// loads of old days do not change it.
    pub(super) async fn status_with_times(&self) -> Result<HistoryStatus, HandlerError> {
        let mut status = self.status();
        let (oldest, newest) = self
            .fold((u64::MAX, 0), |(oldest, mut newest), copy| {
                copy.runs(&mut |_, times| newest = times.1.max(newest));
                Ok((copy.oldest(oldest)?, newest))
            })
            .await?;
        status.oldest_ns = (oldest <= newest).then_some(oldest);
        let to = newest.min(status.now_ns);
        let from = to.saturating_sub(RECENT_NS).max(oldest);
        if from >= to || !status.is_on {
            return Ok(status);
        }
        let ticks = self
            .fold(0.0, move |mut sum, copy| {
                copy.runs(&mut |ticks, (first, last)| {
                    let inside = (last.min(to) + 1).saturating_sub(first.max(from));
                    sum += ticks as f64 * inside as f64 / ((last - first) as f64 + 1.0);
                });
                Ok(sum)
            })
            .await?;
        let saved = self.journal.get().map(Journal::counters).filter(|it| it.checkpoint_ticks > 0);
        let tick_bytes = saved.map_or(SAVED_TICK_BYTES as f64, |it| {
            it.checkpoint_bytes as f64 / it.checkpoint_ticks as f64
        });
        let bytes_per_ns = ticks * tick_bytes / (to - from) as f64;
        let daily = (bytes_per_ns * DAY_NS as f64) as u64;
        let room = status.disk_bytes.saturating_add(status.free_bytes);
        let fills =
            status.keep.longest_ns().is_none_or(|age| bytes_per_ns * age as f64 > room as f64);
        status.bytes_per_day = Some(daily);
        status.days_until_full = status.free_bytes.checked_div(daily).filter(|_| fills);
        Ok(status)
    }
}
