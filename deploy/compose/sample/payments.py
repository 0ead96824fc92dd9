"""The shop's dependency. After POST /break, it fails every call until POST /repair."""
import http.server


class Payments(http.server.BaseHTTPRequestHandler):
    is_broken = False

    def do_POST(self):
        if self.path in ("/break", "/repair"):
            Payments.is_broken = self.path == "/break"
        self.send_response(503 if self.path == "/pay" and self.is_broken else 200)
        self.end_headers()

    def log_request(self, *_):
        pass


http.server.ThreadingHTTPServer.request_queue_size = 128
http.server.ThreadingHTTPServer(("", 8000), Payments).serve_forever()
