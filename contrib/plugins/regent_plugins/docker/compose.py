"""Scales the services of Compose projects, by cloning, draining and removing their containers.

Compose stores no count, so the containers are counted. They also hold all state that must survive
a restart of the plugin:

1. A container whose name ends with REMOVING is not a replica. Whoever observes it drains and
   removes it.
2. At zero replicas, a successor of the last container remains as the record of the service. It has
   never been started, which tells it from a container that a person has stopped.

Containers are entries of Docker's list, unless a function has inspected them.
"""
import collections
import concurrent.futures
import contextlib
import itertools
import math
import re
import sys
import threading
import time

import docker

from ..protocol import Busy, Failure, check_deadline, check_unchanged
from . import clone, lifecycle
from .clone import CLONE_LABEL, REMOVING
from .compose_file import LABEL, read_definition
from .engine import aliases, connect, explain, find, in_background
from .stops import StopDetector

ROLLOUT_STEP_S = 300  # Without a new container for this long, mixed versions are meant to stay.
FAILURE_REPORT_S = 600  # How long the failure of a hook or of a removal is reported.
PARALLEL_STARTS = 4


def is_up(container):
    return container["State"] in ("running", "restarting", "paused")


def is_ready(container):
    return container["State"] == "running" and not re.search(
        "unhealthy|starting", container["Status"]
    )


def name_of(container):
    """Returns a container's own name. Legacy links add names of the form /OTHER/ALIAS."""
    return min(container["Names"], key=lambda name: name.count("/"), default="").lstrip("/")


def is_leaving(container):
    return name_of(container).endswith(REMOVING) or container["State"] in ("removing", "dead")


def number(container):
    return int(container["Labels"][LABEL + "container-number"])


def version(container):
    return container["ImageID"], container["Labels"].get(LABEL + "config-hash")


def staying(containers):
    return [each for each in containers if not is_leaving(each)]


def replicas_of(containers):
    return list(filter(is_up, staying(containers)))


def template(containers):
    """Returns the container to clone: the newest of those that work best."""
    return max(
        containers,
        key=lambda each: (
            not is_leaving(each),
            is_up(each),
            "unhealthy" not in each["Status"],
            re.search(rf"[-_]{number(each)}$", name_of(each)) is not None,  # It was not renamed.
            each["Created"],
        ),
    )


def is_rolling_out(replicas):
    """Returns true while a deployment starts containers of a new version beside the old ones."""
    return len(set(map(version, replicas))) > 1 and any(
        time.time() - each["Created"] < ROLLOUT_STEP_S and CLONE_LABEL not in each["Labels"]
        for each in replicas
    )


def deployment(containers):
    """Returns the description of a deployment in progress, or None."""
    # Compose gives a replacement a temporary name, which starts with the old container's ID.
    if any(re.match("[0-9a-f]{12}_", name_of(each)) for each in containers):
        return "docker compose up is replacing containers, or was interrupted"
    if is_rolling_out(replicas_of(containers)):
        return "containers of several versions are running"
    return None


def list_services(api, *required_labels):
    """Returns the containers of each service, by project and service."""
    services = {}
    # Containers also inherit project and service labels from images that Compose built.
    filters = {"label": [LABEL + "oneoff=False", *required_labels]}
    for container in api.containers(all=True, filters=filters):
        labels = container["Labels"]
        if {LABEL + "project", LABEL + "service", LABEL + "container-number"} <= set(labels):
            key = labels[LABEL + "project"], labels[LABEL + "service"]
            services.setdefault(key, []).append(container)
    return services


def inspect(api, container):
    try:
        return api.inspect_container(container["Id"])
    except docker.errors.NotFound:
        raise Busy(f"someone has just removed {name_of(container)}") from None


