"""Frames and files go in as they are meant, or not at all."""

import datetime as dt
import gzip
import pickle
import re
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import duckdb
import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from support import START_NS, TIME, TOP, assert_same, generate, one
from zepto_client import InputError, ReadOptions, WriteError, WriteWarning

FRAMES = {
    "pyarrow": lambda table: table,
    "slices": lambda table: pa.Table.from_batches(table.to_batches(777)),
    "stream": lambda table: table.to_reader(5000),
    "pandas": lambda table: table.to_pandas(),
    "objects": lambda table: table.to_pandas().astype(object),
    "categories": lambda table: table.to_pandas().astype(
        {"symbol": "category", "price": "category"}
    ),
    "indexes": lambda table: table.to_pandas().set_index(["time", "symbol"]),
    "unnamed index": lambda table: table.to_pandas().set_index("time").rename_axis(None),
    "other columns": lambda table: table.to_pandas().assign(note=object(), z=1j),
    "polars": pl.DataFrame,
    "polars objects": lambda table: pl.DataFrame(table).with_columns(
        note=pl.Series([object()] * len(table))
    ),
    "lazy": lambda table: pl.LazyFrame(table).cast({"kind": pl.Categorical, "size": pl.Int32}),
    "struct": lambda table: pl.DataFrame(table).select(data=pl.struct(pl.all())),
    "duckdb": duckdb.from_arrow,
}


@pytest.mark.parametrize("kind", FRAMES)
def test_every_kind_of_frame_comes_back_equal(db, kind):
    table = generate(30_000)
    assert db.write(FRAMES[kind](table)).stored == len(table)
    assert_same(db.ticks(), table)


def test_frame_that_runs_backward_is_turned_with_a_warning(db):
    table = generate(30_000)
    with pytest.warns(WriteWarning, match="order='forward' or order='backward'"):
        db.write(pl.DataFrame(table).reverse())
    assert_same(db.ticks(), table)


def test_numbers_are_labels_and_no_positions(db):
    frame = pd.DataFrame([[START_NS, 77, 5, 3]])
    db.write(frame, symbol="ES", columns={"time": 0, "price": 2, "size": 3})
    assert (db.last("ES").price, db.last("ES").size) == (5, 3)


def test_local_times_pass_both_changes_of_the_clocks(db):
    frame = generate(80_000, step_ns=600 * 10**9 + 1).to_pandas()
    local = frame.assign(time=frame.time.dt.tz_convert("America/Chicago").dt.tz_localize(None))
    with pytest.warns(WriteWarning, match="occurs twice"):
        db.write(local, timezone="America/Chicago")
    assert_same(db.ticks(), frame)


def test_many_different_texts_keep_their_rows(db):
    table = generate(80_000, [f"S{number}" for number in range(3000)])
    db.write(table.to_pandas().astype({"symbol": "category", "size": str}))
    assert_same(db.ticks(), table)


@pytest.mark.parametrize("seed", range(8))
def test_frame_with_any_types_and_holes_is_read_as_its_parquet_file(db, tmp_path, seed):
    random, table = np.random.default_rng(seed), generate(25_000, step_ns=10**6, seed=seed)
    texts = [pa.large_string(), pa.string_view(), pa.dictionary(pa.int8(), pa.string())]
    types = {
        "symbol": texts,
        "kind": texts,
        "time": [pa.timestamp("ms", "Asia/Tokyo"), pa.int64(), pa.string()],
        "price": [pa.float32(), pa.decimal64(12, 4), pa.decimal128(38, 18), pa.decimal256(40, 4)],
        "size": [pa.int16(), pa.uint16(), pa.uint32(), pa.uint64(), pa.decimal32(9, 1)],
    }

    def changed(name):
        rows = pa.array(np.arange(len(table)), mask=random.random(len(table)) < 0.01)
        return table[name].take(rows).cast(types[name][random.integers(len(types[name]))])

    frame = pa.table({name: changed(name) for name in types}).slice(seed)
    pq.write_table(frame, tmp_path / "same.parquet")
    with pytest.warns(WriteWarning, match="malformed rows skipped"):
        written = db.write(frame, skip_bad=True, round=True)
    with pytest.warns(WriteWarning):
        fed = db.feed(tmp_path / "same.parquet", skip_bad=True, round=True, table=10 + seed)
    assert written == fed and written.stored > 23_000
    assert_same(db.ticks(), db.ticks(table=10 + seed))


CHICAGO = {"timezone": "America/Chicago"}
LOCAL = np.array(["2024-07-01T08:30"], "datetime64[s]")
QUOTE = {"price": None, "size": None, "bid": [1.5], "ask": [np.nan]}


