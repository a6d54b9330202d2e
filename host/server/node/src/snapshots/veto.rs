//! The veto of a snapshot hook, as a text.
//!
//! The log keeps the reason why a snapshot was given up, and nodes tell each other theirs. Both are
//! texts, so the time from which on the snapshot may begin is a part of them, and every leader
//! finds it there. It comes before the plugin's own text, of which the log may cut the end.

use jiff::Timestamp;

/// The words between the name of the plugin and the time.
const UNTIL: &str = " forbids it until ";

/// The veto of a plugin, with the time from which on the snapshot may begin (nanoseconds since
/// 1970, 0 if it is not known).
pub(super) fn text(plugin: &str, again_ns: u64, why: &str) -> String {
    // Round up: a moment too early, the plugin would forbid the snapshot again.
    let again_s = again_ns.div_ceil(1_000_000_000);
    match Timestamp::from_second(again_s as i64) {
        Ok(again) if again_ns != 0 => format!("plugin {plugin}{UNTIL}{again}: {why}"),
        _ => format!("plugin {plugin}: {why}"),
    }
}

/// The time in the reason why a snapshot was given up, in milliseconds since 1970.
pub(super) fn again_ms(why: &str) -> Option<u64> {
    let (_, rest) = why.split_once(UNTIL)?;
    let (time, _) = rest.split_once(": ")?;
    time.parse::<Timestamp>().ok()?.as_millisecond().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_of_veto_is_part_of_its_text() {
        let veto = text("auction", 1_797_757_499_000_000_001, "the auction runs");
        assert_eq!(veto, "plugin auction forbids it until 2026-12-20T09:05:00Z: the auction runs");
        assert_eq!(again_ms(&format!("node b: {veto}")), Some(1_797_757_500_000));
        assert!(again_ms(&text("auction", u64::MAX, "")).is_some());
        for other in [&*text("auction", 0, "it runs"), "x forbids it until noon: y", ""] {
            assert_eq!(again_ms(other), None, "{other}");
        }
    }
}
