"""The applications of bench_stock_servers.py, instrumented as prometheus_client documents.

    gunicorn [--config=python:stock_servers] stock_servers:wsgi
    python3 stock_servers.py PORT POOL_SIZE

A call to /?SECONDS sleeps that long, so a replica's capacity does not depend on the machine.
Under gunicorn, calls and scrapes wait for a worker in a queue that the histogram does not see.
With --config, its master process also responds to scrapes, at SCRAPE_HOST:PORT.
The asyncio server times the wait for its connection pool, and responds to scrapes at once.
"""
import os
import sys
import time

import prometheus_client
from prometheus_client import multiprocess

POOL_TIMEOUT_S = 3
DURATION = prometheus_client.Histogram(
    "http_request_duration_seconds", "Duration of calls", ["status"]
)


def registry_of_all_workers():
    registry = prometheus_client.CollectorRegistry()
    multiprocess.MultiProcessCollector(registry)
    return registry


def when_ready(_):
    """This is a hook of gunicorn."""
    port, host = int(os.environ["PORT"]), os.environ["SCRAPE_HOST"]
    prometheus_client.start_http_server(port, host, registry_of_all_workers())


def wsgi(environ, start_response):
    if environ["PATH_INFO"] == "/metrics":
        return prometheus_client.make_wsgi_app(registry_of_all_workers())(environ, start_response)
    with DURATION.labels("200").time():
        time.sleep(float(environ["QUERY_STRING"]))
    start_response("200 OK", [("Content-Length", "0")])
    return []


def serve_asyncio(port, pool_size):
    import asyncio  # gunicorn's workers start faster without these modules.

    from aiohttp import web

    pool = asyncio.Semaphore(pool_size)

    async def call(request):
        begin, status = time.monotonic(), 200
        try:
            await asyncio.wait_for(pool.acquire(), POOL_TIMEOUT_S)
        except TimeoutError:
            status = 503
        else:
            try:
                await asyncio.sleep(float(request.query_string))
            finally:
                pool.release()
        DURATION.labels(status).observe(time.monotonic() - begin)
        return web.Response(status=status)

    async def metrics(_):
        return web.Response(text=prometheus_client.generate_latest().decode())

    app = web.Application()
    app.add_routes([web.get("/", call), web.get("/metrics", metrics)])
    web.run_app(app, host="127.0.0.1", port=port, print=None)


if __name__ == "__main__":
    serve_asyncio(int(sys.argv[1]), int(sys.argv[2]))
