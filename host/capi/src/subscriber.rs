//! A subscriber of many symbols: read in the program's thread, or passed to a callback.

use crate::client::{Shared, zepto_client};
use crate::error::{Failure, check_flags, zepto_error};
use crate::event::{zepto_event, zepto_event_details};
use crate::handle::{HandleState, Out, catch_panic, not_in_callback};
use crate::listener::{Listener, User};
use crate::market::book_kind;
use crate::polled;
use crate::selection::{ParsedSelection, with_selection, zepto_selection};
use crate::sized::{self, extensible};
use crate::source::{Source, wait_for_replay};
use crate::status::*;
use crate::subscription::zepto_subscription;
use crate::text::{zepto_str, zepto_text};
use crate::watch::zepto_drop_fn;
use ::zepto_client::market::{Replay, Speed};
use ::zepto_client::subscriber::{Event, Waker};
use ::zepto_client::{ClientError, Subscriber, SubscriberOptions};
use core::ffi::c_void;
use core::time::Duration;
use std::sync::{Arc, Mutex};
use tokio::sync::Notify;

/// Begin with the stored ticks also if `from_ns` is 0: with all of them. Since 1.8.
pub const ZEPTO_SUBSCRIBE_PAST: u32 = 1;
/// Issue ids for new names, instead of failing with `ZEPTO_E_NOT_FOUND`. Since 1.8.
pub const ZEPTO_SUBSCRIBE_ISSUE: u32 = 2;
/// Replay and follow: the stored ticks from `from_ns` on come merged by time, then
/// `ZEPTO_EVENT_CAUGHT_UP`, then the new ones. With a `position`, it continues from there, also
/// within the replay. After `ZEPTO_EVENT_FAILED`, subscribe again at its position. Since 1.17.
pub const ZEPTO_SUBSCRIBE_REPLAY: u32 = 16;
/// Keep the book of each symbol, for `zepto_subscriber_book`. It begins as the stored book, so give
/// no start and no position. Ticks that change books come beside the selected kinds. Since 1.17.
pub const ZEPTO_SUBSCRIBE_BOOKS: u32 = 32;
/// To choose the kind of these books, add a `ZEPTO_BOOK_*` to the flags, shifted left by so many
/// bits. Since 1.17.
pub const ZEPTO_SUBSCRIBE_BOOK_SHIFT: u32 = 8;

/// Options of a subscriber. Zero the struct and set the fields you need. Since 1.8.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_subscriber_options {
    /// `sizeof` of this struct.
    pub struct_size: u32,
    /// `ZEPTO_SUBSCRIBE_*`.
    pub flags: u32,
    /// Maximum ticks in an event; 0 is the default.
    pub limit: u64,
    /// Continue after this position of a subscriber or a read, unless it is empty. A damaged one,
    /// or one of another cluster or selection, fails with `ZEPTO_E_INVALID`. Since 1.11.
    pub position: zepto_str,
    /// With `ZEPTO_SUBSCRIBE_BOOKS`: keep the books of this venue; empty for all. The ticks of all
    /// venues still come. Since 1.17.
    pub venue: zepto_str,
}
extensible!(zepto_subscriber_options = 48, at first 16);

/// A subscriber or a replay. Free it with `zepto_subscriber_free`.
pub struct zepto_subscriber {
    state: HandleState,
    /// The source, and the details that its last event points to.
    source: Mutex<(Source, zepto_event_details)>,
    /// Ends the wait of a live subscriber.
    waker: Option<Waker>,
    /// Ends the wait of a replay.
    woken: Notify,
    /// Keeps the threads of the client running, so it is dropped last.
    shared: Arc<Shared>,
}

impl zepto_subscriber {
    fn new(shared: &Arc<Shared>, source: Source) -> Self {
        Self {
            state: HandleState::new(),
            waker: if let Source::Live(it) = &source { Some(it.waker()) } else { None },
            source: Mutex::new((source, zepto_event_details::default())),
            woken: Notify::new(),
            shared: Arc::clone(shared),
        }
    }

    /// Runs the body of a function for one thread at a time. It makes no texts for errors, because
    /// programs poll in a loop.
    pub(crate) fn with(
        &self,
        body: impl FnOnce(&mut Source, &mut zepto_event_details) -> i32,
    ) -> i32 {
        if !self.state.is_open() {
            return self.state.status();
        }
        let Ok(mut locked) = self.source.try_lock() else { return ZEPTO_E_BAD_STATE };
        let (source, details) = &mut *locked;
        catch_panic(Some(&self.state), || body(source, details)).unwrap_or(ZEPTO_E_PANIC)
    }
}

