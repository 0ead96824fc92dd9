"""The retry budget."""
from collections import deque

BUDGET_WINDOW_S = 10
BUDGET_SLOT_S = 0.1


class RetryBudget:
    """Counts requests and retries over a sliding window. It is not thread-safe."""

    def __init__(self) -> None:
        self._slots: deque[tuple[float, int, int]] = deque(
            maxlen=round(BUDGET_WINDOW_S / BUDGET_SLOT_S)
        )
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
