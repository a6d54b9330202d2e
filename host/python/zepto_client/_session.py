"""The connection that a client shares with its results."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from . import _exit, _native
from ._arguments import Filter
from ._messages import warn
from .errors import ClosedError, GapWarning


@dataclass(eq=False)
class Session:
    """Connects with its first call. A pickle has the addresses, and never the secret itself."""

    addresses: list[str]
    secret_file: str | None
    timeout: float | None
    progress: bool | None
    allows_gaps: bool
    _connection: _native.Connection | None = None
    _is_closed: bool = False

    def connection(self) -> _native.Connection:
        """The open connection."""
        if self._is_closed:
            raise ClosedError("the client is closed; read its ticks before that, or connect again")
        if self._connection is None:
            self._connection = _native.Connection(
                self.addresses, self.secret_file, self.timeout, self.allows_gaps
            )
        return self._connection

    def close(self) -> None:
        """Refuses later calls. The sockets close when those in progress have ended."""
        self._is_closed, self._connection = True, None

    @contextmanager
    def reading(self, selected: Filter) -> Iterator[_native.Connection]:
        """The connection for a read. If gaps are allowed, it warns of them."""
        with _exit.delayed():
            connection = self.connection()
            if not self.allows_gaps:
                yield connection
                return
            check = connection.check_gaps(selected)
            _warn_of(check.known())
            yield connection
            _warn_of(check.end())

    def __reduce__(self) -> tuple[object, ...]:
        # With all members, because the first address may be gone when the copy connects.
        members = self._connection.members() if self._connection else []
        addresses = list(dict.fromkeys(self.addresses + members))
        return Session, (addresses, self.secret_file, self.timeout, False, self.allows_gaps)


def _warn_of(gap: str | None) -> None:
    if gap:
        warn(GapWarning, f"the answer may be incomplete: {gap}")
