//! The flag `--overlap`, and the messages about ticks that the cluster had.

use crate::argument::show_time;
use crate::format::{count, counted};
use clap::Args;
use serde_json::{Value, json};
use std::sync::LazyLock;
use zepto_feed::Flag;
use zepto_load::overlap::{Counts, Mixed, Overlap};

/// The message of a command that waits for its turn.
pub const WAITS_FOR_TURN: &str =
    "waiting for another command that compares or replaces ticks of the same table";

/// What follows a number of old ticks that were not sent.
pub const WITHOUT_ROOM: &str = "from before the stored ticks stayed out, since retention would drop \
    newer ones instead; to keep both, raise the limits under [retention] first";

/// The flag.
#[derive(Args, Clone, Copy, Debug)]
pub struct OverlapArgs {
    /// Where the cluster has ticks of the same symbols, kinds and times: append adds all and warns,
    /// skip adds what is missing, replace deletes the old ticks afterwards
    #[arg(long, value_name = "append|skip|replace")]
    pub overlap: Option<Overlap>,
}

/// Refuses `--again` beside `--overlap skip`.
pub fn check_again(overlap: Overlap, again: bool) -> Result<(), &'static str> {
    static BOTH: LazyLock<String> = LazyLock::new(|| {
        let (again, skip) = (Flag::On("again"), Flag::With("overlap", "skip"));
        format!("{again} sends all rows, and {skip} only missing ones; leave one out")
    });
    if overlap == Overlap::Skip && again { Err(BOTH.as_str()) } else { Ok(()) }
}

/// Adds the counts to a JSON object.
pub fn add_json(object: &mut Value, counts: &Counts) {
    object["stored_before"] = json!(counts.stored_before);
    object["deleted_since"] = json!(counts.deleted_since);
    object["missing"] = json!(counts.missing);
    object["without_room"] = json!(counts.without_room);
    object["overlapping"] = json!(counts.unchecked.is_none().then_some(counts.overlapping));
    let book = |it: &Mixed| json!({"symbol": it.symbol, "time_ns": it.time_ns});
    object["mixed_books"] =
        json!(counts.mixed.as_ref().map(|all| Vec::from_iter(all.iter().map(book))));
    object["replaced"] = json!(counts.replaced);
}

/// The counts that are not zero, for the end of a sentence.
pub fn clauses(counts: &Counts) -> String {
    let all = [
        (counts.stored_before, "stored before"),
        (counts.deleted_since, "deleted since"),
        (counts.missing, "missing"),
        (counts.without_room, "without room"),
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
            counts.deleted_since,
            format!(
                "that an earlier feed had stored stayed deleted or replaced; {} brings back what \
                 is missing, and {} sends all rows",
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
            counts.missing,
            format!(
                "of an earlier feed could not be found, and stayed out: retention, a deletion \
                 or damage took them, or other flags gave other rows then; {} adds them",
                Flag::With("overlap", "skip")
            ),
        ),
        (counts.without_room, WITHOUT_ROOM.into()),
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
    shown.chain(mixed(name, counts)).chain(counts.unchecked.as_ref().map(unchecked)).collect()
}

fn mixed(name: &str, counts: &Counts) -> Option<String> {
    let (Mixed { symbol, time_ns }, others) = counts.mixed.as_ref()?.split_first()?;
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
