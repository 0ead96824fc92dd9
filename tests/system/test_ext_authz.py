"""Envoy ext_authz over HTTP and gRPC: a request that the client makes unparsable or too
large is denied. Proxies usually fail open, so an agent error would bypass the policy."""
import gzip
import socket
import struct

from fleet import free_port, http_get, make_bundle, wait_until

POLICY = """package proxy

default allow := false

allow if {
	input.parsed_path[0] != "admin"
	not has_negative_product
}

has_negative_product if {
	some a in input.parsed_body
	some b in input.parsed_body
	a * b < 0
}
"""
JSON, FORM = "application/json", "application/x-www-form-urlencoded"

# Each row has a request target, a content type, a body and the expected status.
REQUESTS = [
    ("/public", JSON, b"[1]", 200),
    ("/", JSON, b"", 200),
    ("/public", "Application/JSON", b"[1,-1]", 403),
    ("/public", f"{JSON}; x={FORM}", b"[1,-1]", 403),
    ("/admin/users", JSON, b"", 403),
    ("//admin/users", JSON, b"", 403),
    ("/%2Fadmin/users", JSON, b"", 403),
    ("/admin/%zz", JSON, b"", 400),
    ("/admin%00/users", JSON, b"", 400),
    ("/public\x01", JSON, b"", 400),
    ("/public#/../admin", JSON, b"", 400),
    ("/public?role=%zz", JSON, b"", 400),
    ("/public?a=1;role=admin", JSON, b"", 400),
    ("/public", JSON, b"{", 400),
    ("/public", FORM, b"role=%", 400),
    ("/public", JSON, b"[" * 200 + b"]" * 200, 413),
    ("/public", JSON, b"[" + b"1," * 5000 + b"1]", 413),
    ("/public", "text/plain", b"x" * (5 << 20), 413),
]
DATA, HEADERS, SETTINGS = 0, 1, 4
END_STREAM, END_HEADERS = 1, 4


def http_status(port, target, content_type, body):
    """Returns the status of an authorization request over HTTP."""
    with socket.create_connection(("127.0.0.1", port), 30) as connection:
        connection.sendall(f"POST /v1/authz{target} HTTP/1.1\r\nHost: 127.0.0.1\r\n"
                           f"Content-Type: {content_type}\r\n"
                           f"Content-Length: {len(body)}\r\n\r\n".encode()
                           + body)
        return int(connection.recv(200).split()[1])


def field(number, value):
    """Encodes a length-delimited protobuf field."""
    out, size = bytes([number << 3 | 2]), len(value)
    while size > 127:
        out, size = out + bytes([size & 127 | 128]), size >> 7
    return out + bytes([size]) + value


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">IBBI", len(payload), kind, flags, stream)[1:] + payload


def grpc_status(port, target, content_type, body):
    """Returns the HTTP status in the CheckResponse, or None if the call failed."""
    headers = {":method": "POST", ":scheme": "http", ":authority": "127.0.0.1",
               ":path": "/envoy.service.auth.v3.Authorization/Check",
               "content-type": "application/grpc", "grpc-encoding": "gzip"}
    block = b"".join(bytes([0, len(name)]) + name.encode() + bytes([len(value)])
                     + value.encode() for name, value in headers.items())
    request = (field(3, field(1, b"content-type") + field(2, content_type.encode()))
               + field(4, target.encode()) + field(11, body))
    message = gzip.compress(field(1, field(4, field(2, request))))
    with socket.create_connection(("127.0.0.1", port), 30) as connection:
        connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0)
                           + frame(HEADERS, END_HEADERS, 1, block)
                           + frame(DATA, END_STREAM, 1,
                                   struct.pack(">BI", 1, len(message)) + message))
        reader = connection.makefile("rb")
        while len(head := reader.read(9)) == 9:
            payload = reader.read(int.from_bytes(head[:3], "big"))
            if head[3] == DATA:
                response = payload[5:]
                if response.startswith(field(1, b"")):
                    return 200
                # The status is a two-byte varint in denied_response.status.code.
                return response[9] & 127 | response[10] << 7
            if head[3] == HEADERS and head[4] & END_STREAM:
                break
    return None


def test_malformed_or_oversized_request_is_denied(make_fleet, tmp_path):
    fleet, port = make_fleet(0), free_port()
    bundle = make_bundle(str(tmp_path / "bundle"), {"proxy.rego": POLICY})
    fleet.regent_json("bundle", "push", bundle, "--region", "eu")
    agent = fleet.agent("node", "eu", "--authz-decision", "proxy/allow",
                        "--grpc-address", f"127.0.0.1:{port}")
    wait_until(lambda: http_get(agent.http, "/v1/authz/public")[0] == 200, 30,
               "the policy is loaded")
    for *request, status in REQUESTS:
        label = request[0], request[2][:20]
        assert http_status(agent.http, *request) == status, label
        assert grpc_status(port, *request) == status, label
