"""Nodes die, fill up and lose ticks, and the caller knows."""

import itertools
import pickle
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import distributed
import pyarrow as pa
import pytest
import zepto_client
from support import assert_same, generate, one, shared, until
from zepto_client import GapError, GapWarning, WriteError, WriteWarning

MANY = [f"S{number}" for number in range(24)]


def test_dask_reads_one_cut_while_a_node_dies(cluster, tmp_path):
    db = cluster.start("--profile", "fast", nodes=3)
    db.write(table := generate(120_000, MANY))
    frame = db.ticks().to_dask(rows=4000)
    db.write(generate(1000, MANY))
    begun, killed = tmp_path / "begun", tmp_path / "killed"

    def hold(part):
        begun.touch()
        while not killed.exists():
            time.sleep(0.01)
        return part

    local = {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0", "local_directory": tmp_path}
    with distributed.Client(n_workers=2, threads_per_worker=1, processes=True, **local) as dask:
        result = dask.compute(frame.map_partitions(hold, meta=frame._meta))
        until(begun.exists)
        # The only node whose address the client was given.
        cluster.nodes[0].kill()
        killed.touch()
        assert_same(result.result(), table)
        sums = frame.groupby("symbol")["size"].sum().compute().to_dict()
        assert sums == table.to_pandas().groupby("symbol")["size"].sum().to_dict()
        assert len(frame) == len(table) and frame.npartitions > 30


def test_write_survives_the_death_of_a_node(cluster):
    db, table = cluster.start("--profile", "fast", nodes=3), generate(600_000, MANY)
    with ThreadPoolExecutor() as pool:
        writing = pool.submit(db.write, table)
        until(lambda: len(db.ticks()))
        cluster.nodes[1].kill()
    assert writing.result().stored == len(table)
    assert_same(db.ticks(), table)


@pytest.mark.filterwarnings("ignore:the frame continues")
def test_full_node_refuses_rows_and_the_same_call_completes_them(cluster):
    db, table = cluster.start(config='memory = "8MiB"\nhistory.enabled = false'), generate(400_000)
    with pytest.raises(WriteError, match="memory") as error:
        db.write(table, once=True)
    written = error.value.written
    assert 0 < written.stored == len(db.ticks()) and written.refused["overloaded"] > 0
    (node,) = cluster.nodes
    node.kill()
    node.command += ["--memory", "1GiB"]
    node.start()
    until(lambda: not db.status()["problem"])
    db.write(table, once=True)
    assert_same(db.ticks(), table)


@pytest.mark.filterwarnings("ignore::zepto_client.InterruptionWarning")
def test_lost_ticks_are_errors_unless_gaps_are_allowed(cluster):
    db = cluster.start("--journal", "off")
    db.write(one())
    lenient = zepto_client.connect(cluster.nodes[0].address, allow_gaps=True)
    earlier, strict, subscription = lenient.ticks("ES"), db.subscribe("ES"), lenient.subscribe("ES")
    cluster.nodes[0].kill()
    cluster.nodes[0].start()
    with pytest.warns(zepto_client.ZeptoWarning) as seen:
        until(lambda: subscription.get(0.1) or GapWarning in [it.category for it in seen])
    with pytest.raises(GapError, match="begun again"):
        until(lambda: strict.get(0.1))
    assert "begun again" in str(seen.pop(GapWarning).message)
    for read in (
        lambda db: db.ticks("ES").to_arrow(),
        lambda db: db.vwap("ES"),
        lambda db: db.last("ES"),
        lambda db: db.ohlcv("ES"),
        lambda db: db.summary("ES"),
        lambda db: db.sql("from ticks"),
    ):
        with pytest.raises(GapError, match="may be incomplete"):
            read(db)
        with pytest.warns(GapWarning, match="may be incomplete"):
            read(lenient)
    with pytest.raises(zepto_client.TicksGoneError, match="has lost ticks"):
        earlier.to_arrow()


def test_failed_stream_stays_failed_and_tells_whether_to_try_again(cluster):
    cluster.start().write(one())
    db = zepto_client.connect(cluster.nodes[0].address, timeout=2)

    def is_transient(ticks, kind):
        for stream in (ticks.batches(), ticks.to_reader()) * 2:
            with pytest.raises(kind) as error:
                next(stream)
        return error.value.is_transient

    ticks = db.ticks("ES")
    db.delete("ES")
    assert not is_transient(ticks, zepto_client.TicksGoneError)
    cluster.nodes[0].kill()
    assert is_transient(ticks, zepto_client.UnavailableError)


def test_calls_wait_for_a_silent_node_until_their_timeout(cluster):
    cluster.start().write(one())
    (node,) = cluster.nodes
    db, hasty = (zepto_client.connect(node.address, timeout=it) for it in (900, 4))
    calls = [db.symbols, db.status, db.summary, db.ticks("ES").to_arrow, db.subscribe]
    calls += [lambda: db.vwap("ES"), lambda: db.write(one(), table=1)]
    calls += [lambda: zepto_client.connect(node.address, timeout=900)]
    with ThreadPoolExecutor(len(calls)) as pool, node.frozen():
        waiting = [pool.submit(call) for call in calls]
        # Together, these outlast any connection.
        for call in (hasty.symbols, hasty.status):
            with pytest.raises(zepto_client.UnavailableError):
                call()
    assert [it.exception() for it in waiting] == [None] * len(calls)


@pytest.mark.filterwarnings("ignore:the frame was not checked")
def test_small_writes_outlast_restarts_of_the_only_node(cluster):
    cluster.start()
    (node,) = cluster.nodes
    db = zepto_client.connect(node.address, timeout=900)
    numbers, is_over = itertools.count(1), threading.Event()

    def write(once):
        while not is_over.is_set():
            db.write(one(price=[next(numbers)]), once=once)

    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, once) for once in (False, True) * 2]
        try:
            for end in (node.kill, node.stop, node.stop) * 4:
                time.sleep(0.5)
                end()
                node.start()
        finally:
            is_over.set()
    assert [it.exception() for it in writers] == [None] * len(writers)
    assert sorted(db.ticks().to_polars()["price"]) == list(range(1, next(numbers)))


