"""Runs a statement in a DuckDB of its own, whose views read one cut."""

import itertools
import json
import re
import threading
import traceback
from collections.abc import Generator, Iterator, Mapping
from concurrent import futures
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import duckdb
import pyarrow as pa
import pyarrow.dataset as ds

from . import _exit, _native, _plans
from ._arguments import QUOTES, SCHEMA, Filter, schema_of
from ._bounds import KINDS, Bounds, all_of, among, any_of
from ._messages import PROGRESS_EVERY_MS, Progress, warn
from ._rows import SqlResult, of_books
from ._session import Session
from ._stream import Stream
from ._tables import TableRows, of_rows
from ._ticks import Ticks
from .errors import InputError, SqlError, ZeptoWarning

_OF_TRADES = ["side", "id", "venue", "conditions", "sets_last", "sets_high_low", "adds_volume"]
_SETUP = f"""
    create view ticks as select * exclude ({", ".join(_OF_TRADES)}) from zepto_cut;
    create view trades as from zepto_cut where kind = 'trade';
    create view bids as from ticks where kind = 'bid';
    create view asks as from ticks where kind = 'ask';
    -- DuckDB takes a source of unknown length for one row, and would join in quadratic time.
    set asof_loop_join_threshold = 0;
    set nested_loop_join_threshold = 0;
    set merge_join_threshold = 0;
    -- In any zone, DuckDB takes a date for UTC when it compares it with nanoseconds.
    set timezone = 'UTC';
    set enable_progress_bar = false;
    set python_enable_replacements = false;
"""
_NANOSECONDS_HINT = "\nTimes have nanoseconds; use epoch_ns(time), or time::timestamp."
_PLANNED = (duckdb.StatementType.SELECT, duckdb.StatementType.COPY)
_VIEWS = ("zepto_cut", "zepto_quotes", "ticks", "trades", "bids", "asks")


@dataclass
class _Scanner:
    """What DuckDB uses of pyarrow's scanner, which would read ahead without a limit."""

    reader: pa.RecordBatchReader

    def to_reader(self) -> pa.RecordBatchReader:
        return self.reader


class _Source(ds.Dataset):  # type: ignore[misc]
    """The ticks of a cut. DuckDB passes columns and conditions only to this class of pyarrow."""

    view, schema = "zepto_cut", schema_of([*SCHEMA.names, *_OF_TRADES])

    setup = ""
    """The statement that makes its views, beside those of all ticks."""
    keys: tuple[str, ...] = ("symbol", "kind")
    """The columns by which the nodes select."""

    def __init__(self, session: Session, table: int, cut: "_native.Cut") -> None:
        self.session, self.table, self.cut = session, table, cut
        self.scans = [Bounds()]
        self.ticks_read, self.counting = 0, threading.Lock()
        # DuckDB keeps only the text of an exception.
        self.error: Exception | None = None

    def scanner(
        self, columns: list[str] | None = None, filter: ds.Expression | None = None
    ) -> _Scanner:
        names = self.schema.names if columns is None else columns
        schema = pa.schema(map(self.schema.field, names))
        batches = Stream(self._read(schema.names, filter))
        return _Scanner(pa.RecordBatchReader.from_batches(schema, batches))

    def _read(
        self, columns: list[str], condition: ds.Expression | None
    ) -> Generator[pa.RecordBatch, None, None]:
        named = {*columns, *re.findall(r"\w+", str(condition))}
        needed = [name for name in self.schema.names if name in named]
        try:
            for batch in self._select(condition, needed):
                with self.counting:
                    self.ticks_read += len(batch)
                rows = pa.Table.from_batches([batch])
                rows = rows if condition is None else rows.filter(condition)
                yield from rows.select(columns).to_batches()
        except Exception as error:
            self.error = error
            raise

    def _select(
        self, condition: ds.Expression | None, columns: list[str]
    ) -> Iterator[pa.RecordBatch]:
        # DuckDB does not say which scan of the plan this is: any that agrees with the condition.
        equal = {} if condition is None else ds.get_partition_keys(condition)
        known = all_of(among(column, [equal[column]]) for column in self.keys if column in equal)
        if not (bounds := any_of(known & scan for scan in self.scans)):
            return
        connection, symbols = self.session.connection(), None
        if bounds.symbols is not None:
            # In SQL, an unknown symbol has no rows.
            names = list(bounds.symbols)
            ids = connection.ids(names)
            symbols = [name for name, id in zip(names, ids, strict=True) if id is not None]
        kinds = None if bounds.kinds == KINDS else ",".join(bounds.kinds)
        selected = Filter(symbols, bounds.start_ns, bounds.end_ns, kinds, self.table, star="name")
        yield from self._batches(selected, columns)

    def _batches(self, selected: Filter, columns: list[str]) -> Iterator[pa.RecordBatch]:
        split, _ = self.session.connection().select(selected, self.cut)
        return Ticks(self.session, split, columns)._batches()


