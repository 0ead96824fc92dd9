"""Tests bundle sources that serve the output of `git archive`, as Git hosts do."""
import json
import os
import subprocess
import urllib.request

import pytest
from harness.fixtures import running_fleet
from harness.fleet import FAST_ELECTION, OK, REFUSED, HttpServer, run_regent, wait_until, write

POLICY = "package scaling\n\ndesired_replicas := data.size\n"


@pytest.fixture(scope="module")
def fleet():
    with running_fleet(0, *FAST_ELECTION) as instance:
        yield instance


class Repository:
    """A Git repository, the server of its archive, and a region that polls it."""

    def __init__(self, fleet, path):
        self.fleet, self.path, self.region = fleet, path, path.name
        self.server = HttpServer("application/gzip")
        self.git("init")

    def git(self, *args):
        identity = ["-c", "user.name=Test", "-c", "user.email=test@git.example"]
        env = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
        return subprocess.check_output(["git", *identity, *args], cwd=self.path, env=env)

    def commit(self, files):
        for name, text in files.items():
            write(str(self.path), name, text)
        self.git("add", ".")
        self.git("commit", "-m", "change")
        prefix = f"--prefix=infra-{self.git('rev-parse', 'HEAD').decode().strip()}/"
        self.server.body = self.git("archive", "--format=tar.gz", prefix, "HEAD")

    def bundle(self, *args):
        return self.fleet.regent("bundle", *args, "--region", self.region)

    def poll(self, *flags):
        result = self.bundle("source", "set", self.server.url, "--interval", "5s", *flags)
        assert result.code == OK, result

    def wait_version(self, version):
        def is_active():
            result = self.bundle("show", "--json")
            return result.code == OK and result.json()["version"] == version

        wait_until(is_active, 30, f"version {version} is active")

    def wait_error(self, text):
        wait_until(
            lambda: text in self.bundle("source", "list", "--json").out, 30, f"the error has {text}"
        )


@pytest.fixture
def repository(fleet, tmp_path_factory):
    instance = Repository(fleet, tmp_path_factory.mktemp("git"))
    instance.commit({"policies/scaling.rego": POLICY, "policies/data.json": '{"size": 3}'})
    yield instance
    instance.server.close()


def test_folder_reaches_agents_and_other_commits_make_no_version(fleet, repository):
    os.symlink("policies", repository.path / "link")
    repository.commit({"policies-old/a.rego": "not Rego", "policies/.ci/data.json": "not JSON"})
    repository.poll("--folder", "*/policies/")
    repository.wait_version(1)
    agent = fleet.agent("n1", repository.region)

    def evaluate():
        url = f"http://127.0.0.1:{agent.http}/v1/data/scaling/desired_replicas"
        try:
            with urllib.request.urlopen(url, timeout=20) as response:
                return json.load(response).get("result")
        except OSError:
            return None

    wait_until(lambda: evaluate() == 3, 30, "the agent's policy reads the data")
    repository.commit({"main.go": "package main", "policies/README.md": "Policies"})
    n_requests = repository.server.n_requests
    wait_until(lambda: repository.server.n_requests > n_requests, 30, "the commit is fetched")
    repository.commit({"policies/data.json": '{"size": 4}'})
    wait_until(lambda: evaluate() == 4, 30, "the agent has the new data")
    versions = repository.bundle("list", "--json").json()
    assert len(versions) == 2
    pushed = repository.bundle("push", str(repository.path / "policies"), "--dry-run", "--json")
    assert pushed.json()["sha256"] in [version["sha256"] for version in versions]


def test_misplaced_data_is_reported_unless_it_is_intended(fleet, repository, tmp_path):
    repository.poll()
    repository.wait_error("if this is intended")
    assert repository.bundle("list", "--json").json() == []
    assert "all files are in one folder" in fleet.regent("status").out
    (tmp_path / "main.tar.gz").write_bytes(repository.server.body)
    result = repository.bundle("push", str(tmp_path / "main.tar.gz"), "--dry-run")
    assert "all files are in one folder" in result.err, result
    repository.poll("--folder", "*")  # The bundle is one level further down.
    repository.wait_error("if this is intended")
    for version, folder in enumerate([".", "*/."], 1):
        repository.poll("--folder", folder)
        repository.wait_version(version)


def test_error_for_a_manifest_below_the_top_names_the_flag(repository):
    repository.commit({"policies/.manifest": "{}"})
    repository.poll()
    repository.wait_error("--folder")


def test_single_folder_that_a_policy_reads_needs_no_flag(repository):
    repository.commit({"policies/scaling.rego": POLICY.replace("data.", "data.policies.")})
    repository.server.body = repository.git("archive", "--format=tar.gz", "HEAD")
    repository.poll()
    repository.wait_version(1)


def test_folder_must_be_unique_and_free_of_links(repository):
    os.symlink("/etc/passwd", repository.path / "policies/link.rego")
    repository.commit({"other/a.rego": POLICY})
    for folder, error in ("policies", "no folder"), ("*/*", "matches both"), ("*", "link.rego"):
        repository.poll("--folder", folder)
        repository.wait_error(error)
    assert repository.bundle("source", "set", repository.server.url, "--folder=/a").code == REFUSED


def test_star_is_the_only_wildcard(repository):
    repository.commit({"[eu]-a-a/scaling.rego": POLICY, "[eu]-a-a/data.json": '{"size": 3}'})
    repository.commit({f"{name}/a.rego": "not Rego" for name in ("e-a-a", "[eu]-a", ".[eu]-a-a")})
    repository.poll("--folder", "i*-*/*[eu]*-a*-a")
    repository.wait_version(1)


def test_signature_in_the_folder_is_verified(fleet, repository, tmp_path):
    key, folder = str(tmp_path / "key"), str(repository.path / "policies")
    subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True)
    subprocess.run(["openssl", "rsa", "-in", key, "-pubout", "-out", key + ".pub"], check=True)
    fleet.regent_json(
        "auth", "signing-key", "add", "ci", key + ".pub", "--region", repository.region
    )
    write(folder, "README.md", "The signature also covers this file.")
    result = run_regent("policy", "sign", "--bundle", "--signing-key", key, "-o", folder, folder)
    assert result.code == OK, result
    repository.commit({})
    repository.poll("--folder", "infra-*/policies")
    repository.wait_version(1)
    repository.commit({"policies/data.json": '{"size": 400}'})
    repository.poll("--folder", "infra-*/policies")
    repository.wait_error("is not signed")
