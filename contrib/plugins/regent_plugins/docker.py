"""Scales Docker Compose and Swarm services. See `regent help docker`."""
import argparse
import calendar
import contextlib
import functools
import json
import math
import os
import re
import subprocess
import sys
import threading
import time

import docker
import requests

from .protocol import Busy, Failure, check_deadline, check_token, check_unchanged, describe, serve

API_TIMEOUT_S = 20  # Less than the 30 s for which an agent waits by default.
COMPOSE_TIMEOUT_S = 120  # Only for a hung command: the agent reports a slow one earlier.
PREFLIGHT_INTERVAL_S = 300  # Between dry runs of a scale-out, each of which starts Compose.
PREFLIGHT_RETRY_S = 30  # After one that has failed.
STOP_TIMEOUT_S = 10  # Docker's default, for a service without stop_grace_period.
TOO_MANY_REQUESTS = 429
ROLLBACK_WINDOW_S = 3600  # Long enough to notice a bad release. It costs only surplus replicas.
STOP_WINDOW_S = 3600  # Longer than usual grace periods. It ends the wait for an ignored signal.
ROLLOUT_STEP_S = 300  # Without a new container for this long, mixed versions are meant to stay.
RELOAD_SIGNALS = ("1", "10", "12")  # SIGHUP, SIGUSR1 and SIGUSR2 do not ask a container to stop.
STOP_EXIT_CODES = (0, 137, 143)  # A clean exit, SIGKILL and SIGTERM.

LABEL = "com.docker.compose."
TOKEN_LABEL = "regent.example/fencing-token"  # Its value is "TOKEN TARGET".
AUTOSCALER_LABELS = ("swarm.autoscaler", "orbiter")


def explain(error):
    """Returns a Busy or Failure for an exception of the Docker SDK, and others unchanged."""
    if isinstance(error, docker.errors.APIError):
        text = f"Docker answered: {error.explanation}"
        is_transient = error.status_code == TOO_MANY_REQUESTS or "out of sequence" in text
        return Busy(text) if is_transient else Failure(text)
    if isinstance(error, (docker.errors.DockerException, requests.RequestException)):
        return Failure(f"cannot reach Docker: check DOCKER_HOST and the socket's group: {error}")
    return error


def send(api, method, path, **arguments):
    """Sends a request for which the SDK has no suitable method, and returns the response."""
    response = api.request(
        method, f"{api.base_url}/v{api.api_version}/{path}", timeout=API_TIMEOUT_S, **arguments
    )
    try:
        response.raise_for_status()
    except requests.HTTPError as error:
        docker.errors.create_api_error_from_http_exception(error)
    return response


def aliases(name, labels):
    """Returns a service's names in Traefik's labels, and its name within a Swarm stack."""
    names = {key.split(".")[3] for key in labels if key.startswith("traefik.http.services.")}
    if stack := labels.get("com.docker.stack.namespace"):
        names.add(name.removeprefix(f"{stack}_"))
    return sorted(names)


