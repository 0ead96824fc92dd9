#!/usr/bin/env python3
"""One replica of the service in bench_live.py: an HTTP server with a fixed number of workers
and a bounded queue.

    live_replica.py PORT

It listens START_S after its start, and serves 10 requests/s. A request that finds the queue
full gets a 503. The workers sleep instead of computing, so that their capacity does not depend
on the machine. After SIGTERM the replica fails its health check, drains and exits.
"""
import concurrent.futures
import http.server
import random
import signal
import sys
import threading
import time

START_S, DRAIN_S = 5, 3
WORKERS, SERVICE_S, QUEUE = 2, 0.2, 10  # A full queue is a wait of one second.
BUCKETS = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, float("inf"))

workers = concurrent.futures.ThreadPoolExecutor(WORKERS)
places = threading.Semaphore(WORKERS + QUEUE)
stopping = threading.Event()
lock = threading.Lock()
counts = dict.fromkeys(BUCKETS, 0)
totals = {"busy": 0.0, "elapsed": 0.0}


def serve():
    """Serves one request and returns its status."""
    if not places.acquire(blocking=False):
        return 503
    begin, work_s = time.monotonic(), SERVICE_S * random.uniform(0.5, 1.5)
    workers.submit(time.sleep, work_s).result()
    places.release()
    elapsed_s = time.monotonic() - begin
    with lock:
        totals["busy"] += work_s / WORKERS
        totals["elapsed"] += elapsed_s
        for bound in BUCKETS:
            counts[bound] += elapsed_s <= bound
    return 200


def metrics():
    with lock:
        lines = [
            f'http_request_duration_seconds_bucket{{le="{bound}"}} {n}'.replace("inf", "+Inf")
            for bound, n in counts.items()
        ]
        lines.append(f"http_request_duration_seconds_sum {totals['elapsed']}")
        lines.append(f"workers_busy_seconds_total {totals['busy']}")
    lines.append(f"process_cpu_seconds_total {time.process_time()}")
    return "\n".join(lines) + "\n"


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/metrics":
            status, body = 200, metrics()
        elif self.path == "/health":
            status, body = 503 if stopping.is_set() else 200, ""
        else:
            status, body = serve(), ""
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128


def main():
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    if stopping.wait(START_S):
        return
    server = Server(("127.0.0.1", int(sys.argv[1])), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    stopping.wait()
    time.sleep(DRAIN_S)


if __name__ == "__main__":
    main()
