"""HTTP connections to the agent."""
import http.client
import json
import logging
import selectors
import ssl
from collections import deque
from typing import Any
from urllib.parse import urlsplit

BODY_BYTES_MAX = 8 << 20
IDLE_CONNECTIONS_MAX = 4
ERRORS = (OSError, http.client.HTTPException, ValueError, LookupError, TypeError, AttributeError)
"""What an unreachable agent or a malformed response can raise."""

log = logging.getLogger("regent")


class Agent:
    """A pool of keep-alive connections. It belongs to one process."""

    def __init__(
        self, url: str, token: str | None, ca_file: str | None, token_file: str | None
    ) -> None:
        self._url = urlsplit(url)
        if self._url.scheme not in ("http", "https") or not self._url.hostname:
            raise ValueError(f"invalid agent URL {url!r}: expected http://HOST:PORT")
        secure = self._url.scheme == "https"
        self._tls = ssl.create_default_context(cafile=ca_file) if secure else None
        self._token, self._token_file = token, token_file
        self._idle: deque[http.client.HTTPConnection] = deque()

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
        if self._tls:
            connection = http.client.HTTPSConnection(address, timeout=timeout, context=self._tls)
        else:
            connection = http.client.HTTPConnection(address, timeout=timeout)
        connection.connect()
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
        """Closes the idle connections. After a fork, the parent's copies stay open."""
        idle, self._idle = self._idle, deque()
        for connection in list(idle):
            connection.close()
