//! Why an input is refused before its first row. Messages name the option that helps.

use thiserror::Error;
use zepto_core::limits::JSON_LINE_BYTES_MAX;

use super::NOT_LINES;
use crate::flag::Flag;
use crate::options::{Column, Role, Vendor};

/// The reason of a [`FeedError::Header`](super::FeedError::Header).
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum HeaderError {
    /// No line of line protocol is left to read.
    #[error("no line has the measurement of {}", Flag::Named("measurement"))]
    NoMeasurement,
    /// None of the first lines of line protocol is valid. This is the number of the first.
    #[error("line {0} is not line protocol, such as `trades,symbol=ES price=1.5,size=2`")]
    NoValidLine(u64),
    /// The user has named a measurement for another format.
    #[error(
        "{} is only for line protocol, with a time in its first line",
        Flag::Named("measurement")
    )]
    MeasurementUnused,
    /// A folder has no files to feed.
    #[error("the folder has no files")]
    EmptyFolder,
    /// A folder is a table of Delta Lake or Hudi.
    #[error(
        "is a table with a log, whose files may be outdated; copy its rows to plain Parquet files \
         first"
    )]
    TableWithLog,
    /// An option about columns was given for a DBN file.
    #[error("is a DBN file, and {flag} is for CSV, JSON Lines and Parquet")]
    OptionNotForDbn {
        /// The option.
        flag: Flag<'static>,
    },
    /// An option about the built-in formats was given with a decoder.
    #[error("is read by a decoder, for which {flag} has no meaning")]
    OptionNotForDecoder {
        /// The option.
        flag: Flag<'static>,
    },
    /// A decoder was given for a table with fields.
    #[error("is read by a decoder, which gives ticks; name a table without fields")]
    DecoderGivesTicks,
    /// A file begins like CSV, and goes on as JSON Lines.
    #[error("JSON Lines follow other text; remove the lines above them")]
    JsonAfterText,
    /// A line has control characters.
    #[error("binary data: `{line}`")]
    Binary {
        /// The start of the line.
        line: String,
    },
    /// A line of CSV is too long to be a header.
    #[error("no header, but one long line: `{line}`")]
    LongLine {
        /// The start of the line.
        line: String,
    },
    /// A quotation mark before the first row is not closed.
    #[error("an unclosed quotation mark")]
    UnclosedQuote,
    /// The line that is most like a header is a comment.
    #[error("there are only comments")]
    OnlyComments,
    /// A line of JSON is longer than the limit.
    #[error("a line of JSON is longer than {JSON_LINE_BYTES_MAX} bytes; {NOT_LINES}")]
    LongJsonLine,
    /// The first line is no JSON object.
    #[error("the first line is no whole JSON object: `{line}`; {NOT_LINES}")]
    NotJsonLines {
        /// The start of the line.
        line: String,
    },
    /// The keys of the first lines of JSON give no layout.
    #[error("JSON Lines: {reason}")]
    JsonKeys {
        /// Why the keys give no layout.
        reason: Box<HeaderError>,
    },
    /// The footer of a Parquet file cannot be read.
    #[error("the Parquet file is cut off, damaged, or still being written: {reason}")]
    ParquetFooter {
        /// The error message of the Parquet library.
        reason: String,
    },
    /// A column of a Parquet file has a compression that is not supported.
    #[error("is compressed with LZO; write it with zstd, Snappy, LZ4 or gzip")]
    Lzo,
    /// A column that is needed has a type that is not read.
    #[error(
        "the column `{column}` has lists, or a type that zepto cannot read; name another one with \
         {}, or add {}",
        Flag::Named("columns"),
        Flag::With("ignore", .column)
    )]
    UnreadableType {
        /// The name of the column.
        column: String,
    },
    /// The header contradicts the vendor that the user has named.
    #[error("the header is not that of {vendor}: {seen}; leave {} out", Flag::Named("format"))]
    OtherVendor {
        /// The vendor that the user named.
        vendor: Vendor,
        /// The columns of the file.
        seen: String,
    },
    /// A file without a header has none of the forms of the named vendor.
    #[error(
        "the first line, with {count} columns, is no tick of {vendor}; if it is a bar, download \
         the ticks instead, else leave {} out and name the columns, such as {}",
        Flag::Named("format"),
        Flag::Columns(&[("time", "1"), ("price", "2"), ("size", "3")])
    )]
    NoTickOfVendor {
        /// The vendor that the user named.
        vendor: Vendor,
        /// The number of columns.
        count: usize,
    },
    /// Neither a header, the user nor a vendor names the columns.
    #[error(
        "the first line has numbers and is no header: name the columns by number, such as {}, or \
         the vendor, such as {}",
        Flag::Columns(&[("time", "1"), ("price", "2"), ("size", "3")]),
        Flag::With("format", "binance")
    )]
    NoHeader,
    /// The same for rows with fields.
    #[error(
        "the first line has numbers and is no header: name the columns by number, such as {} \
         and {}",
        Flag::Columns(&[("time", "1")]),
        Flag::With("map-fields", "open=2,close=5")
    )]
    NoHeaderOfRows,
    /// The user has named a column that the file lacks.
    #[error("there is no column {column}; there are {listed}")]
    NoSuchColumn {
        /// What the user has written.
        column: Column,
        /// The columns of the file.
        listed: String,
    },
    /// A name that the user has given fits several columns.
    #[error("{column} can be `{first}` or `{second}`: write one of them")]
    AmbiguousName {
        /// What the user has written.
        column: Column,
        /// One column that fits.
        first: String,
        /// Another one.
        second: String,
    },
    /// Several columns have a usual name of the same value.
    #[error(
        "both `{first}` and `{second}` can be the {role}: choose with {}",
        Flag::Columns(&[(&role.to_string(), .first)])
    )]
    AmbiguousRole {
        /// The role that both columns match.
        role: Role,
        /// One column that fits.
        first: String,
        /// Another one.
        second: String,
    },
    /// A value is missing, and the columns are those of bars.
    #[error("has bars, not ticks; {}", super::make_table("bars"))]
    Bars,
    /// An option has no meaning for the table.
    #[error("{flag} is for {}; leave it out, or name another table", for_table(*.has_fields))]
    OptionNotForTable {
        /// The option.
        flag: Flag<'static>,
        /// Whether the table has fields.
        has_fields: bool,
    },
    /// The user has named the column of a value that only ticks have.
    #[error(
        "a row has only a symbol, a time and fields, and no {role}; name the column of a field \
         with {}",
        Flag::With("map-fields", "FIELD=COLUMN")
    )]
    RoleNotForRows {
        /// The value.
        role: Role,
    },
    /// The user has given a scale of prices for rows without any.
    #[error(
        "{} is for the fields open, high, low, close and price, and no column has one; leave it \
         out",
        Flag::Named("price-scale")
    )]
    NoPriceToScale,
    /// The user has named a field that the table lacks.
    #[error("the table has no field `{name}`; it has {fields}")]
    NoSuchField {
        /// What the user has written.
        name: String,
        /// The fields of the table.
        fields: String,
    },
    /// No field takes the values of some columns.
    #[error(
        "the table has no field for the column {columns}; it has {fields}; add one with \
         `zepto-host table add-field`, name the field with {}, or add {}",
        Flag::With("map-fields", "FIELD=COLUMN"),
        Flag::With("ignore", .ignored)
    )]
    ColumnWithoutField {
        /// The columns, listed.
        columns: String,
        /// The same as the value of a flag.
        ignored: String,
        /// The fields of the table.
        fields: String,
    },
    /// No column has the values of a field.
    #[error(
        "no column is a field of the table, which has {fields}; name them with {}",
        Flag::With("map-fields", "FIELD=COLUMN")
    )]
    NoColumnOfField {
        /// The fields of the table.
        fields: String,
    },
    /// The table lacks a field for a value of DBN's records.
    #[error(
        "its records need the field `{name}`, which the table lacks; add it with `zepto-host \
         table add-field`, or {}",
        super::make_table("NAME")
    )]
    DbnField {
        /// The name of the field.
        name: &'static str,
    },
    /// No column has a value that is needed.
    #[error("{}", missing(*.role, .listed))]
    Missing {
        /// The role that has no column.
        role: Role,
        /// The columns of the file.
        listed: String,
    },
    /// The file has only some columns of a quote.
    #[error(
        "a quote has no {role}: name its column with {}",
        Flag::Columns(&[(&role.to_string(), "NAME")])
    )]
    PartialQuote {
        /// A value that is missing.
        role: Role,
    },
    /// The records are Databento's statistics.
    #[error("has Databento's statistics, which are not ticks; {}", super::make_table("stats"))]
    Statistics,
    /// A folder `name=value` above the file tells an exchange, kind or side that no column has.
    #[error(
        "its folder says that the {name} is {value}, and is no column; feed each such folder with \
         its own {flag}, or add {}",
        Flag::With("ignore", .name)
    )]
    FolderValue {
        /// The part of the folder name before `=`.
        name: String,
        /// The part of the folder name after `=`.
        value: String,
        /// The option that would carry the value.
        flag: Flag<'static>,
    },
    /// A column that is not used may change what a row means.
    #[error(
        "the column `{column}` may {danger}, which zepto cannot read; if it changes nothing, add \
         {}",
        Flag::With("ignore", .column)
    )]
    UnsafeColumn {
        /// The name of the column.
        column: String,
        /// How the column may change a row, as a phrase for the message.
        danger: &'static str,
    },
    /// Quotes have no sizes, but a column that is not used looks like one.
    #[error(
        "the column `{column}` may be the size of a quote: name both sizes with {}, or add {}",
        Flag::Columns(&[("bid-size", "NAME"), ("ask-size", "NAME")]),
        Flag::Columns(&[("bid-size", "none")])
    )]
    PossibleQuoteSize {
        /// The name of the column.
        column: String,
    },
    /// A column has sale conditions, and the file does not say whose codes they are.
    #[error(
        "the column `{column}` has sale conditions, which may keep trades from setting prices; if \
         they are codes of the US tapes, add {}; if every trade counts, add {}",
        Flag::Columns(&[("conditions", .column)]),
        Flag::With("ignore", .column)
    )]
    UnknownConditions {
        /// The name of the column.
        column: String,
    },
    /// The time zone of the vendor cannot be loaded.
    #[error(transparent)]
    Zone(jiff::Error),
    /// The file has columns for too many levels of a book.
    #[error("has more than {most} levels; {} keeps the best prices", Flag::On("best-only"))]
    TooManyLevels {
        /// The limit.
        most: usize,
    },
    /// A level of a book lacks one of its four columns.
    #[error(
        "the level {number} lacks a price or a size; add {} with its other columns",
        Flag::Named("ignore")
    )]
    PartialLevel {
        /// The number in the names of its columns.
        number: u32,
    },
}

/// The tables for which an option is that does not suit this one.
fn for_table(has_fields: bool) -> &'static str {
    if has_fields { "plain ticks, and this table has fields" } else { "tables with fields" }
}

/// Says that no column has a value, and what to do.
fn missing(role: Role, listed: &str) -> String {
    let value = match role {
        Role::Received => "time of receipt".to_owned(),
        role => role.to_string(),
    };
    let other = match role {
        Role::Symbol => format!("add {}, or ", Flag::With("symbol", "NAME")),
        Role::Size => {
            format!("add {} if there is none, or ", Flag::Columns(&[("size", "none")]))
        }
        _ => String::new(),
    };
    format!(
        "no column has the {value}: {other}name it with {}; there are {listed}",
        Flag::Columns(&[(&role.to_string(), "NAME")])
    )
}
