"""Results that are no tables."""

from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from decimal import Decimal


@dataclass(frozen=True)
class Tick:
    """One tick. `price` is None for an empty side of a book."""

    symbol: str
    time_ns: int
    kind: str
    price: Decimal | None
    size: Decimal
    sequence: int

    @property
    def time(self) -> datetime:
        """The event time in UTC, rounded down to microseconds."""
        return datetime(1970, 1, 1, tzinfo=UTC) + timedelta(microseconds=self.time_ns // 1000)


@dataclass(frozen=True)
class Written:
    """What became of the ticks of a `write` or `feed`. A row with a quote makes up to two."""

    stored: int
    """Ticks that all copies have."""
    stored_before: int
    """Ticks that were not sent, because the cluster has them."""
    skipped: int
    """Malformed rows that `skip_bad` has left out."""
    refused: dict[str, int]
    """Ticks that the cluster has not stored, by reason."""
    unknown: int
    """Ticks that were sent, and may be stored or not."""
    not_sent: int
    """Ticks that still waited for their node at the end, and the rest of a frame after an error."""
    overlapping: int = 0
    """Ticks that were added in times which their symbols and kinds already had."""
    replaced: int = 0
    """Earlier ticks that `overlap="replace"` has deleted."""
    deleted_since: int = 0
    """Ticks that an earlier call has stored, and that stay deleted."""
    missing: int = 0
    """Ticks that an earlier call has stored, and that are gone for another reason."""
    without_room: int = 0
    """Old ticks that were not sent, because retention would have dropped newer ones instead."""
    ignored_columns: tuple[str, ...] = field(default=(), compare=False)
    """The columns that were not read, apart from those of `ignore`."""
