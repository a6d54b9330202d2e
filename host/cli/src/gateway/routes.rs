//! The routes that ask the cluster, and the parameters of each.

use std::sync::LazyLock;

use super::parser::Parser;
use super::write::WriteArgs;
use crate::export::ExportArgs;
use crate::query::QueryArgs;
use crate::symbols::SymbolsArgs;
use crate::watch::WatchArgs;

/// What a route asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Question {
    Symbols,
    Tables,
    /// `export`, or with a limit `query range`.
    Ticks,
    /// `export`, or with a limit `query rows`.
    Rows,
    /// The query with this name.
    Query(&'static str),
    Stream,
    /// A write in a format of `feed`.
    File,
    /// A write in line protocol, to the tables of its measurements.
    Lines,
}

/// A method and a path.
#[derive(Debug)]
pub(super) struct Route {
    /// What metrics call it.
    pub name: &'static str,
    pub path: &'static str,
    pub about: &'static str,
    pub question: Question,
    /// The names of its parameters, separated by spaces. Most are flags of its
    /// command. No flag that names a file or a node is among them.
    parameters: &'static str,
}

/// A parameter that is no flag of a command.
pub(super) struct Own {
    pub name: &'static str,
    pub about: &'static str,
    /// Its values; any if there are none.
    pub values: &'static [&'static str],
}

/// What the clients of InfluxDB send, and zepto has no use for.
const UNUSED: [&str; 6] = ["db", "rp", "consistency", "org", "orgID", "bucket"];

/// Those of the routes that read.
static OWN: [Own; 5] = [
    Own {
        name: "symbol",
        about: "Names, or prefixes such as spot:*; repeated, or separated by commas",
        values: &[],
    },
    Own {
        name: "format",
        about: "The format of the answer [default: json]",
        values: &["json", "jsonl", "csv", "parquet"],
    },
    Own {
        name: "gaps",
        about: "Whether an answer that is known to lack ticks is given [default: refuse]",
        values: &["refuse", "allow"],
    },
    Own {
        name: "points",
        about: "In place of interval: the shortest usual one that gives at most so many bars",
        values: &[],
    },
    Own {
        name: "position",
        about: "Continue after the event with this id, or from this position",
        values: &[],
    },
];

pub(super) static ROUTES: [Route; 14] = [
    Route {
        name: "symbols",
        path: "/v1/symbols",
        about: "The names of symbols; `symbol` is one pattern, with * and ?",
        question: Question::Symbols,
        parameters: "symbol format",
    },
    Route {
        name: "tables",
        path: "/v1/tables",
        about: "The tables that have names, with their fields",
        question: Question::Tables,
        parameters: "format",
    },
    Route {
        name: "ticks",
        path: "/v1/ticks",
        about: "Ticks, as from `export`; with `limit`, the first ones of one symbol",
        question: Question::Ticks,
        parameters: "symbol star table from to timezone kinds order with limit gaps format",
    },
    Route {
        name: "rows",
        path: "/v1/rows",
        about: "The rows of a table with fields",
        question: Question::Rows,
        parameters: "symbol star table from to timezone order limit last gaps format",
    },
    Route {
        name: "bars",
        path: "/v1/bars",
        about: "Bars: open, high, low, close, volume",
        question: Question::Query("ohlcv"),
        parameters: "symbol star table from to timezone interval points offset session kinds price \
                     book venue fill all-trades extended-hours limit gaps format",
    },
    Route {
        name: "last",
        path: "/v1/last",
        about: "The last trade of each symbol",
        question: Question::Query("last"),
        parameters: "symbol star table from to timezone kinds count venue all-trades \
                     extended-hours gaps format",
    },
    Route {
        name: "summary",
        path: "/v1/summary",
        about: "Counts, extremes, volume and vwap of one symbol, or of all",
        question: Question::Query("summary"),
        parameters: "symbol table from to timezone venue all-trades extended-hours gaps format",
    },
    Route {
        name: "book",
        path: "/v1/book",
        about: "The order book from all ticks before `to`",
        question: Question::Query("book"),
        parameters: "symbol table to timezone book venue depth gaps format",
    },
    Route {
        name: "quotes",
        path: "/v1/quotes",
        about: "The best bid and ask, at each change or at each interval",
        question: Question::Query("quotes"),
        parameters: "symbol star table from to timezone interval offset session book venue limit \
                     gaps format",
    },
    Route {
        name: "trades",
        path: "/v1/trades",
        about: "Trades with their sides and ids, and with their quotes",
        question: Question::Query("trades"),
        parameters: "symbol star table from to timezone venue with-quotes with-conditions book \
                     tolerance after limit gaps format",
    },
    Route {
        name: "stream",
        path: "/v1/stream",
        about: "Ticks or rows as they arrive, as server-sent events",
        question: Question::Stream,
        parameters: "symbol star table kinds from timezone position gaps",
    },
    Route {
        name: "feed",
        path: "/v1/ticks",
        about: "Stores the ticks or rows of a body in a format of `feed`",
        question: Question::File,
        parameters: "table producer position symbol columns map-fields ignore where measurement kind \
                     map-kinds time-unit time-format timezone date day-start empty-side order \
                     price-scale size-scale round depth format time",
    },
    Route {
        name: "write",
        path: "/write",
        about: "Stores line protocol, as InfluxDB 1 and QuestDB do",
        question: Question::Lines,
        parameters: "precision time-unit producer position db rp consistency",
    },
    Route {
        name: "write_v2",
        path: "/api/v2/write",
        about: "Stores line protocol, as InfluxDB 2 does",
        question: Question::Lines,
        parameters: "precision time-unit producer position org orgID bucket",
    },
];

