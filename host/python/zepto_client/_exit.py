"""Ends the work of other threads before the interpreter ends.

Later, Python kills any thread that asks for the GIL. Within Rust, DuckDB or pyarrow, that aborts
the process, or leaves a pool waiting for the thread forever.
"""

import atexit
import importlib
import os
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from . import _native

# Only work that cannot be interrupted takes this long, as when DuckDB reads a silent pipe.
_END_WITHIN_S = 10.0
# Only for `BareStream`. Nothing tells whether a pool will come for the next batch, or to free it.
_QUIET_S = 0.25

_stops: dict[object, Callable[[], object]] = {}
_exiting_thread: int | None = None
_quiet_at = 0.0


def check() -> None:
    """Ends this thread, without a message, if another one ends the interpreter."""
    if _exiting_thread not in (None, threading.get_ident()):
        raise SystemExit("the interpreter exits")


@contextmanager
def delayed(stop: Callable[[], object] = lambda: None) -> Iterator[None]:
    """The exit waits for this block, and calls `stop` until it has ended. Also a decorator."""
    key, is_later_handler = object(), _exiting_thread == threading.get_ident()
    try:
        _stops[key] = stop
        if is_later_handler:
            # One of the user, whose call may need threads.
            _set_exiting(False)
        check()
        yield
    except Exception:
        # The exit may be its cause: Python then refuses new threads, for example.
        check()
        raise
    finally:
        _stops.pop(key, None)
        if is_later_handler:
            _end()


def expect_threads() -> None:
    """Notes that other threads may soon use or free a `BareStream`."""
    global _quiet_at
    _quiet_at = time.monotonic() + _QUIET_S


def _set_exiting(is_exiting: bool) -> None:
    global _exiting_thread
    _exiting_thread = threading.get_ident() if is_exiting else None
    _native.end_waits(is_exiting)


def _end() -> None:
    _set_exiting(True)
    until = time.monotonic() + _END_WITHIN_S
    while (now := time.monotonic()) < until and (_stops or _native.has_visits() or now < _quiet_at):
        for stop in _stops.copy().values():
            stop()
        time.sleep(0.005)


# pyarrow imports it on demand, which fails once the main thread has ended.
if threading.main_thread().is_alive():
    importlib.import_module("concurrent.futures.thread")
atexit.register(_end)
os.register_at_fork(after_in_child=_stops.clear)
os.register_at_fork(after_in_child=_native.forget_visits)
