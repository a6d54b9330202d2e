"""The questions of a trading desk from Python, beside polars and DuckDB on a folder of Parquet.

benches/README.md has the method.
"""

import argparse
import math
import statistics
import tempfile
import time
import warnings
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import duckdb
import market
import numpy as np
import polars as pl
import pyarrow as pa
import zepto_client
from market import DAY, HOUR, MIDNIGHT, MINUTE, OPEN, SYMBOLS
from nodes import Node, node

# Tables.
MARKET, ONE_DAY, TEN_DAYS, FILLER = range(4)
NOON, EVENING = OPEN + 150 * MINUTE, MIDNIGHT + 23 * HOUR
BATCH_ROWS = 1 << 16
Call = Callable[[], Any]


@dataclass
class Question:
    """The same question to each system, and the columns in which the answers must agree."""

    name: str
    columns: list[str]
    zepto: Call
    polars: Call
    duckdb: Call


@dataclass
class Cost:
    """Milliseconds by the clock, and of the processor in the client and the node."""

    clock: float
    processor: float

    def __str__(self) -> str:
        return f"{self.clock:,.0f} / {self.processor:,.0f}"


class Desk:
    """Asks the node and the folder."""

    def __init__(self, db: Any, folder: Path) -> None:
        self.db, self.folder, self.duck = db, folder, duckdb.connect()
        self.duck.execute("set enable_progress_bar = false")
        for file in folder.glob("*.parquet"):
            self.duck.execute(f"create view {file.stem} as from '{file}'")

    def scan(self, name: str) -> Any:
        """A file for polars."""
        return pl.scan_parquet(self.folder / f"{name}.parquet")

    def sql(self, text: str) -> Any:
        """The answer of DuckDB."""
        return self.duck.sql(text).to_arrow_table()

    def all(self) -> Iterator[Question]:
        """Every question."""
        yield from (self.bars_of_many(), self.bars_of_one(), self.last_prices())
        yield from (self.join(1), self.join(500), self.book(), self.replay())
        yield from self.whole_days()
        yield from self.small_reads()

    def bars(self, ticks: Any, *keys: str) -> Any:
        """Minute bars by polars."""
        price = pl.col("price")
        return ticks.group_by(*keys, start=pl.col("time") // MINUTE * MINUTE).agg(
            open=price.first(),
            high=price.max(),
            low=price.min(),
            close=price.last(),
            volume=pl.col("size").sum(),
        )

    def bars_sql(self, order: str) -> str:
        """The columns of minute bars for DuckDB."""
        return f"""time - time % {MINUTE} as start, arg_min(price, {order}) as open,
            max(price) as high, min(price) as low, arg_max(price, {order}) as close,
            sum(size) as volume"""

    def bars_of_many(self) -> Question:
        """Minute bars of the whole market."""
        return Question(
            "minute bars of 5,000 symbols",
            ["open", "high", "low", "close", "volume"],
            lambda: self.db.ohlcv("S*", "1m").to_arrow(),
            lambda: self.bars(self.scan("trades"), "symbol").collect(),
            lambda: self.sql(f"select symbol, {self.bars_sql('time')} from trades group by all"),
        )

    def bars_of_one(self) -> Question:
        """Minute bars of the real symbol."""
        priced = "kind = 'trade' and size > 0"
        return Question(
            "minute bars of one symbol",
            ["open", "high", "low", "close", "volume"],
            lambda: self.db.ohlcv("BTC", "1m", table=ONE_DAY).to_arrow(),
            lambda: self.bars(self.scan("day").filter(pl.sql_expr(priced))).collect(),
            lambda: self.sql(f"select {self.bars_sql('row')} from day where {priced} group by all"),
        )

    def last_prices(self) -> Question:
        """The price of each symbol at noon."""
        morning = self.scan("trades").filter(pl.col("time") < NOON)
        return Question(
            "last prices of 5,000 symbols",
            ["price"],
            lambda: self.db.last_ticks(end=NOON, columns=["symbol", "price"]).to_arrow(),
            lambda: morning.group_by("symbol").agg(pl.col("price").last()).collect(),
            lambda: self.sql(
                f"select symbol, arg_max(price, time) price from trades where time < {NOON} "
                "group by all"
            ),
        )

    def join(self, count: int) -> Question:
        """The trades of the busiest symbols, each with the quote before it."""
        names, chosen = SYMBOLS[:count], f"symbol <= '{SYMBOLS[count - 1]}'"
        trades, quotes = (self.scan(it).filter(pl.sql_expr(chosen)) for it in ("trades", "quotes"))
        joined = trades.join_asof(
            quotes, on="time", by="symbol", allow_exact_matches=False, check_sortedness=False
        )
        return Question(
            f"trades with quotes, {count} of the symbols",
            ["price", "bid", "bid_size", "ask", "ask_size"],
            lambda: self.db.trades(names, with_quotes=True, book="top").to_arrow(),
            joined.collect,
            lambda: self.sql(
                f"""select t.*, q.* exclude (symbol, time) from (from trades where {chosen}) t
                asof left join (from quotes where {chosen}) q
                on t.symbol = q.symbol and t.time > q.time"""
            ),
        )

    def book(self) -> Question:
        """All levels of the real symbol at 23:00."""
        changes = f"kind <> 'trade' and time < {EVENING}"
        levels = self.scan("day").filter(pl.sql_expr(changes)).group_by("kind", "price")
        return Question(
            "a book late in the day",
            ["price", "size"],
            lambda: self.db.book("BTC", EVENING, book="levels", table=ONE_DAY).to_arrow(),
            levels.agg(pl.col("size").last()).filter(pl.col("size") > 0).collect,
            lambda: self.sql(
                f"""from (select kind, price, arg_max(size, row) size from day where {changes}
                group by all) where size > 0"""
            ),
        )

    def replay(self) -> Question:
        """The whole market by time, batch by batch."""
        columns = ["symbol", "time", "kind", "price", "size"]

        def heads(batches: Iterable[Any]) -> Any:
            """The ticks at every 1,000th place."""
            done, kept = 0, []
            for batch in batches:
                kept.append(pa.table(batch.select(["price"]).take(places(done, len(batch)))))
                done += len(batch)
            return kept

        def places(done: int, rows: int) -> Any:
            return np.arange(-done % 1000, rows, 1000)

        def of_polars() -> Any:
            return self.scan("ticks").sort("time").collect().to_arrow().to_batches(BATCH_ROWS)

        return Question(
            "a replay of 5,000 symbols",
            ["price"],
            lambda: heads(it.to_arrow() for it in self.db.replay("S*", columns=columns)),
            lambda: heads(of_polars()),
            lambda: heads(self.duck.sql("from ticks order by time").to_arrow_reader(BATCH_ROWS)),
        )

    def whole_days(self) -> Iterator[Question]:
        """All ticks of the real symbol."""
        columns = ["time", "kind", "price", "size"]
        sql, day = f"select {', '.join(columns)} from day", self.scan("day").select(columns)

        def ticks() -> Any:
            return self.db.ticks("BTC", columns=columns, table=ONE_DAY)

        yield Question(
            "a day into Arrow",
            ["price", "size"],
            lambda: ticks().to_arrow(),
            day.collect,
            lambda: self.sql(sql),
        )
        yield Question(
            "a day into pandas",
            ["price", "size"],
            lambda: ticks().to_pandas(),
            lambda: day.collect().to_pandas(),
            lambda: self.duck.sql(sql).df(),
        )

    def small_reads(self) -> Iterator[Question]:
        """One minute of a busy symbol, and its last price, a hundred times."""
        picks = [(SYMBOLS[turn * 7 % 50], OPEN + (30 + turn * 3) * MINUTE) for turn in range(100)]
        minutes = [f"symbol = '{it}' and time >= {at} and time < {at + MINUTE}" for it, at in picks]
        columns = ["time", "price", "size"]
        ticks, trades = self.scan("ticks"), self.scan("trades")
        yield Question(
            "100 reads of one minute",
            ["price", "size"],
            lambda: [
                self.db.ticks(it, at, at + MINUTE, columns=columns).to_arrow() for it, at in picks
            ],
            lambda: [ticks.filter(pl.sql_expr(it)).select(columns).collect() for it in minutes],
            lambda: [self.sql(f"select time, price, size from ticks where {it}") for it in minutes],
        )
        pasts = [f"symbol = '{it}' and time < {at}" for it, at in picks]
        last = "select arg_max(price, time) price from trades where"
        yield Question(
            "100 last prices",
            ["price"],
            lambda: {"price": [float(self.db.last(it, end=at).price) for it, at in picks]},
            lambda: [
                trades.filter(pl.sql_expr(it)).select(pl.last("price")).collect() for it in pasts
            ],
            lambda: [self.sql(f"{last} {it}") for it in pasts],
        )


