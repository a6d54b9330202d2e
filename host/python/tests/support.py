"""Real nodes, and frames to write to them. $ZEPTO_HOST is the program."""

import json
import os
import re
import signal
import subprocess
import time
import urllib.request
from contextlib import contextmanager
from pathlib import Path

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest
import zepto_client

TOP = Path(__file__).resolve().parents[3]
PROGRAM = os.path.abspath(os.environ.get("ZEPTO_HOST", TOP / "target/debug/zepto-host"))
START_NS = 1_719_840_600_000_000_000  # 2024-07-01T13:30Z
TIME = pa.timestamp("ns", "UTC")
COLUMNS = ["symbol", "time", "kind", "price", "size"]


class Node:
    def __init__(self, folder, name, flags, config, program):
        (folder / f"{name}.toml").write_text(config)
        self.folder, self.name, self.address = folder, name, "127.0.0.1:0"
        self.command = [program, "run", "--node-id", name, "--config", f"{name}.toml", *flags]
        self.command += ["--admin", "127.0.0.1:0", "--announce", "--exit-with-stdin"]
        self.start()

    def start(self):
        command, pipe = [*self.command, "--listen", self.address], subprocess.PIPE
        self.process = subprocess.Popen(command, cwd=self.folder, stdin=pipe, stdout=pipe)
        announced = json.loads(self.process.stdout.readline())
        self.address, self.admin = announced["address"], announced["admin"]

    def kill(self):
        with self.process:
            self.process.kill()

    def stop(self):
        with self.process:
            self.process.terminate()
            self.process.wait()

    @contextmanager
    def frozen(self):
        self.process.send_signal(signal.SIGSTOP)
        os.waitpid(self.process.pid, os.WUNTRACED)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def sent_bytes(self):
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(f"http://{self.admin}/metrics") as page:
            return int(re.search(rb"\nzepto_rpc_sent_bytes_total (\d+)", page.read())[1])


class Cluster:
    def __init__(self, folder):
        self.folder, self.nodes = folder, []

    def add(self, *flags, config="", program=PROGRAM):
        first = ["--seed", self.nodes[0].address] if self.nodes else ["--partition-bits", "6"]
        name = "abc"[len(self.nodes)]
        self.nodes.append(Node(self.folder, name, [*first, *flags], config, program))
        return self.nodes[-1]

    def start(self, *flags, nodes=1, config=""):
        for _ in range(nodes):
            self.add(*flags, config=config)
        db = zepto_client.connect(self.nodes[0].address)

        def is_settled():
            status = db.status()
            ready = [it for it in status["members"] if it["votes"] and it["partitions"]]
            return len(ready) == nodes and not status["problem"] and not status["moving"]

        until(is_settled)
        return db

    def close(self):
        for node in self.nodes:
            node.kill()


def until(holds):
    end = time.monotonic() + 120
    while not holds():
        assert time.monotonic() < end, "the condition has not come true"
        time.sleep(0.01)


def shared(name):
    path = TOP.parent / "shared" / name
    if not path.exists():
        pytest.skip(f"there is no ../shared/{name}")
    return path


def generate(rows, symbols=("ES", "NQ", "CL"), step_ns=1001, seed=1):
    """Ticks of which many have the same time. Sizes count the rows."""
    random = np.random.default_rng(seed)
    return pa.table(
        {
            "symbol": pa.array(symbols).take(random.integers(len(symbols), size=rows)),
            "time": pa.array(START_NS + random.integers(2, size=rows).cumsum() * step_ns, TIME),
            "kind": pa.array(["trade", "bid", "ask"]).take(random.integers(3, size=rows)),
            "price": random.integers(1, 10**9, size=rows) / 10**4,
            "size": np.arange(1.0, rows + 1),
        }
    )


def one(**changes):
    """A frame with one trade. None removes a column."""
    usual = {"symbol": ["ES"], "time": [START_NS], "price": [1.5], "size": [2]}
    return {name: values for name, values in (usual | changes).items() if values is not None}


def assert_same(found, written):
    """Each symbol has the same rows in the same order."""

    def by_symbol(rows):
        frame = rows if isinstance(rows, pd.DataFrame) else rows.to_pandas()
        frame = frame[COLUMNS].astype({"symbol": str, "kind": str})
        return frame.sort_values("symbol", kind="stable", ignore_index=True)

    pd.testing.assert_frame_equal(by_symbol(found), by_symbol(written), check_exact=True)