pub(super) static EXPORT: LazyLock<Parser> = LazyLock::new(Parser::of::<ExportArgs>);
pub(super) static QUERY: LazyLock<Parser> = LazyLock::new(Parser::of::<QueryArgs>);
pub(super) static SYMBOLS: LazyLock<Parser> = LazyLock::new(Parser::of::<SymbolsArgs>);
pub(super) static WRITE: LazyLock<Parser> = LazyLock::new(Parser::of::<WriteArgs>);
pub(super) static WATCH: LazyLock<Parser> = LazyLock::new(Parser::of::<WatchArgs>);

impl Route {
    pub(super) fn at(is_write: bool, path: &str) -> Option<&'static Self> {
        ROUTES.iter().find(|route| route.path == path && route.is_write() == is_write)
    }

    /// `POST /v1/ticks`.
    pub(super) fn of_files() -> &'static Self {
        ROUTES.iter().find(|route| route.question == Question::File).expect("it is in the list")
    }

    pub(super) fn is_write(&self) -> bool {
        matches!(self.question, Question::File | Question::Lines)
    }

    /// The parameter with this name, if it has a meaning but is no flag.
    pub(super) fn own(&self, name: &str) -> Option<&'static Own> {
        OWN.iter().find(|own| own.name == name && !self.is_write())
    }

    pub(super) fn parameters(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.parameters.split(' ')
    }

    /// The flag that a parameter stands for; `None` for an [own](Self::own) or unused one.
    pub(super) fn flag(&self, name: &str) -> Option<&'static clap::Arg> {
        let commands: &[&'static Parser] = match self.question {
            _ if self.own(name).is_some() || UNUSED.contains(&name) => &[],
            Question::File | Question::Lines => &[&WRITE],
            Question::Stream => &[&WATCH],
            Question::Ticks | Question::Rows => &[&EXPORT, &QUERY],
            _ => &[&QUERY],
        };
        commands.iter().flat_map(|it| it.flags()).find(|it| it.get_long() == Some(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_parameter_has_a_meaning_and_none_names_a_file_or_a_node() {
        for (route, name) in ROUTES.iter().flat_map(|it| it.parameters().map(move |n| (it, n))) {
            let Some(flag) = route.flag(name) else {
                assert!(
                    route.own(name).is_some() || UNUSED.contains(&name),
                    "{}: {name}",
                    route.name
                );
                continue;
            };
            let mut values = flag.get_value_names().unwrap_or_default().iter();
            assert!(values.all(|it| !matches!(it.as_str(), "FILE" | "DIR" | "ADDR")), "{name}");
        }
    }
}
