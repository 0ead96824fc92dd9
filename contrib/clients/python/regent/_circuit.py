"""Handles on circuits."""
import copy
import functools
import inspect
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Literal, ParamSpec, TypeVar, cast

from ._admission import Admission, Listener, Metrics
from ._breaker import State
from ._call import Call
from ._client import Client, default_client
from ._lazy import ITERATE
from ._outcome import Classify, HTTPKind, Kind
from ._run import run, run_async
from ._settings import Defaults, Options

PER_HOST = "(per host)"
"""As the name of an HTTP wrapper's circuit, selects one circuit for each host."""
FUNCTION = Kind()

P = ParamSpec("P")
T = TypeVar("T")
F = TypeVar("F", bound=Callable[..., Any])


class Circuit:
    """A thread-safe handle on a circuit, which is also a decorator. See circuit()."""

    def __init__(self, admission: Admission, options: Options) -> None:
        self._admission = admission
        self._options = options

    def _resumed(self) -> Admission:
        self._admission.client._resume()
        return self._admission

    @property
    def state(self) -> State:
        """The state as this process sees it."""
        return self._resumed().state

    @property
    def settings(self) -> dict[str, Any] | None:
        """A copy of the last known call settings, including `custom`."""
        return copy.deepcopy(self._resumed().snapshot.settings)

    def ready(self, timeout: float = 1) -> bool:
        """Blocks until the agent has sent the state. Returns false after `timeout` seconds."""
        return not self._admission.client._local and self._resumed().ready.wait(timeout)

    def metrics(self) -> Metrics:
        return self._resumed().metrics()

    def on_state_change(self, listener: Listener) -> Callable[[], None]:
        """Calls listener(old, new) at each change. Returns a function that removes it.

        It runs in the thread of a call or of the watch, so it must not block.
        """
        admission = self._resumed()

        def remove() -> None:
            with admission.lock:
                admission.listeners = tuple(f for f in admission.listeners if f is not listener)

        with admission.lock:
            admission.listeners += (listener,)
        return remove

    def force(self, state: Literal["open", "closed"] | None) -> None:
        """Holds a state in this process, whatever the agent says. None releases it."""
        if state not in ("open", "closed", None):
            raise ValueError(f"cannot force {state!r}: expected 'open', 'closed' or None")
        self._admission.force(state)

    def call(self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls a function or raises RejectedError. It is not interrupted: see remaining()."""
        return run(Call(self._admission, self._options, FUNCTION), function, args, kwargs)

    async def call_async(
        self, function: Callable[P, Awaitable[T]], /, *args: P.args, **kwargs: P.kwargs
    ) -> T:
        """Awaits a function or raises RejectedError. It is canceled at the deadline."""
        return await run_async(
            Call(self._admission, self._options, FUNCTION), function, args, kwargs
        )

    def __call__(self, function: F) -> F:
        """Decorates a function or a coroutine function."""
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"cannot see whether a generator fails: {ITERATE}")
        admission, options = self._admission, self._options

        def guarded(*args: Any, **kwargs: Any) -> Any:
            return run(Call(admission, options, FUNCTION), function, args, kwargs)

        async def guarded_async(*args: Any, **kwargs: Any) -> Any:
            return await run_async(Call(admission, options, FUNCTION), function, args, kwargs)

        is_async = any(map(inspect.iscoroutinefunction, (function, type(function).__call__)))
        return cast(F, functools.wraps(function)(guarded_async if is_async else guarded))


class HTTPGuard:
    """The handle of an HTTP wrapper."""

    def __init__(self, name: str, client: Client | None, options: Options) -> None:
        self._client, self._options = client or default_client(), options
        self._admission = None if name == PER_HOST else self._client._admission(name)

    def call(self, kind: HTTPKind) -> Call:
        self._client._resume()
        return Call(self._admission or self._client._host(kind.host_name), self._options, kind)


def circuit(
    name: str,
    *,
    retry: bool = False,
    defaults: Defaults | None = None,
    classify: Classify | None = None,
    fallback: Callable[[Exception], Any] | None = None,
    instances: Sequence[str] = (),
    client: Client | None = None,
) -> Circuit:
    """Returns a handle on a circuit, without blocking. Handles with one name share its state.

    retry      True declares that calls are safe to repeat, and false that they are not.
    defaults   Settings that apply unless the circuit has them.
    classify   Gets (result, error) and returns "success", "failure", "neutral", or None for
               the usual rules.
    fallback   Gets the error of a rejected or failed call, and returns the result instead.
    instances  The HOST:PORT addresses to choose from; see instance(). The list may change.
    """
    return Circuit(
        (client or default_client())._admission(name),
        Options(retry, defaults, classify, instances, fallback),
    )
