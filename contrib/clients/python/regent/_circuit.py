"""Circuits around functions."""
import copy
import functools
import inspect
from collections.abc import Awaitable, Callable
from typing import Any, ParamSpec, TypeVar, cast

from ._admission import Admission
from ._call import run, run_async
from ._client import Client, default_client
from ._retry import Classifier

P = ParamSpec("P")
T = TypeVar("T")
F = TypeVar("F", bound=Callable[..., Any])


class Circuit:
    """A thread-safe handle on a circuit, which is also a decorator. See circuit()."""

    def __init__(self, admission: Admission, classifier: Classifier) -> None:
        self._admission = admission
        self._classifier = classifier

    @property
    def state(self) -> str:
        """One of "unknown", "closed", "open" and "half_open"."""
        return self._admission.snapshot.state

    @property
    def settings(self) -> dict[str, Any] | None:
        """A copy of the last known call settings, including `custom`."""
        return copy.deepcopy(self._admission.snapshot.settings)

    def ready(self, timeout: float = 1) -> bool:
        """Blocks until the agent has sent the state. Returns false after `timeout` seconds."""
        return self._admission.ready.wait(timeout)

    def call(self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls a function or raises RejectedError. It is not interrupted: see remaining()."""
        return run(self._admission, self._classifier, function, args, kwargs)

    async def call_async(self, function: Callable[P, Awaitable[T]], /, *args: P.args,
                         **kwargs: P.kwargs) -> T:
        """Awaits a function or raises RejectedError. It is canceled at the deadline."""
        return await run_async(self._admission, self._classifier, function, args, kwargs)

    def __call__(self, function: F) -> F:
        """Decorates a function or a coroutine function."""
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError("cannot guard a generator: decorate the calls that it makes")
        admission, classifier = self._admission, self._classifier

        def guarded(*args: Any, **kwargs: Any) -> Any:
            return run(admission, classifier, function, args, kwargs)

        async def guarded_async(*args: Any, **kwargs: Any) -> Any:
            return await run_async(admission, classifier, function, args, kwargs)

        is_async = any(map(inspect.iscoroutinefunction, (function, type(function).__call__)))
        return cast(F, functools.wraps(function)(guarded_async if is_async else guarded))


def circuit(name: str, *, retry: bool = True,
            is_failure: Callable[[Exception], bool] | None = None,
            client: Client | None = None) -> Circuit:
    """Returns a handle on a circuit, without blocking. Handles with one name share its state.

    Pass `retry=False` for a function that is not safe to repeat. An exception for which
    `is_failure` returns false is raised as usual, but counts as a success.
    """
    return Circuit((client or default_client())._admission(name), Classifier(retry, is_failure))
