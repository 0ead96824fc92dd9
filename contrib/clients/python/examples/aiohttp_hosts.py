"""Fetches the URLs on the command line with aiohttp, through one circuit per host."""
import asyncio
import sys

import aiohttp
import regent


async def main(urls):
    guard = regent.CircuitMiddleware(regent.PER_HOST, defaults={"timeout_ms": 30000})
    async with aiohttp.ClientSession(middlewares=[guard]) as session:
        for url in urls:
            try:
                async with session.get(url) as response:
                    await response.read()
                    print(response.status)
            except regent.RejectedError:
                print("rejected")
            except aiohttp.ClientError:
                print("failed")


asyncio.run(main(sys.argv[1:]))
