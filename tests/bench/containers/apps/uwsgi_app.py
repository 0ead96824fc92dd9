"""A WSGI application whose calls wait for the requested time, or for a database."""
import _socket  # The module `socket` would double the CPU time of a replica's start.
import os
import time

HEADERS = [("Content-Length", "0"), ("X-Replica", os.uname().nodename)]
DATABASE = os.environ.get("DATABASE_HOST"), int(os.environ.get("DATABASE_PORT", 0))


def query(work_s):
    connection = _socket.socket()
    try:
        connection.connect(DATABASE)
        connection.send(b"%f\n" % work_s)
        connection.recv(1)
    finally:
        connection.close()


def respond(request):
    if not request["QUERY_STRING"]:  # a check
        return "200 OK"
    try:
        (query if DATABASE[0] else time.sleep)(int(request["QUERY_STRING"][3:]) / 1000)
    except OSError:
        return "500 No database"
    return "200 OK"


def application(request, start_response):
    headers = HEADERS + [("Connection", "close")]
    if request["PATH_INFO"] == "/regent-drain" and os.path.exists("/dev/shm/draining"):
        headers.append(("X-Regent-Draining", "1"))
    start_response(respond(request), headers)
    return []