/// Called with an event, which is valid only during the call. The function must not throw. It may
/// call every function, also those that are not [callback-safe], but cannot free a subscription or
/// a watch.
pub type zepto_event_fn =
    Option<unsafe extern "C" fn(user: *mut c_void, event: *const zepto_event)>;

/// # Safety
/// `options` must be NULL or readable.
unsafe fn subscribe(
    shared: &Shared,
    ParsedSelection { client, selection, given }: ParsedSelection,
    options: *const zepto_subscriber_options,
) -> Result<Subscriber, Failure> {
    // SAFETY: guaranteed by the caller.
    let options = unsafe { sized::read_or_zero(options) }?;
    let zepto_subscriber_options { flags, limit, position, venue, .. } = options;
    // SAFETY: guaranteed by the caller.
    let venue = unsafe { crate::market::venue_of(venue) }?;
    // SAFETY: guaranteed by the caller.
    let position = unsafe { position.read("position") }?;
    let of_past = ZEPTO_SUBSCRIBE_PAST | ZEPTO_SUBSCRIBE_REPLAY;
    let has_books = flags & ZEPTO_SUBSCRIBE_BOOKS != 0;
    let of_kind = if has_books { 0xff << ZEPTO_SUBSCRIBE_BOOK_SHIFT } else { 0 };
    check_flags(flags, of_past | of_kind | ZEPTO_SUBSCRIBE_ISSUE | ZEPTO_SUBSCRIBE_BOOKS)?;
    let kind = book_kind(flags >> ZEPTO_SUBSCRIBE_BOOK_SHIFT)?;
    if has_books && (flags & of_past != 0 || !position.is_empty()) {
        let text = "a live book begins with all stored ticks; give no past, replay or position";
        return Err(Failure::invalid(text));
    }
    if venue.is_some() && !has_books {
        return Err(Failure::invalid("only live books have a venue; leave it empty"));
    }
    if given.to_ns != 0 || given.columns != 0 {
        return Err(Failure::invalid("a subscriber has no end and no columns; leave both 0"));
    }
    let mut options = SubscriberOptions::of(selection.symbols);
    options.table = selection.table;
    options.kinds = selection.kinds;
    options.from_ns = Some(given.from_ns).filter(|ns| *ns > 0 || flags & ZEPTO_SUBSCRIBE_PAST != 0);
    options.issues_symbols = flags & ZEPTO_SUBSCRIBE_ISSUE != 0;
    if limit > 0 {
        options.ticks_max = limit as usize;
    }
    Ok(match position {
        "" if has_books => shared.block_on(client.at_venue(venue).live_books(options, kind)),
        "" if flags & ZEPTO_SUBSCRIBE_REPLAY != 0 => {
            shared.block_on(client.replay_and_follow(options))
        }
        "" => shared.block_on(client.subscriber(options)),
        saved => shared.block_on(client.subscriber_from(options, &saved.parse()?)),
    }??)
}

/// Subscribes to ticks: to those from now on, or with `from_ns` to the stored ones from that event
/// time and then to the new ones. None is skipped or repeated, also across moves and failovers; a
/// gap is an event. A prefix or all symbols also cover later names. A slow subscriber delays no
/// producer. `options` may be NULL. Since 1.8. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `selection` and its names readable, `options` NULL or readable,
/// `out` writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_subscriber_open(
    client: *const zepto_client,
    selection: *const zepto_selection,
    options: *const zepto_subscriber_options,
    out: *mut *mut zepto_subscriber,
    error: *mut *mut zepto_error,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let out = unsafe { Out::clear(out, "out") };
    let body = |shared: &Arc<Shared>, parsed| {
        let out = out?;
        // SAFETY: guaranteed by the caller.
        let subscriber = unsafe { subscribe(shared, parsed, options) }?;
        out.put(zepto_subscriber::new(shared, Source::Live(Box::new(subscriber))))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_selection(client, selection, error, body) }
}

