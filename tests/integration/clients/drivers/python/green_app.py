"""A WSGI application for green threads. GET /NAME makes calls through the circuit NAME.

PATCH_FIRST names a library that patches the standard library before the client is imported.
`green_app.py LIBRARY PORT` patches it after the client's first call, and serves without a fork.
"""
import importlib
import json
import os
import sys
import threading
import time

CALLS = 4


def patch(library):
    if library == "gevent":
        importlib.import_module("gevent.monkey").patch_all()
    elif library == "eventlet":
        importlib.import_module("eventlet").monkey_patch()


def handle(environ, start_response):
    circuit = regent.circuit(environ["PATH_INFO"][1:], fallback=repr)
    circuit.ready(60)
    callers = [threading.Thread(target=circuit.call, args=(time.sleep, 0.01)) for _ in range(CALLS)]
    for caller in callers:
        caller.start()
    for caller in callers:
        caller.join()
    start_response("200 OK", [])
    return [json.dumps(circuit.metrics()._asdict()).encode()]


patch(os.environ.get("PATCH_FIRST"))
regent = importlib.import_module("regent")
regent.circuit("startup").call(int)

if __name__ == "__main__":
    patch(sys.argv[1])
    servers = importlib.import_module("wsgiref.simple_server")
    servers.make_server("127.0.0.1", int(sys.argv[2]), handle).serve_forever()
