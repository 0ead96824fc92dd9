"""Runs a plugin from contrib/plugins, and sends it requests as an agent does."""
import json
import os
import subprocess
import sys
import time

from harness.peers import peer
from harness.plugin_helpers import PACKAGE, conformance

TIMEOUT_S = 300  # Long enough that no request expires on an overloaded machine.


class PluginProcess:
    def __init__(self, name, *arguments, **env):
        self.command = [sys.executable, "-m", f"regent_plugins.{name}", *arguments]
        self.env = {
            **os.environ,
            **env,
            "PYTHONPATH": os.pathsep.join([PACKAGE, peer(f"python-{name}")]),
        }
        self.process = subprocess.Popen(
            self.command, env=self.env, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )

    def close(self):
        self.process.communicate(timeout=TIMEOUT_S)

    def call(self, method, **members):
        print(
            json.dumps({"id": 1, "method": method, **members}), file=self.process.stdin, flush=True
        )
        response = json.loads(self.process.stdout.readline())
        del response["id"]
        return response

    def observe(self, resource):
        return self.call("observe", resources=[resource])["results"][0]

    def scale(self, resource, desired, **members):
        return self.call(
            "scale",
            **{
                "resource": resource,
                "desired": desired,
                "token": 5,
                "target": "eu/shop/service/web",
                "deadline": time.time() + TIMEOUT_S,
                **members,
            },
        )

    def check_conformance(self, resource):
        """Fails unless the plugin passes the conformance test. Returns the passed checks."""
        status, lines = conformance(
            "--resource",
            resource,
            "--allow-scale",
            "--timeout",
            "2m",
            "--",
            *self.command,
            env=self.env,
        )
        assert status == 0, lines
        return lines["ok"]
