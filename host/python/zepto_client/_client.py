"""The calls of a cluster."""

import json
import os
import weakref
from collections.abc import Iterable, Mapping, Sequence
from contextlib import nullcontext
from decimal import Decimal
from functools import partial
from typing import Any, Literal, Self, TypeAlias, Unpack, overload

from . import _exit, _frames, _native, _writing
from ._arguments import (
    SCHEMA,
    Book,
    Filter,
    Kinds,
    Length,
    Names,
    Star,
    Table,
    Time,
    Venue,
    Zone,
    check_has_symbols,
    columns_of,
    count_of,
    filter_of,
    intervals_of,
    length_text,
    names,
    stored_columns,
    table_of,
    with_columns,
)
from ._live_books import LiveBooks
from ._messages import require, warn_of_late
from ._replay import Replay
from ._results import Tick, Written
from ._rows import HeldRows, Rows, SqlResult, StoredRows, of_books
from ._session import Session
from ._subscription import Subscription
from ._tables import Fields, TableRows, columns_of_rows, fields_text, of_rows, refuse_rows
from ._ticks import Ticks
from ._writing import Overlap, ReadOptions, settings_of
from .errors import InputError

Path: TypeAlias = str | os.PathLike[str]


def connect(
    addresses: Names | None = None,
    *,
    secret_file: Path | None = None,
    timeout: float | None = None,
    progress: bool | None = None,
    allow_gaps: bool = False,
) -> "Client":
    """Connects to a cluster.

    Args:
        addresses: `host:port` of one or more nodes. The default is `$ZEPTO_AT`, or 127.0.0.1:9000.
        secret_file: the file with your key, your certificate or the cluster secret. The default
            is `$ZEPTO_CLUSTER_SECRET_FILE`.
        timeout: seconds to wait for a node that is silent or restarts. By default 10, and work
            that has begun waits longer, to outlast a failover.
        progress: whether long calls show a bar. By default they do in terminals and notebooks.
        allow_gaps: give what there is, with a `GapWarning`, instead of raising `GapError`: if
            ticks of an answer may be lost, or its book has a gap, a mixture or no beginning.

    >>> with connect() as db:
    ...     db.symbols()
    ['ES', 'NQ']
    """
    given = _native.addresses() if addresses is None else names("addresses", addresses)
    seeds = [address.strip() for text in given for address in text.split(",")]
    if not seeds or not all(seed.rpartition(":")[2].isdigit() and ":" in seed for seed in seeds):
        raise InputError(
            f"addresses={given!r}: give host:port, such as '127.0.0.1:9000'", argument="addresses"
        )
    if timeout is not None and not timeout > 0:
        raise InputError(f"timeout={timeout!r}: give more than 0 seconds", argument="timeout")
    secret = os.environ.get("ZEPTO_CLUSTER_SECRET_FILE") if secret_file is None else secret_file
    secret = None if secret is None else os.path.abspath(secret)
    session = Session(seeds, secret, timeout, progress, allow_gaps)
    session.connection()
    return Client(session)


