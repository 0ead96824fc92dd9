"""Runs a container's lifecycle hooks, and waits until a proxy has taken it out of rotation.

The functions take containers as `docker inspect` shows them.
"""
import contextlib
import time

import docker

from ..protocol import Failure
from .clone import name_of
from .engine import send

GRACE_PERIOD_S = 10  # Docker's default, for a service without stop_grace_period.
HOOK_TIMEOUT_S = 60  # The hooks get this time in addition to the grace period.
UNHEALTHY_TIMEOUT_S = 300  # Docker's default health check needs up to 180 s to fail.
# Traefik applies a change within 2 s. The rest is for a host that stalls, and for the last calls.
PROXY_DELAY_S = 10
POLL_S = 0.5


def grace_period_s(container):
    seconds = container["Config"].get("StopTimeout")
    return GRACE_PERIOD_S if seconds is None else seconds


def current_state(api, container):
    return api.inspect_container(container["Id"])["State"]


def run_hooks(api, container, kind, hooks):
    """Runs hooks in order. Raises Failure if one fails or times out while the container runs."""
    timeout_s = HOOK_TIMEOUT_S + grace_period_s(container)
    deadline, subject = time.monotonic() + timeout_s, f"the {kind} hook of {name_of(container)}"
    for hook in hooks:
        try:
            exec_id = send(api, "POST", f"containers/{container['Id']}/exec", json=hook).json()[
                "Id"
            ]
            api.exec_start(exec_id, detach=True)
            while (status := api.exec_inspect(exec_id)["ExitCode"]) is None:
                if time.monotonic() > deadline:
                    raise Failure(f"{subject} took over {timeout_s} s: raise stop_grace_period")
                time.sleep(POLL_S)
            failure = status and f"{subject} exited with status {status}"
        except docker.errors.APIError as error:
            failure = f"{subject} could not run: {error.explanation}"
        if failure:
            if current_state(api, container)["Status"] != "running":
                return  # A hook may end the container's process.
            raise Failure(failure)


def runs_hook(api, container, hooks):
    """Returns true if the command of one of the hooks is running in a container."""
    commands = [hook["Cmd"] for hook in hooks]
    for exec_id in (container.get("ExecIDs") or ()) if commands else ():
        with contextlib.suppress(docker.errors.NotFound):
            instance = api.exec_inspect(exec_id)
            process = instance["ProcessConfig"]
            if instance["Running"] and [process["entrypoint"], *process["arguments"]] in commands:
                return True
    return False


def wait_for_hooks(api, container, hooks):
    """Waits for a hook that an earlier plugin has started. Raises Failure if it does not end."""
    deadline = time.monotonic() + HOOK_TIMEOUT_S + grace_period_s(container)
    while runs_hook(api, container, hooks):
        if time.monotonic() > deadline:
            raise Failure(f"an earlier hook of {name_of(container)} does not end")
        time.sleep(POLL_S)


def wait_for_proxy(api, container):
    """Waits until the health check has failed or evidently still passes, and then for the proxy."""
    deadline, probes = time.monotonic() + UNHEALTHY_TIMEOUT_S, None
    while (state := current_state(api, container))["Status"] == "running":
        health = state.get("Health") or {}
        log = health.get("Log") or []
        probes = log if probes is None else probes
        # The first new probe may have started before the hook ended.
        still_passes = sum(each not in probes for each in log) >= 2 and log[-1]["ExitCode"] == 0
        if health.get("Status") != "healthy" or still_passes or time.monotonic() > deadline:
            time.sleep(PROXY_DELAY_S)
            return
        time.sleep(POLL_S)
