"""Tests the manifests in deploy/kubernetes without a cluster: the daemons accept their
configuration, and the role grants exactly what the agent needs. test_real_apiserver.py
applies them to a real API server.
"""
import json
import os
import re
import ssl
import subprocess
import urllib.error
import urllib.request

import pytest
from fake_apiserver import ApiServer
from fleet import BUILD, OK, SLOW, SOURCE, free_port, program, run_regent, \
    wait_until, write

MANIFESTS = os.path.join(SOURCE, "deploy", "kubernetes")
FOLDERS = ("controllers", "agent", "nodes")


def read(*names):
    with open(os.path.join(MANIFESTS, *names), encoding="utf-8") as file:
        return file.read()


def documents(*names):
    """Returns the documents of a YAML file, parsed with `regent eval`."""
    result = run_regent("eval", "--stdin-input", "--format", "raw",
                        "[yaml.unmarshal(text) | text := input[_]]",
                        stdin=json.dumps(read(*names).split("\n---\n")))
    assert result.code == OK, result
    return result.json()


@pytest.fixture(scope="module")
def credentials(tmp_path_factory):
    """Creates certificates with the commands of README.md and returns their directory."""
    folder = str(tmp_path_factory.mktemp("pki"))
    commands = re.findall("^    (regent pki .*)$", read("README.md"), re.M)
    assert len(commands) == 6
    for command in commands:
        subprocess.run(command, shell=True, check=True, cwd=folder, timeout=60,
                       env={**os.environ, "PATH": f"{BUILD}:{os.environ['PATH']}"})
    return folder


def health(port, path):
    """Returns the status of a probe. Like the kubelet, it does not verify the certificate."""
    try:
        with urllib.request.urlopen(
                f"https://127.0.0.1:{port}{path}", timeout=5 * SLOW,
                context=ssl._create_unverified_context()) as response:
            return response.status
    except urllib.error.HTTPError as error:
        return error.code
    except OSError:
        return 0


def assert_live_but_not_ready(args, port, log, env=None):
    """Starts a daemon without peers, and asserts that its liveness probe passes and its
    readiness probe fails.
    """
    with open(log, "wb") as file:
        process = subprocess.Popen(args, stdout=file, stderr=file,
                                   env={**os.environ, **(env or {})})

    def read_log():
        with open(log, encoding="utf-8") as file:
            return file.read()
    try:
        wait_until(lambda: process.poll() is not None or
                   health(port, "/health?live") == 200, 30, read_log)
        assert process.poll() is None, read_log()
        assert health(port, "/health") == 503
    finally:
        process.kill()
        process.wait(30)


@pytest.mark.parametrize("folder", FOLDERS)
def test_kustomization_uses_every_file(folder):
    kustomization, = documents(folder, "kustomization.yaml")
    used = [*kustomization["resources"], *kustomization["configMapGenerator"][0]["files"]]
    assert sorted([*used, "kustomization.yaml"]) == \
        sorted(os.listdir(os.path.join(MANIFESTS, folder)))
    config_maps = {kustomization["configMapGenerator"][0]["name"]}
    for name in kustomization["resources"]:
        for one in documents(folder, name):
            assert one["apiVersion"] and one["metadata"]["name"], name
            pod = one.get("spec", {}).get("template", {}).get("spec")
            if pod is None:
                continue
            assert {v["configMap"]["name"] for v in pod["volumes"]
                    if "configMap" in v} == config_maps
            volumes = {v["name"] for v in pod["volumes"]} | {
                claim["metadata"]["name"]
                for claim in one["spec"].get("volumeClaimTemplates", [])}
            container, = pod["containers"]
            assert volumes == {m["name"] for m in container["volumeMounts"]}
            assert container["livenessProbe"]["httpGet"]["path"] == \
                "/health?live"
            assert container["readinessProbe"]["httpGet"]["path"] == "/health"


