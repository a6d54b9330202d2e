"""The peers of `reading`: each line of the input calls a method of Peers."""

import json
import sys
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import adbc_driver_postgresql.dbapi
import chdb.session
import duckdb
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq

BATCH_ROWS = 65_536
THREADS = 2
# The tables are stored in the order of a scan, so no peer has to sort.
SELECT = "SELECT symbol, time, kind, price, size, sequence FROM {}"
CLICKHOUSE_ENGINES = {
    "Memory": "Memory",
    "MergeTree": "MergeTree ORDER BY (symbol, time, sequence)",
}
COPY_OPTIONS = {
    ".csv": {"DuckDB": "FORMAT csv"},
    ".parquet": {
        "DuckDB, V2, zstd level 1": (
            "FORMAT parquet, PARQUET_VERSION V2, COMPRESSION zstd, COMPRESSION_LEVEL 1"
        ),
        "DuckDB, snappy": "FORMAT parquet",
    },
}


@dataclass
class System:
    """The two ways to read all ticks of a peer."""

    whole: Callable[[], pa.Table]
    batches: Callable[[], Iterable[pa.RecordBatch]]


def integers(column: pa.ChunkedArray) -> pa.ChunkedArray:
    """Times in nanoseconds, and decimals in units of 1e-9."""
    if pa.types.is_decimal(column.type):
        chunks = column.cast(pa.decimal128(38, 9)).chunks
        column = pa.chunked_array([chunk.view(pa.decimal128(38, 0)) for chunk in chunks])
    return column.cast(pa.int64())


def sums_of(table: pa.Table) -> dict[str, int]:
    """The number of ticks, and sums that wrap at 64 bits."""
    sums = {"rows": table.num_rows}
    for name in ("time", "price", "size"):
        sums[f"{name}s"] = pc.sum(integers(table[name])).as_py() % 2**64
    return sums


def read_file(path: Path) -> str:
    """The SQL for the rows of an exported file, with exact types."""
    if path.suffix == ".parquet":
        return f"read_parquet('{path}')"
    types = {"time": "TIMESTAMP_NS", "price": "DECIMAL(18,9)", "size": "DECIMAL(18,9)"}
    return f"read_csv('{path}', types = {types})"


