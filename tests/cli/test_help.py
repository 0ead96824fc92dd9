"""Every command has a usage example that parses."""
import os
import re
import shlex
import subprocess

REGENT = os.path.abspath(os.path.join(os.environ.get("builddir", "."),
                                      "regent"))


def run(*words):
    done = subprocess.run([REGENT, *words], capture_output=True, text=True,
                          timeout=60, check=False)
    return done.returncode, done.stdout + done.stderr


def test_each_command_has_a_valid_example():
    """With --help appended, the whole command line is parsed but not run."""
    manual = run("help", "--man")[1].replace("\\-", "-").replace("\\(aq", "'")
    shown = run("help")[1].partition("\nTopics:\n")[0]
    commands = re.findall(r"^  ([a-z-]+(?: [a-z-]+)*) {2,}", shown, re.M)
    assert "bundle push" in commands and "top" in commands
    for name in commands:
        example = re.search(rf"^Example: \\fBregent ({name}\b.*)\\fR$", manual,
                            re.M)
        assert example, f"{name} has no line in src/cli/core/example.def"
        code, shown = run(*shlex.split(example[1]), "--help")
        assert code == 0 and f"Example: regent {example[1]}\n" in shown, shown
