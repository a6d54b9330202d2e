"""`feed` with little memory, on files of pyarrow in which each column is one page."""

import json
import subprocess

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from support import PROGRAM, START_NS

ROWS = 2_000_000
DELTAS = {"symbol": "DELTA_BYTE_ARRAY", "price": "DELTA_LENGTH_BYTE_ARRAY"}
ENCODINGS = {
    "plain": {"use_dictionary": False},
    "dictionary": {"dictionary_pagesize_limit": 1 << 30},
    "delta": {"use_dictionary": False, "column_encoding": DELTAS},
}


def check(file, limit_kib):
    script = f'ulimit -d {limit_kib}; exec "$0" feed "$1" --dry-run --json'
    command = ["sh", "-c", script, PROGRAM, file]
    return subprocess.run(command, check=False, capture_output=True, text=True)


@pytest.mark.parametrize("encoding", ENCODINGS)
def test_large_pages_are_refused_by_name_and_never_abort(tmp_path, encoding):
    numbers = np.arange(1, ROWS + 1)
    columns = {
        "ts_ns": START_NS + numbers,
        "symbol": pa.array(["ES", "NQ"]).take(numbers % 2),
        "price": pa.array(numbers).cast("string"),
        "size": numbers,
    }
    file = tmp_path / "pages.parquet"
    one_page = {"row_group_size": ROWS, "max_rows_per_page": ROWS, "data_page_size": 1 << 30}
    pq.write_table(pa.table(columns), file, **one_page, **ENCODINGS[encoding])
    assert json.loads(check(file, "unlimited").stdout)["rows"][0]["symbol"] == "NQ"
    ends = [check(file, limit_kib) for limit_kib in range(50_000, 110_000, 10_000)]
    assert ends[0].returncode == 1
    for end in ends:
        assert end.returncode == 0 or "smaller pages" in end.stderr, end
