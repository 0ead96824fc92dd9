"""Installs a release on machines with a real systemd, as the manual does, and a shop under it.

Each region has one node with this chain. The agent scales web and checkout as process pools.

    visitors -> HAProxy -> web -> HAProxy with a circuit -> checkout -> a circuit -> payments

The team shop owns web, and the team orders owns checkout and both circuits. In the region eu, shop
also has RQ workers, whose metrics come from Prometheus. No setting is changed.
"""
import collections
import json
import pathlib
import re
import shlex
import shutil
import sys

import yaml
from harness import SOURCE, peers
from harness.fleet import code_blocks, wait_until, write

HERE = pathlib.Path(__file__).parent
CONTROLLERS = ["ctl-1", "ctl-2", "ctl-3"]
NODES = {"eu": "eu-1", "us": "us-1"}  # by region
TOOLS_HOST = "prometheus"  # It also runs Redis, RQ's exporter and the webhook.
MACHINES = [*CONTROLLERS, *NODES.values(), TOOLS_HOST]

PYTHON_PEERS = ["python-frameworks", "queue-workers", "rq-exporter"]
PYTHON_ENV = "env PATH=/opt/python/bin:/usr/bin LD_LIBRARY_PATH=/opt/python/lib"
PYTHON = f"{PYTHON_ENV} PYTHONPATH=/opt/apps:/opt/python-frameworks:/opt/queue-workers python3"
REDIS_URL = f"redis://{TOOLS_HOST}"
AGENT_CONFIG = "/etc/regent/regent-agent.yaml"

CONCURRENCY, REPLICAS_MIN, REPLICAS_MAX = 4, 2, 30
SLO_S = 2
CHECKOUT_WORK_S = 0.4
CONNECTIONS_PER_REPLICA, CONNECTIONS_MAX = 10, 120  # to the database that both teams use

Service = collections.namedtuple(
    "Service", "team proxy_port first_port command proxy_flags depends_on spec"
)
SERVICES = {
    "web": Service(
        "shop",
        7001,
        8001,
        f"{PYTHON} /opt/apps/web.py {{port}}",
        "",
        ["orders/pool/checkout", "orders/circuit/checkout"],
        {"labels": {"tier": "critical"}},
    ),
    "checkout": Service(
        "orders",
        7002,
        8301,
        f"{PYTHON} -m gunicorn --threads {CONCURRENCY} --bind 127.0.0.1:{{port}} checkout",
        "--circuit checkout --client-timeout 4s",
        ["orders/circuit/payments"],
        {
            "service": "checkout",
            "caller_namespaces": ["shop"],
            "parameters": {"pool": CONNECTIONS_PER_REPLICA},
        },
    ),
}
CIRCUITS = {
    "checkout": {"service": "checkout"},
    "payments": {"service": "payments", "timeout": "1s", "retries": 1},
}

CRITICAL_FLOOR, US_HEADROOM = 3, 1.2
DATABASE_BUDGET = f"""\
priorities := {{"orders": 1, "shop": 0}}

budget["database connections"] := {{
\t"max": {CONNECTIONS_MAX},
\t"weight": input.spec.parameters.pool,
\t"priority": priorities[input.namespace],
}}"""
RULES = {  # by scope and package
    "*": {
        "critical": f'at_least["critical"] := {CRITICAL_FLOOR} if input.labels.tier == "critical"',
        "limit": 'at_most["the company\'s limit"] := 25',
    },
    "eu": {
        "database": DATABASE_BUDGET,
        "freeze": 'no_scale_in contains "change freeze" if data.external.freeze.active\n\n'
        'no_scale_out contains "change freeze" if data.external.freeze.active',
    },
    "us": {"spare": f'headroom["spare capacity"] := {US_HEADROOM}'},
    "eu/orders": {"limit": 'at_most["the licenses"] := 10'},
    "us/shop": {"limit": 'at_most["the cost"] := 20'},
}


def scope_flags(scope):
    region, _, namespace = scope.partition("/")
    return f"--region '{region}'" + (f" --namespace {namespace}" if namespace else "")


def target_key(region, name):
    return f"{region}/{SERVICES[name].team}/pool/{name}"


def guide(page, section, language="sh"):
    return code_blocks(f"src/docs/guides/{page}.md", language, section)


