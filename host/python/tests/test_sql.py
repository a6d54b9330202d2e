"""SQL gives the answers that DuckDB gives on a copy, and reads only what it needs."""

import datetime as dt
import random

import duckdb
import numpy as np
import pandas as pd
import pytest
from support import START_NS, generate, one
from zepto_client import InputError, SqlError, TicksGoneError, ZeptoWarning, _plans, _sql

ROWS = 20_000
MIDNIGHT_NS = START_NS + 10 * 3600 * 10**9 + 1800 * 10**9
EXACT = [
    "symbol = 'ES'",
    "symbol in ('NQ', 'o''clock', 'unknown')",
    "symbol = 'NQ' or symbol = 'E*'",
    "symbol in ('a', 'b', 'c', 'd', 'e', 'f', 'NQ')",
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
    "time > '2024-07-02' and time < '2024-07-03'",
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
    "symbol like 'b%'",
    "kind in ('ES', 'NQ')",
    "received::date = '2024-07-02'",
    "received is null",
    "sequence < 100",
    "time <> '2024-07-02'",
    "time > '1970-01-02'",
    "time > '1960-01-01'",
    "time < 'infinity'",
    "hour(time) = 3",
]
NAMES = "symbol, kind, time, received, price, size, sequence"
COLUMNS = [
    f"{texts}, {times}, price, size, sequence"
    for texts in ("symbol, kind", "symbol, kind", "kind symbol, symbol kind", "upper(symbol), kind")
    for times in ("time, received", "received as time, time t", "coalesce(received, time), time")
]
SOURCES = [
    "({})",
    "(({}) union all ({}))",
    "(({}) except ({}))",
    "({}) where time in (select time from ({}))",
    "({}) a where not exists (from ({}) b where a.size = b.size + 1 and a.symbol = b.symbol)",
    "(with c as ({}) from c where kind = 'bid' union all from c where symbol = 'ES')",
    "({} order by all limit 5000)",
    "({}) qualify rank() over (partition by symbol order by time) % 3 = 0",
    "(select a.* replace (b.time as time) from ({}) a left join ({}) b using (size))",
]


@pytest.fixture(scope="module")
def db(node):
    frame = generate(ROWS - 3, ["ES", "E*", "NQ", "o'clock"], step_ns=30 * 10**9 + 1).to_pandas()
    with pytest.warns(UserWarning, match="ends with a star"):
        node.client.write(frame.assign(received=frame.time + pd.Timedelta(hours=11)))
    for step in (-1, 0, 1):
        node.client.write(one(time=[MIDNIGHT_NS + step]))
    return node.client


@pytest.fixture(scope="module")
def check(db):
    """Runs a query, and compares its rows with those from a table of DuckDB."""
    copy = duckdb.connect().execute("set timezone = 'UTC'")
    copy.from_arrow(db.ticks(columns="all").to_arrow()).create("ticks")
    columns = ["all", "side", "id", "venue", "conditions"]
    columns += ["sets_last", "sets_high_low", "adds_volume"]
    copy.from_arrow(db.ticks(kinds="trade", columns=columns).to_arrow()).create("trades")
    for kind in ("bid", "ask"):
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


@pytest.mark.parametrize("seed", range(150))
def test_any_conditions_give_the_right_rows(check, seed):
    choose = random.Random(seed).choice

    def condition(depth=2):
        if depth == 0:
            return choose(EXACT + OTHERS)
        form = choose(["{}", "{}", "not ({})", "({}) and ({})", "({}) or ({})"])
        return form.format(condition(depth - 1), condition(depth - 1))

    def rows(depth):
        if depth == 0:
            return f"select {NAMES} from {choose(['ticks', 'ticks', 'trades', 'bids'])}"
        source = choose(["({})", choose(SOURCES)]).format(rows(depth - 1), rows(depth - 1))
        where = choose([condition(0), condition(), "time::date = '2024-07-02'"])
        return f"from (select {choose(COLUMNS)} from {source}) t({NAMES}) where {where}"

    shown = choose(["*", "size", "time, price"])
    check(f"select {shown} from ({rows(choose([1, 1, 2]))}) order by all")


def test_renamed_column_is_not_taken_for_another(check):
    query = "from (select received as time, time as t from ticks) where {}::date = '2024-07-02'"
    assert check(query.format("time") + " order by all").ticks_read == ROWS
    result = check(query.format("t") + " order by all")
    assert result.ticks_read == len(result)


@pytest.mark.parametrize(
    "query",
    [
        "select 'é?$1' \"?\", /* ? */ ?, -- ?\n $$?$$, size from ticks where symbol=?",
        "select size from ticks where symbol = $2 and kind <> $1",
        "with a as (select ?) select size from ticks, a where symbol in(?)",
        "select size, count(*) over w from ticks where symbol = ? window w as (partition by ?)",
        "select size, ? from (from ticks where symbol = ?::text)",
        "from (select ?) a, ticks select size, ? as s where symbol = s",
    ],
)
def test_parameters_keep_their_places(check, query):
    result = check(query + " order by all", ["NQ", "ES"])
    assert result.ticks_read == len(result) > 0


def test_duckdb_with_other_plans_gets_all_ticks(check, monkeypatch):
    monkeypatch.setattr("zepto_client._pushdown._DAY_NS", 86_000 * 10**9)
    monkeypatch.setattr(_plans, "are_understood", _plans.are_understood.__wrapped__)
    with pytest.warns(ZeptoWarning, match="unknown form"):
        assert check("from ticks where time::date = '2024-07-02' order by all").ticks_read == ROWS


@pytest.mark.parametrize(
    "query",
    [
        "from (select kind as symbol, size from ticks) where symbol like 'b%' order by all",
        "select size from ticks t(kind, a, b, symbol) where symbol like 'b%' order by all",
        "from (select time + to_days(1) as time from ticks) where time > '2024-07-03' order by 1",
        "select size from ticks where price::double < 'nan' and symbol like 'E%' order by all",
        "select size from ticks, repeat_row('x', num_rows = 1) r(s) where s = 'x' order by all",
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
    assert len(db.sql("from ticks union all by name from trades", table=1)) == 2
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
    result = db.sql(f"copy (from ticks where time >= ?) to '{tmp_path}/x.csv'", ["2024-07-03"])
    lines = (tmp_path / "x.csv").read_text().splitlines()
    assert result.ticks_read == len(lines) - 1 == len(db.ticks(start="2024-07-03"))
    joined = db.sql(f"from ticks semi join '{tmp_path}/x.csv' using (size)")
    assert len(joined) == result.ticks_read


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
