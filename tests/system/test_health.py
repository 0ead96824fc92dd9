"""Tests the health model with real faults: regent status, regent_problems and /health."""
import contextlib
import ctypes
import glob
import json
import os
import subprocess

from harness.fleet import FAILED, OK, HttpServer, free_port, http_get, wait_until


def causes(controller):
    """Returns the cause of each problem of an object, by the object's name and the type."""
    return {
        (p["key"].split("/")[-1], p["type"]): p["cause"]
        for p in controller.status().get("problems", [])
        if "key" in p
    }


def test_faults_are_named_until_they_are_fixed(make_fleet, tmp_path, request):
    prometheus, fixed = HttpServer(), tmp_path / "fixed"
    request.addfinalizer(prometheus.close)
    prometheus.status = 400
    prometheus.body = b'{"status":"error","errorType":"bad_data","error":"unclosed parenthesis"}'
    fleet = make_fleet(0, "--scaling-interval", "1s", "--prometheus-url", prometheus.url[:-1])
    c = fleet.any()
    wait_until(lambda: c.status().get("health") == "healthy", 30, c.status)

    def failing(flag, error):
        return (
            flag,
            "/bin/sh",
            "-c",
            f"test -e {fixed} && exec echo '{{\"replicas\":2}}'; echo {error} >&2; exit 3",
        )

    def put(name, **spec):
        c.regent_json(
            "target",
            "put",
            f"eu/shop/deployment/{name}",
            "-",
            stdin=json.dumps({"min": 2, "max": 2, "replicas": 2, **spec}),
        )

    def respond(value):
        prometheus.status, prometheus.body = (
            200,
            json.dumps(
                {"status": "success", "data": {"resultType": "scalar", "result": [0, value]}}
            ).encode(),
        )

    fleet.agent("n1", "eu", *failing("--scale-command", "no capacity"), hook=())
    agent = fleet.agent("n2", "eu", *failing("--observe-command", "no inventory"), hook=())
    put("hook", actuator={"agent": "n1"})
    put("hookless", actuator={"agent": "n2"})
    put("observer", actuator={"agent": "n2"}, mode="observe")
    put("typo", actuator={"agent": "n9"})
    put("labels", actuator={"labels": {"pool": "gpu"}})
    put("unset")
    put("query", mode="observe", metrics=[{"name": "error_rate", "query": "sum(errors"}])
    fleet.agent("n3", "eu").observe(0)
    put(
        "zero",
        min=0,
        mode="observe",
        actuator={"agent": "n3"},
        metrics=[{"name": "request_rate", "query": "sum("}],
    )
    put("slow", mode="observe", slo={"p99_latency": "100ms"})
    c.regent_json(
        "circuit",
        "put",
        "eu/shop/circuit/pay",
        "-",
        stdin="service: pay\nmode: observe\nsettings: {window: 10s}\n",
    )
    c.regent_json("circuit", "put", "eu/shop/circuit/idle", "-", stdin="service: idle\n")
    expected = {
        ("hook", "actuator_failing"): "exit status 3: no capacity",
        ("hookless", "actuator_missing"): "n2 has no scale hook",
        ("observer", "actuator_failing"): "no inventory",
        ("typo", "actuator_missing"): "No agent n9",
        ("labels", "actuator_missing"): "gpu",
        ("unset", "actuator_missing"): "no actuator",
        ("query", "query_failing"): "unclosed parenthesis",
        ("zero", "query_failing"): "unclosed parenthesis",
        ("slow", "target_at_max"): "the SLO is 100 ms",
        ("pay", "high_error_rate"): "14% of",
    }

    def all_are_named():
        agent.outcomes(
            {"circuit": "pay", "ok": True, "duration_ms": 5, "count": 86},
            {"circuit": "pay", "ok": False, "duration_ms": 5, "count": 14},
            {"target": "slow", "ok": True, "duration_ms": 900, "count": 50},
        )
        found = causes(c)
        return all(text in found.get(key, "") for key, text in expected.items())

    wait_until(all_are_named, 90, lambda: causes(c))
    wait_until(
        lambda: (text := c.regent("status")).code == FAILED
        and text.out.startswith("Critical")
        and "no capacity" in text.out,
        30,
        c.status,
    )
    assert c.metric('regent_problems{type="actuator_missing",severity="warning"}') > 0
    assert "No agent n9" in c.regent("status", "--json").out
    assert "n9" in c.regent("explain", "target", "eu/shop/deployment/typo").out

    respond("0.14")
    fixed.touch()
    for name in ("hookless", "typo", "labels", "unset"):
        put(name, actuator={"agent": "n1"})
    for name in ("slow", "zero"):
        c.regent_json("target", "delete", f"eu/shop/deployment/{name}")
    wait_until(lambda: ("query", "high_error_rate") in causes(c), 60, c.status)
    respond("0")
    wait_until(lambda: c.regent("status").code == OK, 120, c.status)