def sums(answer: Any, columns: list[str]) -> list[float]:
    """The number of rows, and the sum of each column."""
    parts = answer if isinstance(answer, list) else [answer]
    kept = ({name: part[name] for name in columns} for part in parts)
    rows = pl.concat(pl.DataFrame(part).cast(pl.Float64) for part in kept)
    return [len(rows), *rows.sum().row(0)]


def timed(running: Node | None, call: Call) -> tuple[Any, Cost]:
    """The answer of a call, and what it has cost."""

    def processor() -> float:
        return time.process_time() + (running.processor_seconds() if running else 0)

    used, begun = processor(), time.perf_counter()
    answer = call()
    return answer, Cost(1e3 * (time.perf_counter() - begun), 1e3 * (processor() - used))


def median(costs: list[Cost]) -> Cost:
    """The median of each figure."""
    clock = statistics.median(it.clock for it in costs)
    return Cost(clock, statistics.median(it.processor for it in costs))


def measure(running: Node, question: Question, systems: list[str], rounds: int) -> list[Cost]:
    """The median cost for each system. They take turns, and must give the answer of polars."""
    right = sums(question.polars(), question.columns)
    costs: dict[str, list[Cost]] = {system: [] for system in systems}
    for system in systems * rounds:
        answer, cost = timed(running if system == "zepto" else None, getattr(question, system))
        found = sums(answer, question.columns)
        if not all(map(math.isclose, found, right)):
            raise SystemExit(f"{question.name}: {system} has {found}, and polars {right}")
        costs[system].append(cost)
        del answer
    return [median(own) for own in costs.values()]


