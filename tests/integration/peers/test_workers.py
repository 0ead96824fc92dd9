"""Tests pools of queue workers with the real RQ, Celery and systemd, and targets that count
running jobs."""
import contextlib
import http.server
import json
import os
import pathlib
import random
import re
import runpy
import shutil
import signal
import subprocess
import sys
import threading
import time
import urllib.parse

import pytest
import yaml
from harness import SOURCE
from harness.fleet import free_port, program, wait_until, write
from harness.guide_reader import GuideReader
from harness.pool_helpers import GUIDE, systemd
from harness.queue_helpers import Broker, job_names, kill_replicas, marked_processes


class Hook:
    """Runs the pool hook for workers, as an agent does."""

    def __init__(self, folder):
        self.folder, self.env = folder, {}
        self.worker = f"{sys.executable} {SOURCE}/tests/lib/harness/pool_worker.py {folder}"
        self.config = {
            "target": "mail",
            "end_port": 100,
            "max": 64,
            "stop_timeout": 3600,
            "directory": f"{folder}/state",
        }

    def start(self, desired):
        with open(write(self.folder, "input", json.dumps({"desired": desired})), "rb") as stdin:
            return subprocess.Popen(
                [program("pool-hook"), "scale", json.dumps(self.config)],
                stdin=stdin,
                stdout=subprocess.PIPE,
                start_new_session=True,
                env=os.environ | self.env,
            )

    def scale(self, desired):
        return json.loads(self.start(desired).communicate()[0])

    def scale_until(self, desired, condition):
        wait_until(lambda: condition(self.scale(desired)), 90, lambda: self.scale(desired))

    def replicas(self):
        state = json.loads((self.folder / "state/state.json").read_text())
        return {
            int(number): "leaving" not in replica for number, replica in state["replicas"].items()
        }

    def wait_log(self, number, pattern):
        log = self.folder / f"state/{number}.log"
        wait_until(lambda: re.search(pattern, log.read_text()), 120, log.read_text)

    def add_job(self, name, seconds=0):
        os.rename(write(self.folder, "new", str(seconds)), self.folder / f"{name}.job")


@pytest.fixture
def hook(tmp_path):
    yield Hook(tmp_path)
    kill_replicas(tmp_path)


def hold(folder, name):
    """Returns the file that keeps a job running."""
    return pathlib.Path(write(folder, f"{name}.hold", ""))


def wait_jobs(folder, event, *names):
    wait_until(
        lambda: job_names(folder, event) == sorted(names),
        120,
        lambda: f"{names} have {event}, not {job_names(folder, event)}",
    )


@pytest.mark.main_path
def test_rq_goes_from_zero_to_zero_with_what_init_proposes(make_fleet):
    port = free_port()
    fleet = make_fleet(
        0, "--scaling-interval", "1s", "--prometheus-url", f"http://127.0.0.1:{port}"
    )
    with Broker("rq", fleet.home) as broker:
        key, spec, pool = broker.propose(broker.export("2s", port))
        agent = fleet.agent(
            "node-1",
            "local",
            "--pools",
            json.dumps([pool]),
            "--observe-interval",
            "2s",
            hook=(),
            env=broker.env,
        )
        broker.callback(kill_replicas, fleet.home)
        broker.callback(agent.kill)
        spec["settings"]["scale_down"]["stabilization"] = "1h"
        fleet.regent_json("target", "put", key, "-", stdin=json.dumps(spec | {"mode": "enforce"}))
        long_job = hold(fleet.home, "long")
        broker.enqueue(["long"])
        wait_jobs(fleet.home, "started", "long")

        fleet.regent_json(
            "target", "override", key, "--replicas", "0", "--for", "1h", "--note", "test"
        )
        (log,) = pathlib.Path(agent.folder).glob("pools/*/1.log")
        wait_until(lambda: "warm shut down" in log.read_text().lower(), 90, log.read_text)
        wait_until(
            lambda: re.search(
                r"workload: 1 worker is finishing its job; .* 5\d min",
                fleet.regent("explain", "target", key).out,
            ),
            90,
            "the note",
        )
        assert "finishing" not in fleet.regent("status").out
        agent.stop()
        agent.start()
        fleet.regent_json("target", "release", key)
        broker.enqueue(["short"])
        wait_jobs(fleet.home, "finished", "short")

        long_job.unlink()
        wait_jobs(fleet.home, "finished", "long", "short")
        spec["settings"]["scale_down"]["stabilization"] = 0
        fleet.regent_json("target", "put", key, "-", stdin=json.dumps(spec | {"mode": "enforce"}))
        wait_until(
            lambda: not marked_processes(fleet.home),
            120,
            lambda: fleet.regent("explain", "target", key).out,
        )


