"""Prepares a root in new mount and network namespaces, and serves DNS and HTTPS there.

    unshare -rmn empty_host.py ROOT CERTIFICATE KEY

Every name resolves to 127.0.0.1. It prints a line when it is ready, and ends with its input.
"""
import fcntl
import http.server
import socket
import ssl
import struct
import subprocess
import sys
import threading

SIOCSIFFLAGS, IFF_UP = 0x8914, 1  # See netdevice(7).


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(204)
        self.end_headers()


def serve_dns(server):
    """Answers queries for A records (RFC 1035, section 4.1), and others with no record."""
    while True:
        query, client = server.recvfrom(512)
        question = query[12 : query.index(0, 12) + 5]
        is_a = question[-4:-2] == b"\0\1"
        record = struct.pack("!HHHIH4B", 0xC00C, 1, 1, 60, 4, 127, 0, 0, 1)
        header = query[:2] + struct.pack("!5H", 0x8180, 1, is_a, 0, 0)
        server.sendto(header + question + record * is_a, client)


def main(root, certificate, key):
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
    for name in "proc", "dev":
        subprocess.run(["mount", "--rbind", f"/{name}", f"{root}/{name}"], check=True)
    dns = socket.socket(type=socket.SOCK_DGRAM)
    dns.bind(("127.0.0.1", 53))
    threading.Thread(target=serve_dns, args=[dns], daemon=True).start()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    https = http.server.HTTPServer(("127.0.0.1", 443), Handler)
    https.socket = context.wrap_socket(https.socket, server_side=True)
    threading.Thread(target=https.serve_forever, daemon=True).start()
    print("ready", flush=True)
    sys.stdin.read()


if __name__ == "__main__":
    main(*sys.argv[1:])
