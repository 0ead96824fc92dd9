"""The registry of circuits and targets, and its life cycle across fork and exit."""
import atexit
import multiprocessing.util
import os
import re
import threading

from ._admission import Admission
from ._agent import Agent, log
from ._reporter import Reporter, Target
from ._watch import Watch

DEFAULT_URL = "http://127.0.0.1:7420"
CIRCUITS_MAX = 256
NAME = re.compile(r"[!-+\--~]{1,255}")  # Visible ASCII except the comma.

_lock = threading.RLock()
_clients: set["Client"] = set()
_default: "Client | None" = None


class Client:
    """A connection to an agent. Most programs need only the implicit default_client().

    The defaults are REGENT_AGENT_URL, REGENT_AGENT_TOKEN, REGENT_AGENT_CA_FILE and
    REGENT_AGENT_TOKEN_FILE. Without a token, the token file is read for every request.
    """

    def __init__(self, url: str | None = None, token: str | None = None,
                 ca_file: str | None = None, token_file: str | None = None) -> None:
        if not token and not token_file:
            token = os.environ.get("REGENT_AGENT_TOKEN")
            token_file = os.environ.get("REGENT_AGENT_TOKEN_FILE")
        self._agent = Agent(url or os.environ.get("REGENT_AGENT_URL") or DEFAULT_URL, token,
                            ca_file or os.environ.get("REGENT_AGENT_CA_FILE"), token_file)
        self._circuits: dict[str, Admission] = {}
        self._targets: dict[str, Target] = {}
        self._warned = False
        with _lock:
            self._start()
            _clients.add(self)
        atexit.register(self.close)
        # Children of multiprocessing skip atexit, and discard the finalizers of their parent.
        multiprocessing.util.register_after_fork(self, Client._flush_at_child_exit)
        if multiprocessing.parent_process():
            self._flush_at_child_exit()

    @property
    def dropped(self) -> int:
        """The number of outcomes that could not be reported."""
        return self._reporter.dropped

    def flush(self) -> None:
        """Sends the buffered outcomes, and blocks until the agent responds or times out."""
        self._reporter.flush()

    def close(self) -> None:
        """Flushes and disconnects. Circuits then allow all calls. It also runs at exit."""
        _clients.discard(self)
        atexit.unregister(self.close)
        self._watch.close()
        self._reporter.close()
        self._agent.close()

    def _flush_at_child_exit(self) -> None:
        multiprocessing.util.Finalize(None, self.flush, exitpriority=0)

    def _start(self) -> None:
        self._reporter = Reporter(self._agent)
        self._targets = {name: Target(name) for name in self._targets}
        self._reporter.sources += self._targets.values()
        for admission in self._circuits.values():
            admission.reset(self._reporter)
            self._reporter.sources.append(admission.counters)
        self._watch = Watch(self._agent, self._circuits)

    def _admission(self, name: str) -> Admission:
        with _lock:
            if name in self._circuits:
                return self._circuits[name]
            admission = Admission(_validate(name), self._agent, self._reporter)
            if len(self._circuits) < CIRCUITS_MAX:
                self._circuits[name] = admission
                self._reporter.sources.append(admission.counters)
                self._watch.reopen()
            elif not self._warned:
                self._warned = True
                log.error("too many Regent circuits, further ones allow all calls: "
                          "limit=%d circuit=%s", CIRCUITS_MAX, name)
            return admission

    def _target(self, name: str) -> Target:
        with _lock:
            if name not in self._targets:
                self._targets[name] = Target(_validate(name))
                self._reporter.sources.append(self._targets[name])
            return self._targets[name]


def default_client() -> Client:
    """Returns the client that the environment configures, and creates it on first use."""
    global _default
    with _lock:
        _default = _default or Client()
        return _default


def _validate(name: str) -> str:
    # The agent rejects a whole request for one invalid name.
    if not NAME.fullmatch(name):
        raise ValueError(f"invalid name {name!r}: expected 1 to 255 ASCII characters "
                         "without spaces or commas")
    return name


def _after_fork() -> None:
    global _lock
    _lock = threading.RLock()
    for client in _clients:
        client._watch.abandon()
        client._agent.close()
        client._start()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
