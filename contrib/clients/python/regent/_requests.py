"""The transport adapter for requests."""
import threading
from contextlib import suppress
from typing import Any

import requests
import urllib3
from requests.adapters import HTTPAdapter

from . import _errors
from ._call import remaining, run
from ._client import Client, default_client
from ._retry import Failure, HTTPClassifier


class CircuitOpenError(_errors.CircuitOpenError, requests.ConnectionError):
    pass


class ConcurrencyLimitError(_errors.ConcurrencyLimitError, requests.ConnectionError):
    pass


class CallTimeoutError(requests.Timeout, _errors.CallTimeoutError):
    pass


class _Classifier(HTTPClassifier):
    open_error = CircuitOpenError
    limit_error = ConcurrencyLimitError
    timeout_error = CallTimeoutError

    def error(self, error: Exception) -> Failure:
        reason = getattr(error.args[0], "reason", None) if error.args else None
        # This is also the base class of refused connections and DNS failures.
        if isinstance(reason, urllib3.exceptions.ConnectTimeoutError):
            return Failure("connect_failure")
        return Failure("timeout" if isinstance(error, requests.Timeout) else "error")


class CircuitAdapter(HTTPAdapter):
    """Sends requests through the circuit `name`. Other keywords are those of HTTPAdapter."""

    def __init__(self, name: str, *, client: Client | None = None, **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self._admission = (client or default_client())._admission(name)

    def send(self, request: requests.PreparedRequest, stream: bool = False, timeout: Any = None,
             *args: Any, **kwargs: Any) -> requests.Response:
        send = super().send

        def attempt() -> requests.Response:
            response = send(request, stream, _limit(timeout), *args, **kwargs)
            if not stream:
                _read_body(response)
            return response

        replayable = request.body is None or isinstance(request.body, (bytes, str))
        classifier = _Classifier(request.method, request.headers, replayable)
        return run(self._admission, classifier, attempt, (), {})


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
    """Loads the body by the deadline. A socket timeout would restart with every byte."""
    left = remaining()
    if left is None:
        return response.content
    expired = threading.Event()

    def interrupt() -> None:
        expired.set()
        # The read may have ended, and urllib3 before 2.3 has no shutdown().
        with suppress(OSError, RuntimeError, ValueError, AttributeError):
            response.raw.shutdown()

    timer = threading.Timer(left, interrupt)
    timer.daemon = True
    timer.start()
    try:
        body = response.content
    finally:
        timer.cancel()
    if expired.is_set():
        raise requests.ReadTimeout("the response body was not complete at the deadline")
    return body
