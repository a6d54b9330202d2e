"""Tables with fields."""

import asyncio
import itertools
import pickle
import random
import struct
from decimal import Decimal

import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from support import START_NS
from zepto_client import InputError, WriteWarning
from zepto_client._rows import HeldRows

NAMES = (f"t{number}" for number in itertools.count())
WIDE = {name: 0 for name in "abcdefg"}


def table_with(db, fields):
    name = next(NAMES)
    db.create_table(name, fields=fields)
    return name


def wide_rows(numbers):
    times = [START_NS + number for number in numbers]
    return {"ts_ns": times, "symbol": ["A"] * len(times), **{name: list(numbers) for name in WIDE}}


def random_column(draw, holds, rows):
    def value():
        units = draw.randrange(-(2**63), 2**63) >> draw.randrange(64)
        if holds is float:
            return struct.unpack("d", struct.pack("q", draw.randrange(-(2**63), 2**63)))[0]
        return units if holds == 0 else Decimal(units).scaleb(-holds)

    empty = draw.choice([0, 0, 0.3, 1])
    of = {float: pa.float64(), 0: pa.int64()}.get(holds) or pa.decimal128(19, holds)
    return pa.array([None if draw.random() < empty else value() for _ in range(rows)], of)


@pytest.mark.parametrize("seed", range(25))
def test_random_frame_comes_back(db, seed):
    draw = random.Random(seed)
    count = 256 if seed == 0 else draw.randint(1, 13)
    fields = {f"f{it}": draw.choice([0, 2, 9, 18, float]) for it in range(count)}
    rows = 30 if seed == 0 else draw.choice([1, 50, 5000])
    times = [START_NS + draw.randrange(rows) for _ in range(rows)]
    frame = pa.table(
        {
            "symbol": [draw.choice("ABC") for _ in range(rows)],
            "time": pa.array(times, pa.timestamp("ns", "UTC")),
            **{name: random_column(draw, holds, rows) for name, holds in fields.items()},
        }
    )
    table = table_with(db, fields)
    assert db.write(frame, table=table).stored == rows
    assert db.write(frame, table=table, overlap="skip").stored_before == rows
    assert len(db.rows(table)) == rows

    def ordered(found):
        found = found.cast(frame.schema).sort_by([("symbol", "ascending"), ("time", "ascending")])
        # As text, NaN equals itself.
        return [repr(column.to_pylist()) for column in found.drop_columns("time").columns]

    assert ordered(db.rows(table).to_arrow()) == ordered(frame)
    replayed = [batch.to_arrow().cast(frame.schema) for batch in db.replay(table=table)]
    assert ordered(pa.concat_tables(replayed)) == ordered(frame)


def test_bars_of_pandas_and_polars_come_back_and_resample_as_in_pandas(db):
    draw = random.Random(1)
    index = pd.date_range("2024-03-08", periods=3000, freq="5min", tz="America/New_York")
    columns = {name: [draw.randrange(9000, 11000) / 100 for _ in index] for name in "OHLC"}
    frame = pd.DataFrame(columns | {"Volume": [draw.randrange(10**12) for _ in index]}, index)
    frame.columns = ["Open", "High", "Low", "Close", "Volume"]
    table = table_with(db, ["open", "high", "low", "close", "volume:0"])
    db.write(frame, symbol="A", table=table)
    back = db.rows(table, "A").to_pandas()
    assert back.iloc[:, 2:].to_numpy().tolist() == frame.to_numpy().tolist()
    assert back["volume"].dtype == "int64"

    how = {"Open": "first", "High": "max", "Low": "min", "Close": "last", "Volume": "sum"}
    days = db.ohlcv("A", "1d", timezone="America/New_York", table=table).to_pandas()
    expected = frame.resample("1D").agg(how)
    assert days[[*map(str.lower, how)]].to_numpy().tolist() == expected.to_numpy().tolist()
    assert days["start"].tolist() == expected.index.tolist() and days["vwap"].isna().all()

    renamed = db.rows(table).to_polars().rename({"open": "o"}).with_columns(symbol=pl.lit("B"))
    db.write(renamed, table=table, map_fields={"open": "o"})
    last = db.last_rows(table).to_pandas()
    assert last["symbol"].tolist() == ["A", "B"] and set(last["open"]) == {frame["Open"].iloc[-1]}


