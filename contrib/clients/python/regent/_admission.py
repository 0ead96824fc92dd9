"""The state that all calls through one circuit share."""
import asyncio
import threading
from collections import OrderedDict, deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from math import inf
from time import monotonic
from typing import TYPE_CHECKING, Any, Literal, NamedTuple
from urllib.parse import quote

from ._agent import log
from ._breaker import LocalBreaker, State
from ._reporter import Counters
from ._retry import RetryBudget
from ._settings import Snapshot, read_entry, validate

if TYPE_CHECKING:
    from ._call import Call
    from ._client import Client

CHECK_TIMEOUT_S = 1
FIRST_LINE_WAIT_S = 1
INSTANCES_MAX = 256
ISOLATED_RUN = 3  # Two dead instances then add four failures to a run, which opens nothing.
SWEEP_INTERVAL_S = 0.1

Listener = Callable[[State, State], object]


class Metrics(NamedTuple):
    """A circuit in this process. Attempts and rejected calls count from its start."""

    state: State
    source: Literal["agent", "local"]
    in_flight: int
    successes: int
    failures: int
    neutral: int
    retries: int
    rejected: int


class Check(NamedTuple):
    """What the agent needs to decide on a call."""

    metadata: Mapping[str, object] | None = None
    key: str = ""
    probe: bool = False
    tripped: bool = False  # Only a policy's exception lets the call pass the local breaker.


request = ContextVar("regent.request", default=Check())


@contextmanager
def request_context(metadata: Mapping[str, object] | None = None, key: str = "") -> Iterator[None]:
    """Describes the calls that this thread or task makes inside the block.

    While a circuit rejects calls, the policy sees `metadata` as input.request.metadata and can
    make an exception. While it sheds load, calls with the same `key` get the same decision.
    """
    token = request.set(Check(metadata, key))
    try:
        yield
    finally:
        request.reset(token)


class Instance:
    """One instance of a dependency. `remote` is NAME@INSTANCE while that is watched."""

    __slots__ = ("name", "breaker", "remote", "used")

    def __init__(self, name: str) -> None:
        self.name, self.breaker, self.used = name, LocalBreaker(), 0
        self.remote: Admission | None = None


