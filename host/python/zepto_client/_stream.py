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

    def __next__(self) -> T:
        if self._error:
            raise self._error.with_traceback(None)
        try:
            with _exit.delayed():
                return next(self._items)
        except StopIteration:
            raise
        except BaseException as error:
            interrupted = Error("the reading was interrupted; read the ticks again")
            self._error = error if isinstance(error, Exception) else interrupted
            raise

    def close(self) -> None:
        """Ends the reading early."""
        self._items.close()


class BareStream(Stream[T]):
    """One for a user's reader of pyarrow, which keeps the types of exceptions only this way.

    Such a reader takes the GIL before any code of this package runs, so no thread can be kept out.
    """

    def __init__(self, items: Generator[T, None, None]) -> None:
        super().__init__(items)
        _exit.expect_threads()

    def __next__(self) -> T:
        _exit.expect_threads()
        with _exit.delayed():
            try:
                return super().__next__()
            finally:
                _exit.expect_threads()
