"""Has DuckDB plan a statement on a stand-in for the ticks.

DuckDB hands a data source no condition on a time with nanoseconds, and none on a prefix. Its plan
has them all, with constants folded. It gives a plan as a tree only if no source of Python is in it.
"""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from typing import Any

import duckdb
import pyarrow as pa

from ._arguments import SCHEMA
from ._bounds import KINDS, Bounds
from ._pushdown import STAND_IN, Matching, Node, needed

# These would use what the stand-in holds, share it between scans, or make joins of conditions.
_UNWANTED = "statistics_propagation,common_subplan,in_clause"

_DAY = Bounds(start_ns=1_719_878_400 * 10**9, end_ns=1_719_964_800 * 10**9)
_ES = Bounds(symbols=frozenset(["ES"]))
_KNOWN_PLANS: list[tuple[str, list[str], list[Bounds]]] = [
    (
        "from zepto_cut where time >= ? and time < ? and kind <> 'bid' and symbol like 'E%'",
        ["2024-07-02", "2024-07-03"],
        [_DAY & _ES & Bounds(kinds=KINDS - {"bid"})],
    ),
    (
        """select ? from (select received as time, time as t, kind as symbol from zepto_cut)
           where time::date = ? and t::date = ? and symbol in ('bid', 'ask')""",
        ["2024-01-01", "2024-07-05", "2024-07-02"],
        [_DAY & Bounds(kinds=frozenset(["bid", "ask"]))],
    ),
    (
        """from (from zepto_cut limit 5) where symbol = 'NQ'
           union all from zepto_cut where symbol = 'ES'""",
        [],
        [Bounds(), _ES],
    ),
]


@cache
def are_understood() -> bool:
    """Whether this version of DuckDB gives the known plans. Their form is not promised."""
    try:
        with duckdb.connect() as database:
            add_stand_in(database.execute("set timezone = 'UTC'"))
            return all(
                scans(database, query, values, lambda _: ["ES"]) == right
                for query, values, right in _KNOWN_PLANS
            )
    except (duckdb.Error, TypeError, AttributeError):
        return False


def add_stand_in(
    database: duckdb.DuckDBPyConnection, view: str = "zepto_cut", schema: pa.Schema = SCHEMA
) -> None:
    """Makes a view with these columns. Stand-ins with as many only make each other read more."""
    nulls = ", ".join(f"null::{it}" for it in database.from_arrow(schema.empty_table()).types)
    rows = f"{STAND_IN}({nulls}, num_rows = {10**9})"
    columns = ", ".join(f'"{name}"' for name in schema.names)
    database.execute(f"create temp view {view}({columns}) as from {rows}")


def scans(
    database: duckdb.DuckDBPyConnection,
    query: str,
    values: Any,
    matching: Matching,
    schema: pa.Schema = SCHEMA,
) -> list[Bounds]:
    """What each scan of one stand-in needs; nothing if DuckDB has no tree for the statement."""
    # Parameters stay open in the tree, but `$name` also means a variable.
    numbered = enumerate(values if isinstance(values, list) else [], 1)
    for key, value in values.items() if isinstance(values, Mapping) else numbered:
        name = f"zepto_{key}" if str(key).isdigit() else str(key).replace('"', '""')
        database.execute(f'set variable "{name}" = ?', [value])
    query = _with_named_parameters(database, query) if values else query
    database.execute(f"set disabled_optimizers = '{_UNWANTED}'")
    plan = "select json_serialize_plan(?, optimize := true, skip_null := true)"
    ((tree,),) = database.execute(plan, [query]).fetchall()
    database.execute("reset disabled_optimizers")
    try:
        return list(needed(json.loads(tree)["plans"][0], matching, schema.names))
    except (json.JSONDecodeError, KeyError, IndexError, RecursionError):
        # A statement that is wrong, reads a file, has NaN, or is very deep.
        return []


def _with_named_parameters(database: duckdb.DuckDBPyConnection, query: str) -> str:
    """`?` and `$1` become `$zepto_1`. DuckDB tells their numbers, which may be out of order."""
    names: dict[int, bytes] = {}

    def note(node: Node) -> None:
        match node:
            case {"type": "VALUE_PARAMETER", "query_location": int(at), "identifier": number}:
                names[at] = f" $zepto_{number} ".encode()

    # Only a query has the first tree. The second one serves `copy`.
    both = database.execute(
        "select json_serialize_sql($1::text), json_serialize_plan($1::text)", [query]
    )
    for tree in both.fetchall()[0]:
        with suppress(json.JSONDecodeError, RecursionError):
            json.loads(tree, object_hook=note)
    return re.sub(rb"[?$]\d+|\?", lambda it: names.get(it.start(), it[0]), query.encode()).decode()
