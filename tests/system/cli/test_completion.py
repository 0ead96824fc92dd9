"""Shell completion for bash and zsh."""
import os
import shutil
import subprocess

import pytest

REGENT = os.path.abspath(os.path.join(os.environ.get("builddir", "."), "regent"))
BASH = """
source <("$REGENT" completion bash)
COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
_regent
printf '%s\\n' "${COMPREPLY[@]}"
"""
ZSH = """
compadd() { shift; for name; do [[ $name == ${word##*=}* ]] && print -r -- $name; done }
compset() { true }
_files() { print -rl -- ${words[CURRENT]}*(N) }
complete() { eval "$("$REGENT" completion zsh)" }
words=("$@") CURRENT=$#
complete
"""


def completions(shell, folder, *words):
    script = {"bash": BASH, "zsh": ZSH}[shell]
    done = subprocess.run(
        [shell, "-c", script, shell, "regent", *words],
        capture_output=True,
        text=True,
        cwd=folder,
        timeout=60,
        env={**os.environ, "REGENT": REGENT},
    )
    assert done.stderr == ""
    return set(done.stdout.split())


@pytest.mark.parametrize(
    "shell",
    [
        "bash",
        pytest.param(
            "zsh",
            marks=pytest.mark.skipif(shutil.which("zsh") is None, reason="zsh is not installed"),
        ),
    ],
)
def test_completes_commands_flags_values_and_files(shell, tmp_path):
    (tmp_path / "policy.rego").write_text("package a\n")
    for words, want in {
        ("po",): {"policy"},
        ("cluster", "agent", "t"): {"token"},
        ("policy", "eval", "--format", "p"): {"pretty"},
        ("notify", "t"): {"test"},
        ("eval", "--cov"): {"--coverage", "--coverage-runs"},
        ("eval", "--format", "p"): {"pretty"},
        ("eval", "-d", "x", "-f", "r"): {"raw"},
        ("test", "-f", "g"): {"gobench"},
        ("eval", "-d", "pol"): {"policy.rego"},
    }.items():
        assert completions(shell, tmp_path, *words) == want, words
