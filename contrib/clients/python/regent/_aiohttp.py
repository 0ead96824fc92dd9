"""The client middleware for aiohttp."""
from collections.abc import Sequence
from typing import Any

import aiohttp
import yarl

from . import _errors
from ._call import Call, instance
from ._circuit import HTTPGuard
from ._client import Client
from ._outcome import ERROR, FINAL, NOT_SENT, Classify, HTTPKind, Outcome, is_stream
from ._run import Body, run_async, until
from ._settings import Defaults, Options

READS = frozenset({"read", "readany", "readchunk", "readexactly", "readline", "readuntil"})


class CircuitOpenError(_errors.CircuitOpenError, aiohttp.ClientConnectionError):
    pass


class ConcurrencyLimitError(_errors.ConcurrencyLimitError, aiohttp.ClientConnectionError):
    pass


class CallTimeoutError(_errors.CallTimeoutError, aiohttp.ServerTimeoutError):
    pass


class _Request(HTTPKind):
    open_error = CircuitOpenError
    limit_error = ConcurrencyLimitError
    timeout_error = CallTimeoutError

    def error(self, error: Exception, earlier: BaseException | None) -> Outcome:
        if isinstance(error, (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError)):
            return NOT_SENT
        return FINAL if isinstance(error, TimeoutError) else ERROR

    def deliver(self, result: Any, call: Call) -> None:
        # aiohttp releases the connection when the body is complete or the caller closes it.
        if result.connection and self.has_body(result.status, result.headers):
            body = Body(call, is_stream(result.headers))
            result.connection.add_callback(body.close)
            result.content = _Content(result.content, body)
        else:
            call.end()


class _Content:
    """A StreamReader whose reads belong to a call."""

    __aiter__ = aiohttp.StreamReader.__aiter__
    iter_any = aiohttp.StreamReader.iter_any
    iter_chunked = aiohttp.StreamReader.iter_chunked
    iter_chunks = aiohttp.StreamReader.iter_chunks

    def __init__(self, reader: aiohttp.StreamReader, body: Body) -> None:
        self._reader, self._body = reader, body

    async def _await_first_byte(self) -> None:
        reader = self._reader  # It has no public way to wait for data without consuming it.
        with self._body:
            if not (reader.total_bytes or reader.is_eof() or reader.exception()):
                await until(self._body.deadline, reader._wait("read"))

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._reader, name)

        async def read(*args: Any, **kwargs: Any) -> Any:
            if self._body.awaits_first_byte:
                await self._await_first_byte()
            with self._body:
                return await until(self._body.deadline, attribute(*args, **kwargs))

        return read if name in READS else attribute


class CircuitMiddleware:
    """Sends the requests of an aiohttp.ClientSession through the circuit `name`. See circuit()."""

    def __init__(
        self,
        name: str,
        *,
        retry: bool | None = None,
        defaults: Defaults | None = None,
        classify: Classify | None = None,
        instances: Sequence[str] = (),
        client: Client | None = None,
    ) -> None:
        self._guard = HTTPGuard(name, client, Options(retry, defaults, classify, instances))

    async def __call__(
        self, request: aiohttp.ClientRequest, handler: aiohttp.ClientHandlerType
    ) -> aiohttp.ClientResponse:
        url = request.url

        async def attempt() -> aiohttp.ClientResponse:
            if chosen := instance():
                address = yarl.URL(f"//{chosen}")
                request.url = url.with_host(address.host or "").with_port(address.explicit_port)
            try:
                return await handler(request)
            finally:
                request.url = url

        replayable = isinstance(request.body, (bytes, aiohttp.BytesPayload))
        kind = _Request(request.method, request.headers, replayable, url.scheme, url.host, url.port)
        return await run_async(self._guard.call(kind), attempt, (), {})
