"""Compares the default set-up with Redis, and writes the tables and the plot of the manual.

benches/README.md has the method.
"""

import argparse
import json
import os
import random
import re
import statistics
import subprocess
import tempfile
from collections.abc import Iterable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import matplotlib.pyplot as plt
from disk import at_rest, start
from nodes import host

TOP = Path(__file__).resolve().parents[3]
PAGE = TOP / "docs/performance.md"
# Each of three nodes writes ten checkpoints of so many ticks.
TICKS = 60_000_000
SYMBOLS, SYMBOL_TICKS = (16, 8192), 7_000_000
# A part of the name of a system, and its name on the page.
NAMES = {
    "shm, journal replicated": "zepto",
    "everysec": "Redis, `everysec`",
    "shm, journal synced": "zepto, `synced`",
    "always": "Redis, `always`",
}
Row = dict[str, Any]


def build() -> None:
    """Builds the programs that `ZEPTO_HOST` and `ZEPTO_PEERS` do not name."""
    for variable, folder, profile, program, more in [
        ("ZEPTO_HOST", TOP, "shipped", "zepto-host", "--package=zepto-capi"),
        ("ZEPTO_PEERS", TOP / "benches/peers", "release", "zepto-peers", "--features=aeron"),
    ]:
        if variable not in os.environ:
            flags = ["--profile", profile, "--target-dir", "target", "-p", program, more]
            subprocess.run(["cargo", "build", *flags], cwd=folder, check=True)
            os.environ[variable] = str(folder / "target" / profile / program)


def compare(rounds: int, arguments: list[str], **variables: str) -> list[Row]:
    """The rows that a comparison prints for its systems."""
    words = [os.environ["ZEPTO_PEERS"], "--json", f"--rounds={rounds}", *arguments]
    words += ["--nodes", os.environ["ZEPTO_HOST"]]
    lines = subprocess.check_output(words, env=os.environ | variables).splitlines()
    return [row for row in map(json.loads, lines) if "system" in row]


def measure(rounds: int, command: str, only: list[str]) -> list[Row]:
    """The rows of some systems, with the names and in the order of the page."""
    flags = (f"--only=3 nodes, {it}" if "shm" in it else f"--only={it}" for it in only)
    rows = compare(rounds, [*command.split(), *flags])
    named: list[Row] = []
    for part in only:
        own = [row | {"system": NAMES[part]} for row in rows if part in row["system"]]
        if not own:
            raise SystemExit(f"{NAMES[part]} was not measured, so the page stays as it is")
        named += own
    return named


def table(head: list[str], rows: Iterable[list[str]]) -> str:
    """A table in Markdown."""
    return "".join(f"| {' | '.join(row)} |\n" for row in [head, ["---"] * len(head), *rows])


def throughput(rounds: int) -> str:
    """Acknowledged ticks a second."""
    ours, redis = list(NAMES)[:2]
    rows = measure(rounds, f"cluster --copies=2 --ticks={TICKS} --seconds=30", [ours])
    rows += measure(rounds, "cluster --seconds=2", [redis])
    rates = [[row[it]["median"] / 1e6 for it in ("one_producer", "many_producers")] for row in rows]
    lines = [
        [row["system"], *(f"{it:.2f}" for it in own)] for row, own in zip(rows, rates, strict=True)
    ]
    ratios = [f"{first / second:.0f}" for first, second in zip(*rates, strict=True)]
    return table(["million ticks/s", "1 producer", "8 producers"], [*lines, ["ratio", *ratios]])


def cases_of(rows: list[Row]) -> dict[str, list[Row]]:
    """The rows of each case, by its name on the page."""
    cases: dict[str, list[Row]] = {}
    for row in rows:
        name = row["case"].removesuffix(", producer blocks").removeprefix("the last tick, ")
        cases.setdefault(re.sub(r"\d+", lambda it: f"{int(it[0]):,}", name), []).append(row)
    return cases


def latencies(cases: dict[str, list[Row]]) -> str:
    """A line for each system, and a column for each case."""
    lines = (
        [own[0]["system"], *("{:,.0f} / {:,.0f}".format(*it["p50_p99_p999_us"]) for it in own)]
        for own in zip(*cases.values(), strict=True)
    )
    return table(["µs, p50 / p99", *cases], lines)


