"""What the user sees beside results: warnings, progress, and advice."""

import importlib.util
import re
import sys
import time
import traceback
import warnings
from collections.abc import Callable
from typing import Any, Self

from .errors import ZeptoWarning

PROGRESS_AFTER_S = 1.0
PROGRESS_EVERY_MS = 100

_SWITCHES = "skip-bad|round|again|complete"
_VALUED = (
    "columns|ignore|symbol|kind|time-unit|time-format|timezone|date|empty-side|order|price-scale"
    "|day-start|format|time|overlap"
)
# Between backticks stands text of the user. The small words after a flag are not its value.
_FLAG = re.compile(
    rf"`[^`]*`|'--(?P<quoted>[a-z-]+) <[^>]*>'|(?<!\S)--(?:(?P<switch>{_SWITCHES})\b"
    rf"|(?P<name>{_VALUED})\b(?: (?!(?:for|of|out|with) ?\b)(?P<value>'[^']*'|[^\s`]*[^\s,;:`]))?)"
)


def with_arguments(message: str) -> str:
    """Names arguments where a message of the command line names flags."""

    def argument(flag: re.Match[str]) -> str:
        name = (flag["quoted"] or flag["switch"] or flag["name"] or "").replace("-", "_")
        value = (flag["value"] or "").strip("'")
        if flag["switch"]:
            return f"{name}=True"
        if name == "columns" and value:
            return f"columns={dict(pair.partition('=')[::2] for pair in value.split(','))}"
        return f"{name}={value!r}" if value else name or flag[0]

    return _FLAG.sub(argument, message)


def warn(category: type[ZeptoWarning], message: str) -> None:
    """Warns at the line of the user that has called the package."""
    level = 1
    for frame, _ in traceback.walk_stack(sys._getframe()):
        if not frame.f_globals.get("__name__", "").startswith(("zepto_client", "contextlib")):
            break
        level += 1
    warnings.warn(message, category, stacklevel=level)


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
