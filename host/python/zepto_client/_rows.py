"""Results that are tables."""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import pyarrow as pa

from . import _exit, _frames
from ._messages import require, warn, warn_of_late
from .errors import GapWarning

if TYPE_CHECKING:
    import pandas as pd
    import polars as pl


class Rows(ABC):
    """Rows that become any kind of frame. DuckDB, polars and others also read them directly.

    >>> pyarrow.table(db.summary()).num_rows
    2
    """

    @property
    @abstractmethod
    def schema(self) -> pa.Schema:
        """The names and types of the columns."""

    @abstractmethod
    def __len__(self) -> int: ...

    @abstractmethod
    def to_arrow(self) -> pa.Table:
        """A table of pyarrow. Prices and sizes are exact decimals."""

    @abstractmethod
    def to_reader(self) -> pa.RecordBatchReader:
        """A stream of pyarrow's batches."""

    def to_polars(self) -> "pl.DataFrame":
        """A frame of polars. Prices and sizes are exact decimals.

        >>> db.ticks("NQ").to_polars()["price"].to_list()
        [Decimal('19900.500000000')]
        """
        require("polars", "polars")
        with _exit.delayed():
            import polars as pl

            return pl.DataFrame(self._read())

    def to_pandas(self, *, decimals: bool = False) -> "pd.DataFrame":
        """A frame of pandas. Integers stay integers, also beside missing values.

        Prices and sizes are the nearest floats. With `decimals` they are exact, and much slower.

        >>> db.ticks("NQ").to_pandas(decimals=True)["price"][0]
        Decimal('19900.500000000')
        """
        require("pandas", "pandas")
        with _exit.delayed():
            return _frames.to_pandas(self._read(), decimals)

    def _read(self) -> pa.Table:
        """A table whose chunks may have different dictionaries."""
        return self.to_arrow()

    def __arrow_c_schema__(self) -> Any:
        return self.schema.__arrow_c_schema__()

    def __arrow_c_stream__(self, requested_schema: Any = None) -> Any:
        return self.to_reader().__arrow_c_stream__(requested_schema)


class HeldRows(Rows):
    """Rows in the memory of this process."""

    def __init__(self, rows: pa.Table | pa.RecordBatch) -> None:
        self._table = rows if isinstance(rows, pa.Table) else pa.Table.from_batches([rows])

    @property
    def schema(self) -> pa.Schema:
        return self._table.schema

    def __len__(self) -> int:
        return len(self._table)

    def to_arrow(self) -> pa.Table:
        return self._table

    def to_reader(self) -> pa.RecordBatchReader:
        return self._table.to_reader()

    def __repr__(self) -> str:
        first = self._table.slice(0, 10)
        columns = [[name, *_texts(first[at])] for at, name in enumerate(first.column_names)]
        padded = [[text.rjust(max(map(len, texts))) for text in texts] for texts in columns]
        count = f"({len(self):,} row{'' if len(self) == 1 else 's'})"
        return "\n".join([*map("  ".join, zip(*padded, strict=True)), count])


def of_books(batches: Sequence[pa.RecordBatch], late: Sequence[int], flaws: Sequence[str]) -> Rows:
    """An answer that is built from books, after its warnings."""
    for flaw in flaws:
        warn(GapWarning, flaw)
    warn_of_late(late)
    return HeldRows(pa.Table.from_batches(batches))


def _texts(column: pa.ChunkedArray) -> list[str]:
    if pa.types.is_timestamp(column.type):
        # A datetime has no nanoseconds.
        column = column.cast(pa.string())
    values = column.to_pylist()
    if pa.types.is_decimal(column.type) and column.type.scale > 0:
        values = [None if it is None else f"{it:f}".rstrip("0").rstrip(".") for it in values]
    return [str(value) for value in values]


class StoredRows(HeldRows):
    """A book or trades, after which a subscription can continue."""

    def __init__(self, rows: Rows, position: str) -> None:
        super().__init__(rows.to_arrow())
        self._position = position

    def position(self) -> str:
        """A text from which `Client.subscribe` delivers the ticks that this read has not seen."""
        return self._position


class SqlResult(HeldRows):
    """The rows of a statement."""

    ticks_read: int
    """The ticks that the nodes have sent for it."""

    def __init__(self, rows: pa.Table, ticks_read: int) -> None:
        super().__init__(rows)
        self.ticks_read = ticks_read
