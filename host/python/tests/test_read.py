"""Ticks and answers come out exact."""

import datetime as dt
import json
import pickle
from zoneinfo import ZoneInfo

import duckdb
import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.csv
import pytest
from support import COLUMNS, START_NS, assert_same, generate, one, shared
from zepto_client import InputError, LateTimeWarning, UnknownSymbolError


@pytest.mark.parametrize(
    "time",
    [
        "2024-07-01 08:30",
        "2024-07-01T13:30:00Z",
        START_NS,
        np.int64(START_NS),
        dt.datetime.fromisoformat("2024-07-01 08:30"),
        dt.datetime(2024, 7, 1, 22, 30, tzinfo=ZoneInfo("Asia/Tokyo")),
        pd.Timestamp(START_NS, tz="UTC"),
        np.datetime64("2024-07-01T08:30"),
    ],
    ids=repr,
)
def test_any_kind_of_time_is_the_same_moment(db, time):
    db.write({"time": [START_NS - 1, START_NS], "price": [1, 2], "size": [1, 1]}, symbol="ES")
    zone = ZoneInfo("America/Chicago")
    assert (db.vwap("ES", end=time, timezone=zone), db.vwap("ES", time, timezone=zone)) == (1, 2)


def test_bounds_keep_their_nanoseconds(db):
    db.write(one())
    for end in (pd.Timestamp(START_NS + 1), np.datetime64(START_NS + 1, "ns")):
        assert len(db.ticks("ES", np.datetime64("2024-07"), end)) == 1