def plot(cases: dict[str, list[Row]]) -> None:
    """Draws p50 and p99 of every round."""
    plt.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "zepto", "font.size": 9})
    figure, all_axes = plt.subplots(1, len(cases), figsize=(8, 2.2), sharey=True, layout="tight")
    for axes, (case, rows) in zip(all_axes, cases.items(), strict=True):
        for which, label in enumerate(["p50", "p99"]):
            points = [
                (it[which], row["system"].replace("`", ""))
                for row in rows[::-1]
                for it in row["rounds"]
            ]
            axes.scatter(*zip(*points, strict=True), s=18, alpha=0.6, label=label)
        axes.set(title=case, xscale="log", xlabel="µs", ymargin=0.15)
    all_axes[-1].legend(loc="upper left", bbox_to_anchor=(1, 1), frameon=False)
    figure.savefig(PAGE.with_name("latency.svg"), metadata={"Date": None, "Creator": None})


def shard_ns(file: Path) -> float:
    """The time of an owner's and a replica's shard for a tick of a file."""
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        Path(folder, "c.toml").write_text("idle.yield_us = 0")
        flags = ["--config=c.toml", "--memory=512MiB", "--prefault"]
        first = start(stack, folder, "a", flags)
        nodes = [first, start(stack, folder, "b", [*flags, "--seed", first.address])]
        before = at_rest(nodes)["shard"]
        host("feed", str(file), "--to", first.address)
        return (sum(node.counts()["shard"] for node in nodes) - before) / SYMBOL_TICKS


def symbols(rounds: int) -> str:
    """What many symbols in random order cost."""
    with tempfile.TemporaryDirectory() as folder:
        files, draw = [Path(folder, f"{count}.csv") for count in SYMBOLS], random.Random(1)
        for count, file in zip(SYMBOLS, files, strict=True):
            drawn = enumerate(draw.choices(range(count), k=SYMBOL_TICKS), 17 * 10**17)
            with file.open("w") as lines:
                lines.write("ts_ns,symbol,kind,price,size\n")
                lines.writelines(f"{at},S{it},trade,{100 + at % 32},1\n" for at, it in drawn)
        times = [[shard_ns(file) for file in files] for _ in range(rounds)]
    few, many = map(statistics.median, zip(*times, strict=True))
    line = ["ns for a tick, both shards", f"{few:.0f}", f"{many:.0f}", f"{many / few:.1f}"]
    return table(["", *(f"{it:,} symbols" for it in SYMBOLS), "ratio"], [line])


def acknowledgements(rounds: int) -> str:
    """Their latency at two rates."""
    cases = cases_of(measure(rounds, "journal --latency --seconds=1.5", list(NAMES)))
    plot(cases)
    return latencies(cases)


def last(rounds: int) -> str:
    """The latency of the query for the last tick."""
    return latencies(cases_of(measure(rounds, "last --seconds=0.5", list(NAMES)[:2])))


def hop(rounds: int) -> str:
    """One acknowledged hop between two cores, without a journal."""
    rows = compare(rounds, ["hop"], ZEPTO_JOURNAL="off")
    if len(rows) == 1:
        raise SystemExit("Aeron was not measured, so the page stays as it is")
    cells = ([row["system"], *(f"{it:.1f}" for it in row["p50_p99_p999_us"])] for row in rows)
    return table(["µs", "p50", "p99", "p99.9"], cells)


def main() -> None:
    """Replaces the table below each mark of the page."""
    parts = {it.__name__: it for it in [acknowledgements, hop, last, symbols, throughput]}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--only", nargs="+", choices=parts, default=parts)
    options = parser.parse_args()
    build()
    for name in options.only:
        mark = f"<!-- {name} -->\n"
        made = f"{mark}{parts[name](options.rounds)}\nMedians of {options.rounds} rounds."
        before, rest = PAGE.read_text().split(mark)
        PAGE.write_text(before + made + rest.split(" rounds.", 1)[1])
        print(made)


if __name__ == "__main__":
    main()