def books(running: Node, db: Any, rounds: int) -> str:
    """The costs of a book on the first and the last of ten days, and of its first question.

    A book is faster just after an image, so the median is that of several times of the day.
    """
    lines = []
    for day in (1, 10):
        ends = [EVENING + (day - 1) * DAY - turn * 15 * MINUTE for turn in range(16)]
        book = partial(db.book, "BTC", book="levels", depth=10, table=TEN_DAYS)
        first, *later = (timed(running, partial(book, end))[1] for end in ends * rounds)
        lines.append(f"a book on day {day}: {median(later).clock:.1f} ms; at first {first}")
    return "\n".join(lines)


def store(db: Any, ticks: pl.DataFrame, table: int, **options: str) -> None:
    """Writes a frame whose times are numbers."""
    db.write(ticks.rename({"time": "ts_ns"}), table=table, **options)


def evict(running: Node, db: Any) -> None:
    """Writes later ticks until the node has no others in memory."""
    rows = pl.select(time=pl.int_range(1 << 22), price=1, size=1)
    written = 0
    while db.status()["history"]["memory_ticks"] > written:
        store(
            db,
            rows.with_columns(pl.col("time") + MIDNIGHT + 20 * DAY + written),
            FILLER,
            symbol="F",
        )
        written += len(rows)
    running.wait_for_rest()


def main() -> None:
    """Prints a table in Markdown."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("file", type=Path, help="crypto-2024-08-08.csv.zst")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only", default="", help="a part of the names of questions")
    args = parser.parse_args()
    # The real book has no beginning.
    warnings.simplefilter("ignore", zepto_client.GapWarning)
    with tempfile.TemporaryDirectory() as name, node(Path(name), "--memory=2GiB") as running:
        db = zepto_client.connect(running.address, timeout=120, progress=False, allow_gaps=True)
        real, session = market.real(args.file), market.generated(5_000_000)
        day = market.stretched(real, repeats=8, days=1)
        market.write_files(Path(name), day, session)
        store(db, session, MARKET)
        store(db, day, ONE_DAY, symbol="BTC")
        clear = pl.DataFrame({"kind": "clear", "price": 0, "size": 0, "time": MIDNIGHT - 1})
        store(db, clear, TEN_DAYS, symbol="BTC")
        store(db, market.stretched(real, repeats=10, days=10), TEN_DAYS, symbol="BTC")
        del real, session, day
        running.wait_for_rest()
        if db.status()["history"]["disk_ticks"]:
            raise SystemExit("the node has evicted ticks; give it more memory")
        questions = [it for it in Desk(db, Path(name)).all() if args.only in it.name]
        systems = ["zepto", "polars", "duckdb"]
        costs = [measure(running, it, systems, args.rounds) for it in questions]
        of_books = books(running, db, args.rounds)
        evict(running, db)
        print("| ms, clock / processor | zepto, in memory | evicted | polars | DuckDB |")
        print("|---|---|---|---|---|")
        for question, (ours, *peers) in zip(questions, costs, strict=True):
            (evicted,) = measure(running, question, ["zepto"], args.rounds)
            print("|", " | ".join(map(str, [question.name, ours, evicted, *peers])), "|")
        print(of_books, "evicted:", books(running, db, args.rounds), sep="\n")


if __name__ == "__main__":
    main()
