"""A job for RQ and Celery. It records its progress in files, which no queue can lose."""
import pathlib
import time


def work(folder, name, seconds):
    """Runs for `seconds`, and then for as long as the file NAME.hold exists."""

    def record(event):
        with open(f"{folder}/events", "a", encoding="ascii") as file:
            file.write(f"{event} {name} {time.time()}\n")

    record("started")
    time.sleep(seconds)
    while pathlib.Path(folder, f"{name}.hold").exists():
        time.sleep(0.1)
    print("done", name, flush=True)  # Fails if the reader of the worker's output has gone.
    record("finished")


def __getattr__(name):
    """Creates Celery's application on demand, so that RQ's workers need not import it."""
    if name != "app":
        raise AttributeError(name)
    import celery

    app = globals()["app"] = celery.Celery("jobs")
    app.conf.worker_proc_alive_timeout = 120  # By default, a child has 4 s to start.
    app.task(work, name="work")
    return app
