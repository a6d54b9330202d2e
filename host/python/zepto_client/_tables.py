"""Tables with fields, and their rows."""

from collections.abc import Generator, Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Literal, TypeAlias

import pyarrow as pa

from . import _exit, _frames, _native
from ._arguments import Filter, Names, names
from ._messages import require, warn_of_late
from ._ticks import Ticks
from .errors import InputError

if TYPE_CHECKING:
    import pandas as pd

Fields: TypeAlias = Names | Mapping[str, int | Literal["float"] | type[float]]

_KINDS = _native.row_kinds()
_NARROW_COLUMNS = 7
"""The symbol, the time and five fields: the widest rows that the nodes can count."""


def fields_text(fields: Fields) -> str:
    """Fields as the command line has them."""
    if not isinstance(fields, Mapping):
        return ",".join(names("fields", fields))
    return ",".join(f"{name}:{'float' if it is float else it}" for name, it in fields.items())


def of_rows(selected: Filter) -> Filter:
    """The filter of the ticks that carry rows."""
    if selected.kinds is not None:
        raise InputError("the table has rows, which have no kinds", argument="kinds")
    return selected._replace(kinds=_KINDS)


def refuse_rows(connection: _native.Connection, selected: Filter) -> None:
    """Fails if a question about plain ticks is put to a table with fields."""
    if connection.table_with_fields(selected.table) is not None:
        raise InputError(
            "the table has rows and no trades; use rows, last_rows or ohlcv", argument="table"
        )


def columns_of_rows(definition: str, columns: Names | None) -> list[str]:
    """Checks a choice among the columns of a table."""
    known: list[str] = _native.row_schema(definition).names
    chosen = known if columns is None else names("columns", columns)
    if chosen == ["all"] and "all" not in known:
        return known
    if not chosen or len(set(chosen) & set(known)) < len(chosen):
        raise InputError(
            f"columns={columns!r}: give some of {known}, each once", argument="columns"
        )
    return chosen


@dataclass(frozen=True, eq=False, repr=False)
class TableRows(Ticks):
    """The rows that `Client.rows` has selected. They work as `Ticks` do.

    `len` reads them if the table has more than five fields, because only whole rows count.
    """

    _definition: str = ""
    _has_floats: bool = False
    """Whether decimals are read as the nearest floats, which takes half the memory."""

    @property
    def schema(self) -> pa.Schema:
        fields = map(_native.row_schema(self._definition).field, self._columns)
        return pa.schema(
            it.with_type(pa.float64()) if self._has_floats and pa.types.is_decimal(it.type) else it
            for it in fields
        )

    def to_pandas(self, *, decimals: bool = False) -> "pd.DataFrame":
        rows = replace(self, _has_floats=not decimals)
        if decimals or self._is_wide():
            return Ticks.to_pandas(rows, decimals=decimals)
        require("pandas", "pandas")
        with _exit.delayed():
            return _frames.fill_pandas(rows.schema, rows._shown_batches(), len(self))

    def __len__(self) -> int:
        return self._row_reader().count()

    def __repr__(self) -> str:
        return super().__repr__().replace("Ticks", "TableRows", 1)

    def _is_wide(self) -> bool:
        return len(_native.row_schema(self._definition)) > _NARROW_COLUMNS

    def _row_reader(self) -> _native.RowReader:
        return _native.RowReader(self._session.connection(), self._split, self._definition)

    def _total(self) -> int | None:
        return None

    def _batches(self) -> Generator[pa.RecordBatch, None, None]:
        reader, late = self._row_reader(), 0
        while (read := reader.next(self._has_floats)) is not None:
            _exit.check()
            batch, (event, _) = read
            late += event
            yield batch.select(self._columns)
        warn_of_late((late, 0), self._columns)
