"""Envoy ext_authz over HTTP and gRPC: an error that a client causes is a denial, because a
proxy may fail open. Also tests decompression bombs on all of the agent's inputs."""
import contextlib
import gzip
import http.client
import re
import socket
import struct

import pytest
from harness.fixtures import running_fleet
from harness.fleet import SLOW, free_port, http_get, make_bundle, wait_until, write

POLICY = """package proxy

default allow := false

allow if {
	not input.parsed_path[0] in {"admin", "echo"}
	not has_negative_product
	not input.truncated_body
	not input.parsed_body.role
	not input.attributes.request.http.headers["x-mode"] == "a,b"
}

allow := false if input.parsed_path == ["conflict"]

allow := {"allowed": true, "headers": {"x-echo": input.parsed_body}} if {
	input.parsed_path == ["echo"]
}

has_negative_product if {
	some a in input.parsed_body
	some b in input.parsed_body
	a * b < 0
}
"""
JSON, FORM = "application/json", "application/x-www-form-urlencoded"
EXPENSIVE = b"[" + b"1," * 5000 + b"1]"
PART = b"--B\r\nContent-Disposition: form-data; name=%s\r\n\r\n\xff\r\n--B--"

# Each row has a request target, a content type, a body, any further headers and the
# expected status.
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
    ("/public", JSON, EXPENSIVE, 413),
    ("/public", "text/plain", b"x" * (5 << 20), 413),
    ("/./admin", JSON, b"", 403),
    ("/public/../admin", JSON, b"", 400),
    ("/admin;a/users", JSON, b"", 400),
    ("/public", "multipart/form-data; boundary=B", PART % b"nick", 200),
    ("/public", "multipart/form-data; boundary=B", PART % b"role", 403),
    ("/public", JSON, b"", "X-Mode: a", "x-mode: b ", 403),
    ("/public", JSON, b"", "X-Mode: b", "x-mode: a", 200),
    ("/public", "text/plain", b"role=1", f"content-type: {FORM}", 400),
    ("/public", FORM, b"a=1", "Content-Encoding: gzip", 400),
    ("/public", FORM, b"a=1", "x-envoy-auth-partial-body: false", 200),
    ("/public", FORM, b"a=1", "x-envoy-auth-partial-body: true", 403),
    ("/public", FORM, b"a&" * 10001, 413),
    ("/conflict", JSON, b"", 403),
    ("/echo", JSON, b'"a"', 200),
    ("/echo", JSON, b'"a\\r\\nb"', 403),
    ("/echo", JSON, b'"%s"' % (b"a" * 300000), 413),
]
DATA, HEADERS, SETTINGS = 0, 1, 4
END_STREAM, END_HEADERS = 1, 4
CHECK = "/envoy.service.auth.v3.Authorization/Check"


def http_status(port, target, content_type, body, *headers):
    """Returns the status of an authorization request over HTTP, or None without one."""
    lines = [
        f"POST /v1/authz{target} HTTP/1.1",
        "Host: 127.0.0.1",
        *headers,
        f"Content-Type: {content_type}",
        f"Content-Length: {len(body)}",
        "",
        "",
    ]
    with socket.create_connection(("127.0.0.1", port), 30 * SLOW) as connection:
        connection.sendall("\r\n".join(lines).encode() + body)
        response = connection.recv(200)
        return int(response.split()[1]) if response else None


def field(number, value):
    """Encodes a length-delimited protobuf field."""
    out, size = bytes([number << 3 | 2]), len(value)
    while size > 127:
        out, size = out + bytes([size & 127 | 128]), size >> 7
    return out + bytes([size]) + value


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">IBBI", len(payload), kind, flags, stream)[1:] + payload


