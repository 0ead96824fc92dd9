"""EC2 Auto Scaling groups. A replica is one unit of the group's desired capacity."""
import itertools
import re
import time

from ..protocol import Failure
from .workload import TOKEN_TAG, Workload

PAGE_SIZE = 100  # The most that AWS allows, for names in a request and for records in a response.
FAILED_ACTIVITY_AGE_MAX_S = 1800  # AWS retries a failed launch at growing intervals.
ACTIVE_REFRESH = {"Pending", "InProgress", "Baking", "Cancelling", "RollbackInProgress"}
# The prefixes of tags that mark a group as controlled by something else.
MANAGER_TAGS = {
    "AmazonECSManaged": "an ECS capacity provider",
    "k8s.io/cluster-autoscaler/": "the Kubernetes cluster autoscaler",
    "eks:nodegroup-name": "an EKS node group",
    "AWSBatchServiceTag": "AWS Batch",
}
# The members of Workload that a suspended process sets. Without Launch or AddToLoadBalancer, a
# removed instance could not be replaced. Deployment tools suspend AlarmNotification.
SUSPENSIONS = {
    "Launch": ("problem", "no_scale_out", "no_scale_in"),
    "Terminate": ("problem", "no_scale_in"),
    "AddToLoadBalancer": ("problem", "no_scale_in"),
    "AlarmNotification": ("deploying",),
}


def weight(instance):
    return int(instance.get("WeightedCapacity") or 1)


def is_active(policy):
    mode = policy.get("PredictiveScalingConfiguration", {}).get("Mode", "ForecastOnly")
    return policy.get("Enabled", True) and (
        policy.get("PolicyType") != "PredictiveScaling" or mode != "ForecastOnly"
    )


def sets_size(action):
    """Returns false if a scheduled action only moves the bounds, or does no more than they do."""
    size = action.get("DesiredCapacity")
    return size is not None and not action.get("MinSize", 0) == size == action.get("MaxSize")


class Groups:
    """Plugin describes the methods that each kind of resource has."""

    kind, form = "asg", "asg/NAME"
    name_pattern = re.compile(r"[ -9;-~]{1,255}")  # Printable ASCII, except for the colon.

    def __init__(self, api):
        self.api = api

    def names(self):
        return [group["AutoScalingGroupName"] for group in self.describe()]

    def batches(self, names):
        return list(itertools.batched(names, PAGE_SIZE))

    def describe(self, **parameters):
        return self.api.items(
            "autoscaling:DescribeAutoScalingGroups",
            "AutoScalingGroups",
            MaxRecords=PAGE_SIZE,
            **parameters,
        )

    def read(self, names):
        return {
            group["AutoScalingGroupName"]: group
            for group in self.describe(AutoScalingGroupNames=names)
        }

    def parse(self, name, group):
        if group.get("Status"):
            raise Failure(f"asg/{name} is being deleted")
        if (unit := group.get("DesiredCapacityType", "units")) != "units":
            raise Failure(
                f"asg/{name} has the desired capacity type {unit}; only units " "can be scaled"
            )
        # Instances in standby, in a warm pool or on their way out carry no load.
        starting = [i for i in group["Instances"] if i["LifecycleState"].startswith("Pending")]
        serving = [i for i in group["Instances"] if i["LifecycleState"] == "InService"]
        stopping = [i for i in group["Instances"] if i["LifecycleState"].startswith("Terminating")]
        requested, replicas = group["DesiredCapacity"], sum(map(weight, starting + serving))
        # AWS exceeds the desired capacity if the weights do not add up to it.
        if 0 < replicas - requested < max(map(weight, starting + serving), default=0):
            replicas = requested
        ready = sum(weight(i) for i in serving if i["HealthStatus"].lower() == "healthy")
        workload = Workload(
            name,
            group["AutoScalingGroupARN"],
            {t["Key"]: t["Value"] for t in group["Tags"]},
            requested,
            replicas,
            min(ready, replicas),
            sum(map(weight, starting)),
            group["MinSize"],
            group["MaxSize"],
            stopping=sum(map(weight, stopping)),
        )
        for prefix, manager in MANAGER_TAGS.items():
            if tag := next((key for key in workload.tags if key.startswith(prefix)), None):
                workload.autoscaler = f"{manager} (tag {tag})"
        for process in (entry["ProcessName"] for entry in group["SuspendedProcesses"]):
            for member in SUSPENSIONS.get(process, ()):
                setattr(workload, member, f"the group's process {process} is suspended")
        protected = sum(i["ProtectedFromScaleIn"] for i in starting + serving)
        if protected and replicas > requested:
            workload.protected = f"instances are protected from scale-in: {protected}"
        return workload

    def autoscalers(self, name=None):
        scope = {"MaxRecords": PAGE_SIZE, **({"AutoScalingGroupName": name} if name else {})}
        found = {}
        for action in self.api.items(
            "autoscaling:DescribeScheduledActions", "ScheduledUpdateGroupActions", **scope
        ):
            if sets_size(action):
                found[action["AutoScalingGroupName"]] = {
                    "autoscaler": f"the scheduled action {action['ScheduledActionName']}"
                }
        for policy in self.api.items("autoscaling:DescribePolicies", "ScalingPolicies", **scope):
            if is_active(policy):
                found[policy["AutoScalingGroupName"]] = {
                    "autoscaler": f"the scaling policy {policy['PolicyName']}"
                }
        return found

    def details(self, workload):
        scope, found = {"AutoScalingGroupName": workload.name, "MaxRecords": 10}, {}
        for refresh in self.api.call("autoscaling:DescribeInstanceRefreshes", **scope)[
            "InstanceRefreshes"
        ]:
            if refresh["Status"] in ACTIVE_REFRESH:
                found["deploying"] = f"instance refresh {refresh['InstanceRefreshId']} is active"
        if workload.replicas < workload.requested:
            for activity in self.api.call("autoscaling:DescribeScalingActivities", **scope)[
                "Activities"
            ]:
                if (
                    activity["StatusCode"] in ("Failed", "Cancelled")
                    and time.time() - activity["StartTime"].timestamp() < FAILED_ACTIVITY_AGE_MAX_S
                ):
                    found.setdefault("problem", activity.get("StatusMessage", "a launch failed"))
        return found

    def store_token(self, workload, value):
        self.api.call(
            "autoscaling:CreateOrUpdateTags",
            Tags=[
                {
                    "ResourceId": workload.name,
                    "ResourceType": "auto-scaling-group",
                    "Key": TOKEN_TAG,
                    "Value": value,
                    "PropagateAtLaunch": False,
                }
            ],
        )

    def resize(self, workload, size):
        self.api.call(
            "autoscaling:SetDesiredCapacity",
            AutoScalingGroupName=workload.name,
            DesiredCapacity=size,
            HonorCooldown=False,
        )

    def cpu_series(self, name):
        return "AWS/EC2", "CPUUtilization", (("AutoScalingGroupName", name),)
