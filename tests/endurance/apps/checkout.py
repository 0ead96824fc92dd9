"""The checkout service, for gunicorn. It calls payments through Regent's Python library."""
import pathlib
import random
import time
import urllib.request

import regent

# A release replaces this file, and lets gunicorn reload its workers.
MEAN_WORK_S = float(pathlib.Path("/etc/checkout-work-s").read_text(encoding="ascii"))


@regent.circuit("payments")
def pay():
    urllib.request.urlopen("http://127.0.0.1:7003/", timeout=regent.remaining() or 1).close()


def application(_request, start_response):
    try:
        pay()
        time.sleep(MEAN_WORK_S * random.uniform(0.5, 1.5))
        status = "200 OK"
    except (OSError, regent.RejectedError):
        status = "503 Service Unavailable"
    start_response(status, [("Content-Length", "0")])
    return []
