"""The open-loop load generator of the live benchmarks and tests.

Calls arrive as a Poisson process, whether or not earlier calls have ended. A slow service therefore
gets the same load as a fast one, and a client that was delayed sends all overdue calls. The
endurance test copies this file to its hosts, so it imports only the standard library.
"""

import asyncio
import contextlib
import math
import time

RATE_INTERVAL_S = 0.25


async def arrivals(rng, rate_at, begin, end=math.inf, clock=time.time, tick_s=0):
    """Yields the planned time of each call in [begin, end), as soon as `clock` has reached it.

    rate_at(time) returns the calls per second, which may be 0. It is read after each call, and at
    each multiple of RATE_INTERVAL_S. The times depend only on `rng` and on those rates. With
    `tick_s`, the generator wakes only at multiples of that time, which saves CPU time.
    """
    at = begin
    while at < end:
        limit = min((at // RATE_INTERVAL_S + 1) * RATE_INTERVAL_S, end)
        rate = rate_at(at)
        # The exponential distribution has no memory, so a gap may be drawn again at the limit.
        at = min(at + rng.expovariate(rate), limit) if rate > 0 else limit
        while (wait_s := at - clock()) > 0:
            await asyncio.sleep(tick_s - time.monotonic() % tick_s if tick_s else wait_s)
        if at < limit:
            yield at


async def exchange(address, request, leaves_after_s=None):
    """Sends a request on a new connection. Returns the response, which is empty after a failure."""
    with contextlib.suppress(OSError, TimeoutError):
        reader, writer = await asyncio.open_connection(*address)
        with contextlib.closing(writer):
            writer.write(request)
            return await asyncio.wait_for(reader.read(), leaves_after_s)
    return b""


async def sleep_until(epoch_time):
    await asyncio.sleep(epoch_time - time.time())
