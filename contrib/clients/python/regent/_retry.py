"""Classification of results, and the retry budget."""
import time
from collections import deque
from collections.abc import Callable, Mapping
from email.utils import parsedate_to_datetime
from typing import Any, NamedTuple

from ._errors import CallTimeoutError, CircuitOpenError, ConcurrencyLimitError

BUDGET_WINDOW_S = 10
BUDGET_SLOT_S = 0.1
IDEMPOTENT_METHODS = frozenset({"GET", "HEAD", "OPTIONS", "TRACE", "PUT", "DELETE"})


class Failure(NamedTuple):
    """A failed attempt: its condition in `retries.on`, and Retry-After in seconds."""

    condition: str
    retry_after: float = 0


class Classifier:
    """Defines the failures, retry rules and exceptions of one kind of call."""

    open_error = CircuitOpenError
    limit_error = ConcurrencyLimitError
    timeout_error: type[CallTimeoutError] = CallTimeoutError
    idempotent = True

    def __init__(self, replayable: bool,
                 is_failure: Callable[[Exception], bool] | None = None) -> None:
        self.replayable = replayable
        self._is_failure = is_failure

    def result(self, result: Any) -> Failure | None:
        return None

    def error(self, error: Exception) -> Failure | None:
        return Failure("error") if not self._is_failure or self._is_failure(error) else None


class HTTPClassifier(Classifier):
    """Classifies the responses of requests and httpx."""

    def __init__(self, method: str | None, headers: Mapping[str, Any], replayable: bool) -> None:
        super().__init__(replayable)
        self.idempotent = method in IDEMPOTENT_METHODS or "Idempotency-Key" in headers

    def result(self, result: Any) -> Failure | None:
        status = result.status_code
        if status < 500 and status != 429:
            return None
        retry_after = result.headers.get("Retry-After")
        if status == 429 or retry_after:
            return Failure("overload", parse_retry_after(retry_after or "0"))
        return Failure("gateway_error" if 502 <= status <= 504 else "5xx")


def parse_retry_after(text: str) -> float:
    """Returns the seconds of a Retry-After header (RFC 9110, 10.2.3), or 0 if it is invalid."""
    try:
        if text.strip().isdigit():
            return float(text)
        return max(0, parsedate_to_datetime(text).timestamp() - time.time())
    except (ValueError, OverflowError):
        return 0


class RetryBudget:
    """Counts requests and retries over a sliding window. It is not thread-safe."""

    def __init__(self) -> None:
        self._slots: deque[tuple[float, int, int]] = deque(
            maxlen=round(BUDGET_WINDOW_S / BUDGET_SLOT_S))
        self._slot_end = 0.0
        self._requests = self._retries = 0

    def deposit(self, now: float) -> None:
        """Counts a request."""
        if now >= self._slot_end:
            self._rotate(now)
        self._requests += 1

    def withdraw(self, now: float, ratio: float, min_per_second: float) -> bool:
        """Counts a retry and returns true if the budget allows one."""
        if now >= self._slot_end:
            self._rotate(now)
        requests, retries = self._requests, self._retries
        for end, slot_requests, slot_retries in self._slots:
            if end > now - BUDGET_WINDOW_S:
                requests += slot_requests
                retries += slot_retries
        if retries + 1 > max(ratio * requests, min_per_second * BUDGET_WINDOW_S):
            return False
        self._retries += 1
        return True

    def _rotate(self, now: float) -> None:
        self._slots.append((self._slot_end, self._requests, self._retries))
        self._slot_end = now + BUDGET_SLOT_S
        self._requests = self._retries = 0
