"""Python's values as the texts that the command line reads, so both follow the same rules."""

import operator
import sys
from collections.abc import Iterable
from datetime import date, timedelta, tzinfo
from numbers import Integral
from typing import TYPE_CHECKING, Literal, NamedTuple, TypeAlias

import pyarrow as pa

from . import _native
from .errors import InputError

if TYPE_CHECKING:
    import numpy as np

Names: TypeAlias = str | Iterable[str]
Kinds: TypeAlias = str | int | Iterable[str | int]
Zone: TypeAlias = str | tzinfo
Time: TypeAlias = "str | int | date | np.datetime64 | np.integer | None"
Length: TypeAlias = "str | timedelta | np.timedelta64"
Book: TypeAlias = Literal["top", "levels", "orders"]
Table: TypeAlias = str | int
Venue: TypeAlias = str | int | None

SCHEMA = _native.schema()
QUOTES = _native.no_quotes().schema
# Each of these computes some columns of ticks from those of _MARKS.
_DERIVED = {
    derive: derive(pa.RecordBatch.from_pylist([], SCHEMA)).schema
    for derive in (_native.sides_and_ids, _native.venues_and_conditions)
}
_MARKS = ["kind", "flags", "user_0", "user_1"]
_FIELDS = pa.unify_schemas([SCHEMA, *_DERIVED.values()])
USUAL_COLUMNS = ["symbol", "time", "kind", "price", "size", "sequence"]
TABLES = 256
Star = Literal["name", "prefix"] | None
"""What a symbol that ends with a star is. None: a prefix, unless that name has ticks."""


class Filter(NamedTuple):
    """Which ticks a call is about. None sets no condition."""

    symbols: list[str] | None = None
    start_ns: int | None = None
    end_ns: int | None = None
    kinds: str | None = None
    table: int = 0
    star: Star = None
    venue: str | None = None
    all_trades: bool = False
    extended_hours: bool = False

    def counting(
        self, venue: Venue, all_trades: bool = False, extended_hours: bool = False
    ) -> "Filter":
        """The same for one venue, or with another rule for sale conditions."""
        code = None if venue is None else str(venue)
        return self._replace(venue=code, all_trades=all_trades, extended_hours=extended_hours)


def filter_of(
    symbols: Names | None,
    start: Time,
    end: Time,
    kinds: Kinds | None,
    zone: Zone,
    table: int,
    star: Star = None,
) -> Filter:
    """Checks the arguments that most calls have."""
    start_ns, end_ns = time_ns("start", start, zone), time_ns("end", end, zone)
    if end_ns is not None and (start_ns or 0) >= end_ns:
        raise InputError(f"start={start!r} is not before end={end!r}; the end is not included")
    if isinstance(kinds, Iterable) and not isinstance(kinds, str):
        kinds = ",".join(map(str, kinds))
    return Filter(
        None if symbols is None else names("symbols", symbols),
        start_ns,
        end_ns,
        None if kinds is None else str(kinds),
        table,
        star,
    )


def check_has_symbols(selected: Filter) -> None:
    """Refuses a subscription to nothing."""
    if selected.symbols == []:
        raise InputError(
            "symbols: the list is empty; name a symbol, or give None for all", argument="symbols"
        )


def names(argument: str, value: Names) -> list[str]:
    """One text or several as a list."""
    found = list(value) if isinstance(value, Iterable) and not isinstance(value, str) else [value]
    for name in found:
        if not isinstance(name, str):
            raise TypeError(f"{argument}: {name!r} is no text; give a name or a list of names")
    return found


def table_of(table: int, argument: str = "table") -> int:
    """Checks the number of a table."""
    if table not in range(TABLES):
        raise InputError(
            f"{argument}={table!r}: give a number from 0 to {TABLES - 1}", argument=argument
        )
    return operator.index(table)


def columns_of(columns: Names | None) -> list[str]:
    """Checks a choice of the columns of ticks."""
    chosen = USUAL_COLUMNS if columns is None else names("columns", columns)
    if chosen[:1] == ["all"]:
        chosen = [*SCHEMA.names, *chosen[1:]]
    if not chosen or len(set(chosen) & set(_FIELDS.names)) < len(chosen):
        raise InputError(
            f'columns={columns!r}: give "all", or some of {_FIELDS.names}, each once',
            argument="columns",
        )
    return chosen


def schema_of(columns: list[str]) -> pa.Schema:
    """The schema of ticks with these columns."""
    return pa.schema(map(_FIELDS.field, columns))


def stored_columns(columns: list[str]) -> list[str]:
    """The columns that must be read for these."""
    return columns if set(columns) <= set(SCHEMA.names) else [*columns, *_MARKS]


def with_columns(ticks: pa.RecordBatch, columns: list[str]) -> pa.RecordBatch:
    """These columns of ticks that have their `stored_columns`."""
    for derive, schema in _DERIVED.items():
        if set(columns) & set(schema.names):
            derived = derive(ticks)
            for field in schema:
                ticks = ticks.append_column(field, derived[field.name])
    return ticks.select(columns)


def time_ns(argument: str, time: Time, zone: Zone) -> int | None:
    """Nanoseconds since 1970. `zone` counts if the time has none."""
    numpy = sys.modules.get("numpy")
    if time is None:
        return None
    if isinstance(time, date):
        text = time.isoformat()
    elif numpy and isinstance(time, numpy.datetime64):
        text = str(numpy.datetime_as_string(time, unit="auto"))
    elif isinstance(time, str | Integral):
        text = str(time)
    else:
        raise TypeError(f"{argument}={time!r}: give a text, a datetime, or whole nanoseconds")
    return _native.time_ns(argument, text, str(zone))


def count_of(argument: str, count: int) -> int:
    """Checks a number of levels or ticks."""
    if not 0 < operator.index(count) <= sys.maxsize:
        raise InputError(f"{argument}={count!r}: give a number from 1 on", argument=argument)
    return operator.index(count)


class Intervals(NamedTuple):
    """The texts that say where intervals begin, and which of their hours count."""

    length: str
    offset: str | None
    session: str | None
    zone: str


def intervals_of(
    length: Length, offset: "Length | None", session: str | None, zone: Zone
) -> Intervals:
    """Converts the arguments of a call with intervals."""
    if not isinstance(session, str | None):
        raise TypeError(f'session={session!r}: give a text such as "09:30-16:00"')
    shift = None if offset is None or offset == timedelta() else length_text(offset)
    return Intervals(length_text(length), shift, session, str(zone))


def length_text(length: Length) -> str:
    """A length with its unit. A day and a week are those of the calendar."""
    numpy = sys.modules.get("numpy")
    if isinstance(length, timedelta):
        ns = length // timedelta(microseconds=1) * 1000 + getattr(length, "nanoseconds", 0)
    elif numpy and isinstance(length, numpy.timedelta64):
        if numpy.datetime_data(length.dtype)[0] in ("M", "Y"):
            return f"{length // numpy.timedelta64(1, 'M')}mo"
        ns = length // numpy.timedelta64(1, "ns")
    else:
        # pandas writes days and weeks with capitals.
        return {"1D": "1d", "1W": "1w"}.get(str(length), str(length))
    day_ns = 86_400 * 10**9
    return {day_ns: "1d", 7 * day_ns: "1w"}.get(ns, f"{ns}ns")