@contextlib.contextmanager
def database_locked(controller):
    """Holds LMDB's write lock, which blocks the applier as a hung disk would."""
    lmdb, env, txn = ctypes.CDLL("liblmdb.so.0"), ctypes.c_void_p(), ctypes.c_void_p()
    (path,) = glob.glob(f"{controller.folder}/**/data.mdb", recursive=True)
    assert lmdb.mdb_env_create(ctypes.byref(env)) == 0
    assert lmdb.mdb_env_open(env, os.path.dirname(path).encode(), 0, 0o600) == 0
    assert lmdb.mdb_txn_begin(env, None, 0, ctypes.byref(txn)) == 0
    try:
        yield
    finally:
        lmdb.mdb_txn_abort(txn)
        lmdb.mdb_env_close(env)


def is_serving(port):
    response = subprocess.run(
        [
            "curl",
            "-sS",
            "--noproxy",
            "*",
            "--http2-prior-knowledge",
            "--data-binary",
            "@-",
            "-H",
            "content-type: application/grpc",
            f"http://127.0.0.1:{port}/grpc.health.v1.Health/Check",
        ],
        input=bytes(5),
        capture_output=True,
        timeout=60,
        check=True,
    ).stdout
    return {1: True, 2: False}[response[-1]]


def test_stalled_controller_is_live_but_not_ready(make_fleet):
    grpc = free_port()
    c = make_fleet(1, "--grpc-address", f"127.0.0.1:{grpc}").any()
    with database_locked(c):

        def is_unready():
            c.regent("circuit", "put", "eu/a/circuit/b", "-", stdin="service: b\n", timeout="2s")
            status, body = http_get(c.http, "/health")
            return status == 503 and "writes do not finish" in body

        wait_until(is_unready, 90, "/health fails")
        wait_until(lambda: http_get(c.http, "/health?live")[0] == 200, 30, "it is live")
        assert not is_serving(grpc)
        c.wait_metric('regent_problems{type="decisions_stalled",severity="critical"}', bool)
    wait_until(
        lambda: http_get(c.http, "/health")[0] == 200
        and is_serving(grpc)
        and c.regent("status").code == OK,
        60,
        c.status,
    )


def test_quorum_that_one_node_can_end_is_reported_until_a_member_moves(make_fleet):
    def causes_of_risk():
        problems = fleet.any().status().get("problems", [])
        return " ".join(p["cause"] for p in problems if p["type"] == "quorum_at_risk")

    def move(member, node):
        member.stop()
        member.argv[member.argv.index("--node-name") + 1] = node
        member.start()

    fleet = make_fleet(3, "--node-name", "a")
    wait_until(lambda: "3 of the 3" in causes_of_risk(), 30, causes_of_risk)
    move(fleet.controllers[1], "b")
    wait_until(lambda: "2 of the 3" in causes_of_risk(), 30, causes_of_risk)
    move(fleet.controllers[2], "c")
    wait_until(lambda: fleet.any().status().get("health") == "healthy", 30, causes_of_risk)
