//! What became of the rows of a file.

use serde_json::{Value, json};
use zepto_client::{Client, FeedPosition};
use zepto_feed::{Feed, SETTLES_AFTER, Unfinished};
use zepto_load::pump::{PumpError, Pumped, SendError};
use zepto_load::retention::Watch;

use super::retention;
use crate::failure::Failure;
use crate::format;
use crate::pumped::{explain_refusals, unacknowledged};

/// Says that the last line of a file was left out. Returns whether the file may be complete as it
/// is, so that a row is missing.
pub fn unfinished(file: &str, feed: &dyn Feed, say: &impl Fn(String)) -> bool {
    let Some(Unfinished { line, has_writer }) = feed.unfinished() else { return false };
    let why = match has_writer {
        true => "a process is writing the file".to_owned(),
        false => format!("the file was changed in the last {} s", SETTLES_AFTER.as_secs()),
    };
    say(format!(
        "{file}:{line}: the last line has no end, and {why}, so the line is left out; feed \
         the file again when it has grown, or add --complete if it is complete"
    ));
    !has_writer
}

/// Fails if a last line was left out of a file that may be complete.
pub fn check_lines(lacks_line: bool) -> Result<(), Failure> {
    match lacks_line {
        true => Err(Failure::failed("feed", "a last line is left out; --complete sends it")),
        false => Ok(()),
    }
}

/// An input that was sent.
pub struct Outcome {
    /// What messages call it.
    pub name: String,
    /// The outcome of every row.
    pub pumped: Pumped,
    /// The feed at its end.
    pub feed: Box<dyn Feed>,
    /// As [`unfinished`] returns.
    pub lacks_line: bool,
    pub(super) from: Option<FeedPosition>,
    pub(super) watch: Watch,
    pub(super) again: bool,
}

impl Outcome {
    /// The counts, as `feed --json` prints them.
    pub fn json(&self) -> Value {
        let Self { name, pumped, feed, from, watch, .. } = self;
        let account = &pumped.account;
        let refused: serde_json::Map<_, _> =
            account.refused.iter().map(|(why, n)| (why.to_string(), json!(n))).collect();
        json!({
            "file": name,
            "stored_before": from.map_or(0, |from| from.rows),
            "sent": account.accepted,
            "acked": account.settled,
            "refused": refused,
            "unknown": pumped.unknown(),
            "not_sent": pumped.not_sent,
            "skipped": feed.skipped().total(),
            "unfinished_line": feed.unfinished().map(|last| last.line),
            "notes": feed.notes().counts(),
            "beyond_retention": retention::json(watch),
            "ticks_per_s": format::per_second(account.settled, pumped.elapsed),
            "seconds": pumped.elapsed.as_millis() as f64 / 1e3,
        })
    }

    /// The counts in a line.
    pub fn sentence(&self) -> String {
        let Pumped { account, elapsed, .. } = &self.pumped;
        format!(
            "{} rows sent, {} acknowledged, {} refused, {} unknown in {} ({} ticks/s)",
            format::count(account.accepted),
            format::count(account.settled),
            format::count(account.refused_total()),
            format::count(account.in_flight + account.parked),
            format::seconds(*elapsed),
            format::count(format::per_second(account.settled, *elapsed)),
        )
    }

    /// Fails unless every row was acknowledged, and says what to do.
    pub async fn check(&self, client: &Client) -> Result<(), Failure> {
        explain_refusals(client, &self.pumped.account, check(self)).await
    }
}

fn check(Outcome { pumped, feed, from, again, .. }: &Outcome) -> Result<(), Failure> {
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
                Some(_) if *again => "run the command without --again to complete this file",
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
