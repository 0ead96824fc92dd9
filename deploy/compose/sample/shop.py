"""The shop. Each call occupies one of eight workers, and a call to /order also calls payments."""
import contextlib
import http.server
import json
import os
import threading
import time
import urllib.request

WORKERS = threading.Semaphore(8)  # This is the `concurrency` in regent/targets.yaml.
CALL_TIME_S = 0.3


def ask_agent(path, body=None):
    """Sends a request to Regent's agent. The shop keeps working if the agent is down."""
    data = body and json.dumps(body).encode()
    try:
        with urllib.request.urlopen(f"http://agent:7420/v1/{path}", data, timeout=0.5) as response:
            return json.loads(response.read() or "{}")
    except OSError:
        return {}


def pay():
    """Calls payments unless its circuit is open, and reports the outcome to Regent."""
    if not ask_agent("circuits/payments").get("allow", True):
        return "deferred"
    started = time.monotonic()
    try:
        urllib.request.urlopen("http://payments:8000/pay", b"", timeout=1).close()
        ok = True
    except OSError:
        ok = False
    outcome = {"circuit": "payments", "ok": ok, "duration_ms": (time.monotonic() - started) * 1000}
    ask_agent("outcomes", {"outcomes": [outcome]})
    return "paid" if ok else "unpaid"


class Shop(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/regent-drain":  # HAProxy asks whether this container is about to stop.
            self.send_response(200)
            if os.path.exists("/dev/shm/draining"):  # The pre-stop hook in compose.yaml creates it.
                self.send_header("X-Regent-Draining", "1")
            self.end_headers()
            return
        with WORKERS:
            done = time.monotonic() + CALL_TIME_S
            result = pay() if self.path == "/order" else "viewed"
            time.sleep(max(0, done - time.monotonic()))  # This stands for the rest of the work.
        self.respond(200, result)

    def respond(self, status, text):
        with contextlib.suppress(ConnectionError):  # The caller may have left.
            self.send_response(status)
            self.end_headers()
            self.wfile.write(f"{text}\n".encode())

    def log_request(self, *_):
        pass


http.server.ThreadingHTTPServer.request_queue_size = 128
http.server.ThreadingHTTPServer(("", 8000), Shop).serve_forever()
