"""A replica under gunicorn. A call to /?SECONDS takes that long, and uses the share CPU_SHARE of it
as CPU time. The replica fails every call at once while the file FOLDER/PORT.broken exists.
"""
import os
import pathlib
import threading
import time

PATH = pathlib.Path(os.environ["FOLDER"], os.environ["PORT"])
CPU_SHARE, CORES = float(os.environ["CPU_SHARE"]), float(os.environ["CORES"])

PATH.with_suffix(".pid").write_text(str(os.getpid()))
thread = threading.local()


def work(seconds):
    """What gunicorn has used on this thread since the last call counts toward this one's CPU."""
    end, cpu_end = time.monotonic() + seconds, getattr(thread, "cpu_s", 0) + seconds * CPU_SHARE
    while time.thread_time() < cpu_end:
        pass
    thread.cpu_s = time.thread_time()
    time.sleep(max(end - time.monotonic(), 0))


def wsgi(environ, start_response):
    status, body = "200 OK", b""
    if environ["PATH_INFO"] == "/metrics":
        body = f"cpu_seconds_total {time.process_time() / CORES}\n".encode()
    elif PATH.with_suffix(".broken").exists():
        status = "503 Service Unavailable"
    else:
        environ["wsgi.input"].read()
        work(float(environ["QUERY_STRING"]))
    start_response(status, [("Content-Type", "text/plain"), ("Content-Length", str(len(body)))])
    return [body]
