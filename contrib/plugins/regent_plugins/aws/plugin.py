"""The plugin's methods: the rules that apply to every kind of AWS resource."""
import dataclasses
import math
import sys
import time

from ..protocol import (
    TEXT_MAX,
    Busy,
    Failure,
    attempt,
    attempt_all,
    check_bounds,
    check_deadline,
    check_token,
    check_unchanged,
    describe,
)
from .api import Api
from .groups import Groups
from .metrics import Metrics
from .services import Services
from .workload import TOKEN_TAG

AUTOSCALERS_CACHE_S = 120  # For groups, this is one call a minute.
# Details cost up to two calls for each resource that is not settled. In a zone's outage that is
# every resource, and the account's rate limit is needed for recovery.
DETAILS_CACHE_S = 30
DETAILS_PER_OBSERVATION = 5
TAG_VALUE_MAX = 256
CPU_TARGET_PERCENT = 60  # The rest is for the minutes that a metric and a new instance take.


class Plugin:
    """Each kind of resource has these methods, of which those that call AWS raise as Api does:

    names()                       lists all resources
    batches(names)                splits names into the lists that read() takes
    read(names)                   returns the descriptions by name, without the missing ones
    parse(name, description)      returns a Workload
    autoscalers(name=None)        returns members of Workload by name, from other autoscalers
    details(workload)             returns the members of Workload that need more calls
    store_token(workload, value)  sets TOKEN_TAG
    resize(workload, size)        sets the requested count
    cpu_series(name)              returns the namespace, name and dimensions in CloudWatch
    """

    interval_s = 10

    def __init__(self, session):
        self.api = Api(session)
        self.kinds = {kind.kind: kind(self.api) for kind in (Groups, Services)}
        self.source = Metrics(self.api, self.locate)
        self.metrics = self.source.read
        self.autoscalers = {}  # By kind: (time of the read, result).
        self.details = {}  # By resource: (time of the read, result).

    def locate(self, resource):
        """Returns the kind and the name. AWS would reject a whole batch for an invalid name."""
        prefix, _, name = resource.partition("/")
        if prefix not in self.kinds or not self.kinds[prefix].name_pattern.fullmatch(name):
            raise Failure(
                f"invalid resource {resource!r}: expected "
                + " or ".join(kind.form for kind in self.kinds.values())
            )
        return self.kinds[prefix], name

    def autoscalers_are_due(self, kind):
        return time.monotonic() - self.autoscalers.get(kind, (-math.inf,))[0] >= AUTOSCALERS_CACHE_S

    def cache_autoscalers(self, kind, found):
        """Takes a result, an exception or None. Keeps the last result while AWS fails, so that a
        scale-out does not depend on it."""
        cached = self.autoscalers.get(kind, (None, None))[1]
        if isinstance(found, Exception) and cached is None:
            return found
        if found is not None:
            cached = cached if isinstance(found, Exception) else found
            self.autoscalers[kind] = time.monotonic(), cached
        return cached

    def parse(self, kind, name, descriptions, autoscalers):
        if name not in descriptions:
            raise Failure(f"{kind.kind}/{name} does not exist in {self.api.session.region_name}")
        return dataclasses.replace(
            kind.parse(name, descriptions[name]), **autoscalers.get(name, {})
        )

    def read(self, resources):
        """Returns a Workload or an exception for each resource."""
        found = {resource: attempt(self.locate, resource) for resource in resources}
        places = [place for place in found.values() if isinstance(place, tuple)]
        batches = [
            (kind, names)
            for kind in self.kinds.values()
            for names in kind.batches([name for other, name in places if other is kind])
        ]
        kinds = {kind for kind, _ in batches}
        results = attempt_all(
            {(kind, names): (kind.read, list(names)) for kind, names in batches}
            | {kind: (kind.autoscalers,) for kind in kinds if self.autoscalers_are_due(kind)}
        )
        autoscalers = {kind: self.cache_autoscalers(kind, results.get(kind)) for kind in kinds}
        for kind, names in batches:
            parts = results[kind, names], autoscalers[kind]
            error = next((part for part in parts if isinstance(part, Exception)), None)
            for name in names:
                found[f"{kind.kind}/{name}"] = error or attempt(self.parse, kind, name, *parts)
        return found

    def update_details(self, workloads):
        """Reads the details of the unsettled resources that have waited longest."""
        now, due = time.monotonic(), []
        for resource, workload in workloads.items():
            read_at = self.details.get(resource, (-math.inf,))[0]
            if workload.is_settled():
                self.details.pop(resource, None)
            elif now - read_at >= DETAILS_CACHE_S:
                due.append((read_at, resource))
        results = attempt_all(
            {
                resource: (self.locate(resource)[0].details, workloads[resource])
                for _, resource in sorted(due)[:DETAILS_PER_OBSERVATION]
            }
        )
        for resource, found in results.items():
            if not isinstance(found, Busy):
                self.details[resource] = (
                    now,
                    {"problem": str(found)} if isinstance(found, Exception) else found,
                )

    def observe(self, resources):
        found = self.read(resources)
        self.update_details(
            {
                resource: workload
                for resource, workload in found.items()
                if not isinstance(workload, Exception)
            }
        )
        return [self.observation(resource, found[resource]) for resource in resources]

    def observation(self, resource, workload):
        if isinstance(workload, Exception):
            return describe(workload)
        self.source.record(resource, workload.ready)
        texts = {
            "autoscaler": workload.autoscaler,
            "problem": workload.problem,
            "deploying": workload.deploying or workload.protected,
            **self.details.get(resource, (0, {}))[1],
        }
        return {
            "requested": workload.requested,
            "replicas": workload.replicas,
            "ready": workload.ready,
            **({"stopping": workload.stopping} if workload.stopping else {}),
            **workload.bounds(),
            **{name: text[:TEXT_MAX] for name, text in texts.items() if text},
        }

    def scale(self, request):
        check_deadline(request)
        self.api.on_behalf_of(request)
        try:
            self.apply(request, *self.locate(request["resource"]))
        finally:
            self.api.on_behalf_of(None)

    def apply(self, request, kind, name):
        """A scale-out makes as few calls as possible. A scale-in relies on nothing cached."""
        autoscalers = self.autoscalers.get(kind, (0, None))[1]
        if autoscalers is None:
            autoscalers = kind.autoscalers(name)
        workload = self.parse(kind, name, kind.read([name]), autoscalers)
        check_request(request, workload)
        if request["desired"] < workload.requested:
            autoscalers, details = kind.autoscalers(name), kind.details(workload)
            # AWS has no conditional write, so the count is read as late as possible.
            workload = self.parse(kind, name, kind.read([name]), autoscalers)
            check_request(request, dataclasses.replace(workload, **details))
        if request["desired"] != workload.requested:
            store_token(request, kind, workload)
            kind.resize(workload, request["desired"])

    def discover(self):
        """Skips a kind that the credentials do not cover, unless that is every kind."""
        resources, errors = [], []
        for kind in self.kinds.values():
            try:
                resources += [f"{kind.kind}/{name}" for name in kind.names()]
            except Failure as error:
                errors.append(error)
        if len(errors) == len(self.kinds):
            raise errors[0]
        results = []
        for resource, workload in self.read(resources).items():
            if isinstance(workload, Busy):
                raise workload
            if isinstance(workload, Exception):
                errors.append(workload)
            else:
                results.append(proposal(resource, workload))
        for text in dict.fromkeys(map(str, errors)):
            print(f"skipped: {text}", file=sys.stderr)
        return results


