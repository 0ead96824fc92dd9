"""A WSGI application whose calls compute for the requested time, including the server's overhead.

A pod's capacity therefore follows from its CPU limit on any machine. The environment describes
what else happens in the pod; cpu_surge/scenarios.py has the values.

    BEGIN, STARTUP_S          Pods created after BEGIN load for STARTUP_S. Events start at BEGIN.
    JOB_S, JOB_PERIOD_S       A second process computes for JOB_S in each period.
    DOWNLOAD_FROM             Meanwhile, it reads from port 9000 of this host.
    PAUSE_S, PAUSE_PERIOD_S   The server computes for PAUSE_S instead of serving, at random times.
    COLD_S                    Calls cost three times as much at first, which fades over this time.
"""
import _socket  # The module `socket` would double the CPU time of a replica's start.
import math
import os
import time

HEADERS = [("Connection", "close"), ("x-replica", os.uname().nodename)]
CREATED = os.stat("/created").st_mtime


def setting(name):
    return float(os.environ.get(name, 0))


def compute_until(end, clock=time.time):
    while clock() < end:
        pass


def run_job(end):
    if "DOWNLOAD_FROM" not in os.environ:
        compute_until(end)
        return
    connection = _socket.socket()
    connection.connect((os.environ["DOWNLOAD_FROM"], 9000))
    while time.time() < end:
        connection.send(b"?")
        connection.recv(65536)
        compute_until(min(time.time() + 0.1, end))
    connection.close()


def run_jobs():
    """Runs a job at the same moments in all pods, as cron does."""
    while True:
        time.sleep(max(setting("BEGIN") - 1 - time.time(), 0))
        time.sleep((setting("BEGIN") - time.time()) % setting("JOB_PERIOD_S"))
        run_job(time.time() + setting("JOB_S"))


def next_pause():
    if not setting("PAUSE_S"):
        return math.inf
    period_s = setting("PAUSE_PERIOD_S")
    return max(time.time(), setting("BEGIN")) + 2 * period_s * os.urandom(1)[0] / 255


def application(request, start_response):
    global pause_at, used_s
    if time.time() > pause_at:
        compute_until(time.time() + setting("PAUSE_S"))
        pause_at, used_s = next_pause(), time.thread_time()
    work_s = float(request["QUERY_STRING"][3:] or 0) / 1000
    if COLD_S:
        work_s *= 1 + 2 * math.exp((LOADED - time.time()) / COLD_S)
    compute_until(used_s + work_s, time.thread_time)
    used_s = time.thread_time()
    start_response("200 OK", HEADERS)
    return []


if CREATED > setting("BEGIN"):
    time.sleep(max(CREATED + setting("STARTUP_S") - time.time(), 0))
if setting("JOB_S") and os.fork() == 0:
    run_jobs()
LOADED, COLD_S = time.time(), setting("COLD_S")
pause_at, used_s = next_pause(), time.thread_time()
