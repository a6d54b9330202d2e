"""Data frames into a zepto cluster and back.

>>> import zepto_client
>>> db = zepto_client.connect()
>>> db.write({"time": ["2024-07-01T14:00Z"], "symbol": ["CL"], "price": [81.5], "size": [2]}).stored
1
>>> db.ticks("CL").to_pandas()["price"].tolist()
[81.5]
"""

from importlib.metadata import version as _version

from ._client import Client, connect
from ._live_books import LiveBooks
from ._replay import Replay
from ._results import Tick, Written
from ._rows import Rows, SqlResult, StoredRows
from ._subscription import Subscription
from ._tables import TableRows
from ._ticks import Ticks
from ._writing import ReadOptions
from .errors import (
    ClosedError,
    DeletionWarning,
    DeniedError,
    Error,
    ForkError,
    GapError,
    GapWarning,
    InputError,
    InterruptionWarning,
    LateTimeWarning,
    RefusedError,
    SqlError,
    TicksGoneError,
    UnavailableError,
    UnknownOutcomeError,
    UnknownSymbolError,
    UnsupportedError,
    WriteError,
    WriteWarning,
    ZeptoWarning,
)

__version__ = _version("zepto-client")
__all__ = [
    "Client",
    "ClosedError",
    "DeletionWarning",
    "DeniedError",
    "Error",
    "ForkError",
    "GapError",
    "GapWarning",
    "InputError",
    "InterruptionWarning",
    "LateTimeWarning",
    "LiveBooks",
    "ReadOptions",
    "RefusedError",
    "Replay",
    "Rows",
    "SqlError",
    "SqlResult",
    "StoredRows",
    "Subscription",
    "TableRows",
    "Tick",
    "Ticks",
    "TicksGoneError",
    "UnavailableError",
    "UnknownOutcomeError",
    "UnknownSymbolError",
    "UnsupportedError",
    "WriteError",
    "WriteWarning",
    "Written",
    "ZeptoWarning",
    "connect",
]
