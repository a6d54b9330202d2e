"""Books, quotes, their bars and replays as frames."""

import asyncio
import threading

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest
from support import START_NS, generate, one
from zepto_client import GapError, GapWarning, InputError, connect

SECOND = 10**9


@pytest.fixture
def levels(db):
    rows = [(0, "bid", 100, 2), (0, "ask", 101, 3), (1, "bid", 99, 4), (130, "bid", 100, 0)]
    frame = pd.DataFrame(rows, columns=["time", "kind", "price", "size"])
    db.write(frame.assign(time=START_NS + frame["time"] * SECOND), symbol="A")
    return db


@pytest.fixture
def lenient(node, levels):
    """A client that reads those levels, although they have no beginning."""
    with connect(node.address, allow_gaps=True) as client:
        yield client


def test_book_asks_what_the_ticks_are_and_fails_without_its_beginning(levels, lenient):
    with pytest.raises(InputError, match='book="top" or "levels"') as refused:
        levels.book("A")
    assert refused.value.argument == "book"
    with pytest.raises(GapError, match="beginning.*allow_gaps"):
        levels.book("A", book="levels")
    with pytest.warns(GapWarning, match="beginning"):
        book = lenient.book("A", START_NS + 2 * SECOND, book="levels").to_pandas()
    expected = [["bid", 1, 100, 2], ["bid", 2, 99, 4], ["ask", 1, 101, 3]]
    assert book.drop(columns="orders").values.tolist() == expected


@pytest.mark.filterwarnings("ignore::zepto_client.GapWarning")
def test_quotes_and_their_bars_follow_the_book(lenient):
    quotes = lenient.quotes("A", book="levels").to_pandas()
    assert quotes[["bid", "bid_size", "ask"]].values.tolist() == [[100, 2, 101], [99, 4, 101]]
    assert len(lenient.quotes("A", interval="1s", book="levels")) == 131
    bars = lenient.ohlcv("A", price="mid", fill="previous", book="levels").to_pandas()
    assert bars[["close", "ticks"]].values.tolist() == [[100.5, 1], [100.5, 0], [100, 1]]


@pytest.mark.filterwarnings("ignore::zepto_client.GapWarning")
def test_depth_has_the_book_of_each_interval(lenient):
    depth = lenient.depth("*", "1m", depth=2, book="levels").to_pandas()
    assert depth["time"].nunique() == 3 and set(depth["symbol"]) == {"A"}
    for time, rows in depth.groupby("time"):
        book = lenient.book("A", time, depth=2, book="levels").to_arrow().to_pydict()
        assert rows["price"].tolist() == book["price"] and rows["side"].tolist() == book["side"]


def test_monthly_bars_of_a_session_equal_those_of_pandas(db):
    times = pd.date_range("2024-02-20 00:00:01", "2024-11-10", freq="37min", tz="America/New_York")
    ticks = pd.DataFrame({"time": times, "price": range(len(times)), "size": 1})
    db.write(ticks, symbol="A")
    counted = ticks.set_index("time").between_time("09:30", "16:00", inclusive="left")
    bars = db.ohlcv("A", "1mo", session="09:30-16:00", timezone="America/New_York").to_pandas()
    months = counted["price"].resample("MS")
    assert db.ohlcv("A", np.timedelta64(1, "M")).to_arrow() == db.ohlcv("A", "1mo").to_arrow()
    assert bars["start"].tolist() == months.first().index.tolist()
    expected = months.agg(["first", "last", "count"]).values.tolist()
    assert bars[["open", "close", "ticks"]].values.tolist() == expected
    with pytest.raises(InputError, match="09:30-16:00") as refused:
        db.ohlcv("A", session="regular")
    assert refused.value.argument == "session"


def test_many_symbols_keep_their_rows_across_batches(db):
    rows = {"A": 3, "B": 30_000, "C": 2, "D": 9_000, "E": 1}
    symbols = [name for name, count in rows.items() for _ in range(count)]
    places = range(len(symbols))
    db.write({"symbol": symbols, "ts_ns": [START_NS + it for it in places], "price": [*places]})
    trades = db.trades("*").to_pandas()
    assert trades["symbol"].tolist() == symbols and trades["price"].tolist() == [*places]