class _Quotes(_Source):
    """The best bid and ask of each symbol at each change. Each symbol is read in its turn."""

    view, schema = "zepto_quotes", QUOTES
    setup = "create view quotes as from zepto_quotes;"
    book: str | None = None

    def _batches(self, selected: Filter, columns: list[str]) -> Iterator[pa.RecordBatch]:
        connection = self.session.connection()
        # A snapshot of orders may take effect long after its event times.
        changes = selected._replace(start_ns=None, kinds="bid,ask,other")
        for symbol in connection.last_ticks(changes)[0]["symbol"].to_pylist():
            one = selected._replace(symbols=[symbol])
            try:
                rows = of_books(*_native.quotes(connection, one, None, self.book))
            except InputError as error:
                raise InputError(f"{symbol}: {error}", argument=error.argument) from None
            yield from rows.to_arrow().to_batches()


class _Table(_Source):
    """The rows of a table with fields."""

    # A dataset has a property of this name, which a class attribute has to hide.
    schema = None
    keys = ("symbol",)

    def __init__(self, session: Session, table: dict[str, Any], cut: "_native.Cut") -> None:
        super().__init__(session, table["number"], cut)
        self.definition = json.dumps(table)
        self.view, self.schema = f"zepto_rows_{self.table}", _native.row_schema(self.definition)
        self.setup = f'create view "{table["name"]}" as from {self.view};'

    def _batches(self, selected: Filter, columns: list[str]) -> Iterator[pa.RecordBatch]:
        split, _ = self.session.connection().select(
            of_rows(selected._replace(kinds=None)), self.cut
        )
        return TableRows(self.session, split, columns, None, self.definition)._batches()