class Client:
    """A cluster; see `connect`. Threads may share it, and a pickled copy connects again.

    The calls have these arguments in common:

    * `symbols`: a name, a prefix such as `"spot:*"`, or a list of both. None means all.
    * `start`, `end`: event times; the end is not included. Each is a text such as `"2024-07-01"`, a
      value of datetime, pandas or numpy, or nanoseconds since 1970.
    * `timezone`: the zone of such a time if it has none.
    * `kinds`: `"trade"`, `"bid"`, `"ask"`, `"fill"`, `"clear"`, `"other"`, a number, a list of
      these, or `"all"`.
    * `table`: the name of a table, or its number from 0 to 255.
    * `book`: whether bids and asks are best prices (`"top"`) or `"levels"`, or whether the book is
      built from `"orders"`. A call asks for it where its answer would depend on it.
    """

    def __init__(self, session: Session) -> None:
        self._session = session
        self._subscriptions: weakref.WeakSet[Subscription | Replay] = weakref.WeakSet()

    def write(
        self,
        frame: object,
        *,
        table: Table = 0,
        once: bool = False,
        again: bool = False,
        overlap: Overlap = "append",
        **options: Unpack[ReadOptions],
    ) -> Written:
        """Appends the rows of a frame. Returns when all copies and their journals have them.

        Args:
            frame: one of pandas, polars or Arrow, or a dict of columns.
            table: if it has fields, each column but the symbol and the time is one of these.
            once: have the cluster remember the frame, as it does a file. The same call then stores
                only what is missing, as after an interruption.
            again: with `once`, send all rows nevertheless.
            overlap: what happens where the cluster has ticks of the same symbols, kinds and times.
                "append" adds all rows and warns, "skip" adds those that are missing, and "replace"
                deletes those ticks once the rows are stored.
            options: how the rows are read; see `ReadOptions`. Columns are found by their names.

        Raises:
            InputError: a row is malformed or would need a guess. No row was written.
            WriteError: the cluster has not taken all rows; its `written` has the counts.

        >>> frame = pandas.DataFrame({"when": ["2024-07-01 09:30"], "px": [0.1 + 0.2], "qty": [5]})
        >>> db.write(frame, symbol="X", columns={"time": "when"}, timezone="UTC", round=True).stored
        1
        """
        settings = settings_of(
            options, self._number(table), overlap, once=once, again=again, complete=True
        )
        with _exit.delayed():
            rows = _frames.plain(_frames.to_arrow(frame))
            begin = partial(_native.Writing.of_frame, self._session.connection(), rows, settings)
            return _writing.run(begin, self._session.progress, " rows")

    def feed(
        self,
        path: Path | Iterable[Path],
        *,
        table: Table = 0,
        again: bool = False,
        overlap: Overlap = "append",
        complete: bool = False,
        **options: Unpack[ReadOptions],
    ) -> Written:
        """Sends files or folders in any format that `zepto-host feed` reads without a decoder.

        A file that was fed before continues after its last stored row, unless `again` is set.
        `complete` sends a last line without its end. For `overlap` and `options`, see `write`.

        >>> db.ticks().to_polars().write_parquet("ticks.parquet")
        >>> db.feed("ticks.parquet", table=1).stored
        4
        """
        given = [path] if isinstance(path, str | os.PathLike) else path
        paths = [os.path.expanduser(one) for one in given]
        if not paths:
            raise InputError("path: the list is empty; name a file or a folder", argument="path")
        settings = settings_of(
            options, self._number(table), overlap, once=True, again=again, complete=complete
        )
        begin = partial(_native.Writing.of_files, self._session.connection(), paths, settings)
        return _writing.run(begin, self._session.progress, "B")

    def ticks(
        self,
        symbols: Names | None = None,
        start: Time = None,
        end: Time = None,
        *,
        kinds: Kinds | None = None,
        columns: Names | None = None,
        timezone: Zone = "UTC",
        table: Table = 0,
        star: Star = None,
    ) -> Ticks:
        """The ticks that are stored now: those of a symbol together, by time and sequence.

        `columns` are symbol, time, kind, price, size and sequence by default. `"all"` adds
        table_id, flags, received, user_0 and user_1. Only by name come side, id, venue, conditions,
        sets_last, sets_high_low and adds_volume.

        >>> db.ticks("ES", start="2024-07-01", kinds="trade", columns=["time", "price"]).to_pandas()
                               time    price
        0 2024-07-01 13:30:01+00:00  5500.25
        1 2024-07-01 13:31:00+00:00  5501.25
        """
        selected = self._filter(symbols, start, end, kinds, timezone, table, star)
        with self._session.reading(selected) as connection:
            split, position = connection.select(selected, None)
            return Ticks(self._session, split, columns_of(columns), position)

    def rows(
        self,
        table: Table,
        symbols: Names | None = None,
        start: Time = None,
        end: Time = None,
        *,
        columns: Names | None = None,
        timezone: Zone = "UTC",
        star: Star = None,
    ) -> TableRows:
        """The rows of a table with fields that are stored now: those of a symbol together, by time.

        They have symbol, time, and a column for each field. Fields without decimals are integers.

        >>> _ = db.create_table("funding", fields={"rate": 8, "interest": 0})
        >>> row = {"time": ["2024-07-01T08:00Z"], "rate": [0.0001], "interest": [24_817_302_911]}
        >>> db.write(row, symbol="ES", table="funding").stored
        1
        >>> db.rows("funding", "ES", columns=["rate", "interest"]).to_pandas()
             rate     interest
        0  0.0001  24817302911
        """
        selected = of_rows(self._filter(symbols, start, end, None, timezone, table, star))
        with self._session.reading(selected) as connection:
            split, position = connection.select(selected, None)
            # After the cut, so that it has every field of these rows.
            if (definition := connection.table_with_fields(selected.table)) is None:
                raise InputError(f"table={table!r} has no fields; read its ticks", argument="table")
            chosen = columns_of_rows(definition, columns)
            return TableRows(self._session, split, chosen, position, definition)

    def last_rows(
        self,
        table: Table,
        symbols: Names | None = None,
        end: Time = None,
        *,
        timezone: Zone = "UTC",
        star: Star = None,
    ) -> Rows:
        """The last of the `rows` of each symbol before `end`, sorted by name.

        >>> len(db.last_rows(db.create_table("greeks", fields="delta:float,gamma:float")))
        0
        """
        selected = self._filter(symbols, None, end, None, timezone, table, star)
        with self._session.reading(selected) as connection:
            batch, late = _native.last_rows(connection, selected)
            warn_of_late(late)
            return HeldRows(batch)

    def ohlcv(
        self,
        symbol: Names,
        interval: Length = "1m",
        start: Time = None,
        end: Time = None,
        *,
        kinds: Kinds = "trade",
        offset: "Length | None" = None,
        session: str | None = None,
        fill: Literal["previous", "empty"] | None = None,
        price: Literal["bid", "ask", "mid"] | None = None,
        book: Book | None = None,
        venue: Venue = None,
        all_trades: bool = False,
        extended_hours: bool = False,
        timezone: Zone = "UTC",
        table: Table = 0,
        star: Star = None,
    ) -> Rows:
        """Bars with symbol, start, open, high, low, close, volume, vwap and ticks.

        `symbol` is a name, a prefix such as `"spot:*"`, or a list of these. Many symbols are read
        at one cut and sorted by name, and those without a tick from `start` to `end` are left out.
        The same holds for `depth`, `quotes` and `trades`.

        `interval` is a length such as `"500ms"`, `"1m"`, `"1d"`, `"1w"` or `"1mo"`. Bars follow the
        clocks of `timezone`, and begin `offset` later. With a `session` such as `"09:30-16:00"`,
        only these hours of each day count, and their closing auction; commas separate several
        ranges. An interval without a price or volume has no bar, unless `fill` gives it one with
        the previous price, or an empty one. With `price`, the bars are those of `quotes`, and have
        no volume. A table with the fields open, high, low and close gives longer bars of its rows,
        without a vwap.

        A US trade counts for what its sale conditions allow. `extended_hours` lets those outside
        the regular hours set prices, and `all_trades` counts each for everything. Summaries, `vwap`
        and the last ticks take these arguments, too.

        >>> db.ohlcv("ES", "1m", timezone="America/Chicago").to_pandas()[["start", "close"]]
                              start    close
        0 2024-07-01 08:30:00-05:00  5500.25
        1 2024-07-01 08:31:00-05:00  5501.25
        """
        of_trades = {
            "kinds": kinds != "trade",
            "all_trades": all_trades,
            "extended_hours": extended_hours,
        }
        for name, is_given in of_trades.items():
            if is_given and price is not None:
                raise InputError(f"bars of a price of quotes take no {name}", argument=name)
        if book is not None and price is None:
            raise InputError("book needs a price, such as 'mid'", argument="book")
        selected = self._filter(symbol, start, end, kinds, timezone, table, star)
        selected = selected.counting(venue, all_trades, extended_hours)
        intervals = intervals_of(interval, offset, session, timezone)
        with self._session.reading(selected) as connection:
            return of_books(*_native.bars(connection, selected, intervals, fill, price, book))

    def book(
        self,
        symbol: str,
        end: Time = None,
        *,
        depth: int | None = None,
        book: Book | None = None,
        venue: Venue = None,
        timezone: Zone = "UTC",
        table: Table = 0,
    ) -> StoredRows:
        """The book from all ticks before `end`: the bids and then the asks, each the best first.

        It has all venues, unless `venue` names one, such as `"N"` or `39`. The other queries
        take that, too. A book with a gap, a mixture or no beginning raises `GapError`, and a
        crossed one has a `GapWarning`.

        >>> db.book("ES", book="top", depth=5)
        side  level  price  size  orders
         bid      1   5500    10    None
        (1 row)
        """
        selected = self._filter(symbol, None, end, None, timezone, table).counting(venue)
        levels = None if depth is None else count_of("depth", depth)
        with self._session.reading(selected) as connection:
            answer, position = _native.book(connection, selected, levels, book)
            return StoredRows(of_books(*answer), position)

    def depth(
        self,
        symbol: Names,
        interval: Length = "1m",
        start: Time = None,
        end: Time = None,
        *,
        depth: int | None = 10,
        offset: "Length | None" = None,
        session: str | None = None,
        book: Book | None = None,
        venue: Venue = None,
        timezone: Zone = "UTC",
        table: Table = 0,
        star: Star = None,
    ) -> Rows:
        """The `book` at the start of each interval, with symbol and time. It reads the ticks once.

        `depth` is the most levels on each side; None means all.

        >>> db.depth("ES", "1m", book="top").to_pandas()[["time", "side", "price"]]
                               time side   price
        0 2024-07-01 13:31:00+00:00  bid  5500.0
        """
        selected = self._filter(symbol, start, end, None, timezone, table, star).counting(venue)
        intervals = intervals_of(interval, offset, session, timezone)
        levels = None if depth is None else count_of("depth", depth)
        with self._session.reading(selected) as connection:
            return of_books(*_native.depths(connection, selected, intervals, levels, book))

    def quotes(
        self,
        symbol: Names,
        start: Time = None,
        end: Time = None,
        *,
        interval: "Length | None" = None,
        offset: "Length | None" = None,
        session: str | None = None,
        book: Book | None = None,
        venue: Venue = None,
        timezone: Zone = "UTC",
        table: Table = 0,
        star: Star = None,
    ) -> Rows:
        """The best bid and ask at each change: symbol, time, bid, bid_size, ask and ask_size.

        With `interval`, there is a row at the start of each, from the ticks before that time.

        >>> db.quotes("ES", interval="1m", book="top").to_pandas()[["time", "bid"]]
                               time     bid
        0 2024-07-01 13:31:00+00:00  5500.0
        """
        selected = self._filter(symbol, start, end, None, timezone, table, star).counting(venue)
        for name, value in {"offset": offset, "session": session}.items():
            if interval is None and value is not None:
                raise InputError(f"{name} needs an interval", argument=name)
        intervals = None if interval is None else intervals_of(interval, offset, session, timezone)
        with self._session.reading(selected) as connection:
            return of_books(*_native.quotes(connection, selected, intervals, book))

    def trades(
        self,
        symbol: Names,
        start: Time = None,
        end: Time = None,
        *,
        with_quotes: bool = False,
        with_conditions: bool = False,
        tolerance: "Length | None" = None,
        after: "Length | Sequence[Length]" = (),
        book: Book | None = None,
        venue: Venue = None,
        timezone: Zone = "UTC",
        table: Table = 0,
        star: Star = None,
    ) -> StoredRows:
        """The trades: symbol, time, price, size, side and id.

        `with_quotes` adds the best bid and ask from before each trade: quote_time, bid, bid_size,
        ask and ask_size. They are null if the last tick of the book is older than `tolerance`.
        `after=["1s", "5s"]` adds the quotes at these later times, as bid_1s and so on.
        `with_conditions` adds venue, conditions, sets_last, sets_high_low and adds_volume.

        >>> db.trades("ES", with_quotes=True, book="top").to_pandas()[["price", "bid"]]
             price     bid
        0  5500.25  5500.0
        1  5501.25  5500.0
        """
        selected = self._filter(symbol, start, end, None, timezone, table, star).counting(venue)
        later = after if isinstance(after, Sequence) and not isinstance(after, str) else [after]
        if not with_quotes and (tolerance is not None or later or book):
            raise InputError(
                "tolerance, after and book need with_quotes=True", argument="with_quotes"
            )
        longest = None if tolerance is None else length_text(tolerance)
        join = (longest, list(map(length_text, later)), book) if with_quotes else None
        with self._session.reading(selected) as connection:
            refuse_rows(connection, selected)
            answer, position = _native.trades(connection, selected, join, with_conditions)
            return StoredRows(of_books(*answer), position)

    def vwap(
        self,
        symbol: str,
        start: Time = None,
        end: Time = None,
        *,
        kinds: Kinds = "trade",
        venue: Venue = None,
        all_trades: bool = False,
        extended_hours: bool = False,
        timezone: Zone = "UTC",
        table: Table = 0,
    ) -> Decimal | None:
        """The volume-weighted average price, rounded down to nine decimals; None without volume.

        >>> db.vwap("ES")
        Decimal('5500.500000000')
        """
        selected = self._filter(symbol, start, end, kinds, timezone, table)
        selected = selected.counting(venue, all_trades, extended_hours)
        with self._session.reading(selected) as connection:
            if (units := connection.vwap(selected)) is None:
                refuse_rows(connection, selected)
        return None if units is None else Decimal(f"{units}e-9")

    def last(
        self,
        symbol: str,
        start: Time = None,
        end: Time = None,
        *,
        kinds: Kinds = "trade",
        venue: Venue = None,
        all_trades: bool = False,
        extended_hours: bool = False,
        timezone: Zone = "UTC",
        table: Table = 0,
        confirmed: bool = True,
    ) -> Tick | None:
        """The last tick of a symbol, if it has one.

        With `confirmed=False` it does not wait for replicas. An owner that was paused or cut
        off may not know that it was replaced, and then answers with an old tick.

        >>> db.last("ES", end="2024-07-01 13:31").price
        Decimal('5500.250000000')
        """
        selected = self._filter(symbol, start, end, kinds, timezone, table)
        selected = selected.counting(venue, all_trades, extended_hours)
        with self._session.reading(selected) as connection:
            found = connection.last(selected, confirmed)
        if found is None:
            refuse_rows(connection, selected)
            return None
        (row,) = found[0].select(["symbol", "kind", "price", "size", "sequence"]).to_pylist()
        return Tick(time_ns=found[1], **row)

    def last_n(
        self,
        symbol: str,
        count: int,
        start: Time = None,
        end: Time = None,
        *,
        kinds: Kinds = "trade",
        columns: Names | None = None,
        venue: Venue = None,
        all_trades: bool = False,
        extended_hours: bool = False,
        timezone: Zone = "UTC",
        table: Table = 0,
    ) -> Rows:
        """Up to `count` last ticks of a symbol, the oldest first.

        >>> db.last_n("ES", 5).to_pandas()["price"].tolist()
        [5500.25, 5501.25]
        """
        selected = self._filter(symbol, start, end, kinds, timezone, table)
        selected = selected.counting(venue, all_trades, extended_hours)
        chosen = columns_of(columns)
        with self._session.reading(selected) as connection:
            ticks, late = _native.last_n(connection, selected, count_of("count", count))
        if not len(ticks):
            refuse_rows(connection, selected)
        warn_of_late(late, chosen)
        return HeldRows(with_columns(ticks, chosen))

    def last_ticks(
        self,
        symbols: Names | None = None,
        start: Time = None,
        end: Time = None,
        *,
        kinds: Kinds = "trade",
        columns: Names | None = None,
        venue: Venue = None,
        all_trades: bool = False,
        extended_hours: bool = False,
        timezone: Zone = "UTC",
        table: Table = 0,
        star: Star = None,
    ) -> Rows:
        """The last tick of each symbol that has one, sorted by name.

        >>> db.last_ticks(columns=["symbol", "price"])
        symbol    price
            ES  5501.25
            NQ  19900.5
        (2 rows)
        """
        selected = self._filter(symbols, start, end, kinds, timezone, table, star)
        selected = selected.counting(venue, all_trades, extended_hours)
        with self._session.reading(selected) as connection:
            ticks, late = connection.last_ticks(selected)
        chosen = columns_of(columns)
        warn_of_late(late, chosen)
        return HeldRows(with_columns(ticks, chosen))

    def summary(
        self,
        symbols: Names | None = None,
        start: Time = None,
        end: Time = None,
        *,
        venue: Venue = None,
        all_trades: bool = False,
        extended_hours: bool = False,
        timezone: Zone = "UTC",
        table: Table = 0,
        star: Star = None,
    ) -> Rows:
        """A row for each symbol, sorted by name: counts, the prices of its trades, and its times.

        A symbol without ticks from `start` to `end` has a row, too.

        >>> db.summary().to_pandas()[["symbol", "ticks", "trades", "high"]]
          symbol  ticks  trades      high
        0     ES      3       2   5501.25
        1     NQ      1       1  19900.50
        """
        selected = self._filter(symbols, start, end, None, timezone, table, star)
        selected = selected.counting(venue, all_trades, extended_hours)
        with self._session.reading(selected) as connection:
            rows, late = connection.summary(selected)
        warn_of_late(late)
        return HeldRows(rows)

    def symbols(self, pattern: str = "*") -> list[str]:
        """The sorted names in all tables, also those without ticks. `*` and `?` are wildcards.

        >>> db.symbols("E?")
        ['ES']
        """
        return self._session.connection().symbols(pattern)

    def tables(self) -> list[dict[str, Any]]:
        """The tables that have names, each with `number`, `name` and `fields`.

        A field has its `name` and its `decimals`, which are None for floats.

        >>> [table for table in db.tables() if table["name"] == "no_such_table"]
        []
        """
        found: list[dict[str, Any]] = json.loads(self._session.connection().tables())
        return found

    def create_table(
        self, name: str, *, fields: Fields | None = None, number: int | None = None
    ) -> int:
        """Gives a table a name for good, and returns its number.

        A name has a-z, 0-9 and `_`. Without a `number`, the table is the highest one that has
        neither a name nor ticks.

        With `fields`, it has `rows`. They are texts such as `"open"` for nine decimals,
        `"volume:0"` and `"delta:float"`, or a dict such as `{"volume": 0, "delta": float}`.

        >>> db.create_table("simulated", number=200)
        200
        >>> len(db.ticks(table="simulated"))
        0
        """
        chosen = None if number is None else table_of(number, "number")
        text = None if fields is None else fields_text(fields)
        return self._session.connection().create_table(name, chosen, text)

    def add_fields(self, table: Table, fields: Fields) -> None:
        """Adds fields to a table that has some. They are empty in its stored rows.

        >>> db.add_fields(db.create_table("signals", fields="score"), "rank:0")
        >>> db.rows("signals").schema.names
        ['symbol', 'time', 'score', 'rank']
        """
        self._session.connection().add_fields(self._number(table), fields_text(fields))

    def _stream_of(
        self, selected: Filter, columns: Names | None
    ) -> tuple[Filter, list[str], _native.Joiner | None]:
        """What a subscription or a replay reads and shows, and what makes rows of it."""
        connection = self._session.connection()
        if (definition := connection.table_with_fields(selected.table)) is None:
            return selected, columns_of(columns), None
        chosen = columns_of_rows(definition, columns)
        return of_rows(selected), chosen, _native.Joiner(connection, definition)

    def _filter(
        self,
        symbols: Names | None,
        start: Time,
        end: Time,
        kinds: Kinds | None,
        zone: Zone,
        table: Table,
        star: Star = None,
    ) -> Filter:
        return filter_of(symbols, start, end, kinds, zone, self._number(table), star)

    def _number(self, table: Table) -> int:
        if isinstance(table, str):
            return self._session.connection().table_number(table)
        return table_of(table)

    def sql(
        self,
        query: str,
        parameters: Sequence[object] | Mapping[str, object] | None = None,
        *,
        frames: Mapping[str, object] | None = None,
        book: Book | None = None,
        table: Table = 0,
    ) -> SqlResult:
        """Has DuckDB run one statement on the views `ticks`, `trades`, `bids`, `asks`, `quotes`.

        The first four show one moment, in UTC, and `trades` also has `side`, `id` and the columns
        of `with_conditions`. `quotes` has the rows of the call `quotes`, with this `book`.
        Conditions on symbol, time and kind reach the nodes.
        Each table with fields is a view of its `rows`.
        `parameters` are the values of `?` or `$name`, and `frames` are more tables, by name.

        >>> db.sql("select sum(size) as volume from trades where symbol = ?", ["ES"])
        volume
             4
        (1 row)
        """
        require("duckdb", "sql")
        with self._session.reading(Filter()):
            from ._sql import Statement

            tables = {name: _frames.to_arrow(frame) for name, frame in (frames or {}).items()}
            statement = Statement(query, parameters, tables, self._number(table), book)
            return statement.run(self._session)

    def subscribe(
        self,
        symbols: Names | None = None,
        start: Time = None,
        *,
        kinds: Kinds | None = None,
        columns: Names | None = None,
        create: bool = False,
        timezone: Zone = "UTC",
        table: Table = 0,
        star: Star = None,
        position: str | None = None,
    ) -> Subscription:
        """Batches of the ticks that arrive from now on; with `start`, the stored ones come first.

        A symbol's ticks come once, in the order of their arrival. A prefix also covers symbols that
        appear later. An unknown name is refused, unless `create` adds it to the cluster for good.
        With the `position` of an earlier subscription to the same ticks, it continues there.
        It also takes that of `ticks`, `book`, `trades` or `replay`. Names may be added to the list.
        For a table with fields, the batches have whole `rows`, as those of `replay` do.

        >>> for batch in db.subscribe("NQ", start="2024-07-01"):
        ...     print(batch.to_pandas()["price"].tolist())
        ...     break
        [19900.5]
        """
        selected = self._filter(symbols, start, None, kinds, timezone, table, star)
        selected, chosen, joiner = self._stream_of(selected, columns)
        check_has_symbols(selected)
        connection = self._session.connection()
        with nullcontext() if start is None else self._session.reading(selected):
            subscriber = _native.subscribe(connection, selected, create, position, None)
        subscription = Subscription(
            connection, subscriber, chosen, joiner, self._session.allows_gaps
        )
        self._subscriptions.add(subscription)
        return subscription

    def live_books(
        self,
        symbols: Names | None = None,
        *,
        book: Book | None = None,
        venue: Venue = None,
        kinds: Kinds | None = None,
        columns: Names | None = None,
        create: bool = False,
        table: Table = 0,
        star: Star = None,
    ) -> LiveBooks:
        """As `subscribe`, and keeps each symbol's book of the stored ticks and the delivered ones.

        Ticks that change books are delivered beside those of `kinds`.

        >>> with db.live_books("ES", book="top") as books:
        ...     books.book("ES").to_pandas()["price"].tolist()
        [5500.0]
        """
        selected = self._filter(symbols, None, None, kinds, "UTC", table, star).counting(venue)
        chosen = columns_of(columns)
        check_has_symbols(selected)
        with self._session.reading(selected) as connection:
            subscriber = _native.live_books(connection, selected, create, book)
        # After a gap the books are read again, and their states say what they lack.
        books = LiveBooks(connection, subscriber, chosen, None, allows_gaps=True)
        self._subscriptions.add(books)
        return books

    @overload
    def replay(
        self,
        symbols: Names | None = None,
        start: Time = None,
        end: Time = None,
        *,
        kinds: Kinds | None = None,
        columns: Names | None = None,
        speed: float | None = None,
        timezone: Zone = "UTC",
        table: Table = 0,
        star: Star = None,
        position: str | None = None,
        follow: Literal[False] = False,
    ) -> Replay: ...

    @overload
    def replay(
        self,
        symbols: Names | None = None,
        start: Time = None,
        end: Time = None,
        *,
        kinds: Kinds | None = None,
        columns: Names | None = None,
        speed: float | None = None,
        timezone: Zone = "UTC",
        table: Table = 0,
        star: Star = None,
        position: str | None = None,
        follow: Literal[True],
    ) -> Subscription: ...

    @overload
    def replay(
        self,
        symbols: Names | None = None,
        start: Time = None,
        end: Time = None,
        *,
        kinds: Kinds | None = None,
        columns: Names | None = None,
        speed: float | None = None,
        timezone: Zone = "UTC",
        table: Table = 0,
        star: Star = None,
        position: str | None = None,
        follow: bool,
    ) -> Replay | Subscription: ...

    def replay(
        self,
        symbols: Names | None = None,
        start: Time = None,
        end: Time = None,
        *,
        kinds: Kinds | None = None,
        columns: Names | None = None,
        speed: float | None = None,
        timezone: Zone = "UTC",
        table: Table = 0,
        star: Star = None,
        position: str | None = None,
        follow: bool = False,
    ) -> Replay | Subscription:
        """Batches of the ticks that are stored now, by time, for the loop of a subscription.

        Equal times are in the order of the symbols' names. `speed` keeps the pauses between the
        ticks, so many times as fast. With the `position` of an earlier replay, it continues there.
        With `follow`, it is a `Subscription` that goes on with all other ticks as they arrive.

        >>> [name for batch in db.replay(kinds="trade") for name in batch.to_pandas()["symbol"]]
        ['ES', 'ES', 'NQ']
        """
        selected = self._filter(symbols, start, end, kinds, timezone, table, star)
        selected, chosen, joiner = self._stream_of(selected, columns)
        if follow:
            check_has_symbols(selected)
            if end is not None:
                raise InputError("a replay with follow=True has no end", argument="end")
        replay: Replay | Subscription
        with self._session.reading(selected) as connection:
            if follow:
                subscriber = (
                    _native.replay_and_follow(connection, selected, speed)
                    if position is None
                    else _native.subscribe(connection, selected, False, position, speed)
                )
                replay = Subscription(
                    connection, subscriber, chosen, joiner, self._session.allows_gaps
                )
            else:
                stored = SCHEMA.names if joiner else stored_columns(chosen)
                native = _native.Replay(connection, selected, speed, position, stored)
                replay = Replay(native, chosen, joiner)
        self._subscriptions.add(replay)
        return replay

    def delete(
        self,
        symbols: Names | None = None,
        start: Time = None,
        end: Time = None,
        *,
        kinds: Kinds | None = None,
        sequence: int | None = None,
        trade_id: int | None = None,
        all_symbols: bool = False,
        dry_run: bool = False,
        timezone: Zone = "UTC",
        table: Table = 0,
    ) -> int:
        """Deletes ticks or rows for good, and returns their number. `dry_run` only counts them.

        It takes whole names, or `all_symbols`, and no prefixes. `kinds` spares the other kinds, and
        `sequence` or `trade_id` selects one tick of one symbol.

        >>> db.delete("ES", start="2024-07-01 13:31")
        1
        """
        if all_symbols is not (symbols is None):
            raise InputError("name the symbols to delete, or give all_symbols=True, but not both")
        if sequence is not None and not 0 <= sequence < 2**64:
            raise InputError(
                f"sequence={sequence!r}: give the sequence of a stored tick", argument="sequence"
            )
        if trade_id is not None and (sequence is not None or not 0 <= trade_id < 2**64):
            raise InputError(
                f"trade_id={trade_id!r}: give the id of a stored trade, and no sequence",
                argument="trade_id",
            )
        selected = self._filter(symbols, start, end, kinds, timezone, table)
        return self._session.connection().delete(selected, sequence, trade_id, dry_run)

    def status(self) -> dict[str, Any]:
        """What `zepto-host status --json` prints. `problem` is None if nothing is wrong.

        >>> [member["name"] for member in db.status()["members"]]
        ['a']
        """
        return dict(json.loads(self._session.connection().status()))

    def producers(self) -> list[dict[str, Any]]:
        """The named producers of C, C++ and Rust programs, in the order of their names.

        Each has a `name`, a `position`, its `session`, and an `identity` or None.

        >>> db.producers()
        []
        """
        return list(json.loads(self._session.connection().producers()))

    def forget_producer(self, name: str) -> bool:
        """Frees the name of a producer, and fences it. Returns whether the name was known.

        Its ticks stay. All ticks of the next producer with the name count as new.

        >>> db.forget_producer("itch")
        False
        """
        return self._session.connection().forget_producer(name)

    def close(self) -> None:
        """Ends the connection, subscriptions and replays. Its `Ticks` can no longer be read."""
        self._session.close()
        for subscription in list(self._subscriptions):
            subscription.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __reduce__(self) -> tuple[object, ...]:
        return Client, (self._session,)

    def __repr__(self) -> str:
        return f"<Client of {', '.join(self._session.addresses)}>"