def test_venue_chooses_among_the_books_and_trades_of_a_symbol(db):
    times = {"time": [START_NS, START_NS + SECOND], "exchange": ["N", "7"]}
    sides = {"bid": [50, 51], "bid_size": [1, 1], "ask": [52, 50], "ask_size": [1, 1]}
    db.write(pd.DataFrame(times | sides), symbol="A")
    db.write(pd.DataFrame(times | {"price": [52, 51], "size": [3, 4]}), symbol="A")
    assert db.book("A", venue="N").to_pandas()["price"].tolist() == [50, 52]
    assert db.quotes("A", venue="N").to_pandas()["bid"].tolist() == [50]
    assert db.trades("A", venue=7).to_pandas()["price"].tolist() == [51]
    assert db.ohlcv("A", venue=7).to_pandas()["volume"].tolist() == [4]
    with db.live_books("A", venue="N") as books:
        assert books.book("A").to_pandas()["price"].tolist() == [50, 52]
    with pytest.warns(GapWarning, match="crossed"):
        assert db.book("A").to_pandas()["price"].tolist() == [51, 50, 50, 52]


def test_us_trades_count_for_what_their_conditions_allow(db):
    conditions = [["@"], ["@", "T"], ["@", "I"], ["@", "M"]]
    frame = {"timestamp": [START_NS + n for n in range(4)], "price": [50, 51, 52, 53], "size": 10}
    frame |= {"exchange": "Q", "conditions": conditions, "tape": "C"}
    db.write(pd.DataFrame(frame), symbol="A")
    for rule, last, volume in [
        ({}, 50, 30),
        ({"extended_hours": True}, 51, 30),
        ({"all_trades": True}, 53, 40),
    ]:
        for rows in db.ohlcv("A", **rule), db.summary(**rule), db.summary("A", venue="Q", **rule):
            assert rows.to_pandas()[["high", "volume"]].values.tolist() == [[last, volume]]
        for rows in db.last_n("A", 1, **rule), db.last_ticks(**rule):
            assert rows.to_pandas()["price"].tolist() == [last]
        assert db.last("A", **rule).price == last
    assert (db.vwap("A"), db.vwap("A", all_trades=True), db.vwap("A", venue="N")) == (
        51,
        51.5,
        None,
    )
    columns = ["venue", "conditions", "sets_last", "adds_volume"]
    read = db.trades("A", with_conditions=True), db.ticks(columns=columns), db.sql("from trades")
    for rows in read:
        assert rows.to_pandas()[columns].values.tolist()[2] == ["Q", "@I", False, True]


@pytest.mark.parametrize(
    "call",
    [
        lambda db: db.book("A", venue="NYSE"),
        lambda db: db.book("A", book="level"),
        lambda db: db.book("A", depth=0),
        lambda db: db.ohlcv("A", fill="ffill"),
        lambda db: db.ohlcv("A", book="levels"),
        lambda db: db.ohlcv("A", price="mid", all_trades=True),
        lambda db: db.quotes("A", offset="1s"),
        lambda db: db.last_n("A", -1),
        lambda db: db.trades("A", after="1s"),
        lambda db: db.trades("A", with_quotes=True, after=["1s", "1000ms"]),
        lambda db: db.trades("NONE*", with_quotes=True, after=["1s", "1s"]),
        lambda db: db.trades("A", with_quotes=True, tolerance="soon"),
        lambda db: db.replay("A", speed=0),
    ],
)
def test_wrong_argument_is_named(levels, call):
    with pytest.raises(InputError) as refused:
        call(levels)
    assert refused.value.argument in str(refused.value)


def test_fill_of_more_intervals_than_memory_holds_is_refused(db):
    db.write(one(symbol=["A"]))
    with pytest.raises(InputError, match="intervals.*choose a longer interval"):
        db.ohlcv("A", "1ms", "2024-01-01", "2025-01-01", fill="previous")


@pytest.fixture
def quoted(db):
    times = [START_NS + second * SECOND for second in (0, 2, 3)]
    sizes = {"bid_size": [1, 1, 1], "ask_size": [2, 2, 2]}
    for symbol in "AB":
        quotes = {"time": times, "bid": [100, 99, 98], "ask": [101, 101, 99], **sizes}
        db.write(quotes, symbol=symbol)
    trades = {"time": times[:2], "price": [101, 100], "size": [1, 1]}
    db.write({**trades, "side": ["buy", "sell"], "trade_id": [7, 8]}, symbol="A")
    return db


