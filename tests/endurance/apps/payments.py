"""A payment provider, for gunicorn. Regent does not scale it."""
import time


def application(_request, start_response):
    time.sleep(0.05)
    start_response("200 OK", [("Content-Length", "0")])
    return []
