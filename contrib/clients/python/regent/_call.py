"""One call through a circuit: admission, attempts, deadline and retries."""
import asyncio
import random
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from math import inf
from time import monotonic, sleep
from types import CoroutineType
from typing import Any, TypeVar

from ._admission import CHECK_TIMEOUT_S, Admission, Check
from ._retry import Classifier, Failure

RETRY_AFTER_MAX_S = 10
TIMER_RESOLUTION_S = 0.001

T = TypeVar("T")
_deadline = ContextVar("regent.deadline", default=inf)


def remaining() -> float | None:
    """Returns the seconds left for the current attempt, or None if it has no deadline.

    The result is always positive, so that it is valid as the timeout of a socket.
    """
    deadline = _deadline.get()
    return None if deadline == inf else max(deadline - monotonic(), TIMER_RESOLUTION_S)


class Call:
    """The bookkeeping that run() and run_async() share. None of its methods block."""

    __slots__ = ("admission", "classifier", "counters", "snapshot", "check", "generation",
                 "first_start", "start", "deadline", "retries", "running", "ended")

    def __init__(self, admission: Admission, classifier: Classifier) -> None:
        """Takes a concurrency slot or raises. If `check` is set, apply() must follow."""
        self.admission = admission
        self.classifier = classifier
        self.counters = counters = admission.counters
        self.snapshot = snapshot = admission.snapshot
        self.check: Check | None = None
        self.retries = 0
        self.running = self.ended = False
        with counters.lock:
            if not snapshot.admits_all:
                self.check = admission.plan_check(snapshot)
                if not self.check:
                    admission.decide_locally(snapshot, classifier)
            if 0 < snapshot.max_concurrency <= counters.in_flight:
                counters.rejected += 1
                raise admission.rejection(
                    classifier.limit_error, f"max_concurrency of {snapshot.max_concurrency} reached")
            counters.in_flight += 1
            if self.check:
                admission.probing |= self.check.probe
            else:
                self._begin(snapshot.generation)

    def apply(self, decision: dict[str, Any] | None) -> None:
        """Starts the first attempt or raises, according to the result of the check."""
        admission = self.admission
        with self.counters.lock:
            if self.check and self.check.probe:
                admission.end_probe(self.snapshot, bool(decision and decision["allow"]))
                self.check = self.check._replace(probe=False)
            if decision is None:
                self.check = None
                admission.decide_locally(admission.snapshot, self.classifier)
                self._begin(admission.snapshot.generation)
            elif decision["allow"]:
                self._begin(decision.get("generation"))
            else:
                raise admission.rejection(self.classifier.open_error, decision.get("reason", ""),
                                          decision.get("retry_after_ms", 0) / 1000)

    def _begin(self, generation: int | None) -> None:
        self.generation = generation
        self.running = True
        self.start = now = monotonic()
        self.deadline = now + self.snapshot.try_timeout
        if not self.check:  # The agent counts the attempts that it admits.
            started = self.counters.started
            started[generation] = started.get(generation, 0) + 1
        if self.snapshot.retries and not self.retries:
            self.first_start = now
            self.admission.budget.deposit(now)

    def end(self, outcome: str) -> None:
        """Releases the slot, and records `outcome` if an attempt is still running."""
        counters = self.counters
        now = monotonic()
        self.ended = True
        with counters.lock:
            counters.in_flight -= 1
            if self.running:
                if now > self.deadline:
                    outcome = "failed"
                counters.record(outcome, self.generation, self.retries > 0 and outcome != "neutral",
                                now - self.start)
            elif self.check and self.check.probe:
                self.admission.end_probe(self.snapshot, False)
        if self.check or outcome == "failed":
            self.admission.reporter.urgent.set()

    def fail(self, failure: Failure) -> float | None:
        """Records a failed attempt. Returns the delay before a retry, or None to give up."""
        now = monotonic()
        self.running = False
        with self.counters.lock:
            self.counters.record("overload" if failure.condition == "overload" else "failed",
                                 self.generation, self.retries > 0, now - self.start)
            delay = self._backoff(failure, now)
        self.admission.reporter.urgent.set()
        return delay

    def fail_with(self, error: Exception) -> tuple[float | None, Exception | None]:
        """Like fail(). Also returns the timeout to raise instead of `error`, if one expired."""
        failure = self.classifier.error(error)
        if monotonic() + TIMER_RESOLUTION_S >= self.deadline:
            if not failure or failure.condition != "connect_failure":
                failure = Failure("timeout")
            return self.fail(failure), self.classifier.timeout_error(
                f"call through circuit {self.admission.name} timed out")
        if failure:
            return self.fail(failure), None
        self.end("ok")
        return None, None

    def _backoff(self, failure: Failure, now: float) -> float | None:
        policy, budget, condition = self.snapshot.retries, self.snapshot.budget, failure.condition
        if self.retries >= policy.get("max", 0) or not self.admission.snapshot.admits_all:
            return None
        listed = condition in policy["on"] or (
            condition == "gateway_error" and "5xx" in policy["on"])
        safe = self.classifier.replayable and (
            self.classifier.idempotent or condition == "connect_failure"
            or policy["non_idempotent"])
        if not listed or not safe or failure.retry_after > RETRY_AFTER_MAX_S:
            return None
        ceiling_ms = min(policy["backoff_ms"] * 2 ** self.retries, policy["max_backoff_ms"])
        delay = max(failure.retry_after, random.uniform(0, ceiling_ms / 1000))
        if now + delay + TIMER_RESOLUTION_S >= self.first_start + self.snapshot.timeout:
            return None
        allowed = self.admission.budget.withdraw(now, budget["ratio"], budget["min_per_second"])
        return delay if allowed else None

    def retry(self) -> bool:
        """Starts the next attempt, unless the circuit opened or time ran out during backoff."""
        current, deadline = self.admission.snapshot, self.first_start + self.snapshot.timeout
        if not current.admits_all or monotonic() >= deadline:
            return False
        self.retries += 1
        self.check = None
        with self.counters.lock:
            self._begin(current.generation)
        self.deadline = min(self.deadline, deadline)
        return True


