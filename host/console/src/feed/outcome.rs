//! What became of the rows of a file.

use core::fmt;

use serde_json::{Value, json};
use zepto_client::rows::TickCount;
use zepto_client::{Client, ClientError};
use zepto_feed::{Feed, FeedError, Flag, Unfinished};
use zepto_load::corrections::Applied;
use zepto_load::overlap::{Counts, Overlap};
use zepto_load::pump::{PumpError, Pumped, SendError};
use zepto_load::retention::Watch;

use super::{corrections, retention};
use crate::failure::Failure;
use crate::pumped::{explain_refusals, unacknowledged};
use crate::{format, overlap};

/// Added to the error of a replacement, which deletes the old ticks only at its end.
pub(super) const HALF_REPLACED: &str =
    "old ticks may still be stored beside the new ones; repeat the command to replace them all";

/// Says that the last line of a file was left out.
pub fn unfinished(file: &str, feed: &dyn Feed, say: &impl Fn(String)) {
    let Some(Unfinished { line, has_writer }) = feed.unfinished() else { return };
    let why = if has_writer { "a process is writing the file" } else { "the file is growing" };
    say(format!(
        "{file}:{line}: the last line has no end, and {why}, so the line is left out; feed the \
         file again when it has grown, or add {} if it is complete",
        Flag::On("complete")
    ));
}

/// How to complete an input without storing its rows twice.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Repetition {
    SameCommand,
    WithoutAgain,
    /// The cluster does not remember how far the input has come, as with a pipe.
    SkippingStored,
}

impl fmt::Display for Repetition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SameCommand => f.write_str("run the same command again to complete the rows"),
            Self::WithoutAgain => {
                write!(f, "run the command without {} to complete this file", Flag::On("again"))
            }
            Self::SkippingStored => write!(
                f,
                "this input cannot continue by itself; repeat it with {}",
                Flag::With("overlap", "skip")
            ),
        }
    }
}

/// An input that was sent.
pub struct Outcome {
    /// The name of the input in messages.
    pub name: String,
    /// The outcome of every row.
    pub pumped: Pumped,
    /// The feed at its end.
    pub feed: Box<dyn Feed>,
    pub(super) counts: Counts,
    pub(super) applied: Applied,
    /// Rows that never reached the producer because of an error; 0 without `Plan::counts_rest`.
    pub(super) unread: u64,
    /// The result of the steps after the last row.
    pub(super) closed: Result<(), ClientError>,
    pub(super) overlap: Overlap,
    pub(super) repetition: Repetition,
    pub(super) is_stopped: bool,
    pub(super) watch: Watch,
}

impl Outcome {
    /// The counts, as `feed --json` prints them.
    pub fn json(&self) -> Value {
        let Self { name, pumped, feed, watch, .. } = self;
        let account = &pumped.account;
        let refused: serde_json::Map<_, _> =
            account.refused.iter().map(|(why, n)| (why.to_string(), json!(n))).collect();
        let mut object = json!({
            "file": name,
            "stored_before": self.counts.stored_before.rows(),
            "sent": account.accepted,
            "acked": account.settled,
            "refused": refused,
            "unknown": pumped.unknown(),
            "not_sent": pumped.not_sent + self.unread,
            "skipped": feed.skipped().total(),
            "unfinished_line": feed.unfinished().map(|last| last.line),
            "ignored_columns": feed.ignored_columns(),
            "notes": feed.notes().counts(),
            "cancelled_trades": self.applied.cancelled,
            "corrected_trades": self.applied.corrected,
            "unmatched_reports": self.applied.unmatched + self.applied.ambiguous,
            "beyond_retention": retention::json(watch),
            "ticks_per_s": format::per_second(account.settled, pumped.elapsed),
            "seconds": pumped.elapsed.as_millis() as f64 / 1e3,
        });
        overlap::add_json(&mut object, &self.counts, TickCount::rows);
        object
    }

