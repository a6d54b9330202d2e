"""The Python package beside other stores: writes a frame, reads a symbol, asks for vwap and bars.

Each store has a process of its own, and they take turns. benches/README.md has the method.
"""

import argparse
import json
import math
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.csv
from nodes import node

SYMBOL = "um:BTCUSDT"
QUERY_RUNS = 3
READ = f"select symbol, time, kind, price, size from ticks where symbol = '{SYMBOL}'"
TRADES = f"from ticks where symbol = '{SYMBOL}' and kind = 'trade' and size > 0"
VWAP = f"select sum(price * size) / sum(size) {TRADES}"
BAR = "{}, {}, max(price) as high, min(price), {}, sum(size)"
BARS = f"select {BAR} {TRADES} group by 1 order by 1"


@dataclass
class Store:
    """An empty store. `tidy` follows `write`, and is not timed."""

    write: Callable[[], object]
    read: Callable[[], pa.Table]
    vwap: Callable[[], Any]
    bars: Callable[[], pa.Table]
    tidy: Callable[[], object] = lambda: None
    between: Callable[[str, str], pa.Table] | None = None


def with_sql(write: Callable[[], object], ask: Callable[[str], pa.Table], bar: list[str]) -> Store:
    """`bar` are the expressions for start, open and close."""
    return Store(
        write,
        partial(ask, READ),
        lambda: ask(VWAP)[0][0].as_py(),
        partial(ask, BARS.format(*bar)),
        between=lambda start, end: ask(f"{READ} and time >= '{start}' and time < '{end}'"),
    )


@contextmanager
def zepto(journal: str, ticks: pa.Table, folder: Path, program: str = "") -> Iterator[Store]:
    import zepto_client

    with node(folder, f"--journal={journal}", program=program) as running:
        db = zepto_client.connect(running.address, progress=False)
        yield Store(
            lambda: db.write(ticks),
            lambda: db.ticks(SYMBOL, columns=ticks.column_names).to_arrow(),
            lambda: db.vwap(SYMBOL),
            lambda: db.ohlcv(SYMBOL, "1m").to_arrow(),
            between=lambda *times: db.ticks(SYMBOL, *times, columns=ticks.column_names).to_arrow(),
        )


@contextmanager
def duck(file: str | None, ticks: pa.Table, folder: Path) -> Iterator[Store]:
    import duckdb

    with duckdb.connect(folder / file if file else ":memory:") as db:
        db.execute("set enable_progress_bar = false")
        bar = ["epoch_ns(time) // 60000000000", "arg_min(price, time)", "arg_max(price, time)"]
        store = with_sql(
            lambda: db.from_arrow(ticks).create("ticks"),
            lambda query: db.sql(query).to_arrow_table(),
            bar,
        )
        store.tidy = lambda: db.execute(
            "create or replace table ticks as from ticks order by symbol, time, rowid; checkpoint"
        )
        yield store


@contextmanager
def clickhouse(ticks: pa.Table, folder: Path) -> Iterator[Store]:
    import chdb.session

    with chdb.session.Session(str(folder)) as db:
        db.query("set output_format_arrow_compression_method = 'none'")
        db.query("set output_format_arrow_low_cardinality_as_dictionary = 1")
        db.query(
            "create table if not exists ticks"
            " (symbol LowCardinality(String), time DateTime64(9, 'UTC'),"
            " kind LowCardinality(String), price Float64, size Float64)"
            " engine = MergeTree order by (symbol, time)"
        )

        def write(frame: pa.Table = ticks) -> None:
            db.query("insert into ticks select * from Python(frame)")

        bar = ["toStartOfMinute(time)", "argMin(price, time)", "argMax(price, time)"]
        store = with_sql(write, lambda query: db.query(query, "ArrowTable"), bar)
        store.tidy = lambda: db.query("optimize table ticks final")
        yield store


@contextmanager
def arctic(ticks: pa.Table, folder: Path) -> Iterator[Store]:
    import arcticdb

    library = arcticdb.Arctic(f"lmdb://{folder}").create_library("ticks")
    frame = ticks.to_pandas().set_index("time")

    def write() -> None:
        parts = frame.groupby("symbol")
        library.write_batch(
            [arcticdb.WritePayload(name, rows.drop(columns="symbol")) for name, rows in parts]
        )

    def read(query: Any = None, columns: list[str] | None = None) -> pa.Table:
        return library.read(
            SYMBOL, query_builder=query, columns=columns, output_format="pyarrow"
        ).data

    def trades() -> Any:
        query = arcticdb.QueryBuilder()
        return query[(query["kind"] == "trade") & (query["size"] > 0)]

    def vwap() -> Any:
        rows = read(trades(), ["price", "size"])
        return (
            pc.sum(pc.multiply(rows["price"], rows["size"])).as_py() / pc.sum(rows["size"]).as_py()
        )

    prices = {"open": "first", "high": "max", "low": "min", "close": "last"}
    bar = {name: ("price", how) for name, how in prices.items()} | {"volume": ("size", "sum")}
    yield Store(write, read, vwap, lambda: read(trades().resample("1min").agg(bar)))


