"""The arguments of `write` and `feed`, and the wait for their end."""

import datetime
import json
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Literal, TypedDict

from . import _native
from ._arguments import Names, Zone, names
from ._messages import PROGRESS_EVERY_MS, Progress, warn
from ._results import Written
from .errors import WriteError, WriteWarning

# Time for an interrupted write to count its ticks. It cannot while it waits for input.
_STOP_WITHIN_MS = 1000

Overlap = Literal["append", "skip", "replace"]


class ReadOptions(TypedDict, total=False):
    """How `write` and `feed` read rows: the flags of `zepto-host feed`."""

    columns: Mapping[str, str | int | None]
    """Columns whose names are not recognised: `{"time": "when", "size": None}`."""
    map_fields: Mapping[str, str | int] | str
    """For a table with fields: the columns of those with another name, `{"open": "o"}`."""
    ignore: Names
    """Columns that are not looked at, whatever their names say."""
    where: Names
    """Conditions that a row must meet to be read: `["EX=N,P", "COND!=M"]`."""
    measurement: str
    """For a file of line protocol: the measurement that is read."""
    symbol: str
    """The symbol of all rows."""
    kind: str | int
    """The kind of all rows."""
    map_kinds: Mapping[str, str] | str
    """What the values in the column of the kind mean: `{"T": "trade", "B": "bid"}`."""
    timezone: Zone
    """The zone of times that have none."""
    time_unit: Literal["s", "ms", "us", "ns", "iso", "auto"]
    """The unit of times that are numbers."""
    time_format: str
    """The form of times that are texts, as for `strptime`."""
    date: str | datetime.date
    """The date of times of day."""
    day_start: str | datetime.time
    """Earlier times of day are of the day after `date`."""
    time: Literal["event", "recv"]
    """The time that orders ticks and bars."""
    round: bool
    """Round prices and sizes to nine decimals, and values to those of their fields."""
    depth: bool
    best_only: bool
    """Keep all levels of rows that have columns for several, not only the best."""
    price_scale: str | float
    """The value of 1 in whole prices, such as 1e-4, or a factor for tiny ones, such as 1e6."""
    size_scale: str | float
    """The value of 1 in sizes, such as 100 for round lots."""
    skip_bad: bool
    """Leave out malformed rows, such as those with NaN, and count them."""
    empty_side: Literal["gone", "unchanged"]
    """What a missing side of a quote means."""
    order: Literal["forward", "backward"]
    """Whether the oldest or the newest row is first."""
    format: str
    """The vendor, if the columns do not show it."""
    replace_from: str | int | datetime.date
    """With `overlap="replace"`: the first event time whose old ticks are deleted."""
    replace_to: str | int | datetime.date
    """The end of these times, which is not included."""
    dry_run: bool
    """With `overlap="replace"`: change nothing, and count in `replaced` what would be deleted."""


@dataclass
class Settings:
    """What the native part needs to know about a write."""

    flags: list[str]
    columns: list[tuple[str, str]]
    ignore: list[str]
    table: int
    once: bool
    again: bool
    complete: bool


def settings_of(
    options: ReadOptions, table: int, overlap: Overlap, *, once: bool, again: bool, complete: bool
) -> Settings:
    """Checks the names of the options. The native part checks their values."""
    known, flags = ReadOptions.__annotations__, [f"--overlap={overlap}"]
    for name, value in options.items():
        flag = "--" + name.replace("_", "-")
        if name not in known:
            raise TypeError(f"there is no argument {name!r}; rows are read by {', '.join(known)}")
        if known[name] is bool:
            if value not in (True, False, None):
                raise TypeError(f"{name}={value!r}: give True or False")
            flags += [flag] if value else []
        elif name in ("map_kinds", "map_fields") and isinstance(value, Mapping):
            flags += [f"{flag}={text}={kind}" for text, kind in value.items()]
        elif value is not None and name not in ("columns", "ignore", "where"):
            flags.append(f"{flag}={value}")
    if (where := options.get("where")) is not None:
        flags += [f"--where={condition}" for condition in names("where", where)]
    named = options.get("columns") or {}
    if not isinstance(named, Mapping):
        raise TypeError(f"columns={named!r}: give a dict such as {{'time': 'when'}}")
    columns = [
        (role.replace("_", "-"), "none" if it is None else str(it)) for role, it in named.items()
    ]
    ignored = options.get("ignore")
    ignore = [] if ignored is None else names("ignore", ignored)
    return Settings(flags, columns, ignore, table, bool(once), bool(again), bool(complete))


def run(begin: Callable[[], _native.Writing], shows_progress: bool | None, unit: str) -> Written:
    """Carries out a write. It is stopped if anything interrupts the wait."""
    writing, report = begin(), None
    try:
        with Progress(shows_progress, "writing", unit, lambda: writing.progress()[1]) as progress:
            while report is None:
                report = writing.wait(PROGRESS_EVERY_MS)
                progress.show(writing.progress()[0])
                for message in writing.take_messages():
                    warn(WriteWarning, message)
    except BaseException as error:
        writing.stop()
        report = writing.wait(_STOP_WITHIN_MS)
        so_far = _written(report[0]) if report else "some of its rows may be stored"
        error.add_note(f"The write has ended here: {so_far}")
        raise
    outcomes, failure = report
    if isinstance(failure, WriteError):
        failure.written = _written(outcomes)
    if failure:
        raise failure
    return _written(outcomes)


def _written(texts: list[str]) -> Written:
    outcomes = [json.loads(text) for text in texts]
    if outcomes and "would_delete" in outcomes[0]:
        return replace(_written([]), replaced=outcomes[0]["would_delete"])

    def total(key: str) -> int:
        return sum(outcome[key] or 0 for outcome in outcomes)

    return Written(
        stored=total("acked"),
        stored_before=total("stored_before"),
        skipped=total("skipped"),
        refused=dict(sum((Counter(outcome["refused"]) for outcome in outcomes), Counter[str]())),
        unknown=total("unknown"),
        not_sent=total("not_sent"),
        overlapping=total("overlapping"),
        replaced=total("replaced"),
        deleted_since=total("deleted_since"),
        missing=total("missing"),
        without_room=total("without_room"),
        ignored_columns=tuple({name: None for it in outcomes for name in it["ignored_columns"]}),
    )
