"""The HTTP gateway beside the commands that it stands for. benches/README.md has the method."""

import argparse
import json
import os
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from nodes import Node, host, node

ROUNDS = 5
LINES = 400_000
STREAMS = 200
CALLS = 5000
START_NS = 1_723_161_600 * 10**9


@contextmanager
def gateway(at: str) -> Iterator[Node]:
    """A gateway whose measurement `trades` goes to table 1."""
    flags = ["--listen=127.0.0.1:0", "--announce", "--exit-with-stdin"]
    command = [os.environ["ZEPTO_HOST"], "gateway", *flags, "--measurement=trades?table=1"]
    pipe = subprocess.PIPE
    with subprocess.Popen([*command, "--at", at], stdin=pipe, stdout=pipe, text=True) as process:
        assert process.stdout
        yield Node(process.stdout.readline().strip().removeprefix("http://"), process.pid)


def medians(rounds: list[dict[str, list[str]]]) -> dict[str, float]:
    """The seconds of whole processes, which take turns."""

    def seconds(command: list[str]) -> float:
        began = time.perf_counter()
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
        return time.perf_counter() - began

    times = [{name: seconds(it) for name, it in runs.items()} for runs in rounds]
    return {name: statistics.median(it[name] for it in times) for name in times[0]}


def request(front: Node, route: str) -> Callable[[], socket.socket]:
    """Opens a connection. The result sends a request on it."""
    name, port = front.address.rsplit(":", 1)
    connection = socket.create_connection((name, int(port)))

    def send() -> socket.socket:
        connection.sendall(f"GET {route} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        return connection

    return send


def round_trip_us(front: Node, route: str) -> float:
    """The median time of a request whose answer fits one packet, on an open connection."""
    send, times = request(front, route), []
    for _ in range(CALLS):
        began = time.perf_counter()
        answer = send().recv(65536)
        times.append(time.perf_counter() - began)
        assert answer.startswith(b"HTTP/1.1 200"), answer
    return statistics.median(times) * 1e6


def streams_mib(at: str, symbol: str) -> float:
    """The resident memory of a new gateway with many streams, each of which has got ticks."""
    with gateway(at) as front, ExitStack() as stack:
        route = f"/v1/stream?symbol={symbol}&table=1"
        streams = [stack.enter_context(request(front, route)()) for _ in range(STREAMS)]
        for stream in streams:
            assert stream.recv(65536).startswith(b"HTTP/1.1 200")
        lines = "".join(f"trades,symbol={symbol} price=1,size=1\n" for _ in range(100))
        subprocess.run([*curl(front, "/write"), "--data-binary", lines], check=True)
        for stream in streams:
            while b"price" not in stream.recv(65536):
                pass
        status = Path(f"/proc/{front.pid}/status").read_text()
        return int(status.partition("VmRSS:")[2].split()[0]) / 1024


def curl(front: Node, route: str) -> list[str]:
    """The command of a request that must succeed."""
    return ["curl", "-sSf", "--noproxy", "*", "-H", "Expect:", f"http://{front.address}{route}"]


def writes(folder: Path, front: Node, at: str, number: int) -> dict[str, list[str]]:
    """The commands of a round. They store as many trades, each with times of its own."""

    def write(name: str, header: str, line: str, first: int) -> str:
        rows = range(first, first + LINES)
        trades = ((n % 100, 5000 + n % 997, n % 9 + 1, START_NS + n) for n in rows)
        (folder / name).write_text(header + "".join(line.format(*it) for it in trades))
        return str(folder / name)

    first = 2 * number * LINES
    csv = write(f"{number}.csv", "symbol,price,size,time\n", "S{},{}.25,{},{}\n", first)
    lines = write(f"{number}.lp", "", "trades,symbol=S{} price={}.25,size={} {}\n", first + LINES)
    return {
        "feed of CSV": [os.environ["ZEPTO_HOST"], "feed", csv, "--table=1", "--to", at],
        "POST of line protocol": [*curl(front, "/write"), "--data-binary", f"@{lines}"],
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("file", help="the ticks that are read")
    parser.add_argument("symbol", help="one of their symbols")
    arguments = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as name,
        node(Path(name), "--data-dir=data") as server,
        gateway(server.address) as front,
    ):
        host("feed", arguments.file, "--to", server.address)
        server.wait_for_rest()
        export = [os.environ["ZEPTO_HOST"], "export", "--at", server.address]
        runs = {}
        for form in ["csv", "parquet"]:
            runs[f"export {form}"] = [*export, f"--format={form}"]
            runs[f"GET {form}"] = curl(front, f"/v1/ticks?format={form}")
        figures = medians([runs] * ROUNDS)
        figures["healthz, us"] = round_trip_us(front, "/healthz")
        figures["last, us"] = round_trip_us(front, f"/v1/last?symbol={arguments.symbol}")
        library = Path(os.environ["ZEPTO_HOST"]).with_name("examples") / "last"
        figures |= json.loads(subprocess.check_output([library, server.address, arguments.symbol]))
        figures |= medians([writes(Path(name), front, server.address, it) for it in range(ROUNDS)])
        figures["streams, MiB"] = streams_mib(server.address, "S1")
    print(json.dumps(figures))


if __name__ == "__main__":
    main()
