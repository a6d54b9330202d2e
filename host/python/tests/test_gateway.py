"""The HTTP gateway, with the clients that other people have written."""

import subprocess
import sys
from contextlib import closing
from decimal import Decimal
from pathlib import Path

import influxdb
import influxdb_client
import pandas as pd
import pytest
import questdb
from influxdb_client.client.write_api import SYNCHRONOUS
from influxdb_client.rest import ApiException
from support import PROGRAM, START_NS, assert_same, generate


@pytest.fixture(scope="module")
def url(node):
    """A gateway whose measurement `trades` goes to table 0."""
    flags = ["--listen=127.0.0.1:0", "--announce", "--exit-with-stdin"]
    command = [PROGRAM, "gateway", *flags, "--measurement=trades?table=0", "--at", node.address]
    pipe = subprocess.PIPE
    with (
        pytest.MonkeyPatch.context() as patch,
        subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True) as process,
    ):
        patch.setenv("no_proxy", "*")
        yield process.stdout.readline().strip()


def trades(url):
    found = pd.read_parquet(f"{url}/v1/ticks?format=parquet")
    return [(it.symbol, it.time.value, it.price, it.size) for it in found.itertuples()]


def test_pandas_reads_every_format(db, url):
    written = generate(3000)
    db.write(written)
    route = f"{url}/v1/ticks?format="
    for found in [
        pd.read_parquet(route + "parquet"),
        pd.read_csv(route + "csv"),
        pd.read_json(route + "json", precise_float=True, dtype=False),
        pd.read_json(route + "jsonl", precise_float=True, dtype=False, lines=True),
    ]:
        found["time"] = pd.to_datetime(found["time"], utc=True)
        # Parquet has the numbers of the kinds.
        found["kind"] = found["kind"].map(lambda it: {1: "trade", 2: "bid", 3: "ask"}.get(it, it))
        assert_same(found.astype({"price": float, "size": float}), written)


def test_client_of_questdb_writes_a_frame(db, url):
    times = pd.to_datetime([START_NS, START_NS + 1000], utc=True)
    frame = pd.DataFrame({"symbol": "A B", "price": [0.1 + 0.2, 5.25], "size": [1, 2], "at": times})
    settings = f"http::addr={url.removeprefix('http://')};"
    with questdb.Sender.from_conf(settings) as sender:
        sender.dataframe(frame, table_name="trades", symbols=["symbol"], at="at")
    assert trades(url) == [
        ("A B", START_NS, Decimal("0.3"), 1),
        ("A B", START_NS + 1000, Decimal("5.25"), 2),
    ]


def test_client_of_influxdb_2_writes_with_gzip_and_shows_an_error(db, url):
    point = influxdb_client.Point("trades").tag("symbol", "ES").field("size", 2)
    with influxdb_client.InfluxDBClient(url, org="o", enable_gzip=True) as client:
        writer = client.write_api(SYNCHRONOUS)
        writer.write("b", record=point.field("price", 1.5).time(START_NS))
        with pytest.raises(ApiException, match="has no table"):
            writer.write("b", record="other,symbol=ES price=1")
    assert trades(url) == [("ES", START_NS, Decimal("1.5"), 2)]


def test_client_of_influxdb_1_writes_in_seconds(db, url):
    host, port = url.removeprefix("http://").split(":")
    point = {"measurement": "trades", "tags": {"symbol": "ES"}, "time": START_NS // 10**9}
    with closing(influxdb.InfluxDBClient(host, port, username=None, database="d")) as client:
        client.write_points([point | {"fields": {"price": 1.5, "size": 2}}], time_precision="s")
    assert trades(url) == [("ES", START_NS, Decimal("1.5"), 2)]


def test_answers_match_the_openapi_file(db, url, tmp_path):
    db.write(generate(100))
    command = [Path(sys.executable).with_name("schemathesis"), "run", f"{url}/v1/openapi.json"]
    command += ["--seed=1", "--max-examples=20", "--phases=examples,fuzzing"]
    # A stream never ends. A schema cannot say which symbols exist, or what a valid time is.
    command += ["--exclude-path=/v1/stream", "--exclude-checks=positive_data_acceptance"]
    ended = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stdout + ended.stderr
