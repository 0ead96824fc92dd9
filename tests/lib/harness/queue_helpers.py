"""Runs the real Redis, RQ and Celery, their exporters and Prometheus, for pools of workers."""
import contextlib
import json
import os
import pathlib
import shlex
import signal
import subprocess
import sys

import yaml
from harness import peers
from harness.fleet import OK, Process, http_get, run_regent, wait_until, write

HERE = os.path.dirname(os.path.abspath(__file__))


def marked_processes(folder):
    """Returns the PIDs of all processes of the pools whose state is below `folder`."""
    found = set()
    for path in pathlib.Path("/proc").glob("[0-9]*/environ"):
        with contextlib.suppress(OSError):
            if f"REGENT_REPLICA_LOG={folder}/".encode() in path.read_bytes():
                found.add(int(path.parent.name))
    return found


def kill_replicas(folder):
    """Replicas outlive the agent, but must not outlive the test."""
    while pids := marked_processes(folder):
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)


def read_events(folder, event):
    """Returns the job's name and the time of each such event that jobs have recorded."""
    path = pathlib.Path(folder, "events")
    lines = path.read_text().split("\n")[:-1] if path.exists() else ()
    return [(name, float(at)) for kind, name, at in map(str.split, lines) if kind == event]


def job_names(folder, event):
    return sorted(name for name, _ in read_events(folder, event))


class Broker(contextlib.ExitStack):
    """Redis with the queue `mail` of "rq" or "celery". Everything that it starts ends with it."""

    def __init__(self, kind, folder):
        super().__init__()
        self.kind, self.folder = kind, pathlib.Path(folder)
        self.packages = peers.peer("queue-workers")
        self.redis = Process("redis", [], self.folder / "redis.log")
        self.url = f"redis://127.0.0.1:{self.redis.http}"
        self.env = {
            "PYTHONPATH": f"{self.packages}:{HERE}",
            "CELERY_BROKER_URL": self.url,
            "PATH": f"{self.packages}/bin:{os.environ['PATH']}",
            "C_FORCE_ROOT": "1",
        }

    def __enter__(self):
        self.run(
            self.redis,
            peers.installed("redis-server"),
            "--bind",
            "127.0.0.1",
            "--port",
            self.redis.http,
            "--save",
            "",
            "--dir",
            self.folder,
        )
        self.redis.wait_log("Ready to accept")
        return self

    def run(self, process, *argv, **env):
        process.argv, process.env = list(map(str, argv)), self.env | env
        self.callback(process.kill)
        return process.start()

    def python(self, code):
        subprocess.run([sys.executable, "-c", code], env=os.environ | self.env, check=True)

    def enqueue(self, names, seconds=0, queue="mail"):
        jobs = [(str(self.folder), name, seconds) for name in names]
        self.python(
            f"import redis, rq\nqueue = rq.Queue('{queue}', redis.from_url('{self.url}'))\n"
            f"for job in {jobs}: queue.enqueue('queue_jobs.work', *job, job_timeout=-1)"
            if self.kind == "rq"
            else f"import celery\napp = celery.Celery()\n"
            f"for job in {jobs}: app.send_task('work', job, queue='{queue}')"
        )

    def export(self, scrape_interval, port):
        """Starts the stock exporter and Prometheus, and returns the latter."""
        exporter = Process("exporter", [], self.folder / "exporter.log")
        if self.kind == "rq":
            # RQ knows a queue from its first job.
            self.python(
                f"import redis; redis.from_url('{self.url}')" ".sadd('rq:queues', 'rq:queue:mail')"
            )
            self.run(
                exporter,
                sys.executable,
                "-m",
                "rq_exporter",
                "--host",
                "127.0.0.1",
                "--port",
                exporter.http,
                "--redis-url",
                self.url,
                PYTHONPATH=peers.peer("rq-exporter"),
            )
        else:
            self.run(
                exporter,
                sys.executable,
                "-c",
                "from src.cli import cli; cli()",
                "--host",
                "127.0.0.1",
                "--port",
                exporter.http,
                "--broker-url",
                self.url,
                "--queues",
                "mail",
                PYTHONPATH=peers.peer("celery-exporter"),
            )
        server = Process("prometheus", [], self.folder / "prometheus.log")
        server.http = port
        config = write(
            self.folder,
            "prometheus.yml",
            json.dumps(
                {
                    "global": {"scrape_interval": scrape_interval},
                    "scrape_configs": [
                        {
                            "job_name": self.kind,
                            "static_configs": [{"targets": [f"127.0.0.1:{exporter.http}"]}],
                        }
                    ],
                }
            ),
        )
        self.run(
            server,
            peers.installed("prometheus"),
            "--config.file",
            config,
            "--storage.tsdb.path",
            self.folder / "tsdb",
            "--web.listen-address",
            f"127.0.0.1:{server.http}",
        )
        wait_until(
            lambda: "mail"
            in http_get(server.http, "/api/v1/query?query=rq_jobs+or+celery_queue_length")[1],
            120,
            exporter.log_text,
        )
        return server

    def propose(self, prometheus):
        """Returns the key, the spec and the pool that `regent init` proposes for the queue."""
        project = self.folder / "shop"
        result = run_regent(
            "init", str(project), "--prometheus", f"http://127.0.0.1:{prometheus.http}"
        )
        assert result.code == OK, result
        ((key, spec),) = yaml.safe_load((project / "targets.yaml").read_text())["targets"].items()
        commented = (project / "regent-agent.yaml").read_text().rpartition("#pools:")[2]
        (pool,) = yaml.safe_load(commented.replace("\n#", "\n"))
        pool["command"] = shlex.split(
            pool["command"]
            .replace("redis://127.0.0.1:6379", self.url)
            .replace("--app tasks", "--app queue_jobs:app")
        )
        return key, spec, pool
