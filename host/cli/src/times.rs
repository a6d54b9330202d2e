//! The range of event times that `--from` and `--to` name.

use clap::Args;
use jiff::tz::TimeZone;
use zepto_console::argument::{WrittenTime, parse_time};
use zepto_store::query::TimeRange;

/// The values of `--from` and `--to`.
#[derive(Args, Clone, Copy, Debug)]
pub struct TimeArgs {
    /// Start of the time range (inclusive)
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub from: Option<WrittenTime>,
    /// End of the time range (exclusive)
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub to: Option<WrittenTime>,
}

/// The range. `zone` is that of times that are written without one.
pub fn range(TimeArgs { from, to }: TimeArgs, zone: &TimeZone) -> Result<TimeRange, String> {
    let read = |flag, time: Option<WrittenTime>, default| match time {
        Some(time) => time.nanoseconds(zone).map_err(|why| format!("{flag}: {why}")),
        None => Ok(default),
    };
    Ok(TimeRange { from_ns: read("--from", from, 0)?, to_ns: read("--to", to, TimeRange::NO_END)? })
}

/// The same, but an empty range is an error.
pub fn selected(flags: TimeArgs, zone: &TimeZone) -> Result<TimeRange, String> {
    let range = range(flags, zone)?;
    match range.last_ns() {
        Some(_) => Ok(range),
        None => Err("--from is not before --to, so nothing is selected".into()),
    }
}
