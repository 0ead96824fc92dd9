"""What the agent sends about a circuit, and what the code declares."""
from collections.abc import Callable, Mapping, Sequence
from math import inf
from typing import Any, TypedDict, get_args

from ._breaker import State, Tuning
from ._outcome import Classify

SLOW_MS = 5000
NUMBER_MAX = 1e12  # A timeout of more milliseconds could overflow that of a socket.
RETRIES = {
    "backoff_ms": 25,
    "max_backoff_ms": 250,
    "on": ("connect_failure", "error", "timeout", "gateway_error"),
}
RETRY_BUDGET = {"ratio": 0.2, "min_per_second": 0.5}


class Defaults(TypedDict, total=False):
    """Settings that apply unless the circuit has them."""

    timeout_ms: float
    retries: int
    max_concurrency: int
    slow_ms: float


class Limits:
    """The settings in force. They are immutable, and times are in seconds."""

    def __init__(self, settings: Mapping[str, Any], limit: float) -> None:
        self.retries: Mapping[str, Any] = settings.get("retries", {})
        self.budget: Mapping[str, float] = settings.get("retry_budget", RETRY_BUDGET)
        self.concurrency: float = min(limit, settings.get("max_concurrency") or inf)
        self.slow: float = (settings.get("slow_ms") or SLOW_MS) / 1000
        self.timeout: float = settings.get("timeout_ms", 0) / 1000 or inf
        self.try_timeout: float = min(
            self.timeout, self.retries.get("per_try_timeout_ms", 0) / 1000 or inf
        )


def _tuning(fields: Mapping[str, Any]) -> Tuning:
    breaker = fields.get("breaker", {})
    return Tuning(**{key: breaker[key] for key in Tuning._fields if key in breaker})


def validate(fields: Mapping[str, Any]) -> None:
    """Raises an exception for an entry of the watch that would break or reject calls."""
    settings = fields.get("settings", {})
    retries = settings.get("retries", {**RETRIES, "max": 0})
    budget = settings.get("retry_budget", RETRY_BUDGET)
    numbers = (
        fields.get("admit", 100),
        fields.get("limit", 0),
        fields.get("slow_ms", 0),
        fields.get("retry_after_ms", 0),
        settings.get("timeout_ms", 0),
        settings.get("max_concurrency", 0),
        retries["max"],
        retries["backoff_ms"],
        retries["max_backoff_ms"],
        retries.get("per_try_timeout_ms", 0),
        budget["ratio"],
        budget["min_per_second"],
        *_tuning(fields),
    )
    if not (
        all(0 <= number <= NUMBER_MAX for number in numbers)
        and isinstance(retries["on"], (list, tuple))
        and isinstance(fields.get("generation", 0), int)
        and isinstance(fields.get("state", ""), str)
    ):
        raise ValueError("the agent sent invalid settings")


class Snapshot:
    """One circuit in a line of the watch, or unless `live`, what is left of it. It is immutable."""

    def __init__(self, fields: Mapping[str, Any], live: bool) -> None:
        self.live = live
        self.state: State = fields.get("state", "closed")
        self.generation: int | None = fields.get("generation")
        self.admit = float(fields.get("admit", 100))
        self.admits_all = self.admit >= 100
        self.probe = bool(fields.get("probe"))
        self.outage = bool(fields.get("outage"))
        self.tuning = _tuning(fields)
        self.passive = bool(fields.get("passive"))
        self.instances = bool(fields.get("instances"))
        self.limit: float = fields.get("limit") or inf
        self.reason: str = fields.get("reason") or self.state
        self.retry_after: float = fields.get("retry_after_ms", 0) / 1000
        self.settings: dict[str, Any] | None = fields.get("settings")
        self.lasting = {
            key: fields[key]
            for key in ("settings", "slow_ms", "passive", "breaker")
            if key in fields
        }
        self.overrides = dict(self.settings or {})
        if "slow_ms" in fields:
            self.overrides["slow_ms"] = fields["slow_ms"]


def read_entry(fields: Mapping[str, Any]) -> Snapshot:
    """Returns an entry of the watch. Raises an exception if this version cannot use it."""
    validate(fields)
    if fields.get("state", "closed") not in get_args(State):
        raise ValueError(f"unknown state {fields['state']}")
    return Snapshot(fields, live=True)


class Options:
    """What the code declares for one handle. See circuit()."""

    def __init__(
        self,
        retry: bool | None,
        defaults: Defaults | None,
        classify: Classify | None,
        instances: Sequence[str],
        fallback: Callable[[Exception], Any] | None = None,
    ):
        self.retry, self.classify, self.fallback = retry, classify, fallback
        self.instances = instances
        self._defaults: dict[str, Any] = dict(defaults or {})
        if isinstance(instances, str):
            raise TypeError("instances must be a list of strings")
        for key, value in self._defaults.items():
            if key not in Defaults.__annotations__ or not value >= 0:
                raise ValueError(
                    f"invalid default {key}={value!r}: expected a number of at least "
                    f"0 for any of {', '.join(Defaults.__annotations__)}"
                )
        if self._defaults.get("retries"):
            self._defaults["retries"] = {**RETRIES, "max": self._defaults["retries"]}
        else:
            self._defaults.pop("retries", None)
        self._cached: tuple[Snapshot | None, Limits] = (None, Limits({}, inf))

    def limits(self, snapshot: Snapshot) -> Limits:
        source, limits = self._cached
        if source is not snapshot:
            limits = Limits({**self._defaults, **snapshot.overrides}, snapshot.limit)
            self._cached = snapshot, limits
        return limits