def token_value(request, token):
    return f"{token}@{request['target']}"[:TAG_VALUE_MAX]


def check_tag(request, workload):
    """Refuses a fencing token below the one in the tag, unless that is a former target's."""
    stored = workload.tags.get(TOKEN_TAG, "")
    token = stored.partition("@")[0]
    if stored == token_value(request, token):
        check_token(request, token, f"remove the tag {TOKEN_TAG}")


def store_token(request, kind, workload):
    """A resource that cannot be tagged must still scale. The deadline protects it."""
    value = token_value(request, request["token"])
    if workload.tags.get(TOKEN_TAG) != value:
        try:
            kind.store_token(workload, value)
        except (Busy, Failure) as error:
            print(
                f"cannot store the fencing token of {request['resource']}: {error}", file=sys.stderr
            )


def check_request(request, workload):
    """Raises Busy or Failure unless AWS may be asked for the request's count."""
    desired, current = request["desired"], workload.requested
    check_tag(request, workload)
    if desired == current:
        return
    if workload.autoscaler:
        raise Busy(f"{workload.autoscaler} controls the size")
    check_unchanged(request, current)
    if bounds := workload.bounds():
        check_bounds(request, bounds["min"], bounds["max"])
    if desired > current:
        if workload.no_scale_out:
            raise Failure(workload.no_scale_out)
    elif reason := workload.no_scale_in or workload.deploying:
        raise Busy(f"scale-in waits: {reason}")
    elif workload.starting and 0 < desired < workload.replicas:
        raise Busy("scale-in waits: AWS could remove ready replicas, and keep those that start")


def proposal(resource, workload):
    """Returns an entry of `discover`. CPU cannot start a first replica, so none that runs is
    allowed to reach 0. One that is at 0, such as an idle blue/green half, may stay there."""
    kind, name = resource.split("/", 1)
    entry = {
        "resource": resource,
        "kind": kind,
        "name": name.replace("/", "-"),
        "requested": workload.requested,
        "metrics": [
            {
                "name": "total_cpu",
                "plugin": {"metric": "cpu", "selector": resource},
                "per_replica": CPU_TARGET_PERCENT,
            }
        ],
    }
    if workload.max is None:  # Nothing says that fewer replicas than today's are enough.
        entry["min"] = workload.requested
    else:
        entry |= {
            "min": max(workload.min, min(workload.requested, workload.max, 1)),
            "max": workload.max,
        }
    if workload.autoscaler:
        entry["autoscaler"] = workload.autoscaler
    return entry