/// Replays the ticks that are stored now, by event time; equal times by name and sequence. Read it
/// as a subscriber, until `ZEPTO_EVENT_ENDED` or `ZEPTO_EVENT_FAILED`. With a `speed` above 0, it
/// keeps the pauses between ticks, so many times as fast. From 1.17 on it has a descriptor, and a
/// position unless its columns lack the sequence.
/// Since 1.15. [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_subscriber_open`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_replay_open(
    client: *const zepto_client,
    selection: *const zepto_selection,
    speed: f64,
    out: *mut *mut zepto_subscriber,
    error: *mut *mut zepto_error,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    unsafe { zepto_replay_open_from(client, selection, zepto_str::EMPTY, speed, out, error) }
}

/// Continues a replay of the same selection after its `position`, without the ticks that have
/// arrived since it began. An empty position begins a new one. It fails with `ZEPTO_E_GONE` if
/// undelivered ticks no longer exist. Since 1.17. [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_subscriber_open`; `position` must be readable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_replay_open_from(
    client: *const zepto_client,
    selection: *const zepto_selection,
    position: zepto_str,
    speed: f64,
    out: *mut *mut zepto_subscriber,
    error: *mut *mut zepto_error,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let out = unsafe { Out::clear(out, "out") };
    let body = |shared: &Arc<Shared>, ParsedSelection { client, selection, .. }| {
        let out = out?;
        let pace = Speed::new(speed);
        if pace.is_none() && speed != 0.0 {
            return Err(Failure::invalid(format!("speed is {speed}; give 0 or a positive number")));
        }
        // SAFETY: guaranteed by the caller.
        let replay = match unsafe { position.read("position") }? {
            "" => shared.block_on(client.replay(selection))??,
            saved => match shared.block_on(client.replay_from(selection, &saved.parse()?))? {
                Err(ClientError::Failed(text)) => return Err(Failure::new(ZEPTO_E_GONE, text)),
                other => other?,
            },
        };
        let replay = pace.into_iter().fold(replay, Replay::at_speed);
        out.put(zepto_subscriber::new(shared, Source::Replay(Box::new(replay))))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_selection(client, selection, error, body) }
}

/// Returns the next event, and sleeps for it up to `timeout_ns`; with 0 it only looks. Returns
/// `ZEPTO_E_TIMEOUT` if there is none, also after `zepto_subscriber_wake`. The ticks and the text
/// of the event are valid until the next call. Since 1.8.
/// [one thread at a time] [callback-safe] if `timeout_ns` is 0
///
/// # Safety
/// `subscriber` must be a valid handle, `out` writable with `struct_size` set.
#[must_use]
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_subscriber_next(
    subscriber: *mut zepto_subscriber,
    timeout_ns: u64,
    out: *mut zepto_event,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let Some(handle) = (unsafe { subscriber.as_ref() }) else { return ZEPTO_E_INVALID };
    if timeout_ns > 0 && not_in_callback().is_err() {
        return ZEPTO_E_REENTRANT;
    }
    // SAFETY: guaranteed by the caller.
    let write = |event| unsafe { sized::write(out, &event) }.map_or(ZEPTO_E_INVALID, |()| ZEPTO_OK);
    // `out` is checked before an event is taken, so that a wrong argument loses no event.
    if write(zepto_event::plain(0)) != ZEPTO_OK {
        return ZEPTO_E_INVALID;
    }
    let within = Duration::from_nanos(timeout_ns);
    handle.with(|source, details| {
        let event = match (&mut *source, timeout_ns) {
            (Source::Live(subscriber), 0) => subscriber.poll(),
            (Source::Live(subscriber), _) => polled::meanwhile(|| subscriber.wait(within)),
            (Source::Replay(it), 0) => it.poll(),
            (Source::Replay(it), _) => {
                match wait_for_replay(&handle.shared, it, within, &handle.woken) {
                    Ok(event) => event,
                    Err(failure) => return failure.status,
                }
            }
        };
        event.map_or(ZEPTO_E_TIMEOUT, |event| write(zepto_event::of(event, source, details)))
    })
}

