"""Finds the ticks that a statement can need in DuckDB's tree of its plan.

The tree refers to columns by position, so no alias can be taken for one. The result only saves
reading: DuckDB's conditions still apply, and one that is not understood here selects everything.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, TypeAlias

from ._bounds import KINDS, Bounds, all_of, among, any_of

Node: TypeAlias = dict[str, Any]
Matching: TypeAlias = Callable[[str], list[str]]

# The function that stands for ticks in a plan. It takes no conditions, so all stay in filters.
STAND_IN = "repeat_row"
# Nodes take an earlier bound for a number in the wrong unit, and DuckDB a later one for infinity.
_TIMES_NS = range(10**17, 2**63 - 1)
_DAY_NS = 86_400 * 10**9


def needed(step: Node, matching: Matching, names: list[str]) -> Iterator[Bounds]:
    """What each scan of the stand-in with these columns needs below a step.

    `matching` gives the symbols of a pattern.
    """
    if scan := _scan(step, matching, names):
        yield scan.bounds
    else:
        for child in step.get("children", []):
            yield from needed(child, matching, names)


def _scan(step: Node, matching: Matching, names: list[str]) -> "_Scan | None":
    """The rows of a step, if nothing but filters and projections has made them of ticks."""
    below = partial(_scan, matching=matching, names=names)
    match step:
        case {"type": "LOGICAL_GET", "qname": {"path": [*_, name]}, "names": [*own]} if (
            name == STAND_IN and len(own) == len(names)
        ):
            # If the statement itself calls the function, more ticks are read, and never fewer.
            numbered = dict(enumerate(names))
            columns = [numbered.get(it["index"]) for it in step["column_indexes"]]
            return _Scan(columns, matching, Bounds())
        case {"type": "LOGICAL_PROJECTION", "children": [child]} if scan := below(child):
            return replace(scan, columns=list(map(scan.column, step["expressions"])))
        case {"type": "LOGICAL_FILTER", "children": [child]} if scan := below(child):
            bounds = scan.bounds & all_of(map(scan.where, step.get("expressions", [])))
            kept = [scan.columns[index] for index in step.get("projection_map", [])]
            return replace(scan, columns=kept or scan.columns, bounds=bounds)
    return None


@dataclass(frozen=True)
class _Scan:
    columns: list[str | None]
    """The column of ticks at each position; None for a computed one."""
    matching: Matching
    bounds: Bounds

    def column(self, node: Node) -> str | None:
        match node:
            case {"type": "BOUND_REF", "index": int(index)}:
                return self.columns[index]
        return None

    def where(self, node: Node) -> Bounds:
        match node["type"], node.get("children", []):
            case "CONJUNCTION_AND", [*parts]:
                return all_of(map(self.where, parts))
            case "CONJUNCTION_OR", [*parts] if parts:
                return any_of(map(self.where, parts))
            case "COMPARE_EQUAL" | "COMPARE_IN", [left, *values]:
                times = any_of(self._times("EQUAL", left, value) for value in values)
                return times & among(self.column(left), map(_constant, values))
            case "COMPARE_NOTEQUAL", [left, value] if self.column(left) == "kind":
                return Bounds(kinds=KINDS - {_constant(value)})
            case "COMPARE_BETWEEN", [left, first, last]:
                lower, upper = (
                    "OREQUALTO" if node["function_data"][f"{end}_inclusive"] else ""
                    for end in ("lower", "upper")
                )
                later = self._times(f"GREATERTHAN{lower}", left, first)
                return later & self._times(f"LESSTHAN{upper}", left, last)
            case "BOUND_FUNCTION", [left, value] if node["qname"]["path"][-1] == "prefix":
                if self.column(left) == "symbol" and (prefix := _constant(value)):
                    return among("symbol", self.matching(f"{prefix}*"))
            case how, [left, value]:
                return self._times(how.removeprefix("COMPARE_"), left, value)
        return Bounds()

    def _times(self, how: str, left: Node, value: Node) -> Bounds:
        match left:
            case {"type": "OPERATOR_CAST", "return_type": {"id": "DATE"}, "children": [time]}:
                count, unit_ns = _constant(value, "DATE"), _DAY_NS
            case time:
                count, unit_ns = _constant(value, "TIMESTAMPTZ_NS"), 1
        if self.column(time) != "time" or not isinstance(count, int):
            return Bounds()
        # Between these times, `left` equals the value.
        start_ns, end_ns = count * unit_ns, (count + 1) * unit_ns
        if start_ns not in _TIMES_NS or end_ns not in _TIMES_NS:
            return Bounds()
        return {
            "EQUAL": Bounds(start_ns=start_ns, end_ns=end_ns),
            "GREATERTHAN": Bounds(start_ns=end_ns),
            "GREATERTHANOREQUALTO": Bounds(start_ns=start_ns),
            "LESSTHAN": Bounds(end_ns=start_ns),
            "LESSTHANOREQUALTO": Bounds(end_ns=end_ns),
        }.get(how, Bounds())


def _constant(node: Node, of: str = "VARCHAR") -> Any:
    """The value of a constant that has exactly this type, and so no collation."""
    match node:
        case {"type": "VALUE_CONSTANT", "value": {"type": found, "value": value}}:
            return value if found == {"id": of} else None
    return None
