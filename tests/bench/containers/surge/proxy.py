"""A trial's HAProxy."""
import pathlib
import re

import yaml
from compose import APP_PORT
from harness.fleet import OK, Process, free_port, http_get, run_regent, wait_until, write
from schedule import WORKERS
from surge.scenarios import REPLICAS_MAX
from workload import TIMEOUT_S

# Like a Kubernetes Service, it passes each call on at once, to the replicas in turn. A health check
# would wait behind the calls, and take full replicas out.
WITHOUT_QUEUE = """resolvers platform
    nameserver first {name_server}:53
    accepted_payload_size 8192
listen service
    mode http
    bind 127.0.0.1:{port}
    balance roundrobin
    timeout connect 1s
    timeout client 60s
    timeout server 15s
    retries 10
    option redispatch 1
    server-template s {slots} {replicas} resolvers platform init-addr none resolve-prefer ipv4
"""


class Proxy:
    def __init__(self, trial):
        self.trial, self.process = trial, None
        self.port, self.metrics_port, self.agent_port = free_port(), free_port(), None

    def configuration(self):
        trial = self.trial
        name_server = trial.platform.NAME_SERVER
        replicas = f"{trial.name}{trial.platform.DOMAIN}:{APP_PORT}"
        if not trial.twin.has_queue:
            return WITHOUT_QUEUE.format(
                name_server=name_server, port=self.port, slots=REPLICAS_MAX, replicas=replicas
            )
        result = run_regent(
            "integrate",
            "haproxy",
            f"--target={trial.name}",
            f"--replicas={replicas}",
            f"--concurrency={WORKERS}",
            f"--client-timeout={TIMEOUT_S}s",
            f"--listen=127.0.0.1:{self.port}",
            f"--metrics=127.0.0.1:{self.metrics_port}",
            f"--agent=127.0.0.1:{self.agent_port}",
            *([f"--circuit=to-{trial.name}"] if trial.twin.has_circuit else []),
        )
        assert result.code == OK, result
        # The proxy runs outside of a container, so /etc/resolv.conf is that of the machine.
        text = result.out.replace("parse-resolv-conf", f"nameserver first {name_server}:53")
        return text if trial.twin.scaler == "regent" else re.sub(r"(?m)^ +log.*\n", "", text)

    def scrapes(self):
        """Returns the entries of the agent's `sources.scrape` that the configuration asks for."""
        lines = re.findall(r"(?m)^#   (.*\n)", self.configuration())
        return yaml.safe_load("".join(lines))["sources"]["scrape"]

    def start(self):
        config = self.configuration() + "\nglobal\n    nbthread 1\n"  # It saves CPU time.
        folder = self.trial.folder
        argv = ["haproxy", "-db", "-n", "4000", "-f", write(folder, "haproxy.cfg", config)]
        self.process = Process("haproxy", argv, f"{folder}/haproxy.log").start()
        # Each unused server of the configuration would otherwise wake the proxy once a second.
        pathlib.Path(f"/proc/{self.process.process.pid}/timerslack_ns").write_bytes(b"30000000")
        wait_until(lambda: http_get(self.port, "/")[0] == 200, 60, self.process.log_text)
