//! The host's log lines about refused calls and failed handlers. A plugin may fail in a loop, so
//! each text appears once a minute, and a minute has few of them.

use super::Context;
use std::collections::BTreeSet;
use zepto_abi::plugin::{CONSTANTS, PluginStatus};
use zepto_core::time::Nanos;

const MINUTE_NS: u64 = 60_000_000_000;
/// Lines of one instance in a minute.
const LINES_MAX: usize = 20;

/// The lines of the current minute.
#[derive(Debug, Default)]
pub(super) struct Warnings {
    begun: Nanos,
    texts: BTreeSet<String>,
    skipped: u64,
}

impl Warnings {
    /// If this text is to be logged, returns how many were skipped since the last line.
    fn admit(&mut self, text: &str, now: Nanos) -> Option<u64> {
        if self.texts.is_empty() || now.0.saturating_sub(self.begun.0) >= MINUTE_NS {
            self.begun = now;
            self.texts.clear();
        }
        if self.texts.len() < LINES_MAX && self.texts.insert(text.to_owned()) {
            return Some(core::mem::take(&mut self.skipped));
        }
        self.skipped += 1;
        None
    }
}

impl Context {
    /// Ends the call of a host function, and returns the status for the plugin. Logs an error,
    /// unless it is an ordinary answer, such as that a key is missing or a buffer too small.
    pub(crate) fn end_call(&mut self, name: &str, done: Result<(), PluginStatus>) -> i32 {
        use PluginStatus::{BadHandle, Busy, NotFound, TooBig};
        let has_reason = core::mem::take(&mut self.has_refused);
        let Err(status) = done else { return PluginStatus::Ok.code() };
        let has_ended = status == BadHandle && matches!(name, "cancel" | "timer");
        if has_reason {
            self.warn(&format!("zp_{name} was refused: {} ({})", self.error, status.text()));
        } else if !has_ended && !matches!(status, NotFound | TooBig | Busy) {
            self.warn(&format!("zp_{name} was refused: {}", status.text()));
        }
        status.code()
    }

    /// Refuses a call of a WASI function.
    pub(crate) fn refuse_wasi(&mut self, name: &str, reason: &'static str, why: &str) {
        self.count_refusal(reason);
        self.warn(&format!("{name} was refused: {why}"));
    }

    /// Logs that the handler of an event has returned an error.
    #[cold]
    pub(crate) fn warn_of_status(&mut self, event: u32, status: i32) {
        let is_it =
            |(name, kind): &&(&str, u64)| name.starts_with("ZP_EV_") && *kind == u64::from(event);
        let name = CONSTANTS.iter().find(is_it).map(|(name, _)| (*name).to_owned());
        let name = name.unwrap_or_else(|| format!("event {event:#x}"));
        let meaning = PluginStatus::from_code(status).map_or("unknown", PluginStatus::text);
        let why = if self.error.is_empty() { meaning } else { &self.error };
        self.warn(&format!("the handler of {name} returned {status}: {why}"));
    }

    pub(super) fn warn(&mut self, text: &str) {
        if !self.is_muted
            && let Some(skipped) = self.warnings.admit(text, self.setting.env.now())
        {
            let skipped = (skipped > 0).then_some(skipped);
            tracing::warn!(plugin = self.setting.name, skipped, "{text}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minute_has_each_text_once_and_few_texts() {
        let mut warnings = Warnings::default();
        assert_eq!(warnings.admit("0", Nanos(5)), Some(0));
        assert_eq!(warnings.admit("0", Nanos(6)), None);
        assert_eq!(warnings.admit("1", Nanos(7)), Some(1));
        let admitted = (2..100).filter_map(|n| warnings.admit(&n.to_string(), Nanos(MINUTE_NS)));
        assert_eq!(admitted.count(), LINES_MAX - 2);
        assert_eq!(warnings.admit("0", Nanos(MINUTE_NS + 5)), Some(80));
    }
}
