"""Stored ticks in the order of their times, for the loops that read a subscription."""

import asyncio
from typing import Self

from . import _exit, _native
from ._arguments import with_columns
from ._messages import warn_of_late
from ._rows import HeldRows, Rows
from .errors import ClosedError


class Replay:
    """Batches of ticks, for `for` and `async for`. See `Client.replay`.

    One thread or task reads it at a time. A wait that is interrupted or cancelled loses no tick.
    """

    def __init__(
        self, replay: _native.Replay, columns: list[str], joiner: _native.Joiner | None = None
    ) -> None:
        self._joiner = joiner
        self._replay: _native.Replay | None = replay
        self._columns = columns

    def position(self) -> str:
        """A text from which `Client.replay` or `subscribe` continues after the taken batches."""
        if (replay := self._replay) is None:
            raise ClosedError("the replay is closed; get its position before that")
        return replay.position()

    def close(self) -> None:
        """Ends the replay, and a loop that waits for it in any thread or task."""
        replay, self._replay = self._replay, None
        if replay:
            replay.wake()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Rows:
        while (replay := self._replay) is not None and replay.wait(_native.Stop()):
            if batch := self._take(replay):
                return batch
        raise StopIteration

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Rows:
        while (replay := self._replay) is not None:
            stop = _native.Stop()
            try:
                if not await asyncio.to_thread(replay.wait, stop):
                    break
            finally:
                # Otherwise the thread of a cancelled task would wait for the next tick.
                stop.set()
            if batch := self._take(replay):
                return batch
        raise StopAsyncIteration

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    @_exit.delayed()
    def _take(self, replay: _native.Replay) -> Rows:
        """The batch is empty if its ticks complete no row."""
        if self._joiner:
            batch, late = replay.take_rows(self._joiner)
            batch = batch.select(self._columns)
        else:
            batch, late = replay.take()
            batch = with_columns(batch, self._columns)
        warn_of_late(late, self._columns)
        return HeldRows(batch)
