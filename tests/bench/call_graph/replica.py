"""A replica of any service of the shop, under gunicorn.

    replica.py STARTUP_S GUNICORN_FLAG...

A call brings its work with it, so that all controllers get exactly the same. The call
/?ms=[100,[8004,[120]]] sleeps for 100 ms, and then sends /?ms=[120] to port 8004. It keeps its
thread meanwhile, and fails as soon as a callee does.
"""
import json
import os
import socket
import sys
import time

PATIENCE_S = 5
IDLE_MAX_S = 30  # HAProxy closes an idle connection after 60 s.
idle = {}  # For each port, the connections with the time of their last use, the latest last.


def connect(port):
    try:
        while True:
            connection, used = idle.setdefault(port, []).pop()
            if time.monotonic() - used < IDLE_MAX_S:
                return connection
            connection.close()
    except IndexError:
        return socket.create_connection(("127.0.0.1", port), PATIENCE_S)


def call(port, plan):
    """Returns True if the callee succeeds. Its response then has no body, and comes in one piece."""
    query = json.dumps(plan, separators=",:")
    try:
        connection = connect(port)
        connection.sendall(f"GET /?ms={query} HTTP/1.1\r\nHost: shop\r\n\r\n".encode())
        is_ok = connection.recv(4096)[9:12] == b"200"
    except OSError:
        return False
    if is_ok:
        idle[port].append((connection, time.monotonic()))
    return is_ok


def wsgi(environ, start_response):
    own_ms, *calls = json.loads(environ["QUERY_STRING"].removeprefix("ms="))
    time.sleep(own_ms / 1000)
    is_ok = all(call(*each) for each in calls)
    start_response("200 OK" if is_ok else "500 Internal Server Error", [("Content-Length", "0")])
    return []


def main():
    """Loads gunicorn within the start-up time and at a low priority. Dozens of replicas start at
    once, and would otherwise delay the calls."""
    ready_at = time.monotonic() + float(sys.argv.pop(1))
    os.nice(10)
    from gunicorn.app import wsgiapp
    from gunicorn.workers import gthread

    time.sleep(max(ready_at - time.monotonic(), 0))
    os.nice(-10)
    sys.argv += [f"--worker-class={gthread.__name__}.ThreadWorker", "__main__:wsgi"]
    wsgiapp.run()


if __name__ == "__main__":
    main()
