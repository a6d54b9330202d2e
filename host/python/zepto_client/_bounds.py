"""Sets of ticks that nodes can select."""

import operator
from collections.abc import Iterable
from dataclasses import dataclass
from functools import reduce
from typing import Any, TypeAlias

from . import _native

Texts: TypeAlias = frozenset[str] | None

NO_END = 2**64 - 1
KINDS = frozenset(_native.kinds())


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
