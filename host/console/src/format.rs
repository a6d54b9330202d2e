//! Text output: decimals, counts and sizes.
//!
//! Prices, sizes and their products are formatted from integers, without floating point. Only
//! measurements, such as speeds, are rounded.

use core::time::Duration;
use std::io::Write as _;

use crate::failure::Failure;
use zepto_cluster::topology::MemberState;
pub use zepto_core::text::{bytes, count, counted, shell_word};

/// Decimals of a price times a size.
const NOTIONAL_DECIMALS: usize = 18;

/// A product of price and size, in units of 1e-18, as the shortest exact decimal.
pub fn notional(units: i128) -> String {
    let scale = 10u128.pow(NOTIONAL_DECIMALS as u32);
    let whole = units.unsigned_abs() / scale;
    let part = units.unsigned_abs() % scale;
    let sign = if units < 0 { "-" } else { "" };
    if part == 0 {
        return format!("{sign}{whole}");
    }
    let decimals = format!("{part:0NOTIONAL_DECIMALS$}");
    format!("{sign}{whole}.{}", decimals.trim_end_matches('0'))
}

/// Items per second, or zero if no time has passed.
pub fn per_second(items: u64, elapsed: Duration) -> u64 {
    let nanos = elapsed.as_nanos();
    if nanos == 0 {
        return 0;
    }
    u64::try_from(u128::from(items) * 1_000_000_000 / nanos).unwrap_or(u64::MAX)
}

/// A duration in seconds, with milliseconds.
pub fn seconds(length: Duration) -> String {
    format!("{}.{:03} s", length.as_secs(), length.subsec_millis())
}

/// A rough duration in its largest unit, such as `3 h`.
pub fn age(length: Duration) -> String {
    match length.as_secs() {
        seconds @ 0..120 => format!("{seconds} s"),
        seconds @ 120..7_200 => format!("{} min", seconds / 60),
        seconds @ 7_200..172_800 => format!("{} h", seconds / 3_600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

/// Writes the whole text to standard output.
///
/// # Errors
/// [`Failure::OutputClosed`] if the reader closed the output, otherwise the error of the system.
pub fn print(text: &str) -> Result<(), Failure> {
    let mut output = std::io::stdout().lock();
    output.write_all(text.as_bytes())?;
    Ok(output.flush()?)
}

/// Writes a line to standard error, with the arguments of `format!`. Unlike `eprintln!`, it does
/// not panic when the reader has gone, as after `2>&1 | head`.
#[macro_export]
macro_rules! remark {
    ($($arguments:tt)+) => { $crate::format::write_remark(format!($($arguments)+)) };
}

tokio::task_local! {
    static LISTENER: Box<dyn Fn(&str) + Send>;
}

/// Runs `work`, whose [remarks](crate::remark) go to `listener` instead of standard error.
pub async fn with_remarks_to<T>(
    listener: impl Fn(&str) + Send + 'static,
    work: impl Future<Output = T>,
) -> T {
    LISTENER.scope(Box::new(listener), work).await
}

/// The body of [`remark!`](crate::remark).
#[doc(hidden)]
pub fn write_remark(line: String) {
    if LISTENER.try_with(|listener| listener(&line)).is_ok() {
        return;
    }
    #[expect(clippy::let_underscore_must_use, reason = "there is no other place to report it")]
    let _ = std::io::stderr().write_all((line + "\n").as_bytes());
}

/// The state of a member, or SUSPECT if the answering node suspects an active member.
pub fn show_state(state: MemberState, is_suspect: bool) -> &'static str {
    match state {
        MemberState::Active if is_suspect => "SUSPECT",
        MemberState::Joining => "JOINING",
        MemberState::Active => "ACTIVE",
        MemberState::Leaving => "LEAVING",
        MemberState::Dead => "DEAD",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notional_is_exact() {
        let cases = [
            (0, "0"),
            (1, "0.000000000000000001"),
            (-1_500_000_000_000_000_000, "-1.5"),
            (13_084_074_112_388_600_000_000_000, "13084074.1123886"),
            (i128::MIN, "-170141183460469231731.687303715884105728"),
        ];
        for (units, text) in cases {
            assert_eq!(notional(units), text);
        }
    }

    #[test]
    fn counts_speeds_and_sizes_are_readable() {
        assert_eq!([count(0), count(999), count(2_062_415)], ["0", "999", "2,062,415"]);
        assert_eq!([counted(1, "tick"), counted(1000, "tick")], ["1 tick", "1,000 ticks"]);
        assert_eq!([counted(0, "copy"), counted(1, "copy")], ["0 copies", "1 copy"]);
        assert_eq!(per_second(500, Duration::from_millis(250)), 2000);
        assert_eq!(per_second(u64::MAX, Duration::from_nanos(1)), u64::MAX);
        assert_eq!(per_second(1, Duration::ZERO), 0);
        assert_eq!([bytes(1023), bytes(1536), bytes(u64::MAX)], ["1023 B", "1.5 KiB", "16.0 EiB"]);
        assert_eq!(seconds(Duration::from_millis(12_034)), "12.034 s");
    }
}