def test_example_of_the_guide_runs_a_job_from_zero(tmp_path):
    with Broker("rq", tmp_path) as broker, contextlib.ExitStack() as stack:
        reader = GuideReader("queue-workers", broker.env, (9090,))
        stack.callback(kill_replicas, str(reader.folder))
        stack.enter_context(reader).ports[6379] = broker.redis.http
        broker.export("2s", reader.ports[9090])
        (init, start), (targets, pools) = reader.blocks("sh"), reader.blocks("yaml")
        reader.run(init)
        proposed = (reader.folder / "shop/targets.yaml").read_text()
        actual, shown = (yaml.safe_load(re.sub("query: .*", "", t)) for t in (proposed, targets))
        assert actual == shown  # The guide simplifies the queries.
        assert pools in (reader.folder / "shop/regent-agent.yaml").read_text().replace("#", "")
        reader.save("shop/regent-agent.yaml", pools, "a")
        reader.enforce(start)
        broker.enqueue(["first"])
        wait_jobs(tmp_path, "finished", "first")


def test_killed_worker_is_a_problem_in_status(make_fleet, tmp_path):
    fleet, key = make_fleet(0, "--scaling-interval", "1s"), "eu/shop/worker/mail"
    pool = {
        "target": "mail",
        "stop_timeout": "1s",
        "command": [sys.executable, f"{SOURCE}/tests/lib/harness/pool_worker.py", str(tmp_path)],
    }
    hold(tmp_path, "endless")
    write(tmp_path, "endless.job", "0")
    agent = fleet.agent(
        "node-1", "eu", "--pools", json.dumps([pool]), "--observe-interval", "1s", hook=()
    )
    try:
        fleet.regent_json(
            "target",
            "put",
            key,
            "-",
            stdin=json.dumps({"min": 1, "max": 1, "actuator": {"agent": "node-1"}}),
        )
        wait_jobs(tmp_path, "started", "endless")
        fleet.regent_json(
            "target", "override", key, "--replicas", "0", "--for", "1h", "--note", "test"
        )
        wait_until(
            lambda: re.search(r"worker 1 .*killed.*stop_timeout", json.dumps(fleet.any().status())),
            120,
            fleet.any().status,
        )
        wait_until(lambda: not marked_processes(fleet.home), 60, "the job's process is killed too")
    finally:
        agent.kill()
        kill_replicas(fleet.home)


def test_missing_hook_is_not_blamed_on_python(tmp_path):
    if os.path.exists("/usr/share/regent/hooks/pool"):
        pytest.skip("the hook is installed")
    result = subprocess.run(
        [
            shutil.copy(program("regent-agent"), tmp_path),
            "--check",
            "--id",
            "a",
            "--region",
            "eu",
            "--controllers",
            "127.0.0.1",
            "--data-dir",
            tmp_path,
            "--pools",
            '[{"target": "mail", "command": "true"}]',
        ],
        capture_output=True,
        text=True,
        check=False,
    )
    assert "provides this hook" in result.stderr, result


class BetweenTicks(http.server.BaseHTTPRequestHandler):
    """A Prometheus with 6 waiting jobs, which the queries of ticks, at whole seconds, miss."""

    def do_GET(self):
        query = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(self.path).query))
        value = 6 if query["query"] == "waiting" and float(query["time"]) % 1 else 0
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(
            json.dumps(
                {"status": "success", "data": {"resultType": "scalar", "result": [0, str(value)]}}
            ).encode()
        )


def test_policy_starts_workers_between_two_ticks(make_fleet):
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), BetweenTicks) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        fleet = make_fleet(
            0,
            "--scaling-interval",
            "2s",
            "--prometheus-url",
            f"http://127.0.0.1:{server.server_port}",
        )

        def put(name, threshold, **running):
            return fleet.regent(
                "target",
                "put",
                f"eu/shop/worker/{name}",
                "-",
                stdin=json.dumps(
                    {
                        "min": 0,
                        "max": 9,
                        "replicas": 0,
                        "settings": {"scale_to_zero": True},
                        "metrics": [
                            {
                                "name": "waiting",
                                "query": "waiting",
                                "per_replica": 2,
                                "activation": threshold,
                            },
                            {"name": "running", "query": "running", "running": True, **running},
                        ],
                    }
                ),
            )

        def desired(name):
            return fleet.regent_json("target", "show", name)["desired"]

        for invalid in {"value": 1}, {"per_replica": 1, "activation": 1}:
            assert "running needs per_replica" in put("mail", 0, **invalid).err
        assert put("inactive", 6, per_replica=1).code == put("mail", 0, per_replica=1).code == 0
        wait_until(lambda: desired("mail") == 3, 90, lambda: desired("mail"))
        assert desired("inactive") == 0
        server.shutdown()


