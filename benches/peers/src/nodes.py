"""Runs the node that a benchmark measures."""

import json
import os
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

START_SECONDS = 30


@dataclass
class Node:
    """A running node."""

    address: str
    pid: int

    def processor_seconds(self) -> float:
        """The processor time of all its threads, also of those that have ended."""
        # The id of the clock that `clock_getcpuclockid` gives on Linux.
        return time.clock_gettime(-8 * self.pid - 6)

    def thread_seconds(self, prefix: str) -> float:
        """The processor time of the threads whose names begin so."""
        seconds = 0.0
        for task in Path(f"/proc/{self.pid}/task").iterdir():
            # Other threads may end meanwhile.
            with suppress(FileNotFoundError, ProcessLookupError):
                if (task / "comm").read_text().startswith(prefix):
                    seconds += int((task / "schedstat").read_text().split()[0]) / 1e9
        return seconds

    def wait_for_rest(self) -> None:
        """Waits until it uses less than a twentieth of a core."""
        before = -1.0
        while (now := self.processor_seconds()) - before > 0.025:
            before = now
            time.sleep(0.5)


def until(attempt: Callable[[], object]) -> None:
    """Repeats an attempt to reach a server until it gives something."""
    deadline = time.monotonic() + START_SECONDS
    while not attempt():
        if time.monotonic() > deadline:
            raise SystemExit(f"a server was not ready within {START_SECONDS} s")
        time.sleep(0.2)


@contextmanager
def node(folder: Path, *flags: str, program: str = "", user: int | None = None) -> Iterator[Node]:
    """A node that runs in a folder. By default it is `ZEPTO_HOST`, with 4 GiB of memory.

    With a `user` id of its own, it shares memory with nobody, so all its lanes use TCP.
    """
    given = {flag.partition("=")[0] for flag in flags}
    usual = ["--listen=127.0.0.1:0", "--memory=4GiB", "--announce", "--exit-with-stdin"]
    usual = [flag for flag in usual if flag.partition("=")[0] not in given]
    command, pipe = [program or os.environ["ZEPTO_HOST"], "run", *usual, *flags], subprocess.PIPE
    if user is not None:
        command = ["unshare", f"--map-user={user}", *command]
    with (
        open(folder / "log", "w") as log,
        subprocess.Popen(command, cwd=folder, stdin=pipe, stdout=pipe, stderr=log) as process,
    ):
        assert process.stdout
        yield Node(json.loads(process.stdout.readline())["address"], process.pid)
        process.terminate()


@contextmanager
def spent(servers: list[Node], seconds: list[float]) -> Iterator[None]:
    """Appends the processor time of some servers, with the work that they put off."""
    for server in servers:
        server.wait_for_rest()
    before = sum(it.processor_seconds() for it in servers)
    yield
    for server in servers:
        server.wait_for_rest()
    seconds.append(sum(it.processor_seconds() for it in servers) - before)


def host(*words: str) -> str:
    """The output of a command of zepto."""
    return subprocess.check_output([os.environ["ZEPTO_HOST"], *words], text=True)
