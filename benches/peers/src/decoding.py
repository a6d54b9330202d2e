"""`itch.wasm` beside the decoder itchfeed: both must find the same ticks, and both are timed.

benches/README.md has the method.
"""

import argparse
import csv
import io
import json
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from datetime import datetime
from decimal import Decimal
from pathlib import Path
from typing import Any

from nodes import host, node

DATE = "2019-01-30"
MIDNIGHT_NS = 1_548_824_400 * 10**9
ROUNDS = 3
STOCKS = 5000
# The types, about as often as on a day of Nasdaq.
TYPES = b"A" * 88 + b"D" * 82 + b"U" * 16 + b"E" * 5 + b"X" * 3 + b"FCPQI"
PARSE = (
    "import sys, itch.parser as p; "
    "print(sum(1 for _ in p.MessageParser().parse_file(open(sys.argv[1], 'rb'))))"
)


@dataclass(frozen=True)
class Tick:
    """What both decoders must agree on. The price has four implied decimals."""

    symbol: str
    time_ns: int
    kind: str
    price: int
    size: int
    side: str
    id: int


def made_day(messages: int) -> Iterator[bytes]:
    """A random day, in messages that itchfeed has written."""
    from itch.messages import create_message

    draw = random.Random(1)
    orders: list[dict[str, int]] = []
    time_ns = 4 * 3600 * 10**9

    def message(kind: int, locate: int, **fields: object) -> bytes:
        name = f"S{locate}".ljust(8).encode()
        usual = {"stock_locate": locate, "tracking_number": 7, "timestamp": time_ns, "stock": name}
        body: bytes = create_message(bytes([kind]), **usual, **fields).to_bytes()
        return len(body).to_bytes(2, "big") + body

    for locate in range(1, STOCKS + 1):
        header = b"\0\x27R" + locate.to_bytes(2, "big") + time_ns.to_bytes(8, "big")
        yield header + f"S{locate}".ljust(28).encode()
    for number in range(1, messages):
        time_ns += draw.randrange(10**6)
        kind = draw.choice(TYPES) if orders else ord("A")
        new = {"id": number, "shares": draw.randrange(1, 500), "locate": draw.randrange(STOCKS) + 1}
        order = new
        if kind in b"DUEXC":
            at = draw.randrange(len(orders))
            orders[at], orders[-1] = orders[-1], orders[at]
            order = orders.pop()
        lost, price = min(new["shares"], order["shares"]), draw.randrange(1, 10**5) * 100
        if kind in b"EXC" and lost < order["shares"]:
            orders.append(order | {"shares": order["shares"] - lost})
        elif kind in b"AFU":
            orders.append(new | {"locate": order["locate"]})
        prices = ["price", "execution_price", "cross_price", "far_price", "near_price"]
        yield message(
            kind,
            order["locate"],
            **dict.fromkeys([*prices, "current_reference_price"], price),
            **dict.fromkeys(["shares", "paired_shares", "imbalance_shares"], new["shares"]),
            **dict.fromkeys(["executed_shares", "cancelled_shares"], lost),
            **dict.fromkeys(["new_order_reference_number", "match_number"], number),
            **dict.fromkeys(["cross_type", "imbalance_direction", "variation_indicator"], b"O"),
            order_reference_number=order["id"],
            buy_sell_indicator=draw.choice([b"B", b"S"]),
            printable=draw.choice([b"Y", b"N"]),
            attribution=b"FIRM",
        )
    yield message(ord("S"), 0, event_code=b"C")


def ticks_by_peer(file: Path) -> Iterator[Tick]:
    """The ticks that the README of itch.wasm promises, from the messages that itchfeed reads."""
    from itch.parser import MessageParser

    orders: dict[int, Tick] = {}
    with open(file, "rb") as opened:
        for it in MessageParser().parse_file(opened):
            yield from ticks_of(it, orders)