def test_status_says_that_a_target_at_zero_may_not_start(make_fleet):
    fleet = make_fleet(
        0, "--scaling-interval", "1s", "--prometheus-url", f"http://127.0.0.1:{free_port()}"
    )
    fleet.agent("node-1", "eu", "--pools", '[{"target": "mail", "command": "true"}]', hook=())
    fleet.regent_json(
        "target",
        "put",
        "eu/shop/worker/mail",
        "-",
        stdin=json.dumps(
            {
                "min": 0,
                "max": 9,
                "mode": "observe",
                "actuator": {"agent": "node-1"},
                "metrics": [{"name": "waiting", "query": "waiting", "per_replica": 1}],
            }
        ),
    )
    wait_until(
        lambda: "may not start one" in json.dumps(fleet.any().status()), 120, fleet.any().status
    )


def test_slow_prometheus_is_polled_less_often(make_fleet):
    polls = set()

    class Slow(BetweenTicks):
        def do_GET(self):
            at = float(dict(urllib.parse.parse_qsl(self.path))["time"])
            if at % 1:
                polls.add(at)
                time.sleep(1)
            super().do_GET()

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Slow) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        fleet = make_fleet(
            0,
            "--scaling-interval",
            "2s",
            "--prometheus-url",
            f"http://127.0.0.1:{server.server_port}",
        )
        fleet.regent_json(
            "target",
            "put",
            "eu/shop/worker/mail",
            "-",
            stdin=json.dumps(
                {
                    "min": 0,
                    "max": 9,
                    "replicas": 0,
                    "settings": {"scale_to_zero": True},
                    "metrics": [
                        {"name": "running", "query": "running", "per_replica": 1, "running": True}
                    ],
                }
            ),
        )
        wait_until(lambda: len(polls) > 1, 120, "two polls")
        first, second = sorted(polls)[:2]
        assert second - first > 4
        server.shutdown()


# -- The hook alone --


@pytest.mark.parametrize(
    "kind, command",
    [
        (
            "rq",
            "sh -c 'exec rq worker --url {url} q{{replica}} "
            "$(test {{replica}} = 1 && echo --with-scheduler)'",
        ),
        (
            "celery",
            "celery -A queue_jobs:app worker -Q q{{replica}} -n w{{replica}} -c 2 -l info "
            "--without-mingle",
        ),
    ],
    ids=["rq", "celery"],
)
def test_idle_worker_stops_first_and_busy_one_finishes(hook, kind, command):
    with Broker(kind, hook.folder) as broker:
        hook.config["command"], hook.env = command.format(url=broker.url), broker.env
        job = hold(hook.folder, "job")
        hook.scale(2)
        broker.enqueue(["job"], queue="q2")
        wait_jobs(hook.folder, "started", "job")
        hook.wait_log(1, r"Listening on| ready\.")
        pool = runpy.run_path(program("pool-hook"))["new_pool"](json.dumps(hook.config))
        pool.load()
        wait_until(
            lambda: pool.observe() or pool.order_to_keep() == [2, 1],
            60,
            "all processes of the first worker wait for a job",
        )
        hook.scale_until(1, lambda _: hook.replicas() == {2: True})

        assert hook.scale(0)["replicas"] == 0
        hook.wait_log(2, "(?i)warm shut ?down")
        time.sleep(1)  # RQ ignores a second signal for this long.
        hook.scale(0)
        job.unlink()
        wait_jobs(hook.folder, "finished", "job")
        hook.scale_until(0, lambda _: not hook.replicas())
        assert "cold shut" not in (hook.folder / "state/2.log").read_text().lower()


def test_busy_file_selects_the_workers_to_keep(hook):
    hook.config |= {"command": "sleep 3600", "busy_file": f"{hook.folder}/{{replica}}.busy"}
    write(hook.folder, "2.busy", "")
    hook.scale(3)
    hook.scale_until(1, lambda _: hook.replicas() == {2: True})


def test_worker_that_overwrites_its_environment_is_stopped_after_its_wrapper(hook):
    """RQ and Celery do so if setproctitle is installed."""
    hook.config["command"] = ["sh", "-c", f"env -u REGENT_REPLICA_LOG {hook.worker}; true"]
    job = hold(hook.folder, "job")
    hook.add_job("job")
    hook.scale(1)
    wait_jobs(hook.folder, "started", "job")
    hook.scale_until(0, lambda _: not marked_processes(hook.folder))
    hook.scale(0)
    job.unlink()
    assert hook.replicas() == {1: False}
    hook.scale_until(0, lambda _: not hook.replicas())
    assert job_names(hook.folder, "finished") == ["job"]


