"""Runs the commands of contrib/check, and measures their wall and CPU time."""
import contextlib
import os
import signal
import subprocess
import threading
import time

from results import EXIT_TIMEOUT, Result

HERE = os.path.dirname(os.path.abspath(__file__))
TOP = os.path.normpath(os.path.join(HERE, "..", ".."))
BUILD = os.path.abspath(os.environ.get("BUILD") or f"{TOP}/build")
PEERS = os.path.abspath(os.environ.get("PEERS") or f"{TOP}/build/peers")
CPUS = len(os.sched_getaffinity(0))

# A command that takes this long hangs. Each test has its own, shorter limit.
COMMAND_TIMEOUT_S = 4 * 3600

# Set when the run is interrupted. No command starts after that.
interrupted = threading.Event()

# The work in progress. Each value is a function that describes how far that work is.
in_progress = {}


@contextlib.contextmanager
def progress(name, describe):
    """Lists `name`, followed by the result of describe(), in the progress lines."""
    in_progress[name] = describe
    try:
        yield
    finally:
        del in_progress[name]


def terminate_descendants(pid):
    """Sends SIGTERM to all descendants, whatever their process group."""
    children = subprocess.run(
        ["ps", "-o", "pid=", "--ppid", str(pid)], text=True, capture_output=True, check=False
    ).stdout.split()
    for child in map(int, children):
        with contextlib.suppress(ProcessLookupError, PermissionError):
            # Stop the child first, so that it cannot start the next job.
            os.kill(child, signal.SIGSTOP)
            terminate_descendants(child)
            os.kill(child, signal.SIGTERM)
            os.kill(child, signal.SIGCONT)


def run(name, command, log, cwd=TOP, env=None):
    """Runs a command with its output in `log`. Returns a Result that counts nothing yet.

    As in the shell, the status 124 means a timeout and 127 a command that cannot start. The
    CPU time includes that of all descendants whose parents waited for them.
    """
    if interrupted.is_set():
        raise InterruptedError("interrupted")
    os.makedirs(os.path.dirname(log), exist_ok=True)
    start = time.monotonic()
    with open(log, "w", encoding="utf-8") as output:
        try:
            process = subprocess.Popen(
                command,
                cwd=cwd,
                env={**os.environ, **(env or {})},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )
        except OSError as error:
            print(error, file=output)
            return Result(name, log=log, status=127)

    def kill():
        terminate_descendants(process.pid)
        os.kill(process.pid, signal.SIGKILL)

    watchdog = threading.Timer(COMMAND_TIMEOUT_S, kill)
    watchdog.start()
    _, wait_status, usage = os.wait4(process.pid, 0)
    watchdog.cancel()
    process.returncode = os.waitstatus_to_exitcode(wait_status)
    wall_s = time.monotonic() - start
    return Result(
        name,
        log=log,
        status=EXIT_TIMEOUT if wall_s >= COMMAND_TIMEOUT_S else process.returncode,
        wall_s=wall_s,
        cpu_s=usage.ru_utime + usage.ru_stime,
    )
