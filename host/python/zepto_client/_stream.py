"""Batches that any thread may read, also one of pyarrow or DuckDB."""

from collections.abc import Generator, Iterator
from typing import TypeVar

from . import _exit
from .errors import Error

T = TypeVar("T")


class Stream(Iterator[T]):
    """A generator that stays failed. By itself, one that has raised looks complete."""

    def __init__(self, items: Generator[T, None, None]) -> None:
        self._items = items
        self._error: Exception | None = None
        _exit.expect_threads()

    def __next__(self) -> T:
        if self._error:
            raise self._error.with_traceback(None)
        try:
            with _exit.delayed():
                try:
                    return next(self._items)
                finally:
                    _exit.expect_threads()
        except StopIteration:
            raise
        except BaseException as error:
            _exit.expect_threads()
            interrupted = Error("the reading was interrupted; read the ticks again")
            self._error = error if isinstance(error, Exception) else interrupted
            raise

    def close(self) -> None:
        """Ends the reading early."""
        self._items.close()