@pytest.mark.parametrize(
    "wrapper",
    ["trap 'kill $!' TERM; %s & wait", "trap : EXIT; %s; true", "%s | cat"],
    ids=["forwards_the_signal", "keeps_the_signal", "pipeline"],
)
def test_job_outlives_the_wrapper_of_its_worker(hook, wrapper):
    hook.config["command"] = ["bash", "-c", wrapper % hook.worker]
    job = hold(hook.folder, "job")
    hook.add_job("job")
    hook.scale(1)
    wait_jobs(hook.folder, "started", "job")
    pid = json.loads((hook.folder / "state/state.json").read_text())["replicas"]["1"]["main"][1]
    hook.scale_until(0, lambda _: pid not in marked_processes(hook.folder))
    for _ in range(3):
        hook.scale(0)
    job.unlink()
    hook.scale_until(0, lambda _: not hook.replicas())
    assert job_names(hook.folder, "finished") == ["job"]


def test_worker_that_cannot_start_is_reported(hook):
    hook.config["command"] = ["sh", "-c", "echo no broker"]
    hook.scale_until(
        1, lambda counts: "before it was ready: no broker" in counts.get("problem", "")
    )


@pytest.mark.parametrize("seed, wrapper", [(1, "exec %s"), (2, "%s; true")])
def test_random_steps_kill_no_job(hook, seed, wrapper):
    """The first job outlasts all steps, so that its worker is never out of the way."""
    hook.config["command"] = ["sh", "-c", wrapper % hook.worker]
    rng, names, first = random.Random(seed), ["first"], hold(hook.folder, "first")
    hook.add_job("first")
    hook.scale(1)
    wait_jobs(hook.folder, "started", "first")
    hook.scale(0)
    for _ in range(8):
        for _ in range(rng.randrange(4)):
            names.append(str(len(names)))
            hook.add_job(names[-1], rng.uniform(0, 2))
        with hook.start(rng.randrange(5)) as run:
            time.sleep(rng.uniform(0, 0.3))
            os.killpg(run.pid, signal.SIGKILL)
        desired = rng.randrange(5)
        hook.scale_until(desired, lambda counts: counts["replicas"] == desired)
        assert sum(hook.replicas().values()) == desired and hook.replicas()[1] is False
    first.unlink()
    hook.scale_until(4, lambda _: len(job_names(hook.folder, "started")) == len(names))
    hook.scale_until(0, lambda _: not hook.replicas())
    assert job_names(hook.folder, "finished") == sorted(names)
    assert not marked_processes(hook.folder)


def test_units_finish_their_jobs_and_a_kill_is_reported(hook, tmp_path_factory):
    units = tmp_path_factory.mktemp("units")
    template = re.sub(
        "ExecStart=.*",
        f"ExecStart={hook.worker}\nEnvironment=PYTHONDONTWRITEBYTECODE=1",
        re.findall("```ini\n(.*?)```", GUIDE, re.S)[1].replace("DynamicUser=yes", ""),
    )

    def load(more):
        write(units, "mail@.service", template + more)
        subprocess.run(["systemctl", "daemon-reload"], env=hook.env, check=True)

    def start_job(name, workers):
        held = hold(hook.folder, name)
        hook.add_job(name)
        hook.scale_until(workers, lambda _: name in job_names(hook.folder, "started"))
        return held

    with systemd(units) as hook.env, contextlib.ExitStack() as stack:
        stack.callback(subprocess.run, ["systemctl", "kill", "-s", "KILL", "mail@*"], env=hook.env)
        hook.config["unit"] = "mail@.service"
        load("")
        first, second = start_job("first", 1), start_job("second", 2)
        for unsafe in "KillMode=control-group", "TimeoutStopSec=59min 59s":
            load(unsafe)
            counts = hook.scale(0)
            assert counts["replicas"] == 2 and "KillMode=mixed" in counts["problem"]
        load("")
        first.unlink()
        pid = subprocess.check_output(
            ["systemctl", "show", "-P", "MainPID", "mail@1"], env=hook.env
        )
        processes = runpy.run_path(program("pool-hook"))["read_processes"]
        wait_until(lambda: all(p.parent != int(pid) for p in processes()), 60, "the job exits")
        hook.scale_until(1, lambda _: hook.replicas() == {2: True})
        hook.scale(0)
        start_job("third", 1)
        second.unlink()
        hook.scale_until(0, lambda _: hook.replicas() == {1: False})
        assert job_names(hook.folder, "finished") == ["first", "second"]
        hook.config["stop_timeout"] = 1
        hook.scale_until(
            0,
            lambda counts: not hook.replicas()
            and "worker 1 did not exit" in counts.get("problem", ""),
        )

        load("TimeoutStopSec=1")
        start_job("fourth", 1)
        hook.scale(0)
        wait_until(
            lambda: subprocess.run(
                ["systemctl", "-q", "is-failed", "mail@1"], env=hook.env
            ).returncode
            == 0,
            60,
            "systemd kills it",
        )
        assert "raise TimeoutStopSec" in hook.scale(0)["problem"]
