"""A scan of three owners beside that of one, over links with a round trip of 1 ms.

benches/README.md has the method.
"""

import argparse
import queue
import socket
import statistics
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import market
import polars as pl
import zepto_client
from nodes import node, until

ONE_WAY_SECONDS = 0.0005


@dataclass
class Packet:
    """Bytes on a link. None are its end."""

    due: float
    data: bytes


class Link:
    """A port that passes connections on to a node, with a delay and a limit for their rate."""

    def __init__(self, stack: ExitStack) -> None:
        self.listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.bits_per_second = float("inf")
        self.heartbeats = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        self.heartbeats.bind(self.listener.getsockname())

    def serve(self, node: tuple[str, int]) -> None:
        """Begins to pass connections and heartbeats on."""

        def beat() -> None:
            with suppress(OSError):
                while True:
                    self.heartbeats.sendto(self.heartbeats.recv(1 << 16), node)

        def accept() -> None:
            with suppress(OSError):
                while near := self.listener.accept()[0]:
                    far = socket.create_connection(node)
                    self.relay(near, far)
                    self.relay(far, near)

        for work in (beat, accept):
            threading.Thread(target=work, daemon=True).start()

    def relay(self, source: socket.socket, target: socket.socket) -> None:
        """Starts the threads of one direction."""
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        packets: queue.SimpleQueue[Packet] = queue.SimpleQueue()

        def take() -> None:
            free = 0.0
            with suppress(OSError):
                while data := source.recv(1 << 20):
                    free = max(free, time.monotonic()) + 8 * len(data) / self.bits_per_second
                    packets.put(Packet(free + ONE_WAY_SECONDS, data))
            packets.put(Packet(0, b""))

        def give() -> None:
            with suppress(OSError):
                while (packet := packets.get()).data:
                    time.sleep(max(0, packet.due - time.monotonic()))
                    target.sendall(packet.data)
                target.shutdown(socket.SHUT_WR)

        for work in (take, give):
            threading.Thread(target=work, daemon=True).start()


def cluster(stack: ExitStack, owners: int, links: list[Link]) -> Any:
    """The client of some nodes, which keep one copy of each tick and are known by their links."""
    own: list[Link] = []
    nodes = []
    for number in range(owners):
        link, folder = Link(stack), Path(stack.enter_context(tempfile.TemporaryDirectory()))
        flags = [f"--node-id=n{number}", f"--advertise={link.address}"]
        flags += ["--copies=1", "--memory=1GiB", *(f"--seed={it.address}" for it in own)]
        with socket.create_server(("127.0.0.1", 0)) as free:
            link.serve(free.getsockname())
            listen = f"127.0.0.1:{free.getsockname()[1]}"
        nodes.append(
            stack.enter_context(node(folder, f"--listen={listen}", *flags, user=60_000 + number))
        )
        own.append(link)
    links += own
    db = zepto_client.connect(own[0].address, timeout=60, progress=False)
    until(lambda: sum(it["partitions"] > 0 for it in db.status()["members"]) == owners)
    for running in nodes:
        running.wait_for_rest()
    return db


def compare(ticks: pl.DataFrame, rounds: int) -> Iterator[str]:
    """The rest of a row of the table, for each rate of the links."""

    def scan(db: Any) -> float:
        begun = time.perf_counter()
        assert sum(map(len, db.ticks().batches())) == len(ticks)
        return 1e3 * (time.perf_counter() - begun)

    with ExitStack() as stack:
        links: list[Link] = []
        clients = [cluster(stack, owners, links) for owners in (1, 3)]
        for db in clients:
            db.write(ticks)
        for name, rate in {"1 Gbit/s": 1e9, "no limit": float("inf")}.items():
            for link in links:
                link.bits_per_second = rate
            times = [[scan(db) for db in clients] for _ in range(rounds)]
            one, three = map(statistics.median, zip(*times, strict=True))
            yield f"| {name} | {one:,.0f} | {three:,.0f} | {one / three:.1f} |"


def main() -> None:
    """Prints a table in Markdown."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--ticks", type=int, default=5_000_000)
    parser.add_argument("--rounds", type=int, default=5)
    args = parser.parse_args()
    print("| symbols | each link | one owner, ms | three, ms | ratio |\n|---|---|---|---|---|")
    for name, is_even in {"equally busy": True, "as in a market": False}.items():
        ticks = market.generated(args.ticks, is_even).rename({"time": "ts_ns"})
        for line in compare(ticks, args.rounds):
            print("|", name, line)


if __name__ == "__main__":
    main()
