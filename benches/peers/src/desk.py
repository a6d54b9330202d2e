"""Trades with quotes, a book of orders and a replay, beside DuckDB, ClickHouse and polars.

The example `desk` of the client crate is zepto's side. benches/README.md has the method.
"""

import argparse
import json
import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import chdb.session
import duckdb
import polars as pl
from nodes import node

Figures = dict[str, float]
Job = Callable[[], Figures]

KINDS = {"trades": 1, "bids": 2, "asks": 3}
JOIN = """select sum(coalesce(b.price, 0) + coalesce(a.price, 0)) from trades t
    asof left join bids b on t.key = b.key and t.time > b.time
    asof left join asks a on t.key = a.key and t.time > a.time"""


def timed(call: Callable[[], Any]) -> Job:
    """A job whose call returns the sum of all bids and asks."""

    def job() -> Figures:
        begun = time.perf_counter()
        return {"sum": float(call()), "seconds": time.perf_counter() - begun}

    return job


def joins(file: Path, house: chdb.session.Session) -> dict[str, Job]:
    """Each peer has a table of whole numbers for each kind, by time. Those of polars are files."""
    duck = duckdb.connect()
    for name, kind in KINDS.items():
        columns = "1 as key, epoch_ns(time) as time, price::bigint as price"
        duck.execute(f"create table {name} as select {columns} from '{file}' where kind = {kind}")
        duck.execute(f"copy {name} to '{file}.{name}' (format parquet)")
        house.query(f"create table {name} engine = Memory as from file('{file}.{name}', Parquet)")

    def scan(name: str) -> Any:
        return pl.scan_parquet(f"{file}.{name}").drop("key").set_sorted("time")

    def of_polars() -> Any:
        rows = scan("trades")
        for name in ("bids", "asks"):
            side = scan(name).rename({"price": name})
            rows = rows.join_asof(side, on="time", allow_exact_matches=False)
        return rows.select(pl.col("bids").sum() + pl.col("asks").sum()).collect().item()

    return {
        "DuckDB": timed(lambda: duck.sql(JOIN).fetchall()[0][0]),
        "ClickHouse": timed(lambda: str(house.query(JOIN))),
        "polars": timed(of_polars),
    }


def sorting(file: Path) -> Job:
    """DuckDB gives all columns of a table in its memory as batches of Arrow, by time."""
    duck = duckdb.connect()
    duck.execute(f"create table ticks as from '{file}'")

    def job() -> Figures:
        begun = time.perf_counter()
        times = [
            time.perf_counter() for _ in duck.sql("from ticks order by time").to_arrow_reader()
        ]
        return {"seconds": times[-1] - begun, "first": times[0] - begun}

    return job


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("desk", help="the built example")
    parser.add_argument("--ticks", type=int, default=10_000_000)
    parser.add_argument("--rounds", type=int, default=5)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as name, node(folder := Path(name)) as running:
        address = running.address

        def ours(job: str, ticks: int = args.ticks) -> Job:
            command = [args.desk, address, job, str(ticks)]
            return lambda: dict(json.loads(subprocess.check_output(command)))

        assert ours("fill")() == {"ticks": 3 * args.ticks}
        files = {table: folder / f"{table}.parquet" for table in (0, 2)}
        for table, file in files.items():
            export = ["export", f"--at={address}", f"--table={table}", "-o", str(file)]
            subprocess.check_output([os.environ["ZEPTO_HOST"], *export])
        with chdb.session.Session(str(folder / "house")) as house:
            jobs = {
                "join, zepto": ours("join"),
                **{f"join, {peer}": job for peer, job in joins(files[0], house).items()},
                "book, zepto": ours("book"),
                "replay, zepto": ours("replay"),
                "replay of a quarter, zepto": ours("replay", args.ticks // 4),
                "replay, DuckDB": sorting(files[2]),
            }
            os.sync()
            rounds = [{name: job() for name, job in jobs.items()} for _ in range(args.rounds)]
    assert len({it["sum"] for one in rounds for it in one.values() if "sum" in it}) == 1, rounds
    for job, figures in rounds[0].items():
        medians = {key: statistics.median(one[job][key] for one in rounds) for key in figures}
        print(job, *(f"{key} {value:.3f}" for key, value in medians.items() if key != "sum"))


if __name__ == "__main__":
    main()
