"""The checkout service, for gunicorn. It calls payments through Regent's Python library."""
import json
import pathlib
import random
import time
import urllib.request

import regent

# A release replaces this file, and lets gunicorn reload its workers.
RELEASE = json.loads(pathlib.Path("/etc/checkout.json").read_text(encoding="ascii"))
STARTED = time.monotonic()
COLD_SLOWDOWN = 3


def mean_work_s():
    """A new worker starts cold, and becomes evenly faster until its warm-up ends."""
    age_s = time.monotonic() - STARTED
    coldness = 1 - age_s / RELEASE["warm_up_s"] if age_s < RELEASE["warm_up_s"] else 0
    return RELEASE["mean_work_s"] * (1 + (COLD_SLOWDOWN - 1) * coldness)


@regent.circuit("payments")
def pay():
    urllib.request.urlopen("http://127.0.0.1:7003/", timeout=regent.remaining() or 1).close()


def application(_request, start_response):
    try:
        pay()
        time.sleep(mean_work_s() * random.uniform(0.5, 1.5))
        status = "200 OK"
    except (OSError, regent.RejectedError):
        status = "503 Service Unavailable"
    start_response(status, [("Content-Length", "0")])
    return []
