"""Tests the output of `regent integrate` with the real Envoy, nginx and HAProxy.

The proxies fail open whenever the agent stalls, so every expectation that needs the agent is
repeated until it holds.
"""
import concurrent.futures
import itertools
import json
import os
import re
import shutil
import signal

import pytest
from harness import peers
from harness.fleet import (
    SOURCE,
    USAGE,
    code_blocks,
    free_port,
    http_get,
    make_bundle,
    run_regent,
    wait_until,
)
from harness.guide_reader import GuideReader
from harness.proxy_helpers import Proxy

KINDS = ("envoy", "nginx", "haproxy")
AMPLE_BUDGET = {"ratio": 1, "min_per_second": 100}
each_proxy = pytest.mark.parametrize("proxy", KINDS, indirect=True)
only_envoy = pytest.mark.parametrize("proxy", ["envoy"], indirect=True)
except_nginx = pytest.mark.parametrize("proxy", ["envoy", "haproxy"], indirect=True)
serial = itertools.count()


class GuardedProxy(Proxy):
    """A proxy with a circuit of the same name."""

    def __init__(self, kind, folder, fleet, agent):
        # Without the change, the default timeout could pass for the policy's.
        changes = {
            "envoy": {"per_try_timeout: 15s": "per_try_timeout: 3600s"},
            "haproxy": {"server 15s": "server 1h"},
        }.get(kind, {})
        super().__init__(kind, folder, kind, agent.grpc if kind == "envoy" else agent.http, changes)
        self.fleet, self.agent, self.key = fleet, agent, f"eu/shop/circuit/{kind}"

    def configure(self, **settings):
        custom = {"serial": next(serial)}
        self.fleet.regent_json(
            "circuit",
            "put",
            self.key,
            "-",
            stdin=json.dumps(
                {
                    "service": self.name,
                    "settings": {"min_volume": 20, "open_duration": "1s", "ramp_step_duration": 0},
                    "custom": custom,
                    **settings,
                }
            ),
        )
        wait_until(
            lambda: self.state().get("settings", {}).get("custom") == custom,
            60,
            "the agent has the settings",
        )

    def force(self, state):
        self.fleet.regent_json("circuit", "override", self.key, state)
        wait_until(lambda: self.state().get("reason") == f"forced {state}", 60, state)
        self.expect("", *((503, 0) if state == "open" else (200, 1)))

    def state(self):
        return self.agent.peek(self.name)

    def expect(self, query, status, n_attempts, **kwargs):
        """Waits for a request with this result. Returns its response and the attempts' times."""
        seen = []

        def attempt():
            path = f"/a%2Fb//{next(serial)}?{query}"
            response = self.request(path, **kwargs)
            times = self.service.attempts.get(path, [])
            seen.append((response.status, len(times)))
            return seen[-1] == (status, n_attempts) and (response, times)

        return wait_until(attempt, 60, lambda: f"{query}: {seen[-3:]} {self.log_text()[-2000:]}")


@pytest.fixture(scope="module")
def get_proxy(dev, tmp_path_factory):
    folder, port, running = str(tmp_path_factory.mktemp("proxies")), free_port(), {}
    dev.regent_json("bundle", "push", make_bundle(folder + "/eu"), "--region", "eu")
    agent = dev.agent("n1", "eu", "--grpc-address", f"127.0.0.1:{port}")
    agent.grpc = port

    def get(kind):
        if kind not in running:
            running[kind] = GuardedProxy(kind, folder, dev, agent).start()
            running[kind].expect("", 200, 1)  # The circuit does not exist yet.
        return running[kind]

    yield get
    for process in running.values():
        process.close()


@pytest.fixture
def proxy(request, get_proxy):
    result = get_proxy(request.param)
    result.service.release.clear()
    result.configure()
    result.force("closed")
    yield result
    result.service.status = 200
    result.service.release.set()


# These wrappers name the default addresses, so that GuideReader can replace their ports.
GUIDE_PRELUDE = """\
integrate() {
    command regent integrate "$@" --listen 127.0.0.1:10000 --upstream 127.0.0.1:8080 \\
        --agent 127.0.0.1:$([ "$1" = envoy ] && echo 7421 || echo 7420)
}
haproxy() { exec haproxy "$@" -n 200; }
envoy() { exec "$PROXY" "$@" --concurrency 1 --disable-hot-restart -l warn; }
"""