@pytest.mark.parametrize(
    ("changes", "advice", "options"),
    [
        ({"price": [1.5000000001]}, "round=True", {"round": True}),
        ({"time": LOCAL}, "timezone='UTC'", CHICAGO),
        ({"time": LOCAL, "flags": [0], "user_0": [0], "user_1": [0]}, "timezone=", CHICAGO),
        ({"time": ["2024-07-01 08:30"]}, "timezone=", CHICAGO),
        ({"date": [dt.date(2024, 7, 1)], "time": [dt.time(8, 30)]}, "timezone=", CHICAGO),
        ({"time": [START_NS // 10**6]}, "time_unit=", {"time_unit": "ms"}),
        ({"time": [START_NS / 10**9]}, "time_unit=", {"time_unit": "s"}),
        ({"symbol": None}, "symbol='NAME'", {"symbol": "ES"}),
        ({"price": None, "a,b": [1.5]}, "columns={'price': 'NAME'}", {"columns": {"price": "a,b"}}),
        ({"time": pd.PeriodIndex(LOCAL, freq="ns")}, "timezone=", CHICAGO),
        ({"side": [-1]}, "ignore='side'", {"ignore": "side"}),
        ({"ms": [0]}, "ignore='ms'", {"ignore": "ms"}),
        (QUOTE, "empty_side='unchanged'", {"empty_side": "unchanged"}),
    ],
)
def test_guess_is_refused_with_the_argument_that_helps(db, changes, advice, options):
    with pytest.raises(InputError, match=re.escape(advice)):
        db.write(one(**changes))
    db.write(one(**changes), **options)
    tick = db.last("ES", kinds="all")
    assert (len(db.ticks()), tick.time_ns, tick.price) == (1, START_NS, Decimal("1.5"))


@pytest.mark.parametrize(
    ("changes", "options", "cause"),
    [
        ({"time": pa.array([START_NS // 10**6], TIME)}, {}, "before 1973.*time_unit"),
        ({"time": pa.array([None], TIME)}, {}, "time is empty .NaT or null"),
        ({"time": [float(START_NS)]}, {}, "rounded"),
        ({"time": ["2300-01-01T00:00Z"]}, {}, "after 2262"),
        ({"price": [np.inf]}, {}, "not a decimal number"),
        ({"price": [[1]]}, {}, "has lists"),
        ({"size": [-1]}, {}, "negative"),
        ({"symbol": [None]}, {}, "symbol is empty"),
        ({"size": [1, 2]}, {}, "no table"),
        (QUOTE | {"ask": [2], "bid_size": [1], "ask_size": [np.nan]}, {}, "size is empty"),
        ({}, {"time_unit": "h"}, "for time_unit: write one of"),
        ({}, {"columns": {"cost": "price"}}, "not one of time"),
        ({}, {"table": -1}, "0 to 255"),
    ],
)
def test_wrong_input_is_named(db, changes, options, cause):
    with pytest.raises(InputError, match=cause):
        db.write(one(**changes), **options)


def test_bad_last_row_keeps_all_rows_out(db):
    frame = generate(150_000).to_pandas()
    frame.loc[149_999, "price"] = np.nan
    with pytest.raises(InputError, match="row 150000: .*NaN.*skip_bad=True.*nothing was written"):
        db.write(frame)
    assert len(db.ticks()) == 0
    with pytest.warns(WriteWarning, match="1 malformed") as warnings:
        assert db.write(frame, skip_bad=True).skipped == 1
    assert warnings[0].filename == __file__
    assert_same(db.ticks(), frame[:-1])


def test_halves_of_two_exchanges_keep_all_rows_out(db):
    halves = [generate(70_000).append_column("exchange", [[it] * 70_000]) for it in ("cme", "ice")]
    with pytest.raises(InputError, match="ignore='exchange'"):
        db.write(pa.concat_tables(halves))
    assert len(db.ticks()) == 0


@pytest.mark.parametrize("make", [dict, pd.DataFrame])
def test_time_without_a_zone_is_refused_among_others(db, make):
    times = [pd.Timestamp(START_NS + 1, tz="UTC"), pd.Timestamp(START_NS + 2)]
    frame = make({"time": times, "price": [1, Decimal("1.5")], "size": [1, 1]})
    with pytest.raises(InputError, match="row 2.*timezone="):
        db.write(frame, symbol="ES")
    db.write(frame, symbol="ES", timezone="UTC")
    assert db.last("ES").time_ns == START_NS + 2


def test_write_appends_unless_the_frame_is_remembered(db):
    table = generate(100, seed=77)
    with pytest.warns(WriteWarning, match="100 rows fell into.*overlap='skip'"):
        assert [db.write(rows).stored for rows in (table, table[:0], table)] == [100, 0, 100]
    db.delete(all_symbols=True)
    db.write(table[:60], once=True)
    with pytest.warns(WriteWarning, match="continues after row 60.*again=True"):
        assert db.write(table, once=True).stored_before == 60
    with pytest.raises(InputError, match="stored twice.*again=True"):
        db.write(table[:80], once=True)
    assert_same(db.ticks(), table)
    with pytest.warns(WriteWarning, match="fell into"):
        assert db.write(table, once=True, again=True).stored == 100


def test_frame_that_the_cluster_has_forgotten_is_stored_once(cluster, tmp_path):
    db, table = cluster.start("--journal", "off"), generate(100)
    db.write(table[:60], once=True)
    db.write(table, once=True, table=20)
    db.delete(all_symbols=True, table=20)
    # Their rows are stored before, so these files take positions and no producers.
    times, others = range(START_NS, START_NS + 256), range(1, 17)
    for time in times:
        (tmp_path / f"{time}.csv").write_text(f"time,symbol,price,size\n{time},X,1,1\n")

    def fill(other):
        db.write(pd.DataFrame({"time": times, "symbol": "X", "price": 1, "size": 1}), table=other)
        db.feed(tmp_path.glob("*.csv"), table=other, overlap="skip")

    with ThreadPoolExecutor(len(others)) as pool:
        list(pool.map(fill, others))
    written = db.write(table, once=True)
    assert (written.stored_before, written.stored) == (60, 40)
    with pytest.warns(WriteWarning, match="continues after row 100"):
        db.write(table, once=True)
    assert_same(db.ticks(), table)
    assert db.write(table[99:], once=True).stored == 1, "an equal trade in another frame"

    with pytest.raises(InputError, match="a deletion covers 100 of its rows"):
        db.write(table, once=True, table=20)
    assert len(db.ticks(table=20)) == 0
    first, second = (one(time=[START_NS + step * 10**17]) for step in (1, 2))
    db.write(first, once=True, table=20, overlap="skip")
    assert db.write(second, once=True, table=20).stored == 1, "it follows a later tick"


def test_write_skips_or_replaces_what_is_stored(db):
    table = generate(100, seed=78)
    db.write(table[:60])
    skipped = db.write(table, overlap="skip")
    assert (skipped.stored, skipped.stored_before) == (40, 60)
    assert db.write(table, overlap="replace").replaced == 100
    assert_same(db.ticks(), table)
    with pytest.raises(InputError, match="append, skip or replace"):
        db.write(table, overlap="merge")


def test_stray_row_replaces_only_the_times_that_are_named(db):
    def write(times, **options):
        frame = {"time": [f"2024-07-0{it}:00Z" for it in times], "price": [1] * len(times)}
        return db.write(frame | {"size": frame["price"]}, symbol="X", **options)

    write(["1T10:00", "1T11:00", "1T12:00"])
    second = ["1T09:00", "2T10:00", "2T11:00"]
    with pytest.warns(WriteWarning) as caught:
        assert write(second, overlap="replace").replaced == 0
    added, spared = (str(warning.message) for warning in caught)
    assert "1 row outside of the replaced" in added and "lie among its rows" in spared
    times = {"replace_from": dt.datetime(2024, 7, 1, 11, 30), "replace_to": "2024-07-03"}
    dry = write(second, overlap="replace", dry_run=True, **times)
    assert (dry.replaced, dry.stored) == (3, 0)
    with pytest.raises(InputError, match="dry_run"):
        write(second, dry_run=True)
    written = write(second, overlap="replace", **times)
    assert (written.replaced, written.stored, written.stored_before) == (3, 2, 1)


def test_all_columns_survive_pandas(db):
    words = {"flags": [4], "user_0": np.uint64([2**64 - 1]), "user_1": [2**53 + 1], "kind": [200]}
    db.write(one(received=[START_NS + 1], price=[Decimal("9223372036.854775807")], **words))
    db.write(db.ticks(columns="all").to_pandas(decimals=True), table=1)
    first, copy = (
        db.ticks(columns="all", table=it).to_polars().drop("table_id", "sequence") for it in (0, 1)
    )
    assert copy.equals(first) and copy["user_0", "user_1"].row(0) == (2**64 - 1, 2**53 + 1)


def test_feed_continues_after_a_bad_line(db, tmp_path):
    def save(price):
        lines = f"time,price,size\n2024-07-01 08:30,1,1\n2024-07-01 08:31,{price},1\n"
        (tmp_path / "ticks.gz").write_bytes(gzip.compress(lines.encode()))

    save("x")
    with pytest.raises(WriteError, match="ticks.gz:3: price") as error:
        db.feed(tmp_path, symbol="ES", **CHICAGO)
    assert pickle.loads(pickle.dumps(error.value)).written.stored == 1
    save(3)
    with pytest.warns(WriteWarning, match="continues after row 1"):
        db.feed(tmp_path, symbol="ES", **CHICAGO)
    assert db.vwap("ES", start=START_NS) == 2
    with pytest.raises(InputError, match="cannot open"):
        db.feed(tmp_path / "none.csv")


def test_rows_are_chosen_mapped_scaled_and_deleted_by_id(db):
    frame = pd.DataFrame({"time": START_NS, "type": list("TTBT"), "id": range(4), 1: list("NPNN")})
    frame = frame.assign(symbol="ES", price=5, size=[1, 2, 3, 4], note="x")
    with pytest.warns(WriteWarning, match="1 x row whose column `1` is not `N`"):
        written = db.write(frame, where="1=N", map_kinds={"T": "trade", "B": "bid"}, size_scale=100)
    assert (written.stored, written.ignored_columns) == (3, ("note",))
    assert db.delete("ES", trade_id=3) == 1
    stored = db.ticks().to_pandas()
    assert list(zip(stored["kind"], stored["size"], strict=True)) == [("trade", 100), ("bid", 300)]
    with pytest.raises(InputError, match="COLUMN=VALUE"):
        db.write(frame, where=["size>=2"])


def test_every_flag_in_a_message_of_the_reader_is_an_argument():
    sources = "".join(file.read_text() for file in (TOP / "host/clients/feed/src").rglob("*.rs"))
    names = {it.replace("-", "_") for it in re.findall(r'Flag::\w+\("([a-z-]+)', sources)}
    arguments = {*ReadOptions.__annotations__, "complete", "again", "overlap", "table"}
    assert len(names) > 10 and names <= arguments
    # A whole command is the same in any language.
    assert not re.findall(r" --[a-z]+", re.sub(r"`zepto-host [^`]*`", "", sources))


def test_errors_have_fields_and_keep_the_words_of_the_user(db, tmp_path):
    (path := tmp_path / "a --round b.csv").write_text(f"time,price,size\n{START_NS},x,1\n")
    with pytest.raises(WriteError, match=path.name) as error:
        db.feed(path, symbol="ES")
    assert (error.value.file, error.value.row, error.value.value) == (str(path), 2, "x")
    with pytest.raises(InputError) as error:
        db.write(one(price=["x"]))
    copy = pickle.loads(pickle.dumps(error.value))
    assert (copy.file, copy.row, copy.value, copy.is_transient) == (None, 1, "x", False)
    with pytest.raises(InputError, match="ignore='my price'"):
        db.write(one(**{"my price": [[1]]}), columns={"price": "my price"})


@pytest.mark.parametrize(
    ("options", "argument"),
    [
        ({"time_unit": "h"}, "time_unit"),
        ({"time_unit": "s", "time_format": "%s"}, "time_unit"),
        ({"day_start": "18:00"}, "date"),
        ({"symbol": ""}, "symbol"),
        ({"table": -1}, "table"),
    ],
)
def test_wrong_argument_is_a_field(db, options, argument):
    with pytest.raises(InputError, match=argument) as error:
        db.write(one(), **options)
    assert error.value.argument == argument


def test_name_hides_a_prefix_only_while_it_has_ticks(db):
    with pytest.warns(WriteWarning, match="ends with a star"):
        db.write(generate(100, ["ESU4", "ESZ4", "ES*"]))
    with pytest.warns(UserWarning, match="not read as a prefix"):
        named = len(db.ticks("ES*").to_pandas())
    assert [len(db.ticks("ES*", star=it)) for it in ("name", "prefix")] == [named, 100]
    db.delete("ES*")
    assert 0 < len(db.ticks("ES*").to_pandas()) == 100 - named
    assert len(db.sql("from ticks where symbol = 'ES*'").to_pandas()) == 0


def test_small_writes_share_one_producer(db):
    def write(numbers):
        for number in numbers:
            frame = {"time": [START_NS + number], "symbol": ["A"], "price": [1.0], "size": [1]}
            assert db.write(frame).stored == 1

    def control_records():
        return sum(it["slots_taken"] - it["appended"] for it in db.status()["shards"])

    before = control_records()
    write(range(1100))
    assert len(db.ticks("A").to_pandas()) == 1100
    assert control_records() - before < 100
