"""Circuit breaking, timeouts, retry budgets and request metrics through a Regent agent."""
import importlib
from typing import TYPE_CHECKING

from ._admission import Metrics, request_context
from ._call import instance, remaining
from ._circuit import PER_HOST, Circuit, circuit
from ._client import Client, default_client
from ._errors import CallTimeoutError, CircuitOpenError, ConcurrencyLimitError, RejectedError
from ._middleware import ASGIMiddleware, WSGIMiddleware
from ._settings import Defaults
from ._telemetry import publish_metrics

__all__ = [
    "PER_HOST",
    "ASGIMiddleware",
    "CallTimeoutError",
    "Circuit",
    "CircuitOpenError",
    "Client",
    "ConcurrencyLimitError",
    "Defaults",
    "Metrics",
    "RejectedError",
    "WSGIMiddleware",
    "circuit",
    "default_client",
    "instance",
    "publish_metrics",
    "remaining",
    "request_context",
]

# These are imported on first use, because requests, httpx and aiohttp are optional.
_OPTIONAL = {
    "CircuitAdapter": "._requests",
    "CircuitTransport": "._httpx",
    "AsyncCircuitTransport": "._httpx",
    "CircuitMiddleware": "._aiohttp",
}

if TYPE_CHECKING:
    from ._aiohttp import CircuitMiddleware as CircuitMiddleware  # noqa: re-export
    from ._httpx import AsyncCircuitTransport as AsyncCircuitTransport  # noqa: re-export
    from ._httpx import CircuitTransport as CircuitTransport  # noqa: re-export
    from ._requests import CircuitAdapter as CircuitAdapter  # noqa: re-export
else:

    def __getattr__(name):
        if name not in _OPTIONAL:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(importlib.import_module(_OPTIONAL[name], __name__), name)
