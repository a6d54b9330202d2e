"""The exceptions and warnings of the package."""

from ._results import Written


class Error(Exception):
    """Any error of zepto."""

    is_transient: bool = False
    """Whether the same call may succeed later, and is safe to repeat."""
    reason: str | None = None
    """Why the cluster has refused the call, if it has: such as "overloaded"."""


class _RowError(Error):
    """An error that one row may have caused. The fields are None otherwise."""

    file: str | None = None
    """The file of the row; None for a frame."""
    row: int | None = None
    """The number of the row, from 1. In a text, that of its line."""
    value: str | None = None
    """The malformed value, escaped and clipped."""


class InputError(_RowError, ValueError):
    """An argument, a frame or the beginning of a file cannot be used. Nothing was done."""

    argument: str | None
    """The name of the wrong argument, if it is a single one."""

    def __init__(self, *args: object, argument: str | None = None) -> None:
        super().__init__(*args)
        self.argument = argument


class UnavailableError(Error, ConnectionError):
    """No node answers, or not the one that is needed. The call may succeed later."""

    is_transient = True


class DeniedError(Error):
    """The cluster does not know the key or certificate, or its identity lacks the right."""


class RefusedError(Error):
    """The cluster has refused the call, and says why. Nothing was done."""


class UnknownSymbolError(RefusedError, LookupError):
    """The cluster has no symbol of this name."""


class UnsupportedError(Error):
    """A node runs a release that is too old for the call."""


class TicksGoneError(Error):
    """Ticks were deleted or lost between their cut and their reading."""


class GapError(Error):
    """An answer may lack ticks that are lost, or its book has a gap, a mixture or no beginning."""


class UnknownOutcomeError(Error):
    """The ticks may have been deleted, or not."""


class WriteError(_RowError):
    """Not all rows are known to be stored."""

    written: Written
    """What became of the ticks that were read before the error. Later rows are not stored."""


class SqlError(Error):
    """DuckDB has refused or failed a statement."""


class ClosedError(Error):
    """The client or the subscription was closed."""


class ForkError(Error):
    """A forked child has used a connection of its parent."""


class ZeptoWarning(UserWarning):
    """Any warning of zepto."""


class GapWarning(ZeptoWarning):
    """A book is crossed, or an answer has a gap that `allow_gaps` has let pass."""


class LateTimeWarning(ZeptoWarning):
    """Rows have null in place of times after 2262-04-11, where those of Arrow end."""


class DeletionWarning(ZeptoWarning):
    """Ticks were deleted that a subscription may have delivered."""


class InterruptionWarning(ZeptoWarning):
    """A subscription gets no ticks of some symbols for now. It keeps trying, and skips none."""


class WriteWarning(ZeptoWarning):
    """Rows were skipped, stored before, read in a special way, or dropped by retention."""
