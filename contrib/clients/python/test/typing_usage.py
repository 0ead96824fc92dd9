"""Checked by mypy, for which an unused ignore comment is an error. It is never run."""
import aiohttp
import httpx
import regent
import requests

requests.Session().mount("http://payments/", regent.CircuitAdapter("payments"))
httpx.AsyncClient(transport=regent.AsyncCircuitTransport("payments"))
aiohttp.ClientSession(middlewares=[regent.CircuitMiddleware(regent.PER_HOST)])
regent.circuit("payments", defaults={"timeout": 1})  # type: ignore[arg-type]


@regent.circuit("payments")
async def pay(cents: int) -> str:
    await pay("ten")  # type: ignore[arg-type]
    regent.circuit("payments").call(chr, "ten")  # type: ignore[arg-type]
    return await pay(cents)
