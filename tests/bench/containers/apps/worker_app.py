"""A worker that runs one job at a time, and serves the gauge `jobs_running`.

GET /start starts a job and GET /finish ends it. SIGTERM ends the worker at once, with any job.
There is no framework, so that ten workers start quickly.
"""
import contextlib
import signal
import socket
import sys

signal.signal(signal.SIGTERM, lambda *_: sys.exit())
jobs = 0
with socket.create_server(("", 8000)) as server:
    while True:
        with contextlib.suppress(OSError), server.accept()[0] as connection:
            if request := connection.recv(4096):  # The startup probe sends nothing.
                jobs = {b"/start": 1, b"/finish": 0}.get(request.split()[1], jobs)
                connection.sendall(b"HTTP/1.0 200 OK\r\n\r\njobs_running %d\n" % jobs)
