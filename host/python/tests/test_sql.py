"""SQL gives the answers that DuckDB gives on a copy, and reads only what it needs."""

import datetime as dt
import random

import duckdb
import numpy as np
import pandas as pd
import pytest
from support import START_NS, generate, one
from zepto_client import InputError, SqlError, TicksGoneError, _sql

ROWS = 20_000
MIDNIGHT_NS = START_NS + 10 * 3600 * 10**9 + 1800 * 10**9
EXACT = [
    "symbol = 'ES'",
    "symbol in ('NQ', 'o''clock', 'unknown')",
    "symbol = 'NQ' or symbol = 'E*'",
    "symbol = 'N*'",
    "symbol = ''",
    "symbol like 'E%'",
    "kind = 'bid'",
    "kind <> 'bid'",
    "kind in ('trade', 'ask', 'all')",
    "kind = '1'",
    "time >= '2024-07-03'",
    "time < '2024-07-02 00:00:00.000000001'",
    "time <= timestamp '2024-07-02'",
    "time > date '2024-07-02'",
    "time = '2024-07-01 23:59:59.999999999+00'",
    "time between '2024-07-02' and timestamptz '2024-07-02' + interval 1 hour",
    "'2024-07-03' > time",
    "time::date = '2024-07-02'",
    "time::date < '2024-07-02'",
    "date_trunc('day', time) = '2024-07-02'",
    "time > now() - interval 1 day",
]
OTHERS = [
    "price > 50000.5",
    "symbol <> 'ES'",
    "symbol not in ('ES', 'NQ')",
    "symbol in ('ES', null)",
    "symbol in ('ES', kind)",
    "symbol > 'F'",
    "symbol collate nocase = 'es'",
    "received is null",
    "sequence < 100",
    "time <> '2024-07-02'",
    "time > '1970-01-02'",
    "time > '1960-01-01'",
    "time < 'infinity'",
    "hour(time) = 3",
]


@pytest.fixture(scope="module")
def db(node):
    node.client.write(generate(ROWS - 3, ["ES", "E*", "NQ", "o'clock"], step_ns=30 * 10**9 + 1))
    for step in (-1, 0, 1):
        node.client.write(one(time=[MIDNIGHT_NS + step]))
    return node.client


@pytest.fixture(scope="module")
def check(db):
    """Runs a query, and compares its rows with those from a table of DuckDB."""
    copy = duckdb.connect().execute("set timezone = 'UTC'")
    copy.from_arrow(db.ticks(columns="all").to_arrow()).create("ticks")
    for kind in ("trade", "bid", "ask"):
        copy.execute(f"create view {kind}s as from ticks where kind = '{kind}'")

    def compare(query, parameters=None):
        result = db.sql(query, parameters)
        assert result.to_arrow() == copy.sql(query, params=parameters).to_arrow_table(), query
        return result

    return compare


@pytest.mark.parametrize("condition", EXACT)
def test_only_selected_rows_travel(check, node, condition):
    before = node.sent_bytes()
    result = check(f"select size from ticks where {condition} order by all")
    assert result.ticks_read == len(result) < ROWS
    # Eight bytes each for size and time.
    assert node.sent_bytes() - before < 16 * len(result) + 10_000


def test_only_selected_columns_travel(check, node):
    for columns, row_bytes in [("count(*)", 0), ("max(time)", 8), ("max(time), sum(size)", 16)]:
        before = node.sent_bytes()
        check(f"select {columns} from ticks")
        assert round((node.sent_bytes() - before) / ROWS) == row_bytes


def test_parameters_reach_the_nodes(check):
    values = {"names": ["ES", "o'clock"], "since": dt.datetime(2024, 7, 3, tzinfo=dt.UTC)}
    result = check("from asks where symbol in $names and time >= $since order by size", values)
    assert result.ticks_read == len(result) > 0


def test_parameters_of_numpy_and_pandas_are_exact(db):
    for time in (
        pd.Timestamp(MIDNIGHT_NS + 1, tz="Asia/Tokyo"),
        np.datetime64(MIDNIGHT_NS + 1, "ns"),
    ):
        query = "select epoch_ns(time) from ticks where time = ? and size = ? and symbol in ?"
        result = db.sql(query, [time, np.int64(2), pd.Series(["ES"])])
        assert (result.to_polars().item(), result.ticks_read) == (MIDNIGHT_NS + 1, 1)


def test_local_times_need_their_zone(db):
    query = """select hour(time at time zone 'America/Chicago') from ticks
               where time = timestamptz '2024-07-01 19:00:00 America/Chicago'"""
    result = db.sql(query)
    assert (result.to_polars().item(), result.ticks_read) == (19, 1)


