"""Follows the section "Get started" of the Kubernetes guide on three real nodes.

Usage: get_started.py LOG_FOLDER

Every command runs as it is printed, except `docker build`. There is no registry, so the nodes get
images of the same names, made from the programs in $builddir and from this machine's Envoy and
Python. A command whose output the guide shows is repeated until it prints that. The script needs
root.
"""
import contextlib
import gzip
import http.client
import json
import os
import pathlib
import re
import ssl
import sys
import tempfile
import time

from harness import namespaces
from harness.docker_engine import DockerEngine
from harness.fleet import CRASHED, SOURCE, code_blocks, wait_until, write
from harness.guide_reader import GuideReader
from harness.kubernetes_nodes import MultiNodeCluster, import_envoy_image, import_regent_image

CPU_WEIGHT = 8
COMMAND_MAX_S = 330  # Helm waits for five minutes.
OVERVIEW = "/v1/regent/overview"
WEB = "/apis/apps/v1/namespaces/shop/deployments/web"


def start_cluster(logs, regent_image):
    """Returns a cluster with what the guide requires: the images, volumes and metrics-server."""
    manifests = "".join(
        map(pathlib.Path.read_text, pathlib.Path(SOURCE).glob("deploy/sample-shop/*"))
    )
    envoy_image, python_image = sorted(set(re.findall(r" image: (\S+)", manifests)))
    engine = DockerEngine(logs).start()
    import_regent_image(regent_image)
    import_envoy_image(envoy_image)
    engine.import_image(python_image, has_python=True)
    images = [regent_image, envoy_image, python_image]
    cluster = MultiNodeCluster(tempfile.mkdtemp(), logs, images, caches_dns=False).start()
    cluster.start_metrics_server()
    for number in 1, 2, 3:
        cluster.add_volume(f"controller-{number}")
    return cluster


class Reader(GuideReader):
    """A terminal in a folder that has the source tree's `deploy`."""

    def __init__(self, cluster):
        super().__init__("kubernetes", cluster.env, prelude="set -o pipefail\n")
        self.cluster, self.dashboard, self.token = cluster, None, None
        (self.folder / "deploy").symlink_to(f"{SOURCE}/deploy")

    def follow(self, text):
        """Runs the commands of a part of the guide, and returns their output."""
        output = ""
        for block, shown in re.findall(r"```sh\n([^`]*)```\n(?:\n```text\n([^`]*)```)?", text):
            if shown:
                self.wait_for(f"{block}sleep 1", shown)  # The pause limits the load of polling.
            if not block.startswith("docker build"):
                output += self.run(block, COMMAND_MAX_S)
        return output

    def browse(self, path, headers, verifies=False):
        """Returns the status and the body of the dashboard's response."""
        context = ssl.create_default_context()
        if not verifies:
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        connection = http.client.HTTPSConnection(self.dashboard, timeout=30, context=context)
        with contextlib.closing(connection):
            connection.request("GET", path, headers=headers)
            response = connection.getresponse()
            return response.status, response.read()

    def assert_dashboard_shows(self, name):
        status, body = self.browse(OVERVIEW, {"Authorization": f"Bearer {self.token}"})
        assert status == 200 and f"default/shop/deployment/{name}" in body.decode(), body

    def scale_outs(self, name):
        lines = self.run(f"regent decisions --target {name} --limit 1000 --json").splitlines()
        return [each for each in map(json.loads, lines) if each["desired"] > each["before"]]


# -- The checks after each part of the guide ----------------------------------


def install_regent(reader, _output, _text):
    reader.wait_for("regent status", "Healthy ... 3/3 members up, 2/2 agents reporting")


def replace_an_hpa(reader, _output, _text):
    assert reader.run("kubectl get hpa -A -o name") == ""
    assert "kind: HorizontalPodAutoscaler" in (reader.folder / "web-hpa.yaml").read_text()
    reader.wait_for("kubectl -n shop get scalingtarget web", "web web 2 10 2 2 enforce True")


def add_a_rule(reader, _output, text):
    rule = code_blocks("README.md", "rego")[0]
    assert rule in re.sub(r"(?m)^ +", "", text), "the README has another rule"
    reader.cluster.wait_ready_replicas(WEB, 6)
    assert [(each["before"], each["desired"]) for each in reader.scale_outs("web")] == [(2, 6)]


def open_the_dashboard(reader, output, text):
    def refuses_the_certificate():
        try:
            reader.browse("/", {}, verifies=True)
        except OSError as error:
            return isinstance(error, ssl.SSLCertVerificationError)
        return False

    reader.dashboard, reader.token = re.search(r"Open https://([\d.:]+)/", text)[1], output.strip()
    # A browser also ends its first connection, which must not end the forwarding.
    wait_until(refuses_the_certificate, 60, "the port is forwarded")
    status, page = reader.browse("/", {"Accept-Encoding": "gzip"})
    assert status == 200 and b"<title>Regent" in gzip.decompress(page), page
    assert reader.browse(OVERVIEW, {})[0] == 401
    reader.assert_dashboard_shows("web")


def answer_a_surge(reader, output, _text):
    assert re.search(r"\d+ of 1800 calls failed", output), output
    scale_outs = reader.scale_outs("cart")
    assert any("in a surge" in each["reason"] for each in scale_outs), scale_outs
    assert 5 <= max(each["desired"] for each in scale_outs) <= 9, scale_outs  # The need is 6.
    started = "kubectl -n shop get events --field-selector reason=Started -o name | grep -c /cart-"
    wait_until(lambda: int(reader.run(started)) >= 5, 120, "the new pods have started")
    reader.assert_dashboard_shows("cart")
    reader.wait_for("regent status; sleep 1", "Healthy")


def remove_the_sample(reader, _output, _text):
    assert reader.run("kubectl get scalingtargets,policybundles -A -o name") == ""
    reader.wait_for("regent status", "Healthy\nNo bundle is active")


CHECKS = {
    "Install Regent": install_regent,
    "Replace an HPA": replace_an_hpa,
    "Add a rule": add_a_rule,
    "Open the dashboard": open_the_dashboard,
    "Answer a surge": answer_a_surge,
    "Remove the sample": remove_the_sample,
}


def main(logs):
    guide = pathlib.Path(SOURCE, "src/docs/guides/kubernetes.md").read_text()
    section = guide.split("\n## Get started\n")[1].split("\n## ")[0]
    parts = dict(part.split("\n", 1) for part in section.split("\n### ")[1:])
    assert list(parts) == list(CHECKS)
    namespaces.enter(CPU_WEIGHT)
    os.environ.update(GOMAXPROCS="1", GOGC="400")  # The Go programs then use less CPU time.
    os.makedirs(logs, exist_ok=True)
    cluster = start_cluster(logs, re.search(r"docker build .* -t (\S+)", section)[1])
    with Reader(cluster) as reader:
        try:
            for title, text in parts.items():
                start, output = time.monotonic(), reader.follow(text)
                write(logs, f"{CHECKS[title].__name__}.txt", output)
                CHECKS[title](reader, output, text)
                print(f"{title}: {time.monotonic() - start:.0f} s", flush=True)
        finally:
            for namespace in "regent", "shop", "shop-ingress":
                cluster.save_pod_logs(namespace)
            write(logs, "events.txt", cluster.kubectl("get", "events", "-A"))
            write(logs, "resources.yaml", cluster.kubectl(*"get scalingtargets -A -o yaml".split()))
    for path in pathlib.Path(logs).glob("regent-*.log"):
        assert not CRASHED.search(path.read_text(errors="replace")), path


if __name__ == "__main__":
    main(os.path.abspath(sys.argv[1]))
