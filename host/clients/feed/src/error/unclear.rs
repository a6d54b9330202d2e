//! Why a feed ends even if malformed rows are skipped. Messages name the option that helps.

use thiserror::Error;
use zepto_core::limits::JSON_LINE_BYTES_MAX;

use super::{BadRow, Fault, NOT_LINES};
use crate::flag::Flag;

/// The reason of a [`FeedError::Unclear`](super::FeedError::Unclear).
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum UnclearError {
    /// A line of JSON is longer than the limit.
    #[error("a line of JSON is longer than {JSON_LINE_BYTES_MAX} bytes; {NOT_LINES}")]
    LongJsonLine,
    /// A line of line protocol is longer than the limit.
    #[error("the line is longer than {JSON_LINE_BYTES_MAX} bytes")]
    LongLine,
    /// Line protocol has more keys than the limit.
    #[error(
        "the lines have more than {} different tags and fields",
        crate::line_protocol::KEYS_MAX
    )]
    ManyKeys,
    /// Line protocol has several measurements, and the user has not said what to do with them.
    #[error(
        "`{name}` is a second measurement; read one with {}, or take them as symbols with {}",
        Flag::Named("measurement"),
        Flag::With("columns", "symbol=measurement")
    )]
    SecondMeasurement {
        /// Its name.
        name: String,
    },
    /// A key that the user has named appears after a similar one was read in its place.
    #[error(
        "the key `{key}` is not in the first lines, so `{other}` was read instead; write \
         `{other}` if that is right, or else delete the rows so far, and remove the lines above \
         this one"
    )]
    GuessedKey {
        /// The named key.
        key: String,
        /// The key that was read.
        other: String,
    },
    /// A key with a known name appears after the columns were chosen.
    #[error(
        "the key `{key}` is not in the first lines, and may change what a row means; name its \
         value with {}, or add {}",
        Flag::Named("columns"),
        Flag::With("ignore", .key)
    )]
    LateKey {
        /// The path of the key.
        key: String,
    },
    /// As `LateKey`, for rows with fields.
    #[error(
        "the key `{key}` is not in the first lines, and no field has exactly its name; add {}, or \
         {}",
        Flag::With("map-fields", &format!("FIELD={key}")),
        Flag::With("ignore", .key)
    )]
    LateField {
        /// The path of the key.
        key: String,
    },
    /// The keys of a quote are in two lists.
    #[error(
        "bids and asks are in two lists, which are levels of a book and no quote; feed each as \
         price and size, with {} or {}",
        Flag::With("kind", "bid"),
        Flag::With("kind", "ask")
    )]
    QuoteInTwoLists,
    /// Lines that do not say what they are were taken for whole books, but one removes a level.
    #[error(
        "a level has the size 0, so the lines seem to be changes, and no whole books; feed each \
         side with {} and {}",
        Flag::Columns(&[("price", "bids.0"), ("size", "bids.1")]),
        Flag::Columns(&[("price", "asks.0"), ("size", "asks.1")])
    )]
    RemovalInWholeBook,
    /// The key that tells snapshots of a book from changes has an unknown value.
    #[error(
        "`{value}` says neither snapshot nor delta or update; if every line is a whole book, hide \
         its key with {}",
        Flag::Named("ignore")
    )]
    SnapshotOrChange {
        /// The value.
        value: String,
    },
    /// A line of JSON has prices or sizes at two depths.
    #[error(
        "prices or sizes are both in a list and beside it; name the keys of one of them with {}, \
         and the others with {}",
        Flag::Named("columns"),
        Flag::Named("ignore")
    )]
    NestedPrices,
    /// The pages of a Parquet row group do not fit the memory.
    #[error(transparent)]
    PagesTooLarge(Box<dyn std::error::Error + Send + Sync>),
    /// A line among the rows of CSV is a different header.
    #[error("another header follows, so the columns may change; split the file here")]
    SecondHeader,
    /// The symbol that the user has given for all rows is not valid.
    #[error("{} `{name}`: {fault}", Flag::Named("symbol"))]
    BadSymbolOption {
        /// The symbol.
        name: String,
        /// What is wrong with it.
        fault: Fault,
    },
    /// An export has ticks of more than one table.
    #[error(
        "has ticks of several tables; `snapshot restore` keeps them apart, and {} merges them",
        Flag::With("ignore", "table_id")
    )]
    SeveralTables,
    /// One symbol stands for several contracts, such as options with different strikes.
    #[error(
        "{symbol} has several values in the column `{column}`; give each contract a symbol of its \
         own, as with {}, or add {} to merge them",
        Flag::Columns(&[("suffix", .column)]),
        Flag::With("ignore", .column)
    )]
    SeveralContracts {
        /// The symbol.
        symbol: String,
        /// The column that tells them apart.
        column: String,
    },
    /// A time of day has no zone, and nothing in the file names one.
    #[error(
        "the times have no zone; name it, such as {}, or {}",
        Flag::With("timezone", "America/New_York"),
        Flag::With("timezone", "UTC")
    )]
    NoZone,
    /// The user has named one symbol for rows of several.
    #[error(
        "the column `{column}` has several symbols, which {flag} would merge; leave it out, choose \
         one with {}, or add {} to merge them",
        Flag::Named("where"),
        Flag::With("ignore", .column),
        flag = Flag::Named("symbol")
    )]
    SeveralSymbols {
        /// The column that tells them apart.
        column: String,
    },
    /// One symbol would have the ticks of two exchanges.
    #[error(
        "{symbol} is of the exchange `{exchange}` here, but has ticks of {} already; {advice}",
        .earlier.as_ref().map_or("another one".to_owned(), |name| format!("`{name}`"))
    )]
    SeveralExchanges {
        /// The symbol.
        symbol: String,
        /// The exchange of this row.
        exchange: String,
        /// The exchange of the symbol's earlier ticks, if its name is known.
        earlier: Option<String>,
        /// The options that keep the exchanges apart, or merge them.
        advice: String,
    },
    /// A file has its oldest rows at its end, which is not written yet.
    #[error(
        "runs backward, and is still being written, so its oldest rows may be missing; feed it \
         when it is complete, or add {} if it is",
        Flag::On("complete")
    )]
    BackwardAndGrowing,
    /// The times turn out to run backward, after rows were delivered in the order of the file.
    #[error(
        "the times run backward, so equal ones are stored in the wrong order; delete the rows so \
         far, and add {}",
        Flag::With("order", "backward")
    )]
    Backward,
    /// The times are local, and their zone is unknown.
    #[error(
        "{because} says that the times are local; name their zone, such as {}, or {}",
        Flag::With("timezone", "America/New_York"),
        Flag::With("timezone", "UTC")
    )]
    LocalTimes {
        /// What shows that they are local.
        because: String,
    },
    /// A row with fields would lose a column that is named like a date.
    #[error(
        "the table has no field for the column `{date}`, and `{time}` has the date already; add \
         one with `zepto-host table add-field`, or add {}",
        Flag::With("ignore", .date)
    )]
    UnusedDate {
        /// That column.
        date: String,
        /// The column of the time.
        time: String,
    },
    /// The time is only a date, and a column that is not used may have the rest.
    #[error(
        "the column `{day}` has only the date, and `{clock}` may be the time of day: add {}, or \
         {}",
        Flag::Columns(&[("time", &format!("{day}+{clock}"))]),
        Flag::With("ignore", .clock)
    )]
    DateWithoutClock {
        /// The column of the date.
        day: String,
        /// The other column.
        clock: String,
    },
    /// The column that would give the sizes of trades seems to be a sum of them.
    #[error(
        "the column `{column}` keeps rising, so it seems to be a running total of volume, and not \
         the size of a trade; name the sizes with {}, or add {} if there are none, or {} if these \
         are sizes",
        Flag::Columns(&[("size", "NAME")]),
        Flag::Columns(&[("size", "none")]),
        Flag::Columns(&[("size", .column)])
    )]
    RunningTotal {
        /// The column.
        column: String,
    },
    /// No price has shown which of its two scales a file of Databento has.
    #[error("{}", Fault::PriceScaleUnclear)]
    PriceScale,
    /// The fault of one row shows that others, which look right, are misread.
    #[error("{}", .0.what())]
    Row(BadRow),
}
