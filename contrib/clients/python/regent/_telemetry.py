"""Metrics through OpenTelemetry, which is imported only when they are enabled."""
from collections.abc import Iterator
from contextlib import suppress
from typing import TYPE_CHECKING, Any, get_args

from ._admission import Admission
from ._breaker import State
from ._client import Client, default_client
from ._errors import ConcurrencyLimitError, RejectedError

if TYPE_CHECKING:
    from opentelemetry.metrics import MeterProvider

NAME = "regent.circuit.name"
NAMES_MAX = 500  # With one circuit per host, there is no other bound.
OUTCOMES = {"successes": "success", "failures": "failure", "neutral": "neutral"}
# These are the boundaries of OpenTelemetry's http.client.request.duration.
BUCKETS_S = (0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10)


def publish_metrics(
    provider: "MeterProvider | None" = None, *, client: Client | None = None
) -> None:
    """Records the calls of all circuits from now on, by default with the global provider.

    It needs the package opentelemetry-api, and replaces an earlier provider.
    """
    client = client or default_client()
    client._publisher = Publisher(client, provider)


class Publisher:
    """Calls use it with their circuit's lock held, so the SDK's callbacks take no lock."""

    def __init__(self, client: Client, provider: "MeterProvider | None") -> None:
        from opentelemetry.metrics import Observation, get_meter

        def active(_: Any) -> Iterator[Observation]:
            for each in self._circuits():
                yield Observation(each.counters.in_flight, {NAME: each.name})

        def states(_: Any) -> Iterator[Observation]:
            for each in self._circuits():
                current = each.state
                for state in get_args(State):
                    attributes = {NAME: each.name, "regent.circuit.state": state}
                    yield Observation(int(state == current), attributes)

        self._client = client
        self._names: set[str] = set()
        meter = get_meter("regent", meter_provider=provider)
        self._calls = meter.create_counter(
            "regent.client.calls", "{call}", "Attempts that have ended."
        )
        self._duration = meter.create_histogram(
            "regent.client.call.duration",
            "s",
            "Duration of attempts.",
            explicit_bucket_boundaries_advisory=BUCKETS_S,
        )
        self._rejections = meter.create_counter(
            "regent.client.rejections", "{call}", "Calls that were not made."
        )
        meter.create_observable_up_down_counter(
            "regent.client.active_calls", [active], "{call}", "Calls in flight."
        )
        meter.create_observable_up_down_counter(
            "regent.client.circuit.status",
            [states],
            "{circuit}",
            "1 for the current state, and 0 for the others.",
        )

    def _name(self, circuit: str) -> str:
        if len(self._names) < NAMES_MAX:
            self._names.add(circuit)
        return circuit if circuit in self._names else "_OTHER"

    def _circuits(self) -> Iterator[Admission]:
        for name, admission in self._client._circuits.copy().items():
            is_instance = "@" in name and name in self._client._implicit
            if not is_instance and self._name(name) == name:
                yield admission

    def attempted(self, circuit: str, metric: str, seconds: float) -> None:
        attributes = {NAME: self._name(circuit), "regent.call.outcome": OUTCOMES[metric]}
        with suppress(Exception):  # A fault of the SDK must not fail the call.
            self._calls.add(1, attributes)
            self._duration.record(seconds, attributes)

    def rejected(self, circuit: str, error: type[RejectedError]) -> None:
        reason = "concurrency_limit" if issubclass(error, ConcurrencyLimitError) else "open"
        with suppress(Exception):
            self._rejections.add(1, {NAME: self._name(circuit), "regent.rejection.reason": reason})
