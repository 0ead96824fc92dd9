"""A process pool for the chaos test, with an agent of its own. It exists only during one fault,
because each observation of a pool starts a Python interpreter.
"""
import contextlib
import json
import os
import socket
import sys

from harness.fleet import Agent, free_ports, write
from workloads import target_key

REPLICAS_MAX = 3
KEY = target_key("pool")
# A replica exits when it receives a byte, or when the run has deleted its files.
REPLICA = """import contextlib, os, socket, sys
server = socket.create_server(("127.0.0.1", int(sys.argv[1])))
server.settimeout(1)
while os.path.exists(sys.argv[0]):
    with contextlib.suppress(OSError), server.accept()[0] as client:
        if client.recv(1):
            break
"""


class Pool:
    def __init__(self, fleet):
        self.ports = free_ports(REPLICAS_MAX + 1)
        self.script = write(fleet.home, "replica.py", REPLICA)
        config = write(
            fleet.home,
            "pool.yaml",
            json.dumps(
                {
                    "pools": [
                        {
                            "target": KEY,
                            "port": self.ports[0],
                            "reload": "true",
                            "command": [sys.executable, "-IS", self.script, "{port}"],
                            "nginx": os.path.realpath(write(fleet.home, "nginx/pool.conf", "")),
                        }
                    ]
                }
            ),
        )
        name = f"pool-{self.ports[0]}"
        self.agent = Agent(
            fleet.home,
            name,
            "eu",
            fleet.endpoints(),
            (
                "--config",
                config,
                "--observe-interval",
                "3s",
                "--pki-dir",
                fleet.issue(f"agent/eu/{name}"),
            ),
            hook=(),
        )

    def replicas(self):
        """Returns the ports on which a replica listens."""

        def is_listening(port):
            with socket.socket() as sock:
                return sock.connect_ex(("127.0.0.1", port)) == 0

        return list(filter(is_listening, self.ports))

    @staticmethod
    def crash(port):
        """Makes a replica exit, and waits until it has stopped serving."""
        with socket.create_connection(("127.0.0.1", port), 60) as sock:
            sock.sendall(b"x")
            sock.recv(1)

    def close(self):
        self.agent.kill()
        with contextlib.suppress(FileNotFoundError):
            os.remove(self.script)
