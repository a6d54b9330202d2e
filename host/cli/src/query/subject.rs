//! The symbol that an answer is about: the only one, or one of many that are printed in turn.

use std::sync::Mutex;

use zepto_client::market::{BookError, MarketError};
use zepto_client::query::Series;
use zepto_client::{Client, ClientError};
use zepto_console::failure::{Cause, Failure};
use zepto_console::remark;

use super::QueryArgs;
use super::out::Out;
use super::show::MissingNodes;

/// A symbol, and how to ask about it.
pub(super) struct Subject<'a> {
    pub(super) args: &'a QueryArgs,
    pub(super) client: &'a Client,
    /// Set if the answer is written as records.
    pub(super) out: Option<&'a Out>,
    pub(super) series: Series,
    /// Set if it is one of many.
    pub(super) among: Option<&'a SharedTable>,
}

/// The table in which the text of many symbols is printed.
#[derive(Debug, Default)]
pub(super) struct SharedTable {
    /// The widths of the columns; none before the headings are printed.
    pub(super) widths: Mutex<Vec<usize>>,
    /// The characters of the longest name.
    pub(super) name_width: usize,
}

impl Subject<'_> {
    /// A message that names the symbol, if there are others.
    pub(super) fn about(&self, text: &str) -> String {
        match self.among {
            Some(_) => format!("{}: {text}", self.series.symbol),
            None => text.to_owned(),
        }
    }

    /// Prints a remark to standard error.
    pub(super) fn note(&self, text: &str) {
        remark!("zepto-host: {}", self.about(text));
    }

    /// The error, with the flag that helps.
    pub(super) fn failure(&self, error: &MarketError) -> Failure {
        let hint = match error {
            MarketError::Client(ClientError::Gap(why)) => {
                return self.args.failure(&ClientError::Gap(self.about(why)));
            }
            MarketError::Client(error) => return self.args.failure(error),
            MarketError::Book(BookError::TopOrLevels) => "; add --book top or --book levels",
            MarketError::Book(BookError::Mixed) => {
                "; add --book orders, --book top or --book levels"
            }
            MarketError::Book(_) => "",
        };
        let failure = Failure::Because(Cause::Impossible, self.about(&format!("{error}{hint}")));
        failure.during(&self.args.cluster.doing("query"))
    }

    /// The result of the owner, or with `--partial` the nodes that failed.
    pub(super) fn result<T>(
        &self,
        result: Result<T, impl Into<MarketError>>,
    ) -> Result<(Option<T>, MissingNodes), Failure> {
        match result.map_err(Into::into) {
            Ok(result) => Ok((Some(result), MissingNodes::default())),
            Err(MarketError::Client(ClientError::Missing(missing))) => {
                Ok((None, MissingNodes::warn(missing)))
            }
            Err(error) => Err(self.failure(&error)),
        }
    }
}
