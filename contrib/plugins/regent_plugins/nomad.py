"""Scales the task groups of Nomad service jobs. See `regent help nomad`."""
import argparse
import os
import sys
import threading
from dataclasses import dataclass
from urllib.parse import quote

import nomad
from nomad.api.exceptions import BaseNomadException

from .protocol import (
    Busy,
    Failure,
    attempt,
    attempt_all,
    check_bounds,
    check_deadline,
    check_token,
    check_unchanged,
    describe,
    serve,
)

ENDED = ("successful", "failed", "cancelled")  # Any other deployment blocks scaling.
# Nomad reports these transient states only in the text of a response.
TRANSIENT = ("due to active deployment", "conflicting job modify index", "No cluster leader")
TOO_MANY_REQUESTS = 429
API_TIMEOUT_S = 10  # A write must end within 15 s of its deadline.


def call(endpoint, namespace, *path, body=None, **params):
    """Sends a request to one of the client's endpoints, and returns the response's JSON.

    The client's own methods cannot scale, and only some of them take a namespace.
    """
    try:
        return endpoint.request(
            *(quote(part, safe="") for part in path),
            json=body,
            method="post" if body else "get",
            params={"namespace": namespace, **params},
        ).json()
    except BaseNomadException as error:
        response = error.nomad_resp
    if isinstance(response, Exception):
        raise Failure(f"cannot reach Nomad: check NOMAD_ADDR and NOMAD_CACERT: {response}")
    text = response.text.strip()
    if response.status_code == TOO_MANY_REQUESTS or any(part in text for part in TRANSIENT):
        raise Busy(f"Nomad answered: {text}")
    if response.status_code == 403:
        raise Failure(
            f"Nomad answered: {text}: NOMAD_TOKEN needs list-jobs, read-job and "
            f"scale-job in the namespace {namespace}"
        )
    raise Failure(f"Nomad answered: {text}")


def parse(resource):
    parts = resource.split("/")
    if len(parts) != 3 or not all(parts) or parts[0] == "*":
        raise Failure(f"the resource {resource!r} must be NAMESPACE/JOB/GROUP")
    return parts


def service_names(group):
    """Returns the names under which a group and its tasks register with service discovery."""
    owners = [group, *(group.get("Tasks") or ())]
    return [service["Name"] for owner in owners for service in owner.get("Services") or ()]


def autoscaler(group):
    """Returns the `autoscaler` member. A scaling block without a policy only sets limits."""
    scaling = group.get("Scaling") or {}
    if scaling.get("Enabled") and scaling.get("Policy"):
        return {"autoscaler": "the Nomad Autoscaler, until the scaling block has enabled = false"}
    return {}


def bounds(group):
    """Returns the members `min` and `max`. Nomad enforces them even if the block is disabled."""
    scaling = group.get("Scaling")
    return {"min": scaling["Min"], "max": scaling["Max"]} if scaling else {}


def shortage(failure):
    """Describes one of an evaluation's FailedTGAllocs."""
    causes = [f"{what} exhausted" for what in failure["DimensionExhausted"] or ()]
    causes += [f"constraint {what}" for what in failure["ConstraintFiltered"] or ()]
    return "Nomad cannot place all allocations: " + (", ".join(causes) or "no node is available")


