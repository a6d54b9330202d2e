"""What a journal costs: processor time and bytes of three nodes, beside the bytes of ClickHouse.

benches/README.md has the method.
"""

import argparse
import json
import os
import statistics
import subprocess
import tempfile
import time
import urllib.request
from collections import Counter
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pyarrow.parquet
from frames import repeated
from nodes import host

NODES, COPIES = 3, 2
MEMORY = "--memory=4GiB"
THREADS = ["shard", "memory", "write", "sync", "save"]


@dataclass
class Node:
    """A running node."""

    pid: int
    address: str
    admin: str

    def counts(self) -> Counter[str]:
        """Nanoseconds by thread, bytes written, and metrics."""
        counts: Counter[str] = Counter()
        for task in Path(f"/proc/{self.pid}/task").iterdir():
            name = (task / "comm").read_text()
            for thread in (it for it in THREADS if name.startswith(f"zepto-{it}")):
                counts[thread] += int((task / "schedstat").read_text().split()[0])
                if thread in ("write", "save"):
                    counts["written"] += int((task / "io").read_text().split()[3])
        times = Path(f"/proc/{self.pid}/stat").read_text().split()[13:15]
        counts["all"] = sum(map(int, times)) * 10**9 // os.sysconf("SC_CLK_TCK")
        with urllib.request.urlopen(f"http://{self.admin}/metrics") as page:
            for line in page.read().decode().splitlines():
                if line.startswith(("zepto_journal", "zepto_chunk")):
                    counts[line.split()[0].split("{")[0]] += int(float(line.split()[-1]))
        return counts


def start(stack: ExitStack, folder: str, name: str, more: list[str]) -> Node:
    flags = "--listen 127.0.0.1:0 --admin 127.0.0.1:0 --announce --exit-with-stdin"
    command = [os.environ["ZEPTO_HOST"], *flags.split(), "--node-id", name, *more]
    pipe = subprocess.PIPE
    with Path(folder, f"{name}.log").open("w") as log:
        node = subprocess.Popen(command, cwd=folder, stdin=pipe, stdout=pipe, stderr=log)
    stack.enter_context(node)
    stack.callback(node.kill)
    assert node.stdout
    announced = json.loads(node.stdout.readline())
    return Node(node.pid, announced["address"], announced["admin"])


def is_balanced(nodes: list[Node]) -> bool:
    """Whether each node has its share. Nothing moves between two steps of a plan, either."""
    status = json.loads(host("status", "--json", "--at", nodes[0].address))
    owned = [member["partitions"] for member in status["members"]]
    is_even = len(owned) == len(nodes) and max(owned) - min(owned) <= 1
    return is_even and not status["short_of_copies"] and not status["moving"]


def at_rest(nodes: list[Node]) -> Counter[str]:
    """The counts of all nodes, once they are balanced and no checkpoint is written."""
    before = None
    while True:
        now = sum((node.counts() for node in nodes), Counter[str]())
        is_calm = is_balanced(nodes)
        if is_calm and now["save"] == before:
            return now
        before = now["save"] if is_calm else None
        time.sleep(2)


def zepto(file: Path, rows: int, journal: str) -> dict[str, float]:
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        nodes = [start(stack, folder, "n0", [MEMORY, "--journal", journal])]
        at = nodes[0].address
        nodes += [start(stack, folder, f"n{it}", [MEMORY, "--seed", at]) for it in range(1, NODES)]
        before, begun = at_rest(nodes), time.perf_counter()
        host("feed", str(file), "--to", at)
        figures = {"million ticks/s": rows / (time.perf_counter() - begun) / 1e6}
        # A deletion ends with a checkpoint on all nodes, so that no tick is left in a log.
        host("delete", "--all-symbols", "--to", "2000-01-01", "--yes", "--at", at)
        used = at_rest(nodes) - before
        figures |= {f"ns a tick: {it}": used[it] / rows for it in ["all", *THREADS]}
        # Raising the number of copies fills every partition once.
        before = at_rest(nodes)
        host("copies", str(COPIES + 1), "--at", at)
        filled = at_rest(nodes) - before
        return figures | {
            "bytes a fill sends": filled["zepto_chunk_bytes_sent_total"] / rows,
            "ns a filled tick": filled["all"] / rows,
            "checkpoints of a node": used["zepto_journal_checkpoints_total"] / NODES,
            "bytes written a tick and copy": used["written"] / rows / COPIES,
            "bytes at rest": used["zepto_journal_checkpoint_bytes"] / rows / COPIES,
        }


def clickhouse(file: Path) -> float:
    """The bytes of a tick, without sequences and numbers of rows."""
    import chdb.session

    with tempfile.TemporaryDirectory() as folder, chdb.session.Session(folder) as db:
        db.query(
            "create table ticks (symbol LowCardinality(String) codec(ZSTD(1)),"
            " time DateTime64(9, 'UTC') codec(Delta, ZSTD(1)),"
            " kind LowCardinality(String) codec(ZSTD(1)), price Int64 codec(Delta, ZSTD(1)),"
            " size Int64 codec(ZSTD(1))) engine = MergeTree order by (symbol, time)"
        )
        columns = "symbol, time, kind, round(price * 1e9), round(size * 1e9)"
        db.query(f"insert into ticks select {columns} from file('{file}')")
        db.query("optimize table ticks final")
        parts = "system.parts where active and table = 'ticks'"
        return float(str(db.query(f"select sum(bytes_on_disk) / sum(rows) from {parts}")))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("file", type=Path, help="CSV with ts_ns, symbol, kind, price and size")
    parser.add_argument("--rows", type=int, default=60_000_000)
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "ticks.parquet")
        pyarrow.parquet.write_table(repeated(args.file, args.rows), file)
        runs = [zepto(file, args.rows, journal) for journal in ["off", "on"] * args.rounds]
        print("| | without a journal | with one |\n|---|---|---|")
        for name in runs[0]:
            off, on = (statistics.median(run[name] for run in runs[it::2]) for it in (0, 1))
            print(f"| {name} | {off:.2f} | {on:.2f} |")
        print(f"| bytes at rest in ClickHouse | | {clickhouse(file):.2f} |")


if __name__ == "__main__":
    main()