def ticks_of(it: Any, orders: dict[int, Tick]) -> Iterator[Tick]:
    """The ticks of one message, which changes the open orders."""
    kind, time_ns = it.message_type, MIDNIGHT_NS + it.timestamp
    if kind in b"RAFPQ":
        bare = Tick(it.stock.decode().rstrip(), time_ns, "clear", 0, 0, "", 0)
        if kind == b"R":
            yield bare
        elif kind in b"PQ":
            price = it.price if kind == b"P" else it.cross_price
            yield replace(bare, kind="trade", price=price, size=it.shares, id=it.match_number)
        else:
            side, id = "buy" if it.buy_sell_indicator == b"B" else "sell", it.order_reference_number
            orders[id] = replace(
                bare, kind="other", price=it.price, size=it.shares, side=side, id=id
            )
            yield orders[id]
    elif kind in b"DUEXC":
        order = lost = replace(orders.pop(it.order_reference_number), time_ns=time_ns)
        if kind in b"EXC":
            lost = replace(order, size=it.cancelled_shares if kind == b"X" else it.executed_shares)
            orders[order.id] = replace(order, size=order.size - lost.size)
        if kind in b"EC":
            filled = replace(lost, price=it.execution_price) if kind == b"C" else lost
            if kind == b"E" or it.printable == b"Y":
                taker = "sell" if order.side == "buy" else "buy"
                yield replace(filled, kind="trade", side=taker, id=it.match_number)
            yield replace(filled, kind="fill")
        yield lost
        if kind == b"U":
            id = it.new_order_reference_number
            orders[id] = replace(order, price=it.price, size=it.shares, id=id)
            yield orders[id]


def ticks_by_zepto(file: Path, folder: Path) -> Iterator[Tick]:
    """The ticks that a node has after a feed of the file."""
    with node(folder, "--data-dir=data") as running:
        host("feed", str(file), "--decoder=itch.wasm", "--date", DATE, "--to", running.address)
        exported = host("export", "--format=csv", "--with=side,id", "--at", running.address)
    for row in csv.DictReader(io.StringIO(exported)):
        price, size = int(Decimal(row["price"] or 0) * 10**4), int(row["size"])
        second, fraction = row["time"].removesuffix("Z").split(".")
        time_ns = int(datetime.fromisoformat(second + "Z").timestamp()) * 10**9 + int(fraction)
        id = int(row["id"] or 0)
        yield Tick(row["symbol"], time_ns, row["kind"], price, size, row["side"], id)


def compare(file: Path, folder: Path) -> int:
    """Checks that each symbol has the same ticks in the same order, and returns their number."""
    ours, theirs = (
        sorted(ticks, key=lambda tick: tick.symbol)
        for ticks in [ticks_by_zepto(file, folder), ticks_by_peer(file)]
    )
    for one, other in zip(ours, theirs, strict=True):
        if one != other:
            raise SystemExit(f"itch.wasm gives {one}, and itchfeed {other}")
    return len(ours)


def seconds_of(command: list[str], **environment: str) -> float:
    """The time of a whole process, by the clock."""
    began = time.perf_counter()
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL, env=os.environ | environment)
    return time.perf_counter() - began


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--messages", type=int, default=10_000_000, help="of the day that is timed")
    parser.add_argument("--native", help="libzepto_itch.so, to time it too")
    parser.add_argument("--alone", help="the bench tick_plugins, to time only the decoder")
    arguments = parser.parse_args()
    # Only the plain messages of itchfeed take fields that their type lacks.
    os.environ["ITCH_NO_CPP"] = "1"
    with tempfile.TemporaryDirectory() as name:
        short, long = Path(name, "short.itch"), Path(name, "long.itch")
        for file, messages in [(short, 300_000), (long, arguments.messages)]:
            with open(file, "wb") as opened:
                opened.writelines(made_day(messages))
        print(f"{compare(short, Path(name)):,} ticks are equal")
        ours = [os.environ["ZEPTO_HOST"], "plugin", "try", "--input", str(long), "--date", DATE]
        theirs = [sys.executable, "-c", PARSE, str(long)]
        runs: dict[str, Callable[[], float]] = {
            "itch.wasm": lambda: seconds_of([*ours, "itch.wasm"]),
            "itchfeed": lambda: seconds_of(theirs),
            "itchfeed with itchcpp": lambda: seconds_of(theirs, ITCH_NO_CPP=""),
        }
        if arguments.native:
            runs["native"] = lambda: seconds_of([*ours, "--allow-native", arguments.native])
        if arguments.alone:
            runs["itch.wasm alone"] = lambda: seconds_of([arguments.alone, str(long)])
        rounds = [{name: run() for name, run in runs.items()} for _ in range(ROUNDS)]
    print(json.dumps({name: statistics.median(it[name] for it in rounds) for name in runs}))


if __name__ == "__main__":
    main()
