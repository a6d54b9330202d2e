//! Why a single line or record is malformed. Unlike other errors, most of these can be skipped.

use thiserror::Error;
use zepto_core::limits::{CSV_LINE_BYTES_MAX, SYMBOL_NAME_BYTES_MAX};
use zepto_core::time_unit::{NotNanoseconds, TimeUnit};
use zepto_rows::Misfit;

use crate::flag::Flag;

/// The reason why a line or record is malformed. Skipped ones are counted by reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Error)]
#[non_exhaustive]
pub enum Fault {
    /// More or fewer fields than the header.
    #[error("not as many fields as the first line")]
    FieldCount,
    /// Longer than a line may be.
    #[error("line longer than {CSV_LINE_BYTES_MAX} bytes")]
    LineTooLong,
    /// The sale conditions are words, whose letters would pass for codes.
    #[error(
        "the sale conditions are words, and not codes of the US tapes; add {} with their column",
        Flag::Named("ignore")
    )]
    ConditionWords,
    /// There is no time.
    #[error("time is empty")]
    TimeEmpty,
    /// The time is neither a whole number nor a date.
    #[error("the time is neither a whole number of nanoseconds since 1970 nor ISO 8601")]
    TimeNotANumber,
    /// The time looks like a date, but is invalid.
    #[error(
        "the time is not ISO 8601, as in 2024-08-08T23:55:00Z; name its form, such as {}",
        Flag::With("time-format", "%m/%d/%Y %H:%M:%S%.f")
    )]
    TimeNotIso,
    /// The time does not have the form that the user named.
    #[error(
        "the time does not have the form of {}, which must cover date and time",
        Flag::Named("time-format")
    )]
    TimeForm,
    /// The date beside a time of day has an unknown form, or two meanings.
    #[error(
        "the date is not as in 2024-08-08; name the form of date and time, such as {}",
        Flag::With("time-format", "%m/%d/%Y %H:%M:%S%.f")
    )]
    DateUnknown,
    /// There is only a time of day.
    #[error(
        "the time of day has no date; add {}, or {}",
        Flag::Columns(&[("time", "DATE+TIME")]),
        Flag::With("date", "2024-08-08")
    )]
    DateMissing,
    /// A number beside a date is no time since 1970.
    #[error(
        "the time beside the date is a number; if it is the time of day, add {} for a count since \
         midnight, or name the form of both, such as {}",
        Flag::Named("time-unit"),
        Flag::With("time-format", "%Y%m%d %H%M%S")
    )]
    TimeOfDay,
    /// A time of day without colons may have lost its first zeros.
    #[error("the time of day has too few or many digits; name those of its fraction, as in %3f")]
    TimeDigits,
    /// The clocks of the zone skip the time.
    #[error(
        "the time does not exist, because the clocks are put forward; check {}",
        Flag::Named("timezone")
    )]
    TimeSkipped,
    /// A date is beyond those of ticks.
    #[error("the time is before 1970 or after 2554")]
    TimeOutOfRange,
    /// A timestamp is so early that its unit must be wrong.
    #[error(
        "the timestamp is before 1973; it was probably made of a number in another unit, so give \
         the numbers themselves, with {}",
        Flag::Named("time-unit")
    )]
    TimestampEarly,
    /// The zone of a time is unknown.
    #[error(
        "the zone is none such as America/New_York or -05:00; correct it, or add {}",
        Flag::Named("timezone")
    )]
    ZoneUnknown,
    /// The file has local times of an unknown zone.
    #[error("the time is local; add {}", Flag::Named("timezone"))]
    ZoneMissing,
    /// The time lost its last digits to a spreadsheet or a float.
    #[error("the time was rounded, as spreadsheets and floats do; export it as text again")]
    TimeRounded,
    /// The time is not in the unit that the column or the user promised.
    #[error("the time is not in {0} since 1970")]
    TimeUnit(TimeUnit),
    /// The time does not fit 64 bits.
    #[error("the time does not fit 64 bits")]
    TimeOverflow,
    /// The time is after 2200.
    #[error("the time is after 2200; write a date as ISO 8601, as in 2024-08-08T23:55:00Z")]
    TimeTooLate,
    /// The time is beyond the range of data frames, so it could not be read back into one.
    #[error("the time is after 2262-04-11, where the times of data frames end")]
    TimeBeyondFrames,
    /// The time is in another unit, or before 1973.
    #[error("the time {0}{hint}", hint = unit_hint(*.0))]
    TimeNotNanoseconds(NotNanoseconds),
    /// No symbol.
    #[error("symbol is empty")]
    SymbolEmpty,
    /// The symbol is longer than a name may be.
    #[error("symbol is longer than {SYMBOL_NAME_BYTES_MAX} bytes")]
    SymbolTooLong,
    /// The symbol is not UTF-8.
    #[error("symbol is not UTF-8")]
    SymbolNotUtf8,
    /// The symbol holds white space, a control character, a quotation mark or a comma.
    #[error(
        "symbol holds white space other than spaces within it, a control character, a quotation \
         mark or a comma"
    )]
    SymbolCharacter,
    /// The kind is unknown.
    #[error(
        "kind is none of trade, bid, ask, fill, clear, other; add {} if all rows are trades, {} if \
         such rows are no ticks, {} if it is another name of a kind, or {} if it is the side of a \
         trade",
        Flag::With("kind", "trade"),
        Flag::On("skip-bad"),
        Flag::With("map-kinds", "VALUE=trade"),
        Flag::Columns(&[("side", "NAME")])
    )]
    KindUnknown,
    /// The side is unknown.
    #[error("side is none of buy, sell, bid, ask")]
    TradeSideUnknown,
    /// The side shows that `b` may be a bid rather than a buy.
    #[error(
        "with this side, b may be a bid or a buy; add {} for trades, or {} for levels of a book",
        Flag::With("kind", "trade"),
        Flag::Columns(&[("kind", "side")])
    )]
    SideUnclear,
    /// A level of a book has a change instead of a size.
    #[error("the update type is neither snap nor set, so the size is not that of the level")]
    UpdateType,
    /// A level does not say whether it is one of a snapshot.
    #[error("the mark of a snapshot is neither true nor false")]
    Snapshot,
    /// The row is marked as corrected or cancelled, in codes that are unknown.
    #[error(
        "the row is marked as corrected or cancelled; add {} to leave such rows out, {} with the \
         column to keep them, or {} for the codes of TAQ",
        Flag::On("skip-bad"),
        Flag::Named("ignore"),
        Flag::With("format", "taq")
    )]
    Corrected,
    /// A line is no JSON.
    #[error("the line is no whole JSON object")]
    NotJson,
    /// A line is no line protocol.
    #[error("the line is not of the form `measurement,tag=value field=value time`")]
    NotLineProtocol,
    /// A line of line protocol has two values for one column.
    #[error("the line has a tag or field twice, or one that is called `time`")]
    RepeatedKey,
    /// Both commas and points are used as decimal marks.
    #[error("the decimal mark is a comma here and a point elsewhere, or vice versa")]
    DecimalMark,
    /// There is no price.
    #[error("price is empty")]
    PriceEmpty,
    /// A side of a quote in a data frame has no price.
    #[error(
        "a side of the quote is empty; add {}, or {}",
        Flag::With("empty-side", "gone"),
        Flag::With("empty-side", "unchanged")
    )]
    SideEmpty,
    /// There is no size.
    #[error("size is empty")]
    SizeEmpty,
    /// The price is not a plain decimal number.
    #[error("price is not a decimal number")]
    PriceNotANumber,
    /// The price has a decimal point, and earlier ones are whole numbers in units of 1e-9.
    #[error(
        "price has a decimal point, but the first price is a whole number of 1e-9; add {} if whole \
         numbers are prices, too, else {}",
        Flag::With("price-scale", "1"),
        Flag::With("price-scale", "1e-9")
    )]
    PriceScale,
    /// Databento's integer prices may be plain or in units of 1e-9 when the times are dates.
    #[error(
        "whole prices of Databento may be in units of 1e-9; add {} if they are, else {}",
        Flag::With("price-scale", "1e-9"),
        Flag::With("price-scale", "1")
    )]
    PriceScaleUnclear,
    /// The price is finer than 1e-9.
    #[error(
        "price has more than 9 decimals; add {}, or for tiny prices {}",
        Flag::On("round"),
        Flag::With("price-scale", "1e6")
    )]
    PriceTooFine,
    /// The price does not fit.
    #[error("price is beyond 9,223,372,036.85, the largest that a tick can have")]
    PriceOverflow,
    /// The size is not a plain decimal number.
    #[error("size is not a decimal number")]
    SizeNotANumber,
    /// The size is finer than 1e-9.
    #[error("size has more than 9 decimals; add {}", Flag::On("round"))]
    SizeTooFine,
    /// The size does not fit.
    #[error(
        "size is beyond 18,446,744,073.71, the largest that a tick can have; {} stores all sizes \
         in millions",
        Flag::With("size-scale", "1e-6")
    )]
    SizeOverflow,
    /// The size is below zero.
    #[error("size is negative")]
    SizeNegative,
    /// The flags of an exported tick are malformed.
    #[error("flags are not a whole number from 0 to 255")]
    Flags,
    /// A user word of an exported tick is malformed.
    #[error("a user word is not a whole number of 64 bits; a spreadsheet may have rounded it")]
    UserWord,
    /// The value of a field is no number.
    #[error("the value of a field is no number")]
    ValueNotANumber,
    /// The value of a field has too many decimals.
    #[error(
        "the value has more decimals than its field; add {}, or use a field with more",
        Flag::On("round")
    )]
    ValueTooFine,
    /// The value of a field is too large.
    #[error(
        "the value is too large for its field; fewer decimals leave more room, and floats the most"
    )]
    ValueTooLarge,
    /// A decoder refuses the record, and gives its own reason.
    #[error("the decoder refuses the record")]
    RefusedByDecoder,
    /// A decoder's tick lacks what its kind needs.
    #[error("the decoder gives {0}")]
    Unfit(zepto_market::plugin::Unfit),
    /// The file ends within the record.
    #[error("the file ends within the record")]
    RecordTruncated,
    /// The record is shorter than its type requires.
    #[error("the record is shorter than its type requires")]
    RecordLength,
    /// DBN has no such type of record.
    #[error("DBN has no record of this type")]
    RecordType,
    /// DBN has no such action.
    #[error("action is none of A, C, F, M, N, R, T")]
    ActionUnknown,
    /// DBN has no such side.
    #[error("side is none of A, B, N")]
    SideUnknown,
    /// The record has no event time.
    #[error("ts_event is undefined")]
    TimeUndefined,
    /// A trade or a fill has no price.
    #[error("a trade or fill has no price")]
    PriceUndefined,
    /// An event that must have a size has none.
    #[error("size is undefined")]
    SizeUndefined,
}

