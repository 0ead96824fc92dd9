"""The state of a circuit, and the decision whether to admit a call."""
import math
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, NamedTuple
from urllib.parse import quote

from ._agent import ERRORS, Agent, log
from ._errors import RejectedError
from ._reporter import Counters, Reporter
from ._retry import Classifier, RetryBudget

CHECK_TIMEOUT_S = 1


class Check(NamedTuple):
    """What the agent needs to decide on a call."""

    metadata: Mapping[str, object] | None = None
    key: str = ""
    probe: bool = False


_context = ContextVar("regent.request", default=Check())


@contextmanager
def request_context(metadata: Mapping[str, object] | None = None, key: str = "") -> Iterator[None]:
    """Describes the calls that this thread or task makes inside the block.

    While a circuit rejects calls, the policy sees `metadata` as input.request.metadata and can
    make an exception. While it sheds load, calls with the same `key` get the same decision.
    """
    token = _context.set(Check(metadata, key))
    try:
        yield
    finally:
        _context.reset(token)


class Snapshot:
    """One circuit in a line of the watch. It is immutable, and times are in seconds."""

    def __init__(self, fields: Mapping[str, Any]) -> None:
        self.state: str = fields.get("state", "unknown")
        self.generation: int | None = fields.get("generation")
        self.admit = float(fields.get("admit", 100))
        self.admits_all = self.admit >= 100
        self.probe = bool(fields.get("probe"))
        self.reason: str = fields.get("reason") or self.state
        self.retry_after: float = fields.get("retry_after_ms", 0) / 1000
        self.settings: dict[str, Any] | None = fields.get("settings")
        settings = self.settings or {}
        self.retries: dict[str, Any] = settings.get("retries", {})
        self.budget: dict[str, float] = settings.get("retry_budget", {})
        self.max_concurrency = int(settings.get("max_concurrency", 0))
        self.timeout: float = settings.get("timeout_ms", 0) / 1000 or math.inf
        self.try_timeout: float = min(
            self.timeout, self.retries.get("per_try_timeout_ms", 0) / 1000 or math.inf)


class Admission:
    """What all calls through one circuit share. `counters.lock` guards it."""

    def __init__(self, name: str, agent: Agent, reporter: Reporter) -> None:
        self.name = name
        self.snapshot = Snapshot({})
        self._agent = agent
        self._credit = 0.0
        self._probe_denied_at: Snapshot | None = None
        self._warned = False
        self.reset(reporter)

    def reset(self, reporter: Reporter) -> None:
        """Creates the state that a forked child must not inherit."""
        self.reporter = reporter
        self.counters = Counters("circuit", self.name)
        self.budget = RetryBudget()
        self.ready = threading.Event()
        self.probing = False

    def update(self, fields: Mapping[str, Any] | None) -> None:
        if fields is None and not self._warned:
            self._warned = True
            log.warning("unknown Regent circuit, allowing all calls: circuit=%s", self.name)
        self.snapshot = Snapshot(fields or {})
        self.ready.set()

    def disconnect(self) -> None:
        """Allows all calls, with the last known settings."""
        self.ready.clear()
        self.snapshot = Snapshot({"settings": self.snapshot.settings})

    def plan_check(self, snapshot: Snapshot) -> Check | None:
        """Returns what to ask the agent, or None if the client decides."""
        check = _context.get()
        if check.metadata or (check.key and snapshot.admit > 0):
            return check
        if snapshot.probe and not self.probing and snapshot is not self._probe_denied_at:
            return check._replace(probe=True)
        return None

    def decide_locally(self, snapshot: Snapshot, classifier: Classifier) -> None:
        """Admits `admit` percent of the calls, evenly spaced, and raises for the others."""
        self._credit += snapshot.admit
        if self._credit < 100:
            self.counters.rejected += 1
            raise self.rejection(classifier.open_error, snapshot.reason, snapshot.retry_after)
        self._credit -= 100

    def ask(self, check: Check) -> dict[str, Any] | None:
        """Returns the agent's decision, or None if there is none. It blocks: do not lock."""
        path, body = f"/v1/circuits/{quote(self.name, safe='')}", None
        try:
            if check.metadata:
                path += "/check"
                body = {"request": {"metadata": dict(check.metadata)}, "key": check.key}
            elif check.key:
                path += f"?key={quote(check.key, safe='')}"
            decision: dict[str, Any] = self._agent.request(path, body, CHECK_TIMEOUT_S)
            return decision if isinstance(decision["allow"], bool) else None
        except ERRORS as error:
            log.debug("cannot check a call: circuit=%s error=%s", self.name, error)
            return None

    def end_probe(self, snapshot: Snapshot, allowed: bool) -> None:
        """Permits the next probe request: at once, or after the next line if denied."""
        self._probe_denied_at = None if allowed else snapshot
        self.probing = False

    def rejection(self, error: type[RejectedError], reason: str,
                  retry_after: float = 0) -> RejectedError:
        return error(f"circuit {self.name} rejected the call: {reason}", circuit=self.name,
                     reason=reason, retry_after=retry_after)
