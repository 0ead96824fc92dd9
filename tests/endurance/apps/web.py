"""The storefront, on aiohttp: python3 web.py PORT. An order calls checkout through its proxy."""
import asyncio
import os
import sys

import aiohttp
from aiohttp import web

PORT = int(sys.argv[1])
CHECKOUT_URL = "http://127.0.0.1:7002/"
CHECKOUT_TIMEOUT = aiohttp.ClientTimeout(total=4)

database_connections = asyncio.Semaphore(4)


async def page(request):
    if os.path.exists(f"/etc/broken-{os.getpid()}"):
        return web.Response(status=500)
    async with database_connections:
        await asyncio.sleep(float(request.query["work_s"]))
        if request.path != "/order":
            return web.Response()
        try:
            async with request.app["session"].get(CHECKOUT_URL) as response:
                return web.Response(status=200 if response.ok else 502)
        except (aiohttp.ClientError, TimeoutError):
            return web.Response(status=504)


async def chat(request):
    socket = web.WebSocketResponse()
    await socket.prepare(request)
    async for message in socket:
        await socket.send_str(message.data)
    return socket


async def client_session(application):
    async with aiohttp.ClientSession(timeout=CHECKOUT_TIMEOUT) as application["session"]:
        yield


app = web.Application()
app.add_routes([web.get("/", page), web.get("/order", page), web.get("/chat", chat)])
app.cleanup_ctx.append(client_session)
web.run_app(app, host="127.0.0.1", port=PORT, access_log=None, shutdown_timeout=5)
