"""History beyond memory: queries of ticks on disk beside DuckDB and ClickHouse, and its limits.

benches/README.md has the method.
"""

import argparse
import json
import math
import os
import signal
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from datetime import timedelta
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.csv
import zepto_client
from disk import Node, start
from frames import STORES, Store, repeated, timed, zepto
from nodes import host

DAY_NS = 86_400 * 10**9
DAYS, ROUNDS = 20, 3


def questions(store: Store, days: pa.Table) -> dict[str, Callable[[], Any]]:
    """Each has a number for an answer, on which all stores must agree."""
    middle = days["time"][len(days) // 40 * 21].as_py()
    second = [f"{middle + timedelta(seconds=it):%Y-%m-%d %H:%M:%S}" for it in (0, 1)]
    between = store.between
    assert between
    return {
        "vwap": store.vwap,
        "minute bars": lambda: len(store.bars()),
        "one second": lambda: len(between(*second)),
        "scan": lambda: len(store.read()),
    }


def drop_cache(folder: str) -> None:
    os.sync()
    for path in filter(Path.is_file, Path(folder).rglob("*")):
        with path.open() as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def queries(days: pa.Table) -> None:
    right: dict[str, float] = {}
    for name in ["zepto, journal", "DuckDB, file", "ClickHouse"]:
        with tempfile.TemporaryDirectory() as folder:
            with STORES[name](days, Path(folder)) as store:
                store.write()
                store.tidy()
                # A node evicts only what it has recorded as settled, which it does every second.
                time.sleep(3)
            for question in questions(store, days):
                rounds = []
                for _ in range(ROUNDS):
                    with STORES[name](days, Path(folder)) as store:
                        drop_cache(folder)
                        ask = questions(store, days)[question]
                        (cold_s, answer), (warm_s, _) = timed(ask, 1), timed(ask, 5)
                        assert math.isclose(answer, right.setdefault(question, answer)), name
                        rounds.append((warm_s * 1e3, cold_s * 1e3))
                warm, cold = map(statistics.median, zip(*rounds))
                print(f"{name}: {question} ({answer:.0f}): {warm:.1f} ms, cold {cold:.1f} ms")


def in_memory(days: pa.Table) -> None:
    """The same questions before any eviction, in turn with the node in ZEPTO_EARLIER."""
    programs = [os.environ[it] for it in ["ZEPTO_HOST", "ZEPTO_EARLIER"] if it in os.environ]
    with ExitStack() as stack:
        asks = []
        for program in programs:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            store = stack.enter_context(zepto("on", days, folder, program))
            store.write()
            asks.append(questions(store, days))
        # The last checkpoints would take a core.
        time.sleep(30)
        for question in asks[0]:
            rounds = [[timed(ask[question], 5) for ask in asks] for _ in range(3 * ROUNDS)]
            assert len({answer for one in rounds for _, answer in one}) == 1, question
            medians = (statistics.median(it[0] for it in node) * 1e3 for node in zip(*rounds))
            print(f"in memory: {question}:", ", earlier ".join(f"{it:.2f} ms" for it in medians))


@contextmanager
def running(folder: str, *flags: str) -> Iterator[tuple[Node, Any]]:
    with ExitStack() as stack:
        node = start(stack, folder, "a", list(flags))
        yield node, zepto_client.connect(node.address, progress=False)
        os.kill(node.pid, signal.SIGTERM)
        os.waitid(os.P_PID, node.pid, os.WEXITED | os.WNOWAIT)


def peak(node: Node) -> str:
    kib = int(Path(f"/proc/{node.pid}/status").read_text().split("VmHWM:")[1].split()[0])
    return f"at most {kib >> 10} MiB resident"


def write_s(ticks: pa.Table, *flags: str) -> float:
    """Seconds until the ticks are in checkpoints. A node with memory to spare puts these off."""
    with tempfile.TemporaryDirectory() as folder, running(folder, *flags) as (node, db):
        begun = time.perf_counter()
        db.write(ticks)
        # A deletion ends with a checkpoint.
        host("delete", "--all-symbols", "--to", "2000-01-01", "--yes", "--at", node.address)
        while node.counts()["zepto_journal_log_bytes"] > 1 << 20:
            if time.perf_counter() > begun + 300:
                raise TimeoutError("the node has not emptied its logs within five minutes")
            time.sleep(0.02)
        return time.perf_counter() - begun


def ingestion(days: pa.Table) -> None:
    both = [["--memory=256MiB"], ["--memory=4GiB", "--history=off"]]
    rounds = [[len(days) / write_s(days, *flags) / 1e6 for flags in both] for _ in range(ROUNDS)]
    evicting, without = map(statistics.median, zip(*rounds))
    print(f"million ticks/s: {evicting:.2f} while evicting, {without:.2f} without history")


def sums(node: Node) -> list[int]:
    summary = json.loads(host("query", "summary", "--json", "--at", node.address))["symbols"]
    keys = ["ticks", "trade_size_1e9", "notional_1e18"]
    return [int(summary[symbol][key]) for symbol in sorted(summary) for key in keys]


def start_s(folder: str) -> float:
    begun = time.perf_counter()
    with running(folder, "--memory=256MiB"):
        return time.perf_counter() - begun


def billion(days: pa.Table) -> None:
    day = days.slice(0, len(days) // DAYS)
    tenth, once = math.ceil(10**8 / len(day)), list[int]()
    with tempfile.TemporaryDirectory() as small, tempfile.TemporaryDirectory() as large:
        for folder, part in [(small, range(tenth)), (large, range(10 * tenth))]:
            with running(folder, "--memory=256MiB") as (node, db):
                for later in part:
                    db.write(day.set_column(1, "time", pc.add(day["time"], timedelta(later))))
                    once = once or sums(node)
                assert sums(node) == [it * part.stop for it in once]
                print(f"{part.stop * len(day):,} ticks: exact sums, {peak(node)}")
        rounds = [(start_s(small), start_s(large)) for _ in range(25)]
        for name, starts in zip(["a tenth", "all"], zip(*rounds)):
            quartiles = (f"{it * 1e3:.0f}" for it in statistics.quantiles(starts))
            print(f"start with {name}, quartiles in ms:", ", ".join(quartiles))


def symbols(days: pa.Table) -> None:
    names = pa.array(f"S{it}" for it in range(3_000_000))
    ticks = days.slice(0, len(names)).set_column(0, "symbol", names)
    with tempfile.TemporaryDirectory() as folder, running(folder) as (node, db):
        seconds, _ = timed(lambda: db.write(ticks), 1)
        assert db.ticks(columns="time").to_arrow().num_rows == len(names)
        print(f"{len(names):,} symbols in {seconds:.0f} s, {peak(node)}")


def main() -> None:
    parts = {it.__name__: it for it in [queries, in_memory, ingestion, billion, symbols]}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("file", type=Path, help="CSV with ts_ns, symbol, kind, price and size")
    parser.add_argument("--only", nargs="+", choices=parts, default=parts)
    args = parser.parse_args()
    days = repeated(args.file, DAYS * len(pyarrow.csv.read_csv(args.file)), DAY_NS)
    for name in args.only:
        parts[name](days)


if __name__ == "__main__":
    main()
