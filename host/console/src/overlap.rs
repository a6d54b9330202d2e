//! The flag `--overlap`, and the messages about ticks that the cluster had.

use crate::argument::{WrittenTime, parse_time, show_time};
use crate::failure::Failure;
use crate::format::{count, counted};
use clap::Args;
use core::ops::RangeInclusive;
use jiff::tz::TimeZone;
use serde_json::{Value, json};
use thiserror::Error;
use zepto_client::blocking::Blocking;
use zepto_client::rows::TickCount;
use zepto_feed::Flag;
use zepto_load::overlap::{Counts, Mixed, Narrowed, Overlap, OverlapError, Replacement};

/// The message of a command that waits for the lease on a table.
pub const WAITS_FOR_LEASE: &str =
    "waiting for another command that compares or replaces ticks of the same table";

/// The rest of the warning that begins with the number of old ticks that had no room.
pub const WITHOUT_ROOM: &str = "from before the stored ticks stayed out, since retention would drop \
    newer ones instead; to keep both, raise the limits under [retention] first";

/// The flags.
#[derive(Args, Clone, Copy, Debug)]
pub struct OverlapArgs {
    /// Where the cluster has ticks of the same symbols, kinds and times: append adds all and warns,
    /// skip adds what is missing, replace deletes the old ticks afterwards
    #[arg(long, value_name = "append|skip|replace")]
    pub overlap: Option<Overlap>,
    /// With --overlap replace and --replace-to: delete the old ticks from this event time on
    /// [default: the times that the input stands for]
    #[arg(long, value_name = "TIME", value_parser = parse_time, requires = "replace_to")]
    pub replace_from: Option<WrittenTime>,
    /// The end of these times (exclusive)
    #[arg(long, value_name = "TIME", value_parser = parse_time, requires = "replace_from")]
    pub replace_to: Option<WrittenTime>,
}

impl OverlapArgs {
    /// The event times to replace, if they are named. `zone` is that of times without one; the
    /// default is UTC.
    pub fn replaced_times(
        &self,
        zone: Option<&TimeZone>,
    ) -> Result<Option<RangeInclusive<u64>>, Failure> {
        let Some((from, to)) = self.replace_from.zip(self.replace_to) else { return Ok(None) };
        let [from_flag, to_flag] = ["replace-from", "replace-to"].map(Flag::Named);
        if self.overlap != Some(Overlap::Replace) {
            let replace = Flag::With("overlap", "replace");
            return Err(Failure::Usage(format!("{from_flag} and {to_flag} need {replace}")));
        }
        let zone = zone.cloned().unwrap_or(TimeZone::UTC);
        let read = |flag, time: WrittenTime| {
            time.nanoseconds(&zone).map_err(|why| Failure::Usage(format!("{flag}: {why}")))
        };
        let from_ns = read(from_flag, from)?;
        let to_ns = read(to_flag, to)?;
        if from_ns >= to_ns {
            return Err(Failure::Usage(format!("{from_flag} must be before {to_flag}")));
        }
        Ok(Some(from_ns..=to_ns - 1))
    }
}

/// For a dry run: counts what a replacement would delete, and says what it would spare.
pub fn count_replaced(
    cluster: Blocking<'_>,
    replacement: &Replacement,
    say: &dyn Fn(String),
) -> Result<Option<u64>, OverlapError> {
    replacement.narrowed.iter().map(narrowed).for_each(say);
    replacement.count(cluster)
}

/// The line of a dry run for the result of [`count_replaced`].
pub fn would_replace(ticks: Option<u64>, are_rows: bool) -> String {
    let unit = if are_rows { "stored row" } else { "stored tick" };
    match ticks {
        Some(ticks) => format!("{} would be deleted\n", counted(ticks, unit)),
        None => format!("the {unit}s that would be deleted could not be counted\n"),
    }
}

fn narrowed(Narrowed { input, times }: &Narrowed) -> String {
    format!(
        "{input} replaces the times from {} to {}; ticks of other files lie among its rows, and \
         stay",
        show_time(*times.start()),
        show_time(*times.end())
    )
}

/// A flag that contradicts `--overlap`.
#[derive(Clone, Copy, Debug, Error)]
#[non_exhaustive]
pub enum FlagConflict {
    /// `--again` beside `--overlap skip`.
    #[error(
        "{again} sends all rows, and {skip} only missing ones; leave one out",
        again = Flag::On("again"),
        skip = Flag::With("overlap", "skip")
    )]
    Again,
    /// `--skip-rows` beside `--overlap skip` or `--overlap replace`.
    #[error("--overlap skip and replace need all rows; leave out --skip-rows")]
    SkipRows,
    /// `--where` or `--measurement` beside a replacement whose times are not named.
    #[error(
        "a replacement also deletes the stored ticks of the rows that {} or {} leaves out, such as \
         those of other venues; if you mean that, name its times with {} and {}",
        Flag::Named("where"),
        Flag::Named("measurement"),
        Flag::Named("replace-from"),
        Flag::Named("replace-to")
    )]
    Conditions,
}