def test_controller_starts_with_pod_script(credentials, tmp_path):
    """Runs the pod's `start` script, captures its final command and runs that on free ports."""
    home, log = str(tmp_path), str(tmp_path / "log")
    write(home, "bin/regentd", f'#!/bin/sh\n[ "$1" != init ] || exec '
          f'"{program("regentd")}" "$@"\nprintf "%s\\n" "$@"\n')
    os.chmod(os.path.join(home, "bin/regentd"), 0o755)
    for number in (1, 2, 3):
        os.makedirs(os.path.join(home, "pki"), exist_ok=True)
        os.symlink(os.path.join(credentials, f"member-{number}"),
                   os.path.join(home, "pki", str(number)))

    def localize(name):
        text = read("controllers", name)
        for path in ("/etc/regent", "/pki", "/var/lib/regentd", "/run/regentd"):
            text = text.replace(path + "/", f"{home}{path}/")
        return write(home, "etc/regent/" + name, text)
    localize("regentd.yaml")
    script = localize("start")
    os.makedirs(os.path.join(home, "run/regentd"))
    env = {**os.environ, "PATH": f"{home}/bin:{os.environ['PATH']}",
           "POD_NAME": "regentd-1",
           **{f"REGENTD_{n}_SERVICE_HOST": f"127.0.0.{n}" for n in (1, 2, 3)}}

    def start():
        return subprocess.run(["sh", script], env=env, check=True, timeout=60,
                              capture_output=True, text=True).stdout
    first = start().splitlines()
    assert first[0] == f"Initialized member 2 in {home}/var/lib/regentd/state."
    assert start().splitlines() == first[1:]  # The volume is initialized only once.
    port = free_port()
    ports = ["--agent-address", f"127.0.0.1:{free_port()}"]
    assert_live_but_not_ready(
        [program("regentd"), *first[1:], *ports, "--http-address",
         f"0.0.0.0:{port}", "--peer-address", f"127.0.0.1:{free_port()}",
         "--admin-address", f"127.0.0.1:{free_port()}", "--db-max-size", "64"],
        port, log)


@pytest.mark.parametrize("folder", ("agent", "nodes"))
def test_agent_accepts_manifest_config(credentials, tmp_path, folder):
    port, home = free_port(), str(tmp_path)
    tokens = write(home, "tokens", "caller 0123456789abcdef0123456789abcdef\n")
    os.chmod(tokens, 0o440)
    assert_live_but_not_ready(
        [program("regent-agent"), "--config",
         os.path.join(MANIFESTS, folder, "regent-agent.yaml"), "--id", "scaler",
         "--pki-dir", os.path.join(credentials, "scaler"), "--data-dir",
         os.path.join(home, "state"), "--http-tokens", tokens,
         "--http-address", f"0.0.0.0:{port}"],
        port, os.path.join(home, "log"),
        {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": "1"})


def test_role_grants_exactly_what_agent_uses(dev, tmp_path):
    role = documents("agent", "role.yaml")[0]
    rules = {(verb, resource) for rule in role["rules"]
             for verb in rule["verbs"] for resource in rule["resources"]}
    assert all(rule["apiGroups"] == ["apps"] for rule in role["rules"])
    write(str(tmp_path), "token", "secret")
    server = ApiServer(str(tmp_path), "secret")
    server.rules = rules
    kinds = ("deployment", "statefulset", "replicaset")
    server.sizes = {("shop", kind + "s", "web"): 1 for kind in kinds}
    try:
        dev.agent("m1", "m1", "--kubernetes", "--kubernetes-url", server.url,
                  "--kubernetes-token-file", str(tmp_path / "token"),
                  "--kubernetes-ca-file", server.ca, hook=())
        for kind in kinds:
            dev.regent_json("target", "put", f"m1/shop/{kind}/web", "-",
                            stdin=json.dumps({
                                "min": 3, "max": 9,
                                "actuator": {"agent": "m1"}}))
        wait_until(lambda: set(server.sizes.values()) == {3}, 30,
                   "all workloads are scaled")
        wait_until(lambda: {request[:2] for request in server.requests} == rules, 30,
                   lambda: f"{rules} to be used; got {server.requests}")
    finally:
        server.close()
