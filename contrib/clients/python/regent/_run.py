"""Executes calls, in the caller's thread or task."""
import asyncio
import inspect
import threading
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from math import inf
from time import monotonic
from typing import Any, TypeVar, cast

from ._admission import CHECK_TIMEOUT_S
from ._call import TIMER_RESOLUTION_S, Call, current
from ._lazy import refuse_lazy
from ._outcome import PLAIN_TYPES, response_outcome

UNREAD_BODY_S = 1
PAUSED_BODY_S = 10  # Since the last read.

T = TypeVar("T")


def run(call: Call, function: Callable[..., T], args: tuple[Any, ...], kwargs: dict[str, Any]) -> T:
    """Calls `function`, which must honor remaining() by itself."""
    try:
        if call.admission.waiting:
            for pause in call.waits():
                time.sleep(pause)
        call.admit()
        while True:
            while call.check:
                call.apply(call.subject.ask(call.check))
            try:
                token, call.active = current.set(call), True
                try:
                    result = function(*args, **kwargs)
                finally:
                    call.active = False
                    current.reset(token)
            except BaseException as error:
                call.judge_error(error)
                late = call.replaces(error)
                if call.outcome.condition and _retry(call):
                    continue
                if late:
                    raise call.timeout_error() from error
                raise
            if type(result) not in PLAIN_TYPES:
                refuse_lazy(call, result, awaited=False)
            if not (call.judge_result(result).condition and _retry(call)):
                call.kind.deliver(result, call)
                return result
            if response_outcome(result):
                with suppress(Exception):
                    cast(Any, result).close()
    except BaseException as error:
        call.end()
        if (
            call.options.fallback
            and isinstance(error, Exception)
            and call.outcome.metric == "failures"
        ):
            return cast(T, call.options.fallback(error))
        raise


async def run_async(
    call: Call, function: Callable[..., Awaitable[T]], args: tuple[Any, ...], kwargs: dict[str, Any]
) -> T:
    """Awaits `function`, and cancels it at the deadline."""
    try:
        if call.admission.waiting:
            for pause in call.waits():
                await asyncio.sleep(pause)
        call.admit()
        while True:
            while call.check:
                decision = None
                # The timeout includes the wait for a free thread. RuntimeError means that there
                # is none, because of a limit or because the interpreter is exiting.
                with suppress(TimeoutError, RuntimeError):
                    decision = await until(
                        monotonic() + CHECK_TIMEOUT_S,
                        asyncio.to_thread(call.subject.ask, call.check),
                    )
                call.apply(decision)
            try:
                token, call.active = current.set(call), True
                try:
                    result: Any = function(*args, **kwargs)
                    if inspect.isawaitable(result):  # An asynchronous generator is not.
                        result = await until(call.deadline, result)
                finally:
                    call.active = False
                    with suppress(ValueError):  # The garbage collector has another context.
                        current.reset(token)
            except BaseException as error:
                call.judge_error(error)
                late = call.replaces(error)
                if call.outcome.condition and await _retry_async(call):
                    continue
                if late:
                    raise call.timeout_error() from error
                raise
            if type(result) not in PLAIN_TYPES:
                refuse_lazy(call, result, awaited=True)
            discard = True  # Cancellation during backoff must also free the connection.
            try:
                discard = bool(call.judge_result(result).condition) and await _retry_async(call)
                if not discard:
                    call.kind.deliver(result, call)
                    return cast(T, result)
            finally:
                if discard and response_outcome(result):
                    with suppress(Exception):
                        await _resolve((getattr(result, "aclose", None) or result.close)())
    except BaseException as error:
        call.end()
        if (
            call.options.fallback
            and isinstance(error, Exception)
            and call.outcome.metric == "failures"
        ):
            return cast(T, await _resolve(call.options.fallback(error)))
        raise


def _retry(call: Call) -> bool:
    if (delay := call.fail()) is None:
        return False
    time.sleep(delay)  # gevent may have replaced the function since the import.
    return call.retry()


async def _retry_async(call: Call) -> bool:
    if (delay := call.fail()) is None:
        return False
    await asyncio.sleep(delay)
    return call.retry()


async def _resolve(value: Any) -> Any:
    return await value if inspect.isawaitable(value) else value


async def until(deadline: float, awaitable: Awaitable[T]) -> T:
    """Raises TimeoutError at a deadline of monotonic(), and never before it."""
    if deadline == inf:
        return await awaitable
    loop = asyncio.get_running_loop()
    timer: asyncio.TimerHandle

    def expire() -> None:
        nonlocal timer
        if (left := deadline - monotonic()) > 0:  # The clock of a loop can be coarse.
            timer = loop.call_later(left, expire)
        else:
            timeout.reschedule(loop.time())

    async with asyncio.timeout(None) as timeout:
        timer = loop.call_later(deadline - monotonic(), expire)
        try:
            return await awaitable
        finally:
            timer.cancel()


def interrupt(shut_down: Callable[[], object], seconds: float) -> threading.Timer:
    """Ends the reading of a body after `seconds`. A socket timeout restarts with every byte."""

    def expire() -> None:
        # The read may have ended, and urllib3 before 2.3 has no shutdown().
        with suppress(OSError, RuntimeError, ValueError, AttributeError):
            shut_down()

    timer = threading.Timer(seconds, expire)
    timer.daemon = True
    with suppress(RuntimeError):  # Without a thread, the socket's timeout still applies.
        timer.start()
    return timer


class Body:
    """Ends a call with its response body. Each read happens inside `with body`.

    The first read of a stream must return at its first byte.
    """

    def __init__(self, call: Call, is_stream: bool) -> None:
        self._call, self._timers = call, call.admission.timers
        self.is_stream = is_stream and call.outcome.metric != "failures"
        self._unread_at = monotonic() + UNREAD_BODY_S
        if call.running and call.outcome.metric == "successes":
            self._timers[call] = self._unread_at, call.begin_flow if is_stream else call.end
        else:
            call.end()

    @property
    def deadline(self) -> float:
        return min(self._call.deadline, self._call.outer_deadline)

    @property
    def awaits_first_byte(self) -> bool:
        return self.is_stream and not self._call.flow

    def __enter__(self) -> None:
        if self.awaits_first_byte and monotonic() >= min(self._unread_at, self.deadline):
            self._call.begin_flow()  # The first byte may have been there in time.
        if not self.is_stream or self.deadline != inf:  # Without a timeout, a stream may be quiet.
            self._timers.pop(self._call, None)

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if error and not isinstance(error, (StopIteration, StopAsyncIteration)):
            if self._call.running:
                self._call.judge_error(error)
                self._call.end()
            if isinstance(error, Exception) and monotonic() + TIMER_RESOLUTION_S >= self.deadline:
                raise self._call.timeout_error() from error
        elif self.awaits_first_byte:
            self._call.answered = monotonic()
            self._call.begin_flow()
        elif self._call.running and not self.is_stream:
            self._call.answered = now = monotonic()
            self._timers[self._call] = now + PAUSED_BODY_S, self._call.end

    def check_deadline(self) -> None:
        if monotonic() > self.deadline:
            raise TimeoutError("the response body was not complete at the deadline")

    def close(self) -> None:
        """Ends the call as a success, unless a read has failed."""
        call = self._call
        if self._timers.pop(call, None) is None:
            call.answered = monotonic()
        call.end()

    def __del__(self) -> None:
        if self._call.running:  # A finalizer can run anywhere, so it takes no lock.
            self._timers[self._call] = 0, self._call.end
