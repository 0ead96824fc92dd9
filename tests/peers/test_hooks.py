"""The ready hooks and observers of contrib/integrations/hooks. curl and kubectl are the real ones. Docker
and systemd run on few machines that test: their stand-ins take and print what Docker 20.10
with Compose 1.29, and systemd 252, were seen to."""
import json
import os
import shutil
import subprocess

import pytest
from apiserver import ApiServer
from fleet import HttpServer, until, write
from peers import TOP, installed

KEY = "eu/shop/deployment/web"
WEB = ("shop", "deployments", "web")
# It looks like the fields before it.
REASON = '"desired":99, "target":"eu/shop/deployment/other"'

DOCKER = """#!/bin/sh
[ "$1" = ps ] || exit 1 # it has no plugin
case "$*" in
*project=shop*service=web*) cat "$0.there" ;;
esac
"""
COMPOSE = """#!/bin/sh
shift 2 # --file compose.yaml
[ "${*% *=* web}" = "--project-name shop up --detach --no-deps --no-recreate --scale" ] ||
	exit 1
for word; do
	case $word in
	web=*) yes "Up 2 seconds" | head -n "${word#web=}" >"${0%-compose}.there" ;;
	esac
done
"""
SYSTEMCTL = """#!/bin/sh
cd "$0.units" || exit
case $1 in
start) shift && touch "$@" ;;
stop) shift && rm "$@" ;;
list-units)
	for unit in web@*; do
		echo "$unit loaded active running The shop's web"
	done
	;;
esac
"""


def run(hook, *words, desired=0, path=None):
    """What it prints."""
    line = {"target": KEY, "desired": desired, "revision": 7, "token": 0,
            "reason": REASON}
    env = {**os.environ, "PATH": f"{path}:{os.environ['PATH']}"}
    return subprocess.run(
        [os.path.join(TOP, "contrib", "integrations", "hooks", hook), *words], env=env,
        input=json.dumps(line, separators=(",", ":")) + "\n", text=True,
        stdout=subprocess.PIPE, check=True, timeout=60).stdout


def stand_in(folder, name, text):
    os.chmod(write(folder, name, text), 0o755)


def scales(hook, *words, **more):
    """Up, down, to nothing, and the same once more."""
    for size in (3, 12, 2, 2, 0, 1):
        run(hook, "scale", *words, desired=size, **more)
        assert json.loads(run(hook, "observe", *words, **more)) == \
            {"replicas": size, "ready": size}


def fails(hook, **more):
    """What is not known is no zero."""
    with pytest.raises(subprocess.CalledProcessError):
        run(hook, "observe", **more)


def test_kubectl_scales(tmp_path):
    installed("kubectl")
    server = ApiServer(str(tmp_path), "secret")
    server.sizes[WEB] = 4
    words = [f"--server={server.url}", "--token=secret",
             f"--certificate-authority={server.ca}",
             f"--cache-dir={tmp_path}/cache"]
    try:
        scales("kubectl", *words)
        del server.sizes[WEB]
        with pytest.raises(subprocess.CalledProcessError):
            run("kubectl", "observe", *words)
    finally:
        server.close()


def test_compose_scales(tmp_path):
    stand_in(tmp_path, "docker", DOCKER)
    stand_in(tmp_path, "docker-compose", COMPOSE)
    scales("compose", "--file", "compose.yaml", path=tmp_path)
    write(tmp_path, "docker.there", "Up 2 hours (unhealthy)\nUp 1 second "
          "(health: starting)\nUp 3 days (Paused)\nUp 3 days (healthy)\n")
    assert json.loads(run("compose", "observe", path=tmp_path)) == \
        {"replicas": 4, "ready": 1}
    os.remove(tmp_path / "docker.there")
    fails("compose", path=tmp_path)


def test_systemd_scales(tmp_path):
    stand_in(tmp_path, "systemctl", SYSTEMCTL)
    write(tmp_path, "systemctl.units/web@blue.service", "somebody else's")
    scales("systemd", path=tmp_path)
    assert sorted(os.listdir(tmp_path / "systemctl.units")) == \
        ["web@1.service", "web@blue.service"]
    shutil.rmtree(tmp_path / "systemctl.units")
    fails("systemd", path=tmp_path)


def test_an_agent_scales_by_http(dev):
    server = HttpServer()
    server.body = b'{"replicas": 3}'
    hook = os.path.join(TOP, "contrib", "integrations", "hooks", "http")
    try:
        dev.agent("h1", "eu", "--scale-command", hook, server.url + "scale",
                  "--observe-command", hook, server.url + "count", hook=())
        dev.ask_json("target", "put", KEY, "-", stdin=json.dumps(
            {"min": 1, "max": 9, "replicas": 3, "actuator": {"agent": "h1"}}))
        dev.ask_json("target", "set", KEY, "5")
        until(lambda: any(json.loads(body)["desired"] == 5
                          for _, body in list(server.posted)), 30, "5 are wanted")
        until(lambda: dev.leader().metric(
            f'regent_target_observed_replicas{{target="{KEY}"}}') == 3, 30,
            "3 are observed")
        server.status, server.body = 500, b"there is no room"
        dev.ask_json("target", "set", KEY, "6")
        until(lambda: "there is no room" in
              dev.regent("explain", "target", KEY).out, 30, "why it failed")
    finally:
        server.close()
