"""What subscribers cost a shard, and what moves cost the nodes beside the ticks.

benches/README.md has the method.
"""

import argparse
import statistics
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import polars as pl
import zepto_client
from market import MIDNIGHT, SYMBOLS
from nodes import Node, host, node, spent, until

NAMES = SYMBOLS[:1000]
DELIVERED_TICKS, STORED_TICKS = 4_000_000, 60_000
PINS = 10


def start(stack: ExitStack, *flags: str) -> Node:
    """A node that sleeps whenever it has no work."""
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    (folder / "c.toml").write_text("idle.yield_us = 0")
    return stack.enter_context(node(folder, "--config=c.toml", "--memory=1GiB", *flags))


def trades(count: int) -> pl.DataFrame:
    """Trades of all names in turn."""
    rows = pl.int_range(count, eager=True)
    symbols = pl.Series(NAMES).gather(rows % len(NAMES))
    return pl.select(symbol=symbols, ts_ns=MIDNIGHT + rows, price=100 + rows % 7, size=1)


def shard_ns(subscribers: int) -> float:
    """The shard's time for a tick. Each symbol has one of the subscribers."""

    def take_all(subscription: Any) -> None:
        left = DELIVERED_TICKS // subscribers
        while left:
            left -= len(subscription.get(timeout=60))

    with ExitStack() as stack:
        running = start(stack)
        db = zepto_client.connect(running.address, timeout=60, progress=False)
        threads = stack.enter_context(ThreadPoolExecutor(max(subscribers, 1)))
        shares = (NAMES[first::subscribers] for first in range(subscribers))
        opened = [stack.enter_context(db.subscribe(it, create=True)) for it in shares]
        taken, ticks = threads.map(take_all, opened), trades(DELIVERED_TICKS)
        before = running.thread_seconds("zepto-shard")
        db.write(ticks)
        list(taken)
        return 1e9 * (running.thread_seconds("zepto-shard") - before) / DELIVERED_TICKS


def move_ms(bits: int, joins: bool) -> float:
    """The time of three nodes for the move of one partition, or for a fourth node."""
    with ExitStack() as stack:
        first = start(stack, "--node-id=a", f"--partition-bits={bits}")
        seed, at = f"--seed={first.address}", f"--at={first.address}"
        nodes = [first, *(start(stack, f"--node-id={name}", seed) for name in "bc")]
        db = zepto_client.connect(first.address, timeout=60, progress=False)

        def settle(owners: int) -> None:
            until(lambda: sum(it["partitions"] > 0 for it in db.status()["members"]) == owners)
            until(lambda: "0 short of copies, 0 moving" in host("status", at))

        settle(3)
        db.write(trades(STORED_TICKS))
        host("pin", NAMES[0], "c", at)
        seconds: list[float] = []
        with spent(nodes, seconds):
            if joins:
                start(stack, "--node-id=d", seed)
                settle(4)
            for turn in range(0 if joins else PINS):
                host("pin", NAMES[0], "abc"[turn % 3], at)
        return 1e3 * seconds[0] / (1 if joins else PINS)


def main() -> None:
    """Prints a table in Markdown."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only", default="", help="a part of the names of rows")
    args = parser.parse_args()
    cases: dict[str, Callable[[], float]] = {
        f"ns for a tick, {count} subscribers": partial(shard_ns, count) for count in (0, 1, 100)
    }
    for what, joins in {"one partition moves": False, "a node joins": True}.items():
        for bits in (8, 12):
            cases[f"ms when {what}, {1 << bits:,} partitions"] = partial(move_ms, bits, joins)
    cases = {name: case for name, case in cases.items() if args.only in name}
    rounds = [[case() for case in cases.values()] for _ in range(args.rounds)]
    print("| | median |\n|---|---|")
    for name, own in zip(cases, zip(*rounds, strict=True), strict=True):
        print(f"| {name} | {statistics.median(own):,.0f} ({min(own):,.0f} to {max(own):,.0f}) |")


if __name__ == "__main__":
    main()
