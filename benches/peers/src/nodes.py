"""Runs the node that a benchmark measures."""

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path


@dataclass
class Node:
    """A running node."""

    address: str
    pid: int


@contextmanager
def node(folder: Path, *flags: str, program: str = "") -> Iterator[Node]:
    """A node with 4 GiB of memory that runs in a folder. By default it is `ZEPTO_HOST`."""
    usual = ["--listen=127.0.0.1:0", "--memory=4GiB", "--announce", "--exit-with-stdin"]
    command, pipe = [program or os.environ["ZEPTO_HOST"], "run", *usual, *flags], subprocess.PIPE
    with (
        open(folder / "log", "w") as log,
        subprocess.Popen(command, cwd=folder, stdin=pipe, stdout=pipe, stderr=log) as process,
    ):
        assert process.stdout
        yield Node(json.loads(process.stdout.readline())["address"], process.pid)
        process.terminate()
