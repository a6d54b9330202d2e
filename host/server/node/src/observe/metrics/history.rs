//! Metrics of history.

use super::{Page, plain};
use core::fmt;
use zepto_protocol::message::{HistoryStatus, SpaceStatus};

pub(super) fn write(page: &mut Page<'_>, history: &HistoryStatus) -> fmt::Result {
    let mut gauge = |name, help, value: u64| page.gauge(name, help, plain(value as f64));
    gauge("zepto_history_on", "1 if the cluster keeps history", history.is_on.into())?;
    gauge("zepto_history_disk_ticks", "Ticks that are only on the disk", history.disk_ticks)?;
    gauge("zepto_history_free_bytes", "Bytes by which the journal may grow", history.free_bytes)?;
    gauge(
        "zepto_history_damaged_ticks",
        "Ticks on the disk that wait to be mended",
        history.damaged_ticks,
    )?;
    gauge(
        "zepto_history_keep_paused",
        "1 if old ticks stay until an operator has checked the clocks",
        history.keep.is_paused(history.now_ns).into(),
    )
}

pub(super) fn write_space(page: &mut Page<'_>, space: &SpaceStatus) -> fmt::Result {
    let mut gauge = |name, help, value: u64| page.gauge(name, help, plain(value as f64));
    gauge(
        "zepto_history_dead_bytes",
        "Bytes of the journal that no copy needs, and that are reclaimed when room is short",
        space.dead_bytes,
    )?;
    gauge(
        "zepto_history_shortfall_bytes",
        "Bytes that the other nodes lack to rebuild the copies of a lost one",
        space.shortfall.as_ref().map_or(0, |shortfall| shortfall.bytes),
    )
}