def grpc_call(port, method, message):
    """Sends a compressed message. Returns the response, or None if there is none."""
    headers = {
        ":method": "POST",
        ":scheme": "http",
        ":authority": "127.0.0.1",
        ":path": method,
        "grpc-timeout": "1H",
        "content-type": "application/grpc",
        "grpc-encoding": "gzip",
    }
    block = b"".join(
        bytes([0, len(name)]) + name.encode() + bytes([len(value)]) + value.encode()
        for name, value in headers.items()
    )
    message = gzip.compress(message)
    with socket.create_connection(("127.0.0.1", port), 30 * SLOW) as connection:
        connection.sendall(
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
            + frame(SETTINGS, 0, 0)
            + frame(HEADERS, END_HEADERS, 1, block)
            + frame(DATA, END_STREAM, 1, struct.pack(">BI", 1, len(message)) + message)
        )
        reader = connection.makefile("rb")
        while len(head := reader.read(9)) == 9:
            payload = reader.read(int.from_bytes(head[:3], "big"))
            if head[3] == DATA:
                return payload[5:]
            if head[3] == HEADERS and head[4] & END_STREAM:
                break
    return None


def check(port, request):
    """Returns the HTTP status in the CheckResponse for an encoded HttpRequest."""
    response = grpc_call(port, CHECK, field(1, field(4, field(2, request))))
    assert response, "the call failed"
    # The status is a two-byte varint in denied_response.status.code.
    return 200 if response.startswith(field(1, b"")) else response[9] & 127 | response[10] << 7


def grpc_status(port, target, content_type, body, *headers, raw=False):
    """Sends a Check call. `raw` selects the fields header_map and raw_body."""
    pairs = [line.encode().split(b": ") for line in (f"content-type: {content_type}", *headers)]
    encoded = b"".join(
        field(1 if raw else 3, field(1, name) + field(3 if raw else 2, value))
        for name, value in pairs
    )
    return check(
        port,
        field(4, target.encode())
        + (field(13, encoded) + field(12, body) if raw else encoded + field(11, body)),
    )


@pytest.fixture(scope="module")
def agent(tmp_path_factory):
    folder, port = str(tmp_path_factory.mktemp("authz")), free_port()
    rules = "{rules: [{match: hits, target: web, signal: requests}]}"
    config = write(folder, "agent.yaml", f"sources: {{otlp: {rules}, remote_write: {rules}}}\n")
    with running_fleet(0) as fleet:
        bundle = make_bundle(folder + "/bundle", {"proxy.rego": POLICY})
        fleet.regent_json("bundle", "push", bundle, "--region", "eu")
        node = fleet.agent(
            "node",
            "eu",
            "--authz-decision",
            "proxy/allow",
            "--grpc-address",
            f"127.0.0.1:{port}",
            "--config",
            config,
        )
        node.grpc = port
        wait_for_policy(node)
        yield node


def wait_for_policy(agent):
    wait_until(
        lambda: http_get(agent.http, "/v1/authz/public")[0] == 200, 30, "the policy is loaded"
    )


def test_malformed_or_oversized_request_is_denied(agent):
    for *request, status in REQUESTS:
        label = request[0], request[2][:20], request[3:]
        assert http_status(agent.http, *request) == status, label
        assert grpc_status(agent.grpc, *request) == status, label
        assert grpc_status(agent.grpc, *request, raw=True) == status, label
    for headers in (["Host: other"], ["x-regent-circuit: a", "X-Regent-Circuit: b"]):
        assert http_status(agent.http, "/", JSON, b"", *headers) == 400
    assert grpc_status(agent.grpc, "/", JSON, b"{", "content-length: 9") == 403
    assert grpc_status(agent.grpc, "/", JSON, b"1", "content-length: 1,9") == 400
    assert grpc_status(agent.grpc, "/", JSON, b"", *["a: b"] * 1000) == 413
    assert check(agent.grpc, b"\xff") == 400


