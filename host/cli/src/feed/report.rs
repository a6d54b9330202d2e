//! What became of the rows of a file.

use std::path::Path;

use serde_json::json;
use zepto_client::FeedPosition;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::pumped::{report_skipped, unacknowledged};
use zepto_feed::{Feed, SETTLES_AFTER, Unfinished};
use zepto_load::pump::{PumpError, Pumped, SendError};
use zepto_load::retention::Watch;

use super::FeedArgs;
use crate::retention;

/// Says that the last line of a file was left out. Returns whether the file may be complete as it
/// is, so that a row is missing.
pub(super) fn unfinished(file: &Path, feed: &dyn Feed) -> bool {
    let Some(Unfinished { line, has_writer }) = feed.unfinished() else { return false };
    let why = match has_writer {
        true => "a process is writing the file".to_owned(),
        false => format!("the file was changed in the last {} s", SETTLES_AFTER.as_secs()),
    };
    eprintln!(
        "zepto-host: {}:{line}: the last line has no end, and {why}, so the line is left out; feed \
         the file again when it has grown, or add --complete if it is complete",
        file.display()
    );
    !has_writer
}

/// Prints the result. Fails unless every row was acknowledged.
pub(super) fn result(
    (args, file, is_alone): (&FeedArgs, &Path, bool),
    pumped: &Pumped,
    feed: &dyn Feed,
    from: Option<FeedPosition>,
    watch: &Watch,
) -> Result<(), Failure> {
    let account = &pumped.account;
    let sent = account.accepted;
    let unknown = account.in_flight + account.parked;
    let speed = format::per_second(account.settled, pumped.elapsed);
    report_skipped(feed);
    retention::report(watch);
    if args.json {
        let refused: serde_json::Map<_, _> =
            account.refused.iter().map(|(why, n)| (why.to_string(), json!(n))).collect();
        let object = json!({
            "file": file.display().to_string(),
            "stored_before": from.map_or(0, |from| from.rows),
            "sent": sent,
            "acked": account.settled,
            "refused": refused,
            "unknown": pumped.unknown(),
            "not_sent": pumped.not_sent,
            "skipped": feed.skipped().total(),
            "unfinished_line": feed.unfinished().map(|last| last.line),
            "notes": feed.notes().counts(),
            "beyond_retention": retention::json(watch),
            "ticks_per_s": speed,
            "seconds": pumped.elapsed.as_millis() as f64 / 1e3,
        });
        format::print(&format!("{object}\n"))?;
    } else {
        let name = if is_alone { String::new() } else { format!("{}: ", file.display()) };
        format::print(&format!(
            "{name}{} rows sent, {} acknowledged, {} refused, {} unknown in {} ({} ticks/s)\n",
            format::count(sent),
            format::count(account.settled),
            format::count(account.refused_total()),
            format::count(unknown),
            format::seconds(pumped.elapsed),
            format::count(speed),
        ))?;
    }
    match &pumped.end {
        Err(PumpError::Send(SendError::Stopped)) => Err(Failure::Interrupted),
        Err(error @ (PumpError::Feed(_) | PumpError::Exchange(_))) if pumped.rows == 0 => {
            Err(Failure::failed("feed", format!("{error}; no row was sent")))
        }
        Err(PumpError::Feed(error)) if unacknowledged(pumped).is_none() => {
            let rows = pumped.rows;
            let stored = format!("{error}; the {} rows before it are stored", format::count(rows));
            let next = match from {
                Some(_) => {
                    format!("{stored}: repair the file, and feed it again to continue there")
                }
                None => format!("{stored}; --skip-rows {rows} continues behind them"),
            };
            Err(Failure::failed("feed", next))
        }
        Err(PumpError::Send(error @ (SendError::NotSynced(_) | SendError::Lost { .. }))) => {
            let advice = match from {
                Some(_) if args.again => "run the command without --again to complete this file",
                Some(_) => "run the same command again to complete the rows",
                None => {
                    "this input cannot continue by itself, so count its rows with `zepto-host \
                     query` before you send any again"
                }
            };
            Err(Failure::failed("feed", format!("{error}; {advice}")))
        }
        Err(error) => Err(Failure::failed("feed", with_counts(error, pumped))),
        Ok(()) if pumped.rows == 0 && feed.skipped().total() > 0 => {
            Err(Failure::failed("feed", "every row was malformed, so nothing was sent"))
        }
        Ok(()) => match unacknowledged(pumped) {
            Some(unacknowledged) => Err(Failure::failed("feed", unacknowledged)),
            None => Ok(()),
        },
    }
}

fn with_counts(error: &PumpError, pumped: &Pumped) -> String {
    let acked = format::count(pumped.account.settled);
    let unacknowledged = unacknowledged(pumped)
        .map_or_else(String::new, |unacknowledged| format!(", {unacknowledged}"));
    format!("{error}; {acked} rows before it were acknowledged{unacknowledged}")
}

#[cfg(test)]
mod tests {
    use core::time::Duration;
    use std::collections::BTreeMap;

    use zepto_client::producer::Account;
    use zepto_core::Refusal;

    use super::*;

    fn pumped(account: Account, not_sent: u64) -> Pumped {
        Pumped {
            account,
            not_sent,
            ids: Vec::new(),
            rows: 0,
            elapsed: Duration::from_secs(1),
            end: Ok(()),
        }
    }

    #[test]
    fn unacknowledged_rows_have_a_reason() {
        let all = Account { accepted: 5, settled: 5, ..Account::default() };
        assert_eq!(unacknowledged(&pumped(all, 0)), None);
        let some = Account {
            accepted: 2010,
            refused: BTreeMap::from([(Refusal::Overloaded, 2000)]),
            in_flight: 5,
            parked: 5,
            parked_for: Some(Refusal::NotOwner),
            settled: 0,
        };
        let text = unacknowledged(&pumped(some, 3)).unwrap();
        assert!(text.starts_with("2,000 refused: overloaded, 7 unknown"), "{text}");
        assert!(text.ends_with("3 not sent: not the owner of the partition"), "{text}");
    }
}
