//! Reports the rows of a feed that retention drops at once, although they are acknowledged.

use core::time::Duration;

use crate::format;
use serde_json::{Value, json};
use zepto_load::retention::Watch;

/// The rows that are dropped, by the limit that drops them.
pub(super) fn json(watch: &Watch) -> Value {
    json!({"age": watch.too_old, "ticks_per_symbol": watch.too_many(), "bytes": watch.too_large()})
}

/// Says a line for each limit that drops rows.
pub(super) fn report(watch: &Watch, unit: &str, say: &impl Fn(String)) {
    let say = |rows: u64, least: &str, why: String, key: &str| {
        if rows > 0 {
            let rows = format::counted(rows, unit);
            say(format!(
                "retention drops {least}{rows} of this feed at once: {why}; to keep \
                 them, raise {key} under [retention]"
            ));
        }
    };
    if let Some((age_ns, node)) = &watch.age_ns {
        let age = format::age(Duration::from_nanos(*age_ns));
        say(watch.too_old, "", format!("node {node} keeps no tick older than {age}"), "age_ms");
    }
    if let Some((most, node)) = &watch.ticks_per_symbol {
        let why = format!("node {node} keeps {} of a symbol", format::counted(*most, "tick"));
        say(watch.too_many(), "up to ", why, "ticks_per_symbol");
    }
    if let Some(bytes) = watch.bytes {
        let why = format!("the cluster keeps {} of ticks", format::bytes(bytes));
        say(watch.too_large(), "at least ", why, "bytes");
    }
}
