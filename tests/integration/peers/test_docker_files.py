"""Tests how the Docker plugin reads hooks from Compose files. Compose itself is the reference."""
import json
import subprocess

import pytest
from harness.fleet import write
from harness.peers import peer
from regent_plugins.docker.compose_file import LABEL, PRE_STOP_LABEL, read_definition

pytestmark = pytest.mark.main_path

FILES = {
    ".env": "# A comment\nexport WAIT=7 # seconds\nEMPTY=\nQUOTED='a #b'\n",
    "base/common.yaml": """
services:
  root: {image: a, pre_stop: [{command: root}]}
  base: {extends: root, post_start: [{command: base}]}
""",
    "included.yaml": "services: {included: {image: a, pre_stop: [{command: [included]}]}}",
    "compose.yaml": """
include: [included.yaml]
x-hooks: &hooks
  pre_stop: [{command: first}]
services:
  plain: {image: "a:${TAG:-1}"}
  extended: {extends: {file: base/common.yaml, service: base}, pre_stop: [{command: own}]}
  appended: {image: a, <<: *hooks}
  overridden: {image: a, <<: *hooks}
  reset: {image: a, <<: *hooks}
  variables:
    image: a
    pre_stop:
    - command: sh -c 'sleep $WAIT; echo "$$HOME"'
    - command: [echo, "${EMPTY:-a}", "${EMPTY-b}", "${NONE:-${WAIT}}", "${WAIT:+c}", "${QUOTED:?}"]
""",
    "override.yaml": """
services:
  appended: {pre_stop: [{command: second}]}
  overridden: {pre_stop: !override [{command: second}]}
  reset: {pre_stop: !reset null, ports: !reset []}
""",
}


def read(folder, service, files=("compose.yaml",), labels=(), env=()):
    labels = {
        LABEL + "service": service,
        LABEL + "project.working_dir": str(folder),
        LABEL + "project.config_files": ",".join(f"{folder}/{each}" for each in files),
        **dict(labels),
    }
    return read_definition({"Config": {"Labels": labels, "Env": env}})


def test_hooks_are_those_that_compose_reads(tmp_path):
    for name, text in FILES.items():
        write(tmp_path, name, text)
    files = "compose.yaml", "override.yaml"
    command = [f"{peer('compose')}/bin/docker-compose", "--project-name=shop"]
    command += [*(f"--file={each}" for each in files), "config", "--format=json"]
    output = subprocess.check_output(command, cwd=tmp_path, text=True).replace("$$", "$")
    services = json.loads(output)["services"]
    assert len(services) == 7
    for name, service in services.items():
        definition = read(tmp_path, name, files)
        assert definition.problem is None
        for kind in "pre_stop", "post_start":
            expected = [hook["command"] for hook in service.get(kind, ())]
            assert [hook["Cmd"] for hook in getattr(definition, kind)] == expected, name


@pytest.mark.parametrize(
    "text, reason",
    [
        (None, "No such file"),
        ("services: {web: {password: secret", "invalid YAML in line 1"),
        ("services: {other: {}}", "no service web"),
        ("services: {web: {extends: web}}", "nested too deeply"),
        ("services: {web: {pre_stop: [{command: sleep $WAIT}]}}", "variable WAIT"),
        ("services: {web: {pre_stop: [sleep]}}", "compose.yaml"),
    ],
)
def test_unreadable_hook_is_a_problem_unless_a_label_states_it(tmp_path, text, reason):
    if text:
        write(tmp_path, "compose.yaml", text)
    problem = read(tmp_path, "web").problem
    assert reason in problem and "secret" not in problem
    for label, hooks in ("", []), ("sh -c 'a b'", [{"Cmd": ["sh", "-c", "a b"]}]):
        definition = read(tmp_path, "web", labels={PRE_STOP_LABEL: label})
        assert (definition.problem, definition.pre_stop) == (None, hooks)


def test_variable_of_the_shell_is_taken_from_the_container(tmp_path):
    write(tmp_path, "compose.yaml", "services: {web: {pre_stop: [{command: sleep $WAIT}]}}")
    assert read(tmp_path, "web", env=["WAIT=3"]).pre_stop[0]["Cmd"] == ["sleep", "3"]
