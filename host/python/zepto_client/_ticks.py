"""Ticks of one cut, which stay in the cluster until they are read."""

from collections.abc import Generator, Iterator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

import pyarrow as pa

from . import _exit, _native
from ._arguments import schema_of, stored_columns, with_columns
from ._messages import Progress, require, warn_of_late
from ._rows import HeldRows, Rows
from ._session import Session
from ._stream import BareStream, Stream
from .errors import Error, InputError

if TYPE_CHECKING:
    import dask.dataframe as dd
    import pandas as pd

SPLIT_ROWS = 1_000_000


@dataclass(frozen=True, eq=False, repr=False)
class Ticks(Rows):
    """The ticks that `Client.ticks` has selected. Each conversion reads the same ones again.

    The nodes count them for `len`.
    """

    _session: Session
    _split: bytes
    _columns: list[str]
    _position: str | None = None

    @property
    def schema(self) -> pa.Schema:
        return schema_of(self._columns)

    def __len__(self) -> int:
        return self._reader().count()

    def __repr__(self) -> str:
        return f"<Ticks with {', '.join(self._columns)}; read them with to_pandas() or the like>"

    def to_arrow(self) -> pa.Table:
        with _exit.delayed():
            # pyarrow groups a column, or writes it to a file, only if it has one dictionary.
            return self._read().unify_dictionaries()

    def to_reader(self) -> pa.RecordBatchReader:
        return pa.RecordBatchReader.from_batches(self.schema, BareStream(self._batches()))

    def __arrow_c_stream__(self, requested_schema: Any = None) -> Any:
        with _exit.delayed():
            batches = Stream(self._batches())
            return _native.stream(self.schema, batches).__arrow_c_stream__(requested_schema)

    def position(self) -> str:
        """A text from which `Client.subscribe` delivers the ticks after these, also late ones.

        >>> print(db.subscribe("ES", position=db.ticks("ES").position()).get(timeout=0.01))
        None
        """
        if self._position is None:
            raise Error("a split has no position; ask the ticks that it was split from")
        return self._position

    def batches(self) -> Iterator[Rows]:
        """The ticks in batches, of which only a few are in memory at a time.

        >>> sum(len(batch.to_pandas()) for batch in db.ticks("ES").batches())
        3
        """
        return Stream(HeldRows(batch) for batch in self._shown_batches())

    def splits(self, rows: int = SPLIT_ROWS) -> list["Ticks"]:
        """Parts of up to `rows` ticks that together have each tick once. They can be pickled.

        Short symbols share a part, and a long one is divided by time, in order. Ticks of a symbol
        that have the same time stay together, even if they are more.

        >>> [len(part) for part in db.ticks().splits(rows=3)]
        [3, 1]
        """
        if not 1 <= rows < 2**64:
            raise InputError(
                f"rows={rows!r}: give the number of ticks in a part, at least 1", argument="rows"
            )
        splits = self._reader().splits(int(rows))
        return [replace(self, _split=split, _position=None) for split in splits]

    def to_dask(self, rows: int = SPLIT_ROWS) -> "dd.DataFrame":
        """A frame of Dask with a partition for each of the `splits`, which a worker reads itself.

        The columns have the types of `to_pandas`.

        >>> float(db.ticks(kinds="trade").to_dask()["size"].sum().compute())
        5.0
        """
        require("dask", "dask")
        import dask.dataframe as dd

        meta = HeldRows(self.schema.empty_table()).to_pandas()
        return dd.from_map(_partition, self.splits(rows) or [self], meta=meta, label="ticks")

    def __dask_tokenize__(self) -> object:
        return self._split, self._columns

    def _read(self) -> pa.Table:
        return pa.Table.from_batches(self._shown_batches(), self.schema)

    def _reader(self) -> _native.Reader:
        return _native.Reader(
            self._session.connection(), self._split, stored_columns(self._columns)
        )

    def _batches(self) -> Generator[pa.RecordBatch, None, None]:
        reader, late = self._reader(), (0, 0)
        while (read := reader.next()) is not None:
            _exit.check()
            batch, (event, received) = read
            late = late[0] + event, late[1] + received
            yield with_columns(batch, self._columns)
        warn_of_late(late, self._columns)

    def _total(self) -> int | None:
        """The length for a progress bar."""
        return len(self)

    def _shown_batches(self) -> Iterator[pa.RecordBatch]:
        with Progress(self._session.progress, "reading", " ticks", self._total) as progress:
            done = 0
            for batch in self._batches():
                done += len(batch)
                progress.show(done)
                yield batch


def _partition(part: Ticks, columns: list[str] | None = None) -> "pd.DataFrame":
    """Dask passes the columns that a computation needs, which may be none."""
    columns = part._columns if columns is None else columns
    part = replace(part, _columns=columns or ["symbol"])
    table = pa.Table.from_batches(Stream(part._batches()), part.schema)
    return HeldRows(table).to_pandas()[columns]