@pytest.mark.parametrize("kind", ["haproxy", "envoy"])
def test_example_of_the_guide_rejects_calls_while_the_service_is_down(kind):
    program = (
        peers.peer(kind)
        if kind == "envoy"
        else shutil.which(kind, path="/usr/sbin") or peers.installed(kind)
    )
    with GuideReader("proxies", {"PROXY": program}, (7421, 8080, 10000), GUIDE_PRELUDE) as reader:
        start_regent, start_proxy, call = reader.blocks("sh")
        (rejection,) = reader.blocks("text")
        if kind == "envoy":
            start_agent, start_proxy, *_ = code_blocks("src/docs/guides/proxies.md", "sh", "Envoy")
            start_regent = re.sub(r"(?m)^regent-agent .*\n", start_agent, start_regent)
            rejection = rejection.partition("\n\n")[0]  # Envoy's body is JSON.
        start_service = "python3 -m http.server 8080 --bind 127.0.0.1 & echo $! >service.pid"
        reader.run(start_service)
        reader.run(start_regent)
        reader.run(start_proxy.replace("regent integrate", "integrate"))
        reader.wait_for(call, "200 OK")
        reader.run("kill $(cat service.pid)")
        reader.wait_for(call, rejection)
        reader.run(start_service)
        reader.wait_for(f"{call}regent explain circuit payments", "200 OK\npayments: closed")


@pytest.mark.main_path
def test_shipped_envoy_configuration_is_the_generated_one():
    with open(
        os.path.join(SOURCE, "contrib/integrations/envoy/envoy.yaml"), encoding="utf-8"
    ) as file:
        assert file.read() == run_regent("integrate", "envoy", "--circuit", "payments").out


@pytest.mark.parametrize(
    "args",
    [
        "nginx",
        "apache --circuit a",
        "nginx --circuit a;b",
        "nginx --circuit a/",
        "envoy --circuit a --listen 80",
        "envoy --circuit a --listen name:80",
        "nginx --circuit a --upstream a;b:80",
        "nginx --circuit a --upstream a:65536",
        "nginx --circuit a --listen 127.0.0.1:8080",
        "nginx --circuit a --agent 192.0.2.1:7420",
        "nginx --circuit a --target a",
        "envoy --circuit a --target a --metrics 0.0.0.0:8405",
        "envoy --circuit a --target a --replicas a:80 --concurrency 4",
        "envoy --circuit a --access-control",
        "nginx --circuit a --gateway a/b=c",
        "istio --circuit a",
        "istio --listen 127.0.0.1:10000",
        "istio --access-control",
        "istio --gateway istio=ingress",
        "istio --gateway a/b",
        "istio --gateway A/b=c",
        "istio --gateway a/b=c,d=e",
        'istio --gateway a/b="c',
        "istio --agent 127.0.0.1:7421",
        "istio --agent regent-node-agent.regent:7421",
        "istio --agent regent-node-agent.regent.svc.:7421",
        "haproxy --circuit a --concurrency 4",
        "haproxy --target a --upstream a:80 --concurrency 4",
        "haproxy --target a --replicas 192.0.2.1:80 --concurrency 4",
        "haproxy --target a --replicas localhost:80 --concurrency 4",
        "haproxy --target a --replicas a:80",
        "haproxy --target a;b --replicas /a",
        "haproxy --target a --replicas /a#b",
        "haproxy --target a --replicas /a --concurrency 4",
        "haproxy --target a --replicas /a --client-timeout 0",
    ],
)
def test_invalid_arguments_print_no_configuration(args):
    result = run_regent("integrate", *args.split())
    assert (result.code, result.out) == (USAGE, "")


@pytest.mark.parametrize(
    ("socket", "state"),
    [
        ("/run/haproxy/regent.sock", "/run/regent-agent/haproxy/web.state"),
        ("/var/lib/haproxy/stats", "/run/regent-agent/haproxy/web.state"),
        ("/run/web.sock", "/run/regent-agent/haproxy/web.state"),
        ("/var/run/web.sock", "/run/regent-agent/haproxy/web.state"),
        ("/run/user/1000/web.sock", "/run/user/1000/web.sock.web.state"),
        ("/tmp/web.sock", "/tmp/web.sock.web.state"),
    ],
)
def test_state_file_is_where_the_agent_can_write(socket, state):
    config = run_regent("integrate", "haproxy", "--target", "web", "--replicas", socket).out
    assert set(re.findall(r"\S+\.state$", config, re.M)) == {state}


@each_proxy
def test_responses_and_bodies_pass_unchanged(proxy):
    for status in (200, 401, 403, 429, 500, 503):
        body = os.urandom(2 << 20 if status == 200 else 100)
        response, _ = proxy.expect(f"status={status}&after=7", status, 1, body=body)
        assert response.body == body and response.headers.get_all("Retry-After") == ["7"]


@each_proxy
def test_policy_sees_overload_and_attempts(proxy):
    def is_visible():
        proxy.request("/?status=503&after=1")
        proxy.request("/?status=502")
        now = proxy.fleet.regent_json("explain", "circuit", proxy.key).get("now", {})
        metrics = now.get("input", {}).get("metrics", {})
        return metrics.get("overload_rate") and bool(metrics.get("retry_rate")) == (
            proxy.name == "envoy"
        )

    proxy.configure(retries=1)
    wait_until(is_visible, 60, "the policy's input has the outcomes")


