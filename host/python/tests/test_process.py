"""Threads, Ctrl-C, forks and progress."""

import os
import signal
import subprocess
import sys
import threading

import pytest
import zepto_client
from support import assert_same, generate, one, until
from zepto_client import _messages

CALLS = {
    "connect": lambda db, ticks, subscription, node: zepto_client.connect(
        node.address, timeout=900
    ),
    "vwap": lambda db, *_: db.vwap("ES"),
    "write": lambda db, *_: db.write(one(), table=1),
    "read": lambda db, ticks, *_: ticks.to_arrow(),
    "subscribe": lambda db, ticks, subscription, _: next(subscription),
}


@pytest.fixture
def ctrl_c():
    """Works only if the main thread lets go of the GIL."""
    # A shell starts a job in the background with the signal ignored.
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield lambda: os.kill(os.getpid(), signal.SIGINT)
    signal.signal(signal.SIGINT, before)


@pytest.mark.parametrize("call", CALLS)
def test_ctrl_c_ends_a_call_that_waits(db, node, ctrl_c, call):
    db.write(one())
    patient = zepto_client.connect(node.address, timeout=900)
    ticks, subscription = patient.ticks(), patient.subscribe("ES")
    with node.frozen(), pytest.raises(KeyboardInterrupt):
        threading.Timer(0.2, ctrl_c).start()
        CALLS[call](patient, ticks, subscription, node)
    patient.write(one())
    assert len(next(subscription)) == len(ticks.to_arrow()) == 1


@pytest.mark.parametrize("call", ["depth", "ohlcv", "quotes"])
def test_ctrl_c_ends_a_call_that_fills_intervals(db, ctrl_c, call):
    times = ["2024-01-01T00:00Z", "2024-01-01T00:00Z", "2024-12-01T00:00Z", "2024-12-01T00:00Z"]
    ticks = {"time": times, "kind": ["bid", "trade"] * 2, "price": [1, 1, 2, 2], "size": [1] * 4}
    db.write(ticks, symbol="A")
    more = {"fill": "previous"} if call == "ohlcv" else {"book": "top"}
    with pytest.raises(KeyboardInterrupt):
        threading.Timer(0.2, ctrl_c).start()
        getattr(db, call)("A", interval="1ms", **more)
    assert db.last("A").price == 2


@pytest.mark.parametrize("after_ms", [1, 20, 500])
def test_ctrl_c_ends_a_statement(db, ctrl_c, monkeypatch, after_ms):
    monkeypatch.setattr("zepto_client._sql.PROGRESS_EVERY_MS", after_ms)
    monkeypatch.setattr(_messages.Progress, "show", lambda *_: ctrl_c())
    with pytest.raises(KeyboardInterrupt):
        db.sql("select max(hash(range)) from range(1e14::bigint)")
    until(lambda: not any("zepto-sql" in thread.name for thread in threading.enumerate()))


@pytest.mark.filterwarnings("ignore:the frame continues")
def test_write_that_is_interrupted_twice_stores_each_row_once(db, ctrl_c, monkeypatch):
    table, stored = generate(600_000), [0]

    def interrupt_after_some_rows(*_):
        if len(stored) < 3 and (count := len(db.ticks())) > stored[-1]:
            stored.append(count)
            ctrl_c()

    monkeypatch.setattr("zepto_client._writing.PROGRESS_EVERY_MS", 1)
    monkeypatch.setattr(_messages.Progress, "show", interrupt_after_some_rows)
    for _ in range(2):
        with pytest.raises(KeyboardInterrupt, match="The write has ended here"):
            db.write(table, once=True)
    db.write(table, once=True)
    assert_same(db.ticks(), table)


EXIT = """
import atexit, os, signal, sys, threading, time
atexit.register(lambda: last())
import pyarrow.dataset as ds, zepto_client
db, last = zepto_client.connect(sys.argv[1], timeout=900), int
ticks = db.ticks()
def scanner():
    return ds.Scanner.from_batches(ticks.to_reader())
def behind(call):
    def repeat():
        while True:
            call()
    threading.Thread(target=repeat, daemon=True).start()
    time.sleep(0.7)
"""
LAST_LINES = [
    "scanner().head(1)",
    "reader = scanner().to_reader()",
    "import duckdb; duckdb.sql('select size from ticks limit 1').fetchall()",
    "behind(lambda: db.sql('select max(hash(range)) from range(1e14::bigint)'))",
    "behind(lambda: db.sql('select sum(size) from ticks'))",
    # A slow handler runs between that of DuckDB and that of this package.
    "atexit.register(time.sleep, 1); db.sql('select 1'); behind(lambda: db.sql('from ticks'))",
    "behind(ticks.to_pandas)",
    "behind(db.summary)",
    "behind(lambda: db.write(ticks, table=2))",
    "behind(lambda: db.subscribe(start=0).get())",
    "os.kill(int(sys.argv[2]), signal.SIGSTOP); behind(scanner().to_table)",
    "last = ticks.to_arrow",
    "import pyarrow; last = lambda: pyarrow.table(ticks)",
    "ds.Scanner.from_batches(ticks).head(1)",
    "reader = ds.Scanner.from_batches(ticks).to_reader()",
]


@pytest.mark.parametrize("line", LAST_LINES)
def test_interpreter_exits_cleanly_amid_work(db, node, line):
    db.write(generate(500_000))
    command = [sys.executable, "-Wignore", "-c", EXIT + line, node.address, str(node.process.pid)]
    try:
        done = subprocess.run(command, capture_output=True, timeout=60, check=False)
    finally:
        node.process.send_signal(signal.SIGCONT)
    assert (done.returncode, done.stderr) == (0, b"")


FIRST_STATEMENT = """
import sys, threading, zepto_client
db = zepto_client.connect(sys.argv[1])
def late():
    threading.main_thread().join()
    print(len(db.sql("from ticks where symbol = 'ES'").to_pandas()))
threading.Thread(target=late).start()
"""


def test_first_statement_may_follow_the_end_of_the_main_thread(db, node):
    db.write(one())
    assert subprocess.check_output([sys.executable, "-c", FIRST_STATEMENT, node.address]) == b"1\n"


FORK = """
import os, sys, pytest, zepto_client
db = zepto_client.connect(sys.argv[1])
ticks, subscription = db.ticks(), db.subscribe("ES")
if os.fork() == 0:
    for call in (db.symbols, ticks.to_arrow, subscription.get):
        with pytest.raises(zepto_client.ForkError, match="connect"):
            call()
    db.close()
    del call, db, ticks, subscription
    own = zepto_client.connect(sys.argv[1])
    own.write(own.ticks())
    sys.exit()
assert os.wait()[1] == 0
print(len(subscription.get()), len(db.ticks()))
"""


def test_forked_child_gets_an_error_and_leaves_its_parent_alone(db, node):
    db.write(one())
    assert subprocess.check_output([sys.executable, "-Ic", FORK, node.address]) == b"1 2\n"


@pytest.mark.parametrize("wanted", [True, None])
def test_long_calls_show_progress_but_not_in_a_log(db, node, capsys, monkeypatch, wanted):
    monkeypatch.setattr(_messages, "PROGRESS_AFTER_S", 0)
    client = zepto_client.connect(node.address, progress=wanted)
    client.write(generate(1000))
    client.ticks().to_arrow()
    shown = capsys.readouterr().err
    assert all(word in shown for word in ("writing", "reading", "/1.00k")) if wanted else not shown
