"""Follows the article "Performance as a Declarative Policy: Implementing Intent-Based Scaling
and Circuit-Breaking with OPA" from start to end, with its policies as they are printed.
"""
import itertools
import json
import shutil

from harness.fleet import OK, run_regent, wait_until, write

SCALING = """package scaling

default desired_replicas = input.current_replicas

# Scale up if latency is high
high_latency {
    input.metrics.p99_latency_ms > 1000
}

# Scale up if error rate is high
high_errors {
    input.metrics.error_rate > 0.05
}

desired_replicas = new_replicas {
    high_latency
    new_replicas = input.current_replicas + 1
}

desired_replicas = new_replicas {
    high_errors
    new_replicas = input.current_replicas + 1
}

# Cap at 10
cap = 10 {
    desired_replicas > 10
}
"""
BREAKER = """package circuit_breaker

allow {
    input.metrics.error_rate < 0.10
}

allow {
    input.request.metadata.role == "admin"
}

deny {
    not allow
    reason = "error_rate_too_high"
}
"""
INPUT = {
    "namespace": "production",
    "deployment": "checkout",
    "current_replicas": 3,
    "metrics": {"cpu_avg": 0.75, "memory_avg": 0.60, "p99_latency_ms": 1200, "error_rate": 0.02},
    "time": "2025-03-15T14:30:00Z",
}
TESTS = f"""package scaling

test_high_latency_adds_a_replica {{
    desired_replicas == 4 with input as {json.dumps(INPUT)}
}}
"""
CIRCUIT = "eu/production/circuit/payments"
SLOW = {"target": "checkout", "ok": True, "duration_ms": 1200, "count": 20}
V0 = "--v0-compatible"


def push(fleet, path, *args):
    return fleet.regent("bundle", "push", path, "--region", "eu", *args)


def post(agent, path, body):
    return json.loads(agent.post(path, body)[1] or "{}")


def write_and_push(fleet, folder):
    write(folder, "scaling.rego", SCALING)
    write(folder, "scaling_test.rego", TESTS)
    write(folder, "circuit_breaker.rego", BREAKER)
    assert V0 in push(fleet, folder).err
    # OPA rejects this line too. Without it, the result is undefined, which keeps the size.
    assert "drop this line" in push(fleet, folder, V0).err
    write(
        folder,
        "scaling.rego",
        SCALING.replace("default desired_replicas = input.current_replicas", ""),
    )
    assert run_regent("policy", "test", V0, folder).code == OK
    result = push(fleet, folder, V0)
    assert result.code == OK and "Warning" not in result.err, result


def create_target(fleet, agent):
    spec = "{min: 1, max: 10, replicas: 3, actuator: {agent: n1}, settings: {window: 10s}}"
    agent.observe(3)
    fleet.regent_json("target", "put", "eu/production/deployment/checkout", "-", stdin=spec)


def break_circuit(fleet, agent):
    calls = itertools.count()

    def check(role):
        return post(agent, "/v1/circuits/payments/check", {"request": {"metadata": {"role": role}}})

    def call_until(failing, text, *command):
        """Makes calls, of which `failing` in ten fail, until the command prints `text`."""

        def is_printed():
            agent.outcomes(SLOW)
            for _ in range(20):
                answer = check("guest")
                if answer.get("allow"):
                    ok = next(calls) * 3 % 10 >= failing
                    agent.outcomes(
                        {"circuit": "payments", "ok": ok, "generation": answer["generation"]}
                    )
            return text in fleet.regent(*command, CIRCUIT).out

        wait_until(is_printed, 60, text)

    def put(**spec):
        spec.update(
            service="payments",
            settings={"open_duration": "500ms", "max_open_duration": "500ms", "min_volume": 40},
        )
        fleet.regent_json("circuit", "put", CIRCUIT, "-", stdin=json.dumps(spec))

    history = ("circuit", "history", "--all")
    put(strategy="adaptive")
    call_until(3, "but the adaptive strategy admits the calls", "explain", "circuit")
    put()
    call_until(3, "closed -> open: the error rate", *history)
    assert "as_written, because the policy" in fleet.regent("explain", "circuit", CIRCUIT).out
    call_until(2, "as probes", *history)
    wait_until(
        lambda: not check("guest")["allow"] and check("admin")["allow"],
        30,
        "only administrators pass",
    )
    call_until(0, "probes succeeded, and the outage lasted", *history)


def test_article_from_start_to_end(make_fleet, tmp_path):
    fleet, folder = make_fleet(1, "--scaling-interval", "1s"), str(tmp_path)
    write_and_push(fleet, folder)
    agent = fleet.agent("n1", "eu")

    def desired():
        return post(agent, "/v1/data/scaling/desired_replicas", {"input": INPUT}).get("result")

    wait_until(lambda: desired() == 4, 30, "the OPA API evaluates the article's input")
    create_target(fleet, agent)
    break_circuit(fleet, agent)
    wait_until(
        lambda: agent.outcomes(SLOW) and any(call["desired"] == 4 for call in agent.hook_calls()),
        60,
        "the high latency adds a replica",
    )
    # A new version is replayed on the history, activated, and rolled back.
    write(folder, "circuit_breaker.rego", BREAKER.replace("0.10", "0.12"))

    def replay():
        # The history starts with the first complete interval of ten seconds.
        result = fleet.regent("policy", "replay", folder, "--region", "eu", V0)
        assert result.code == OK or "no metrics are retained" in result.err, result
        return result.code == OK

    wait_until(replay, 30, "the history can be replayed")
    result = push(fleet, folder, V0)
    assert result.code == OK, result
    fleet.regent_json("bundle", "rollback", "--region", "eu")
    assert fleet.regent_json("bundle", "show", "--region", "eu")["version"] == 1


def test_v0_is_accepted_beside_v1_and_in_an_archive(dev, tmp_path):
    folder = str(tmp_path / "policy")
    write(folder, ".manifest", '{"rego_version": 1}')
    write(folder, "circuit_breaker.rego", BREAKER)
    write(
        folder,
        "scaling.rego",
        "package scaling\ndesired_replicas := 2 if input.metrics.cpu_avg > 0.8\n",
    )
    for path in (folder, shutil.make_archive(folder, "gztar", folder)):
        result = push(dev, path, V0)
        assert result.code == OK, result


def test_push_warns_of_rules_that_do_less_than_they_say(dev, tmp_path):
    for rules, warning in (
        ('deny if input.request.metadata.tier == "free"', "c.rego:2: this `deny`"),
        ("open := false\ndeny if input.metrics.error_rate > 0.1", "c.rego:3: this `deny`"),
        ("allow if input.metrics.error_rate < 0.1", "never false"),
        ('open := false\nstrategy := "threshold"', "c.rego:3: only `strategy"),
    ):
        write(str(tmp_path), "c.rego", f"package circuit_breaker\n{rules}\n")
        assert warning in push(dev, str(tmp_path)).err
