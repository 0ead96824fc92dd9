"""Follows deploy/compose/README.md on a real Docker Engine, and runs the demo in the image.

There is no registry, so each image is a stand-in with the same tag and this machine's programs.
Regent's has the programs of this build, and all settings of deploy/Dockerfile.
"""
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import time

import pytest
import yaml
from harness import peers
from harness.docker_engine import DockerEngine, isolated_engine
from harness.fleet import SLOW, SOURCE, Process, code_blocks, program, wait_until, write
from harness.namespaces import run
from harness.plugin_helpers import PACKAGE

EXAMPLE = pathlib.Path(SOURCE, "deploy/compose")
README = "deploy/compose/README.md"
SERVICES = yaml.safe_load((EXAMPLE / "compose.yaml").read_text())["services"]
REGENT_IMAGE = SERVICES["controller"]["image"]
DASHBOARD = r"Dashboard: (http://127\.0\.0\.1:7413/)#token=(\w{32})\b"
CPU_WEIGHT = 32  # Other work on the machine must not make the shop's calls slow.
# The README promises all events within the three minutes of the load generator's cycle.
CYCLE_S = 180


def build_regent_image(folder):
    dockerfile = pathlib.Path(SOURCE, "deploy/Dockerfile").read_text().replace("\\\n", "")
    runtime = re.search(r" AS runtime\n(.*?)^FROM", dockerfile, re.M | re.S)[1]
    plugin = "#!/usr/local/bin/python3\nfrom regent_plugins.docker import main\nmain()\n"
    write(folder, "plugin", plugin)
    os.chmod(f"{folder}/plugin", 0o755)
    lines = [
        "FROM programs",
        "COPY plugin /opt/regent-plugins/bin/regent-plugin-docker",
        "ENV PYTHONPATH=/plugins:/packages",
        "RUN " + re.search(r"install -d .*", runtime)[0],
        *(line for line in runtime.splitlines() if not line.startswith(("COPY", "RUN"))),
    ]
    write(folder, "Dockerfile", "\n".join(lines))
    run("docker", "build", "--tag", REGENT_IMAGE, folder)


@pytest.fixture(scope="module", autouse=True)
def engine(tmp_path_factory):
    haproxy = shutil.which("haproxy", path="/usr/sbin") or peers.installed("haproxy")
    with isolated_engine(CPU_WEIGHT) as env, pytest.MonkeyPatch.context() as patch:
        for name, value in env.items():
            patch.setenv(name, value)
        add = DockerEngine.import_image
        add(SERVICES["shop"]["image"], ["sh", "touch"], has_python=True)
        add(SERVICES["proxy"]["image"], [haproxy], changes=["USER 99"])
        add(
            "programs",
            [*map(program, ("regent", "regentd", "regent-agent"))]
            + ["sh", "curl", "grep", "install", "od", "touch", "tr"],
            folders={
                "/plugins": PACKAGE,
                "/packages": peers.peer("python-docker"),
                "/packages/yaml": os.path.dirname(yaml.__file__),
            },
            has_python=True,
        )
        build_regent_image(tmp_path_factory.mktemp("image"))
        yield


def curl(url, *options):
    """Returns the status and the body of a request from the engine's host."""
    container = "docker", "run", "--rm", "--network=host", "--entrypoint=curl", REGENT_IMAGE
    output = run(*container, "--silent", "--write-out", "%{http_code}", *options, url)
    return int(output[-3:]), output[:-3]


def check_token(url, token, bundle, target):
    """Asserts that the visitor can read the policy and use an action, but only with the token."""
    override = json.dumps({"key": target, "for": "1s", "note": "a test"})
    for request in (
        [f"{url}v1/regent/bundles/{bundle}"],
        [f"{url}v1/regent/actions/target/override", "-H", "Regent-Action: 1", "-d", override],
    ):
        assert curl(*request)[0] == 401
        status, body = curl(*request, "-H", f"Authorization: Bearer {token}")
        assert status == 200, body


def inspect(container, template):
    return run("docker", "inspect", "--format", template, container).strip()


class Visitor:
    """Two terminals in a copy of the example."""

    def __init__(self, folder):
        self.folder, self.up = shutil.copytree(EXAMPLE, folder / "copy"), None
        self.alias = code_blocks(README, "sh", "Watch it")[0].splitlines()[0]

    def shell(self, script):
        prelude = f"set -e; shopt -s expand_aliases; cd {self.folder}\n{self.alias}\n"
        return run("bash", "-c", f"exec </dev/null; {prelude}{script}")

    def follow(self, section):
        return self.shell("".join(code_blocks(README, "sh", section)))

    def start(self, log):
        """Runs the first command, and returns the dashboard's URL and token."""
        script = f"cd {self.folder} && exec {code_blocks(README, 'sh', 'Start it')[0]}"
        self.up = Process("up", ["sh", "-c", script], self.folder.parent / log).start()
        return self.wait(lambda: re.search(DASHBOARD, self.up.log_text()), 120).groups()

    def wait(self, condition, seconds):
        def describe():
            return self.up.log_text() + self.shell("regent decisions || :")

        return wait_until(condition, seconds, describe)

    def shops(self):
        """Returns the shop's containers that Docker knows, and how many of them are healthy."""
        label = "--filter=label=com.docker.compose.service=shop"
        states = run("docker", "ps", "--all", label, "--format={{.Status}}").splitlines()
        return len(states), sum("(healthy)" in state for state in states)

    def wait_for_shops(self, holds, seconds):
        """Waits until all of the shop's containers are healthy, and their number is as given."""
        self.wait(lambda: (now := self.shops())[0] == now[1] and holds(now[0]), seconds)

    def phases(self):
        """Returns the numbers of lost calls and of deferred orders in each finished phase."""
        found = re.findall(r"lost (\d+) of .* (\d+) deferred", self.up.log_text())
        return [tuple(map(int, each)) for each in found]


