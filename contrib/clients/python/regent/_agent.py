"""HTTP connections to the agent."""
import copy
import http.client
import json
import logging
import os
import selectors
import socket
import ssl
import weakref
from collections import deque
from contextlib import suppress
from typing import Any
from urllib.parse import urlsplit

BODY_BYTES_MAX = 8 << 20
IDLE_CONNECTIONS_MAX = 4


class _Log(logging.LoggerAdapter[logging.Logger]):
    """Keeps a broken handler or filter from failing a call or ending a thread."""

    def log(self, *args: Any, **kwargs: Any) -> None:
        with suppress(Exception):
            super().log(*args, stacklevel=2, **kwargs)


log = _Log(logging.getLogger("regent"))


class Agent:
    """A pool of keep-alive connections. It belongs to one process."""

    def __init__(
        self, url: str, token: str | None, ca_file: str | None, token_file: str | None
    ) -> None:
        self._url = urlsplit(url)
        if self._url.scheme not in ("http", "https") or not self._url.hostname:
            raise ValueError(f"invalid agent URL {url!r}: expected http://HOST:PORT")
        self._token, self._token_file = token, token_file
        self._ca: str | None = None
        self._reset()
        if ca_file and self._url.scheme == "https":
            with open(ca_file, encoding="ascii", errors="ignore") as file:
                self._ca = file.read() or " "  # No text at all would select the system's CAs.
            self._context()

    def _reset(self) -> None:
        self._tls: ssl.SSLContext | None = None
        self._idle: deque[http.client.HTTPConnection] = deque()
        self._sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()
        self._abandoned = False

    def _context(self) -> ssl.SSLContext:
        self._tls = self._tls or ssl.create_default_context(cadata=self._ca)
        return self._tls

    def renewed(self) -> "Agent":
        """Returns a pool that shares only the configuration with this one."""
        agent = copy.copy(self)
        agent._reset()
        return agent

    def abandon(self) -> None:
        """Cuts a forked child off from its parent's connections, without ending them.

        Green threads survive a fork, and may still use a descriptor. If it were closed, its number
        could pass to a file of the application, so it is pointed at an unconnected socket instead.
        """
        self._abandoned = True
        with suppress(OSError), socket.socket() as unconnected:
            for inherited in self._sockets:
                if inherited.fileno() >= 0:
                    os.dup2(unconnected.fileno(), inherited.fileno(), inheritable=False)
        self.close()

    def connect(self, timeout: float) -> http.client.HTTPConnection:
        """Returns a connection, which the caller owns."""
        while True:
            try:
                connection = self._idle.pop()
            except IndexError:
                break
            with selectors.DefaultSelector() as selector:
                selector.register(connection.sock, selectors.EVENT_READ)
                if not selector.select(0):  # An idle socket is readable only after a close.
                    connection.sock.settimeout(timeout)
                    return connection
            connection.close()
        address = self._url.netloc
        if self._url.scheme == "https":
            context = self._context()
            connection = http.client.HTTPSConnection(address, timeout=timeout, context=context)
        else:
            connection = http.client.HTTPConnection(address, timeout=timeout)
        connection.connect()
        if self._abandoned:
            connection.close()
            raise OSError("the connection belongs to the parent process")
        self._sockets.add(connection.sock)
        return connection

    def _headers(self) -> dict[str, str]:
        token = self._token
        if not token and self._token_file:  # Kubernetes replaces the file before it expires.
            with open(self._token_file, encoding="ascii") as file:
                token = file.read()
        headers = {"Content-Type": "application/json"}
        if token:
            headers["Authorization"] = f"Bearer {token.strip()}"
        return headers

    def send(
        self, connection: http.client.HTTPConnection, path: str, body: object = None
    ) -> http.client.HTTPResponse:
        """Sends a GET, or a POST if there is a body. Raises unless the status is 2xx."""
        data = None if body is None else json.dumps(body, default=str).encode()
        connection.request(
            "POST" if data else "GET", self._url.path.rstrip("/") + path, data, self._headers()
        )
        response = connection.getresponse()
        if response.status >= 300:
            detail = response.read(500).decode(errors="replace").strip()
            raise OSError(f"HTTP {response.status}: {detail}")
        return response

    def request(self, path: str, body: object, timeout: float) -> Any:
        """Sends a request and returns the decoded response."""
        connection = self.connect(timeout)
        try:
            result = json.loads(self.send(connection, path, body).read(BODY_BYTES_MAX))
        except BaseException:
            connection.close()
            raise
        if connection.sock and len(self._idle) < IDLE_CONNECTIONS_MAX:
            self._idle.append(connection)
        else:
            connection.close()
        return result

    def close(self) -> None:
        """Closes the idle connections."""
        idle, self._idle = self._idle, deque()
        for connection in list(idle):
            connection.close()
