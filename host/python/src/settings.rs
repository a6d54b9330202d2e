//! The arguments of a write, read as the flags of `feed`.

use crate::errors::{InputError, invalid};
use clap::Parser;
use pyo3::prelude::*;
use zepto_console::feed::Plan;
use zepto_console::input::InputArgs;
use zepto_console::overlap::OverlapArgs;
use zepto_feed::Column;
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
}

impl Settings {
    /// `column` reads what the user calls a column.
    pub(crate) fn plan(&self, column: fn(&str) -> Column) -> PyResult<Plan> {
        let flags = Flags::try_parse_from(&self.flags).map_err(|error| {
            let line = error.to_string().lines().next().unwrap_or_default().to_owned();
            InputError::new_err(line.trim_start_matches("error: ").to_owned())
        })?;
        let mut options = flags.reading.options();
        (options.keeps_first_word, options.may_grow) = (true, !self.complete);
        options.ignored = self.ignore.iter().map(|text| column(text)).collect();
        for (role, text) in &self.columns {
            let role = role.parse().map_err(invalid::<String>("columns"))?;
            options.columns.push((role, column(text)));
        }
        let Self { table, again, .. } = *self;
        let overlap = flags.overlap.overlap.unwrap_or_default();
        Plan::new(Choices { options, table, overlap, again, ..Choices::default() })
            .map_err(InputError::new_err)
    }
}