@pytest.fixture
def visitor(tmp_path):
    visitor = Visitor(tmp_path)
    yield visitor
    visitor.shell("docker compose down --volumes --timeout 0")
    visitor.up.kill()


def test_tour_of_the_readme(visitor):
    visitor.follow("Use it for your own service")
    assert (visitor.folder / "haproxy.cfg").read_text() == (EXAMPLE / "haproxy.cfg").read_text()
    url, token = visitor.start("first.log")
    visitor.wait(lambda: "calls/s for" in visitor.up.log_text(), 60)
    published = re.findall(r"([^\s,]+):\d+->", run("docker", "ps", "--format={{.Ports}}"))
    assert published == ["127.0.0.1"] * 2

    deadline = time.monotonic() + CYCLE_S * SLOW
    visitor.wait_for_shops(lambda count: count >= 4, CYCLE_S)
    assert "(70% of concurrency 8)" in visitor.follow("Watch it")
    visitor.wait_for_shops(lambda count: count == 2, CYCLE_S)
    assert time.monotonic() < deadline
    history = visitor.shell("regent circuit history payments")
    assert re.search("closed -> open.*-> closed", history, re.S), history
    assert any(deferred for _, deferred in visitor.phases()), "the open circuit defers payments"
    assert "Healthy" in visitor.shell("regent status")
    visitor.shell("regent doctor")
    explained = json.loads(visitor.shell("regent explain target shop --json"))
    assert "queued" in explained["now"]["input"]["arrivals"]

    policy = visitor.folder / "regent/policy/sale.rego"
    original = policy.read_text()
    old, new = (line[1:] for line in code_blocks(README, "diff")[0].splitlines())
    policy.write_text(original.replace(old, new))
    visitor.follow("Change the policy")
    visitor.wait_for_shops(lambda count: count == 6, 60)
    explanation = visitor.shell("regent explain target shop")
    assert "6 replicas: connections to payments (local: payments.rego:4)" in explanation
    assert "the sale (local: sale.rego:6)" in explanation
    visitor.follow("Roll it back")
    visitor.wait_for_shops(lambda count: count <= 4, CYCLE_S)
    finished = len(visitor.phases())
    visitor.wait(lambda: len(visitor.phases()) > finished, CYCLE_S)
    assert not any(lost for lost, _ in visitor.phases()), visitor.up.log_text()
    check_token(url, token, "local/1", "local/example/service/shop")

    visitor.up.send(signal.SIGINT)
    visitor.wait(lambda: not visitor.up.is_running(), 120)
    assert not run("docker", "ps", "--quiet")
    visitor.shell("docker compose down --timeout 0")  # The state outlasts the containers.
    assert visitor.start("second.log") == (url, token)
    assert "version: 1" in visitor.shell("regent bundle show --region local")
    visitor.wait_for_shops(lambda count: count >= 3, CYCLE_S)
    for daemon in "controller", "agent":
        assert inspect(f"regent-example-{daemon}-1", "{{.State.Health.Status}}") == "healthy"

    visitor.follow("Stop it")
    for leftovers in "ps --all", "volume ls", "network ls --filter=type=custom":
        assert not run("docker", *leftovers.split(), "--quiet")


def test_controller_refuses_a_mistake_and_starts_once_it_is_corrected(visitor):
    config = visitor.folder / "regent/regentd.yaml"
    original = config.read_text()
    config.write_text(original + "log-levle: debug\n")
    assert "log-levle" in visitor.shell("! docker compose run --rm controller 2>&1")
    config.write_text(original)
    visitor.start("up.log")


def test_renamed_copy_does_not_scale_the_original_project(visitor, monkeypatch):
    visitor.shell("docker compose up --detach --scale shop=1 shop")
    with monkeypatch.context() as patch:
        patch.setenv("COMPOSE_PROJECT_NAME", "mine")
        try:
            visitor.start("up.log")
            refusal = "may not scale the project regent-example"
            visitor.wait(lambda: refusal in visitor.shell("regent status || :"), 120)
        finally:
            visitor.shell("docker compose down --volumes --timeout 0")
    assert visitor.shops()[0] == 1


def test_demo_serves_its_dashboard_on_a_published_port():
    command = code_blocks("src/docs/guides/install.md", "sh", "Run the container image")[0]
    _, _, *arguments = command.splitlines()[-1].replace("regent:0.1.0", REGENT_IMAGE).split()
    container = run("docker", "run", "--detach", *arguments).strip()
    try:

        def output():
            return run("docker", "logs", container)

        url, token = wait_until(lambda: re.search(DASHBOARD, output()), 60, output).groups()
        assert curl(url, "--compressed")[0] == 200
        assert curl(f"{url}v1/regent/overview")[0] == 401
        assert curl(f"{url}v1/regent/overview", "-H", f"Authorization: Bearer {token}")[0] == 200
        wait_until(lambda: inspect(container, "{{.State.Health.Status}}") == "healthy", 60, output)
    finally:
        subprocess.run(["docker", "rm", "--force", container], check=False)