def test_value_that_does_not_fit_or_has_no_field_stores_nothing(db):
    table = table_with(db, "rate:4")
    frame = {"ts_ns": range(START_NS, START_NS + 200_000), "rate": [0.5] * 199_999 + [0.00001]}
    with pytest.raises(InputError, match=r"row 200000.*round=True.*rate:4 = 0.00001"):
        db.write(frame, symbol="A", table=table)
    with pytest.raises(InputError, match="no field for the column `other`"):
        db.write({"ts_ns": [START_NS], "rate": [1], "other": [1]}, symbol="A", table=table)
    assert len(db.rows(table)) == 0
    with pytest.raises(InputError, match="field rate already"):
        db.add_fields(table, {"rate": float})
    with pytest.raises(InputError, match="no fields"):
        db.rows(0)
    with pytest.raises(InputError, match="no kinds"):
        db.subscribe(table=table, kinds="trade")


def test_rows_are_split_pickled_and_followed(db):
    table = table_with(db, WIDE)
    db.write(wide_rows(range(100)), table=table)
    stored = db.rows(table, "A", columns=["g"])
    db.add_fields(table, "later")
    db.write(wide_rows(range(100, 103)), table=table)
    parts = [pickle.loads(pickle.dumps(part)).to_arrow() for part in stored.splits(rows=50)]
    assert len(parts) > 1 and pa.concat_tables(parts)["g"].to_pylist() == list(range(100))
    assert stored.to_dask(rows=50)["g"].sum().compute() == sum(range(100))

    async def follow():
        found = []
        async with db.subscribe("A", table=table, position=stored.position()) as rows:
            while len(found) < 3:
                found += (await anext(rows)).to_arrow().select(["g", "later"]).to_pylist()
        return found

    assert asyncio.run(follow()) == [{"g": number, "later": None} for number in range(100, 103)]
    assert db.delete("A", table=table) == 103


def test_table_is_a_view_in_sql_beside_the_ticks(db):
    db.create_table("signals", fields={"kind": 0, "order": float, "x": 2, "y": 2})
    times = [START_NS + number for number in range(1000)]
    signals = {"ts_ns": times, "symbol": ["A", "B"] * 500, "kind": [3] * 1000, "order": range(1000)}
    db.write(signals, table="signals")
    db.write({"ts_ns": [START_NS + 11], "price": [7], "size": [1]}, symbol="A")
    joined = db.sql('select "order", price from trades asof join signals using (symbol, time)')
    assert joined.to_arrow().to_pylist() == [{"order": 10, "price": 7}]
    time = pd.Timestamp(START_NS + 990, tz="UTC")
    some = db.sql("from Signals where symbol = 'B' and time >= ? and kind = 3", [time])
    assert (len(some), some.ticks_read) == (5, 5)
    assert db.sql("select count(*) from signals").to_arrow()[0][0].as_py() == 1000
    assert len(db.sql("from signals", frames={"signals": {"a": [1]}})) == 1


def test_question_about_trades_is_refused_for_rows(db):
    name = table_with(db, WIDE)
    db.write(wide_rows(range(3)), table=name)
    for ask in (db.last, db.vwap, db.trades, lambda *it, table: db.last_n(*it, 2, table=table)):
        with pytest.raises(InputError, match="has rows"):
            ask("A", table=name)
    assert name in db.sql("show tables").to_arrow()["name"].to_pylist()
    with pytest.warns(WriteWarning, match="3 rows fell into"):
        assert db.write(wide_rows(range(3)), table=name).overlapping == 3


@pytest.mark.parametrize("rows", [0, 3, 70_000])
def test_frame_of_pandas_equals_that_of_the_same_arrow_table(db, rows):
    draw = random.Random(rows)
    fields = {"a": 0, "b": 0, "c": 2, "d": 18, "e": float}
    name = table_with(db, fields)
    columns = {field: random_column(draw, holds, rows) for field, holds in fields.items()}
    columns["a"] = pa.array(range(rows), pa.int64())
    columns["b"] = pa.array([2**62 + it if it else None for it in range(rows)], pa.int64())
    symbols = pa.array([f"S{it % 3}" for it in range(rows)], pa.string())
    times = pa.array(range(START_NS, START_NS + rows), pa.int64())
    db.write(pa.table({"ts_ns": times, "symbol": symbols, **columns}), table=name)
    frame = db.rows(name).to_pandas()
    expected = HeldRows(db.rows(name).to_arrow()).to_pandas()
    pd.testing.assert_frame_equal(frame, expected, check_exact=True)
    frame.iloc[:1, 1:] = frame.iloc[-1:, 1:]
    assert frame["a"][:1].tolist() == expected["a"][-1:].tolist()