/// Refuses `--again` beside `--overlap skip`.
pub fn check_again(overlap: Overlap, again: bool) -> Result<(), FlagConflict> {
    if overlap == Overlap::Skip && again { Err(FlagConflict::Again) } else { Ok(()) }
}

/// Adds the counts to a JSON object. `number` chooses ticks or rows for what was left out.
pub fn add_json(object: &mut Value, counts: &Counts, number: fn(TickCount) -> u64) {
    object["stored_before"] = json!(number(counts.stored_before));
    object["deleted_since"] = json!(number(counts.deleted_since));
    object["missing"] = json!(number(counts.missing));
    object["without_room"] = json!(number(counts.without_room));
    object["overlapping"] = json!(counts.unchecked.is_none().then_some(counts.overlapping));
    let book = |it: &Mixed| json!({"symbol": it.symbol, "time_ns": it.time_ns});
    object["mixed_books"] =
        json!(counts.mixed.as_ref().map(|all| Vec::from_iter(all.iter().map(book))));
    object["stray"] = json!(counts.stray);
    object["replaced"] = json!(counts.replaced);
}

/// The counts that are not zero, for the end of a sentence. `number` is as for [`add_json`].
pub fn clauses(counts: &Counts, number: fn(TickCount) -> u64) -> String {
    let all = [
        (number(counts.stored_before), "stored before"),
        (number(counts.deleted_since), "deleted since"),
        (number(counts.missing), "missing"),
        (number(counts.without_room), "without room"),
        (counts.replaced, "replaced"),
    ];
    let shown = all.iter().filter(|(ticks, _)| *ticks > 0);
    shown.map(|(ticks, what)| format!("; {} {what}", count(*ticks))).collect()
}

/// What the user should know about an input.
pub fn warnings(name: &str, counts: &Counts, overlap: Overlap) -> Vec<String> {
    let overlapping = match overlap {
        Overlap::Replace => {
            "fell into times that an earlier file of this command has, too; if the files overlap, \
             replace with one at a time"
                .into()
        }
        _ => {
            format!(
                "fell into times that these symbols and kinds already had, and may be there twice \
                 now; {} leaves only these rows, and next time {} adds only what is missing",
                Flag::With("overlap", "replace"),
                Flag::With("overlap", "skip")
            )
        }
    };
    let all = [
        (counts.overlapping, overlapping),
        (
            counts.deleted_since.rows(),
            format!(
                "that an earlier feed had stored stayed deleted or replaced; {} takes back a \
                 replacement, {} adds what is missing beside what is there, and {} sends all rows",
                Flag::With("overlap", "replace"),
                Flag::With("overlap", "skip"),
                Flag::On("again")
            ),
        ),
        (
            counts.revived,
            "that a deletion or replacement has selected got stored; they may have been lost, new \
             or deleted on purpose, so check whether they belong there"
                .into(),
        ),
        (
            counts.missing.rows(),
            format!(
                "of an earlier feed could not be found, and stayed out: retention, a deletion \
                 or damage took them, or other flags gave other rows then; {} adds them",
                Flag::With("overlap", "skip")
            ),
        ),
        (
            counts.stray,
            "outside of the replaced times got stored; earlier versions, if any, stay".into(),
        ),
        (counts.without_room.rows(), WITHOUT_ROOM.into()),
        (
            counts.concurrent,
            format!(
                "of another producer arrived in these symbols and times meanwhile; if it sends the \
                 same rows, let it end and feed with {}; if it sends other quotes, the books mix",
                Flag::With("overlap", "replace")
            ),
        ),
    ];
    let shown = all.iter().filter(|(rows, _)| *rows > 0);
    let shown = shown.map(|(rows, what)| format!("{name}: {} {what}", counted(*rows, "row")));
    let unchecked = |why| format!("{name} was not checked for overlapping or missing ticks: {why}");
    let shown = shown.chain(counts.narrowed.iter().map(narrowed));
    shown.chain(mixed(name, counts)).chain(counts.unchecked.as_ref().map(unchecked)).collect()
}

fn mixed(name: &str, counts: &Counts) -> Option<String> {
    let (Mixed { symbol, time_ns, .. }, others) = counts.mixed.as_ref()?.split_first()?;
    let others = match others.len() {
        0 => String::new(),
        count => format!(" (and in {})", counted(count as u64, "other book")),
    };
    Some(format!(
        "{name}: its quotes mix with those of another source in the book of `{symbol}` at {}\
         {others}, which now has prices of both and may be wrong; give each source its own symbol \
         or table, or feed one that covers both with {}",
        show_time(*time_ns),
        Flag::With("overlap", "replace")
    ))
}