@dataclass
class Job:
    """A job with the allocations that it wants to run, and its latest deployment."""

    spec: dict
    allocations: list
    stopping: list  # The allocations that it no longer wants. Those of a lost node are not listed.
    deployment: dict
    scaling: dict  # The groups' scaling events. They are read only after a failed deployment.

    def group(self, name):
        spec = self.spec
        if spec["Type"] != "service":
            raise Failure(f"{spec['ID']} is a {spec['Type']} job: only service jobs can be scaled")
        if spec["Stop"]:
            raise Failure(f"the job {spec['ID']} is stopped: start it, or delete its target")
        for group in spec["TaskGroups"]:
            if group["Name"] == name:
                return group
        raise Failure(f"the job {spec['ID']} has no group {name}")

    def placed(self, name):
        return [each for each in self.allocations if each["TaskGroup"] == name]

    def is_deploying(self):
        return bool(self.deployment) and self.deployment["Status"] not in ENDED

    def has_old_allocations(self):
        return any(each["JobVersion"] != self.spec["Version"] for each in self.allocations)

    def is_ready(self, allocation):
        if allocation["ClientStatus"] != "running":
            return False
        healthy = (allocation.get("DeploymentStatus") or {}).get("Healthy")
        if healthy is not None:
            return healthy
        # Scaling erases the health of the existing allocations, which still serve.
        return not self.is_deploying() or allocation["CreateIndex"] < self.deployment["CreateIndex"]

    def is_settled(self):
        """Returns true if every further change will be visible in the list of jobs."""
        return (
            not self.is_deploying()
            and not self.has_old_allocations()
            and not self.stopping
            and all(
                len(self.placed(group["Name"])) == group["Count"]
                for group in self.spec["TaskGroups"]
            )
        )

    def deploying(self):
        return (
            f"deployment {self.deployment['ID'][:8]} is {self.deployment['Status']}, "
            "and Nomad refuses to scale until it ends"
        )

    def needs_operator(self):
        """Returns why the job cannot be scaled until a person acts, or None."""
        status, short_id = self.deployment.get("Status"), self.deployment.get("ID", "")[:8]
        if status == "failed" and self.has_old_allocations():
            # Scaling registers a new version, which replaces the remaining good allocations.
            return (
                f"deployment {short_id} failed, and scaling would resume it: "
                "run nomad job revert, or deploy a working version"
            )
        if status == "paused":
            return f"a paused deployment blocks scaling: run nomad deployment resume {short_id}"
        if self.is_deploying() and any(
            0 < state["DesiredCanaries"] <= state["HealthyAllocs"]
            and not state["Promoted"]
            and not state["AutoPromote"]
            for state in self.deployment["TaskGroups"].values()
        ):
            return f"canaries block scaling: run nomad deployment promote {short_id}, or fail it"
        return None

    def failed_scaling(self, name):
        """Returns Regent's scaling event of a group if its deployment has failed, or None."""
        version = self.spec["Version"]
        if self.deployment.get("JobVersion") != version or self.has_old_allocations():
            return None
        return next(
            (
                event
                for event in self.scaling.get(name, {}).get("Events") or ()
                if (event.get("Meta") or {}).get("regent_version") == str(version)
            ),
            None,
        )

    def stalled(self, name):
        """Returns a warning if the latest deployment has failed, or None."""
        if self.deployment.get("Status") != "failed":
            return None
        spec = self.spec
        if self.failed_scaling(name):
            return (
                f"deployment {self.deployment['ID'][:8]} of Regent's count failed: an enforcing "
                "target scales again if an allocation is missing, which Nomad would not place"
            )
        return (
            f"deployment {self.deployment['ID'][:8]} failed, so Nomad places no missing "
            "allocations until the job changes: run nomad job scale -namespace "
            f"{spec['Namespace']} {spec['ID']} {name} {self.group(name)['Count']}"
        )


