"""deploy/kubernetes: the programs take what is in the manifests, and the role has the
rules that the agent needs and no others. test_apiserver.py shows them to an API server."""
import json
import os
import re
import ssl
import subprocess
import urllib.error
import urllib.request

import pytest
from apiserver import ApiServer
from fleet import BUILD, OK, SLOW, SOURCE, free_port, program, run_regent, \
    until, write

MANIFESTS = os.path.join(SOURCE, "deploy", "kubernetes")
FOLDERS = ("controllers", "agent", "nodes")


def read(*names):
    with open(os.path.join(MANIFESTS, *names), encoding="utf-8") as file:
        return file.read()


def documents(*names):
    """Of a YAML file, as Rego's own reader has them."""
    answer = run_regent("eval", "--stdin-input", "--format", "raw",
                        "[yaml.unmarshal(text) | text := input[_]]",
                        stdin=json.dumps(read(*names).split("\n---\n")))
    assert answer.code == OK, answer
    return answer.json()


@pytest.fixture(scope="module")
def credentials(tmp_path_factory):
    """Made by the commands of README.md."""
    folder = str(tmp_path_factory.mktemp("pki"))
    commands = re.findall("^    (regent pki .*)$", read("README.md"), re.M)
    assert len(commands) == 6
    for command in commands:
        subprocess.run(command, shell=True, check=True, cwd=folder, timeout=60,
                       env={**os.environ, "PATH": f"{BUILD}:{os.environ['PATH']}"})
    return folder


def health(port, path):
    """As a probe asks: nobody checks the certificate."""
    try:
        with urllib.request.urlopen(
                f"https://127.0.0.1:{port}{path}", timeout=5 * SLOW,
                context=ssl._create_unverified_context()) as answer:
            return answer.status
    except urllib.error.HTTPError as error:
        return error.code
    except OSError:
        return 0


def alive_and_not_ready(words, port, log, env=None):
    """Starts a program that is alone, and asks it what the probes of its manifest
    ask."""
    with open(log, "wb") as file:
        process = subprocess.Popen(words, stdout=file, stderr=file,
                                   env={**os.environ, **(env or {})})

    def said():
        with open(log, encoding="utf-8") as file:
            return file.read()
    try:
        until(lambda: process.poll() is not None or
              health(port, "/health?live") == 200, 30, said)
        assert process.poll() is None, said()
        assert health(port, "/health") == 503
    finally:
        process.kill()
        process.wait(30)


@pytest.mark.parametrize("folder", FOLDERS)
def test_each_file_is_used(folder):
    said, = documents(folder, "kustomization.yaml")
    used = [*said["resources"], *said["configMapGenerator"][0]["files"]]
    assert sorted([*used, "kustomization.yaml"]) == \
        sorted(os.listdir(os.path.join(MANIFESTS, folder)))
    made = {said["configMapGenerator"][0]["name"]}
    for name in said["resources"]:
        for one in documents(folder, name):
            assert one["apiVersion"] and one["metadata"]["name"], name
            pod = one.get("spec", {}).get("template", {}).get("spec")
            if pod is None:
                continue
            assert {v["configMap"]["name"] for v in pod["volumes"]
                    if "configMap" in v} == made
            volumes = {v["name"] for v in pod["volumes"]} | {
                claim["metadata"]["name"]
                for claim in one["spec"].get("volumeClaimTemplates", [])}
            container, = pod["containers"]
            assert volumes == {m["name"] for m in container["volumeMounts"]}
            assert container["livenessProbe"]["httpGet"]["path"] == \
                "/health?live"
            assert container["readinessProbe"]["httpGet"]["path"] == "/health"


def test_a_controller_starts_as_in_its_pod(credentials, tmp_path):
    """By `start`, whose last step is noted here and done with free ports."""
    home, log = str(tmp_path), str(tmp_path / "log")
    write(home, "bin/regentd", f'#!/bin/sh\n[ "$1" != init ] || exec '
          f'"{program("regentd")}" "$@"\nprintf "%s\\n" "$@"\n')
    os.chmod(os.path.join(home, "bin/regentd"), 0o755)
    for number in (1, 2, 3):
        os.makedirs(os.path.join(home, "pki"), exist_ok=True)
        os.symlink(os.path.join(credentials, f"member-{number}"),
                   os.path.join(home, "pki", str(number)))

    def here(name):
        text = read("controllers", name)
        for path in ("/etc/regent", "/pki", "/var/lib/regentd", "/run/regentd"):
            text = text.replace(path + "/", f"{home}{path}/")
        return write(home, "etc/regent/" + name, text)
    here("regentd.yaml")
    script = here("start")
    os.makedirs(os.path.join(home, "run/regentd"))
    env = {**os.environ, "PATH": f"{home}/bin:{os.environ['PATH']}",
           "POD_NAME": "regentd-1",
           **{f"REGENTD_{n}_SERVICE_HOST": f"127.0.0.{n}" for n in (1, 2, 3)}}

    def start():
        return subprocess.run(["sh", script], env=env, check=True, timeout=60,
                              capture_output=True, text=True).stdout
    first = start().splitlines()
    assert first[0] == f"member 2 is ready in {home}/var/lib/regentd/state"
    assert start().splitlines() == first[1:]  # a volume is made ready once
    port = free_port()
    ports = [word for name in ("feed", "ask", "report") for word in
             (f"--{name}-address", f"tcp://127.0.0.1:{free_port()}")]
    alive_and_not_ready(
        [program("regentd"), *first[1:], *ports, "--http-address",
         f"0.0.0.0:{port}", "--peer-address", f"127.0.0.1:{free_port()}",
         "--admin-address", f"127.0.0.1:{free_port()}", "--db-max-size", "64"],
        port, log)


@pytest.mark.parametrize("folder", ("agent", "nodes"))
def test_an_agent_takes_its_configuration(credentials, tmp_path, folder):
    port, home = free_port(), str(tmp_path)
    tokens = write(home, "tokens", "caller 0123456789abcdef0123456789abcdef\n")
    os.chmod(tokens, 0o440)
    alive_and_not_ready(
        [program("regent-agent"), "--config",
         os.path.join(MANIFESTS, folder, "regent-agent.yaml"), "--id", "scaler",
         "--pki-dir", os.path.join(credentials, "scaler"), "--data-dir",
         os.path.join(home, "state"), "--http-tokens", tokens,
         "--http-address", f"0.0.0.0:{port}"],
        port, os.path.join(home, "log"),
        {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": "1"})


def test_the_role_has_what_the_agent_asks_for(dev, tmp_path):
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
            dev.ask_json("target", "put", f"m1/shop/{kind}/web", "-",
                         stdin=json.dumps({
                             "min": 0, "max": 9, "replicas": 3,
                             "actuator": {"agent": "m1"}}))
        until(lambda: set(server.sizes.values()) == {3}, 30, "all are set")
        until(lambda: {ask[:2] for ask in server.asked} == rules, 30,
              lambda: f"{rules} are asked for, and not {server.asked}")
    finally:
        server.close()
