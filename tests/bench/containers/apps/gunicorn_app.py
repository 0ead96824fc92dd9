"""A WSGI application, instrumented as prometheus_client documents for gunicorn.

Calls and scrapes wait for a worker in a queue that the histogram does not see. With
DATABASE_PORT, a call spends its time in the database, and is dropped if it has waited too long.
"""
import os
import socket
import time

import prometheus_client
from prometheus_client import multiprocess

WAIT_MAX_S = 2
DURATION = prometheus_client.Histogram(
    "http_request_duration_seconds", "Duration of calls", ["status"]
)


def serve(environ):
    """Does the work of a call, and returns its status line."""
    work_s = int(environ["QUERY_STRING"].removeprefix("ms=")) / 1000 * int(os.environ["SLOWDOWN"])
    if "DATABASE_PORT" not in os.environ:
        time.sleep(work_s)
    elif time.time() - float(environ["HTTP_X_REQUEST_START"]) > WAIT_MAX_S:
        return "503 Service Unavailable"
    else:
        address = os.environ["DATABASE_HOST"], os.environ["DATABASE_PORT"]
        with socket.create_connection(address) as database:
            database.sendall(f"{work_s}\n".encode())
            database.recv(1)
    return "200 OK"


def app(environ, start_response):
    if environ["PATH_INFO"] == "/metrics":
        registry = prometheus_client.CollectorRegistry()
        multiprocess.MultiProcessCollector(registry)
        return prometheus_client.make_wsgi_app(registry)(environ, start_response)
    begin = time.monotonic()
    status = serve(environ)
    DURATION.labels(status[:3]).observe(time.monotonic() - begin)
    start_response(status, [("Content-Length", "0")])
    return []
