"""Many small files in one command, and many small writes in a loop: does each cost the same?

benches/README.md has the method.
"""

import argparse
import os
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import zepto_client
from nodes import Node, node

START_NS = 1_700_000_000 * 10**9
DAY_NS = 86_400 * 10**9
SYMBOLS = 400
ROWS = 10
PARTS = 5


def trades(number: int) -> dict[str, list[int] | list[str]]:
    """The trades of one symbol on one day."""
    day, symbol = divmod(number, SYMBOLS)
    return {
        "ts_ns": [START_NS + day * DAY_NS + row * 10**9 for row in range(ROWS)],
        "symbol": [f"S{symbol}"] * ROWS,
        "price": [100 + day] * ROWS,
        "size": [1] * ROWS,
    }


def write_files(folder: Path, count: int) -> None:
    """A file for each symbol and day."""
    folder.mkdir()
    for number in range(count):
        columns = trades(number)
        rows = [list(columns), *zip(*columns.values(), strict=True)]
        text = "".join(",".join(map(str, row)) + "\n" for row in rows)
        (folder / f"{number}.csv").write_text(text)


def feed(running: Node, folder: Path) -> Iterator[int]:
    """Feeds a folder in one command, and yields the id of its process after each file."""
    command = [os.environ["ZEPTO_HOST"], "feed", str(folder), "--json", "--to", running.address]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        assert process.stdout
        yield from (process.pid for _ in process.stdout)
    assert process.returncode == 0


def write(running: Node, count: int) -> Iterator[int]:
    """Writes frames one by one, and yields the id of this process after each."""
    db = zepto_client.connect(running.address, progress=False)
    for number in range(count):
        db.write(trades(number))
        yield os.getpid()


def processor_seconds(pid: int) -> float:
    """The processor time of a process so far."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure(job: str, running: Node, steps: Iterator[int], count: int) -> None:
    """Prints the cost of a step in each part of the job, and checks the number of stored ticks."""
    part = count // PARTS
    before: list[float] = []
    for done, client in enumerate(steps):
        if done % part == 0 or done == count - 1:
            now = [time.perf_counter(), processor_seconds(client), processor_seconds(running.pid)]
            if before:
                wall, own, of_node = (1e3 * (b - a) / part for a, b in zip(before, now))
                costs = f"{wall:.2f} ms; processor: client {own:.2f}, node {of_node:.2f}"
                print(f"{job}, up to {done}: {costs}", flush=True)
            before = now
    stored = len(zepto_client.connect(running.address).ticks())
    assert stored == count * ROWS, stored


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("job", choices=["files", "writes"])
    parser.add_argument("--count", type=int, default=100_000)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as name, node(folder := Path(name)) as running:
        if args.job == "writes":
            measure("writes", running, write(running, args.count), args.count)
        else:
            write_files(folder / "days", args.count)
            for job in ("files", "the same files again"):
                measure(job, running, feed(running, folder / "days"), args.count)


if __name__ == "__main__":
    main()