@contextmanager
def postgres(ticks: pa.Table, _: Path) -> Iterator[Store]:
    import adbc_driver_postgresql.dbapi

    # Its timestamps end at microseconds.
    ticks = ticks.set_column(1, "time", ticks["time"].cast(pa.int64()))
    server = adbc_driver_postgresql.dbapi.connect(os.environ["POSTGRES"], autocommit=True)
    with server, server.cursor() as db:
        db.execute("create schema zepto_frames")
        try:
            db.execute("set search_path = zepto_frames")
            edges = [f"(array_agg(price order by time {way}))[1]" for way in ("asc", "desc")]
            store = with_sql(
                lambda: db.adbc_ingest("ticks", ticks),
                lambda query: db.execute(query).fetch_arrow_table(),
                ["time / 60000000000", *edges],
            )
            steps = ["create index on ticks (symbol, kind)", "vacuum analyze ticks", "checkpoint"]
            store.tidy = lambda: [db.execute(step) for step in steps]
            yield store
        finally:
            db.execute("drop schema zepto_frames cascade")


STORES: dict[str, Callable[[pa.Table, Path], Any]] = {
    "zepto, journal": partial(zepto, "on"),
    "zepto, no journal": partial(zepto, "off"),
    "DuckDB, file": partial(duck, "ticks.db"),
    "DuckDB, memory": partial(duck, None),
    "ClickHouse": clickhouse,
    "ArcticDB": arctic,
    "PostgreSQL": postgres,
}


def repeated(path: Path, rows: int, span: int = 0) -> pa.Table:
    """The ticks of a file again and again, each time later: at once, or by `span` ns."""
    once = pyarrow.csv.read_csv(path).sort_by("ts_ns")
    span = span or once["ts_ns"][-1].as_py() - once["ts_ns"][0].as_py() + 1
    copies = range(math.ceil(rows / len(once)))
    times = (pc.add(once["ts_ns"], it * span).cast(pa.timestamp("ns", "UTC")) for it in copies)
    ticks = pa.concat_tables(once.append_column("time", it) for it in times)
    ticks = ticks.select(["symbol", "time", "kind", "price", "size"]).slice(0, rows)
    # In batches, which lets the peers use all their threads.
    return pa.Table.from_batches(ticks.to_batches(122_880))


def timed(call: Callable[[], Any], runs: int) -> tuple[float, Any]:
    """The median of the seconds, and the last result."""
    seconds, result = [], None
    for _ in range(runs):
        result, begun = None, time.perf_counter()
        result = call()
        seconds.append(time.perf_counter() - begun)
    return statistics.median(seconds), result


def measure(name: str, ticks: pa.Table) -> dict[str, list[float]]:
    """The figures of a store, and numbers that all stores must agree on."""
    with tempfile.TemporaryDirectory() as folder, STORES[name](ticks, Path(folder)) as store:
        write_s, _ = timed(store.write, 1)
        store.tidy()
        os.sync()
        time.sleep(3)
        (read_s, rows), (vwap_s, vwap), (bars_s, bars) = (
            timed(it, QUERY_RUNS) for it in (store.read, store.vwap, store.bars)
        )
        sums = [float(pc.sum(it).as_py()) for it in (rows["price"], rows["size"], bars["high"])]
    return {
        "figures": [
            len(ticks) / write_s / 1e6,
            len(rows) / read_s / 1e6,
            vwap_s * 1e3,
            bars_s * 1e3,
        ],
        "answers": [len(rows), len(bars), float(vwap), *sums],
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("file", type=Path, help="CSV with ts_ns, symbol, kind, price and size")
    parser.add_argument("--rows", type=int, default=10_000_000)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only", nargs="+", default=[""], help="parts of the names of stores")
    parser.add_argument("--arctic-python", default=sys.executable, help="a Python with ArcticDB")
    parser.add_argument("--store", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if args.store:
        print(json.dumps(measure(args.store, repeated(args.file, args.rows))))
        return
    figures: dict[str, list[list[float]]] = {
        name: [] for name in STORES if any(part in name for part in args.only)
    }
    right = None
    for name in [*figures] * args.rounds:
        python = args.arctic_python if name == "ArcticDB" else sys.executable
        found = json.loads(subprocess.check_output([python, *sys.argv, "--store", name]))
        right = right or found["answers"]
        assert all(map(math.isclose, found["answers"], right)), (name, found, right)
        print(name, found, file=sys.stderr)
        figures[name].append(found["figures"])
    print("| | write, M rows/s | read, M rows/s | vwap, ms | bars, ms |\n|---|---|---|---|---|")
    for name, rounds in figures.items():
        print(
            "|", " | ".join([name, *(f"{statistics.median(it):.1f}" for it in zip(*rounds))]), "|"
        )


if __name__ == "__main__":
    main()