@each_proxy
def test_client_headers_have_no_effect(proxy):
    headers = {
        "x-regent-circuit": "other",
        "x-regent-retry-after": "9",
        "Host": "a.example",
        "Origin": "http://b.example",
        "x-envoy-retry-on": "5xx",
        "x-envoy-max-retries": "3",
        "x-envoy-internal": "true",
        "x-forwarded-for": "10.0.0.1",
    }
    proxy.expect("status=500", 500, 1, headers=headers)
    proxy.force("open")
    response, _ = proxy.expect("circuit=other", 503, 0, headers=headers, body=b"x")
    assert int(response.headers["Retry-After"]) >= 1
    if proxy.name != "envoy":
        assert response.headers["X-Regent-Reason"] == "forced open"


@except_nginx
def test_timeout_follows_the_settings(proxy):
    proxy.configure(timeout="100ms")
    with concurrent.futures.ThreadPoolExecutor(256) as pool:
        calls = []
        try:
            wait_until(
                lambda: calls.append(pool.submit(proxy.request, "/?hold=1"))
                or any(c.done() and c.result().status == 504 for c in calls),
                60,
                "a timeout",
            )
        finally:
            proxy.service.release.set()


@except_nginx
def test_concurrency_limit_follows_the_settings(proxy):
    path = f"/{next(serial)}?hold=1"
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        calls = []
        try:
            # A call ends early if the previous test's timeout still applies.
            def is_rejected():
                calls[:] = [call for call in calls if not call.done()]
                calls.extend(pool.submit(proxy.request, path) for _ in range(2 - len(calls)))
                response = proxy.request()
                return (response.status, response.headers.get("Retry-After")) == (503, "1")

            proxy.configure(max_concurrency=2)
            wait_until(is_rejected, 60, "a third call is rejected")
            proxy.configure(max_concurrency=3)
            proxy.expect("", 200, 1)
        finally:
            proxy.service.release.set()


@only_envoy
def test_retries_follow_conditions_and_idempotency(proxy):
    proxy.configure(retries=2, retry_budget=AMPLE_BUDGET)
    proxy.expect("status=503", 503, 3)
    proxy.expect("status=0&times=1", 200, 2)
    proxy.expect("status=500", 500, 1)
    proxy.expect("status=503&after=0", 503, 1)
    proxy.expect("status=503", 503, 1, body=b"x")
    proxy.expect("status=503", 503, 3, body=b"x", headers={"Idempotency-Key": "k"})
    proxy.configure(
        retries={"max": 1, "on": ["5xx", "overload"], "non_idempotent": True, "backoff": "7ms"},
        retry_budget=AMPLE_BUDGET,
    )
    proxy.expect("status=500", 500, 2, body=b"x")
    proxy.expect("status=429&after=11", 429, 1)
    proxy.expect("status=202&after=1", 202, 1)
    _, times = proxy.expect("status=429&after=1&times=1", 200, 2)
    assert times[1] - times[0] >= 0.9
    wait_until(
        lambda: "base_retry_backoff_ms" in http_get(proxy.admin, "/runtime")[1],
        60,
        "Envoy has the backoff",
    )


@only_envoy
def test_attempt_that_times_out_is_retried(proxy):
    proxy.configure(
        timeout="1m", retries={"max": 1, "per_try_timeout": "300ms"}, retry_budget=AMPLE_BUDGET
    )
    proxy.expect("hold=1&times=1", 200, 2)


@only_envoy
def test_retry_budget_limits_attempts(proxy):
    def is_within_budget():
        path = f"/{next(serial)}?status=503"
        for _ in range(100):
            proxy.request(path)
        return 105 <= len(proxy.service.attempts[path]) <= 115

    proxy.configure(retries=3, retry_budget=0.1)
    wait_until(is_within_budget, 120, "about 1.1 attempts per request")


@each_proxy
def test_unenforced_setting_is_logged_once(proxy):
    setting = "retries.max_backoff" if proxy.name == "envoy" else "retry_budget"
    line = f"proxy={proxy.name} setting={setting}"
    proxy.configure(retries={"max": 1, "max_backoff": "99ms"})
    wait_until(lambda: proxy.request() and line in proxy.agent.log_text(), 60, line)
    proxy.request()
    assert proxy.agent.log_text().count(line) == 1


@each_proxy
def test_hung_or_absent_agent_fails_open(proxy):
    proxy.force("open")
    try:
        proxy.agent.send(signal.SIGSTOP)
        assert proxy.expect("", 200, 1, body=b"x")[0].body == b"x"
        proxy.agent.send(signal.SIGCONT)
        proxy.expect("", 503, 0)
        proxy.agent.stop()
        assert proxy.expect("status=403", 403, 1, body=b"x")[0].body == b"x"
    finally:
        proxy.agent.kill()
        proxy.agent.start()
    proxy.expect("", 503, 0)