@dataclass
class Statement:
    """A statement with all that it is given."""

    query: str
    parameters: object
    frames: Mapping[str, pa.Table]
    table: int
    book: str | None = None

    def run(self, session: Session) -> SqlResult:
        """DuckDB works on another thread, so Ctrl-C does not wait for a scan that waits."""
        # At the exit, DuckDB interrupts the check.
        if not _plans.are_understood() and threading.main_thread().is_alive():
            warn(
                ZeptoWarning,
                f"the plans of DuckDB {duckdb.__version__} have an unknown form, so statements may "
                "read all ticks; upgrade zepto-client, or install duckdb 2.0.1",
            )
        sources = self._sources(session)
        opened: list[duckdb.DuckDBPyConnection] = []
        result: futures.Future[pa.Table] = futures.Future()

        def interrupt() -> None:
            # The statement may have ended just now.
            with suppress(duckdb.ConnectionException):
                for database in opened:
                    database.interrupt()

        @_exit.delayed(interrupt)
        def execute() -> pa.Table:
            # DuckDB takes the GIL when its objects are freed, so none may outlive this call.
            opened.append(duckdb.connect())
            try:
                return self._execute(opened[0], sources)
            except BaseException as error:
                traceback.clear_frames(error.__traceback__)
                raise
            finally:
                opened.pop().close()

        def work() -> None:
            if result.set_running_or_notify_cancel():
                try:
                    result.set_result(execute())
                except BaseException as error:  # noqa: BLE001 - the caller raises it
                    result.set_exception(error)

        @_exit.delayed()
        def stop() -> None:
            # An interrupt between two statements does not end the next one.
            while result.running():
                interrupt()
                futures.wait([result], PROGRESS_EVERY_MS / 1000)

        worker = threading.Thread(target=work, name="zepto-sql", daemon=True)
        try:
            worker.start()
            with Progress(session.progress, "sql", " ticks", lambda: None) as progress:
                while futures.wait([result], PROGRESS_EVERY_MS / 1000).not_done:
                    progress.show(sum(it.ticks_read for it in sources))
            worker.join()
            return SqlResult(result.result(), sum(it.ticks_read for it in sources))
        except (duckdb.Error, OSError) as error:
            if _is_due_to_exit(error):
                raise SystemExit("the interpreter exits") from None
            hint = _NANOSECONDS_HINT if "TIMESTAMPTZ_NS" in str(error).partition("\n")[0] else ""
            causes = (it.error for it in sources if it.error)
            raise next(causes, SqlError(f"{error}{hint}")) from None
        finally:
            _exit.check()
            if not result.cancel() and not result.done():
                threading.Thread(target=stop, name="zepto-sql", daemon=True).start()

    def _sources(self, session: Session) -> list[_Source]:
        """The ticks, and the other sources that the statement may name."""
        cut = session.connection().cut()
        sources = [_Source(session, self.table, cut)]
        # A frame may have the name of such a view.
        frames = set(map(str.lower, self.frames))
        words = set(re.findall(r"\w+", self.query.lower())) - frames
        if "quotes" in words:
            sources.append(quotes := _Quotes(session, self.table, cut))
            quotes.book = self.book
        for table in json.loads(session.connection().tables_at_node()):
            # `show tables` and `information_schema.tables` list them all.
            if (
                table["fields"]
                and words & {table["name"], "tables"}
                and table["name"] not in frames
            ):
                sources.append(_Table(session, table, cut))
        return sources

    def _execute(self, database: duckdb.DuckDBPyConnection, sources: list[_Source]) -> pa.Table:
        statements = database.extract_statements(self.query)
        if len(statements) != 1:
            raise InputError(
                f"the query has {len(statements)} statements; give exactly one", argument="query"
            )
        for name, frame in self.frames.items():
            if name.lower() in _VIEWS:
                raise InputError(
                    f"frames: {name!r} is the name of a view; choose another one", argument="frames"
                )
            # As a copy, so that the plan has no source of Python.
            database.from_arrow(frame).create('"' + name.replace('"', '""') + '"')
        for source in sources:
            database.register(source.view, source)
        database.execute(_SETUP + "".join(it.setup for it in sources))
        parameters = _plain(self.parameters)
        if statements[0].type in _PLANNED and _plans.are_understood():
            for source in sources:
                _plans.add_stand_in(database.unregister(source.view), source.view, source.schema)
            query, matching = statements[0].query, source.session.connection().symbols
            # So now() is the same for the plan and the statement.
            database.begin()
            try:
                for source in sources:
                    scans = _plans.scans(database, query, parameters, matching, source.schema)
                    source.scans = scans or source.scans
            except duckdb.Error:
                # The statement itself will tell what is wrong.
                database.rollback()
            for source in sources:
                database.execute(f"drop view {source.view}").register(source.view, source)
        rows = database.sql(self.query, params=parameters)
        return pa.table({}) if rows is None else _with_unique_names(rows.to_arrow_table())


def _is_due_to_exit(error: Exception) -> bool:
    """Whether DuckDB's exit handler, which may run before ours, has ended a background statement.

    DuckDB has no type of exception for that.
    """
    main = threading.main_thread()
    if main.is_alive() or main is threading.current_thread():
        return False
    return any(sign in str(error) for sign in ("INTERRUPT", "interpreter is shutting down"))


def _plain(value: Any) -> object:
    """Parameters without the types of numpy and pandas, which DuckDB refuses or rounds."""
    if isinstance(value, Mapping):
        return {name: _plain(it) for name, it in value.items()}
    if isinstance(value, list | tuple) or getattr(value, "ndim", 0) > 0:
        return [_plain(it) for it in value]
    if type(value).__name__ == "datetime64":
        coarse = value.astype("datetime64[us]")
        return coarse.item() if coarse == value else str(value)
    if getattr(value, "nanosecond", 0) > 0:
        return value.isoformat()
    return value.item() if hasattr(value, "dtype") and value.dtype.kind in "biuf" else value


def _with_unique_names(table: pa.Table) -> pa.Table:
    """A join repeats names, which polars refuses. The second `price` becomes `price_1`."""
    names: list[str] = []
    for name in table.column_names:
        others = (f"{name}_{number}" for number in itertools.count(1))
        free = (it for it in others if it not in names and it not in table.column_names)
        names.append(next(free) if name in names else name)
    return table.rename_columns(names)
