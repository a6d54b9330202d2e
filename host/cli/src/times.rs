//! The range of event times that `--from` and `--to` name.

use jiff::tz::TimeZone;
use zepto_console::argument::WrittenTime;
use zepto_store::query::TimeRange;

/// The values of `--from` and `--to`.
type Flags = (Option<WrittenTime>, Option<WrittenTime>);

/// The range. `zone` is that of times that are written without one.
pub fn range((from, to): Flags, zone: &TimeZone) -> Result<TimeRange, String> {
    let read = |flag, time: Option<WrittenTime>, default| match time {
        Some(time) => time.nanoseconds(zone).map_err(|why| format!("{flag}: {why}")),
        None => Ok(default),
    };
    Ok(TimeRange { from_ns: read("--from", from, 0)?, to_ns: read("--to", to, TimeRange::NO_END)? })
}

/// The same, but an empty range is an error.
pub fn selected(flags: Flags, zone: &TimeZone) -> Result<TimeRange, String> {
    let range = range(flags, zone)?;
    match range.last_ns() {
        Some(_) => Ok(range),
        None => Err("--from is not before --to, so nothing is selected".into()),
    }
}
