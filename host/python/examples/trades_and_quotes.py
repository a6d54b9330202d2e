"""Makes an hour of ticks, joins the trades with the quotes, and plots bars.

    python trades_and_quotes.py [PICTURE]

It uses the cluster at $ZEPTO_AT or 127.0.0.1:9000, and replaces the ticks of the symbol EXAMPLE.
"""

import sys

import matplotlib.dates
import matplotlib.pyplot as plt
import numpy as np
import pandas as pd
import zepto_client

SYMBOL, ZONE = "EXAMPLE", "America/Chicago"


def make_ticks(rows: int = 100_000) -> pd.DataFrame:
    """A random walk of the best bid and ask. Trades tend to go with the next step."""
    random = np.random.default_rng(7)
    seconds = pd.to_timedelta(np.sort(random.uniform(0, 3600, rows)), unit="s")
    time = pd.Timestamp("2024-07-01 08:30", tz=ZONE) + seconds
    step = random.choice([-0.25, 0, 0.25], rows, p=[0.02, 0.96, 0.02])
    bid = 5500 + step.cumsum()
    next_step = np.roll(step, -1)
    is_buy = random.random(rows) < 0.5 + 2 * next_step
    later = time + pd.Timedelta(microseconds=1)
    trades = pd.DataFrame({"time": later, "kind": "trade", "price": bid + 0.25 * is_buy})
    trades = trades[(next_step != 0) | (random.random(rows) < 0.05)]
    bids = pd.DataFrame({"time": time, "kind": "bid", "price": bid})
    asks = bids.assign(kind="ask", price=bid + 0.25)
    ticks = pd.concat([bids, asks, trades]).sort_values("time", kind="stable")
    return ticks.assign(size=random.integers(1, 20, len(ticks)))


def plot(bars: pd.DataFrame, flow: "pd.Series[float]", picture: str) -> None:
    """Candles, and below them what was bought less what was sold."""
    figure, (top, bottom) = plt.subplots(
        2, sharex=True, height_ratios=[3, 1], figsize=(9, 5), layout="constrained"
    )
    width = pd.Timedelta(seconds=40)
    colors = np.where(bars.close >= bars.open, "teal", "orangered")
    top.vlines(bars.start, bars.low, bars.high, colors, linewidth=1)
    top.bar(bars.start, bars.close - bars.open, width, bars.open, color=colors, edgecolor=colors)
    top.use_sticky_edges = False
    top.set(title=f"{SYMBOL}, bars of one minute", ylabel="price")
    bottom.bar(flow.index, flow, width, color=np.where(flow > 0, "teal", "orangered"))
    bottom.set(ylabel="bought - sold", xlabel=ZONE)
    bottom.xaxis.set_major_formatter(matplotlib.dates.DateFormatter("%H:%M", tz=ZONE))
    figure.savefig(picture)


def main(picture: str = "bars.png") -> None:
    """Writes, asks and plots."""
    with zepto_client.connect() as db:
        if db.symbols(SYMBOL):
            db.delete(SYMBOL)
        written = db.write(make_ticks(), symbol=SYMBOL)
        bars = db.ohlcv(SYMBOL, "1m", timezone=ZONE).to_pandas()
        trades = db.trades(SYMBOL, with_quotes=True, book="top").to_pandas()
    # A trade at the bid was a sale.
    bought = trades["size"].where(trades.price > trades.bid, -trades["size"])
    flow = bought.groupby(trades.time.dt.floor("1min")).sum()
    plot(bars, flow, picture)
    print(f"{written.stored:,} ticks, {len(bars)} bars in {picture}")


if __name__ == "__main__":
    main(*sys.argv[1:])