def test_request_that_fills_the_http_header_buffer_gets_a_response(agent):
    requests = [
        ("/admin?" + "a&" * 600, JSON, b""),
        ("/echo", JSON, b'"%s"' % (b"a" * 10000), "a: " + "b" * 25000),
    ]
    for n in range(31000, 32600, 40):
        requests += [
            ("/admin", JSON, b"", "a: " + "b" * n),
            ("/admin", JSON, b"", "Cookie: a=" + "b" * (n // 2)),
            ("/admin?" + "a" * n, JSON, b""),
        ]
    for request in requests:
        assert http_status(agent.http, *request) in (403, 413, 414, 431)


def test_slow_evaluation_is_denied_before_the_proxy_times_out(agent):
    # An attempt gets 413 instead if it runs out of fuel before the timer fires.
    wait_until(
        lambda: http_status(agent.http, "/", JSON, EXPENSIVE, "x-envoy-expected-rq-timeout-ms: 1")
        == 429,
        30,
        "the request is denied at its deadline",
    )


def post(agent, path, content_type, body, encoding="gzip"):
    connection = http.client.HTTPConnection("127.0.0.1", agent.http, timeout=30 * SLOW)
    with contextlib.closing(connection):
        connection.request(
            "POST",
            path,
            gzip.compress(body) if encoding == "gzip" else body,
            {"Content-Type": content_type, "Content-Encoding": encoding},
        )
        return connection.getresponse().status


def zeros(n):
    return b'{"input":[' + b"0," * n + b"0]}"


# This Snappy block has a length, one empty time series, and copies of 64 bytes.
EMPTY_SERIES = b"\x82\x80\x80\x02" + b"\x04\x0a\x00" + b"\xfe\x02\x00" * 65536

# Each function sends a decompression bomb and checks the response.
BOMBS = {
    "check_headers": lambda a: check(a.grpc, field(3, b"") * 2000000) == 413,
    "check_json": lambda a: grpc_status(a.grpc, "/", JSON, zeros(2000000)) == 413,
    "check_form": lambda a: grpc_status(a.grpc, "/", FORM, b"a&" * 2000000) == 413,
    "check_path": lambda a: grpc_status(a.grpc, "/a" * 2000000, JSON, b"") == 413,
    "check_binary": lambda a: grpc_status(a.grpc, "/admin", FORM, b"\xff" * 4000000) >= 400,
    "check_metadata": lambda a: grpc_call(
        a.grpc, CHECK, field(1, field(11, field(1, field(2, field(1, b"") * 2000000))))
    ).startswith(field(1, b"\x08\x07")),
    "access_log": lambda a: not grpc_call(
        a.grpc,
        "/envoy.service.accesslog.v3.AccessLogService/StreamAccessLogs",
        field(2, field(1, b"") * 2000000),
    ),
    "otlp": lambda a: post(
        a,
        "/v1/metrics",
        "application/x-protobuf",
        field(1, field(1, field(1, field(2, b"\x18\x00" * 4000000)))),
    )
    == 200,
    "otlp_json": lambda a: post(a, "/v1/metrics", JSON, zeros(4000000)) == 400,
    "otlp_json_at_limit": lambda a: post(a, "/v1/metrics", JSON, zeros(749000)) == 200,
    "remote_write": lambda a: post(
        a, "/api/v1/write", "application/x-protobuf", EMPTY_SERIES, "snappy"
    )
    == 400,
    "opa_json": lambda a: post(a, "/v1/data/x", JSON, zeros(500000)) == 400,
    "opa_yaml": lambda a: post(a, "/v1/data/x", "application/yaml", zeros(500000)) == 400,
    "opa_json_at_limit": lambda a: post(a, "/v1/data/x", JSON, zeros(100000)) == 200,
}


def memory_mib(agent, name):
    with open(f"/proc/{agent.process.pid}/status", encoding="utf-8") as file:
        return int(re.search(name + r":\s+(\d+)", file.read())[1]) >> 10


@pytest.mark.parametrize("name", BOMBS)
def test_decompression_bomb_takes_bounded_memory(agent, name):
    # Sanitizers reserve terabytes of address space, and distort the resident size.
    measurable = memory_mib(agent, "VmSize") < 1 << 20
    # A restart resets the peak, and the receivers' time budget, which the last bomb may have spent.
    agent.kill()
    agent.start()
    wait_for_policy(agent)
    before = memory_mib(agent, "VmHWM")
    as_expected = BOMBS[name](agent)
    growth = memory_mib(agent, "VmHWM") - before
    print(f"{name}: peak memory grew by {growth} MiB")
    assert as_expected and (growth < 64 or not measurable)
