//! What a subscriber tells a program.

use crate::sized::extensible;
use crate::text::zepto_str;
use crate::tick::zepto_tick;
use ::zepto_client::Subscriber;
use ::zepto_client::subscriber::{Event, GapReason};
use core::fmt::Write as _;

/// Ticks. Those of a symbol come in the order in which their owner took them, once the declared
/// number of copies have them.
pub const ZEPTO_EVENT_TICKS: u32 = 1;
/// All ticks that were stored at the start are delivered. Only for a subscriber of the past.
pub const ZEPTO_EVENT_CAUGHT_UP: u32 = 2;
/// A gap: retention dropped ticks before they were delivered.
pub const ZEPTO_EVENT_DROPPED: u32 = 3;
/// A gap: a partition lost its ticks and began again. What it has now is delivered from its start.
pub const ZEPTO_EVENT_LOST: u32 = 4;
/// Some symbols get no ticks for now. The subscriber keeps trying, and skips no tick.
pub const ZEPTO_EVENT_INTERRUPTED: u32 = 5;
/// All symbols get ticks again.
pub const ZEPTO_EVENT_RESUMED: u32 = 6;
/// The last call of a callback, while its subscription is freed: the time to flush or detach a
/// producer that its thread owns.
pub const ZEPTO_EVENT_ENDED: u32 = 7;

/// An event of a subscriber. Since 1.8.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_event {
    /// `sizeof` of this struct.
    pub struct_size: u32,
    /// `ZEPTO_EVENT_*`. Ignore those that you do not know.
    pub kind: u32,
    /// The ticks of `ZEPTO_EVENT_TICKS`; otherwise NULL.
    pub ticks: *const zepto_tick,
    /// Number of ticks.
    pub count: usize,
    /// For a gap or an interruption: what happened. Otherwise empty.
    pub text: zepto_str,
    /// The partition of a gap.
    pub partition: u32,
    /// The symbol id of a gap, or 0 if any symbol of the partition may have it.
    pub symbol: u32,
}
extensible!(zepto_event = 48);

impl zepto_event {
    pub(crate) fn plain(kind: u32) -> Self {
        let (struct_size, ticks) = (size_of::<Self>() as u32, core::ptr::null());
        Self { struct_size, kind, ticks, count: 0, text: zepto_str::EMPTY, partition: 0, symbol: 0 }
    }

    /// The result points into `subscriber` and `text`.
    pub(crate) fn of(event: Event, subscriber: &Subscriber, text: &mut String) -> Self {
        text.clear();
        let event = match event {
            Event::Ticks => {
                let ticks = zepto_tick::all(subscriber.ticks());
                Self { ticks: ticks.as_ptr(), count: ticks.len(), ..Self::plain(ZEPTO_EVENT_TICKS) }
            }
            Event::CaughtUp => Self::plain(ZEPTO_EVENT_CAUGHT_UP),
            Event::Gap(gap) => {
                // Writing to a string does not fail.
                let _written = write!(text, "{gap}");
                let is_dropped = matches!(gap.reason, GapReason::Dropped);
                let kind = if is_dropped { ZEPTO_EVENT_DROPPED } else { ZEPTO_EVENT_LOST };
                let (partition, symbol) = (gap.partition, gap.symbol.unwrap_or(0));
                Self { partition, symbol, ..Self::plain(kind) }
            }
            Event::Interrupted(why) => {
                *text = why;
                Self::plain(ZEPTO_EVENT_INTERRUPTED)
            }
            Event::Resumed => Self::plain(ZEPTO_EVENT_RESUMED),
            _ => Self::plain(0),
        };
        Self { text: zepto_str::of(text), ..event }
    }
}
