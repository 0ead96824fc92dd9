"""A cheap queue worker for the pool tests: `pool_worker.py FOLDER`.

Its jobs are the files FOLDER/NAME.job, which hold a duration. It treats signals as RQ does: it
runs each job in a child, which SIGTERM ends, and abandons the job at its own second SIGTERM.
"""
import contextlib
import os
import pathlib
import signal
import sys
import time

from harness.queue_jobs import work

folder, child, stopping = pathlib.Path(sys.argv[1]), 0, False


def on_sigterm(*_):
    global stopping
    if os.getpid() != worker:
        os._exit(1)
    if stopping and child:
        os.kill(child, signal.SIGKILL)
    stopping = True


worker = os.getpid()
signal.signal(signal.SIGTERM, on_sigterm)
while not stopping and folder.exists():
    for job in sorted(folder.glob("*.job"))[:1]:
        with contextlib.suppress(FileNotFoundError):  # Another worker has taken it.
            seconds = float(job.rename(job.with_suffix(".taken")).read_text())
            if (child := os.fork()) == 0:
                work(folder, job.stem, seconds)
                os._exit(0)
            os.waitpid(child, 0)
            child = 0
    time.sleep(0.1)
