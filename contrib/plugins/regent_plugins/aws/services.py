"""ECS services. A replica is a task, and a name is CLUSTER/SERVICE."""
import itertools
import re

from ..protocol import Failure
from .workload import TOKEN_TAG, Workload

BATCH_SIZE = 10  # The most services that AWS describes in one call.
SUSPENSIONS = (
    "DynamicScalingInSuspended",
    "DynamicScalingOutSuspended",
    "ScheduledScalingSuspended",
)


def last_part(arn):
    return arn.rpartition("/")[2]


def recent_event(service, text):
    """Returns the newest message with `text` since the service was last steady, or ""."""
    messages = itertools.takewhile(
        lambda message: "steady state" not in message,
        (event["message"] for event in service.get("events", [])),
    )
    return next((message for message in messages if text in message), "")


class Services:
    """Plugin describes the methods that each kind of resource has."""

    kind, form = "ecs", "ecs/CLUSTER/SERVICE"
    name_pattern = re.compile(r"[\w-]{1,255}/[\w-]{1,255}", re.ASCII)

    def __init__(self, api):
        self.api = api

    def names(self):
        return [
            f"{last_part(cluster)}/{last_part(service)}"
            for cluster in self.api.items("ecs:ListClusters", "clusterArns")
            for service in self.api.items(
                "ecs:ListServices", "serviceArns", cluster=cluster, maxResults=100
            )
        ]

    def batches(self, names):
        clusters = itertools.groupby(sorted(names), lambda name: name.partition("/")[0])
        return [batch for _, each in clusters for batch in itertools.batched(each, BATCH_SIZE)]

    def read(self, names):
        cluster = names[0].partition("/")[0]
        response = self.api.call(
            "ecs:DescribeServices",
            cluster=cluster,
            include=["TAGS"],
            services=list(map(last_part, names)),
        )
        return {f"{cluster}/{service['serviceName']}": service for service in response["services"]}

    def parse(self, name, service):
        if service["status"] != "ACTIVE":
            raise Failure(f"ecs/{name} was deleted")
        running, pending = service["runningCount"], service["pendingCount"]
        workload = Workload(
            name,
            service["serviceArn"],
            {tag["key"]: tag.get("value", "") for tag in service.get("tags", [])},
            service["desiredCount"],
            running + pending,
            running,
            pending,
        )
        if service.get("schedulingStrategy") == "DAEMON":
            workload.autoscaler = "the daemon scheduling strategy"
        deployments = service.get("deployments", [])
        states = [deployment.get("rolloutState") for deployment in deployments]
        if len(deployments) > 1 or len(service.get("taskSets", [])) > 1 or "IN_PROGRESS" in states:
            workload.deploying = "a deployment is in progress"
        if running < workload.requested:
            workload.problem = recent_event(service, "unable to")
        elif running > workload.requested:
            workload.protected = recent_event(service, "under protection")
        for deployment in deployments:
            if (deployment["status"], deployment.get("rolloutState")) == ("PRIMARY", "FAILED"):
                # ECS starts no more tasks for it, so a removed task could not be replaced.
                workload.problem = (
                    workload.no_scale_in
                ) = f"the deployment failed: {deployment.get('rolloutStateReason')}"
        return workload

    def autoscalers(self, name=None):
        found = {}
        for target in self.api.items(
            "application-autoscaling:DescribeScalableTargets",
            "ScalableTargets",
            ServiceNamespace="ecs",
            **({"ResourceIds": [f"service/{name}"]} if name else {}),
        ):
            entry = {"min": target["MinCapacity"], "max": target["MaxCapacity"]}
            if not all(map(target.get("SuspendedState", {}).get, SUSPENSIONS)):
                entry["autoscaler"] = "Application Auto Scaling"
            found[target["ResourceId"].removeprefix("service/")] = entry
        return found

    def details(self, workload):
        return {}

    def store_token(self, workload, value):
        self.api.call(
            "ecs:TagResource", resourceArn=workload.arn, tags=[{"key": TOKEN_TAG, "value": value}]
        )

    def resize(self, workload, size):
        cluster, service = workload.name.split("/")
        self.api.call("ecs:UpdateService", cluster=cluster, service=service, desiredCount=size)

    def cpu_series(self, name):
        return (
            "AWS/ECS",
            "CPUUtilization",
            tuple(zip(("ClusterName", "ServiceName"), name.split("/"))),
        )