@pytest.mark.filterwarnings("ignore:the frame was not checked")
def test_timeout_ends_work_that_has_begun(cluster):
    # Of two nodes, neither takes over for the other.
    cluster.add(), cluster.add()
    patient = zepto_client.connect(cluster.nodes[0].address)
    until(lambda: [it["partitions"] for it in patient.status()["members"]] == [32, 32])
    patient.write(table := generate(1000, MANY))
    db = zepto_client.connect(cluster.nodes[0].address, timeout=1)
    calls = [
        (zepto_client.UnavailableError, db.ticks().to_arrow),
        (WriteError, lambda: db.write(table)),
        (zepto_client.UnknownOutcomeError, lambda: db.delete(all_symbols=True)),
    ]
    with cluster.nodes[1].frozen(), ThreadPoolExecutor() as pool:
        for kind, result in [(kind, pool.submit(call)) for kind, call in calls]:
            with pytest.raises(kind, match="timeout of 1s"):
                result.result()


def test_retention_warns_writers_and_fails_readers(cluster):
    db = cluster.start(config="[retention]\nticks_per_symbol = 3000")
    db.write(generate(2000, ["ES"]))
    ticks = db.ticks()
    part = ticks.splits(500)[0]
    with pytest.warns(WriteWarning, match="retention drops"):
        db.write(generate(20_000, ["ES"]))
    until(lambda: db.summary().to_polars()["ticks"].item() < 10_000)
    for rows in (ticks, part, *ticks.splits()):
        with pytest.raises(zepto_client.TicksGoneError, match=f"dropped {len(rows):,} ticks"):
            rows.to_arrow()


def test_reader_with_a_certificate_neither_writes_nor_deletes(cluster, tmp_path):
    def issue(name, *more):
        command = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-keyout", "-"]
        made = subprocess.check_output([*command, "-subj", f"/CN={name}", *more])
        (file := tmp_path / name).touch(0o600)
        file.write_bytes(made)
        return file

    ca = issue("ca")
    signed = ["-CA", ca, "-addext", "basicConstraints=CA:FALSE", "-addext"]
    own = issue("own", *signed, "subjectAltName=IP:127.0.0.1")
    ann = issue("ann", *signed, "subjectAltName=DNS:ann")
    ann.write_text(ann.read_text() + ca.read_text().partition("END PRIVATE KEY-----")[2])
    (secret := tmp_path / "secret").touch(0o600)
    secret.write_text("0123456789abcdef" * 3)
    entry = "{role = 'reader', symbols = ['ES'], certificate = 'ann'}"
    (access := tmp_path / "access").write_text(f"format = 1\nidentities.ann = {entry}")
    tls = ["--tls-cert", own, "--tls-key", own, "--tls-ca", ca]
    node = cluster.add("--secret-file", secret, "--access-file", access, *tls)
    zepto_client.connect(node.address, secret_file=secret).write(generate(10, ["ES", "NQ"]))
    db = zepto_client.connect(node.address, secret_file=ann)
    assert db.symbols() == ["ES"] and set(db.ticks().to_polars()["symbol"]) == {"ES"}
    with pytest.raises(zepto_client.DeniedError, match="lacks the role operator"):
        db.delete("ES")
    with pytest.raises(WriteError, match="lacks the role producer"):
        db.write(generate(1, ["ES"]))
    with db.subscribe("ES") as subscription:
        (narrower := tmp_path / "narrower").write_text(access.read_text().replace("ES", "NQ"))
        narrower.replace(access)
        denied = pytest.raises(zepto_client.DeniedError, match="ann")
        with pytest.warns(zepto_client.InterruptionWarning), denied:
            subscription.get(timeout=120)


def test_secret_is_needed_and_never_pickled(cluster, tmp_path):
    (secret := tmp_path / "secret").touch(0o600)
    secret.write_text("0123456789abcdef" * 3)
    node = cluster.add("--secret-file", secret)
    with pytest.raises(zepto_client.DeniedError, match="secret_file"):
        zepto_client.connect(node.address)
    copy = pickle.dumps(zepto_client.connect(node.address, secret_file=secret))
    assert b"0123456789abcdef" not in copy and pickle.loads(copy).symbols() == []
    node.kill()
    with pytest.raises(zepto_client.UnavailableError):
        zepto_client.connect(node.address, timeout=0.2)


@pytest.mark.parametrize(
    ("commit", "release"), [("b4bf8ba", "0.1.0"), ("a804c21", "0.2.0"), ("2f7e894d", "0.3.0")]
)
def test_node_of_an_earlier_release_is_refused_by_name(cluster, tmp_path, commit, release):
    (program := tmp_path / "zepto-host").touch(0o700)
    program.write_bytes(pa.input_stream(shared(f"released/{commit}/zepto-host.zst")).read())
    node = cluster.add("--copies", "1", program=program)
    with pytest.raises(zepto_client.Error) as refused:
        zepto_client.connect(node.address)
    assert release in str(refused.value)
    assert zepto_client.__version__ in str(refused.value)
