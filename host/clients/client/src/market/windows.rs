//! Reads the ticks of a replay in *windows* of time, each small enough to be sorted in memory.

use crate::ClientError;
use crate::scan::{Block, Extent, TimeRange};
use tokio::sync::mpsc::Sender;
use tokio::time::Instant;
use zepto_core::time_unit::is_nanoseconds;

/// Target numbers of ticks per window. The first window is small, so that the replay begins soon.
const FIRST_TICKS: u64 = 1 << 14;
const USUAL_TICKS: u64 = 1 << 18;
/// With many symbols, a window gets up to twice the usual ticks, because an owner looks up each
/// symbol for each window.
const TICKS_PER_SYMBOL: u64 = 512;
/// A window with more ticks is read again, shorter.
const TICKS_MAX: u64 = 1 << 20;
/// The largest factor from the length of a window to that of the next.
const GROWTH_MAX: u64 = 8;
/// Limits the cost of checking whether retention has dropped unread ticks: if a check takes time
/// `t`, the next check begins at least `CHECK_SHARE * t` after it began.
const CHECK_SHARE: u32 = 10;

/// The blocks of a window; `None` after the last one.
pub(super) type Window = Result<Option<Vec<Block>>, ClientError>;

/// A range of times, and the number of its selected ticks.
pub(super) struct Counted {
    times: TimeRange,
    pub ticks: u64,
}

/// Counts the ranges in which the ticks are read.
pub(super) async fn count(extent: &mut Extent) -> Result<Vec<Counted>, ClientError> {
    // If a symbol has nanosecond timestamps, owners refuse a range whose start is small enough
    // to look like another unit. Other symbols may really have such small times, so split the
    // range at the earliest first tick with a plausible nanosecond timestamp.
    let firsts = extent.spans.iter().map(|span| span.first_ns);
    let all = extent.selection.times;
    let ranges = match firsts.filter(|first_ns| is_nanoseconds(*first_ns)).min() {
        // As an end, `NO_END` means "unbounded", so the range cannot be split at that value.
        Some(ns) if ns < TimeRange::NO_END => {
            vec![TimeRange { to_ns: ns, ..all }, TimeRange { from_ns: ns, ..all }]
        }
        _ => vec![all],
    };
    let mut counted = Vec::new();
    for times in ranges {
        counted.push(Counted { times, ticks: extent.count(times).await? });
    }
    Ok(counted)
}

/// Sends all windows in order, and then the end.
pub(super) async fn read(extent: Extent, ranges: Vec<Counted>, out: Sender<Window>) {
    let mut windows = Windows { extent, out, left: 0, check_at: Instant::now() };
    let end = windows.read_all(ranges).await;
    if windows.out.send(end.map(|()| None)).await.is_err() {
        tracing::debug!("a replay was dropped before its end");
    }
}

struct Windows {
    extent: Extent,
    out: Sender<Window>,
    /// The ticks that were counted in the range that is being read, and not sent yet.
    left: u64,
    check_at: Instant,
}

impl Windows {
    async fn read_all(&mut self, ranges: Vec<Counted>) -> Result<(), ClientError> {
        for Counted { times, ticks } in ranges {
            self.left = ticks;
            self.read_range(times).await?;
        }
        Ok(())
    }