def run(admission: Admission, classifier: Classifier, function: Callable[..., T],
        args: tuple[Any, ...], kwargs: dict[str, Any]) -> T:
    """Calls `function` in this thread, which must honor remaining() by itself."""
    call = Call(admission, classifier)
    try:
        if call.check:
            call.apply(admission.ask(call.check))
        while True:
            token = _deadline.set(call.deadline) if call.deadline < _deadline.get() else None
            try:
                result = function(*args, **kwargs)
            except Exception as error:
                delay, timeout = call.fail_with(error)
                if _retry(call, delay):
                    continue
                if timeout:
                    raise timeout from error
                raise
            finally:
                if token:
                    _deadline.reset(token)
            if isinstance(result, CoroutineType):
                result.close()
                raise TypeError("the function returned a coroutine: use call_async()")
            failure = classifier.result(result)
            if not failure:
                call.end("ok")
                return result
            if not _retry(call, call.fail(failure)):
                return result
            result.close()  # type: ignore[attr-defined]  # Only HTTP responses can be failures.
    finally:
        if not call.ended:
            call.end("neutral")


async def run_async(admission: Admission, classifier: Classifier,
                    function: Callable[..., Awaitable[T]], args: tuple[Any, ...],
                    kwargs: dict[str, Any]) -> T:
    """Awaits `function`, and cancels it at the deadline."""
    call = Call(admission, classifier)
    try:
        if call.check:
            call.apply(await _ask_async(admission, call.check))
        while True:
            token = _deadline.set(call.deadline) if call.deadline < _deadline.get() else None
            try:
                limit = None if call.deadline == inf else call.deadline - monotonic()
                result = await asyncio.wait_for(function(*args, **kwargs), limit)
            except Exception as error:
                delay, timeout = call.fail_with(error)
                if await _retry_async(call, delay):
                    continue
                if timeout:
                    raise timeout from error
                raise
            finally:
                if token:
                    _deadline.reset(token)
            failure = classifier.result(result)
            if not failure:
                call.end("ok")
                return result
            discard = True  # Cancellation during backoff must also free the connection.
            try:
                discard = await _retry_async(call, call.fail(failure))
                if not discard:
                    return result
            finally:
                if discard:
                    await result.aclose()  # type: ignore[attr-defined]
    finally:
        if not call.ended:
            call.end("neutral")


async def _ask_async(admission: Admission, check: Check) -> dict[str, Any] | None:
    try:  # The limit includes the wait for a free thread.
        return await asyncio.wait_for(asyncio.to_thread(admission.ask, check), CHECK_TIMEOUT_S)
    except asyncio.TimeoutError:
        return None


def _retry(call: Call, delay: float | None) -> bool:
    if delay is None:
        return False
    sleep(delay)
    return call.retry()


async def _retry_async(call: Call, delay: float | None) -> bool:
    if delay is None:
        return False
    await asyncio.sleep(delay)
    return call.retry()