class Peers:
    """ClickHouse and DuckDB in this process, and a client of PostgreSQL."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.duckdb = duckdb.connect(config={"threads": THREADS})
        self.duckdb.execute("SET enable_progress_bar = false")
        self.systems: dict[str, System] = {}

    def load(self, snapshot: str, postgres: str | None) -> dict[str, object]:
        """Gives every peer the ticks of a snapshot."""
        columns = ["symbol", "time", "kind", "price", "size"]
        ticks = pq.read_table(f"{snapshot}/ticks", columns=columns)
        ticks = ticks.append_column("sequence", pa.array(range(ticks.num_rows), pa.int64()))
        path = self.directory / "ticks.parquet"
        pq.write_table(ticks, path)
        self.load_clickhouse(path)
        if postgres:
            self.load_postgres(postgres, ticks)
        self.load_duckdb(path)
        return {"systems": list(self.systems), "sums": sums_of(ticks)}

    def load_clickhouse(self, path: Path) -> None:
        session = chdb.session.Session(str(self.directory / "clickhouse"))
        session.query(f"SET max_threads = {THREADS}")
        session.query("SET output_format_arrow_compression_method = 'none'")
        session.query("SET output_format_arrow_low_cardinality_as_dictionary = 1")
        version = session.query("SELECT version()", "TSV").data().strip()

        def batches(query: str) -> Iterable[pa.RecordBatch]:
            with session.send_query(query, "Arrow") as stream:
                yield from stream.record_batch(rows_per_batch=BATCH_ROWS)

        for name, engine in CLICKHOUSE_ENGINES.items():
            session.query(
                f"CREATE TABLE {name} (symbol LowCardinality(String), time DateTime64(9, 'UTC'),"
                " kind UInt8, price Decimal(18, 9), size Decimal(18, 9), sequence UInt64)"
                f" ENGINE = {engine} AS SELECT * FROM file('{path}')"
            )
            query = SELECT.format(name)
            self.systems[f"ClickHouse {version}, {name}"] = System(
                partial(session.query, query, "ArrowTable"), partial(batches, query)
            )
        session.query("OPTIMIZE TABLE MergeTree FINAL")

    def load_postgres(self, uri: str, ticks: pa.Table) -> None:
        # Its timestamps end at microseconds, and its decimals arrive as text: integers for both.
        columns = {name: integers(ticks[name]) for name in ticks.column_names[1:]}
        columns["kind"] = ticks["kind"].cast(pa.int16())
        cursor = adbc_driver_postgresql.dbapi.connect(uri, autocommit=True).cursor()
        cursor.adbc_ingest("ticks", pa.table({"symbol": ticks["symbol"], **columns}))
        cursor.execute("VACUUM FREEZE ticks")
        cursor.execute("CHECKPOINT")
        version = cursor.execute("SELECT version()").fetch_arrow_table()[0][0].as_py().split()[1]
        # About as many rows in a batch as the others have.
        hint = {"adbc.postgresql.batch_size_hint_bytes": str(BATCH_ROWS * 64)}
        cursor.adbc_statement.set_options(**hint)
        query = SELECT.format("ticks")
        self.systems[f"PostgreSQL {version}, ADBC"] = System(
            lambda: cursor.execute(query).fetch_arrow_table(),
            lambda: cursor.execute(query).fetch_record_batch(),
        )

    def load_duckdb(self, path: Path) -> None:
        self.duckdb.execute(f"CREATE TABLE ticks AS FROM {read_file(path)}")
        query = SELECT.format("ticks")
        self.systems[f"DuckDB {duckdb.__version__}"] = System(
            lambda: self.duckdb.sql(query).to_arrow_table(),
            lambda: self.duckdb.sql(query).to_arrow_reader(BATCH_ROWS),
        )

    def read(self, name: str, keeps: bool) -> dict[str, object]:
        """Reads all ticks of a peer, into one table or batch by batch."""
        system, begun = self.systems[name], time.perf_counter()
        if keeps:
            table = system.whole()
            seconds = time.perf_counter() - begun
            return {"first_seconds": seconds, "seconds": seconds, "sums": sums_of(table)}
        rows, first = 0, 0.0
        for batch in system.batches():
            first = first or time.perf_counter() - begun
            rows += batch.num_rows
        seconds = time.perf_counter() - begun
        sums = {"rows": rows, "times": 0, "prices": 0, "sizes": 0}
        return {"first_seconds": first, "seconds": seconds, "sums": sums}

    def copy(self, exported: str) -> list[dict[str, object]]:
        """Has DuckDB write the rows and columns of a file again, from a table in memory."""
        path = Path(exported)
        table = f"exported_{path.suffix[1:]}"
        self.duckdb.execute(f"CREATE TABLE IF NOT EXISTS {table} AS FROM {read_file(path)}")
        files: list[dict[str, object]] = []
        for name, options in COPY_OPTIONS[path.suffix].items():
            target, begun = path.with_stem(f"duckdb-{len(files)}"), time.perf_counter()
            self.duckdb.execute(f"COPY {table} TO '{target}' ({options})")
            seconds = time.perf_counter() - begun
            files.append({"name": name, "path": str(target), "seconds": seconds})
        return files

    def sums(self, path: str) -> dict[str, int]:
        """The sums of the ticks in a file."""
        query = f"SELECT time, price, size FROM {read_file(Path(path))}"
        return sums_of(self.duckdb.sql(query).to_arrow_table())


def main() -> None:
    peers = Peers(Path(sys.argv[1]))
    for line in sys.stdin:
        method, arguments = json.loads(line)
        print(json.dumps(getattr(peers, method)(*arguments)), flush=True)


if __name__ == "__main__":
    main()