    async fn read_range(&mut self, mut rest: TimeRange) -> Result<(), ClientError> {
        let mut length_ns = None;
        let mut wanted = FIRST_TICKS;
        let usual = TICKS_PER_SYMBOL * self.extent.spans.len() as u64;
        while self.left > 0 {
            let spans = self.extent.spans.iter().filter(|span| span.overlaps(rest));
            let bounds = spans.map(|span| (span.first_ns, span.last_ns));
            let bounds = bounds.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
            let (first_ns, last_ns) = bounds.ok_or_else(overtaken)?;
            rest.from_ns = rest.from_ns.max(first_ns);
            let length = length_ns.unwrap_or_else(|| scaled(last_ns - first_ns, wanted, self.left));
            let to_ns = rest.from_ns.saturating_add(length).min(rest.to_ns);
            let times = TimeRange { to_ns, ..rest };
            let before = self.left;
            let times = match self.extent.collect(times, TICKS_MAX).await? {
                Some(blocks) => self.send(blocks, times, rest).await.map(|()| times)?,
                None => self.read_crowded(times, rest).await?,
            };
            if times.to_ns == rest.to_ns {
                break;
            }
            wanted = usual.clamp(USUAL_TICKS, 2 * USUAL_TICKS).min(4 * wanted);
            let ticks = (before - self.left).max(wanted / GROWTH_MAX);
            length_ns = Some(scaled(times.to_ns - times.from_ns, wanted, ticks));
            rest.from_ns = times.to_ns;
        }
        if self.left > 0 { Err(overtaken()) } else { Ok(()) }
    }

    /// Sends the beginning of a window that has too many ticks, and returns its times.
    async fn read_crowded(
        &mut self,
        crowded: TimeRange,
        rest: TimeRange,
    ) -> Result<TimeRange, ClientError> {
        // A window until `short_ns` has few ticks, and one until `long_ns` too many.
        let mut short_ns = crowded.from_ns;
        let mut long_ns = crowded.to_ns;
        while long_ns - short_ns > 1 {
            let to_ns = short_ns + (long_ns - short_ns) / 2;
            let ticks = self.extent.count(TimeRange { to_ns, ..crowded }).await?;
            if ticks > TICKS_MAX {
                long_ns = to_ns;
            } else {
                short_ns = to_ns;
            }
            if (FIRST_TICKS..=TICKS_MAX).contains(&ticks) {
                break;
            }
        }
        if short_ns > crowded.from_ns {
            let times = TimeRange { to_ns: short_ns, ..crowded };
            let blocks = self.extent.collect(times, u64::MAX).await?.unwrap_or_default();
            return self.send(blocks, times, rest).await.map(|()| times);
        }
        // All these ticks have the same time, so they are in order symbol by symbol.
        let times = TimeRange { to_ns: long_ns, ..crowded };
        for id in self.extent.ids(times) {
            self.extent.begin(times, id);
            while let Some(block) = self.extent.next_block().await? {
                self.left = self.left.saturating_sub(block.len() as u64);
                self.hand_over(vec![block]).await?;
            }
        }
        Ok(times)
    }

    /// Sends the window `times`, which is the beginning of the unread range `rest`. Periodically,
    /// it first recounts the remaining ticks, and fails if retention has dropped any.
    async fn send(
        &mut self,
        blocks: Vec<Block>,
        times: TimeRange,
        rest: TimeRange,
    ) -> Result<(), ClientError> {
        self.left = self.left.saturating_sub(blocks.iter().map(|it| it.len() as u64).sum());
        let began = Instant::now();
        if began >= self.check_at && times.to_ns < rest.to_ns {
            if self.extent.count(TimeRange { from_ns: times.to_ns, ..rest }).await? < self.left {
                return Err(overtaken());
            }
            self.check_at = began + began.elapsed() * CHECK_SHARE;
        }
        self.hand_over(blocks).await
    }

    async fn hand_over(&self, blocks: Vec<Block>) -> Result<(), ClientError> {
        let sent = self.out.send(Ok(Some(blocks))).await;
        sent.map_err(|_| ClientError::Failed("the replay was dropped".into()))
    }
}

/// Estimates the duration that contains `wanted` ticks, given that `length_ns` contains `ticks`.
fn scaled(length_ns: u64, wanted: u64, ticks: u64) -> u64 {
    let scaled = u128::from(length_ns) * u128::from(wanted) / u128::from(ticks);
    u64::try_from(scaled).unwrap_or(u64::MAX).max(1)
}

fn overtaken() -> ClientError {
    let text = "retention has dropped ticks before they were read; read faster, or begin at a \
                later time; or else the identity has lost symbols meanwhile";
    ClientError::Failed(text.into())
}
