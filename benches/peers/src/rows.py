"""Bars in a table with fields, beside ArcticDB and Parquet: a frame in, a frame out, bytes at rest.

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
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
from frames import timed
from nodes import node

PRICES = ["open", "high", "low", "close"]
READS = 3
MINUTES_PER_DAY = 390


@dataclass
class Store:
    """An empty store. `read` gives one frame or one for each symbol; `rest` ends its work."""

    write: Callable[[], object]
    read: Callable[[], list[pd.DataFrame]]
    rest: Callable[[], object] = lambda: None


def made_bars(symbols: int, rows: int, is_wide: bool) -> pd.DataFrame:
    """Bars of a minute in the hours of a session, by symbol: a random walk in cents."""
    draw, shape = np.random.default_rng(1), (symbols, rows // symbols)
    level = draw.lognormal(math.log(5000), 1, (symbols, 1))
    close = np.round(level * np.exp(np.cumsum(draw.normal(0, 0.0008, shape), axis=1)))
    first = np.round(np.roll(close, 1, axis=1) + level * draw.normal(0, 0.0001, shape))
    first[:, 0] = close[:, 0]
    high = np.maximum(first, close) + np.round(level * draw.exponential(0.0003, shape))
    low = np.minimum(first, close) - np.round(level * draw.exponential(0.0003, shape))
    volume = draw.lognormal(8, 1.2, shape).astype("int64") + 1
    days, minutes = np.divmod(np.arange(shape[1]), MINUTES_PER_DAY)
    times = pd.to_datetime(1_704_205_800 + days * 86_400 + minutes * 60, unit="s", utc=True)
    names = [f"S{number:04}" for number in range(symbols)]
    frame = pd.DataFrame(
        {
            "symbol": pd.Categorical.from_codes(np.repeat(range(symbols), shape[1]), names),
            "time": times.as_unit("ns")[np.tile(range(shape[1]), symbols)],
            **{name: it.ravel() / 100 for name, it in zip(PRICES, [first, high, low, close])},
            "volume": volume.ravel(),
        }
    )
    return frame.assign(trades=frame["volume"] // 80 + 1) if is_wide else frame


@contextmanager
def zepto(bars: pd.DataFrame, folder: Path) -> Iterator[Store]:
    import zepto_client

    with node(folder, "--data-dir=data") as running:
        db = zepto_client.connect(running.address, progress=False)
        db.create_table("bars", fields={it: 9 if it in PRICES else 0 for it in bars.columns[2:]})
        yield Store(
            lambda: db.write(bars, table="bars"),
            lambda: [db.rows("bars").to_pandas()],
            # A deletion ends with a checkpoint, so that no row is left in the log.
            lambda: db.delete(all_symbols=True, end="2000-01-01"),
        )


@contextmanager
def arctic(bars: pd.DataFrame, folder: Path) -> Iterator[Store]:
    import arcticdb

    library = arcticdb.Arctic(f"lmdb://{folder}").create_library("bars")
    names = list(bars["symbol"].cat.categories)

    def write() -> None:
        parts = bars.set_index("time").groupby("symbol", observed=True)
        library.write_batch(
            [arcticdb.WritePayload(name, rows.drop(columns="symbol")) for name, rows in parts]
        )

    yield Store(write, lambda: [it.data for it in library.read_batch(names)])


@contextmanager
def parquet(bars: pd.DataFrame, folder: Path) -> Iterator[Store]:
    file = folder / "bars.parquet"
    yield Store(
        lambda: bars.to_parquet(file, compression="zstd", index=False),
        lambda: [pd.read_parquet(file)],
    )


@contextmanager
def parquet_of_cents(bars: pd.DataFrame, folder: Path) -> Iterator[Store]:
    """The smallest Parquet: whole cents, and differences in the place of dictionaries."""
    file = folder / "bars.parquet"

    def write() -> None:
        cents = bars.assign(**{it: (bars[it] * 100).round().astype("int64") for it in PRICES})
        encodings = dict.fromkeys(["time", *PRICES], "DELTA_BINARY_PACKED")
        encodings |= dict.fromkeys(bars.columns[6:], "BYTE_STREAM_SPLIT")
        cents.to_parquet(
            file,
            compression="zstd",
            index=False,
            use_dictionary=["symbol"],
            column_encoding=encodings,
        )

    def read() -> list[pd.DataFrame]:
        cents = pd.read_parquet(file)
        return [cents.assign(**{it: cents[it] / 100 for it in PRICES})]

    yield Store(write, read)


STORES: dict[str, Callable[[pd.DataFrame, Path], Any]] = {
    "zepto": zepto,
    "ArcticDB": arctic,
    "Parquet": parquet,
    "Parquet of cents": parquet_of_cents,
}


def bytes_in(folder: Path) -> int:
    return sum(it.stat().st_blocks for it in folder.rglob("*") if it.is_file()) * 512


def measure(name: str, bars: pd.DataFrame) -> list[float]:
    """Seconds to write and to read, and the bytes of a bar after these and at rest."""
    with tempfile.TemporaryDirectory() as folder:
        with STORES[name](bars, Path(folder)) as store:
            write_s, _ = timed(store.write, 1)
            os.sync()
            read_s, frames = timed(store.read, READS)
            fresh = bytes_in(Path(folder))
            store.rest()
        for column in bars.columns[2:]:
            assert math.isclose(sum(it[column].sum() for it in frames), bars[column].sum()), column
        assert sum(map(len, frames)) == len(bars)
        return [write_s, read_s, fresh / len(bars), bytes_in(Path(folder)) / len(bars)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=10_000_000)
    parser.add_argument("--symbols", type=int, default=1000)
    parser.add_argument("--wide", action="store_true", help="a sixth field, and so two ticks a row")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--arctic-python", default=sys.executable, help="a Python with ArcticDB")
    parser.add_argument("--store", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if args.store:
        print(json.dumps(measure(args.store, made_bars(args.symbols, args.rows, args.wide))))
        return
    figures: dict[str, list[list[float]]] = {name: [] for name in STORES}
    for name in [*STORES] * args.rounds:
        python = args.arctic_python if name == "ArcticDB" else sys.executable
        found = json.loads(subprocess.check_output([python, *sys.argv, "--store", name]))
        print(name, found, file=sys.stderr)
        figures[name].append(found)
    print("| | write, s | read, s | bytes of a bar | at rest |\n|---|---|---|---|---|")
    for name, rounds in figures.items():
        cells = (f"{statistics.median(it):.2f}" for it in zip(*rounds, strict=True))
        print("|", " | ".join([name, *cells]), "|")


if __name__ == "__main__":
    main()
