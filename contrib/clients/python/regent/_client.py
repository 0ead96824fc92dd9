"""The registry of circuits and targets, and its life cycle across fork and exit.

A forked child starts its threads at its first use of the client, and not in the fork. It may be
about to call exec(), or, like a worker of `gunicorn -k gevent --preload`, to replace threads, locks
and sockets with green ones. The two kinds cannot be mixed, so a client that finds the standard
library patched creates all of its own again.
"""
import _thread
import atexit
import multiprocessing.util
import os
import re
import socket
import threading
import time
import weakref
from collections import OrderedDict
from collections.abc import Callable
from typing import TYPE_CHECKING

from ._admission import Admission
from ._agent import Agent, log
from ._reporter import Counters, Reporter, Target
from ._watch import Watch

if TYPE_CHECKING:
    from ._telemetry import Publisher

DEFAULT_URL = "http://127.0.0.1:7420"
CIRCUITS_MAX = 256  # Names in the watch.
IMPLICIT_MAX = 128  # Hosts and instances among them.
IMPLICIT_IDLE_MS = 300_000  # Then one of those yields its place.
UNWATCHED_MAX = 1024
THREAD_RETRY_S = 1
NAME = re.compile(r"[!-+\--~]{1,255}")  # Visible ASCII except the comma.

_lock = threading.RLock()
_clients: "weakref.WeakSet[Client]" = weakref.WeakSet()
_default: "Client | None" = None


