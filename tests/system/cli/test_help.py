"""The help screens, usage examples, and suggestions for unknown names."""
import os
import re
import shlex
import subprocess

import pytest

REGENT = os.path.abspath(os.path.join(os.environ.get("builddir", "."), "regent"))


def run(*words):
    done = subprocess.run([REGENT, *words], capture_output=True, text=True, timeout=60, check=False)
    return done.returncode, done.stdout + done.stderr


def test_each_command_has_a_valid_example():
    """With --help appended, the whole command line is parsed but not run."""
    manual = run("help", "--man")[1].replace("\\-", "-").replace("\\(aq", "'")
    commands = re.findall(r"^ *regent ([a-z -]+): ", run("help", "commands")[1], re.M)
    assert "bundle push" in commands and "cluster agent list" in commands
    for name in commands:
        example = re.search(rf"^Example: \\fBregent ({name}\b.*)\\fR$", manual, re.M)
        assert example, f"{name} has no line in src/cli/core/example.def"
        code, shown = run(*shlex.split(example[1]), "--help")
        assert code == 0 and f"Example: regent {example[1]}\n" in shown, shown


def test_first_screen_and_each_group_fit_a_terminal():
    code, first = run()
    assert code == 0 and first == run("help")[1]
    words = re.findall(r"^  (\S+)", first, re.M)
    groups = [word for word in words if run(word, "--help")[1].startswith("Usage:")]
    assert "init" in words and "eval" not in words and "target" in groups
    assert "target override --all\n" in first and "circuit override --all closed\n" in first
    for screen in first, *(run(group)[1] for group in groups):
        assert len(screen.splitlines()) <= 24, screen
        assert max(map(len, screen.splitlines())) <= 80, screen
    for group in groups:
        listing = run(group)[1]
        assert run("help", group)[1].startswith(listing)
        topic = re.search(r"^Manual: regent help (\S+)$", listing, re.M)[1]
        assert re.search(r"^=+$", run("help", topic)[1], re.M), topic


def test_own_options_precede_the_connection_options():
    options = re.findall(r"^  (?:-\w,|   ) (--\S+)", run("target", "override", "--help")[1], re.M)
    assert options[0] == "--replicas" and options.index("--note") < options.index("--socket")


def test_opa_spelling_is_the_policy_command():
    for words in ["eval", "-f", "raw", "1 + 1"], ["test", "--help"], ["fmt", "--nosuch"]:
        assert run(*words) == run("policy", *words)
    assert run("eval", "-f", "raw", "1 + 1") == (0, "2\n")


@pytest.mark.parametrize(
    "line, suggestion",
    [
        ("statsu", "status"),
        ("backup file", "cluster backup"),
        ("simulate", "policy simulate"),
        ("agent list", "cluster agent list"),
        ("role grant ann admin", "auth role grant"),
        ("--socket s region list", "cluster region list"),
        ("history target web", "target history"),
        ("default-policy", "policy default"),
        ("bundle puhs", "bundle push"),
        ("cluster add 4", "cluster member add"),
        ("pki issue", "auth cert issue"),
        ("pki", "auth ca init"),
        ("pause", "target override"),
        ("force", "circuit override"),
        ("target pause --all", "target override"),
        ("target set web 5", "target override"),
        ("target resume", "target release"),
        ("circuit force pay open", "circuit override"),
        ("target frobnicate", "override"),
        ("target --all", "override"),
        ("target override --replica 5", "--replicas"),
        ("rollout approve --reason x", "--note"),
        ("status --pki x", "--pki-dir"),
        ("report -o htlm", "html"),
        ("report -o json", "--json"),
        ("help autoscalng", "autoscaling"),
        ("help evl", "policy eval"),
        ("apply shop", "regent apply --file shop"),
        ("decisions web", "regent decisions --target web"),
        ("explain checkout", "regent explain target checkout or regent explain circuit checkout"),
    ],
)
def test_unknown_name_suggests_the_right_one(line, suggestion):
    code, shown = run(*line.split())
    assert code == 64 and re.search(
        rf"did you mean {suggestion}\?|^  {suggestion}  ", shown, re.M
    ), shown


def test_emergency_stop_takes_no_replica_count():
    code, shown = run("target", "override", "--all", "--replicas", "5", "--socket", "/no/such")
    assert code == 64 and "--replicas needs the KEY" in shown, shown


def test_help_prints_one_format():
    assert run("help", "--man", "--html")[0] == 64


def test_ignored_opa_options_can_be_combined():
    assert run("policy", "run", "--log-level", "error", "--log-format", "json", "--help")[0] == 0


@pytest.mark.parametrize(
    "line, replacement",
    [
        ("build -t plan -e p/allow .", "opa build"),
        ("build --plan-addons unplanned_rules .", "opa build"),
        ("oracle find-definition a.rego:1", "opa oracle"),
        ("refactor move -p data.p:data.q .", "opa refactor"),
        ("exec --decision p/allow input.json", "opa exec"),
        ("parse a.rego", "opa parse"),
        ("policy deps data.p", "opa deps"),
        ("policy inspect .", "opa inspect"),
        ("run .", "opa run"),
        ("lsp", "regal"),
        ("cluster top", "the dashboard"),
        ("target plot checkout", "the dashboard"),
        ("circuit plot payments", "the dashboard"),
    ],
)
def test_absent_command_names_its_replacement(line, replacement):
    code, shown = run(*line.split())
    assert code == 64 and f"use {replacement}" in shown, shown
