"""The REPL on a pseudo-terminal: line editing, history, completion and Ctrl-C."""
import os
import pty
import re
import select
import termios
import time

import pytest

REGENT = os.path.abspath(os.path.join(os.environ.get("builddir", "."), "regent"))
TIME_MAX_S = 60


class Shell:
    """A REPL process on a pseudo-terminal."""

    def __init__(self, folder, *args):
        self.pid, self.terminal = pty.fork()
        if self.pid == 0:
            os.chdir(folder)
            os.execve(
                REGENT, ["regent", "run", *args], dict(os.environ, TERM="dumb", HOME=str(folder))
            )
        self.wait_for("\n> ")

    def wait_for(self, text):
        """Reads and returns the output up to and including `text`."""
        shown, end = "", time.monotonic() + TIME_MAX_S
        while text not in shown:
            ready, _, _ = select.select([self.terminal], [], [], end - time.monotonic())
            assert ready, f"no {text!r} in {shown!r}"
            shown += os.read(self.terminal, 1).decode("latin-1").replace("\r", "")
        return shown

    def wait_until(self, edits):
        """Waits until the line editor has enabled (or disabled) raw mode, which happens after
        the prompt is printed.
        """
        while edits == bool(termios.tcgetattr(self.terminal)[3] & termios.ICANON):
            time.sleep(0.001)

    def type(self, keys, text="\n> "):
        self.wait_until(edits=True)
        os.write(self.terminal, keys.encode())
        return self.wait_for(text)

    def leave(self):
        self.wait_until(edits=True)
        os.write(self.terminal, b"exit\r")
        status = os.waitpid(self.pid, 0)[1]
        os.close(self.terminal)
        return os.waitstatus_to_exitcode(status)


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "shop.rego").write_text("package shop\n\nprice := 3\n\ncost := price * 2\n")
    return tmp_path


def answer(shown):
    """Returns the last line before the prompt."""
    return re.split(r"\n", shown)[-2]


def test_lines_are_edited_recalled_and_completed(folder):
    shell = Shell(folder, "shop.rego")
    assert answer(shell.type("12+1\x01\x04\r")) == "3"
    assert answer(shell.type("data.shop.co\t\r")) == "6"
    assert answer(shell.type("coun\t(inpu\t.x) with input.x as [1]\r")) == "1"
    assert answer(shell.type("hel\t me\r")) == "unknown topic 'me'"
    assert answer(shell.type('count("é")\r')) == "1"
    shell.type("pasted if {\r\tx := 1\r\tx == 1\r}\r")
    assert answer(shell.type("pasted\r")) == "true"
    assert shell.leave() == 0
    shell = Shell(folder)
    assert "Rule 'pasted' defined" in shell.type("\x1b[A\x1b[A\r")
    assert shell.leave() == 0


def test_ctrl_c_cancels_the_line_or_the_evaluation(folder):
    shell = Shell(folder)
    shell.type("kept := 7\r")
    shell.type("x := \x03")
    shell.type("p if {\r", "\n| ")
    shell.type("x := 1\x03")
    assert answer(shell.type("kept\r")) == "7"
    shell.type("\x04", "exit ([y]/n)? ")
    shell.type("\x03")
    shell.type("n := numbers.range(1, 100000); " "count([1 | n[_] < n[_]; n[_] == -1])\r", "-1])\n")
    shell.wait_until(edits=False)
    os.write(shell.terminal, b"\x03")
    assert "caller cancelled" in shell.wait_for("\n> ")
    assert answer(shell.type("kept\r")) == "7"
    assert shell.leave() == 0