class Client:
    """A connection to an agent. Most programs need only the implicit default_client().

    The defaults are REGENT_AGENT_URL, REGENT_AGENT_TOKEN, REGENT_AGENT_CA_FILE and
    REGENT_AGENT_TOKEN_FILE. Without a token, the token file is read for every request.
    The URL "none" selects a local client.
    """

    def __init__(
        self,
        url: str | None = None,
        token: str | None = None,
        ca_file: str | None = None,
        token_file: str | None = None,
    ) -> None:
        if not token and not token_file:
            token = os.environ.get("REGENT_AGENT_TOKEN")
            token_file = os.environ.get("REGENT_AGENT_TOKEN_FILE")
        url = url or os.environ.get("REGENT_AGENT_URL") or DEFAULT_URL
        self._local = url == "none"
        self._agent = Agent(
            DEFAULT_URL if self._local else url,
            token,
            ca_file or os.environ.get("REGENT_AGENT_CA_FILE"),
            token_file,
        )
        self._clock: Callable[[], int] = lambda: time.monotonic_ns() // 1_000_000
        self._circuits: dict[str, Admission] = {}  # The watched ones.
        self._implicit: OrderedDict[str, int] = OrderedDict()  # Their last uses, in order.
        self._unwatched: OrderedDict[str, Admission] = OrderedDict()
        self._all: weakref.WeakValueDictionary[str, Admission] = weakref.WeakValueDictionary()
        self._targets: dict[str, Target] = {}
        self._publisher: Publisher | None = None
        self._warned = self._closed = self._local
        with _lock:
            self._reset()
            _clients.add(self)
        if self._local:
            return
        atexit.register(self.close)
        # Children of multiprocessing skip atexit, and discard the finalizers of their parent.
        multiprocessing.util.register_after_fork(self, Client._flush_at_child_exit)
        if multiprocessing.parent_process():
            self._flush_at_child_exit()

    @classmethod
    def local(cls, clock: Callable[[], int] | None = None) -> "Client":
        """Returns a client without an agent or threads, for example for unit tests.

        `clock` returns the milliseconds by which its breakers wait.
        """
        client = cls("none")
        client._clock = clock or client._clock
        return client

    @property
    def dropped(self) -> int:
        """The number of outcomes that could not be reported."""
        return self._reporter.dropped

    def flush(self) -> None:
        """Sends the buffered outcomes, and blocks until the agent responds or times out."""
        self._reporter.flush()

    def close(self) -> None:
        """Flushes and disconnects. Local breakers then decide. It also runs at exit."""
        self._closed = True
        atexit.unregister(self.close)
        self._watch.close()
        self._reporter.close()
        self._agent.close()

    def _flush_at_child_exit(self) -> None:
        multiprocessing.util.Finalize(None, self.flush, exitpriority=0)

    def _reset(self) -> None:
        """Creates everything that has a lock, a socket or a thread. It starts no thread."""
        self._reporter = Reporter(self._agent)
        self._watch = Watch(self._agent, self._circuits)
        self._targets = {name: Target(name) for name in self._targets}
        for admission in self._all.values():
            admission.reset()
        for counters in (*self._targets.values(), *(c.counters for c in self._circuits.values())):
            self._report(counters)
        self._unstarted = [self._reporter.run, self._watch.run]
        self._watch.failing = self._closed
        self._next_start = 0.0
        self._socket_class = socket.socket

    def _renew(self) -> None:
        """Replaces what a fork or a patch has made unusable."""
        old = self._watch
        old.abandon()
        self._reporter.retire()
        self._agent = self._agent.renewed()
        for admission in self._circuits.values():
            admission.waiting = not self._closed  # Its snapshot may be old by the first call.
        self._reset()
        self._watch.expires = old.expires

    def _resume(self) -> None:
        """Starts the threads that do not run. Every use of the client begins with this."""
        if self._closed or (not self._unstarted and self._socket_class is socket.socket):
            return
        with _lock:
            if self._socket_class is not socket.socket:
                self._renew()
            if time.monotonic() < self._next_start:
                return
            try:
                while self._unstarted:
                    # A threading.Thread that ends after a patch prints a KeyError.
                    _thread.start_new_thread(self._unstarted[-1], ())
                    self._unstarted.pop()
            except RuntimeError as error:  # The process is at its limit, or is exiting.
                first, self._next_start = not self._next_start, time.monotonic() + THREAD_RETRY_S
                self._watch.failing = True
                if first:
                    log.warning("cannot start a thread, using local breakers meanwhile: %s", error)

    def _report(self, counters: Counters) -> None:
        if not self._local:
            self._reporter.sources += (counters,)

    def _admission(self, name: str) -> Admission:
        self._resume()
        with _lock:
            self._implicit.pop(name, None)
            return self._circuits.get(name) or self._add(_validate(name), implicit=False)

    def _host(self, name: str) -> Admission:
        with _lock:
            if name in self._implicit:
                self._implicit[name] = self._clock()
                self._implicit.move_to_end(name)
            return self._circuits.get(name) or self._add(name, implicit=True)

    def _forget_idle(self) -> None:
        for name, used in self._implicit.items():
            if self._clock() - used >= IMPLICIT_IDLE_MS:
                counters = self._circuits.pop(name).counters
                del self._implicit[name], self._all[name]  # Its snapshot must not be used again.
                self._reporter.sources = tuple(
                    each for each in self._reporter.sources if each is not counters
                )
            return  # One name makes enough room.

    def _has_room(self, name: str, implicit: bool) -> bool:
        self._forget_idle()
        if (
            len(self._circuits) < CIRCUITS_MAX
            and NAME.fullmatch(name)
            and not (implicit and len(self._implicit) >= IMPLICIT_MAX)
        ):
            return True
        if not self._warned:
            self._warned = True
            log.warning(
                "cannot watch a name, so it has only a local breaker: it must be valid, "
                "and the limit is %d names, of which %d are hosts or instances: circuit=%s",
                CIRCUITS_MAX,
                IMPLICIT_MAX,
                name,
            )
        return False

    def _add(self, name: str, implicit: bool) -> Admission:
        admission = self._all[name] = self._all.get(name) or Admission(name, self)
        self._unwatched.pop(name, None)
        if self._has_room(name, implicit):
            if implicit:
                self._implicit[name] = self._clock()
            admission.waiting = not self._local
            self._circuits[name] = admission
            self._report(admission.counters)
            self._watch.reopen()
        else:
            self._unwatched[name] = admission
            if len(self._unwatched) > UNWATCHED_MAX:
                self._unwatched.popitem(last=False)
        return admission

    def _watch_instance(self, name: str) -> Admission | None:
        with _lock:
            fits = name in self._circuits or self._has_room(name, implicit=True)
            return self._host(name) if fits else None

    def _target(self, name: str) -> Target:
        self._resume()
        with _lock:
            if name not in self._targets:
                self._targets[name] = Target(_validate(name))
                self._report(self._targets[name])
            return self._targets[name]


def default_client() -> Client:
    """Returns the client that the environment configures, and creates it on first use."""
    global _default
    with _lock:
        try:
            _default = _default or Client()
        except (OSError, ValueError) as error:
            _default = Client.local()
            log.error("cannot use the REGENT_AGENT_* variables, using local breakers: %s", error)
        return _default


def _validate(name: str) -> str:
    # The agent rejects a whole request for one invalid name.
    if not NAME.fullmatch(name):
        raise ValueError(
            f"invalid name {name!r}: expected 1 to 255 ASCII characters " "without spaces or commas"
        )
    return name


def _after_fork() -> None:
    global _lock
    _lock = threading.RLock()
    for client in _clients:
        client._reporter.sources = ()  # The parent reports these.
        client._agent.abandon()
        client._renew()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
