"""The examples of the docstrings and of the manual work."""

import doctest
import importlib
import os
import pkgutil
import re
import shutil
import signal
import socket
import subprocess
import sys
from contextlib import ExitStack, suppress
from pathlib import Path

import pandas
import pyarrow
import pytest
import zepto_client
from support import PROGRAM, TOP

GUARD = os.environ.get("LD_PRELOAD", "")
pytestmark = pytest.mark.skipif(
    "loopback.so" not in GUARD, reason="only tests/python.sh keeps the examples on this machine"
)

MODULES = [it.name for it in pkgutil.iter_modules(zepto_client.__path__, "zepto_client.")]
DOCSTRINGS = [
    found
    for name in ["zepto_client", *MODULES]
    for found in doctest.DocTestFinder().find(importlib.import_module(name))
    if found.examples
]
TICKS = {
    "time": [f"2024-07-01T13:{time}Z" for time in ("30:00", "30:01", "31:00", "31:00")],
    "symbol": ["ES", "ES", "ES", "NQ"],
    "kind": ["bid", "trade", "trade", "trade"],
    "price": [5500, 5500.25, 5501.25, 19900.5],
    "size": [10, 3, 1, 1],
}


@pytest.fixture
def db(cluster, monkeypatch):
    client = cluster.start()
    client.write(TICKS)
    monkeypatch.setenv("ZEPTO_AT", cluster.nodes[0].address)
    monkeypatch.chdir(cluster.folder)
    return client


@pytest.mark.parametrize("docstring", DOCSTRINGS, ids=lambda it: it.name)
def test_docstring(db, docstring):
    docstring.globs |= {"db": db, "pandas": pandas, "pyarrow": pyarrow}
    assert doctest.DocTestRunner().run(docstring).failed == 0


def blocks(text, language):
    return re.findall(rf"```{language}\n(.*?)```", text, re.DOTALL)


def test_guide_and_reference(db, cluster):
    text = "".join((TOP / it / "python.md").read_text() for it in ("docs", "docs/reference"))
    code = "".join(blocks(text, "python")).replace("127.0.0.1:9000", cluster.nodes[0].address)
    subprocess.run([sys.executable, "-c", code], check=True)
    assert len(db.ticks()) > 4


def test_guide_to_tables(db):
    code = "".join(blocks((TOP / "docs/tables.md").read_text(), "python"))
    subprocess.run([sys.executable, "-c", code], check=True)
    assert len(db.rows("funding")) == 1


def free_addresses(text):
    """A free address for each one of a page, where no outgoing connection can take its port."""
    with ExitStack() as stack:
        return {
            shown: "{}:{}".format(
                *stack.enter_context(socket.create_server(("127.0.0.2", 0))).getsockname()
            )
            for shown in set(re.findall(r"127\.0\.0\.1:\d+", text))
        }


def link_installation(prefix):
    """Stands in for a build and `host/install.sh`, which `packaging/test.sh` tests."""
    library = Path(PROGRAM).with_name("libzepto.so")
    for folder in ("bin", "lib/pkgconfig"):
        (prefix / folder).mkdir(parents=True)
    for name, target in {
        "bin/zepto-host": PROGRAM,
        "include": TOP / "include",
        "lib/libzepto.so": library,
        "lib/libzepto.so.1": library,
        "python": sys.prefix,
    }.items():
        (prefix / name).symlink_to(target)
    template = (TOP / "host/capi/install/zepto.pc.in").read_text()
    filled = template.replace("@PREFIX@", str(prefix)).replace("@LIBDIR@", "lib")
    (prefix / "lib/pkgconfig/zepto.pc").write_text(filled)


def run_in_bash(script, home, address):
    """Returns the output of a script, and leaves none of its background jobs running."""
    variables = {"PATH": os.environ["PATH"], "HOME": home, "ZEPTO_AT": address, "LD_PRELOAD": GUARD}
    command, log = ["bash", "-ec", f"exec &> ~/output\n{script}"], home / "output"
    with subprocess.Popen(command, cwd=home, env=variables, process_group=0) as shell:
        try:
            with suppress(subprocess.TimeoutExpired):
                shell.wait(300)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
    assert shell.returncode == 0, log.read_text()
    return log.read_text()


def test_getting_started(tmp_path):
    for tool in ("c++", "clang", "curl", "make", "pkg-config", "wasm-ld"):
        if not shutil.which(tool):
            pytest.skip(f"there is no {tool}")
    text = (TOP / "docs/getting-started.md").read_text()
    addresses = free_addresses(text)
    for shown, free in addresses.items():
        text = text.replace(shown, free)
    link_installation(tmp_path / "zepto")
    script, expected = "", []
    _installation, *steps = re.findall(r"(?:`(\S+)`:\n\n)?```(\w+)\n(.*?)```", text, re.DOTALL)
    for file, language, block in steps:
        if language == "sh":
            script += block
            expected += re.findall("# prints: (.*)", block)
        elif language == "text":
            expected.append(block)
        else:
            script += f"cat > {file} <<'END'\n{block}END\n"
    rest = output = run_in_bash(script, tmp_path, addresses["127.0.0.1:9000"])
    for part in [*expected, "vetoed"]:
        _, found, rest = rest.partition(part)
        assert found, f"{part!r} is missing in:\n{output}"


def test_example_draws_its_picture(db, cluster):
    example = TOP / "host/python/examples/trades_and_quotes.py"
    assert b"60 bars" in subprocess.check_output([sys.executable, example])
    assert (cluster.folder / "bars.png").read_bytes().startswith(b"\x89PNG")


def test_wheel_works_without_the_extras(db):
    python = os.environ.get("ZEPTO_CLEAN_PYTHON") or pytest.skip("tests/python.sh runs this")
    code = f"""if True:
        import zepto_client
        db = zepto_client.connect()
        db.write({TICKS})
        print(len(db.ticks().to_arrow()), db.last("ES").time, db.summary(), db.ohlcv("ES"))
        db.sql("select 1")
    """
    done = subprocess.run([python, "-Ic", code], capture_output=True, text=True, check=False)
    assert done.stdout.startswith("8 2024-07-01 13:31:00+00:00"), done.stderr
    assert done.stderr.endswith("the extra [sql]\n")
