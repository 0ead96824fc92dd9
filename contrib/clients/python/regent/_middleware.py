"""Server middleware that reports rate, errors, latency and in-flight requests."""
from collections.abc import Awaitable, Callable, Iterable, Iterator
from typing import Any

from ._client import Client, default_client
from ._reporter import Target


class _Request:
    """A request in flight. It fails with an exception or a status of 500 or more."""

    def __init__(self, target: Target) -> None:
        self.ok = True
        self._target: Target | None = target
        self._start = target.begin()

    def end(self) -> None:
        target, self._target = self._target, None
        if target:
            target.end(self._start, self.ok)


class _Body:
    """Ends a request when the server has consumed or closed the response (PEP 3333)."""

    def __init__(self, body: Iterable[bytes], request: _Request) -> None:
        self._body = body
        self._request = request

    def __iter__(self) -> Iterator[bytes]:
        try:
            for chunk in self._body:  # `yield from` would close the body a second time.
                yield chunk
        except Exception:
            self._request.ok = False
            raise
        finally:
            self._request.end()

    def close(self) -> None:
        self._request.end()
        if hasattr(self._body, "close"):
            self._body.close()


class WSGIMiddleware:
    """Reports the requests of a WSGI application for the scaling target `target`."""

    def __init__(
        self, app: Callable[..., Iterable[bytes]], target: str, *, client: Client | None = None
    ) -> None:
        self._app, self._name, self._client = app, target, client or default_client()
        self._client._target(target)  # An idle server reports too.

    def __call__(
        self, environ: dict[str, Any], start_response: Callable[..., Any]
    ) -> Iterable[bytes]:
        request = _Request(self._client._target(self._name))

        def observe(status: str, *args: Any, **kwargs: Any) -> Any:
            request.ok = not status.startswith("5")
            return start_response(status, *args, **kwargs)

        try:
            body = self._app(environ, observe)
        except BaseException:
            request.ok = False
            request.end()
            raise
        # A wrapper would keep the server from computing Content-Length or using sendfile.
        if type(body) in (list, tuple, environ.get("wsgi.file_wrapper")):
            request.end()
            return body
        return _Body(body, request)


class ASGIMiddleware:
    """Reports the HTTP requests of an ASGI application for the scaling target `target`."""

    def __init__(
        self, app: Callable[..., Awaitable[None]], target: str, *, client: Client | None = None
    ) -> None:
        self._app, self._name, self._client = app, target, client or default_client()
        self._client._target(target)  # An idle server reports too.

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        if scope["type"] != "http":
            return await self._app(scope, receive, send)
        request = _Request(self._client._target(self._name))

        async def observe(message: Any) -> None:
            if message["type"] == "http.response.start":
                request.ok = message["status"] < 500
            await send(message)
            if message["type"] == "http.response.body" and not message.get("more_body"):
                request.end()  # Background tasks are not part of the latency.

        try:
            await self._app(scope, receive, observe)
        except Exception:
            request.ok = False
            raise
        finally:
            request.end()
