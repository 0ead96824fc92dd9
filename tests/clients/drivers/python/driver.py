"""The conformance driver of the Python client. harness.py describes its protocol."""
import json
import os
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from socketserver import ThreadingMixIn
from urllib.parse import parse_qsl
from wsgiref.simple_server import WSGIServer, make_server

import regent
import requests

ERRORS = {regent.CircuitOpenError: "open", regent.ConcurrencyLimitError: "limit",
          regent.CallTimeoutError: "timeout", requests.RequestException: "error"}


def state(circuit):
    handle = regent.circuit(circuit)
    return {"state": handle.state, "settings": handle.settings}


def call(circuit, url, via="http", method="GET", count=1, concurrency=1, metadata=None, key=""):
    @regent.circuit(circuit)
    def function():
        response = session.request(method, url, timeout=regent.remaining())
        response.raise_for_status()
        return response

    def once(_):
        try:
            with regent.request_context(metadata, key):
                return (session.request(method, url) if via == "http" else function()).status_code
        except tuple(ERRORS) as error:
            return next(name for kind, name in ERRORS.items() if isinstance(error, kind))

    with requests.Session() as session, ThreadPoolExecutor(concurrency) as pool:
        session.trust_env = False
        if via == "http":
            session.mount("http://", regent.CircuitAdapter(circuit))
        return {"results": list(pool.map(once, range(count)))}


def fork(**arguments):
    reader, writer = os.pipe()
    if (pid := os.fork()) == 0:
        with open(writer, "w") as pipe:
            json.dump(call(**arguments), pipe)
        sys.exit()
    os.close(writer)
    with open(reader) as pipe:
        result = json.load(pipe)
    assert os.waitpid(pid, 0)[1] == 0
    return result


class Server(ThreadingMixIn, WSGIServer):
    daemon_threads = True


def serve(target):
    def app(environ, start_response):
        query = dict(parse_qsl(environ["QUERY_STRING"]))
        time.sleep(int(query.get("sleep_ms", 0)) / 1000)
        start_response(f"{query.get('status', 200)} Status", [])
        return [b""]

    server = make_server("127.0.0.1", 0, regent.WSGIMiddleware(app, target), Server)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return {"port": server.server_port}


OPERATIONS = {"state": state, "call": call, "fork": fork, "serve": serve}
for command in map(json.loads, sys.stdin):
    print(json.dumps(OPERATIONS[command.pop("op")](**command)), flush=True)
