"""Tests the AWS plugin with the real boto3, against moto.

Most tests call the plugin in this process, with a clock that only they advance.
"""
import datetime
import glob
import json
import math
import re
import sys
import threading
import time
import types

import pytest
from harness.aws_emulator import error_reply, running_emulator, xml_reply
from harness.fleet import wait_until, write
from harness.guide_reader import GuideReader
from harness.plugin_helpers import PACKAGE, conformance, guide
from regent_plugins.protocol import Busy, Failure

COMMAND = [sys.executable, "-m", "regent_plugins.aws"]
# The same with long timeouts, for callers that do not retry. moto takes seconds to load a service.
PATIENT_COMMAND = [
    sys.executable,
    "-c",
    "from regent_plugins.aws import api, main\n"
    "api.CONFIG = api.CONFIG.merge(api.Config(connect_timeout=99, read_timeout=99))\nmain()",
]
KEY = "eu/shop/asg/web"
BOUNDS = {"min": 0, "max": 10}  # Those of the emulator's groups.
DESCRIBE, WRITE = "autoscaling:DescribeAutoScalingGroups", "autoscaling:SetDesiredCapacity"
POLICIES, REFRESHES = "autoscaling:DescribePolicies", "autoscaling:DescribeInstanceRefreshes"
POLICY = json.loads(re.search(r"```json\n(.*?)```", guide("aws"), re.S)[1])
ALLOWED = {action for statement in POLICY["Statement"] for action in statement["Action"]}


@pytest.fixture(scope="module")
def emulator():
    with running_emulator() as running:
        yield running


@pytest.fixture
def aws(emulator):
    emulator.calls.clear()
    emulator.replies.clear()
    yield emulator
    assert set(emulator.calls) <= ALLOWED


@pytest.fixture
def name(request):
    return re.sub(r"\W", "-", request.node.name)[5:85]


