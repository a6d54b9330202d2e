"""What the user sees beside results: warnings, progress, and advice."""

import importlib.util
import sys
import time
import traceback
import warnings
from collections.abc import Callable, Sequence
from typing import Any, Self

from .errors import LateTimeWarning, ZeptoWarning

PROGRESS_AFTER_S = 1.0
PROGRESS_EVERY_MS = 100


def warn(category: type[ZeptoWarning], message: str) -> None:
    """Warns at the line of the user that has called the package."""
    level = 1
    for frame, _ in traceback.walk_stack(sys._getframe()):
        if not frame.f_globals.get("__name__", "").startswith(("zepto_client", "contextlib")):
            break
        level += 1
    warnings.warn(message, category, stacklevel=level)


def warn_of_late(counts: Sequence[int], columns: Sequence[str] = ("time",)) -> None:
    """Tells of the event times and receive times that are null in some columns."""
    for count, column, sort in zip(counts, ("time", "received"), ("event", "receive"), strict=True):
        if count and column in columns:
            warn(
                LateTimeWarning,
                f"null stands for {count:,} of the {sort} times: they are after 2262-04-11, where "
                "Arrow's timestamps end; `zepto-host export` writes them to CSV",
            )


def require(module: str, extra: str) -> None:
    """Says how to install an optional package if it is missing."""
    if importlib.util.find_spec(module) is None:
        advice = f"install it, or zepto-client with the extra [{extra}]"
        raise ModuleNotFoundError(f"this call needs {module}; {advice}", name=module)


class Progress:
    """A bar that appears once a call has taken a while. Only then is `total` asked."""

    def __init__(
        self, is_wanted: bool | None, doing: str, unit: str, total: Callable[[], int | None]
    ) -> None:
        if is_wanted is None:
            is_wanted = "ipykernel" in sys.modules or getattr(sys.stderr, "isatty", bool)()
        self._due = time.monotonic() + (PROGRESS_AFTER_S if is_wanted else float("inf"))
        self._look = {"desc": doing, "unit": unit, "unit_scale": True, "leave": False}
        self._total = total
        self._bar: Any = None

    def show(self, done: int) -> None:
        """Shows how much is done."""
        if self._bar is None and time.monotonic() >= self._due:
            from tqdm import tqdm

            self._bar = tqdm(initial=done, total=self._total(), miniters=0, **self._look)
        elif self._bar is not None:
            self._bar.total = self._bar.total or self._total()
            self._bar.update(done - self._bar.n)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if self._bar is not None:
            self._bar.close()
