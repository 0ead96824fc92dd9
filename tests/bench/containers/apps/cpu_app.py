"""An HTTP server that uses argv[1] seconds of CPU time per call, including its own overhead.

A pod's capacity therefore follows from its CPU limit on any machine. There is no framework,
because importing one would take most of a minute under that limit.
"""
import contextlib
import socket
import sys
import time

with socket.create_server(("", 8000)) as server:
    while True:
        end = time.thread_time() + float(sys.argv[1])
        with contextlib.suppress(OSError), server.accept()[0] as connection:
            if connection.recv(4096):  # The startup probe sends nothing.
                while time.thread_time() < end:
                    pass
                connection.sendall(b"HTTP/1.0 200 OK\r\n\r\n")
