"""Tests how the Docker plugin reads hooks from Compose files. Compose itself is the reference."""
import argparse
import json
import subprocess

import pytest
from harness.fleet import write
from harness.peers import peer
from regent_plugins.docker.compose_file import PRE_STOP_LABEL, read_definition
from regent_plugins.docker.projects import Project, add_options, from_options
from regent_plugins.protocol import Failure

pytestmark = pytest.mark.main_path

FILES = {
    ".env": r"""# A comment
export WAIT=7 # seconds
EMPTY=
QUOTED='a #b'
DERIVED=${WAIT}s
ESCAPED="a\"b\n$WAIT \$WAIT"# A comment
LITERAL='$WAIT\'s'
COLON: a$$b
UNUSED=$UNKNOWN
""",
    "team/.env": "WAIT=1\nOWN=own$WAIT",
    "team/a.yaml": """
include: [../included.yaml]
services: {team: {image: a, post_start: [{command: "echo $WAIT ${OWN:-none}"}]}}
""",
    "team/b.yaml": "services: {stated: {image: a, post_start: [{command: echo $OWN}]}}",
    "stated.env": "OWN=stated",
    "base/common.yaml": """
services:
  root: {image: a, pre_stop: [{command: root}]}
  base: {extends: root, post_start: [{command: base}]}
  tagged: {image: a, pre_stop: !override [{command: tagged}]}
configs: {settings: {content: ignored}}
""",
    "included.yaml": "services: {included: {image: a, pre_stop: [{command: [included]}]}}",
    "compose.yaml": r"""
include: [included.yaml, team/a.yaml, {path: team/b.yaml, env_file: stated.env}]
configs: {settings: {content: main}}
x-earlier: &hooks {}
x-hooks: &hooks
  pre_stop: [{command: first}]
services:
  plain: {image: "a:${TAG:-1}"}
  extended: {extends: {file: base/common.yaml, service: base}, pre_stop: [{command: own}]}
  appended: {image: a, <<: *hooks}
  overridden: {image: a, <<: *hooks}
  reset: {image: a, <<: *hooks}
  repeated: {image: a, pre_stop: [{command: a}, {command: a}, {command: b}]}
  replaced: {image: a, <<: *hooks}
  late: {image: a, <<: *hooks, configs: [settings]}
  words:
    image: a
    post_start:
    - command: rm -r /cache && ls /data
    - command: echo "" 'a;b'c 2>/log
    - command: sh -c "a\b \n" c\td>/log
    - command: [echo, on, no, 12:30, $1, http://web/health?full=1]
  variables:
    image: a
    pre_stop:
    - command: sh -c 'sleep $WAIT; echo "$$HOME"'
    - command: [echo, "${EMPTY:-a}", "${EMPTY-b}", "${NONE:-${WAIT}}", "${WAIT:+c}", "${QUOTED:?}"]
    - command: [echo, $DERIVED, $ESCAPED, $LITERAL, $COLON, "${OWN:-none}"]
""",
    "override.yaml": """
services:
  appended: {pre_stop: [{command: second}]}
  overridden: {pre_stop: !override [{command: second}]}
  reset: {pre_stop: !reset null, ports: !reset []}
  repeated: {pre_stop: [{command: c}, {command: a}]}
  replaced: !override {image: a}\t# A tab precedes this comment.
  late: {extends: {file: base/common.yaml, service: tagged}}
configs: {settings: {name: other}}
""",
}


def read(folder, service, files=("compose.yaml",), **variables):
    project = Project("shop", [f"{folder}/{each}" for each in files])
    return read_definition(project, service, variables)


def test_hooks_are_those_that_compose_reads(tmp_path):
    for name, text in FILES.items():
        write(tmp_path, name, text)
    files = "compose.yaml", "override.yaml"
    command = [f"{peer('compose')}/bin/docker-compose", "--project-name=shop"]
    command += [*(f"--file={each}" for each in files), "config", "--format=json"]
    output = subprocess.check_output(command, cwd=tmp_path, text=True).replace("$$", "$")
    services = json.loads(output)["services"]
    assert len(services) == 13
    content = json.loads(output)["configs"]["settings"]["content"]
    assert read(tmp_path, "late", files).files["/settings"].content.decode() == content
    for name, service in services.items():
        definition = read(tmp_path, name, files)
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
def test_unreadable_service_is_a_failure_that_quotes_no_value(tmp_path, text, reason):
    if text:
        write(tmp_path, "compose.yaml", text)
    with pytest.raises(Failure, match=reason) as failure:
        read(tmp_path, "web")
    assert "secret" not in str(failure.value)


@pytest.mark.parametrize(
    "labels, commands",
    [({PRE_STOP_LABEL: ""}, []), ([f"{PRE_STOP_LABEL}=sh -c 'a=b c'"], [["sh", "-c", "a=b c"]])],
)
def test_label_in_the_file_replaces_pre_stop(tmp_path, labels, commands):
    web = {"labels": labels, "pre_stop": [{"command": "other"}]}
    write(tmp_path, "compose.yaml", json.dumps({"services": {"web": web}}))
    assert [hook["Cmd"] for hook in read(tmp_path, "web").pre_stop] == commands


def test_content_is_known_only_if_no_shell_had_a_part_in_it(tmp_path):
    text = """
services: {web: {configs: [{source: a, uid: "7", mode: 0440}, b, c], secrets: [d]}}
configs: {a: {content: $$5}, b: {content: "${B:-1}"}, c: {file: c}}
secrets: {d: {environment: D}}
"""
    write(tmp_path, "compose.yaml", text)
    expected = {"/a": (b"$5", 7, 0, 0o440), "/b": None, "/run/secrets/d": None}
    assert read(tmp_path, "web").files == expected


def parse_arguments(words):
    add_options(parser := argparse.ArgumentParser())
    return from_options(parser, parser.parse_args(words))


def test_proposed_arguments_state_the_same_projects():
    shop, blog = Project("shop", ["/a/x", "/b/y"], ["/e", "/f"], "/d"), Project("blog", ["/z"])
    assert parse_arguments(shop.arguments() + blog.arguments()) == [shop, blog]


@pytest.mark.parametrize(
    "line", ["--project=a", "--project=a=x", "--project=a=/x --project=a=/y", "--env-file=a=/x"]
)
def test_invalid_arguments_are_refused(line):
    with pytest.raises(SystemExit, match="2"):
        parse_arguments(line.split())


@pytest.mark.parametrize(
    "environment, expected",
    [
        (["WAIT"], "3"),
        ({"WAIT": "${WAIT:-1}"}, "3"),
        ({"WAIT": 3}, "1"),
        (["WAIT=$X"], "1"),
        ([], "1"),
    ],
)
def test_variable_of_the_container_counts_only_if_it_was_passed_on(tmp_path, environment, expected):
    web = {"pre_stop": [{"command": "sleep ${WAIT:-1}"}], "environment": environment}
    write(tmp_path, "compose.yaml", json.dumps({"services": {"web": web}}))
    assert read(tmp_path, "web", WAIT="3").pre_stop[0]["Cmd"] == ["sleep", expected]