    /// The counts in a line.
    pub fn sentence(&self) -> String {
        let Pumped { account, elapsed, .. } = &self.pumped;
        format!(
            "{} rows sent, {} acknowledged, {} refused, {} unknown in {} ({} ticks/s){}{}",
            format::count(account.accepted),
            format::count(account.settled),
            format::count(account.refused_total()),
            format::count(account.in_flight + account.parked),
            format::seconds(*elapsed),
            format::count(format::per_second(account.settled, *elapsed)),
            overlap::clauses(&self.counts, TickCount::rows),
            corrections::clauses(self.applied),
        )
    }

    /// Fails unless every row was acknowledged, and says what to do.
    pub async fn check(&self, client: &Client) -> Result<(), Failure> {
        match explain_refusals(client, &self.pumped.account, check(self)).await {
            Err(_) if self.is_stopped => Err(Failure::Interrupted),
            Err(Failure::Failed(why)) if self.overlap == Overlap::Replace => {
                Err(Failure::Failed(format!("{why}; {HALF_REPLACED}")))
            }
            checked => checked,
        }
    }
}

fn check(Outcome { pumped, feed, repetition, closed, .. }: &Outcome) -> Result<(), Failure> {
    match &pumped.end {
        Err(PumpError::Send(SendError::Stopped)) => Err(Failure::Interrupted),
        Err(error @ (PumpError::Feed(_) | PumpError::Exchange(_))) if pumped.rows == 0 => {
            Err(Failure::Failed(format!("{error}; no row was sent")))
        }
        Err(PumpError::Feed(error)) if unacknowledged(pumped).is_none() => {
            let rows = pumped.rows;
            let whole = format::count(rows.saturating_sub(feed.ticks_of_rows().parts));
            let stored = format!("{error}; the {whole} rows before it are stored");
            let next = match error {
                _ if *repetition == Repetition::SkippingStored => {
                    format!("{stored}; --skip-rows {rows} continues behind them")
                }
                FeedError::Undecodable { reason, .. } if !reason.is_of_input() => {
                    format!("{stored}: repair the decoder, and feed the file again")
                }
                // A checksum shows damage only after the rows that it covers.
                FeedError::Corrupt { .. } => format!(
                    "{stored}, and may be wrong: repair the file, and feed it again with {}",
                    Flag::With("overlap", "replace")
                ),
                _ => format!("{stored}: repair the file, and feed it again to continue there"),
            };
            Err(Failure::Failed(next))
        }
        Err(PumpError::Send(
            error @ (SendError::NotSynced(_) | SendError::NotKept(_) | SendError::Lost { .. }),
        )) => Err(Failure::Failed(format!("{error}; {repetition}"))),
        Err(error) => Err(Failure::Failed(with_counts(error, pumped, &**feed))),
        Ok(()) if pumped.rows == 0 && feed.skipped().total() > 0 => {
            Err(Failure::Failed("every row was malformed, so nothing was sent".into()))
        }
        Ok(()) => match unacknowledged(pumped) {
            Some(unacknowledged) => Err(Failure::Failed(unacknowledged)),
            None => closed.as_ref().copied().map_err(|error| {
                Failure::Failed(format!(
                    "all rows are stored, but the last step has failed: {error}"
                ))
            }),
        },
    }
}

fn with_counts(error: &PumpError, pumped: &Pumped, feed: &dyn Feed) -> String {
    let mut text = error.to_string();
    // A sender numbers ticks, and calls them rows.
    if matches!(error, PumpError::Send(_))
        && feed.ticks_of_rows().parts > 0
        && let Some(rest) = text.strip_prefix("row ")
    {
        text = format!("tick {rest}");
    }
    let acked = format::count(pumped.account.settled);
    let unacknowledged = unacknowledged(pumped)
        .map_or_else(String::new, |unacknowledged| format!(", {unacknowledged}"));
    format!("{text}; {acked} rows before it were acknowledged{unacknowledged}")
}