impl Fault {
    /// Whether its message names an option that helps.
    pub fn has_advice(self) -> bool {
        use Fault::*;
        let advised = [
            TimeNotIso,
            TimeForm,
            DateUnknown,
            DateMissing,
            TimeOfDay,
            TimeSkipped,
            TimestampEarly,
            ZoneUnknown,
            ZoneMissing,
            KindUnknown,
            SideUnclear,
            Corrected,
            SideEmpty,
            PriceScale,
            PriceScaleUnclear,
            PriceTooFine,
            SizeTooFine,
            SizeOverflow,
            ValueTooFine,
            ValueTooLarge,
        ];
        advised.contains(&self)
            || matches!(self, TimeNotNanoseconds(why) if why != NotNanoseconds::TooEarly)
    }

    /// Whether the fault of one row shows that others, which look right, are misread.
    pub(crate) fn concerns_all_rows(self) -> bool {
        matches!(self, Self::SideUnclear | Self::PriceScale | Self::PriceScaleUnclear)
    }
}

impl From<Misfit> for Fault {
    fn from(misfit: Misfit) -> Self {
        match misfit {
            Misfit::TooFine => Self::ValueTooFine,
            Misfit::TooLarge => Self::ValueTooLarge,
        }
    }
}

fn unit_hint(reason: NotNanoseconds) -> String {
    if reason == NotNanoseconds::TooEarly {
        String::new()
    } else {
        format!(", or add {}", Flag::With("time-unit", "auto"))
    }
}
