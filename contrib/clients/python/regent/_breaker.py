"""The local breaker of the client protocol. Times are milliseconds."""
from typing import Literal

State = Literal["closed", "open", "half_open"]

RUN_MIN = 5
NOISE_MAX = 14500  # In hundredths of a failure, so that 150 failures always open the breaker.
WAIT_MIN_MS = 250
WAIT_MAX_MS = 5000
RETRY_AFTER_MAX_MS = 10000


class LocalBreaker:
    """Opens on a run of failures that is improbable after the earlier ones. Not thread-safe."""

    __slots__ = ("state", "forced", "until", "run", "_noise", "_wait")

    def __init__(self) -> None:
        self.force(None)

    def force(self, state: State | None) -> None:
        """Holds a state. None releases and resets the breaker."""
        self.state: State = state or "closed"
        self.forced = state is not None
        self.run = self._noise = self._wait = self.until = 0

    def admit(self, now: int) -> bool:
        if self.state == "closed":
            return True
        if self.forced or now < self.until:
            return False
        self.state, self._wait = "half_open", min(2 * self._wait, WAIT_MAX_MS)
        self.until = now + self._wait
        return True

    def success(self) -> None:
        if self.run or self._noise:  # Neither is set while forced.
            self._noise = min(self._noise * 31 // 32 + 100 * self.run, NOISE_MAX)
            self.state, self.run = "closed", 0

    def failure(self, now: int, retry_after: int) -> None:
        if self.forced:
            return
        if self.state == "closed":
            self.run += 1
            if self.run < RUN_MIN + (self._noise + 99) // 100:
                return
            self._wait, self.until = WAIT_MIN_MS, now + WAIT_MIN_MS
        self.state = "open"
        self.until = max(self.until, now + min(retry_after, RETRY_AFTER_MAX_MS))
