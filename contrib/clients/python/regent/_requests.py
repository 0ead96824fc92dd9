"""The transport adapter for requests."""
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from math import inf
from time import monotonic
from typing import Any
from urllib.parse import urlsplit

import requests
import urllib3
from requests.adapters import HTTPAdapter

from . import _errors
from ._call import TIMER_RESOLUTION_S, Call, instance, remaining
from ._circuit import HTTPGuard
from ._client import Client
from ._outcome import FINAL, NOT_SENT, Classify, HTTPKind, Outcome, is_stream
from ._run import Body, interrupt, run
from ._settings import Defaults, Options


class CircuitOpenError(_errors.CircuitOpenError, requests.ConnectionError):
    pass


class ConcurrencyLimitError(_errors.ConcurrencyLimitError, requests.ConnectionError):
    pass


class CallTimeoutError(requests.Timeout, _errors.CallTimeoutError):
    pass


class _Request(HTTPKind):
    open_error = CircuitOpenError
    limit_error = ConcurrencyLimitError
    timeout_error = CallTimeoutError

    def __init__(self, request: requests.PreparedRequest, timeout: Any) -> None:
        self.url = url = urlsplit(str(request.url))
        super().__init__(
            request.method,
            request.headers,
            request.body is None or isinstance(request.body, (bytes, str)),
            url.scheme,
            url.hostname,
            url.port,
        )
        read = timeout[1] if isinstance(timeout, tuple) else timeout
        if isinstance(read, urllib3.Timeout):
            read = getattr(read, "_read", None)  # read_timeout can raise before a connection.
        if isinstance(read, (int, float)):
            self.timeout = read

    def error(self, error: Exception, earlier: BaseException | None) -> Outcome:
        cause = error.args[0] if error.args else None
        # This is also the base class of refused connections and DNS failures.
        if isinstance(getattr(cause, "reason", None), urllib3.exceptions.ConnectTimeoutError):
            return NOT_SENT
        timed_out = isinstance(error, requests.Timeout) or isinstance(
            cause, urllib3.exceptions.ReadTimeoutError
        )
        return FINAL if timed_out else super().error(error, earlier)

    def deliver(self, result: requests.Response, call: Call) -> None:
        is_loaded = getattr(result, "_content_consumed", False)
        if not is_loaded and self.has_body(result.status_code, result.headers):
            result.raw = _Raw(result.raw, Body(call, is_stream(result.headers)), self.timeout)
        else:
            call.end()


class _Raw:
    """A response of urllib3 whose reads belong to a call."""

    _raw: Any
    _body: Body
    _read_timeout: float  # The caller's own.
    _is_unread = True
    _timer: threading.Timer | None = None

    def __init__(self, raw: Any, body: Body, read_timeout: float) -> None:
        vars(self).update(_raw=raw, _body=body, _read_timeout=read_timeout)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._raw, name, value)

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._raw, name)

        def read(*args: Any, **kwargs: Any) -> Any:
            data = self._read(lambda: attribute(*args, **kwargs))
            if self._raw.isclosed():
                self._end()
            return data

        return read if name in ("read", "read1", "readinto", "readline", "readlines") else attribute

    def _await_first_byte(self) -> None:
        """urllib3 has no public way to do so, and its reads wait until a buffer is full."""
        own = self._read_timeout
        with self._body, suppress(AttributeError):  # A test double has no socket.
            file = self._raw._fp.fp
            sock, left = file.raw._sock, max(self._body.deadline - monotonic(), TIMER_RESOLUTION_S)
            with self._raw._error_catcher():
                sock.settimeout(None if own == left == inf else min(own, left))
                file.peek(1)
                sock.settimeout(None if own == inf else own)

    def _read(self, function: Callable[[], Any]) -> Any:
        if self._is_unread:
            vars(self)["_is_unread"] = False
            if self._body.is_stream:
                self._await_first_byte()
            elif (left := self._body.deadline - monotonic()) != inf:
                raw = self._raw
                vars(self)["_timer"] = interrupt(lambda: raw.shutdown(), left)
        with self._body:
            data = function()
            self._body.check_deadline()  # An interrupted body can look complete.
        return data

    def _end(self) -> None:
        self._body.close()
        if self._timer:
            self._timer.cancel()

    def _each(self, chunks: Iterator[bytes]) -> Iterator[bytes]:
        while (chunk := self._read(lambda: next(chunks, None))) is not None:
            yield chunk
        self._end()

    def __iter__(self) -> Iterator[bytes]:
        return self._each(iter(self._raw))

    def stream(self, *args: Any, **kwargs: Any) -> Iterator[bytes]:
        return self._each(self._raw.stream(*args, **kwargs))

    def __enter__(self) -> "_Raw":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._end()
        self._raw.close()


class CircuitAdapter(HTTPAdapter):
    """Sends requests through the circuit `name`. See circuit() and HTTPAdapter for the keywords."""

    def __init__(
        self,
        name: str,
        *,
        retry: bool | None = None,
        defaults: Defaults | None = None,
        classify: Classify | None = None,
        instances: Sequence[str] = (),
        client: Client | None = None,
        **kwargs: Any,
    ) -> None:
        super().__init__(**kwargs)
        self._guard = HTTPGuard(name, client, Options(retry, defaults, classify, instances))

    def send(
        self,
        request: requests.PreparedRequest,
        stream: bool = False,
        timeout: Any = None,
        *args: Any,
        **kwargs: Any,
    ) -> requests.Response:
        send, kind = super().send, _Request(request, timeout)

        def attempt() -> requests.Response:
            sent = request
            if chosen := instance():
                sent = request.copy()
                sent.url = kind.url._replace(netloc=chosen).geturl()
                sent.headers.setdefault("Host", kind.url.netloc.rpartition("@")[2])
            response = send(sent, stream, _limit(timeout), *args, **kwargs)
            response.request, response.url = request, str(request.url)
            if not stream and not is_stream(response.headers):  # The session loads a stream.
                _read_body(response)
            return response

        return run(self._guard.call(kind), attempt, (), {})


def _limit(timeout: Any) -> Any:
    """Adds the deadline to the caller's own timeout."""
    left = remaining()
    if left is None:
        return timeout
    if isinstance(timeout, urllib3.Timeout):
        timeout = timeout.clone()
        timeout.total = min(timeout.total or left, left)
        return timeout
    connect, read = timeout if isinstance(timeout, tuple) else (timeout, timeout)
    return urllib3.Timeout(total=left, connect=connect, read=read)


def _read_body(response: requests.Response) -> bytes | None:
    """Loads the body by the deadline."""
    left = remaining()
    if left is None:
        return response.content
    deadline, timer = monotonic() + left, interrupt(lambda: response.raw.shutdown(), left)
    try:
        body = response.content
    finally:
        timer.cancel()
    if monotonic() >= deadline:
        raise requests.ReadTimeout("the response body was not complete at the deadline")
    return body