class Admission:
    """One name. `lock` guards it, and is taken before the lock of an instance's `remote`."""

    def __init__(self, name: str, client: "Client") -> None:
        self.name, self.client = name, client
        self.snapshot = Snapshot({}, live=False)
        self.breaker = LocalBreaker()
        self.state: State = "closed"
        self.listeners: tuple[Listener, ...] = ()
        self.waiting = False  # For the first line.
        self.rotation = 0
        self._instances: OrderedDict[str, Instance] = OrderedDict()
        self._credit = 0.0
        self._probe_denied_at: Snapshot | None = None
        self._warned = self._warned_unusable = False
        self.reset()

    def reset(self) -> None:
        """Creates the state that a forked child must not inherit."""
        self.counters = Counters("circuit", self.name, self.sweep, self.breaker.is_tripped)
        self.lock = self.counters.lock
        self.totals = dict.fromkeys(Metrics._fields[3:], 0)
        self.budget = RetryBudget()
        for breaker in (self.breaker, *(each.breaker for each in self._instances.values())):
            breaker.streams = 0
        self.ready = threading.Event()
        self.probing = False
        # For each call with a body, its next step unless a read comes first, and when that is due.
        self.timers: dict[Call, tuple[float, Callable[[], None]]] = {}
        self.events: deque[tuple[State, State]] = deque()
        self._notifying = threading.Lock()
        self._next_sweep = self._wait_end = 0.0

    # -- State -------------------------------------------------------------------------------

    def update(self, fields: Mapping[str, Any] | None) -> None:
        if fields is None and not self._warned:
            self._warned = True
            log.warning("unknown Regent circuit, using a local breaker: circuit=%s", self.name)
        try:
            snapshot = Snapshot({}, live=False) if fields is None else read_entry(fields)
        except Exception as error:  # The other circuits of the line must not be affected.
            snapshot = Snapshot(self.snapshot.lasting, live=False)
            if not self._warned_unusable:
                self._warned_unusable = True
                log.warning(
                    "cannot use the Regent agent's entry, using a local breaker; "
                    "upgrade this library: circuit=%s error=%r",
                    self.name,
                    error,
                )
        self._replace(snapshot)
        self.ready.set()

    def disconnect(self) -> None:
        self.ready.clear()
        self._replace(Snapshot(self.snapshot.lasting, live=False))

    def _replace(self, snapshot: Snapshot) -> None:
        with self.lock:
            if not self.breaker.forced and (
                snapshot.passive or snapshot.tuning != self.breaker.tuning
            ):
                self.breaker.force(None)
            self.breaker.tuning = snapshot.tuning
            self.snapshot, self.waiting = snapshot, False
            self.refresh_state()
        self.notify()

    def force(self, state: State | None) -> None:
        with self.lock:
            self.breaker.force(state)
            self.refresh_state()
        self.notify()

    def refresh_state(self) -> None:
        """Queues an event if the state has changed. Call notify() after unlocking."""
        breaker = self.breaker
        state = (
            self.snapshot.state
            if breaker.state == "closed" and not breaker.forced
            else breaker.state
        )
        if state != self.state:
            self.events.append((self.state, state))
            self.state = state

    def notify(self) -> None:
        """Delivers the queued events in order, unless another thread is doing so."""
        while self.events and self._notifying.acquire(blocking=False):
            try:
                if self.events:
                    old, new = self.events.popleft()
                    for listener in self.listeners:
                        try:
                            listener(old, new)
                        except (Exception, asyncio.CancelledError):
                            log.exception("a state listener failed: circuit=%s", self.name)
            finally:
                self._notifying.release()

    def metrics(self) -> Metrics:
        self.sweep()
        with self.lock:
            return Metrics(
                self.state,
                "agent" if self.snapshot.live else "local",
                self.counters.in_flight,
                **self.totals,
            )

    def sweep(self) -> None:
        """Runs the timers that are due. Doing so on use needs no thread."""
        if self.timers and (now := monotonic()) >= self._next_sweep:
            self._next_sweep = now + SWEEP_INTERVAL_S
            for call, (due, _) in self.timers.copy().items():
                if now >= due and (timer := self.timers.pop(call, None)):
                    timer[1]()

    def must_wait(self) -> bool:
        """Returns true while calls have to wait for the first line."""
        watch, now = self.client._watch, monotonic()
        self._wait_end = self._wait_end or now + FIRST_LINE_WAIT_S
        if self.waiting and now >= self._wait_end:
            watch.failing = True
        if watch.failing:
            self.waiting = False
        return self.waiting and not self.breaker.forced

    # -- The agent's decisions ---------------------------------------------------------------

    def plan_check(self) -> Check | None:
        """Returns what to ask the agent, or None if the client decides."""
        check, snapshot = request.get(), self.snapshot
        if check.metadata or (check.key and snapshot.admit > 0):
            return check
        if snapshot.probe and not self.probing and snapshot is not self._probe_denied_at:
            return check._replace(probe=True)
        return None

    def take_share(self) -> bool:
        """Returns true for `admit` percent of the calls, evenly spaced."""
        self._credit += self.snapshot.admit
        if self._credit < 100:
            return False
        self._credit -= 100
        return True

    def ask(self, check: Check) -> dict[str, Any] | None:
        """Returns the agent's decision, or None if there is none. It blocks: do not lock."""
        path = f"/v1/circuits/{quote(self.name, safe='')}"
        body: dict[str, object] | None = None
        try:
            if check.metadata:
                path += "/check"
                body = {"request": {"metadata": dict(check.metadata)}, "key": check.key}
                if check.tripped:
                    body["tripped"] = True
            elif check.key:
                path += f"?key={quote(check.key, safe='')}"
            decision: dict[str, Any] = self.client._agent.request(path, body, CHECK_TIMEOUT_S)
            validate(decision)
            return decision if isinstance(decision["allow"], bool) else None
        except Exception as error:  # Encoding the metadata can raise anything.
            log.debug("cannot check a call: circuit=%s error=%s", self.name, error)
            return None

    def end_probe(self, snapshot: Snapshot, allowed: bool) -> None:
        """Permits the next probe request: at once, or after the next line if denied."""
        self._probe_denied_at = None if allowed else snapshot
        self.probing = False

    # -- Instances ---------------------------------------------------------------------------

    def instance(self, name: str, now: int) -> Instance:
        """Returns an instance, which then is the most recently used one."""
        instances = self._instances
        if instance := instances.get(name):
            instances.move_to_end(name)
        else:
            instance = instances[name] = Instance(name)
            if len(instances) > INSTANCES_MAX:
                instances.popitem(last=False)
        instance.used = now
        if self.snapshot.instances:
            instance.remote = self.client._watch_instance(f"{self.name}@{name}")
        return instance

    def is_isolated(self, instance: Instance, names: Sequence[str], since: float = -inf) -> bool:
        """Returns true if `instance` keeps failing, but another that was used `since` does not."""
        return instance.breaker.run >= ISOLATED_RUN and any(
            not other or (other.breaker.run == 0 and other.used >= since)
            for other in map(self._instances.get, names or self._instances)
        )

    def honors_ejections(self, names: Sequence[str]) -> bool:
        """Returns true if half of `names`, or else any instance, is not ejected."""
        if self.snapshot.passive or self.breaker.forced:
            return False
        instances = [self._instances.get(name) for name in names or self._instances]
        ejected = sum(1 for i in instances if i and i.breaker.state != "closed")
        return 2 * ejected <= len(instances) if names else ejected < len(instances)
