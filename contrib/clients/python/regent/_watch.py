"""The thread that streams circuit states from the agent."""
import _socket
import json
import random
import socket
import threading
from contextlib import closing, suppress
from math import inf
from time import monotonic
from typing import Any
from urllib.parse import quote

from ._admission import Admission
from ._agent import BODY_BYTES_MAX, Agent, log

SILENCE_S = 5
RECONNECT_MIN_S = 0.05
RECONNECT_MAX_S = 1.0


class Watch:
    """Keeps `circuits` up to date over one connection."""

    def __init__(self, agent: Agent, circuits: dict[str, Admission]) -> None:
        self._agent = agent
        self._circuits = circuits
        self._socket: socket.socket | None = None
        self._reopen = threading.Event()
        self._closed = False
        self._backoff = RECONNECT_MIN_S
        self.failing = False  # Calls then do not wait for a first line.
        # Calls check this, because the thread can be in a listener, or lost in a fork from C.
        self.expires = inf

    def reopen(self) -> None:
        """Reconnects with the current names. The known states stay in force meanwhile."""
        stream: Any = self._socket
        self._reopen.set()
        with suppress(Exception):  # The thread then reconnects after the next line.
            if isinstance(stream, _socket.socket):
                # SSLSocket's own method would discard the TLS state under the other thread.
                _socket.socket.shutdown(stream, socket.SHUT_RDWR)
            elif stream:  # It is a socket of gevent or eventlet.
                stream.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._closed = True
        self.reopen()

    def abandon(self) -> None:
        """Leaves the circuits to another watch. It takes no lock, so it is safe after a fork."""
        self._closed, self._circuits = True, {}

    def run(self) -> None:
        while not self._closed:
            if not self._circuits:
                self._reopen.wait()
            self._reopen.clear()
            try:
                self._stream()
            except Exception as error:  # If this thread ended, an open circuit would stay open.
                if self._reopen.is_set() or self._closed:
                    continue
                if self._backoff == RECONNECT_MIN_S:
                    log.warning("cannot watch the Regent agent, using local breakers: %s", error)
                self.disconnect()
                self._reopen.wait(self._backoff * random.uniform(0.5, 1))
                self._backoff = min(self._backoff * 2, RECONNECT_MAX_S)
        self.disconnect()

    def disconnect(self) -> None:
        """Leaves the decisions to the local breakers until the next line."""
        self.failing, self.expires = True, inf
        for admission in self._circuits.copy().values():
            admission.disconnect()

    def _stream(self) -> None:
        if self._closed:
            return
        with closing(self._agent.connect(SILENCE_S)) as connection:
            self._socket = connection.sock
            circuits = self._circuits.copy()
            names = ",".join(quote(name, safe="") for name in circuits)
            with self._agent.send(connection, f"/v1/watch?circuits={names}") as response:
                while not self._reopen.is_set():
                    line = response.readline(BODY_BYTES_MAX)
                    if self._closed:
                        return
                    if not line:
                        raise OSError("the agent closed the connection")
                    # Any other line is a notification of a later agent.
                    if (states := json.loads(line).get("circuits")) is not None:
                        self._apply(circuits, states)
                        self._backoff = RECONNECT_MIN_S

    def _apply(self, circuits: dict[str, Admission], states: dict[str, Any]) -> None:
        for name, admission in circuits.items():
            self.failing, self.expires = False, monotonic() + SILENCE_S
            admission.update(states.get(name))
