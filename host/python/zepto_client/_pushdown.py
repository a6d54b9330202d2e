"""Finds out from DuckDB's plan which ticks a statement can need.

DuckDB hands a data source no condition on a time with nanoseconds, and none on a prefix. Its plan
has them all, with constants folded, so they are read there. The result only saves reading: DuckDB's
conditions still apply, and one that is not understood here selects everything.
"""

import json
import operator
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from datetime import date, timedelta
from functools import reduce
from typing import Any, TypeAlias

import duckdb

from . import _native

Node: TypeAlias = dict[str, Any]
Texts: TypeAlias = frozenset[str] | None

NO_END = 2**64 - 1
KINDS = frozenset(_native.kinds())
# Nodes take an earlier bound for a number in the wrong unit.
_EARLIEST_NS = 10**17


@dataclass(frozen=True)
class Bounds:
    """Some ticks: `&` gives those of both, and `|` at least those of either."""

    symbols: Texts = None
    kinds: frozenset[str] = KINDS
    start_ns: int = 0
    end_ns: int = NO_END

    def __bool__(self) -> bool:
        return self.symbols != frozenset() and bool(self.kinds) and self.start_ns < self.end_ns

    def __and__(self, other: "Bounds") -> "Bounds":
        named = [it.symbols for it in (self, other) if it.symbols is not None]
        return Bounds(
            frozenset.intersection(*named) if named else None,
            self.kinds & other.kinds,
            max(self.start_ns, other.start_ns),
            min(self.end_ns, other.end_ns),
        )

    def __or__(self, other: "Bounds") -> "Bounds":
        if not self or not other:
            return self or other
        return Bounds(
            None if self.symbols is None or other.symbols is None else self.symbols | other.symbols,
            self.kinds | other.kinds,
            min(self.start_ns, other.start_ns),
            max(self.end_ns, other.end_ns),
        )


def all_of(bounds: Iterable[Bounds]) -> Bounds:
    """The ticks that are within all bounds."""
    return reduce(operator.and_, bounds, Bounds())


def any_of(bounds: Iterable[Bounds]) -> Bounds:
    """At least the ticks that are within any of the bounds."""
    return reduce(operator.or_, bounds, Bounds(symbols=frozenset()))


def among(column: str | None, values: Iterable[Any]) -> Bounds:
    """The ticks that have one of the values in a column."""
    if column not in ("symbol", "kind") or None in (texts := frozenset(values)):
        return Bounds()
    return Bounds(symbols=texts) if column == "symbol" else Bounds(kinds=KINDS & texts)


@dataclass
class Planner:
    """Reads the plans of one database, in which every Arrow scan is one of ticks."""

    database: duckdb.DuckDBPyConnection
    matching: Callable[[str], list[str]]
    """The symbols that match a pattern."""

    def scans(self, query: str, parameters: object) -> list[Bounds]:
        """What each scan of a statement needs."""
        try:
            plans = self.database.execute(f"explain (format json) {query}", parameters).fetchall()
        except duckdb.Error:
            # The statement itself will tell what is wrong, without our "explain".
            self.database.rollback()
            return []
        return [scan for root in json.loads(plans[0][1]) for scan in self._scans(root, [])]

    def _scans(self, step: Node, above: list[str]) -> Iterator[Bounds]:
        """`above` are the conditions of the filters that directly follow the step."""
        details = step.get("extra_info", {})
        if step["name"].endswith("ARROW_SCAN"):
            own = details.get("Filters", [])
            yield all_of(map(self._parse, above + (own if isinstance(own, list) else [own])))
        condition = details.get("Expression") if step["name"] == "FILTER" else None
        for child in step["children"]:
            yield from self._scans(child, [*above, condition] if isinstance(condition, str) else [])

    def _parse(self, condition: str) -> Bounds:
        parsed = self.database.execute("select json_serialize_sql(?)", [f"select {condition}"])
        match json.loads(parsed.fetchall()[0][0]):
            case {"statements": [{"node": {"select_list": [node]}}]}:
                return self._bounds(node)
        return Bounds()

    def _bounds(self, node: Node) -> Bounds:
        match node:
            case {"type": "CONJUNCTION_AND", "children": parts}:
                return all_of(map(self._bounds, parts))
            case {"type": "CONJUNCTION_OR", "children": parts}:
                return any_of(map(self._bounds, parts))
            case {"type": "COMPARE_IN", "children": [left, *values]}:
                times = any_of(_times("EQUAL", left, value) for value in values)
                return times & among(_column(left), map(_text, values))
            case {"type": "COMPARE_NOTEQUAL", "left": left, "right": value} if (
                _column(left) == "kind"
            ):
                return Bounds(kinds=KINDS - {_text(value)})
            case {"type": "COMPARE_EQUAL", "left": left, "right": value}:
                return _times("EQUAL", left, value) & among(_column(left), [_text(value)])
            case {"class": "COMPARISON", "type": how, "left": left, "right": value}:
                return _times(how.removeprefix("COMPARE_"), left, value)
            case {"type": "COMPARE_BETWEEN", "input": left, "lower": first, "upper": last}:
                later = _times("GREATERTHANOREQUALTO", left, first)
                return later & _times("LESSTHANOREQUALTO", left, last)
            case {
                "function_name": "prefix",
                "arguments": [{"expression": left}, {"expression": value}],
            } if _column(left) == "symbol" and _text(value):
                return among("symbol", self.matching(f"{_text(value)}*"))
        return Bounds()


def _times(how: str, left: Node, value: Node) -> Bounds:
    if (equal := _equal_times(left, value)) is None or equal[0] < _EARLIEST_NS:
        return Bounds()
    start_ns, end_ns = equal
    return {
        "EQUAL": Bounds(start_ns=start_ns, end_ns=end_ns),
        "GREATERTHAN": Bounds(start_ns=end_ns),
        "GREATERTHANOREQUALTO": Bounds(start_ns=start_ns),
        "LESSTHAN": Bounds(end_ns=start_ns),
        "LESSTHANOREQUALTO": Bounds(end_ns=end_ns),
    }.get(how, Bounds())


def _equal_times(left: Node, value: Node) -> tuple[int, int] | None:
    """The range of the times for which `left` equals a constant."""
    time, day = _text(_cast(value, "TIMESTAMPTZ_NS")), _text(_cast(value, "DATE"))
    try:
        if time and _column(left) == "time":
            return _ns(time), _ns(time) + 1
        if day and _column(_cast(left, "DATE")) == "time":
            return _ns(day), _ns(str(date.fromisoformat(day) + timedelta(days=1)))
    except (ValueError, OverflowError):
        # No tick can have such a time, so DuckDB alone compares with it.
        return None
    return None


def _ns(text: str) -> int:
    return _native.time_ns("time", text, "UTC")


def _column(node: Node) -> str | None:
    match node:
        case {"class": "COLUMN_REF", "column_names": [str(name)]}:
            return name
    return None


def _text(node: Node) -> str | None:
    match node:
        case {"class": "CONSTANT", "literal": {"kind": "STRING", "text": str(text)}}:
            return text
    return None


def _cast(node: Node, to: str) -> Node:
    """What the node casts to a type; empty if it does something else."""
    match node:
        case {"class": "CAST", "child": dict(child), "type_expr": {"type_name": name}} if (
            name == to
        ):
            return child
    return {}
