"""A subscription that keeps the book of each symbol."""

from collections.abc import Sequence
from typing import Literal, TypeAlias

from . import _exit
from ._arguments import count_of, schema_of
from ._rows import HeldRows, Rows
from ._subscription import Subscription

BookState: TypeAlias = Literal[
    "complete", "lacks_beginning", "mixed", "rebuilding", "interrupted", "invalid"
]


class LiveBooks(Subscription):
    """Batches of ticks, and the books after them. See `Client.live_books`.

    The books change only while a batch is asked for. An empty batch says that a book was rebuilt,
    or that a state may have changed.
    """

    rebuilt: Sequence[str] = ()
    """The symbols whose books were read again between the last batch and the one before it."""

    def symbols(self) -> list[str]:
        """The sorted names of the symbols that have a book."""
        return self._parts()[1].symbols()

    def book(self, symbol: str, *, depth: int | None = None) -> Rows:
        """A copy of a book, with the columns of `Client.book`. Check its `state` first.

        Raises:
            InputError: the symbol is not among `symbols`, or its state is "invalid".
        """
        levels = None if depth is None else count_of("depth", depth)
        with _exit.delayed():
            return HeldRows(self._parts()[1].book(symbol, levels))

    def state(self, symbol: str) -> BookState:
        """Whether a program can rely on a book.

        * `"complete"`: it is the book of all ticks so far.
        * `"lacks_beginning"`: the same, but the stored ticks lack its beginning or later changes.
        * `"mixed"`: it has the prices of two sources that do not fit together.
        * `"rebuilding"`: it may be wrong after a deletion, a gap or a late tick, and is being read.
        * `"interrupted"`: it may lack the newest ticks.
        * `"invalid"`: the ticks give no book. `book` raises the reason.
        """
        return self._parts()[1].book_state(symbol)

    @_exit.delayed()
    def _take(self) -> Rows | None:
        _, subscriber = self._parts()
        batch, rebuilt = super()._take(), subscriber.take_rebuilt()
        if batch is None and rebuilt is None:
            return None
        self.rebuilt = tuple(rebuilt or ())
        return HeldRows(schema_of(self._columns).empty_table()) if batch is None else batch
