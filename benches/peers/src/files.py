"""How fast files are read on one thread, beside DuckDB: files.py ROWS_PROGRAM TICKS.csv[.zst]"""

import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import duckdb
import pandas as pd
import polars as pl
import pyarrow.parquet as pq

ROUNDS = 7
REPEATS = 5
QUOTES = "price bid, size bid_size, price + 1 ask, size ask_size"


def write_files(ticks: str, folder: Path) -> Iterator[Path]:
    """Writes the ticks as each program does by default."""
    amounts = "{'price': 'DECIMAL(18,8)', 'size': 'DECIMAL(18,8)'}"
    duckdb.sql(
        "CREATE TABLE decimals AS SELECT make_timestamp_ns(ts_ns) AS time, symbol, kind, price,"
        f" size FROM range({REPEATS}), read_csv('{ticks}', types = {amounts}) ORDER BY range, time"
    )
    floats = "price::VARCHAR::DOUBLE AS price, size::VARCHAR::DOUBLE AS size"
    queries = {
        "DuckDB, decimals": "FROM decimals",
        "DuckDB, floats": f"SELECT * REPLACE ({floats}) FROM decimals",
        "DuckDB, quotes": f"SELECT time, symbol, {QUOTES} FROM decimals",
    }
    for name, query in queries.items():
        duckdb.sql(f"COPY ({query}) TO '{folder / name}' (FORMAT parquet)")
    pd.read_parquet(folder / "DuckDB, floats").to_parquet(folder / "pandas, floats")
    pl.read_parquet(folder / "DuckDB, floats").write_parquet(folder / "polars, floats")
    pq.write_table(pq.read_table(folder / "DuckDB, decimals"), folder / "pyarrow, decimals")
    yield from sorted(folder.iterdir())


def measure(program: str, file: Path) -> tuple[float, float, float]:
    """Records per second: of zepto, of DuckDB into a hash, and of DuckDB into Arrow."""
    records = pq.read_metadata(file).num_rows
    told = subprocess.run([program, file], check=True, capture_output=True, text=True).stdout
    rows, speed = re.findall(r"(\d+) rows, ([\d.]+) million", told)[0]
    begun = time.perf_counter()
    duckdb.sql(f"SELECT min(hash(*COLUMNS(*))) FROM read_parquet('{file}')").fetchall()
    hashed = time.perf_counter()
    batches = duckdb.sql(f"FROM read_parquet('{file}')").to_arrow_reader(65_536)
    assert sum(len(batch) for batch in batches) == records
    ended = time.perf_counter()
    own = float(speed) * 1e6 * records / int(rows)
    return own, records / (hashed - begun), records / (ended - hashed)


def main(program: str, ticks: str) -> None:
    """Prints medians, and the medians of the ratios in each round."""
    with tempfile.TemporaryDirectory() as folder:
        files = list(write_files(ticks, Path(folder)))
        duckdb.sql("SET threads = 1")
        for file in files:
            rounds = [measure(program, file) for _ in range(ROUNDS)]
            speeds = [f"{statistics.median(one) / 1e6:.0f} M" for one in zip(*rounds, strict=True)]
            ratios = [statistics.median(one[0] / one[peer] for one in rounds) for peer in (1, 2)]
            print(file.name, *speeds, *(f"{ratio:.2f}" for ratio in ratios), sep=" | ")


if __name__ == "__main__":
    main(*sys.argv[1:])