@pytest.mark.parametrize(
    "wrong",
    [
        {"start": START_NS // 10**9},
        {"start": pd.NaT},
        {"end": np.datetime64("NaT", "s")},
        {"start": "2024-07-02", "end": dt.date(2024, 7, 1)},
        {"start": "2024-11-03 01:30", "timezone": "America/Chicago"},
        {"timezone": "Mars", "start": "2024-07-01"},
        {"kinds": "trades"},
        {"kinds": []},
        {"columns": ["px"]},
        {"table": 256},
    ],
    ids=str,
)
def test_wrong_argument_is_named(db, wrong):
    with pytest.raises(InputError, match=next(iter(wrong))):
        db.ticks(**wrong)


def test_symbols_are_names_and_prefixes(db):
    db.write(generate(100, ["a:1", "a:2", "b:1", "c"]))
    for symbols, names in [("a:*", "a:1 a:2"), (["a:*", "c", "a:1"], "a:1 a:2 c"), ([], "")]:
        for rows in (db.ticks(symbols), db.summary(symbols), db.last_ticks(symbols)):
            assert (
                set(rows.to_pandas().symbol) == set(rows.to_polars()["symbol"]) == {*names.split()}
            )
    for call in (db.ticks, db.vwap, db.last, db.ohlcv, db.summary, db.subscribe, db.delete):
        with pytest.raises(UnknownSymbolError, match="nothing") as error:
            call("nothing")
        assert error.value.reason == "unknown symbol"


def test_ticks_are_one_cut_for_every_reader(db):
    db.write(table := generate(1000))
    ticks = db.ticks()
    db.write(generate(100, ["ES", "later"]))
    assert_same(ticks, table)
    assert len(ticks) == len(pa.table(ticks)) == len(pl.DataFrame(ticks)) == 1000
    assert duckdb.sql("select sum(size) from ticks").fetchall() == [(500_500,)]


def test_table_of_arrow_can_be_grouped_and_saved(db, tmp_path):
    db.write(generate(200_000))
    db.write(one(), kind=200)
    table = db.ticks().to_arrow()
    assert table["symbol"].num_chunks > 1
    assert len(table.group_by(["symbol", "kind"]).aggregate([("size", "sum")])) == 10
    with pa.ipc.new_file(tmp_path / "ticks", table.schema) as file:
        file.write(table)
    assert pa.ipc.open_file(tmp_path / "ticks").read_all() == table


def test_times_after_2262_are_null_with_a_warning(db, tmp_path):
    now, late = "2024-07-01T00:00Z", "2300-01-01T00:00Z"
    (tmp_path / "x").write_text(f"time,received,price,size\n{now},{late},1,1\n{late},{now},1,1\n")
    db.feed(tmp_path / "x", symbol="ES")
    for column, read in [
        ("time", db.ticks),
        ("received", lambda: db.ticks(columns="received")),
        ("time", db.last_ticks),
        ("last_time", db.summary),
        ("start", lambda: db.ohlcv("ES", "1d")),
        ("time", lambda: db.sql("select time from ticks where time is null")),
        ("time", lambda: db.subscribe("ES", start=late).get()),
    ]:
        with pytest.warns(LateTimeWarning, match="for 1 of the") as seen:
            assert read().to_arrow()[column].null_count == len(seen) == 1
    assert (db.last("ES").time.year, len(db.ticks(columns="price").to_arrow())) == (2300, 2)


def test_frame_of_pandas_can_be_joined_and_changed(db):
    db.write(generate(100, ["z", "y", "x", "w"]))
    frame, others = db.ticks("z").to_pandas(), db.ticks().to_pandas().sort_values("time")
    assert pd.merge_asof(frame, others, on="time", by="symbol").price_y.notna().all()
    frame.iloc[0] = frame.iloc[1]
    assert frame.duplicated().sum() == 1


def test_bars_are_those_of_pandas_across_a_change_of_the_clocks(db):
    db.write(table := generate(9000, ["ES"], step_ns=3600 * 10**9))
    trades = table.to_pandas().query("kind == 'trade'").set_index("time")
    expected = trades.tz_convert("America/Chicago").price.resample("1D").ohlc().dropna()
    for day in ("1d", dt.timedelta(days=1), np.timedelta64(1, "D")):
        bars = db.ohlcv("ES", day, timezone="America/Chicago").to_pandas().set_index("start")
        assert bars[expected.columns].equals(expected)
    assert set(db.ohlcv("ES", "1d", offset=pd.Timedelta(hours=17)).to_pandas().start.dt.hour) == {
        17
    }
    early = {"end": "2020-01-01"}
    assert (len(db.ohlcv("ES", **early)), db.vwap("ES", **early), db.last("ES", **early)) == (
        0,
        None,
        None,
    )


def test_delete_needs_to_be_told_what(db):
    db.write(one())
    for unclear in ({}, {"symbols": []}, {"symbols": "ES", "all_symbols": True}):
        with pytest.raises(InputError):
            db.delete(**unclear)
    assert [db.delete("ES", dry_run=True), db.delete("ES"), db.delete("ES")] == [1, 1, 0]


@pytest.mark.parametrize("rows", [40, 700, 5000, 10**6])
def test_splits_have_each_tick_once(db, rows):
    db.write(generate(8000, ["long"] * 30 + [f"short{number}" for number in range(10)]))
    db.write(one(symbol=["long"], time=[2 * START_NS]))
    ticks = db.ticks(start=START_NS + 5005, kinds=["trade", "bid"])
    db.write(generate(100, ["long"]))
    parts = [part.to_pandas() for part in pickle.loads(pickle.dumps(ticks.splits(rows)))]
    assert all(0 < len(part) <= rows for part in parts)
    assert len(parts) <= 3 * len(ticks) / rows + 1
    assert_same(pd.concat(parts), ticks)


def test_split_keeps_equal_times_together(db):
    db.write(generate(100, ["ES"], step_ns=0))
    assert [len(part) for part in db.ticks().splits(10)] == [100]
    assert db.ticks(kinds="fill").splits() == []
    assert db.ticks(kinds="fill").to_dask().compute().shape == (0, 6)


@pytest.mark.parametrize("library", ["pandas", "polars"])
def test_real_file_comes_back_equal(db, library):
    path = shared("data/crypto-2024-08-08.csv.zst")
    if library == "pandas":
        frame = pyarrow.csv.read_csv(path).to_pandas()
        db.write(frame)
        frame["time"] = pd.to_datetime(frame.ts_ns, utc=True)
        assert_same(db.ticks(), frame.sort_values("time", kind="stable"))
    else:
        exact = {"price": pl.Decimal(19, 9), "size": pl.Decimal(20, 9)}
        frame = pl.read_csv(path, schema_overrides=exact)
        db.write(frame)
        frame = frame.with_columns(time=pl.col("ts_ns").cast(pl.Datetime("ns", "UTC")))
        back = db.ticks(columns=COLUMNS).to_polars().cast({pl.Categorical: pl.String})
        expected = frame[COLUMNS].sort("symbol", "time", maintain_order=True)
        assert back.sort("symbol", maintain_order=True).equals(expected)
    expected = json.loads(shared("data/crypto-2024-08-08.expected.json").read_text())
    assert len(db.ticks()) == expected["total_ticks"]
    notional = db.sql("select symbol, sum(price * size) from trades group by all").to_polars()
    for symbol, right in expected["symbols"].items():
        (row,) = db.summary(symbol).to_arrow().to_pylist()
        assert right == {
            **{name: row[name] for name in ("ticks", "trades", "bids", "asks")},
            "trade_size_1e9": row["volume"] * 10**9,
            "notional_1e18": f"{dict(notional.rows())[symbol]:f}".replace(".", ""),
            "first_trade_price_1e9": row["first"] * 10**9,
            "last_trade_price_1e9": db.last(symbol).price * 10**9,
            "high_1e9": row["high"] * 10**9,
            "low_1e9": db.ohlcv(symbol).to_polars()["low"].min() * 10**9,
            "first_ts_ns": row["first_time"].value,
            "last_ts_ns": row["last_time"].value,
            "vwap_1e9_rounded_down": db.vwap(symbol) * 10**9,
        }
