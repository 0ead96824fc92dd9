"""Refuses results whose work ends after their function, and so would always be a success."""
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Coroutine, Generator
from contextlib import suppress
from functools import lru_cache
from types import CoroutineType
from typing import Any

from ._call import Call
from ._outcome import NEUTRAL

ITERATE = "iterate over it inside a guarded function, or guard the calls that it makes"


@lru_cache(maxsize=256)
def _advice(kind: type, awaited: bool) -> str:
    """Returns how to guard a lazy type, or nothing for another."""
    if issubclass(kind, (Generator, AsyncGenerator, map, filter)):
        return ITERATE
    # Connections and pools are often awaitable, and return themselves once they are ready.
    if issubclass(kind, Coroutine if awaited else Awaitable):
        return "await it inside an `async def`, and decorate that or pass it to call_async()"
    if hasattr(kind, "add_done_callback"):  # Futures, tasks and the streams of gRPC have it.
        return "wait for its end inside the function"
    if issubclass(kind, AsyncIterator):
        # Cursors and files can be closed, and a MagicMock can be iterated in both ways.
        return "" if hasattr(kind, "close") or hasattr(kind, "__iter__") else ITERATE
    if kind.__module__ == "contextlib" and kind.__name__.endswith("GeneratorContextManager"):
        return "put the `with` statement inside the function"
    return ""


def refuse_lazy(call: Call, result: Any, awaited: bool) -> None:
    """Makes the attempt neutral and raises TypeError, unless the result is an ordinary one."""
    kind: Any = type(result)
    try:
        advice = _advice(kind, awaited)
    except Exception:  # An arbitrary metaclass can raise anything.
        return
    if advice:
        call.answered, call.outcome = call.start, NEUTRAL
        if kind is CoroutineType:
            with suppress(RuntimeError):
                result.close()  # Python would warn that it was never awaited.
        raise TypeError(
            f"circuit {call.admission.name} cannot see whether the {kind.__name__} "
            f"that the function returned fails: {advice}"
        )