class Compose:
    parts = 2

    def __init__(self):
        self.stops = StopDetector()
        self.locks = collections.defaultdict(threading.Lock)  # By service, for its writes.
        self.removals, self.removals_lock = set(), threading.Lock()  # IDs that have a thread.
        self.failures = {}  # By service, the monotonic time and the text of the last one.

    def list(self, api):
        self.stops.read_events(api)
        return list_services(api)

    def observe(self, api, key, containers):
        for container in containers:
            if name_of(container).endswith(REMOVING):
                self.start_removal(key, container["Id"])
        replicas = replicas_of(containers)
        result = {
            "requested": len(replicas),
            "replicas": len(replicas),
            "ready": sum(map(is_ready, replicas)),
        }
        if deploying := deployment(containers):
            if is_rolling_out(replicas):
                # The count includes the deployment's surplus, which nobody has asked to keep.
                del result["requested"]
            return {**result, "deploying": deploying}
        original = inspect(api, template(containers))
        if (most := clone.limit(api, original)[0]) < math.inf:
            result["max"] = max(most, len(replicas))  # Workers can share the host's network.
        if problem := self.problem(api, key, original):
            result["problem"] = problem
        return result

    @staticmethod
    def ready_containers(api, key):
        """Returns the IDs of the ready replicas on this engine, and the number on others."""
        containers = list_services(api, f"{LABEL}service={key[1]}").get(key, ())
        return [each["Id"] for each in replicas_of(containers) if is_ready(each)], 0

    def problem(self, api, key, original):
        """Returns why scaling would fail, or else what has recently failed in the background."""
        try:
            clone.image(api, original)
        except Failure as error:
            return str(error)
        at, failure = self.failures.get(key, (-math.inf, None))
        is_recent = time.monotonic() < at + FAILURE_REPORT_S
        return read_definition(original).problem or (failure if is_recent else None)

    @contextlib.contextmanager
    def reporting(self, key):
        """Turns an exception of work in the background into a problem of the service."""
        try:
            yield
        except docker.errors.NotFound:
            pass  # Someone else has removed the container.
        except Exception as error:
            self.report(key, explain(error))

    def report(self, key, error):
        self.failures[key] = time.monotonic(), str(error)
        print(f"{'/'.join(key)}: {error}", file=sys.stderr)

    def scale(self, api, key, request):
        lock = self.locks[key]
        if not lock.acquire(timeout=max(request["deadline"] - time.time(), 0)):
            raise Busy("an earlier change of the service is still in progress")
        try:
            containers = find(self.list(api), key, request["resource"])
            count = len(replicas_of(containers))
            if count == request["desired"]:
                return
            check_unchanged(request, count)
            if deploying := deployment(containers):
                raise Busy(deploying)
            change = self.scale_out if request["desired"] > count else self.scale_in
            change(api, key, containers, request)
        finally:
            lock.release()

    def scale_out(self, api, key, containers, request):
        model, desired = template(containers), request["desired"]
        original, replicas = inspect(api, model), replicas_of(containers)
        definition = read_definition(original)
        leaving = [each for each in containers if is_leaving(each) and is_up(each)]
        most, reason = clone.limit(api, original)
        if desired > most:
            raise Failure(f"the service has {reason}, which limits its containers to {most}")
        if desired + len(leaving) > most:
            raise Busy(f"the service has {reason}, and a container is still stopping")

        def check_not_stopped():
            if inspected := [inspect(api, each) for each in staying(containers)]:
                self.stops.check_not_stopping(api, inspected, definition.pre_stop)
                if not any(each["State"]["Running"] for each in inspected):
                    self.stops.check_not_stopped(key, inspected)

        check_not_stopped()
        # Stopped containers are used first, as by Compose. A successor must wait for its original.
        ids = [
            each["Id"]
            for each in sorted(staying(containers), key=number)
            if not is_up(each)
            and version(each) == version(model)
            and number(each) not in map(number, leaving)
        ][: desired - len(replicas)]
        free = (n for n in itertools.count(1) if n not in map(number, containers))
        while len(replicas) + len(ids) < desired:
            check_deadline(request)
            clone_id, name = clone.create(api, original, definition, next(free))
            api.rename(clone_id, name)
            ids.append(clone_id)
        self.stops.read_events(api)
        check_not_stopped()  # Creating many containers takes seconds.
        with concurrent.futures.ThreadPoolExecutor(PARALLEL_STARTS) as pool:
            starts = [pool.submit(self.start, key, each, definition, request) for each in ids]
        for start in starts:
            start.result()

    def start(self, key, container_id, definition, request):
        def run_post_start(api):
            with self.reporting(key):
                container = api.inspect_container(container_id)
                lifecycle.run_hooks(api, container, "post_start", definition.post_start)

        check_deadline(request)
        with connect() as api:
            api.start(container_id)
        if definition.post_start:
            in_background(run_post_start)

    def scale_in(self, api, key, containers, request):
        replicas = sorted(
            replicas_of(containers), key=lambda each: (not is_ready(each), number(each))
        )
        surplus = replicas[request["desired"] :]
        for container in surplus:
            if problem := read_definition(inspect(api, container)).problem:
                raise Failure(problem)
        for container in reversed(surplus):
            check_deadline(request)
            if container is replicas[0]:
                self.replace(api, inspect(api, container))
            else:
                api.rename(container["Id"], name_of(container) + REMOVING)
            self.start_removal(key, container["Id"])

    @staticmethod
    def replace(api, original):
        """Marks an inspected container for removal, and leaves a successor that is not started."""
        successor, name = clone.create(api, original, read_definition(original))
        if not original["Name"].endswith(REMOVING):
            api.rename(original["Id"], name + REMOVING)
        api.rename(successor, name)

    def start_removal(self, key, container_id):
        """Drains and removes a marked container in the background, unless that is in progress."""
        with self.removals_lock:
            if container_id in self.removals:
                return
            self.removals.add(container_id)
        removal = in_background(self.remove, key, container_id)
        removal.add_done_callback(lambda _: self.removals.discard(container_id))

    def remove(self, api, key, container_id):
        with self.reporting(key):  # After a failure, the next observation tries again.
            with self.locks[key]:  # A clone is also marked while it is being created.
                container = api.inspect_container(container_id)
            if not container["Name"].endswith(REMOVING):
                return
            if container["State"]["Status"] == "running":
                self.drain(api, key, container)
            if container["State"]["Running"] and lifecycle.current_state(api, container)["Running"]:
                with self.locks[key]:  # `docker compose up` may have removed all others.
                    if not staying(list_services(api).get(key, ())):
                        self.replace(api, container)
                # With an explicit timeout, the SDK waits that much longer for the response.
                api.stop(container_id, timeout=lifecycle.grace_period_s(container))
            # Only the anonymous volumes that Regent has created are deleted.
            api.remove_container(container_id, v=CLONE_LABEL in container["Config"]["Labels"])

    def drain(self, api, key, container):
        definition = read_definition(container)
        if definition.problem:
            raise Failure(definition.problem)
        if definition.pre_stop:
            # A hook that has failed may have drained the container, which therefore cannot stay.
            try:
                lifecycle.run_hooks(api, container, "pre_stop", definition.pre_stop)
            except Failure as error:
                self.report(key, error)
            lifecycle.wait_for_proxy(api, container)

    def discover(self, api):
        return [
            {
                "resource": f"compose/{project}/{service}",
                "kind": "service",
                "name": service,
                "aliases": aliases(service, replicas[0]["Labels"]),
                "requested": len(replicas),
                **({"max": most} if most < math.inf else {}),
            }
            for (project, service), containers in list_services(api).items()
            if (replicas := replicas_of(containers))
            and (most := clone.limit(api, inspect(api, template(replicas)))[0]) > 1
        ]