/// Returns the position after all events so far, as one word of ASCII. Save it together with what
/// you have made of them. A subscriber with this `position` continues without a gap or a double.
/// Free the text with `zepto_text_free`. Since 1.11. [one thread at a time] [callback-safe]
///
/// # Safety
/// `subscriber` must be a valid handle, `out` writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_subscriber_position(
    subscriber: *const zepto_subscriber,
    out: *mut *mut zepto_text,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let Ok(out) = (unsafe { Out::clear(out, "out") }) else { return ZEPTO_E_INVALID };
    // SAFETY: guaranteed by the caller.
    let Some(handle) = (unsafe { subscriber.as_ref() }) else { return ZEPTO_E_INVALID };
    handle.with(|source, _| {
        let put = source.position_after(usize::MAX).and_then(|text| out.put(text));
        put.map_or_else(|failure| failure.status, |()| ZEPTO_OK)
    })
}

/// Returns a descriptor for `epoll` or `poll`, or a negative status. When it is readable, call
/// `zepto_subscriber_next` without a timeout until there is no event, or a replay is over. The
/// descriptor belongs to the subscriber: never read or close it. Since 1.8.
/// [one thread at a time] [callback-safe]
///
/// # Safety
/// `subscriber` must be a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_subscriber_descriptor(subscriber: *mut zepto_subscriber) -> i32 {
    // SAFETY: guaranteed by the caller.
    let Some(handle) = (unsafe { subscriber.as_ref() }) else { return ZEPTO_E_INVALID };
    handle.with(|source, _| source.descriptor().unwrap_or_else(|failure| failure.status))
}

/// Ends the sleep of `zepto_subscriber_next` in another thread, or else its next sleep. Since 1.8.
/// [any thread] [callback-safe]
///
/// # Safety
/// `subscriber` must be a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_subscriber_wake(
    subscriber: *const zepto_subscriber,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let Some(handle) = (unsafe { subscriber.as_ref() }) else { return ZEPTO_E_INVALID };
    if handle.state.is_open() {
        handle.waker.as_ref().map_or_else(|| handle.woken.notify_one(), Waker::wake);
    }
    handle.state.status()
}

/// Ends and frees a subscriber that no thread is using. Since 1.8. [any thread] [not callback-safe]
///
/// # Safety
/// `subscriber` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_subscriber_free(subscriber: *mut zepto_subscriber) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let Some(handle) = (unsafe { subscriber.as_ref() }) else { return ZEPTO_OK };
    if let Err(failure) = not_in_callback() {
        return failure.status;
    }
    // A forked child leaks it, because it does not have the threads.
    if !handle.state.is_same_process() {
        return ZEPTO_OK;
    }
    // SAFETY: guaranteed by the caller; the pointer comes from `Box::into_raw`.
    let owned = unsafe { Box::from_raw(subscriber) };
    catch_panic(None, || drop(owned)).map_or(ZEPTO_E_PANIC, |()| ZEPTO_OK)
}

/// Like `zepto_subscriber_open`, but calls `take` with each event. All calls come from one thread,
/// which the subscription has for itself, so a detached producer can be used in them. `user_drop`,
/// which may be NULL, is called after the last call. On failure it is not called. Since 1.8.
/// [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_subscriber_open`; `take` must be callable with `user` from any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_subscribe_events(
    client: *const zepto_client,
    selection: *const zepto_selection,
    options: *const zepto_subscriber_options,
    take: zepto_event_fn,
    user: *mut c_void,
    user_drop: zepto_drop_fn,
    out: *mut *mut zepto_subscription,
    error: *mut *mut zepto_error,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let out = unsafe { Out::clear(out, "out") };
    let body = |shared: &Arc<Shared>, parsed| {
        let out = out?;
        let take = take.ok_or_else(|| Failure::null("take"))?;
        // SAFETY: guaranteed by the caller.
        let subscriber = unsafe { subscribe(shared, parsed, options) }?;
        let waker = subscriber.waker();
        let run = move |user: User, is_ended: &dyn Fn() -> bool| {
            // SAFETY: the caller guarantees that `user` fits the function until it is dropped.
            let call = |event| unsafe { take(user.get(), &raw const event) };
            let mut details = zepto_event_details::default();
            let mut source = Source::Live(Box::new(subscriber));
            while !is_ended()
                && let Source::Live(subscriber) = &mut source
            {
                if let Some(event) = subscriber.wait(Duration::MAX) {
                    call(zepto_event::of(event, &source, &mut details));
                }
            }
            call(zepto_event::of(Event::Ended, &source, &mut details));
        };
        let listener = Listener::start(shared, user, user_drop, move || waker.wake(), run)?;
        out.put(zepto_subscription(listener))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_selection(client, selection, error, body) }
}
