//! What a subscriber tells a program.

use crate::error::Failure;
use crate::handle::{Out, call, get};
use crate::sized::{self, extensible};
use crate::source::Source;
use crate::status::zepto_status;
use crate::text::{zepto_str, zepto_text};
use crate::tick::zepto_tick;
use ::zepto_client::subscriber::{Deletion, Event, GapReason};
use core::fmt::Write as _;
use zepto_core::slot::tick_of;

/// Ticks. Those of a symbol come in the order in which their owner took them, once the declared
/// number of copies have them.
pub const ZEPTO_EVENT_TICKS: u32 = 1;
/// All ticks that were stored at the start are delivered. Only for a subscriber of the past, or
/// with a position or a replay.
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
/// producer that its thread owns. Also each event of a replay after its last tick.
pub const ZEPTO_EVENT_ENDED: u32 = 7;
/// Ticks were deleted: `zepto_event_has_deleted` tells which. Some of them may have been delivered,
/// or still be on their way. Since 1.10.
pub const ZEPTO_EVENT_DELETED: u32 = 8;
/// The cluster no longer remembers all deletions since the position from which the subscriber
/// continues. Any tick that was delivered before may be deleted. Since 1.11.
pub const ZEPTO_EVENT_UNKNOWN_DELETIONS: u32 = 9;
/// A replay cannot give its other ticks; the text says why. All later events are the same.
/// A subscriber gets it once, when its client has to connect again.
/// Since 1.15.
pub const ZEPTO_EVENT_FAILED: u32 = 10;
/// The identity has lost the right to a subscribed symbol or its table. Subscribe again without it.
/// Otherwise the subscriber stays interrupted until the right is back. Since 1.17.
pub const ZEPTO_EVENT_DENIED: u32 = 11;
/// The live book of `symbol` was read from the stored ticks again. Since 1.17.
pub const ZEPTO_EVENT_REBUILT: u32 = 12;

/// What an event points to, apart from its ticks.
#[derive(Default)]
pub struct zepto_event_details {
    text: String,
    deletion: Option<Box<Deletion>>,
    source: *const Source,
}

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
    /// For a gap, an interruption, a deletion or a failure: what happened. Otherwise empty.
    pub text: zepto_str,
    /// The partition of a gap.
    pub partition: u32,
    /// The symbol id of a gap, or 0 if any symbol of the partition may have it.
    /// Also that of a rebuilt book.
    pub symbol: u32,
    /// For `zepto_event_has_deleted`, `zepto_event_position` and `zepto_event_book`. Since 1.10.
    pub details: *const zepto_event_details,
}
extensible!(zepto_event = 56, at first 48);

impl zepto_event {
    pub(crate) fn plain(kind: u32) -> Self {
        let struct_size = size_of::<Self>() as u32;
        let ticks = core::ptr::null();
        Self {
            struct_size,
            kind,
            ticks,
            count: 0,
            text: zepto_str::EMPTY,
            partition: 0,
            symbol: 0,
            details: core::ptr::null(),
        }
    }

    /// Reads an event of the caller, and finds its source.
    ///
    /// # Safety
    /// `event` must be NULL or valid for `'a`, and its source in no other thread's use.
    pub(crate) unsafe fn with_source<'a>(
        event: *const Self,
    ) -> Result<(Self, &'a Source), Failure> {
        // SAFETY: guaranteed by the caller.
        let event = unsafe { sized::read(event) }?;
        // SAFETY: guaranteed by the caller.
        let details = unsafe { get(event.details, "details") }?;
        // SAFETY: the source outlives its event.
        Ok((event, unsafe { get(details.source, "subscriber") }?))
    }

    /// The result points into `source` and `details`.
    pub(crate) fn of(event: Event, source: &Source, details: &mut zepto_event_details) -> Self {
        details.source = source;
        let zepto_event_details { text, deletion, .. } = details;
        text.clear();
        *deletion = None;
        let event = match event {
            Event::Ticks => {
                let ticks = zepto_tick::all(source.ticks());
                Self { ticks: ticks.as_ptr(), count: ticks.len(), ..Self::plain(ZEPTO_EVENT_TICKS) }
            }
            Event::CaughtUp => Self::plain(ZEPTO_EVENT_CAUGHT_UP),
            Event::Gap(gap) => {
                // Writing to a string does not fail.
                let _written = write!(text, "{gap}");
                let is_dropped = matches!(gap.reason, GapReason::Dropped);
                let kind = if is_dropped { ZEPTO_EVENT_DROPPED } else { ZEPTO_EVENT_LOST };
                let partition = gap.partition;
                let symbol = gap.symbol.unwrap_or(0);
                Self { partition, symbol, ..Self::plain(kind) }
            }
            Event::Interrupted(why) => {
                *text = why;
                Self::plain(ZEPTO_EVENT_INTERRUPTED)
            }
            Event::Resumed => Self::plain(ZEPTO_EVENT_RESUMED),
            Event::Deleted(deleted) => {
                *text = deletion.insert(deleted).to_string();
                Self::plain(ZEPTO_EVENT_DELETED)
            }
            Event::UnknownDeletions => {
                text.push_str(Event::UNKNOWN_DELETIONS);
                Self::plain(ZEPTO_EVENT_UNKNOWN_DELETIONS)
            }
            Event::Ended => Self::plain(ZEPTO_EVENT_ENDED),
            Event::Failed(why) => {
                *text = why;
                Self::plain(ZEPTO_EVENT_FAILED)
            }
            Event::Denied(why) => {
                *text = why;
                Self::plain(ZEPTO_EVENT_DENIED)
            }
            Event::Rebuilt(symbol) => Self { symbol, ..Self::plain(ZEPTO_EVENT_REBUILT) },
            _ => Self::plain(0),
        };
        Self { text: zepto_str::of(text), details, ..event }
    }
}

/// Returns 1 if the event is a `ZEPTO_EVENT_DELETED` that has taken this delivered tick, otherwise
/// 0. Ticks that replace the deleted ones are not taken. Since 1.10. [any thread] [callback-safe]
///
/// # Safety
/// `event` must be NULL or still valid, and `tick` NULL or readable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_event_has_deleted(
    event: *const zepto_event,
    tick: *const zepto_tick,
) -> u32 {
    // SAFETY: guaranteed by the caller.
    let Ok(event) = (unsafe { sized::read(event) }) else { return 0 };
    // SAFETY: guaranteed by the caller.
    let deletion = unsafe { event.details.as_ref() }.and_then(|it| it.deletion.as_ref());
    // SAFETY: guaranteed by the caller.
    let both = deletion.zip(unsafe { tick.as_ref() });
    both.is_some_and(|(deletion, tick)| deletion.has(&tick_of(tick.slot()))).into()
}

/// Like `zepto_subscriber_position`, but after the first `handled` ticks of an event: the others
/// come again. With `count` or more, the whole event is done. Since 1.11.
/// [any thread] [callback-safe]
///
/// # Safety
/// `event` must be still valid, its subscriber in no other thread's use, and `out` writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_event_position(
    event: *const zepto_event,
    handled: usize,
    out: *mut *mut zepto_text,
) -> zepto_status {
    let body = || {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        // SAFETY: guaranteed by the caller.
        let (event, source) = unsafe { zepto_event::with_source(event) }?;
        let handled = if handled < event.count { handled } else { usize::MAX };
        out.put(source.position_after(handled)?)
    };
    // SAFETY: `error` may be NULL.
    unsafe { call(None, core::ptr::null_mut(), body) }
}
