"""The plugin's side of the protocol: one JSON object per line, on standard input and output.

`regent help plugin` is the specification. This module needs only the standard library.
"""
import json
import os
import queue
import sys
import threading
import time

VERSION = 1
METHODS = ("observe", "scale", "metrics", "discover")
TEXT_MAX = 1000  # The agent keeps no more characters of a reason or an error.


class Busy(Exception):
    """The platform cannot complete the request now. A scale may have gone part of the way."""


class Failure(Exception):
    """An expected failure. Its text says what went wrong and what to do."""


def describe(error):
    """Returns the members of a response, or of one of its results, for an exception."""
    text = str(error) if isinstance(error, (Busy, Failure)) else f"{type(error).__name__}: {error}"
    return {"busy" if isinstance(error, Busy) else "error": text[:TEXT_MAX]}


def check_deadline(request):
    """Raises Busy if the agent's lease may have ended. Call just before each write."""
    if time.time() >= request["deadline"]:
        raise Busy("the request expired before it could be sent")


def check_unchanged(request, count):
    """Raises Busy if the platform's `count` is not the one that the agent has observed."""
    if count != request.get("requested", count):
        raise Busy(f"someone else has changed the count from {request['requested']} to {count}")


def check_token(request, stored, remedy):
    """Raises Failure if `stored`, the fencing token on the platform, is above the request's.

    Tokens are ordered only within one target, so do not pass that of another. A value that is
    not a number is ignored, or an edit by hand would stop all scaling. `remedy` says how to
    reset the token.
    """
    if str(stored).isdecimal() and int(stored) > request["token"]:
        raise Failure(
            f"another agent has taken over: fencing token {request['token']} is below "
            f"{stored}; if the cluster was replaced, {remedy}"
        )


def serve(plugin):
    """Answers requests with the methods of `plugin`, and ends the process with its input.

    observe(resources), metrics(queries) and discover() return a list of results, and
    scale(request) returns nothing. Each method has its own thread, so that a slow read
    delays no write. `plugin.interval_s`, if it exists, is the shortest polling interval.
    """
    output, sys.stdout = sys.stdout, sys.stderr  # A library's print() must not corrupt a line.
    lock = threading.Lock()
    calls = {
        "observe": lambda request: {"results": plugin.observe(request["resources"])},
        "scale": lambda request: plugin.scale(request) or {},
        "metrics": lambda request: {"results": plugin.metrics(request["queries"])},
        "discover": lambda request: {"results": plugin.discover()},
    }

    def respond(request, response):
        line = json.dumps({"id": request.get("id"), **response}, allow_nan=False)
        with lock:
            print(line, file=output, flush=True)

    def work(method, requests):
        while True:
            request = requests.get()
            try:
                respond(request, calls[method](request))
            except Exception as error:  # The agent reports it, and retries.
                respond(request, describe(error))

    # The agent limits its outstanding requests, which bounds these queues.
    queues = {method: queue.SimpleQueue() for method in METHODS if hasattr(plugin, method)}
    for item in queues.items():
        threading.Thread(target=work, args=item, daemon=True).start()
    for line in sys.stdin:
        request = json.loads(line)
        method = request.get("method")
        if method == "hello":
            respond(
                request,
                {
                    "version": VERSION,
                    "methods": list(queues),
                    "interval_s": getattr(plugin, "interval_s", 0),
                },
            )
        elif method in queues:
            queues[method].put(request)
        else:
            respond(request, {"error": f"unknown method: {method}"})
    os._exit(0)  # Without an agent, no queued write may start.
