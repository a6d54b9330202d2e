"""Subscriptions deliver each tick once, with and without asyncio."""

import asyncio
import threading

import pandas as pd
import pyarrow as pa
import pytest
import zepto_client
from support import assert_same, generate, one


def test_stored_ticks_come_first_and_new_symbols_follow(db):
    stored, new = generate(50_000, ["ES", "p:1"]), generate(50_000, ["ES", "p:2"])
    db.write(stored)
    with db.subscribe(["ES", "p:*"], start=0) as subscription:
        assert not subscription.caught_up
        db.write(new)
        db.write(one(symbol=["other"]))
        frames = []
        for batch in subscription:
            frames.append(batch.to_pandas())
            if sum(map(len, frames)) >= 100_000:
                break
        assert subscription.get(timeout=0.1) is None and subscription.caught_up
    assert_same(pd.concat(frames), pa.concat_tables([stored, new]))


def test_cancelled_waits_lose_no_tick(db):
    table = generate(300, [f"new:{number}" for number in range(100)])

    async def read():
        frames, subscription = [], db.subscribe("new:*")
        writing = asyncio.to_thread(list, map(db.write, table.to_batches(10)))
        writing = asyncio.create_task(writing)
        for turn in range(10**9):
            waiting = asyncio.ensure_future(anext(subscription))
            await asyncio.sleep(turn % 20 / 2000)
            waiting.cancel()
            await asyncio.wait([waiting])
            frames += [] if waiting.cancelled() else [waiting.result().to_pandas()]
            if sum(map(len, frames)) >= len(table):
                await writing
                return pd.concat(frames)

    assert_same(asyncio.run(read()), table)


def test_close_ends_a_loop_that_waits(db, node):
    async def read(subscription):
        return [batch async for batch in subscription]

    for loop in (list, lambda subscription: asyncio.run(read(subscription))):
        client = zepto_client.connect(node.address)
        subscription = client.subscribe("quiet", create=True)
        threading.Timer(0.1, client.close).start()
        assert loop(subscription) == []
        with pytest.raises(zepto_client.ClosedError):
            client.symbols()


def test_deletion_of_one_tick_is_a_warning(db):
    db.write(one(symbol=["ES"]))
    with db.subscribe("ES") as subscription:
        assert db.delete("ES", kinds="ask") == 0
        assert db.delete("ES", sequence=db.last("ES").sequence) == 1
        with pytest.raises(zepto_client.DeletionWarning, match="1 tick of ES"):
            subscription.get(timeout=60)


def test_warning_that_is_raised_hides_no_other_deletion(db):
    db.write(generate(100))
    position = db.subscribe().position()
    db.delete("ES"), db.delete("NQ")
    subscription = db.subscribe(position=position)
    for name in ("ES", "NQ"):
        with pytest.raises(zepto_client.DeletionWarning, match=name):
            subscription.get(0)
