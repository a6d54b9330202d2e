"""The examples of the docstrings and of the manual work."""

import doctest
import importlib
import os
import pkgutil
import re
import subprocess
import sys

import pandas
import pyarrow
import pytest
import zepto_client
from support import TOP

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


@pytest.mark.parametrize("page", ["README.md", "docs/python.md"])
def test_page(db, cluster, page):
    blocks = re.findall(r"```python\n(.*?)```", (TOP / page).read_text(), re.DOTALL)
    code = "".join(blocks).replace("127.0.0.1:9000", cluster.nodes[0].address)
    subprocess.run([sys.executable, "-c", f"frame = {TICKS}\n{code}"], check=True)
    assert len(db.ticks()) > 4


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
