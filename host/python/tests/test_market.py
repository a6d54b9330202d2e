"""Books, quotes, their bars and replays as frames."""

import asyncio
import threading

import pandas as pd
import pytest
from support import START_NS
from zepto_client import GapWarning, InputError

SECOND = 10**9


@pytest.fixture
def levels(db):
    rows = [(0, "bid", 100, 2), (0, "ask", 101, 3), (1, "bid", 99, 4), (130, "bid", 100, 0)]
    frame = pd.DataFrame(rows, columns=["time", "kind", "price", "size"])
    db.write(frame.assign(time=START_NS + frame["time"] * SECOND), symbol="A")
    return db


def test_book_asks_what_the_ticks_are_and_warns_without_its_beginning(levels):
    with pytest.raises(InputError, match='book="top" or "levels"') as refused:
        levels.book("A")
    assert refused.value.argument == "book"
    with pytest.warns(GapWarning, match="beginning"):
        book = levels.book("A", START_NS + 2 * SECOND, book="levels").to_pandas()
    expected = [["bid", 1, 100, 2], ["bid", 2, 99, 4], ["ask", 1, 101, 3]]
    assert book.drop(columns="orders").values.tolist() == expected


@pytest.mark.filterwarnings("ignore::zepto_client.GapWarning")
def test_quotes_and_their_bars_follow_the_book(levels):
    quotes = levels.quotes("A", book="levels").to_pandas()
    assert quotes[["bid", "bid_size", "ask"]].values.tolist() == [[100, 2, 101], [99, 4, 101]]
    assert len(levels.quotes("A", interval="1s", book="levels")) == 131
    bars = levels.ohlcv("A", price="mid", fill="previous", book="levels").to_pandas()
    assert bars[["close", "ticks"]].values.tolist() == [[100.5, 1], [100.5, 0], [100, 1]]


@pytest.mark.parametrize(
    "call",
    [
        lambda db: db.book("A", book="level"),
        lambda db: db.book("A", depth=0),
        lambda db: db.ohlcv("A", fill="ffill"),
        lambda db: db.quotes("A", offset="1s"),
        lambda db: db.last_n("A", -1),
        lambda db: db.replay("A", speed=0),
    ],
)
def test_wrong_argument_is_named(levels, call):
    with pytest.raises(InputError) as refused:
        call(levels)
    assert refused.value.argument in str(refused.value)


def test_replay_is_the_sorted_scan(db):
    rows = pd.RangeIndex(20_000)
    symbols = [f"S{row % 7}" for row in rows]
    frame = {"time": START_NS + rows % 997, "symbol": symbols, "price": rows, "size": rows}
    db.write(pd.DataFrame(frame), order="forward")
    expected = db.ticks().to_pandas().sort_values(["time", "symbol", "sequence"], ignore_index=True)

    async def read():
        return [batch.to_pandas() async for batch in db.replay()]

    for batches in ([batch.to_pandas() for batch in db.replay()], asyncio.run(read())):
        assert pd.concat(batches, ignore_index=True).equals(expected)


def test_wait_of_a_slow_replay_ends_when_it_is_cancelled_or_closed(levels):
    replay = levels.replay("A", speed=1e-6)
    assert len(next(replay)) == 2

    async def wait():
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(anext(replay), 0.1)

    asyncio.run(wait())
    threading.Timer(0.1, replay.close).start()
    assert list(replay) == []
