//! Passes the library's log lines to a callback of the program. Without a callback they are
//! dropped.
//!
//! The library has its own copy of `tracing`, so it does not affect other users of `tracing` in the
//! process.

use crate::error::{Failure, zepto_error};
use crate::handle::{call, not_in_callback, run_callback};
use crate::listener::OwnedUser;
use crate::status::*;
use crate::text::zepto_str;
use crate::watch::zepto_drop_fn;
use arc_swap::ArcSwapOption;
use core::cell::Cell;
use core::ffi::c_void;
use core::fmt::{Debug, Write as _};
use std::sync::{Arc, OnceLock};
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::{Interest, set_global_default};
use tracing::{Event, Level, Metadata, Subscriber};

/// Data was lost, or a component stopped.
pub const ZEPTO_LOG_ERROR: u32 = 1;
/// An operator should look into it.
pub const ZEPTO_LOG_WARN: u32 = 2;
/// Changes of members and partitions.
pub const ZEPTO_LOG_INFO: u32 = 3;
/// Details for troubleshooting.
pub const ZEPTO_LOG_DEBUG: u32 = 4;

/// Called with a log line: level, module of the library, and text. Both texts are valid only during
/// the call. The function must not throw. Functions that are not [callback-safe] fail in it, and
/// log lines of the other functions are dropped.
pub type zepto_log_fn =
    Option<unsafe extern "C" fn(user: *mut c_void, level: u32, target: zepto_str, text: zepto_str)>;

type Line = unsafe extern "C" fn(*mut c_void, u32, zepto_str, zepto_str);

/// The callback with its level.
struct Sink {
    level: u32,
    function: Line,
    user: OwnedUser,
}

// SAFETY: the caller guarantees that several threads may call the function with `user` at once.
unsafe impl Sync for Sink {}

static SINK: ArcSwapOption<Sink> = ArcSwapOption::const_empty();

thread_local! {
    static IN_LOG_CALLBACK: Cell<bool> = const { Cell::new(false) };
}

/// Passes the log lines of the whole library from `ZEPTO_LOG_ERROR` to `level` to `log`. With NULL,
/// the default, they are dropped. Any thread inside the library calls `log`, also concurrently, and
/// waits for it, so it should return quickly. `user_drop`, which may be NULL, is called after the
/// last call, once `log` is replaced or removed. On failure nothing changes, and `user_drop` is not
/// called. [any thread] [not callback-safe]
///
/// # Safety
/// `log` must be NULL or callable with `user` from several threads at once, `error` NULL or
/// writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_log(
    level: u32,
    log: zepto_log_fn,
    user: *mut c_void,
    user_drop: zepto_drop_fn,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = || {
        not_in_callback()?;
        if log.is_some() && !(ZEPTO_LOG_ERROR..=ZEPTO_LOG_DEBUG).contains(&level) {
            return Err(Failure::invalid(format!("level {level} is not one of ZEPTO_LOG_*")));
        }
        install()?;
        let sink = log.map(|function| {
            Arc::new(Sink { level, function, user: OwnedUser::new(user, user_drop) })
        });
        SINK.store(sink);
        tracing::callsite::rebuild_interest_cache();
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { call(None, error, body) }
}

/// Installs the subscriber at the first call.
fn install() -> Result<(), Failure> {
    static INSTALLED: OnceLock<bool> = OnceLock::new();
    let installed = *INSTALLED.get_or_init(|| set_global_default(LogSubscriber).is_ok());
    let text = "this copy of the library already has another log subscriber";
    if installed { Ok(()) } else { Err(Failure::new(ZEPTO_E_BAD_STATE, text)) }
}

/// Formats `tracing` events as log lines.
struct LogSubscriber;

impl Subscriber for LogSubscriber {
    fn register_callsite(&self, _metadata: &'static Metadata<'static>) -> Interest {
        Interest::sometimes()
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        SINK.load().as_ref().is_some_and(|sink| sink.wants(metadata))
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(match SINK.load().as_ref().map_or(0, |sink| sink.level) {
            0 => LevelFilter::OFF,
            ZEPTO_LOG_ERROR => LevelFilter::ERROR,
            ZEPTO_LOG_WARN => LevelFilter::WARN,
            ZEPTO_LOG_INFO => LevelFilter::INFO,
            _ => LevelFilter::DEBUG,
        })
    }

    fn event(&self, event: &Event<'_>) {
        let sink = SINK.load_full();
        let Some(sink) = sink.filter(|_| !IN_LOG_CALLBACK.replace(true)) else { return };
        let mut text = LineText::default();
        event.record(&mut text);
        let target = event.metadata().target();
        let text = text.message + &text.fields;
        let level = level_number(*event.metadata().level());
        let function = sink.function;
        let user = sink.user.user;
        let target = zepto_str::of(target);
        let text = zepto_str::of(&text);
        // SAFETY: guaranteed by the caller; the texts live until the function returns.
        run_callback(|| unsafe { function(user.get(), level, target, text) });
        IN_LOG_CALLBACK.set(false);
    }

    // Spans are ignored: the events carry all fields.
    fn new_span(&self, _span: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _span: &Id, _values: &Record<'_>) {}

    fn record_follows_from(&self, _span: &Id, _follows: &Id) {}

    fn enter(&self, _span: &Id) {}

    fn exit(&self, _span: &Id) {}
}

impl Sink {
    /// Lines of other crates need at least the level of a warning. openraft warns at ordinary
    /// starts and stops, so only its errors count.
    fn wants(&self, metadata: &Metadata<'_>) -> bool {
        let level = match metadata.target() {
            own if own.starts_with("zepto") => self.level,
            raft if raft.starts_with("openraft") => ZEPTO_LOG_ERROR,
            _ => self.level.min(ZEPTO_LOG_WARN),
        };
        let is_quiet = |target: &&str| metadata.target().starts_with(target);
        metadata.is_event()
            && !::zepto_node::QUIET_TARGETS.iter().any(is_quiet)
            && level_number(*metadata.level()) <= level
    }
}

fn level_number(level: Level) -> u32 {
    match level {
        Level::ERROR => ZEPTO_LOG_ERROR,
        Level::WARN => ZEPTO_LOG_WARN,
        Level::INFO => ZEPTO_LOG_INFO,
        Level::DEBUG => ZEPTO_LOG_DEBUG,
        _ => ZEPTO_LOG_DEBUG + 1,
    }
}

/// A log line: the message, followed by the fields.
#[derive(Default)]
struct LineText {
    message: String,
    fields: String,
}

impl Visit for LineText {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        // Writing to a string does not fail.
        let _written = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}