class Swarm:
    """Replicated services, which are addressed by name."""

    parts = 1

    def list(self, api):
        return {(service["Spec"]["Name"],): service for service in api.services(status=True)}

    @staticmethod
    def count(service):
        spec = service["Spec"]
        if "Replicated" not in spec["Mode"]:
            raise Failure(f"{spec['Name']} is not in replicated mode, so it cannot be scaled")
        return spec["Mode"]["Replicated"]["Replicas"]

    @staticmethod
    def notes(service):
        """Returns the members of an observation that prevent scaling."""
        labels, name = service["Spec"].get("Labels") or {}, service["Spec"]["Name"]
        state = (service.get("UpdateStatus") or {}).get("State")
        notes = {
            "autoscaler": f"the one that the label {label} enables"
            for label in AUTOSCALER_LABELS
            if labels.get(label) == "true"
        }
        if state in ("updating", "rollback_started"):
            notes["deploying"] = f"an update of the service is in progress ({state})"
        elif state in ("paused", "rollback_paused"):
            # Any change of the spec clears this state, and the remaining good tasks are replaced.
            notes["problem"] = (
                f"an update has failed ({state}), and scaling would resume it: run "
                f"docker service rollback {name}, or deploy a working version"
            )
        return notes

    @staticmethod
    def is_new_release(service):
        status = service.get("UpdateStatus") or {}
        if status.get("State") != "completed" or "CompletedAt" not in status:
            return False
        completed = time.strptime(status["CompletedAt"][:19], "%Y-%m-%dT%H:%M:%S")
        return time.time() - calendar.timegm(completed) < ROLLBACK_WINDOW_S

    def observe(self, api, service):
        count, running = self.count(service), service["ServiceStatus"]["RunningTasks"]
        result = {"requested": count, "replicas": running, "ready": running}
        if running != count:
            tasks = api.tasks(filters={"service": service["ID"], "desired-state": "running"})
            result["replicas"] = sum(bool(task.get("NodeID")) for task in tasks)
            result["ready"] = sum(task["Status"]["State"] == "running" for task in tasks)
            for status in (task["Status"] for task in tasks):
                if status["State"] == "pending" and status.get("Err"):
                    result["problem"] = f"Swarm cannot place all tasks: {status['Err']}"
        return {**result, **self.notes(service)}

    def scale(self, api, service, request):
        count, notes, spec = self.count(service), self.notes(service), service["Spec"]
        if count == request["desired"]:
            return
        check_unchanged(request, count)
        if "autoscaler" in notes:
            raise Failure(f"the service has another autoscaler: {notes['autoscaler']}")
        if "deploying" in notes:
            raise Busy(notes["deploying"])
        if "problem" in notes:
            raise Failure(notes["problem"])
        if request["desired"] < count and self.is_new_release(service):
            # Swarm keeps one previous spec, and every write replaces it.
            raise Busy(
                f"scale-in waits for {ROLLBACK_WINDOW_S // 60} minutes after an update, "
                "so that docker service rollback can still undo the update"
            )
        labels = spec["Labels"] = spec.get("Labels") or {}
        token, _, target = labels.get(TOKEN_LABEL, "").partition(" ")
        if target == request["target"]:
            check_token(request, token, f"remove the service's label {TOKEN_LABEL}")
        labels[TOKEN_LABEL] = f"{request['token']} {request['target']}"
        spec["Mode"]["Replicated"]["Replicas"] = request["desired"]
        check_deadline(request)
        # The SDK's update_service() drops the fields that it does not know, which would
        # replace every task. The version makes this a compare-and-set.
        send(
            api,
            "POST",
            f"services/{service['ID']}/update",
            json=spec,
            params={"version": service["Version"]["Index"]},
        )

    def discover(self, api):
        if not api.info()["Swarm"].get("ControlAvailable"):
            return []
        return [
            {
                "resource": f"swarm/{name}",
                "kind": "service",
                "name": name,
                "aliases": aliases(name, service["Spec"].get("Labels") or {}),
                "requested": self.count(service),
                **{key: text for key, text in self.notes(service).items() if key == "autoscaler"},
            }
            for (name,), service in self.list(api).items()
            if "Replicated" in service["Spec"]["Mode"]
        ]