def test_trades_have_the_quotes_before_and_after_them(quoted):
    later = ["500ms", pd.Timedelta(seconds=2)]
    trades = quoted.trades("A", with_quotes=True, after=later).to_arrow().to_pydict()
    assert (trades["side"], trades["id"]) == (["buy", "sell"], [7, 8])
    bids = [trades[name] for name in ("bid", "bid_500ms", "bid_2s")]
    assert bids == [[None, 100], [100, 99], [100, 98]]
    assert quoted.trades("A", with_quotes=True, tolerance="1s").to_pandas()["bid"].isna().all()
    assert quoted.trades("A").schema.names == ["symbol", "time", "price", "size", "side", "id"]
    assert quoted.trades("B", with_quotes=True).schema.names[-1] == "ask_size"


@pytest.mark.parametrize(
    "call",
    [
        lambda db, symbol: db.ohlcv(symbol, "1s"),
        lambda db, symbol: db.ohlcv(symbol, "1s", price="mid", fill="previous"),
        lambda db, symbol: db.quotes(symbol),
        lambda db, symbol: db.trades(symbol, with_quotes=True, after="1s"),
    ],
)
def test_many_symbols_have_the_rows_of_each(quoted, call):
    quoted.write(one(symbol=["C"]))
    expected = pa.concat_tables(call(quoted, name).to_arrow() for name in "ABC")
    for symbols in "*", ["C", "B", "A"], ["B*", "A", "C"]:
        assert call(quoted, symbols).to_arrow().equals(expected)
    for nothing in "X*", []:
        assert call(quoted, nothing).to_arrow().equals(expected.slice(0, 0))


def test_bars_of_many_symbols_fill_several_batches(db):
    db.write(generate(150_000, [f"S{it}" for it in range(600)], step_ns=SECOND))
    trades = db.ticks(kinds="trade").to_pandas()
    groups = trades.groupby(["symbol", trades["time"].dt.floor("1s")])
    bars = db.ohlcv("S*", "1s").to_pandas().set_index(["symbol", "start"])
    assert len(bars) > 40_000
    assert bars["high"].to_dict() == groups["price"].max().to_dict()
    assert bars.index.is_monotonic_increasing


def test_many_symbols_are_named_in_errors_and_warnings(node, db):
    bids = {"time": [START_NS, START_NS + SECOND], "kind": "bid", "price": [2, 1], "size": 1}
    for symbol in "ABCDE":
        db.write(pd.DataFrame(bids), symbol=symbol)
    with pytest.raises(InputError, match='A: .*book="top"'):
        db.quotes("*")
    with pytest.raises(GapError, match="A: .*beginning"):
        db.quotes("*", book="levels")
    warns = pytest.warns(GapWarning, match="A, B, C and 2 more: .*beginning")
    with warns, connect(node.address, allow_gaps=True) as lenient:
        assert len(lenient.quotes("*", book="levels")) == 5


def test_subscription_continues_after_the_trades_of_many_symbols(quoted):
    position = quoted.trades("*").position()
    quoted.write(one(symbol=["B"], price=[7]))
    with quoted.subscribe("*", position=position) as ticks:
        assert next(ticks).to_pandas()["price"].tolist() == [7]


def test_side_and_id_come_on_request(quoted):
    wanted = {"kinds": "trade", "columns": ["id", "side"]}
    answers = [quoted.ticks("A", **wanted), quoted.last_n("A", 5, **wanted)]
    for rows in [*answers, next(quoted.replay("A", **wanted))]:
        assert rows.to_arrow().to_pydict() == {"id": [7, 8], "side": ["buy", "sell"]}
    assert "side" not in quoted.ticks(columns="all").schema.names
    assert quoted.ticks("B", columns=["all", "side"]).to_arrow()["side"].null_count == 5


def test_view_of_quotes_reads_only_what_it_needs(quoted):
    later = pd.Timestamp(START_NS + SECOND, tz="UTC")
    result = quoted.sql("select bid from quotes where symbol = 'B' and time > ?", [later])
    assert (result.to_pandas()["bid"].tolist(), result.ticks_read) == ([99, 98], 2)
    join = """select q.bid from trades t asof join quotes q
              on t.symbol = q.symbol and t.time > q.time"""
    assert quoted.sql(join).to_pandas()["bid"].tolist() == [100]
    assert len(quoted.sql("from quotes", frames={"quotes": pd.DataFrame({"own": [1]})})) == 1


def test_view_of_quotes_asks_what_the_ticks_are(levels):
    with pytest.raises(InputError, match='A: .*book="top"'):
        levels.sql("from quotes")
    assert len(levels.sql("from quotes", book="top")) == 3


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
