"""Serves `kubectl exec` and `kubectl logs` for pod_runner.py.

The API server proxies exec as a WebSocket with the subprotocol v5.channel.k8s.io, in which
the first byte of each message names a stream. There is no terminal.
"""
import base64
import contextlib
import hashlib
import http.server
import itertools
import json
import os
import selectors
import ssl
import struct
import subprocess
import urllib.parse

from linux_namespace import spawn

WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"  # RFC 6455
BINARY, CLOSE, PING, PONG = 2, 8, 9, 10
STDIN, STDOUT, STDERR, STATUS, END_OF_STREAM = 0, 1, 2, 3, 255


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    rbufsize = 0  # A selector cannot see buffered input.

    def do_GET(self):
        url = urllib.parse.urlsplit(self.path)
        action, namespace, name = url.path.split("/")[1:4]
        pod = self.server.find_pod(namespace, name)
        self.close_connection = True
        if pod and action == "containerLogs":
            self.send_response(200)
            self.end_headers()
            self.wfile.write(pod.log_text().encode())
        elif pod and action == "exec":
            with contextlib.suppress(OSError):
                self.execute(pod, urllib.parse.parse_qs(url.query, keep_blank_values=True))
        else:
            self.send_error(404)

    def execute(self, pod, query):
        digest = hashlib.sha1((self.headers["Sec-WebSocket-Key"] + WEBSOCKET_GUID).encode())
        self.send_response(101)
        self.send_header("Connection", "Upgrade")
        self.send_header("Upgrade", "websocket")
        self.send_header("Sec-WebSocket-Accept", base64.b64encode(digest.digest()).decode())
        self.send_header("Sec-WebSocket-Protocol", "v5.channel.k8s.io")
        self.end_headers()
        with pod.popen(
            query["command"],
            bufsize=0,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            stdin=subprocess.PIPE if "input" in query else subprocess.DEVNULL,
        ) as process:
            try:
                self.relay(process)
                code = process.wait()
            finally:
                process.kill()
        status = (
            {"status": "Success"}
            if code == 0
            else {
                "status": "Failure",
                "reason": "NonZeroExitCode",
                "details": {"causes": [{"reason": "ExitCode", "message": str(code % 256)}]},
            }
        )
        self.send_frame(BINARY, bytes([STATUS]) + json.dumps(status).encode())
        self.send_frame(CLOSE, struct.pack(">H", 1000))
        while self.read_frame()[0] != CLOSE:
            pass

    def relay(self, process):
        with selectors.DefaultSelector() as selector:
            for stream, file in enumerate([self.connection, process.stdout, process.stderr]):
                selector.register(file, selectors.EVENT_READ, stream)
            while len(selector.get_map()) > 1:
                for key, _ in selector.select():
                    if key.data == STDIN:
                        self.receive(process)
                    elif data := os.read(key.fd, 32768):
                        self.send_frame(BINARY, bytes([key.data]) + data)
                    else:
                        selector.unregister(key.fileobj)

    def receive(self, process):
        while True:
            opcode, data = self.read_frame()
            if opcode == PING:
                self.send_frame(PONG, data)
            elif opcode == BINARY and data[0] == STDIN:
                process.stdin.write(data[1:])
            elif data == bytes([END_OF_STREAM, STDIN]):
                process.stdin.close()
            if not self.connection.pending():
                return

    def read(self, size):
        data = b""
        while len(data) < size:
            if not (chunk := self.connection.recv(size - len(data))):
                raise ConnectionError
            data += chunk
        return data

    def read_frame(self):
        first, second = self.read(2)
        size = second & 127
        if size >= 126:
            size = int.from_bytes(self.read(2 if size == 126 else 8), "big")
        mask = itertools.cycle(self.read(4))
        return first & 15, bytes(a ^ b for a, b in zip(self.read(size), mask))

    def send_frame(self, opcode, data):
        size = bytes([len(data)]) if len(data) < 126 else struct.pack(">BH", 126, len(data))
        self.wfile.write(bytes([128 | opcode]) + size + data)

    def log_message(self, *_):
        pass


def serve(plane, find_pod):
    """Starts a server on loopback that only the API server may use, and returns it."""
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=plane.ca_file)
    context.load_cert_chain(plane.ca_file, plane.file("server.key"))
    context.verify_mode, context.verify_flags = ssl.CERT_REQUIRED, ssl.VERIFY_DEFAULT
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    server.find_pod = find_pod
    spawn(server.serve_forever)
    return server
