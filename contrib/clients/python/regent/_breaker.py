"""The local breaker of the clients' README. Times are milliseconds."""
from typing import Literal, NamedTuple

State = Literal["closed", "open", "half_open"]

NOISE_MAX = 14500  # In hundredths of a failure, so that 150 failures always open the breaker.
RETRY_AFTER_MAX_MS = 10000


class Tuning(NamedTuple):
    """The field `breaker` of a snapshot."""

    failures: int = 5  # The shortest run that opens the breaker. 0 turns it off.
    wait_ms: int = 250
    max_wait_ms: int = 5000


class LocalBreaker:
    """Opens on a run of failures that is improbable after the earlier ones. Not thread-safe."""

    __slots__ = (
        "tuning",
        "state",
        "forced",
        "until",
        "run",
        "trips",
        "streams",
        "_breaks",
        "_broken",
        "_noise",
        "_wait",
    )

    def __init__(self) -> None:
        self.tuning = Tuning()
        self.streams = 0  # Those that are open. A reset keeps them.
        self.force(None)

    def force(self, state: State | None) -> None:
        """Holds a state. None releases and resets the breaker."""
        self.state: State = state or "closed"
        self.forced = state is not None
        self.run = self._noise = self._wait = self.until = self.trips = 0
        self._breaks = 0  # The streams that broke since the last success.
        self._broken = False  # The last failure was that of a stream, after its first byte.

    def rejects(self, now: int) -> bool:
        """Returns true if admit() would fail. It does not use up the probe."""
        return self.state != "closed" and (self.forced or now < self.until)

    def is_tripped(self) -> bool:
        return self.state != "closed" and not self.forced

    def admit(self, now: int) -> bool:
        if self.state == "closed":
            return True
        if self.rejects(now):
            return False
        self.state, self._wait = "half_open", min(2 * self._wait, self.tuning.max_wait_ms)
        self.until = now + self._wait
        return True

    def success(self) -> None:
        self._breaks = 0
        if self.run or self._noise:  # Neither is set while forced.
            self._noise = min(self._noise * 31 // 32 + 100 * self.run, NOISE_MAX)
            self.state, self.run, self._wait = "closed", 0, 0

    def confirm(self) -> None:
        """Counts a stream that has begun well. So did those that broke, so their run remains."""
        if self._broken:
            self.state = "closed"
        else:
            self.success()

    def failure(self, now: int, retry_after: int, broken: bool = False) -> None:
        if self.forced or not self.tuning.failures:
            return
        self._broken = broken
        if self.state == "closed":
            if self._wait and now >= self.until + self.tuning.max_wait_ms:
                self.run = self._wait = self._breaks = 0  # The confirmed stream has lasted.
            self._breaks += broken
            if broken and self._breaks <= self.streams:
                return
            self.run += 1
            if self.run < self.tuning.failures + (self._noise + 99) // 100:
                return
            self.trips += 1
            self._wait = self._wait or self.tuning.wait_ms
            self.until = now + self._wait
        self.state = "open"
        self.until = max(self.until, now + min(retry_after, RETRY_AFTER_MAX_MS))
