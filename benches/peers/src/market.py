"""The ticks that `questions.py` asks about: real ones of one symbol, and a generated market."""

from pathlib import Path

import numpy as np
import polars as pl
import pyarrow as pa

SECOND = 10**9
MINUTE, HOUR, DAY = 60 * SECOND, 3600 * SECOND, 86_400 * SECOND
# Monday, 2024-10-07.
MIDNIGHT = 20_003 * DAY
OPEN, CLOSE = MIDNIGHT + 13 * HOUR + 30 * MINUTE, MIDNIGHT + 20 * HOUR
SYMBOLS = [f"S{rank:04}" for rank in range(5000)]
KINDS = pl.Series(["trade", "bid", "bid", "ask", "ask"])


def real(file: Path) -> pl.DataFrame:
    """The ticks of the demo's file, in its order."""
    with pa.input_stream(file) as lines:
        return pl.read_csv(lines.read())


def stretched(ticks: pl.DataFrame, repeats: int, days: int) -> pl.DataFrame:
    """The trades and levels of the busiest symbol, repeated to fill some days evenly."""
    own = ticks.filter(symbol="um:BTCUSDT").sort("ts_ns", maintain_order=True)
    share = (own["ts_ns"] - own["ts_ns"][0]) / (own["ts_ns"][-1] - own["ts_ns"][0] + SECOND)
    length = days * DAY // repeats
    first = own.select("kind", "price", "size", time=(share * length).cast(pl.Int64) + MIDNIGHT)
    later = (first.with_columns(pl.col("time") + turn * length) for turn in range(repeats))
    return pl.concat(later)


def generated(count: int, is_even: bool = False) -> pl.DataFrame:
    """One session, by time. A symbol's share of the ticks is the inverse of its rank, or even."""
    draw = np.random.default_rng(7)
    shares = np.ones(len(SYMBOLS)) if is_even else 1 / np.arange(1, len(SYMBOLS) + 1)
    ranks = draw.choice(len(SYMBOLS), count, p=shares / shares.sum())
    pauses = draw.integers(1, 2 * (CLOSE - OPEN) // count, count)
    ticks = pl.DataFrame(
        {
            "symbol": pl.Series(SYMBOLS).gather(ranks),
            "time": OPEN + pauses.cumsum(),
            "kind": KINDS.gather(draw.integers(0, len(KINDS), count)),
            "price": draw.integers(-1, 2, count),
            "size": 100.0 * draw.geometric(0.25, count),
        }
    )
    cents = pl.col("price").cum_sum().over("symbol") + pl.Series(8000 + 3 * ranks)
    return ticks.with_columns(price=((cents + (pl.col("kind") == "ask")) / 100).round(2))


def write_files(folder: Path, day: pl.DataFrame, market: pl.DataFrame) -> None:
    """Parquet as a desk keeps it: sorted by symbol and time, with trades and quotes apart."""
    ticks = market.sort("symbol", "time")

    def standing(side: str, column: str) -> pl.Expr:
        return pl.when(kind=side).then(column).forward_fill().over("symbol")

    quotes = ticks.filter(pl.col("kind") != "trade").select(
        "symbol",
        "time",
        bid=standing("bid", "price"),
        bid_size=standing("bid", "size"),
        ask=standing("ask", "price"),
        ask_size=standing("ask", "size"),
    )
    trades = ticks.filter(kind="trade").drop("kind")
    files = {"day": day.with_row_index("row"), "ticks": ticks, "trades": trades, "quotes": quotes}
    for name, rows in files.items():
        rows.write_parquet(folder / f"{name}.parquet", compression_level=1, row_group_size=1 << 17)