@pytest.fixture
def clock():
    now = types.SimpleNamespace(s=time.time() // 3600 * 3600)
    now.time = now.monotonic = lambda: now.s
    return now


@pytest.fixture
def plugin(aws, clock, monkeypatch):
    from botocore.config import Config
    from regent_plugins import protocol
    from regent_plugins.aws import api, groups, metrics, plugin

    for module in (protocol, api, groups, metrics, plugin):
        monkeypatch.setattr(module, "time", clock)
    monkeypatch.setattr(
        api, "CONFIG", api.CONFIG.merge(Config(connect_timeout=99, read_timeout=99))
    )
    monkeypatch.setattr(protocol, "ROUND_S", 99)
    return plugin.Plugin(aws.session)


def scale(plugin, resource, desired, requested=2, **members):
    plugin.scale(
        {
            "resource": resource,
            "desired": desired,
            "requested": requested,
            "deadline": math.inf,
            "target": KEY,
            "token": 7,
            **members,
        }
    )


def observe(plugin, resource):
    return plugin.observe([resource])[0]


def edit(plugin, resource, change):
    """Passes each description of a resource to change(), for the states that moto lacks."""
    service, event, member = (
        ("ecs", "ecs.DescribeServices", "services")
        if resource.startswith("ecs")
        else ("autoscaling", "auto-scaling.DescribeAutoScalingGroups", "AutoScalingGroups")
    )

    def after_call(parsed, **_):
        for description in parsed[member]:
            change(description)

    plugin.api.client(service).meta.events.register(f"after-call.{event}", after_call)


def set_instances(plugin, resource, *instances):
    edit(
        plugin,
        resource,
        lambda group: group.update(
            Instances=[
                {
                    "LifecycleState": "InService",
                    "HealthStatus": "Healthy",
                    "ProtectedFromScaleIn": False,
                    **instance,
                }
                for instance in instances
            ]
        ),
    )


def assert_only_scales_out(aws, plugin, resource, reason):
    with pytest.raises(Busy, match=reason):
        scale(plugin, resource, 1)
    assert aws.size(resource) == 2
    scale(plugin, resource, 3)
    assert aws.size(resource) == 3


def assert_left_alone(aws, plugin, resource, autoscaler):
    assert autoscaler in observe(plugin, resource)["autoscaler"]
    for desired in (1, 3):
        with pytest.raises(Busy, match=autoscaler):
            scale(plugin, resource, desired)
    assert aws.size(resource) == 2


def put_policy(aws, name):
    aws.autoscaling.put_scaling_policy(
        AutoScalingGroupName=name,
        PolicyName=name,
        AdjustmentType="ChangeInCapacity",
        ScalingAdjustment=1,
    )


def test_policy_of_the_guide_has_exactly_the_actions_of_the_code():
    source = "".join(
        open(path, encoding="utf-8").read()
        for path in glob.glob(f"{PACKAGE}/regent_plugins/aws/*.py")
    )
    actions = re.findall(r'\bapi\.(?:call|items)\(\s*("[\w-]+:\w+")?', source)
    assert set(map(json.loads, actions)) == ALLOWED and source.count(".client(") == 2


@pytest.mark.parametrize("create", ["create_group", "create_service"])
def test_plugin_conforms(aws, name, create):
    resource = getattr(aws, create)(name)
    aws.session.client("sqs").create_queue(QueueName="empty")
    status, lines = conformance(
        "--resource",
        resource,
        "--allow-scale",
        "--metric",
        "sqs/messages",
        "--selector",
        "queue=empty",
        "--timeout",
        "2m",
        "--",
        *PATIENT_COMMAND,
        env=aws.env,
    )
    assert status == 0 and aws.size(resource) == 2, lines
    # CloudWatch has no counters of single replicas, and the plugin offers every other method.
    assert lines["skip"] == ["cpu counters advance: the plugin has no method cpu_counters"]


def test_invalid_or_missing_resource_spoils_no_other(aws, plugin, name):
    bad = ["asg/", "asg/a:b", "asg/" + "a" * 256, "asg/gone", "ecs/a", "ecs/gone/web", "ec2/a"]
    *errors, group, service = plugin.observe(
        [*bad, aws.create_group(name), aws.create_service(name)]
    )
    assert all(list(result) == ["error"] for result in errors)
    assert service == {"requested": 2, "replicas": 2, "ready": 2} and group == service | BOUNDS


def test_100_idle_groups_take_7_calls_a_minute(aws, plugin, clock):
    aws.replies[DESCRIBE] = xml_reply(
        "DescribeAutoScalingGroups",
        "AutoScalingGroups",
        *(
            {
                "AutoScalingGroupName": i,
                "AutoScalingGroupARN": i,
                "MinSize": 0,
                "MaxSize": 1,
                "DesiredCapacity": 0,
                "Instances": "",
                "Tags": "",
                "SuspendedProcesses": "",
            }
            for i in range(100)
        ),
    )
    for _ in range(120 // plugin.interval_s):
        assert all(r["replicas"] == 0 for r in plugin.observe([f"asg/{i}" for i in range(100)]))
        clock.s += plugin.interval_s
    assert len(aws.calls) == 14


def test_details_of_many_unsettled_groups_are_read_in_turn(aws, plugin, clock, name):
    resources = [aws.create_group(f"{name}-{i}", 0) for i in range(21)]
    edit(plugin, "asg", lambda group: group.update(DesiredCapacity=1))
    aws.replies[REFRESHES] = error_reply(REFRESHES, "AccessDenied", 403)
    for _ in range(5):
        results = plugin.observe(resources)
        clock.s += plugin.interval_s
    assert all("AccessDenied" in result["problem"] for result in results)
    assert aws.calls.count(REFRESHES) == 25


@pytest.mark.parametrize(
    "instances,replicas,ready",
    [
        (
            [
                {"LifecycleState": state}
                for state in (
                    "InService",
                    "Pending:Wait",
                    "Terminated",
                    "Standby",
                    "Warmed:Running",
                    "Warmed:Pending",
                )
            ],
            2,
            1,
        ),
        ([{}, {"HealthStatus": "Unhealthy"}], 2, 1),
        ([{"WeightedCapacity": "2"}], 2, 2),
        ([{"WeightedCapacity": "4"}], 2, 2),
        ([{"WeightedCapacity": "2"}] * 2, 4, 4),
    ],
    ids=["states", "health", "weight", "rounding", "surplus"],
)
def test_group_counts_the_capacity_that_can_serve(aws, plugin, name, instances, replicas, ready):
    resource = aws.create_group(name)
    set_instances(plugin, resource, *instances)
    counts = {"requested": 2, "replicas": replicas, "ready": ready}
    assert observe(plugin, resource) == counts | BOUNDS


def test_terminating_instances_are_stopping(aws, plugin, name):
    resource = aws.create_group(name)
    waiting = {"LifecycleState": "Terminating:Wait", "WeightedCapacity": "2"}
    others = [{"LifecycleState": state} for state in ("Terminating", "Terminated")]
    set_instances(plugin, resource, {}, {}, waiting, *others)
    assert (
        observe(plugin, resource)
        == {"requested": 2, "replicas": 2, "ready": 2, "stopping": 3} | BOUNDS
    )


@pytest.mark.parametrize("members", [{"DesiredCapacityType": "vcpu"}, {"Status": "Deleting"}])
def test_group_in_other_units_or_being_deleted_is_refused(aws, plugin, name, members):
    resource = aws.create_group(name)
    edit(plugin, resource, lambda group: group.update(members))
    assert list(observe(plugin, resource)) == ["error"]
    with pytest.raises(Failure):
        scale(plugin, resource, 3)


def bounds(plugin, resource):
    result = observe(plugin, resource)
    return result["min"], result["max"]


def test_bounds_of_the_group_are_reported_and_never_changed(aws, plugin, name):
    resource = aws.create_group(name, MinSize=1, MaxSize=3)
    for desired in 0, 4:
        with pytest.raises(Busy, match="allows 1 to 3"):
            scale(plugin, resource, desired)
    assert WRITE not in aws.calls
    scale(plugin, resource, 3)
    assert aws.size(resource) == 3 and bounds(plugin, resource) == (1, 3)


def test_instance_refresh_blocks_only_scale_in(aws, plugin, name):
    resource = aws.create_group(name)
    aws.replies[REFRESHES] = xml_reply(
        "DescribeInstanceRefreshes",
        "InstanceRefreshes",
        {"InstanceRefreshId": "r1", "Status": "InProgress"},
    )
    assert_only_scales_out(aws, plugin, resource, "refresh r1")
    set_instances(plugin, resource, {}, {}, {}, {})
    assert "r1" in observe(plugin, resource)["deploying"]
    aws.replies[REFRESHES] = xml_reply(
        "DescribeInstanceRefreshes",
        "InstanceRefreshes",
        {"InstanceRefreshId": "r1", "Status": "Successful"},
    )
    scale(plugin, resource, 1, 3)
    assert aws.size(resource) == 1


@pytest.mark.parametrize(
    "members,text",
    [
        ({"deployments": [{"status": "PRIMARY"}, {"status": "ACTIVE"}]}, "deploying"),
        ({"deployments": [{"status": "PRIMARY", "rolloutState": "IN_PROGRESS"}]}, "deploying"),
        ({"taskSets": [{}, {}]}, "deploying"),
        ({"deployments": [{"status": "PRIMARY", "rolloutState": "FAILED"}]}, "problem"),
    ],
)
def test_ecs_deployment_blocks_only_scale_in(aws, plugin, name, members, text):
    resource = aws.create_service(name)
    edit(plugin, resource, lambda service: service.update(members))
    assert "deployment" in observe(plugin, resource)[text]
    assert_only_scales_out(aws, plugin, resource, "deployment")


def test_scale_in_waits_for_starting_instances_but_may_give_up_missing_ones(aws, plugin, name):
    resource = aws.create_group(name)
    set_instances(plugin, resource, {}, {"LifecycleState": "Pending"})
    assert_only_scales_out(aws, plugin, resource, "those that start")
    scale(plugin, resource, 2, 3)
    assert aws.size(resource) == 2


@pytest.mark.parametrize("process", ["Terminate", "AddToLoadBalancer", "AlarmNotification"])
def test_suspended_process_blocks_scale_in(aws, plugin, name, process):
    resource = aws.create_group(name)
    aws.autoscaling.suspend_processes(AutoScalingGroupName=name, ScalingProcesses=[process])
    assert process in str(observe(plugin, resource))
    assert_only_scales_out(aws, plugin, resource, process)


def test_group_that_cannot_launch_keeps_its_size(aws, plugin, name):
    resource = aws.create_group(name)
    aws.autoscaling.suspend_processes(AutoScalingGroupName=name, ScalingProcesses=["Launch"])
    for desired, error in ((1, Busy), (3, Failure)):
        with pytest.raises(error, match="Launch"):
            scale(plugin, resource, desired)
    assert "Launch" in observe(plugin, resource)["problem"] and WRITE not in aws.calls


def test_failed_launch_is_a_problem_while_it_is_recent(aws, plugin, clock, name):
    resource = aws.create_group(name)
    set_instances(plugin, resource, {})
    aws.replies["autoscaling:DescribeScalingActivities"] = xml_reply(
        "DescribeScalingActivities",
        "Activities",
        {
            "StatusCode": "Failed",
            "StatusMessage": "InsufficientInstanceCapacity",
            "StartTime": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(clock.s)),
        },
    )
    assert observe(plugin, resource)["problem"] == "InsufficientInstanceCapacity"
    clock.s += 3600
    assert "problem" not in observe(plugin, resource)


def test_ecs_events_explain_missing_and_protected_tasks(aws, plugin, name):
    resource, state = aws.create_service(name), {}
    edit(plugin, resource, lambda service: service.update(state))
    unplaced = {"message": "(service web) was unable to place a task."}
    state.update(runningCount=1, events=[unplaced])
    assert observe(plugin, resource)["problem"] == unplaced["message"]
    state.update(events=[{"message": "(service web) has reached a steady state."}, unplaced])
    assert "problem" not in observe(plugin, resource)
    state.update(
        runningCount=3,
        events=[
            {
                "message": "(service web) was unable to scale in due to (reason 1 tasks under protection)"
            }
        ],
    )
    assert set(observe(plugin, resource)) == {"requested", "replicas", "ready", "deploying"}


def test_protected_instances_stay_and_are_expected(aws, plugin, name):
    resource = aws.create_group(name, NewInstancesProtectedFromScaleIn=True)
    scale(plugin, resource, 1)
    result = observe(plugin, resource)
    assert (result["requested"], result["replicas"]) == (1, 2) and "protected" in result[
        "deploying"
    ]


def test_new_scaling_policy_stops_scale_in_at_once_and_is_reported_later(aws, plugin, clock, name):
    resource = aws.create_group(name)
    assert "autoscaler" not in observe(plugin, resource)
    put_policy(aws, name)
    with pytest.raises(Busy, match="scaling policy"):
        scale(plugin, resource, 1)
    clock.s += 120
    assert_left_alone(aws, plugin, resource, "scaling policy")


def test_only_active_policies_count_on_any_page(aws, plugin, name):
    resources = [aws.create_group(f"{name}-{i}", 0) for i in range(3)]
    policies = [{"AutoScalingGroupName": f"{name}-{i}", "PolicyName": "p"} for i in range(3)]
    status, first = xml_reply(
        "DescribePolicies",
        "ScalingPolicies",
        {**policies[0], "Enabled": "false"},
        {
            **policies[1],
            "PolicyType": "PredictiveScaling",
            "PredictiveScalingConfiguration": "<Mode>ForecastOnly</Mode>",
        },
    )()
    aws.replies[POLICIES] = iter(
        [
            (
                status,
                first.replace("<ScalingPolicies>", "<NextToken>2</NextToken><ScalingPolicies>"),
            ),
            xml_reply("DescribePolicies", "ScalingPolicies", policies[2])(),
        ]
    ).__next__
    assert ["autoscaler" in r for r in plugin.observe(resources)] == [False, False, True]


def test_scheduled_action_counts_only_if_it_sets_the_size(aws, plugin, clock, name):
    resource = aws.create_group(name)
    action = {
        "AutoScalingGroupName": name,
        "ScheduledActionName": "night",
        "Recurrence": "0 0 * * *",
    }
    aws.autoscaling.put_scheduled_update_group_action(**action, MinSize=1)
    assert "autoscaler" not in observe(plugin, resource)
    aws.autoscaling.put_scheduled_update_group_action(
        **action, MinSize=1, MaxSize=1, DesiredCapacity=1
    )
    clock.s += 120
    assert "autoscaler" not in observe(plugin, resource)
    aws.autoscaling.put_scheduled_update_group_action(**action, DesiredCapacity=1)
    clock.s += 120
    assert_left_alone(aws, plugin, resource, "scheduled action night")


@pytest.mark.parametrize("tag", ["AmazonECSManaged", "k8s.io/cluster-autoscaler/enabled"])
def test_managed_group_is_left_alone(aws, plugin, name, tag):
    resource = aws.create_group(name, Tags=[{"Key": tag, "Value": ""}])
    assert_left_alone(aws, plugin, resource, tag)


def test_daemon_service_is_left_alone(aws, plugin, name):
    assert_left_alone(aws, plugin, aws.create_service(name, schedulingStrategy="DAEMON"), "daemon")


def test_application_auto_scaling_counts_until_it_is_suspended(aws, plugin, clock, name):
    resource, client = aws.create_service(name), aws.session.client("application-autoscaling")
    target = {
        "ServiceNamespace": "ecs",
        "ResourceId": f"service/{name}/web",
        "MinCapacity": 1,
        "MaxCapacity": 4,
        "ScalableDimension": "ecs:service:DesiredCount",
    }
    client.register_scalable_target(**target)
    assert_left_alone(aws, plugin, resource, "Application Auto Scaling")
    client.register_scalable_target(
        **target,
        SuspendedState={
            "DynamicScalingInSuspended": True,
            "DynamicScalingOutSuspended": True,
            "ScheduledScalingSuspended": True,
        },
    )
    clock.s += 120
    assert "autoscaler" not in observe(plugin, resource)
    assert bounds(plugin, resource) == (1, 4)
    with pytest.raises(Busy, match="allows 1 to 4"):
        scale(plugin, resource, 9)
    aws.ecs.update_service(cluster=name, service="web", desiredCount=6)
    assert bounds(plugin, resource) == (1, 6)  # A person's count is not taken back.


def test_change_by_a_person_during_a_scale_in_is_kept(aws, plugin, name):
    resource = aws.create_group(name)

    def reply():
        aws.autoscaling.set_desired_capacity(AutoScalingGroupName=name, DesiredCapacity=4)
        return xml_reply("DescribeInstanceRefreshes", "InstanceRefreshes")()

    aws.replies[REFRESHES] = reply
    with pytest.raises(Busy, match="from 2 to 4"):
        scale(plugin, resource, 1)
    assert aws.size(resource) == 4


def test_lower_token_is_refused_only_for_the_same_target(aws, plugin, name):
    resource = aws.create_group(name)
    scale(plugin, resource, 3)
    with pytest.raises(Failure, match="fencing token 6 is below 7"):
        scale(plugin, resource, 4, 3, token=6)
    scale(plugin, resource, 4, 3, token=6, target=KEY + "2")
    assert aws.size(resource) == 4


def test_no_write_starts_after_the_deadline(aws, plugin, clock, name):
    resource = aws.create_group(name)

    def slow_credentials(**_):
        clock.s += 10

    plugin.api.client("autoscaling").meta.events.register(
        "before-sign.auto-scaling.SetDesiredCapacity", slow_credentials
    )
    with pytest.raises(Busy, match="expired"):
        scale(plugin, resource, 3, deadline=clock.s + 9)
    assert WRITE not in aws.calls


@pytest.mark.parametrize(
    "code,status,error", [("Throttling", 400, Busy), ("InternalFailure", 500, Failure)]
)
def test_write_is_never_retried(aws, plugin, name, code, status, error):
    aws.replies[WRITE] = error_reply(WRITE, code, status)
    with pytest.raises(error, match=code):
        scale(plugin, aws.create_group(name), 3)
    assert aws.calls.count(WRITE) == 1


def test_throttled_reads_back_off_and_do_not_delay_a_scale_out(aws, plugin, clock, name):
    resource = aws.create_group(name)
    aws.replies[DESCRIBE] = error_reply(DESCRIBE, "Throttling")
    for _ in range(30):
        clock.s += plugin.interval_s
        assert list(observe(plugin, resource)) == ["busy"]
    assert 6 <= aws.calls.count(DESCRIBE) <= 9
    aws.replies.clear()
    scale(plugin, resource, 3)
    assert observe(plugin, resource)["requested"] == 3


@pytest.mark.parametrize("code", ["LimitExceeded", "Throttling"])
def test_failing_side_calls_block_only_scale_in(aws, plugin, clock, name, code):
    resource = aws.create_group(name)
    aws.replies[POLICIES] = error_reply(POLICIES, "AccessDenied", 403)
    assert POLICIES in observe(plugin, resource)["error"]  # Other autoscalers are unknown.
    aws.replies.clear()
    observe(plugin, resource)
    tag = "autoscaling:CreateOrUpdateTags"
    aws.replies.update({POLICIES: error_reply(POLICIES, "Throttling"), tag: error_reply(tag, code)})
    clock.s += 120
    assert observe(plugin, resource)["replicas"] == 2
    assert_only_scales_out(aws, plugin, resource, "Throttling")


def read(plugin, *queries):
    return [
        result.get("value", next(iter(result)))
        for result in plugin.metrics(
            [{"metric": metric, "selector": selector} for metric, selector in queries]
        )
    ]


def put_metric(aws, at, value, namespace="Shop/Web", metric="Load", **dimensions):
    aws.session.client("cloudwatch").put_metric_data(
        Namespace=namespace,
        MetricData=[
            {
                "MetricName": metric,
                "Value": value,
                "Timestamp": datetime.datetime.fromtimestamp(at, datetime.timezone.utc),
                "Dimensions": [{"Name": key, "Value": text} for key, text in dimensions.items()],
            }
        ],
    )


def test_sqs_metrics_share_one_call(aws, plugin):
    sqs = aws.session.client("sqs")
    url = sqs.create_queue(QueueName="mails")["QueueUrl"]
    for _ in range(3):
        sqs.send_message(QueueUrl=url, MessageBody="job")
    sqs.receive_message(QueueUrl=url, VisibilityTimeout=3600)
    assert read(
        plugin, *((f"sqs/{name}", "queue=mails") for name in ("visible", "in-flight", "messages"))
    ) == [2, 1, 3]
    assert aws.calls == ["sqs:GetQueueUrl", "sqs:GetQueueAttributes"]
    assert (
        read(plugin, ("sqs/visible", "queue=gone"), ("sqs/visible", f"url={url}")) == ["error"] * 2
    )
    aws.replies["sqs:GetQueueAttributes"] = error_reply("sqs:", "RequestThrottled", 403)
    assert read(plugin, ("sqs/visible", "queue=mails")) == ["busy"]


def test_failing_queue_spoils_no_other(aws, plugin):
    queries = [("sqs/messages", f"queue={name}") for name in ("bad", "good")]
    for name in ("bad", "good"):
        aws.session.client("sqs").create_queue(QueueName=name)
    aws.replies["sqs:GetQueueAttributes"] = error_reply("sqs:", "InternalFailure", 500)
    assert read(plugin, queries[0]) == ["error"]
    aws.replies.clear()
    assert read(plugin, queries[1]) == [0]


def test_slow_reads_are_busy_before_the_request_times_out(aws, plugin, monkeypatch):
    from regent_plugins import protocol

    answered = threading.Event()

    def hang(action, **_):
        answered.wait(10)
        raise Failure(action)

    monkeypatch.setattr(protocol, "ROUND_S", 0.01)
    monkeypatch.setattr(plugin.api, "call", hang)
    assert read(plugin, ("sqs/messages", "queue=a"), ("cloudwatch/A/B", "")) == ["busy"] * 2
    assert list(observe(plugin, "ecs/a/web")) == ["busy"]
    answered.set()


def test_cloudwatch_value_is_the_newest_and_has_its_age(aws, plugin, clock):
    for age, value in ((170, 90), (110, 50), (50, 20)):
        put_metric(aws, clock.s - age, value, Pool="a")
    metric = "cloudwatch/Shop/Web/Load"
    queries = [
        (metric, "Pool=a"),
        (metric, "Pool=a,stat=Sum"),
        (metric, "Pool=b"),
        (metric, "Pool="),
        (metric, "Pool=a,stat=Mean"),
        (metric, "Pool=a,period=60"),
    ]
    for _ in range(2):
        assert read(plugin, *queries) == [20, 50, *["error"] * 4]
    assert aws.calls == ["cloudwatch:GetMetricData"]
    clock.s += 360
    (result,) = plugin.metrics([{"metric": metric, "selector": "Pool=a"}])
    assert result["value"] == 20 and 410 <= result["age_s"] <= 470 and result["delay_s"] == 360
    clock.s += 900
    assert read(plugin, queries[0]) == ["error"]


def test_cloudwatch_metrics_added_at_different_times_share_one_call(aws, plugin, clock):
    for minute in range(2):
        aws.calls.clear()
        for poll in range(6):
            read(
                plugin,
                *(("cloudwatch/Shop/Load", f"Pool={i}") for i in range(6 if minute else poll + 1)),
            )
            clock.s += plugin.interval_s
    assert len(aws.calls) == 1


def test_cpu_is_a_total_that_a_scale_out_does_not_change(aws, plugin, clock, name):
    resource = aws.create_group(name)
    put_metric(aws, clock.s - 290, 90, "AWS/EC2", "CPUUtilization", AutoScalingGroupName=name)
    assert read(plugin, ("cpu", resource)) == ["busy"]
    for size in (2, 3):
        scale(plugin, resource, size)
        observe(plugin, resource)
        assert read(plugin, ("cpu", resource)) == [180]
    clock.s += 12 * 60 - 290
    (result,) = plugin.metrics([{"metric": "cpu", "selector": resource}])
    assert result["age_s"] - result["delay_s"] > 90  # Regent does not use such a value.
    clock.s += 900
    assert read(plugin, ("cpu", resource)) == ["error"]


@pytest.mark.parametrize("period,delay", [(60, 120), (300, 290)])
def test_late_cpu_neither_overshoots_nor_oscillates(plugin, clock, period, delay):
    """The load doubles. Instances start in a minute, and then spend two at 100% for nothing."""
    from regent_plugins.aws.metrics import CpuLoad

    load, launches, averages, needed = CpuLoad(), [-999] * 4, [], []
    for now in range(0, 5400, 10):
        clock.s = now
        ready = sum(now >= at + 60 for at in launches)
        warm = sum(now >= at + 180 for at in launches)
        averages.append((min(230 if now < 900 else 460, 100 * warm) + 100 * (ready - warm)) / ready)
        load.record(ready)
        if (start := (now - delay) // period * period - period) >= 0:
            average = sum(averages[start // 10 : (start + period) // 10]) / (period // 10)
            needed.append(math.ceil(load.estimate(start, average) / 60))
            launches += [now] * (needed[-1] - len(launches))
    assert needed[-1] == 8 and max(needed) <= 9 and min(needed[needed.index(8) :]) >= 7


def test_discovery_proposes_bounds_and_cpu_and_skips_what_is_denied(aws, plugin, name):
    group, service = aws.create_group(name), aws.create_service(name, 3)
    parked = aws.create_group(f"{name}-parked", 0)
    put_policy(aws, name)
    found = {entry.pop("resource"): entry for entry in plugin.discover()}
    (metric,) = found[group].pop("metrics")
    assert metric["plugin"] == {"metric": "cpu", "selector": group} and metric["per_replica"] == 60
    assert found[group] == {
        "kind": "asg",
        "name": name,
        "requested": 2,
        "min": 1,
        "max": 10,
        "autoscaler": f"the scaling policy {name}",
    }
    assert found[service]["min"] == 3 and "max" not in found[service] and found[parked]["min"] == 0
    aws.replies["ecs:ListClusters"] = error_reply("ecs:", "AccessDeniedException")
    assert {entry["kind"] for entry in plugin.discover()} == {"asg"}
    aws.replies[DESCRIBE] = error_reply(DESCRIBE, "AccessDenied", 403)
    with pytest.raises(Failure, match="AccessDenied"):
        plugin.discover()


@pytest.mark.main_path
def test_example_of_the_guide_observes_a_group_and_then_scales_it_on_a_queue(aws):
    resource, sqs = aws.create_group("workers"), aws.session.client("sqs")
    url = sqs.create_queue(QueueName="jobs")["QueueUrl"]
    sqs.send_message_batch(
        QueueUrl=url, Entries=[{"Id": str(i), "MessageBody": "job"} for i in range(8)]
    )
    with GuideReader("aws", aws.env) as reader:
        _, init, start, apply = reader.blocks("sh")
        reader.install_plugin("aws", PATIENT_COMMAND)
        assert "Found asg/workers" in reader.run(init)
        reader.save("shop/targets.yaml", *reader.blocks("yaml"))
        reader.run(start)
        reader.wait_for("regent explain target workers", *reader.blocks("text"))
        assert WRITE not in aws.calls
        reader.enforce(apply)
        wait_until(
            lambda: aws.size(resource) == 4,
            180,
            lambda: reader.run("regent explain target workers"),
        )


def test_agent_follows_the_bounds_of_a_group_through_a_night(aws, make_fleet, tmp_path, name):
    resource, fleet = aws.create_group(name, MinSize=1, MaxSize=3), make_fleet(0)
    put_metric(aws, time.time() - 90, 30, "AWS/EC2", "CPUUtilization", AutoScalingGroupName=name)
    config = {"plugins": [{"name": "aws", "command": COMMAND, "namespaces": ["shop"]}]}
    path = write(tmp_path, "agent.yaml", json.dumps(config))
    fleet.agent("n1", "eu", "--config", path, hook=(), env=aws.env)
    cpu = {"name": "aws", "metric": "cpu", "selector": resource}
    spec = {
        "min": 5,
        "max": 9,
        "actuator": {"agent": "n1", "plugin": "aws", "resource": resource},
        "metrics": [{"name": "total_cpu", "plugin": cpu, "per_replica": 60}],
    }
    fleet.regent_json("target", "put", KEY, "-", stdin=json.dumps(spec))

    def wait_for(size):
        wait_until(
            lambda: aws.size(resource)
            == size
            == fleet.regent_json("target", "show", KEY)["desired"],
            180,
            lambda: fleet.regent("explain", "target", KEY).out,
        )

    def problems():
        return [p for p in fleet.any().status().get("problems", []) if p["severity"] != "info"]

    wait_for(3)
    aws.autoscaling.update_auto_scaling_group(
        AutoScalingGroupName=name, MinSize=0, MaxSize=0, DesiredCapacity=0
    )
    wait_for(0)
    wait_until(lambda: not problems(), 60, problems)
    aws.autoscaling.update_auto_scaling_group(AutoScalingGroupName=name, MaxSize=10)
    wait_for(5)
