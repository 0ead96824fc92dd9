"""Runs a proxy with the output of `regent integrate`, in front of a scriptable service."""
import collections
import http.client
import http.server
import os
import pathlib
import re
import shutil
import threading
import time
import urllib.parse

from harness import peers
from harness.fleet import OK, SLOW, SOURCE, Process, free_port, run_regent, write

Response = collections.namedtuple("Response", "status headers body")


class Handler(http.server.BaseHTTPRequestHandler):
    """Echoes the body. The query sets the `status` (0 resets) of the first `times` attempts
    and Retry-After (`after`), or makes the response wait (`hold`)."""

    def do_GET(self):
        query = dict(urllib.parse.parse_qsl(self.path.partition("?")[2]))
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        attempts = self.server.attempts.setdefault(self.path, [])
        attempts.append(time.monotonic())
        status = self.server.status
        if len(attempts) <= int(query.get("times", len(attempts))):
            status = int(query.get("status", status))
            if "hold" in query:
                self.server.release.wait(120 * SLOW)
        if status:
            self.send_response_only(status)
            if "after" in query:
                self.send_header("Retry-After", query["after"])
            self.send_header("Content-Length", len(body))
            self.end_headers()
            self.wfile.write(body)

    do_POST = do_GET


class Service(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self):
        super().__init__(("127.0.0.1", free_port()), Handler)
        self.status, self.attempts, self.release = 200, {}, threading.Event()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def handle_error(self, request, client_address):
        """Ignores connections that the proxy has closed after a timeout."""

    def close(self):
        self.release.set()
        self.shutdown()
        self.server_close()


class Proxy(Process):
    """One proxy and its service. `changes` maps text in the configuration to replacements.
    `example` names a file in contrib/integrations/envoy that replaces the generated configuration.
    """

    def __init__(
        self, kind, folder, circuit, agent_port, changes=(), service=None, example=None, target=None
    ):
        program = (
            peers.peer(kind)
            if kind == "envoy"
            else shutil.which(kind, path="/usr/sbin") or peers.installed(kind)
        )
        super().__init__(kind, [], os.path.join(folder, f"{kind}.log"))
        self.service, self.admin = service or Service(), free_port()
        result = run_regent(
            "integrate",
            kind,
            "--circuit",
            circuit,
            "--listen",
            f"127.0.0.1:{self.http}",
            "--upstream",
            f"localhost:{self.service.server_port}",
            "--agent",
            f"127.0.0.1:{agent_port}",
            *(["--target", target, "--metrics", f"127.0.0.1:{self.admin}"] if target else []),
        )
        assert result.code == OK, result
        text = result.out
        if example:
            values = {
                "payments": circuit,
                "10000": self.http,
                "8080": self.service.server_port,
                "7421": agent_port,
            }
            text = pathlib.Path(SOURCE, "contrib/integrations/envoy", example).read_text("utf-8")
            text = re.sub("|".join(values), lambda match: str(values[match[0]]), text)
        for old, new in dict(changes).items():
            assert old in text, old
            text = text.replace(old, new)
        if kind == "nginx":  # The default directories belong to the system's nginx.
            text = text.replace(
                "http {",
                "http {"
                + "".join(
                    f"{name}_temp_path {folder}/{name};"
                    for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
                ),
            )
        path = write(folder, f"{kind}.yaml" if kind == "envoy" else f"{kind}.conf", text)
        self.argv = [
            program,
            *{
                "envoy": [
                    "-c",
                    path,
                    "--concurrency",
                    "1",
                    "--disable-hot-restart",
                    "-l",
                    "warn",
                    "--config-yaml",
                    "admin: {address: {socket_address: "
                    f"{{address: 127.0.0.1, port_value: {self.admin}}}}}}}",
                ],
                "nginx": ["-c", path, "-g", f"daemon off; master_process off; pid {folder}/pid;"],
                "haproxy": ["-f", path, "-db", "-n", "200"],
            }[kind],
        ]

    def request(self, path="/", body=None, headers=()):
        """Sends a GET, or a POST with a body. The status is 0 without a response."""
        connection = http.client.HTTPConnection("127.0.0.1", self.http, timeout=60 * SLOW)
        try:
            connection.request("POST" if body else "GET", path, body, dict(headers))
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read())
        except OSError:
            return Response(0, {}, b"")
        finally:
            connection.close()

    def close(self):
        self.kill()
        self.service.close()
