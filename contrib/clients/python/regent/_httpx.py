"""The transports for httpx."""
import socket
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from math import inf
from time import monotonic
from typing import Any

import httpx

from . import _errors
from ._call import Call, instance, remaining
from ._circuit import HTTPGuard
from ._client import Client
from ._outcome import ERROR, FINAL, NOT_SENT, Classify, HTTPKind, Outcome, is_stream
from ._run import Body, interrupt, run, run_async, until
from ._settings import Defaults, Options


class CircuitOpenError(_errors.CircuitOpenError, httpx.TransportError):
    pass


class ConcurrencyLimitError(_errors.ConcurrencyLimitError, httpx.TransportError):
    pass


class CallTimeoutError(httpx.TimeoutException, _errors.CallTimeoutError):
    pass


class _Request(HTTPKind):
    open_error = CircuitOpenError
    limit_error = ConcurrencyLimitError
    timeout_error = CallTimeoutError

    def __init__(self, request: httpx.Request) -> None:
        url = request.url
        super().__init__(
            request.method,
            request.headers,
            isinstance(request.stream, httpx.ByteStream),
            url.scheme,
            url.host,
            url.port,
        )
        self._request = request
        self._own = request.extensions.get("timeout", {})
        self._timeouts = dict(self._own)  # httpcore reads it again for the body.
        self.timeout = self._own.get("read") or inf

    @contextmanager
    def attempt(self, limit_timeouts: bool) -> Iterator[httpx.Request]:
        """Yields the request with the attempt's instance and deadline, and then restores it."""
        request = self._request
        url, extensions = request.url, request.extensions
        if limit_timeouts and (left := remaining()):
            self._timeouts = {
                phase: min(self._own.get(phase) or left, left)
                for phase in ("pool", "connect", "write", "read")
            }
            request.extensions = {**extensions, "timeout": self._timeouts}
        if chosen := instance():
            address = httpx.URL(f"//{chosen}")
            request.url = url.copy_with(host=address.host, port=address.port)
        try:
            yield request
        finally:
            request.url, request.extensions = url, extensions

    def error(self, error: Exception, earlier: BaseException | None) -> Outcome:
        if isinstance(error, (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout)):
            return NOT_SENT
        return FINAL if isinstance(error, httpx.TimeoutException) else ERROR

    def deliver(self, result: httpx.Response, call: Call) -> None:
        if not result.is_closed and self.has_body(result.status_code, result.headers):
            result.stream = _Stream(result, Body(call, is_stream(result.headers)), self)
        else:
            self.restore_read_timeout()
            call.end()

    def restore_read_timeout(self) -> None:
        self._timeouts["read"] = self._own.get("read")


class _Stream(httpx.SyncByteStream, httpx.AsyncByteStream):
    def __init__(self, response: httpx.Response, body: Body, request: _Request) -> None:
        self._stream: Any = response.stream
        self._extensions, self._body, self._request = response.extensions, body, request

    def _shut_down(self) -> None:
        if network := self._extensions.get("network_stream"):
            socket.socket.shutdown(network.get_extra_info("socket"), socket.SHUT_RDWR)

    def _first_of_stream(self, chunks: Iterator[bytes]) -> bytes:
        """With HTTP/1, httpcore keeps the first read's timeout, so a timer has the deadline."""
        with self._body, ExitStack() as after:
            after.callback(self._request.restore_read_timeout)
            if self._body.deadline == inf:
                self._request.restore_read_timeout()
            elif self._extensions.get("http_version") != b"HTTP/2":
                self._request.restore_read_timeout()
                after.callback(interrupt(self._shut_down, self._body.deadline - monotonic()).cancel)
            chunk = next(chunks, b"")
            self._body.check_deadline()  # An interrupted body can look complete.
        return chunk

    def __iter__(self) -> Iterator[bytes]:
        chunks = iter(self._stream)
        if self._body.is_stream:
            yield self._first_of_stream(chunks)
        while True:
            with self._body:
                self._body.check_deadline()
                chunk = next(chunks, None)
            if chunk is None:
                return
            yield chunk

    async def __aiter__(self) -> AsyncIterator[bytes]:
        chunks = aiter(self._stream)
        while True:
            with self._body:
                self._body.check_deadline()
                chunk = await until(self._body.deadline, anext(chunks, None))
            if chunk is None:
                return
            yield chunk

    def close(self) -> None:
        self._body.close()
        self._stream.close()

    async def aclose(self) -> None:
        self._body.close()
        await self._stream.aclose()


class CircuitTransport(httpx.BaseTransport):
    """Sends requests through the circuit `name`, and then through `transport`. See circuit()."""

    def __init__(
        self,
        name: str,
        transport: httpx.BaseTransport | None = None,
        *,
        retry: bool | None = None,
        defaults: Defaults | None = None,
        classify: Classify | None = None,
        instances: Sequence[str] = (),
        client: Client | None = None,
    ) -> None:
        self._guard = HTTPGuard(name, client, Options(retry, defaults, classify, instances))
        self._transport = transport or httpx.HTTPTransport()

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        kind = _Request(request)
        return run(self._guard.call(kind), self._attempt, (kind,), {})

    def _attempt(self, kind: _Request) -> httpx.Response:
        with kind.attempt(limit_timeouts=True) as request:
            return self._transport.handle_request(request)

    def close(self) -> None:
        self._transport.close()


class AsyncCircuitTransport(httpx.AsyncBaseTransport):
    """The CircuitTransport for httpx.AsyncClient on asyncio."""

    def __init__(
        self,
        name: str,
        transport: httpx.AsyncBaseTransport | None = None,
        *,
        retry: bool | None = None,
        defaults: Defaults | None = None,
        classify: Classify | None = None,
        instances: Sequence[str] = (),
        client: Client | None = None,
    ) -> None:
        self._guard = HTTPGuard(name, client, Options(retry, defaults, classify, instances))
        self._transport = transport or httpx.AsyncHTTPTransport()

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        kind = _Request(request)
        return await run_async(self._guard.call(kind), self._attempt, (kind,), {})

    async def _attempt(self, kind: _Request) -> httpx.Response:
        with kind.attempt(limit_timeouts=False) as request:
            return await self._transport.handle_async_request(request)

    async def aclose(self) -> None:
        await self._transport.aclose()