def run(command):
    """Runs Compose against the plugin's engine, whatever the current context of the CLI is."""
    env = {
        **os.environ,
        "DOCKER_CONTEXT": "",
        "DOCKER_HOST": os.environ.get("DOCKER_HOST") or "unix:///var/run/docker.sock",
    }
    try:
        done = subprocess.run(
            command,
            env=env,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=COMPOSE_TIMEOUT_S,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Failure(f"cannot run Docker Compose: {error}") from None
    if done.returncode != 0:
        raise Failure("Docker Compose failed: " + " ".join(done.stdout.splitlines()[-3:]))
    return done.stdout


def compose_command():
    try:
        run(["docker", "compose", "version"])
        return ["docker", "compose"]
    except Failure:
        return ["docker-compose"]


def is_up(container):
    return container["State"] in ("running", "restarting", "paused")


def is_ready(container):
    return container["State"] == "running" and not re.search(
        "unhealthy|starting", container["Status"]
    )


def is_rolling_out(replicas):
    """Returns true while a deployment starts containers of a new version beside the old ones."""
    versions = {
        (each.get("ImageID"), each["Labels"].get(LABEL + "config-hash")) for each in replicas
    }
    return len(versions) > 1 and any(
        time.time() - each.get("Created", 0) < ROLLOUT_STEP_S for each in replicas
    )


def number(container):
    return int(container["Labels"][LABEL + "container-number"])


def signaled(api):
    """Returns the IDs of containers that were told to stop, and have not started since."""
    now, ids = time.time(), set()
    # The SDK's events() has no timeout.
    response = send(
        api,
        "GET",
        "events",
        params={
            "since": f"{now - STOP_WINDOW_S:.9f}",
            "until": f"{now:.9f}",
            "filters": json.dumps({"type": ["container"], "event": ["kill", "start"]}),
        },
    )
    for event in map(json.loads, response.content.splitlines()):
        if event["Action"] == "start":
            ids.discard(event["Actor"]["ID"])
        elif event["Actor"]["Attributes"].get("signal") not in RELOAD_SIGNALS:
            ids.add(event["Actor"]["ID"])
    return ids


def looks_stopped(api, container):
    """Returns true if a container has exited as docker stop makes it, and not by a crash."""
    state = api.inspect_container(container["Id"])["State"]
    return (
        state["Status"] == "exited"
        and state.get("ExitCode") in STOP_EXIT_CODES
        and not state.get("OOMKilled")
    )


def newest(containers):
    return max(containers, key=lambda each: (is_up(each), each["Created"]))


def container_ids(containers):
    return {each["Id"] for each in containers}


class Compose:
    """Services of Compose projects. They have no stored count, so the containers are counted."""

    parts = 2

    def __init__(self):
        self.stopping = set()  # The IDs of containers in their grace period.
        self.stopped_by_regent = {}  # True or false by ID, for stopped containers, if known.
        self.preflights = {}  # (monotonic time of the next one, problem) by project and service.
        self.preflight_lock = threading.Lock()  # Only one runs at a time.

    def list(self, api):
        services, stopping, known = {}, set(self.stopping), set(self.stopped_by_regent)
        # Containers also inherit project and service labels from images that Compose built.
        for container in api.containers(all=True, filters={"label": LABEL + "oneoff=False"}):
            labels = container["Labels"]
            if {LABEL + "project", LABEL + "service", LABEL + "container-number"} <= set(labels):
                container["Stopping"] = container["Id"] in stopping
                services.setdefault(
                    (labels[LABEL + "project"], labels[LABEL + "service"]), []
                ).append(container)
                if not is_up(container):
                    known.discard(container["Id"])
        for started_or_removed in known:
            self.stopped_by_regent.pop(started_or_removed, None)
        return services

    @staticmethod
    def replicas(containers):
        return [each for each in containers if is_up(each) and not each["Stopping"]]

    def observe(self, api, containers):
        replicas = self.replicas(containers)
        result = {
            "requested": len(replicas),
            "replicas": len(replicas),
            "ready": sum(map(is_ready, replicas)),
        }
        if deploying := self.deployment(containers):
            result["deploying"] = deploying
            if is_rolling_out(replicas):
                # The count includes the deployment's surplus, which nobody has asked to keep.
                del result["requested"]
        elif problem := self.preflight_problem(api, containers):
            result["problem"] = problem
        return result

    @staticmethod
    def deployment(containers):
        # Compose gives a replacement a temporary name, which starts with the old container's ID.
        if any(re.match("/[0-9a-f]{12}_", name) for each in containers for name in each["Names"]):
            return "docker compose up is replacing containers, or was interrupted"
        if is_rolling_out(Compose.replicas(containers)):
            return "containers of several versions are running"
        return None

    def preflight_problem(self, api, containers):
        """Returns why the last dry run of a scale-out failed, and starts the next if it is due."""
        labels = containers[0]["Labels"]
        key = labels[LABEL + "project"], labels[LABEL + "service"]
        due, problem = self.preflights.get(key, (0, None))
        if time.monotonic() >= due:
            self.preflights[key] = math.inf, problem
            threading.Thread(target=self.preflight, args=(api, key), daemon=True).start()
        return problem

    def preflight(self, api, key):
        wait_s, problem = PREFLIGHT_RETRY_S, None
        # observe reports an unreachable engine or a removed service.
        with self.preflight_lock, contextlib.suppress(Exception):
            containers = self.list(api)[key]
            is_single = self.single_reason(api, newest(containers))
            try:
                self.dry_run(containers, 1 if is_single else len(containers) + 1)
                wait_s = PREFLIGHT_INTERVAL_S
            except Failure as error:
                # Containers that come or go during a dry run can make it fail.
                if container_ids(containers) == container_ids(self.list(api)[key]):
                    problem = f"a scale-out would fail: {error}"
        self.preflights[key] = time.monotonic() + wait_s, problem

    @staticmethod
    def single_reason(api, container):
        """Returns why the service can have only one container, or None."""
        host, labels = api.inspect_container(container["Id"])["HostConfig"], container["Labels"]
        ports = [
            binding["HostPort"]
            for bindings in (host.get("PortBindings") or {}).values()
            for binding in bindings or ()
        ]
        if any(port.isdigit() and port != "0" for port in ports):
            return "a fixed host port"
        if host.get("NetworkMode") == "host":
            return "network_mode: host"
        suffix = f"{re.escape(labels[LABEL + 'service'])}[-_]{number(container)}$"
        if not any(re.search(suffix, name) for name in container["Names"]):
            return "container_name"
        return None

    @staticmethod
    def up(container, count, *options):
        """Runs `docker compose up` with the files that created a container. Returns its output."""
        labels = container["Labels"]
        service = labels[LABEL + "service"]
        command = [
            *compose_command(),
            "--ansi=never",
            "--progress=plain",
            f"--project-name={labels[LABEL + 'project']}",
            f"--project-directory={labels[LABEL + 'project.working_dir']}",
        ]
        for option, label in (("file", "config_files"), ("env-file", "environment_file")):
            command += [
                f"--{option}={path}"
                for path in labels.get(f"{LABEL}project.{label}", "").split(",")
                if path
            ]
        command += [
            "up",
            "--detach",
            "--no-deps",
            "--no-build",
            "--pull=never",
            *options,
            f"--scale={service}={count}",
            "--",
            service,
        ]
        return run(command)

    def dry_run(self, containers, count):
        """Raises Failure unless Compose can scale out without changing existing containers."""
        # New containers come from the files, which may have been edited. Even with
        # --no-recreate, Compose stops the running ones to replace a changed network.
        plan = self.up(newest(containers), count, "--dry-run")
        if change := re.search(r"^.* (Recreate|Stopping|Removing)\b.*$", plan, re.MULTILINE):
            raise Failure(
                "the service's files, variables or image differ from its containers, so "
                "scaling would deploy them: put the variables into .env, or run "
                f"docker compose up ({change[0].strip()})"
            )

    def check_not_stopping(self, told, containers):
        if any(each["Id"] in told for each in self.replicas(containers)):
            raise Busy("someone is stopping the service's containers")

    def check_not_stopped(self, api, containers, request):
        """Raises Busy if someone else has stopped the service, or is stopping it."""
        told = signaled(api)
        self.check_not_stopping(told, containers)
        if self.replicas(containers):
            return
        for each in containers:
            # The agent's last count outlives this process, and shows whether Regent chose 0.
            if (
                request.get("previous") != 0
                and not each["Stopping"]
                and (each["Id"] in told or looks_stopped(api, each))
            ):
                self.stopped_by_regent.setdefault(each["Id"], False)
        causes = {self.stopped_by_regent.get(each["Id"]) for each in containers}
        if False in causes and True not in causes:
            raise Busy("someone has stopped the service: run docker compose start to resume")

    def scale_out(self, api, containers, request):
        self.check_not_stopped(api, containers, request)
        # Compose counts every container. It starts the stopped ones, and if there are too many,
        # removes those with the highest numbers, even if they run.
        count = request["desired"] + sum(each["Stopping"] for each in containers)
        if count > 1 and (reason := self.single_reason(api, newest(containers))):
            refusal = Failure if request["desired"] > 1 else Busy  # The old one still stops.
            raise refusal(f"the service has {reason}, so it can have only one container")
        stopped = [each for each in containers if not is_up(each) and not each["Stopping"]]
        for container in stopped[: max(len(containers) - count, 0)]:
            check_deadline(request)
            api.remove_container(container["Id"])
        self.dry_run(containers, count)
        self.check_not_stopping(signaled(api), containers)  # The dry run takes seconds.
        check_deadline(request)
        self.up(newest(containers), count, "--no-recreate")

    def stop(self, api, container, keep):
        try:
            timeout = api.inspect_container(container["Id"])["Config"].get("StopTimeout")
            # With an explicit timeout, the SDK waits that much longer for the response.
            api.stop(container["Id"], timeout=STOP_TIMEOUT_S if timeout is None else timeout)
            if keep:
                self.stopped_by_regent[container["Id"]] = True
            else:
                api.remove_container(container["Id"])
        except (docker.errors.DockerException, requests.RequestException) as error:
            # If it still runs, it is counted again, and the agent repeats the request.
            print(f"cannot remove {container['Names'][0]}: {explain(error)}", file=sys.stderr)
        finally:
            self.stopping.discard(container["Id"])

    def scale(self, api, containers, request):
        replicas, desired = self.replicas(containers), request["desired"]
        if len(replicas) == desired:
            return
        check_unchanged(request, len(replicas))
        if deploying := self.deployment(containers):
            raise Busy(deploying)
        check_deadline(request)
        if desired > len(replicas):
            self.scale_out(api, containers, request)
            return
        replicas.sort(key=lambda each: (not is_ready(each), number(each)))
        for container in replicas[desired:]:
            # A grace period must not delay other requests. The last container is only
            # stopped, because its labels are the only record of the service.
            self.stopping.add(container["Id"])
            threading.Thread(
                target=self.stop, args=(api, container, container is replicas[0]), daemon=True
            ).start()

    def discover(self, api):
        return [
            {
                "resource": f"compose/{project}/{service}",
                "kind": "service",
                "name": service,
                "aliases": aliases(service, replicas[0]["Labels"]),
                "requested": len(replicas),
            }
            for (project, service), containers in self.list(api).items()
            if (replicas := self.replicas(containers)) and not self.single_reason(api, replicas[0])
        ]


class Plugin:
    interval_s = 5

    def __init__(self):
        self.platforms = {"compose": Compose(), "swarm": Swarm()}

    @functools.cached_property
    def api(self):
        """Connects on first use. An API version below the engine's would hide fields of a spec."""
        return docker.APIClient(
            version="auto", timeout=API_TIMEOUT_S, **docker.utils.kwargs_from_env()
        )

    def find(self, resource, lists):
        """Returns a resource's platform and service. `lists` caches one list for each platform."""
        kind, *key = resource.split("/")
        platform = self.platforms.get(kind)
        if platform is None or len(key) != platform.parts:
            raise Failure(
                f"the resource {resource!r} must be compose/PROJECT/SERVICE or " "swarm/SERVICE"
            )
        if kind not in lists:
            try:
                lists[kind] = platform.list(self.api)
            except Exception as error:
                lists[kind] = explain(error)
        if isinstance(lists[kind], Exception):
            raise lists[kind]
        if tuple(key) not in lists[kind]:
            raise Failure(f"{resource} does not exist: deploy it, or delete its target")
        return platform, lists[kind][tuple(key)]

    def observe(self, resources):
        results, lists = [], {}
        for resource in resources:
            try:
                platform, service = self.find(resource, lists)
                results.append(platform.observe(self.api, service))
            except Exception as error:  # It must not hide the other resources.
                results.append(describe(explain(error)))
        return results

    def scale(self, request):
        try:
            platform, service = self.find(request["resource"], {})
            platform.scale(self.api, service, request)
        except Exception as error:
            raise explain(error) from None

    def discover(self):
        try:
            return [
                entry
                for platform in self.platforms.values()
                for entry in platform.discover(self.api)
            ]
        except Exception as error:
            raise explain(error) from None


def main():
    argparse.ArgumentParser(
        prog="regent-plugin-docker",
        description=__doc__,
        epilog="It reads DOCKER_HOST, DOCKER_TLS_VERIFY and DOCKER_CERT_PATH.",
    ).parse_args()
    serve(Plugin())


if __name__ == "__main__":
    main()
