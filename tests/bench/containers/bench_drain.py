"""Counts the calls that scale-ins lose, with the two example projects of the Docker guide.

    client -> Traefik -> nginx containers <- Docker plugin <- this script

Each project runs on a real engine, as it is printed in the guide. It then runs again as a control,
without the lines that drain a container. The script needs root, and prints the arguments of `row`
in contrib/bench.
"""
import argparse
import collections
import contextlib
import http.client
import os
import re
import tempfile
import threading
import time

from figures import row
from harness import namespaces, peers
from harness.docker_engine import DockerEngine
from harness.fleet import code_blocks, wait_until, write
from harness.namespaces import run
from harness.plugin_process import PluginProcess

CPU_WEIGHT = 8  # Other work on the machine must not make calls time out.
BASE, STEP = 2, 5  # The size alternates between BASE and BASE + STEP.
CONTROL_REMOVALS_MAX = 10
CALL_TIMEOUT_S = 10
# The path and the pause of each client. A slow call is in service for about a second.
CLIENTS = [("/", 0.05)] * 4 + [("/slow", 0.05)] * 8
NGINX_CONFIG = """daemon off; user root; error_log stderr; pid /tmp/pid; events {}
http {
    access_log off; client_body_temp_path /tmp; proxy_temp_path /tmp; fastcgi_temp_path /tmp;
    uwsgi_temp_path /tmp; scgi_temp_path /tmp;
    server {
        listen 80;
        add_header X-Replica $hostname;
        location / { return 200; }
        location /slow { root /www; limit_rate 1000; }
    }
}
"""


def import_images(engine):
    """Creates stand-ins for the guide's images, from the same programs and with the same signal."""
    engine.import_image(
        "nginx:1.29",
        ["nginx", "curl", "sh", "touch"],
        {
            "/etc/nginx/nginx.conf": NGINX_CONFIG,
            "/etc/passwd": "root:x:0:0::/:/bin/sh\n",
            "/etc/group": "root:x:0:\n",
            "/www/slow": "x" * 1500,
        },
        ['CMD ["nginx"]', "EXPOSE 80"],
    )
    run("docker", "create", "--name=image", "--stop-signal=SIGQUIT", "nginx:1.29")
    run("docker", "commit", "image", "nginx:1.29")  # An import cannot set the signal.
    traefik = f"{peers.peer('traefik')}/bin/traefik"
    engine.import_image("traefik:v3.7", [traefik], changes=['ENTRYPOINT ["traefik"]'])


def call(connection, path):
    """Returns the replica that has answered a call through Traefik, or None if it was lost."""
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        response.read()
        return response.getheader("X-Replica") if response.status == 200 else None
    except (OSError, http.client.HTTPException):
        connection.close()
        return None


def connect():
    return http.client.HTTPConnection("127.0.0.1", 80, timeout=CALL_TIMEOUT_S)


@contextlib.contextmanager
def load():
    """Sends calls without retries, and yields the list of their results."""
    results, done = [], threading.Event()

    def client(path, pause_s):
        with contextlib.closing(connect()) as connection:
            while not done.wait(pause_s):
                results.append(call(connection, path))

    threads = [threading.Thread(target=client, args=each) for each in CLIENTS]
    for thread in threads:
        thread.start()
    try:
        yield results
    finally:
        done.set()
        for thread in threads:
            thread.join()


class Compose:
    resource, section = "compose/shop/web", "Get started"
    drain = r"pre_stop:.*\n.*"  # What the control omits.

    def __init__(self, file):
        self.command = "docker", "compose", "--file", file
        run(*self.command, "up", "--detach")

    def close(self):
        run(*self.command, "down", "--timeout=0")


class Swarm:
    resource, section = "swarm/shop_web", "Swarm"
    drain = r"--providers.swarm.refreshSeconds=2,|stop_signal:.*"

    def __init__(self, file):
        run("docker", "stack", "deploy", "--resolve-image=never", "--compose-file", file, "shop")

    def close(self):
        run("docker", "stack", "rm", "shop")
        wait_until(lambda: "shop" not in run("docker", "network", "ls"), 120, "the stack is gone")


PLATFORMS = {"compose": Compose, "swarm": Swarm}


def resize(engine, plugin, resource, size):
    """Scales the service, and waits until that many containers exist and are ready."""

    def is_done():
        observed, containers = plugin.observe(resource), engine.get("/containers/json")
        assert "problem" not in observed, observed
        count = sum(each["Image"].startswith("nginx") for each in containers)
        return observed.get("ready") == count == size

    wait_until(lambda: plugin.scale(resource, size) == {}, 120, f"a scale to {size} is accepted")
    wait_until(is_done, 180, lambda: run("docker", "ps", "--all"))


def measure(engine, platform, removals, drains):
    """Removes at least that many containers under load. Returns the figures."""
    text = code_blocks("src/docs/guides/docker.md", "yaml", platform.section)[0]
    if not drains:
        text = re.sub(platform.drain, "", text)
    figures, durations_s = collections.Counter(), []
    file = write(tempfile.mkdtemp(), "compose.yaml", text)
    project, plugin = platform(file), PluginProcess("docker", f"--project=shop={file}")
    with contextlib.closing(project), contextlib.closing(plugin):
        resize(engine, plugin, platform.resource, BASE)
        wait_until(lambda: call(connect(), "/"), 120, "Traefik has the route")
        with load() as results:
            while figures["removals"] < removals:
                first = len(results)
                resize(engine, plugin, platform.resource, BASE + STEP)
                wait_until(
                    lambda: len(set(results[first:]) - {None}) == BASE + STEP,
                    120,
                    "every replica gets calls",
                )
                begin = time.monotonic()
                resize(engine, plugin, platform.resource, BASE)
                durations_s.append(time.monotonic() - begin)
                figures["removals"] += STEP
    figures.update(calls=len(results), lost=results.count(None), longest_s=max(durations_s))
    return figures


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--platforms", nargs="+", choices=PLATFORMS, default=list(PLATFORMS))
    parser.add_argument("--removals", type=int, default=100, help="on each platform")
    options = parser.parse_args()
    namespaces.enter(CPU_WEIGHT)
    os.environ.update(GOMAXPROCS="1", GOGC="400")  # The Go programs then use less CPU time.
    engine = DockerEngine(tempfile.mkdtemp()).start()
    import_images(engine)
    run("docker", "swarm", "init", "--advertise-addr=172.17.0.1")
    control_removals = min(options.removals, CONTROL_REMOVALS_MAX)
    for name in options.platforms:
        drained = measure(engine, PLATFORMS[name], options.removals, drains=True)
        control = measure(engine, PLATFORMS[name], control_removals, drains=False)
        print(
            row(f"drain.{name}.removals", drained["removals"], "containers"),
            row(f"drain.{name}.calls", drained["calls"], "calls"),
            row(f"drain.{name}.lost", drained["lost"], "calls", goal=0),
            row(f"drain.{name}.longest", drained["longest_s"], "s"),
            row(f"drain.{name}.control.removals", control["removals"], "containers"),
            # If the control loses nothing, the load cannot show a loss.
            row(f"drain.{name}.control.lost", control["lost"], "calls") + " >= 1",
            sep="\n",
            flush=True,
        )


if __name__ == "__main__":
    main()
