"""The transports for httpx."""
import asyncio
from collections.abc import AsyncIterator, Iterator
from time import monotonic
from typing import Any

import httpx

from . import _errors
from ._call import remaining, run, run_async
from ._client import Client, default_client
from ._retry import Failure, HTTPClassifier

BODY_TIMEOUT = "the response body was not complete at the deadline"


class CircuitOpenError(_errors.CircuitOpenError, httpx.TransportError):
    pass


class ConcurrencyLimitError(_errors.ConcurrencyLimitError, httpx.TransportError):
    pass


class CallTimeoutError(httpx.TimeoutException, _errors.CallTimeoutError):
    pass


class _Classifier(HTTPClassifier):
    open_error = CircuitOpenError
    limit_error = ConcurrencyLimitError
    timeout_error = CallTimeoutError

    def __init__(self, request: httpx.Request) -> None:
        super().__init__(request.method, request.headers,
                         isinstance(request.stream, httpx.ByteStream))

    def error(self, error: Exception) -> Failure:
        if isinstance(error, (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout)):
            return Failure("connect_failure")
        return Failure("timeout" if isinstance(error, httpx.TimeoutException) else "error")


class _DeadlineStream(httpx.SyncByteStream, httpx.AsyncByteStream):
    """A response body that must be read within `seconds`."""

    def __init__(self, stream: Any, seconds: float) -> None:
        self._stream = stream
        self._deadline = monotonic() + seconds

    def __iter__(self) -> Iterator[bytes]:
        for chunk in self._stream:
            if monotonic() > self._deadline:
                raise CallTimeoutError(BODY_TIMEOUT)
            yield chunk

    async def __aiter__(self) -> AsyncIterator[bytes]:
        chunks = aiter(self._stream)
        while True:
            try:
                chunk = await asyncio.wait_for(anext(chunks), self._deadline - monotonic())
            except StopAsyncIteration:
                return
            except asyncio.TimeoutError:
                raise CallTimeoutError(BODY_TIMEOUT) from None
            yield chunk

    def close(self) -> None:
        self._stream.close()

    async def aclose(self) -> None:
        await self._stream.aclose()


def _limit_body(response: httpx.Response) -> httpx.Response:
    if left := remaining():
        response.stream = _DeadlineStream(response.stream, left)
    return response


class CircuitTransport(httpx.BaseTransport):
    """Sends requests through the circuit `name`, and then through `transport`."""

    def __init__(self, name: str, transport: httpx.BaseTransport | None = None, *,
                 client: Client | None = None) -> None:
        self._admission = (client or default_client())._admission(name)
        self._transport = transport or httpx.HTTPTransport()

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        return run(self._admission, _Classifier(request), self._attempt, (request,), {})

    def _attempt(self, request: httpx.Request) -> httpx.Response:
        extensions = request.extensions
        if left := remaining():
            own = extensions.get("timeout", {})
            request.extensions = {**extensions, "timeout": {
                phase: min(own.get(phase) or left, left)
                for phase in ("pool", "connect", "write", "read")}}
        try:
            return _limit_body(self._transport.handle_request(request))
        finally:
            request.extensions = extensions

    def close(self) -> None:
        self._transport.close()


class AsyncCircuitTransport(httpx.AsyncBaseTransport):
    """The CircuitTransport for httpx.AsyncClient on asyncio."""

    def __init__(self, name: str, transport: httpx.AsyncBaseTransport | None = None, *,
                 client: Client | None = None) -> None:
        self._admission = (client or default_client())._admission(name)
        self._transport = transport or httpx.AsyncHTTPTransport()

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        return await run_async(self._admission, _Classifier(request), self._attempt, (request,), {})

    async def _attempt(self, request: httpx.Request) -> httpx.Response:
        return _limit_body(await self._transport.handle_async_request(request))

    async def aclose(self) -> None:
        await self._transport.aclose()
