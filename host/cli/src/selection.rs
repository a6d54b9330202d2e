//! The flags with which commands select ticks: by table, event time and kind.

use clap::{Arg, Args};
use jiff::tz::TimeZone;
use thiserror::Error;
use zepto_client::tables::{Table, TableRef};
use zepto_client::{Client, ClientError, rows};
use zepto_console::argument::{
    ArgumentError, TableArgs, WrittenTime, parse_kinds, parse_time, parse_zone,
};
use zepto_console::failure::Failure;
use zepto_store::query::{KindSet, TimeRange};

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

/// Why `--from` and `--to` select no range.
#[derive(Debug, Error)]
pub enum RangeError {
    #[error("{flag}: {source}")]
    Bound { flag: &'static str, source: ArgumentError },
    #[error("--from is not before --to, so nothing is selected")]
    Empty,
}

impl TimeArgs {
    /// The range, which may be empty. Times without a time zone are read in `zone`.
    pub fn range(self, zone: &TimeZone) -> Result<TimeRange, RangeError> {
        let read = |flag, time: Option<WrittenTime>, default| match time {
            Some(time) => {
                time.nanoseconds(zone).map_err(|source| RangeError::Bound { flag, source })
            }
            None => Ok(default),
        };
        Ok(TimeRange {
            from_ns: read("--from", self.from, 0)?,
            to_ns: read("--to", self.to, TimeRange::NO_END)?,
        })
    }

    /// Like [`Self::range`], but an empty range is an error.
    pub fn nonempty_range(self, zone: &TimeZone) -> Result<TimeRange, RangeError> {
        let range = self.range(zone)?;
        if range.last_ns().is_some() { Ok(range) } else { Err(RangeError::Empty) }
    }
}

/// The table and the event times of a command.
#[derive(Args, Clone, Debug)]
#[group(skip)]
pub struct SelectionArgs {
    #[command(flatten)]
    table: TableArgs,
    #[command(flatten)]
    pub times: TimeArgs,
    /// Time zone of times that are written without one, such as America/New_York [default: UTC]
    #[arg(long, value_name = "ZONE", value_parser = parse_zone)]
    pub timezone: Option<TimeZone>,
}

impl SelectionArgs {
    pub fn table(&self) -> &TableRef {
        &self.table.table
    }

    /// The zone of `--timezone`, or UTC.
    pub fn zone(&self) -> TimeZone {
        self.timezone.clone().unwrap_or(TimeZone::UTC)
    }

    /// The selected event times. An empty or invalid range is a usage error of `command`.
    pub fn nonempty_range(&self, command: &str) -> Result<TimeRange, Failure> {
        let range = self.times.nonempty_range(&self.zone());
        range.map_err(|why| Failure::Usage(format!("{command}: {why}")))
    }
}

/// The flag `--kinds` of commands that take all kinds without it.
#[derive(Args, Clone, Copy, Debug)]
#[group(skip)]
pub struct KindArgs {
    /// Kinds of ticks to include: trade, bid, ask, fill, clear, other, 0 to 254 [default: all]
    #[arg(long, value_name = "KIND,...", value_parser = parse_kinds)]
    kinds: Option<KindSet>,
}

impl KindArgs {
    pub fn selected(self) -> KindSet {
        self.kinds.unwrap_or(KindSet::ALL)
    }
}

/// The table of a command that takes plain ticks as well as rows.
#[derive(Clone, Debug)]
pub struct ChosenTable {
    pub number: u16,
    /// Its definition, if it has rows.
    pub with_fields: Option<Table>,
}

impl ChosenTable {
    /// Asks the cluster, unless it is table 0.
    pub async fn find(client: &Client, table: &TableRef) -> Result<Self, ClientError> {
        let number = client.table_number(table).await?;
        Ok(Self { number, with_fields: client.table_with_fields(number).await? })
    }

    /// As [`Self::find`]. An identity does not see the fields of a table that it may not read, so a
    /// reader that wants rows is denied here, and is not told that the table has none.
    pub async fn find_for(
        client: &Client,
        table: &TableRef,
        wants_rows: bool,
    ) -> Result<Self, ClientError> {
        let found = Self::find(client, table).await?;
        if wants_rows && found.with_fields.is_none() {
            client.check_table(found.number).await?;
        }
        Ok(found)
    }

    /// What its counts count.
    pub fn unit(&self) -> &'static str {
        if self.with_fields.is_some() { "row" } else { "tick" }
    }

    /// The same as a key of JSON, or a column of CSV.
    pub fn units(&self) -> &'static str {
        if self.with_fields.is_some() { "rows" } else { "ticks" }
    }

    /// The kinds that `command` reads. Rows leave no choice.
    pub fn kinds(&self, command: &str, asked: KindArgs) -> Result<KindSet, Failure> {
        match (&self.with_fields, asked.kinds) {
            (None, _) => Ok(asked.selected()),
            (Some(_), None) => Ok(rows::KINDS),
            (Some(_), Some(_)) => Err(self.refuse(command, "--kinds")),
        }
    }

    /// The error of `command` for a flag that is not for rows.
    pub fn refuse(&self, command: &str, flag: &str) -> Failure {
        let name =
            self.with_fields.as_ref().map_or(self.number.to_string(), |it| it.name.to_string());
        Failure::Usage(format!(
            "{command}: {flag} is for plain ticks, and table {name} has rows; leave it out"
        ))
    }
}

/// Gives a shared flag the help of one command. It is for clap's `mut_args`, which keeps the order
/// of the flags; `mut_arg` would move the flag to the end.
pub fn with_help(flag: &'static str, help: &'static str) -> impl Fn(Arg) -> Arg {
    move |arg| if arg.get_id() == flag { arg.help(help) } else { arg }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replay::ReplayArgs;

    #[test]
    fn command_has_its_own_help_for_a_shared_flag() {
        let command = ReplayArgs::augment_args(clap::Command::new("replay"));
        let flag = command.get_arguments().find(|arg| arg.get_id() == "timezone").unwrap();
        assert!(flag.get_help().unwrap().to_string().contains("times in text output"));
    }
}
