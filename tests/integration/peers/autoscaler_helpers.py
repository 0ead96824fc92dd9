"""Helpers for the HPA and KEDA tests: the shipped manifests and raw HTTP requests."""
import http.client
import json
import os
import socket

from harness import SOURCE
from harness.fleet import SLOW, run_regent, wait_until, write

KEY = "eu/shop/deployment/checkout"


def manifest(name):
    """Returns a manifest from contrib/examples/kubernetes, for the region eu."""
    path = os.path.join(SOURCE, "contrib", "examples", "kubernetes", name + ".yaml")
    result = run_regent("eval", "--input", path, "input")
    return json.loads(result.out.replace("default", "eu"))["result"][0]["expressions"][0]["value"]


def send(port, text, tls=None):
    """Sends a raw HTTP request and returns (status, JSON body)."""
    with socket.create_connection(("127.0.0.1", port), 20 * SLOW) as sock:
        if tls is not None:
            sock = tls.wrap_socket(sock)
        with sock:
            sock.sendall(text.encode())
            response = http.client.HTTPResponse(sock)
            response.begin()
            return response.status, json.loads(response.read())


def activate_policy(fleet, folder, replicas, query):
    """Creates the target and activates a policy for it. query() returns (status, body); the
    status must be 503 while the target's size is unknown, and 200 after the first decision.
    """
    spec = {"min": 0, "max": 100}
    fleet.regent_json("target", "put", KEY, "-", stdin=json.dumps(spec))
    assert query()[0] == 503
    fleet.regent_json("target", "delete", KEY)
    write(folder, "p.rego", "package scaling\n\n" f"desired_replicas := {replicas}\n")
    fleet.regent_json("bundle", "push", folder, "--region", "eu")
    fleet.regent_json("target", "put", KEY, "-", stdin=json.dumps(spec | {"replicas": replicas}))
    wait_until(lambda: query()[0] == 200, 30, "the first decision")
