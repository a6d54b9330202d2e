"""Ticks as they arrive, for loops with and without asyncio."""

import asyncio
import select
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Self

from . import _exit, _native
from ._arguments import with_columns
from ._messages import warn, warn_of_late
from ._rows import HeldRows, Rows
from .errors import ClosedError, DeletionWarning, Error, GapError, GapWarning, InterruptionWarning

# The system takes a timeout of 32 bits.
_WAIT_MAX_S = 86_400.0
# The least time for the names of new symbols, or a timeout of 0 would never get them.
_NAMES_WITHIN_S = 0.5


class Subscription:
    """Batches of ticks, for `for` and `async for`. See `Client.subscribe`.

    One thread or task reads it at a time. A wait that is interrupted or cancelled loses no tick.
    """

    def __init__(
        self,
        connection: _native.Connection,
        subscriber: _native.Subscriber,
        columns: list[str],
        joiner: _native.Joiner | None,
        allows_gaps: bool,
    ) -> None:
        self._allows_gaps = allows_gaps
        self._joiner = joiner
        self._open: tuple[_native.Connection, _native.Subscriber] | None = connection, subscriber
        self._descriptors = subscriber.descriptors()
        self._columns = columns
        self._in_use = threading.Lock()

    @property
    def caught_up(self) -> bool:
        """Whether all ticks that were stored at the beginning are known to be delivered."""
        return self._parts()[1].is_caught_up()

    def position(self) -> str:
        """A text from which `Client.subscribe` continues after the batches that were taken.

        >>> first = db.subscribe("NQ", start="2024-07-01")
        >>> before = first.position()
        >>> len(next(first).to_arrow())
        1
        >>> len(next(db.subscribe("NQ", "2024-07-01", position=before)).to_arrow())
        1
        >>> print(db.subscribe("NQ", "2024-07-01", position=first.position()).get(timeout=0.2))
        None
        """
        with self._reading() as (_, subscriber):
            if (text := subscriber.position()) is None:
                raise Error("a batch has arrived and was not taken; get it before the position")
            return text

    def get(self, timeout: float | None = None) -> Rows | None:
        """The next batch; None if none comes within `timeout` seconds.

        Only a batch of `LiveBooks` can be empty.

        >>> print(db.subscribe("ES").get(timeout=0.01))
        None
        """
        until = time.monotonic() + (float("inf") if timeout is None else timeout)
        poller = select.poll()
        for descriptor in self._descriptors:
            poller.register(descriptor, select.POLLIN)
        with self._reading() as (connection, subscriber):
            while True:
                if ids := subscriber.poll():
                    within = max(_NAMES_WITHIN_S, until - time.monotonic())
                    if (names := connection.names(ids, within)) is None:
                        return None
                    subscriber.learn(names)
                batch, left = self._take(), until - time.monotonic()
                if batch is not None or not left > 0:
                    return batch
                poller.poll(min(left, _WAIT_MAX_S) * 1000)

    def close(self) -> None:
        """Ends the subscription, and a loop that waits for it in any thread or task."""
        parts, self._open = self._open, None
        if parts:
            parts[1].wake()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Rows:
        try:
            batch = self.get()
        except ClosedError:
            raise StopIteration from None
        assert batch is not None, "there was no timeout"
        return batch

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Rows:
        # Other tasks run also while ticks never pause.
        await asyncio.sleep(0)
        try:
            with self._reading() as (connection, subscriber):
                while True:
                    if ids := subscriber.poll():
                        names = await asyncio.to_thread(connection.names, ids, float("inf"))
                        assert names is not None, "there was no timeout"
                        subscriber.learn(names)
                    if (batch := self._take()) is not None:
                        return batch
                    await self._readable()
        except ClosedError:
            raise StopAsyncIteration from None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    def _parts(self) -> tuple[_native.Connection, _native.Subscriber]:
        if (parts := self._open) is None:
            raise ClosedError("the subscription is closed; subscribe again")
        return parts

    @contextmanager
    def _reading(self) -> Iterator[tuple[_native.Connection, _native.Subscriber]]:
        """The caller holds the subscriber, so its descriptors outlive a `close` during the wait."""
        if not self._in_use.acquire(blocking=False):
            raise Error("another thread or task reads this subscription; give each its own")
        try:
            yield self._parts()
        finally:
            self._in_use.release()

    @_exit.delayed()
    def _take(self) -> Rows | None:
        _, subscriber = self._parts()
        if gaps := subscriber.take_gaps():
            text = f"the subscription misses ticks: {gaps}"
            if not self._allows_gaps:
                raise GapError(f"{text}; the next call goes on after them")
            warn(GapWarning, text)
        while deletion := subscriber.take_deletion():
            warn(DeletionWarning, f"the cluster has {deletion}")
        if why := subscriber.take_interruption():
            warn(InterruptionWarning, f"the subscription waits: {why}")
        event, received = subscriber.take_late()
        # The ticks of rows have values in the place of receive times.
        warn_of_late((event, 0 if self._joiner else received), self._columns)
        if self._joiner:
            rows = subscriber.take_rows(self._joiner)
            return None if rows is None else HeldRows(rows.select(self._columns))
        batch = subscriber.take_ticks()
        return None if batch is None else HeldRows(with_columns(batch, self._columns))

    async def _readable(self) -> None:
        loop, readable = asyncio.get_running_loop(), asyncio.Event()
        for descriptor in self._descriptors:
            loop.add_reader(descriptor, readable.set)
        try:
            await readable.wait()
        finally:
            for descriptor in self._descriptors:
                loop.remove_reader(descriptor)
