"""The visitors of one region's storefront: python3 visitors.py RATE_FILE.

They arrive at random, at the rate per second that the file states now, whether or not earlier calls
have ended. Each visit becomes a line of /var/log/calls.jsonl.
"""
import asyncio
import contextlib
import json
import pathlib
import random
import sys
import time

import aiohttp
from open_loop import arrivals

STOREFRONT_URL = "http://127.0.0.1:7001"
TIMEOUT = aiohttp.ClientTimeout(total=5)
TRIES = 3
MEAN_WORK_S = 0.3
SHARES = {"/": 0.495, "/order": 0.5, "/chat": 0.005}
CHAT_MESSAGES, CHAT_PAUSE_S = 18, 10


async def load_page(session, path):
    """Returns whether the page was served."""
    work_s = MEAN_WORK_S * random.uniform(0.5, 1.5)
    with contextlib.suppress(aiohttp.ClientError, TimeoutError):
        async with session.get(f"{path}?work_s={work_s:.3f}", timeout=TIMEOUT) as response:
            return response.ok
    return False


async def chat(session, path):
    """Returns whether the WebSocket has worked. A scale-in may end it early."""
    echoes = 0
    with contextlib.suppress(aiohttp.ClientError, TimeoutError):
        async with session.ws_connect(path) as socket:
            while echoes < CHAT_MESSAGES:
                await socket.send_str("hello")
                if (await socket.receive(TIMEOUT.total)).data != "hello":
                    break
                echoes += 1
                await asyncio.sleep(CHAT_PAUSE_S)
    return echoes > 0


async def visit(session, log):
    (path,) = random.choices(list(SHARES), SHARES.values())
    attempt = chat if path == "/chat" else load_page
    begin, tries = time.time(), 1
    while not (ok := await attempt(session, path)) and tries < TRIES:
        await asyncio.sleep(random.uniform(0, 0.2 * tries))
        tries += 1
    row = {"time": begin, "path": path, "ok": ok, "tries": tries, "seconds": time.time() - begin}
    print(json.dumps(row), file=log, flush=True)


async def main(rate_file):
    def rate_at(_):
        return float(rate_file.read_text())

    connector = aiohttp.TCPConnector(limit=0)
    with open("/var/log/calls.jsonl", "a", encoding="utf-8") as log:
        async with aiohttp.ClientSession(STOREFRONT_URL, connector=connector) as session:
            async with asyncio.TaskGroup() as visits:
                async for _ in arrivals(random, rate_at, time.monotonic(), clock=time.monotonic):
                    visits.create_task(visit(session, log))


asyncio.run(main(pathlib.Path(sys.argv[1])))
