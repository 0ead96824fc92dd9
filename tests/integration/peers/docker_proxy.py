"""A proxy in front of a real Docker Engine, through which a test sees, delays and fails requests."""
import contextlib
import http.client
import http.server
import re
import socket
import socketserver
import threading

STAT_HEADER = "X-Docker-Container-Path-Stat"


class Proxy(socketserver.ThreadingUnixStreamServer):
    daemon_threads = True
    request_queue_size = 1024  # A full backlog of a Unix socket refuses connections.

    def __init__(self, path, engine_path):
        super().__init__(path, Handler)
        self.engine_path, self.requests = engine_path, []
        self.streams = []  # The requests for statistics that are open.
        # It gets "METHOD PATH", and can block, or return the status with which to refuse.
        self.before = lambda request: None
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def writes(self):
        return [request for request in self.requests if not request.startswith(("GET", "HEAD"))]


class Handler(http.server.BaseHTTPRequestHandler):
    @contextlib.contextmanager
    def forward(self, body):
        connection = http.client.HTTPConnection("localhost")
        with socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.connect(self.server.engine_path)
            connection.request(self.command, self.path, body, dict(self.headers))
            with connection.getresponse() as response:
                yield response

    def answer(self, status, text, stat=""):
        self.send_response(status)
        self.send_header("Content-Length", len(text))
        self.send_header(STAT_HEADER, stat)
        self.end_headers()
        self.wfile.write(text)

    def stream(self, request, response):
        """Passes on the lines of a response, until the test would refuse its request."""
        self.send_response(response.status)
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        self.server.streams.append(request)
        try:
            while (line := response.readline()) and not self.server.before(request):
                self.wfile.write(b"%x\r\n%s\r\n" % (len(line), line))
            self.wfile.write(b"0\r\n\r\n")
        finally:
            self.server.streams.remove(request)

    def do_GET(self):
        body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        request = self.command + " " + re.sub(r"^/v[\d.]+|\?.*", "", self.path)
        self.server.requests.append(request)
        status = self.server.before(request)
        with contextlib.suppress(ConnectionError):  # The test may have ended the plugin.
            if status:
                self.answer(status, b'{"message": "refused"}')
                return
            with self.forward(body or None) as response:
                if request.endswith("/stats"):
                    self.stream(request, response)
                else:
                    stat = response.getheader(STAT_HEADER, "")
                    self.answer(response.status, response.read(), stat)

    do_HEAD = do_POST = do_PUT = do_DELETE = do_GET

    def log_message(self, *args):
        pass
