//! Parses the arguments of a command again and again.

use std::sync::Mutex;

use clap::{Arg, Args, Command, FromArgMatches};
use zepto_core::lock::Lock;

/// The parser of one command.
pub(super) struct Parser {
    command: Command,
    /// Parsing needs a command for itself, and a copy takes longer than a small query. There is one
    /// for each thread that has parsed at the same time.
    copies: Mutex<Vec<Command>>,
}

impl Parser {
    pub(super) fn of<A: Args>() -> Self {
        let mut command = A::augment_args(Command::new("").no_binary_name(true));
        command.build();
        Self { command, copies: Mutex::default() }
    }

    pub(super) fn flags(&self) -> impl Iterator<Item = &Arg> {
        self.command.get_arguments()
    }

    pub(super) fn parse<A: FromArgMatches>(
        &self,
        words: impl Iterator<Item = String>,
    ) -> Result<A, clap::Error> {
        let spare = self.copies.locked().pop();
        let mut command = spare.unwrap_or_else(|| self.command.clone());
        let matches = command.try_get_matches_from_mut(words);
        self.copies.locked().push(command);
        A::from_arg_matches_mut(&mut matches?)
    }
}
