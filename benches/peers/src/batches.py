"""What real ticks over TCP cost the servers, beside Redis and JetStream with 64 ticks in a message.

benches/README.md has the method.
"""

import argparse
import json
import socket
import statistics
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from io import BufferedRWPair
from pathlib import Path

import market
import numpy as np
import polars as pl
from nodes import START_SECONDS, Node, host, node, spent, until

MESSAGE_TICKS, TICK_BYTES = 64, 64
# The messages that a peer gets before the client waits for their acknowledgements.
WINDOW = 256


@dataclass
class Ticks:
    """The file, how often it is sent, and the same ticks as the messages of the peers."""

    file: Path
    repeats: int
    count: int
    messages: list[bytes]

    def windows(self) -> Iterator[list[bytes]]:
        """All messages, as often as the file is sent."""
        for _ in range(self.repeats):
            for first in range(0, len(self.messages), WINDOW):
                yield self.messages[first : first + WINDOW]


def read(file: Path, repeats: int) -> Ticks:
    """Packs each tick into 64 bytes, as zepto does."""
    rows = market.real(file).select(
        "ts_ns",
        pl.col("symbol", "kind").rank("dense"),
        (pl.col("price", "size") * 1e9).round(),
    )
    words = np.zeros((len(rows), TICK_BYTES // 8), np.int64)
    words[:, : rows.width] = rows.cast(pl.Int64).to_numpy()
    firsts = range(0, len(rows), MESSAGE_TICKS)
    messages = [words[first : first + MESSAGE_TICKS].tobytes() for first in firsts]
    return Ticks(file, repeats, repeats * len(rows), messages)


def of_zepto(stack: ExitStack, folder: Path, ticks: Ticks, seconds: list[float]) -> None:
    """Three nodes with two copies, journals and history."""
    nodes: list[Node] = []
    for name in "abc":
        (folder / name).mkdir()
        flags = [f"--node-id={name}", *(f"--seed={it.address}" for it in nodes)]
        nodes.append(stack.enter_context(node(folder / name, *flags, user=60_000 + len(nodes))))
    at = nodes[0].address
    until(lambda: "0 short of copies, 0 moving" in host("status", "--at", at))
    with spent(nodes, seconds):
        for table in range(ticks.repeats):
            fed = host("feed", str(ticks.file), "--to", at, f"--table={table}", "--json")
            assert json.loads(fed)["acked"] == ticks.count // ticks.repeats, fed
        # A deletion ends with a checkpoint of every node, which encodes the last ticks.
        host("delete", "--all-symbols", "--table=255", "--yes", "--at", at)


def free_ports(count: int) -> list[int]:
    """Ports of the loopback address that nobody listens on."""
    with ExitStack() as stack:
        held = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [it.getsockname()[1] for it in held]


def serve(stack: ExitStack, folder: Path, port: int, command: str) -> Node:
    """Runs a peer in a folder of its own, and waits until it listens."""
    (own := folder / str(port)).mkdir()
    log = stack.enter_context((own / "log").open("w"))
    server = subprocess.Popen(command.split(), cwd=own, stdout=log, stderr=log)
    stack.enter_context(server)
    stack.callback(server.kill)

    def listens() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    until(listens)
    return Node(f"127.0.0.1:{port}", server.pid)


def connect(stack: ExitStack, port: int) -> BufferedRWPair:
    """A connection whose reads fail instead of hanging."""
    link = stack.enter_context(socket.create_connection(("127.0.0.1", port), START_SECONDS))
    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return stack.enter_context(link.makefile("rwb"))


def send(link: BufferedRWPair, data: bytes) -> None:
    """Sends at once."""
    link.write(data)
    link.flush()


def of_redis(stack: ExitStack, folder: Path, ticks: Ticks, seconds: list[float]) -> None:
    """A primary and a replica with append-only files. Each window ends with `WAIT 1`."""
    primary, replica = free_ports(2)
    usual = "redis-server --bind 127.0.0.1 --appendonly yes --auto-aof-rewrite-percentage 0"
    usual += " --repl-diskless-sync-delay 0 --save 100000000 1"
    servers = [
        serve(stack, folder, primary, f"{usual} --port {primary}"),
        serve(stack, folder, replica, f"{usual} --port {replica} --replicaof 127.0.0.1 {primary}"),
    ]
    link = connect(stack, primary)

    def ask(command: bytes) -> bytes:
        send(link, command + b"\r\n")
        return link.readline().strip()

    until(lambda: ask(b"INCR ready") and ask(b"WAIT 1 100") == b":1")
    head = b"*5\r\n$4\r\nXADD\r\n$1\r\ns\r\n$1\r\n*\r\n$1\r\nt\r\n$%d\r\n%b\r\n"
    with spent(servers, seconds):
        for window in ticks.windows():
            send(link, b"".join(head % (len(it), it) for it in window) + b"WAIT 1 0\r\n")
            answers = [link.readline() for _ in range(2 * len(window) + 1)]
            assert answers[-1] == b":1\r\n", answers[-1]
    assert ask(b"XLEN s") == b":%d" % (ticks.repeats * len(ticks.messages))


def of_jetstream(stack: ExitStack, folder: Path, ticks: Ticks, seconds: list[float]) -> None:
    """A stream in files with three copies, the fewest that survive the loss of a server."""
    ports = free_ports(6)
    routes = ",".join(f"nats://127.0.0.1:{it}" for it in ports[3:])
    usual = f"nats-server -a 127.0.0.1 -js -sd . --cluster_name c --routes {routes}"
    servers = [
        serve(stack, folder, port, f"{usual} -n n{port} -p {port} --cluster nats://127.0.0.1:{to}")
        for port, to in zip(ports[:3], ports[3:], strict=True)
    ]

    def subscribed(port: int) -> BufferedRWPair:
        link = connect(stack, port)
        send(link, b'CONNECT {"verbose":false,"headers":true,"no_responders":true}\r\nSUB r 1\r\n')
        return link

    def ask(link: BufferedRWPair, subject: bytes, bodies: list[bytes]) -> list[bytes]:
        send(link, b"".join(b"PUB %b r %d\r\n%b\r\n" % (subject, len(it), it) for it in bodies))
        answers: list[bytes] = []
        while len(answers) < len(bodies):
            line = link.readline()
            assert line, "the server has closed the connection"
            if line.startswith(b"PING"):
                send(link, b"PONG\r\n")
            elif line.startswith((b"MSG", b"HMSG")):
                answers.append(link.read(int(line.split()[-1]) + 2))
        return answers

    link = subscribed(ports[0])
    # A request before the servers have a leader gets no answer.
    logs = [folder / str(port) / "log" for port in ports[:3]]
    until(lambda: any("metadata leader" in log.read_text().lower() for log in logs))
    stream = json.dumps({"name": "s", "subjects": ["s"], "num_replicas": 3}).encode()
    until(lambda: b'"leader"' in ask(link, b"$JS.API.STREAM.CREATE.s", [stream])[0])
    leader = json.loads(ask(link, b"$JS.API.STREAM.INFO.s", [b""])[0])["cluster"]["leader"]
    send(link, b"UNSUB 1\r\n")
    link = subscribed(int(leader.removeprefix("n")))
    with spent(servers, seconds):
        for window in ticks.windows():
            last = json.loads(ask(link, b"s", window)[-1])
    assert last["seq"] == ticks.repeats * len(ticks.messages), last


def main() -> None:
    """Prints a table in Markdown."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("file", type=Path, help="crypto-2024-08-08.csv.zst")
    parser.add_argument("--repeats", type=int, default=5, help="how often the file is sent")
    parser.add_argument("--rounds", type=int, default=5)
    args = parser.parse_args()
    ticks = read(args.file, args.repeats)
    systems = {"zepto": of_zepto, "Redis": of_redis, "JetStream": of_jetstream}
    seconds: dict[str, list[float]] = {name: [] for name in systems}
    for name in [*systems] * args.rounds:
        with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
            systems[name](stack, Path(folder), ticks, seconds[name])
    print("| | ns for a tick | zepto's share of that |\n|---|---|---|")
    for name, own in seconds.items():
        figures = [1e9 * it(own) / ticks.count for it in (statistics.median, min, max)]
        share = statistics.median(seconds["zepto"]) / statistics.median(own)
        print("| {} | {:,.0f} ({:,.0f} to {:,.0f}) | {:.2f} |".format(name, *figures, share))


if __name__ == "__main__":
    main()
