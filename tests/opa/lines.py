"""Recorded requests to OPA's REST API: how they are read, sent and compared.

cases/NAME.json is a table of requests, sent in their order to one server:

    {"args": "run --server policies", "files": {"policies/a.rego": ["package a", ...]},
     "requests": [{"ask": "POST /v1/data/a", "body": {"input": 1}}, ...]}

A "body" that is a text is sent as it is; "gzip" packs it. `record` adds what opa
answered, "status" and "answer". "any_text" says that messages are the parser's own, so
that only the code counts. "regent" stands where we differ on purpose: {"why": ..., and
"status" or "answer"}.

A table with "events" runs a server with decision_logs.console: they are what that has
logged, in their order. Both log a query by its own text, so that those here are written as
opa prints them.
"""
import gzip
import http.client
import json
import os
import shlex
import socket
import subprocess
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
CASES = os.path.join(HERE, "cases")
START_MAX_S = 60


def tables():
    """The names of the tables, and each."""
    for name in sorted(os.listdir(CASES)):
        with open(os.path.join(CASES, name), encoding="utf-8") as file:
            yield name, json.load(file)


class Connection(http.client.HTTPConnection):
    """To a Unix socket."""

    def __init__(self, path):
        super().__init__("localhost", timeout=START_MAX_S)
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)


def normal(value, loose=False):
    """Without what differs between two servers or runs."""
    if isinstance(value, list):
        return [normal(item, loose) for item in value]
    if not isinstance(value, dict):
        return value
    value = {key: normal(item, loose) for key, item in value.items()}
    for key in ("metrics", "provenance"):
        if isinstance(value.get(key), dict):
            value[key] = f"({key})"
    if "decision_id" in value:
        value["decision_id"] = "(id)"
    if {"id", "version"} == set(value):
        value = {"id": "(id)", "version": "(version)"}
    if "locals" in value:  # those with a '$' are the compiler's own
        value["locals"] = sorted(
            (one for one in value["locals"]
             if not one["key"]["value"].startswith("$")),
            key=lambda one: one["key"]["value"])
    if loose and "code" in value and "message" in value:
        value["message"] = "(text)"
    if isinstance(value.get("errors"), list):  # of one place, in any order
        value["errors"].sort(key=json.dumps)
    if "ast" in value:  # opa tells how it was compiled
        value["ast"] = "(tree)"
    return value


def in_order(answer):
    """Policies are listed in any order."""
    result = answer.get("result") if isinstance(answer, dict) else None
    if isinstance(result, list) and result and \
            all(isinstance(item, dict) and "raw" in item for item in result):
        result.sort(key=lambda item: item["id"])
    return answer


def ask(path, request):
    """{"status", "answer"} to one request."""
    method, target = request["ask"].split(" ", 1)
    body, headers = request.get("body"), dict(request.get("headers", {}))
    if body is not None and not isinstance(body, str):
        body = json.dumps(body)
    body = None if body is None else body.encode()
    if request.get("gzip"):
        body, headers["Content-Encoding"] = gzip.compress(body), "gzip"
    connection = Connection(path)
    connection.request(method, target, body, headers)
    try:
        response = connection.getresponse()
    except http.client.RemoteDisconnected:  # opa panicked
        return {"status": 0, "answer": ""}
    text = response.read()
    if response.getheader("Content-Encoding") == "gzip":
        text = gzip.decompress(text)
    connection.close()
    try:
        answer = in_order(normal(json.loads(text), request.get("any_text")))
    except ValueError:
        answer = text.decode("utf-8", "replace")
        if answer.lstrip().startswith("<"):
            answer = "(page)"
    if request.get("allow"):  # opa names HEAD, too, and refuses it
        answer = sorted(set(response.getheader("Allow").split(", ")) - {"HEAD"})
    return {"status": response.status, "answer": answer}


def serve(program, table, folder):
    """Starts it in the folder; the process, and the socket."""
    for name, text in table["files"].items():
        path = os.path.join(folder, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w", encoding="utf-8") as file:
            file.write("\n".join(text) if isinstance(text, list) else
                       json.dumps(text))
    path = os.path.join(folder, "socket")
    process = subprocess.Popen(
        [program, *shlex.split(table["args"]), "--addr", f"unix://{path}"],
        cwd=folder, stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL, stderr=open(f"{folder}/log", "wb"))
    end = time.monotonic() + START_MAX_S
    while time.monotonic() < end and process.poll() is None:
        try:
            ask(path, {"ask": "GET /health"})
            return process, path
        except OSError:
            time.sleep(0.02)
    process.kill()
    with open(f"{folder}/log", encoding="utf-8", errors="replace") as log:
        raise AssertionError(f"{program} does not serve: {log.read()}")


def error_text(error):
    """As opa prints it on a console, where our events have what collectors get."""
    if isinstance(error, str):
        return error
    if isinstance(error, list):
        return f"{len(error)} error occurred: " + "; ".join(
            f"{one['location']['row']}:{one['location']['col']}: "
            f"{one['code']}: {one['message']}" for one in error)
    at = error.get("location")
    return (f"{at['file']}:{at['row']}: " if at else "") + \
        f"{error['code']}: {error['message']}"


def events(path):
    """Of the decision log, without what differs between two servers or runs."""
    with open(path, encoding="utf-8", errors="replace") as log:
        found = [json.loads(line) for line in log
                 if line.startswith("{") and '"Decision Log"' in line]
    for event in found:
        for key in ("time", "timestamp", "metrics"):
            event[key] = f"({key})"
        event.pop("req_id", None)  # of opa's log of requests
        if "error" in event:
            event["error"] = error_text(event["error"])
    return [normal(event) for event in found]


def answers(program, table, logged=None):
    """To all requests of the table. The list `logged` gets the events."""
    with tempfile.TemporaryDirectory() as folder:
        process, path = serve(program, table, folder)
        try:
            return [ask(path, request) for request in table["requests"]]
        finally:
            process.terminate()
            process.wait()
            if logged is not None:
                logged += events(f"{folder}/log")