class Plugin:
    interval_s = 10  # Idle jobs then cost six requests a minute for each namespace.

    def __init__(self):
        # The client reads the other NOMAD_ variables, but by default verifies no certificate.
        self.client = nomad.Nomad(
            verify=os.environ.get("NOMAD_CACERT") or True, timeout=API_TIMEOUT_S
        )
        # Maps (namespace, job) to its indexes and the Job. Only observe() uses it. It has at
        # most one entry for each job that Nomad lists.
        self.settled, self.lock = {}, threading.Lock()

    def list_jobs(self, namespace):
        return call(self.client.jobs, namespace, filter='Type == "service"')

    def read(self, namespace, name):
        # In this order, allocations of the current version imply that its deployment is seen.
        spec = call(self.client.job, namespace, name)
        live = [
            each
            for each in call(self.client.job, namespace, name, "allocations")
            if each["ClientStatus"] in ("pending", "running")
        ]
        allocations = [each for each in live if each["DesiredStatus"] == "run"]
        stopping = [each for each in live if each["DesiredStatus"] != "run"]
        deployment = call(self.client.job, namespace, name, "deployment") or {}
        if deployment.get("JobCreateIndex") != spec["CreateIndex"]:
            deployment = {}  # It belongs to a purged job of the same name.
        scaling = (
            call(self.client.job, namespace, name, "scale")["TaskGroups"]
            if deployment.get("Status") == "failed"
            else {}
        )
        return Job(spec, allocations, stopping, deployment, scaling)

    def read_indexes(self, namespace):
        """Returns the indexes of each job, which show a change. Forgets the changed jobs."""
        indexes = {
            stub["ID"]: (stub["ModifyIndex"], stub["JobSummary"]["ModifyIndex"])
            for stub in self.list_jobs(namespace)
        }
        with self.lock:
            self.settled = {
                key: entry
                for key, entry in self.settled.items()
                if key[0] != namespace or entry[0] == indexes.get(key[1])
            }
        return indexes

    def read_if_changed(self, namespace, name, indexes):
        known_indexes, job = self.settled.get((namespace, name), (None, None))
        if job is None or known_indexes != indexes:
            job = self.read(namespace, name)
            if indexes and job.is_settled():
                with self.lock:
                    self.settled[namespace, name] = indexes, job
        return job

    def placement_failure(self, job, name):
        """Returns why the scheduler cannot place the group's allocations, or None."""
        try:
            evaluations = call(
                self.client.job, job.spec["Namespace"], job.spec["ID"], "evaluations"
            )
        except (Busy, Failure):
            return None  # The counts are more important than the reason.
        for evaluation in evaluations:
            failure = (evaluation.get("FailedTGAllocs") or {}).get(name)
            if evaluation["Status"] == "blocked" and failure:
                return shortage(failure)
        return None

    def counts(self, job, name):
        group, placed = job.group(name), job.placed(name)
        result = {
            "requested": group["Count"],
            "replicas": len(placed),
            "ready": sum(map(job.is_ready, placed)),
            **bounds(group),
            **autoscaler(group),
        }
        if stopping := sum(each["TaskGroup"] == name for each in job.stopping):
            result["stopping"] = stopping
        if job.failed_scaling(name):
            # Nomad no longer maintains the count. Without it, missing replicas are drift.
            del result["requested"]
        if job.is_deploying():
            result["deploying"] = job.deploying()
        problem = job.needs_operator() or job.stalled(name)
        if not problem and len(placed) < group["Count"]:
            problem = self.placement_failure(job, name)
        return {**result, "problem": problem} if problem else result

    def observe_job(self, namespace, name, groups, indexes):
        """Returns the counts or an exception for each group. `indexes` may be an exception."""
        if isinstance(indexes, Exception):
            return indexes
        job = self.read_if_changed(namespace, name, indexes.get(name))
        return {group: attempt(self.counts, job, group) for group in groups}

    def observe(self, resources):
        found, wanted = {resource: attempt(parse, resource) for resource in resources}, {}
        for namespace, job, group in (each for each in found.values() if isinstance(each, list)):
            wanted.setdefault((namespace, job), []).append(group)
        indexes = attempt_all({key[0]: (self.read_indexes, key[0]) for key in wanted})
        jobs = attempt_all(
            {
                key: (self.observe_job, *key, groups, indexes[key[0]])
                for key, groups in wanted.items()
            }
        )
        for (namespace, job), groups in wanted.items():
            results = jobs[namespace, job]
            for group in groups:
                found[f"{namespace}/{job}/{group}"] = (
                    results if isinstance(results, Exception) else results[group]
                )
        return [
            describe(result) if isinstance(result, Exception) else result
            for result in map(found.get, resources)
        ]

    def check_events(self, request, namespace, job, group):
        """Refuses a fencing token below that of the target's latest scaling event."""
        events = call(self.client.job, namespace, job, "scale")["TaskGroups"][group]["Events"]
        for event in events or ():  # The newest is first.
            meta = event.get("Meta") or {}
            if meta.get("regent_target") == request["target"]:
                check_token(request, meta.get("regent_token"), "see regent help nomad")
                return

    def plan(self, job, name, count):
        """Returns how many of `count` allocations fit, and why the others do not."""
        spec = {
            **job.spec,
            "TaskGroups": [
                {**group, "Count": count} if group["Name"] == name else group
                for group in job.spec["TaskGroups"]
            ],
        }
        try:
            plan = call(self.client.job, spec["Namespace"], spec["ID"], "plan", body={"Job": spec})
        except Failure as error:  # Older versions allow a plan only with submit-job.
            print(
                f"scaling {spec['ID']} without a plan, which needs plan-job: {error}",
                file=sys.stderr,
            )
            return count, None
        failure = (plan.get("FailedTGAllocs") or {}).get(name)
        if not failure:
            return count, None
        return count - 1 - failure["CoalescedFailures"], shortage(failure)

    def allowed_count(self, job, name, desired):
        """Returns the count closest to `desired` that can be set, and why it differs."""
        group, failed = job.group(name), job.failed_scaling(name)
        # Missing capacity takes back at most Regent's own failed step.
        floor = max(failed["PreviousCount"] if failed else group["Count"], len(job.placed(name)))
        if desired <= floor:
            return desired, None
        # A count that does not fit would block scaling until its deployment fails.
        fitting, cause = self.plan(job, name, desired)
        if not cause:
            return desired, None
        allowed = max(fitting, floor)
        return allowed, f"{cause}: the count is {allowed}, not {desired}, until you add capacity"

    def scale(self, request):
        namespace, name, group_name = parse(request["resource"])
        job = self.read(namespace, name)
        group, desired = job.group(group_name), request["desired"]
        # Only a new version of the job ends the state that a failed deployment leaves.
        count, repairs = group["Count"], job.failed_scaling(group_name)
        if count == desired and not repairs:
            return
        check_unchanged(request, count)
        if autoscaler(group):
            raise Failure(f"the group is scaled by {autoscaler(group)['autoscaler']}")
        if limits := bounds(group):
            check_bounds(request, limits["min"], limits["max"])
        if job.is_deploying():
            raise Busy(job.needs_operator() or job.deploying())
        if job.needs_operator():
            raise Failure(job.needs_operator())
        if job.has_old_allocations() and job.deployment.get("JobVersion") != job.spec["Version"]:
            # The deployment has not started, or it failed and was garbage collected.
            raise Busy(
                "scaling would roll out the job's latest version: if that has failed, "
                "run nomad job revert"
            )
        allowed, why = self.allowed_count(job, group_name, desired)
        if allowed != count or repairs:
            self.check_events(request, namespace, name, group_name)
            check_deadline(request)
            call(
                self.client.job,
                namespace,
                name,
                "scale",
                body={
                    "Target": {"Group": group_name},
                    "Count": allowed,
                    "JobModifyIndex": job.spec["JobModifyIndex"],
                    "Message": f"Regent: {request.get('reason') or 'scaled'}",
                    "Meta": {
                        "regent_target": request["target"],
                        "regent_token": str(request["token"]),
                        "regent_version": str(job.spec["Version"] + 1),
                    },
                },
            )
        if why:
            raise Failure(why)

    def discover(self):
        found = []
        for stub in self.list_jobs(os.environ.get("NOMAD_NAMESPACE") or "*"):
            if stub["Stop"]:
                continue
            namespace, name = stub["Namespace"], stub["ID"]
            groups = call(self.client.job, namespace, name)["TaskGroups"]
            for group in groups:
                resource = f"{namespace}/{name}/{group['Name']}"
                if resource.count("/") == 2:
                    found.append(
                        {
                            "resource": resource,
                            "kind": "group",
                            "requested": group["Count"],
                            "name": name if len(groups) == 1 else f"{name}-{group['Name']}",
                            "aliases": service_names(group),
                            **bounds(group),
                            **autoscaler(group),
                        }
                    )
        return found


def main():
    argparse.ArgumentParser(
        prog="regent-plugin-nomad",
        description=__doc__,
        epilog="It reads NOMAD_ADDR, NOMAD_TOKEN, NOMAD_REGION, NOMAD_CACERT, NOMAD_CLIENT_CERT "
        "and NOMAD_CLIENT_KEY.",
    ).parse_args()
    serve(Plugin())


if __name__ == "__main__":
    main()
