"""An ASGI application that calls PAYMENTS_URL with httpx. Run it with: uvicorn asgi_httpx:app"""
import os

import httpx
import regent
from starlette.applications import Starlette
from starlette.responses import PlainTextResponse
from starlette.routing import Route

payments = httpx.AsyncClient(
    base_url=os.environ["PAYMENTS_URL"],
    transport=regent.AsyncCircuitTransport("payments", defaults={"timeout_ms": 30000}),
)


async def balance(request):
    try:
        response = await payments.get(request.url.path)
    except regent.RejectedError as error:
        return PlainTextResponse(error.reason, 503)
    return PlainTextResponse(response.text, response.status_code)


app = regent.ASGIMiddleware(Starlette(routes=[Route("/{path:path}", balance)]), "checkout")
