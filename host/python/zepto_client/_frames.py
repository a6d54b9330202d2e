"""Data frames as Arrow tables, and back."""

import sys
from collections.abc import Iterable, Mapping
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from typing import TYPE_CHECKING, Any

import pyarrow as pa

from . import _native
from .errors import InputError

if TYPE_CHECKING:
    import pandas as pd

_MISSING = ("None", "nan", "NaT", "<NA>")


def to_arrow(frame: Any) -> pa.Table:
    """Any kind of frame as a table. Numbers are not copied."""
    pandas, polars = sys.modules.get("pandas"), sys.modules.get("polars")
    if polars and isinstance(frame, polars.LazyFrame):
        frame = frame.collect()
    if polars and isinstance(frame, polars.DataFrame) and polars.Object in frame.dtypes:
        frame = {it.name: it.to_list() if it.dtype == polars.Object else it for it in frame}
    try:
        if pandas and isinstance(frame, pandas.DataFrame):
            return _of_pandas(frame)
        if isinstance(frame, Mapping):
            return _of_columns(list(frame.items()))
        if hasattr(frame, "__arrow_c_stream__") and type(frame).__name__ != "Series":
            return pa.table(frame)
    except (pa.ArrowInvalid, pa.ArrowTypeError) as error:
        raise InputError(f"the frame is no table of columns: {error}") from error
    raise TypeError(
        f"a {type(frame).__module__}.{type(frame).__name__} is no frame; give one of pandas, "
        "polars or Arrow, or a dict of columns. feed() takes files"
    )


def _of_pandas(frame: "pd.DataFrame") -> pa.Table:
    columns = list(frame.items())
    for level, name in enumerate(frame.index.names):
        values = frame.index.get_level_values(level)
        if name is None and values.dtype.kind == "M":
            # As in a Parquet file, where it is the time if no other column is.
            name = "__index_level_0__"
        if name is not None and name not in frame.columns:
            columns.append((name, values))
    return _of_columns(columns)


def _of_columns(columns: list[tuple[object, Any]]) -> pa.Table:
    return pa.table([_array(*column) for column in columns], [str(name) for name, _ in columns])


def _array(name: object, values: Any) -> pa.Array | pa.ChunkedArray:
    if isinstance(values, str | bytes) or not hasattr(values, "__len__"):
        raise InputError(
            f"the column {name!r} is {values!r}; give a list with a value for each row"
        )
    if isinstance(values, pa.Array | pa.ChunkedArray):
        return values
    if hasattr(values, "to_arrow"):
        return values.to_arrow()
    with suppress(pa.ArrowInvalid, pa.ArrowNotImplementedError, TypeError, OverflowError):
        array = pa.array(values, from_pandas=True)
        is_guess = pa.types.is_temporal(array.type) and not _are_alike(values)
        # The numbers behind a period of pandas are no times.
        if not is_guess and not isinstance(array.type, pa.ExtensionType):
            return array
    # Mixed values are read as their texts, and matter only if the column is used.
    return pa.array([None if text in _MISSING else text for text in map(str, values)])


def _are_alike(times: Any) -> bool:
    """Of objects, Arrow drops nanoseconds, and gives all the type and zone of the first."""
    if getattr(times, "dtype", object) != object:
        return True
    sorts = {(type(it), getattr(it, "tzinfo", None) is None) for it in times if it is not None}
    return len(sorts) == 1 and sorts.pop()[0] in (date, datetime, time, timedelta)


def plain(table: pa.Table) -> pa.Table:
    """The table with the fields of structs as columns, and without rare encodings."""
    if not table.num_columns:
        raise InputError("the frame has no columns")
    while any(pa.types.is_struct(field.type) for field in table.schema):
        table = table.flatten()
    return pa.table([_plain(column) for column in table.columns], table.column_names)


def _plain(column: pa.ChunkedArray) -> pa.ChunkedArray:
    if pa.types.is_dictionary(column.type) and not _is_text(column.type.value_type):
        column = column.cast(column.type.value_type)
    if pa.types.is_decimal256(column.type) or pa.types.is_date64(column.type):
        return column.cast(pa.string())
    return column


def _is_text(of: pa.DataType) -> bool:
    return of in (pa.string(), pa.large_string(), pa.string_view())


def to_pandas(table: pa.Table, decimals: bool) -> "pd.DataFrame":
    """A table as a frame of pandas, in which no integer has become a float."""
    import pandas as pd

    columns = [_series(column, decimals) for column in table.columns]
    frame = pd.DataFrame(dict(enumerate(columns)), copy=False)
    frame.columns = table.column_names
    return frame


def fill_pandas(
    schema: pa.Schema, batches: Iterable[pa.RecordBatch], most_rows: int
) -> "pd.DataFrame":
    """As `to_pandas`, for symbols and values of 64 bits. It holds only one batch at a time."""
    import pandas as pd

    columns = [_Column(field.type, most_rows) for field in schema]
    for batch in batches:
        for column, values in zip(columns, batch.columns, strict=True):
            column.add(values)
    filled = (column.series() for column in columns)
    return pd.DataFrame(dict(zip(schema.names, filled, strict=True)), copy=False)


class _Column:
    """A column of `fill_pandas`."""

    def __init__(self, of: pa.DataType, most_rows: int) -> None:
        import numpy as np

        self.type, self.rows = of, 0
        self.has_texts = pa.types.is_dictionary(of)
        self.texts: list[pa.Array] = []
        room = pa.allocate_buffer(0 if self.has_texts else 8 * most_rows)
        self.numbers = np.frombuffer(room, "f8" if pa.types.is_floating(of) else "i8")
        # Floats and times have a value for that, and integers do not.
        self.is_empty = np.zeros(most_rows if pa.types.is_integer(of) else 0, bool)

    def add(self, values: pa.Array) -> None:
        place = slice(self.rows, self.rows + len(values))
        self.rows = place.stop
        if self.has_texts:
            self.texts.append(values.cast(pa.large_string()))
            return
        if values.null_count and pa.types.is_integer(self.type):
            self.is_empty[place] = values.is_null()
            values = values.fill_null(0)
        self.numbers[place] = values.to_numpy(zero_copy_only=False).view(self.numbers.dtype)

    def series(self) -> "pd.Series":
        import pandas as pd

        numbers, is_empty = self.numbers[: self.rows], self.is_empty[: self.rows]
        if self.has_texts:
            return _series(pa.chunked_array(self.texts, pa.large_string()), False)
        if is_empty.any():
            return _series(pa.chunked_array([pa.array(numbers, mask=is_empty)]), False)
        return pd.Series(numbers, dtype=self.type.to_pandas_dtype(), copy=False)


def _series(column: pa.ChunkedArray, decimals: bool) -> "pd.Series":
    import pandas as pd

    if pa.types.is_decimal(column.type) and column.type.scale == 0:
        # DuckDB's sums of integers.
        try:
            column = column.cast(pa.int64())
        except pa.ArrowInvalid:
            return column.to_pandas()
    elif pa.types.is_decimal128(column.type) and not decimals:
        column = pa.chunked_array(map(_native.floats, column.chunks), pa.float64())
    if pa.types.is_nested(column.type) or pa.types.is_integer(column.type) and column.null_count:
        return column.to_pandas(types_mapper=pd.ArrowDtype)
    if pa.types.is_dictionary(column.type):
        # Categories would differ from frame to frame, and merge_asof and Dask refuse that.
        column = column.cast(column.type.value_type)
    series = column.to_pandas()
    # pandas cannot assign to the memory of Arrow, which it shares with a single chunk.
    return series.copy() if column.num_chunks == 1 else series
