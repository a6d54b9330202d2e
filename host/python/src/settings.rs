//! The arguments of a write, read as the flags of `feed`.

use crate::errors::{InputError, invalid, of_argument};
use clap::error::{ContextKind, ErrorKind};
use clap::{CommandFactory as _, Parser};
use core::error::Error as _;
use pyo3::prelude::*;
use zepto_console::feed::Plan;
use zepto_console::input::InputArgs;
use zepto_console::overlap::OverlapArgs;
use zepto_feed::{Column, Flag, Role};
use zepto_load::overlap::Overlap;
use zepto_load::route::Choices;

/// `zepto_client._writing.Settings`.
#[derive(FromPyObject)]
pub(crate) struct Settings {
    /// The flags of `feed` that say how rows are read and sent, apart from the next two.
    flags: Vec<String>,
    columns: Vec<(String, String)>,
    ignore: Vec<String>,
    table: u16,
    pub once: bool,
    again: bool,
    complete: bool,
}

#[derive(Parser)]
#[command(no_binary_name = true)]
struct Flags {
    #[command(flatten)]
    reading: InputArgs,
    #[command(flatten)]
    overlap: OverlapArgs,
    #[arg(long)]
    dry_run: bool,
}

/// What a write does with its inputs.
pub(crate) struct WritePlan {
    pub plan: Plan,
    /// A dry run only counts the ticks that the write would replace.
    pub is_dry: bool,
}

impl Settings {
    /// Parses the settings. `column` turns the user's text for a column into a name or a position.
    pub(crate) fn write_plan(&self, column: fn(&str) -> Column) -> PyResult<WritePlan> {
        let flags = Flags::try_parse_from(&self.flags).map_err(|error| refusal(&error))?;
        let mut options = flags.reading.options();
        options.keeps_first_word = true;
        options.may_grow = !self.complete;
        options.ignored = self.ignore.iter().map(|text| column(text)).collect();
        let of_conditions = options.conditions.iter_mut().map(|it| &mut it.column);
        for named in of_conditions.chain(options.field_columns.iter_mut().map(|(_, it)| it)) {
            if let Column::Number(number) = *named {
                *named = column(&number.to_string());
            }
        }
        for (role, text) in &self.columns {
            let role = role.parse::<Role>().map_err(invalid("columns"))?;
            options.columns.push((role, column(text)));
        }
        let Self { table, again, .. } = *self;
        let overlap = flags.overlap.overlap.unwrap_or_default();
        let replaced_times = flags.overlap.replaced_times(options.zone.as_ref());
        let replaced_times = replaced_times.map_err(|why| InputError::new_err(why.to_string()))?;
        if flags.dry_run && overlap != Overlap::Replace {
            return Err(invalid("dry_run")("it counts deleted ticks, so add overlap='replace'"));
        }
        let choices =
            Choices { options, table, overlap, replaced_times, again, ..Choices::default() };
        let plan = Plan::new(choices).map_err(|why| InputError::new_err(why.to_string()))?;
        Ok(WritePlan { plan, is_dry: flags.dry_run })
    }
}

/// A flag as the argument of `write` and `feed` that stands for it.
pub(crate) fn as_argument(flag: Flag<'_>) -> String {
    let quoted = |text: &str| format!("'{}'", text.replace('\'', "\\'"));
    match flag {
        Flag::Named(name) => name.replace('-', "_"),
        Flag::On(name) => format!("{}=True", Flag::Named(name)),
        Flag::With(name, value) => format!("{}={}", Flag::Named(name), quoted(value)),
        Flag::Columns(all) => {
            let all = all.iter().map(|(role, name)| format!("'{role}': {}", quoted(name)));
            format!("columns={{{}}}", all.collect::<Vec<_>>().join(", "))
        }
    }
}

fn refusal(error: &clap::Error) -> PyErr {
    let mut command = Flags::command();
    command.build();
    let part = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let argument = |kind| {
        let found = command.get_arguments().find(|it| it.to_string() == part(kind));
        Flag::Named(found.and_then(clap::Arg::get_long).unwrap_or_default()).to_string()
    };
    let name = argument(ContextKind::InvalidArg);
    let text = match error.kind() {
        ErrorKind::ArgumentConflict => {
            format!("give {name} or {}, but not both", argument(ContextKind::PriorArg))
        }
        ErrorKind::MissingRequiredArgument => format!("the other arguments need {name}; add it"),
        _ => {
            let why = error.source().map_or("it is empty".into(), ToString::to_string);
            format!("invalid value '{}' for {name}: {why}", part(ContextKind::InvalidValue))
        }
    };
    of_argument(&name, text)
}