def manifest():
    """Returns the targets and circuits of both regions."""
    targets, circuits = {}, {}
    for region, node in NODES.items():
        for name, service in SERVICES.items():
            targets[target_key(region, name)] = {
                "min": REPLICAS_MIN,
                "max": REPLICAS_MAX,
                "concurrency": CONCURRENCY,
                "slo": {"p99_latency": f"{SLO_S}s"},
                "actuator": {"agent": node},
                "depends_on": [f"{region}/{callee}" for callee in service.depends_on],
                **service.spec,
            }
        for name, spec in CIRCUITS.items():
            circuits[f"{region}/orders/circuit/{name}"] = spec
    return {"targets": targets, "circuits": circuits}


class Shop:
    """The installation, and what its operator can do with it."""

    def __init__(self, hosts):
        self.hosts = hosts
        self.console = CONTROLLERS[0]  # The controller on which the operator runs commands.

    def regent(self, arguments, check=True):
        return self.hosts.ssh(self.console, f"regent {arguments}", check)

    def write_file(self, host, path, text):
        self.hosts.ssh(host, f"printf %s {shlex.quote(text)} >{path}")

    def start_unit(self, host, name, command):
        unit = f"[Service]\nExecStart={command}\nLimitNOFILE=8192\n"
        self.write_file(host, f"/etc/systemd/system/{name}.service", unit)
        self.hosts.ssh(host, f"systemctl start {name}")

    def wait_for(self, host, command):
        """Waits until a command succeeds."""

        def output():
            return self.hosts.ssh(host, f"{command} && echo succeeded", check=False)

        wait_until(lambda: output().endswith("succeeded\n"), 180, lambda: f"{command}: {output()}")

    def wait_for_members(self):
        self.wait_for(self.console, "regent cluster status")

    def push_rules(self, scope, rules, flags=""):
        shutil.rmtree(self.hosts.opt / "policy", ignore_errors=True)
        for name, text in rules.items():
            write(self.hosts.opt, f"policy/{name}.rego", f"package rules.{name}\n\n{text}\n")
        return self.regent(f"bundle push /opt/policy {scope_flags(scope)} {flags}")

    def write_release(self, node, slowdown=1, warm_up_s=0):
        """Installs a version of checkout. Only the workers that start afterward run it."""
        release = {"mean_work_s": slowdown * CHECKOUT_WORK_S, "warm_up_s": warm_up_s}
        self.write_file(node, "/etc/checkout.json", json.dumps(release))

    def deploy_checkout(self, node, **release):
        """Replaces the workers of checkout with a new version, one replica every five seconds."""
        self.write_release(node, **release)
        # At SIGHUP, gunicorn replaces its worker gracefully. It is the older process on its port.
        # A scale-in may have stopped a replica before its turn.
        script = """for address in $(pgrep -af 'gunicor[n].*checkout$' | grep -o '127[0-9.:]*' | sort -u)
            do if pid=$(pgrep -of "^python3.*$address"); then kill -HUP $pid; sleep 5; fi; done"""
        self.hosts.ssh(node, script)

    def set_freeze(self, is_active):
        write(self.hosts.opt, "freeze.json", json.dumps({"active": is_active}))
        return self.regent("data put freeze /opt/freeze.json --region eu")

    def set_rate(self, region, visits_per_s):
        path = write(self.hosts.opt, "rate", str(visits_per_s))
        pathlib.Path(path).replace(self.hosts.opt / f"rate-{region}")

    def enqueue_mail(self, names, seconds):
        code = (
            f"import redis, rq\nqueue = rq.Queue('mail', redis.from_url('{REDIS_URL}'))\n"
            f"for name in {names}: queue.enqueue('queue_jobs.work', '/tmp', name, {seconds})"
        )
        self.hosts.ssh(TOOLS_HOST, f"{PYTHON} -c {shlex.quote(code)}")

    def install(self):
        self.copy_applications()
        for host in MACHINES:
            self.hosts.boot(host)
        self.install_tools()
        bootstrap, copy = guide("install", "Bootstrap a three-controller cluster")
        self.hosts.run(bootstrap)
        for host in CONTROLLERS:
            self.hosts.run(copy.replace("ctl-1", host))
        self.wait_for_members()
        for region in NODES:
            self.install_node(region)
        self.apply_project()
        for region, node in NODES.items():
            for name in SERVICES:
                explain = f"regent explain target {target_key(region, name)}"
                self.wait_for(self.console, f"{explain} | grep '[1-9] ready'")
            self.start_unit(node, "visitors", f"{PYTHON} /opt/apps/visitors.py /opt/rate-{region}")

    def copy_applications(self):
        opt = self.hosts.opt
        shutil.copytree(HERE / "apps", opt / "apps")
        shutil.copytree(f"{SOURCE}/contrib/clients/python/regent", opt / "apps/regent")
        for name in "queue_jobs", "open_loop":
            shutil.copy(f"{SOURCE}/tests/lib/harness/{name}.py", opt / "apps")
        for name in PYTHON_PEERS:
            shutil.copytree(peers.peer(name), opt / name)
        self.hosts.run(f"python3 -m compileall -q {opt}")  # The machines cannot write to /opt.
        shutil.copytree(sys.base_prefix, opt / "python", symlinks=True)

    def install_tools(self):
        scrape = {"job_name": "rq", "static_configs": [{"targets": ["127.0.0.1:9726"]}]}
        config = {"global": {"scrape_interval": "15s"}, "scrape_configs": [scrape]}
        write(self.hosts.opt, "prometheus.yml", json.dumps(config))
        self.start_unit(TOOLS_HOST, "redis", "redis-server --protected-mode no --dir /tmp")
        self.wait_for(TOOLS_HOST, "redis-cli sadd rq:queues rq:queue:mail")
        exporter = f"{PYTHON_ENV} PYTHONPATH=/opt/rq-exporter python3 -m rq_exporter"
        self.start_unit(TOOLS_HOST, "exporter", exporter)
        self.start_unit(TOOLS_HOST, "prometheus", "prometheus --config.file /opt/prometheus.yml")
        self.start_unit(TOOLS_HOST, "pager", f"{PYTHON} /opt/apps/pager.py")

    def start_proxy(self, node, name):
        """Starts the HAProxy of a service, and returns the scrapes that it asks the agent for."""
        service = SERVICES[name]
        config = self.hosts.run(
            f"regent integrate haproxy --target {name} --replicas /run/{name}.sock"
            f" --listen 127.0.0.1:{service.proxy_port} --upstream 127.0.0.1:{service.first_port}"
            f" --metrics 127.0.0.1:{service.proxy_port + 100} {service.proxy_flags}"
        ).replace("level admin", "level admin user regent-agent")
        self.write_file(node, f"/etc/{name}.cfg", config)
        self.start_unit(node, f"{name}-proxy", f"haproxy -f /etc/{name}.cfg")
        self.wait_for(node, f"test -S /run/{name}.sock")
        return yaml.safe_load("".join(re.findall(r"(?m)^#   (.*\n)", config)))["sources"]["scrape"]

    def install_node(self, region):
        node, pools, scrapes = NODES[region], [], []
        self.write_release(node)
        command = f"{PYTHON} -m gunicorn --threads 32 --bind 127.0.0.1:7003 payments"
        self.start_unit(node, "payments", command)
        for name, service in SERVICES.items():
            scrapes += self.start_proxy(node, name)
            proxy = {"port": service.first_port, "haproxy": f"/run/{name}.sock"}
            pools.append({"target": name, "command": service.command, **proxy})
        if region == "eu":
            command = f"{PYTHON} -m rq.cli worker --url {REDIS_URL} mail"
            pools.append({"target": "mail", "command": command})
        token = re.search(r"https://\S+", self.regent(f"cluster agent token {region}/{node}"))[0]
        config = {"id": node, "region": region, "controllers": CONTROLLERS, "join-token": token}
        config |= {"pools": pools, "sources": {"scrape": scrapes}}
        self.write_file(node, AGENT_CONFIG, yaml.safe_dump(config))
        self.hosts.ssh(node, f"regent-agent setup-pools --config {AGENT_CONFIG}")
        self.hosts.ssh(node, "systemctl enable --now regent-agent")

    def proposed_worker(self):
        """Returns the target that `regent init` proposes for the queue."""
        url = f"http://{TOOLS_HOST}:9090"
        self.wait_for(TOOLS_HOST, f"curl -s {url}/api/v1/query?query=rq_jobs | grep mail")
        self.hosts.ssh(TOOLS_HOST, f"regent init shop --region eu --prometheus {url}")
        proposal = yaml.safe_load(self.hosts.ssh(TOOLS_HOST, "cat shop/targets.yaml"))
        (spec,) = proposal["targets"].values()
        spec["parameters"] = {"pool": CONNECTIONS_PER_REPLICA}
        return spec | {"mode": "enforce", "actuator": {"agent": NODES["eu"]}}

    def apply_project(self):
        project = manifest()
        project["targets"]["eu/shop/worker/mail"] = self.proposed_worker()
        write(self.hosts.opt, "project.json", json.dumps(project))
        self.regent(f"notify add oncall --webhook http://{TOOLS_HOST}:8080/")
        self.regent("apply -f /opt/project.json --name shop --create-region")
        self.set_freeze(False)
        for scope, rules in RULES.items():
            self.push_rules(scope, rules)
