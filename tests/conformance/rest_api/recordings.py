"""Loads, sends and normalizes the recorded requests to OPA's REST API.

cases/NAME.json is a table of requests, which are sent in order to one server:

    {"args": "run --server policies", "files": {"policies/a.rego": ["package a", ...]},
     "requests": [{"ask": "POST /v1/data/a", "body": {"input": 1}}, ...]}

A string "body" is sent unchanged, and "gzip" compresses it. record.py adds OPA's
response as "status" and "answer". With "any_text" only the error code is compared, because
the message is specific to the parser. "regent" marks an intended difference, with a reason
("why") and the expected "status" or "answer".

A table with "events" runs the server with decision_logs.console and lists the logged events
in order. OPA and Regent each log a query in their own formatting, so the queries in such a
table are written as OPA prints them.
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
    """Yields the name and the contents of each table."""
    for name in sorted(os.listdir(CASES)):
        with open(os.path.join(CASES, name), encoding="utf-8") as file:
            yield name, json.load(file)


class Connection(http.client.HTTPConnection):
    """An HTTP connection over a Unix socket."""

    def __init__(self, path):
        super().__init__("localhost", timeout=START_MAX_S)
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)


def normalize(value, loose=False):
    """Masks the values that differ between servers or runs."""
    if isinstance(value, list):
        return [normalize(item, loose) for item in value]
    if not isinstance(value, dict):
        return value
    value = {key: normalize(item, loose) for key, item in value.items()}
    for key in ("metrics", "provenance"):
        if isinstance(value.get(key), dict):
            value[key] = f"({key})"
    if "decision_id" in value:
        value["decision_id"] = "(id)"
    if {"id", "version"} == set(value):
        value = {"id": "(id)", "version": "(version)"}
    if "locals" in value:  # names with '$' are generated
        value["locals"] = sorted(
            (one for one in value["locals"] if not one["key"]["value"].startswith("$")),
            key=lambda one: one["key"]["value"],
        )
    if loose and "code" in value and "message" in value:
        value["message"] = "(text)"
    if isinstance(value.get("errors"), list):  # order is unspecified
        value["errors"].sort(key=json.dumps)
    if "ast" in value:  # OPA returns its compiled AST
        value["ast"] = "(tree)"
    return value


def sort_policies(answer):
    """Sorts a list of policies, whose order is unspecified."""
    result = answer.get("result") if isinstance(answer, dict) else None
    if (
        isinstance(result, list)
        and result
        and all(isinstance(item, dict) and "raw" in item for item in result)
    ):
        result.sort(key=lambda item: item["id"])
    return answer


def send(path, request):
    """Sends one request and returns {"status", "answer"}."""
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
    except http.client.RemoteDisconnected:  # OPA panicked
        return {"status": 0, "answer": ""}
    text = response.read()
    if response.getheader("Content-Encoding") == "gzip":
        text = gzip.decompress(text)
    connection.close()
    try:
        answer = sort_policies(normalize(json.loads(text), request.get("any_text")))
    except ValueError:
        answer = text.decode("utf-8", "replace")
        if answer.lstrip().startswith("<"):
            answer = "(page)"
    if request.get("allow"):  # OPA lists HEAD but rejects it
        answer = sorted(set(response.getheader("Allow").split(", ")) - {"HEAD"})
    return {"status": response.status, "answer": answer}


def serve(program, table, folder):
    """Starts the server in `folder`. Returns the process and its socket path."""
    for name, text in table["files"].items():
        path = os.path.join(folder, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w", encoding="utf-8") as file:
            file.write("\n".join(text) if isinstance(text, list) else json.dumps(text))
    path = os.path.join(folder, "socket")
    process = subprocess.Popen(
        [program, *shlex.split(table["args"]), "--addr", f"unix://{path}"],
        cwd=folder,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=open(f"{folder}/log", "wb"),
    )
    end = time.monotonic() + START_MAX_S
    while time.monotonic() < end and process.poll() is None:
        try:
            send(path, {"ask": "GET /health"})
            return process, path
        except OSError:
            time.sleep(0.02)
    process.kill()
    with open(f"{folder}/log", encoding="utf-8", errors="replace") as log:
        raise AssertionError(f"{program} did not start: {log.read()}")


def error_text(error):
    """Formats a structured error like OPA's console log. Regent logs the structured form."""
    if isinstance(error, str):
        return error
    if isinstance(error, list):
        return f"{len(error)} error occurred: " + "; ".join(
            f"{one['location']['row']}:{one['location']['col']}: "
            f"{one['code']}: {one['message']}"
            for one in error
        )
    at = error.get("location")
    return (f"{at['file']}:{at['row']}: " if at else "") + f"{error['code']}: {error['message']}"


def events(path):
    """Returns the normalized decision log events in a log file."""
    with open(path, encoding="utf-8", errors="replace") as log:
        found = [
            json.loads(line) for line in log if line.startswith("{") and '"Decision Log"' in line
        ]
    for event in found:
        for key in ("time", "timestamp", "metrics"):
            event[key] = f"({key})"
        event.pop("req_id", None)  # of opa's log of requests
        if "error" in event:
            event["error"] = error_text(event["error"])
    return [normalize(event) for event in found]


def run_table(program, table, logged=None):
    """Returns the responses to all requests of the table. Appends the events to `logged`."""
    with tempfile.TemporaryDirectory() as folder:
        process, path = serve(program, table, folder)
        try:
            return [send(path, request) for request in table["requests"]]
        finally:
            process.terminate()
            process.wait()
            if logged is not None:
                logged += events(f"{folder}/log")