def test_repeated_names_get_numbers(db):
    assert db.sql("select 1 a, 2 a, 3 a_1").to_polars().columns == ["a", "a_2", "a_1"]


def test_each_side_of_a_join_reads_its_own_rows(db, check):
    query = """select t.size, b.size as bid from trades t asof join bids b
               on t.symbol = b.symbol and (t.time, t.sequence) >= (b.time, b.sequence)
               where t.symbol = 'ES' and t.time >= '2024-07-03' order by all"""
    trades = db.ticks("ES", "2024-07-03", kinds="trade")
    assert check(query).ticks_read == len(trades) + len(db.ticks("ES", kinds="bid"))
    plan = db.sql("explain from trades asof join bids using (symbol, time)").to_polars()
    assert "asof" in plan[0, 1].lower()


@pytest.mark.parametrize("seed", range(60))
def test_any_conditions_give_the_right_rows(check, seed):
    choose = random.Random(seed).choice

    def condition(depth=2):
        if depth == 0:
            return choose(EXACT + OTHERS)
        form = choose(["{}", "{}", "not ({})", "({}) and ({})", "({}) or ({})"])
        return form.format(condition(depth - 1), condition(depth - 1))

    form = choose(
        [
            "select size from ticks where {} union all select size from trades where {}",
            "select size from ticks where ({}) and time in (select time from bids where {})",
            "with t as (from asks) from t where {} union all from t where {}",
            "from (from ticks where {} order by size, time limit 500) where {}",
            "from (select *, count(*) over () from ticks where {}) where {}",
        ]
    )
    check(form.format(condition(), condition()) + " order by all")


@pytest.mark.parametrize(
    "query",
    [
        "from (select kind as symbol, size from ticks) where symbol like 'b%' order by all",
        "select size from ticks t(kind, a, b, symbol) where symbol like 'b%' order by all",
        "from (select time + to_days(1) as time from ticks) where time > '2024-07-03' order by 1",
        "pivot ticks on kind using count(*) group by symbol order by symbol",
        "(select count(*) from (from ticks limit 3)); -- and a comment",
        "select column_name from (describe trades)",
    ],
)
def test_unusual_statement_gives_the_right_rows(check, query):
    assert len(check(query)) > 0


def test_views_show_one_cut(db, monkeypatch):
    scanner = _sql._Source.scanner

    def after_a_write(*arguments, **options):
        db.write(one(), table=1)
        return scanner(*arguments, **options)

    db.write(one(), table=1)
    monkeypatch.setattr(_sql._Source, "scanner", after_a_write)
    assert len(db.sql("from ticks union all from trades", table=1)) == 2
    assert len(db.ticks(table=1)) == 3


def test_scan_that_fails_ends_the_statement(db, monkeypatch):
    scanner = _sql._Source.scanner

    def after_a_deletion(*arguments, **options):
        db.delete("ES", table=2)
        return scanner(*arguments, **options)

    db.write(one(), table=2)
    monkeypatch.setattr(_sql._Source, "scanner", after_a_deletion)
    with pytest.raises(TicksGoneError):
        db.sql("select count(*) from ticks", table=2)


def test_copy_writes_the_selected_rows(db, tmp_path):
    result = db.sql(f"copy (from ticks where time >= '2024-07-03') to '{tmp_path}/x.csv'")
    lines = (tmp_path / "x.csv").read_text().splitlines()
    assert result.ticks_read == len(lines) - 1 == len(db.ticks(start="2024-07-03"))


def test_frames_are_tables(db):
    query = """select expiry from ticks join "my ""days" using (symbol) where time = '2024-07-02'"""
    result = db.sql(query, frames={'my "days': {"symbol": ["ES"], "expiry": [dt.date.min]}})
    assert (result.to_polars().item(), result.ticks_read) == (dt.date.min, 1)


def test_pandas_changes_no_integer(db):
    odd = 2**63 - 1
    query = f"""select n, n::ubigint, n::hugeint, [n, null], n::hugeint * 1001
                from (values ({odd}), (null)) t(n)"""
    row = db.sql(query).to_pandas().iloc[0]
    assert row.tolist() == [odd, odd, odd, [odd, None], odd * 1001]


def test_errors_have_classes(db):
    with pytest.raises(SqlError, match='"prize" not found'):
        db.sql("select prize from trades")
    with pytest.raises(InputError, match="2 statements"):
        db.sql("select 1; select 2")
