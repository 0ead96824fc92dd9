"""Recognizes that someone else has stopped a Compose service, or is stopping it.

Docker does not show that a stop is in progress, and `docker kill` causes the same event. But a stop
sends the container's own stop signal, and ends the container within its grace period.
The functions take containers as `docker inspect` shows them.
"""
import json
import signal
import threading
import time

from ..protocol import Busy
from .clone import ADDITION, SUCCESSOR
from .engine import send, unix_time
from .labels import clone_kind
from .lifecycle import grace_period_s, runs_hook

MEMORY_S = 3600  # Longer than usual grace periods.
KILL_DELAY_S = 2  # From the end of the grace period until a container has exited.
STOP_EXIT_CODES = (0, 137, 143)  # A clean exit, SIGKILL and SIGTERM.


def stop_signal(container):
    """Returns the number of a container's stop signal, or None if Python does not know it."""
    name = (container["Config"].get("StopSignal") or "TERM").upper().removeprefix("SIG")
    return int(name) if name.isdecimal() else getattr(signal, f"SIG{name}", None)


def last_change(container):
    """Returns when a container exited or was created. An unfinished scale-out does not count."""
    is_addition = clone_kind(container) == ADDITION
    if is_addition and container["State"]["Status"] == "created":
        return 0
    return max(unix_time(container["Created"]), unix_time(container["State"]["FinishedAt"]))


class StopDetector:
    def __init__(self):
        self.signals = {}  # The time of the last one, by container ID and signal number.
        self.stopped = {}  # By service, the ID and exit time of a container that was stopped.
        self.lock = threading.Lock()

    def read_events(self, api):
        """Call it often: Docker keeps 256 events, and each health check causes three."""
        now = time.time()
        query = {
            "since": f"{now - MEMORY_S:.9f}",
            "until": f"{now:.9f}",
            "filters": json.dumps({"type": ["container"], "event": ["kill"]}),
        }
        # The SDK's events() has no timeout.
        events = map(json.loads, send(api, "GET", "events", params=query).content.splitlines())
        with self.lock:
            signals = {key: at for key, at in self.signals.items() if at > now - MEMORY_S}
            for event in events:
                actor = event["Actor"]
                signals[actor["ID"], int(actor["Attributes"]["signal"])] = event["timeNano"] / 1e9
            self.signals = signals

    def signaled_at(self, container):
        """Returns when a container got its stop signal since its last start, or 0."""
        at = self.signals.get((container["Id"], stop_signal(container)), 0)
        return at if at > unix_time(container["State"]["StartedAt"]) else 0

    def check_not_stopping(self, api, containers, pre_stop):
        """Raises Busy if someone is stopping one of a service's containers."""
        running = [each for each in containers if each["State"]["Running"]]
        exits = [self.signaled_at(each) for each in containers if not each["State"]["Running"]]
        for container in running:
            at, wait_s = self.signaled_at(container), grace_period_s(container) + KILL_DELAY_S
            # `docker compose stop --timeout` can wait longer, while the others have exited.
            others_exited = any(abs(other - at) < wait_s for other in exits)
            is_signaled = at and (time.time() < at + wait_s or others_exited)
            if is_signaled or runs_hook(api, container, pre_stop):
                raise Busy("someone is stopping the service's containers")

    def check_not_stopped(self, key, containers):
        """Raises Busy unless a crash or Regent is why none of a service's containers runs."""
        last = max(containers, key=last_change)
        state, stop = last["State"], (last["Id"], last_change(last))
        if state["Status"] == "created":
            is_stopped = clone_kind(last) != SUCCESSOR
        else:
            looks_stopped = state["ExitCode"] in STOP_EXIT_CODES and not state["OOMKilled"]
            is_stopped = looks_stopped or self.signaled_at(last) or self.stopped.get(key) == stop
        if is_stopped:
            self.stopped[key] = stop  # The signal is forgotten after MEMORY_S.
            raise Busy("someone has stopped the service: run docker compose start to resume")
