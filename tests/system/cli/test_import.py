"""regent import from files, and regent cluster crds. tests/integration/kubernetes has the tests with a cluster."""
import copy
import json
import os
import pathlib
import shutil
import subprocess

import pytest
import yaml
from harness import SOURCE
from harness.rolling_update import assert_steady_in_rolling_update

REGENT = os.path.abspath(os.path.join(os.environ.get("builddir", "."), "regent"))
TOP = pathlib.Path(SOURCE)
MANIFESTS = TOP / "tests/fuzz/corpus/import"
NO_SCALE_IN = {"emulate": "hpa", "scale_down": {"select": "disabled"}}
NO_BEHAVIOR = {"emulate": "hpa_without_behavior"}
# The API server adds these to every `behavior` that has no policies for scale-out.
DEFAULT_POLICIES = [
    {"type": "Pods", "value": 4, "periodSeconds": 15},
    {"type": "Percent", "value": 100, "periodSeconds": 15},
]
CPU = {"type": "cpu", "metricType": "Utilization", "metadata": {"value": "50"}}


def regent(*args, stdin="", status=0, env=None):
    result = subprocess.run(
        [REGENT, *args],
        input=stdin,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
        env={**os.environ, **(env or {})},
    )
    assert result.returncode == status, result.stderr
    return result


def run_import(*objects, flags=(), status=0):
    """Returns the printed documents, and standard error."""
    result = regent("import", "-f", "-", *flags, stdin=yaml.safe_dump_all(objects), status=status)
    return list(yaml.safe_load_all(result.stdout)), result.stderr


def target_spec(source):
    (file,), _ = run_import(source, flags=("-o", "targets"))
    (spec,) = file["targets"].values()
    return spec


def manifest(name):
    return yaml.safe_load((MANIFESTS / name).read_text())


def hpa(name="web", **spec):
    return {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": name},
        "spec": {"scaleTargetRef": {"name": name}, "maxReplicas": 9, **spec},
    }


def scaled_object(*triggers, name="web", **spec):
    return {
        "kind": "ScaledObject",
        "metadata": {"name": name},
        "spec": {"scaleTargetRef": {"name": name}, "triggers": list(triggers), **spec},
    }


def trigger(kind, **metadata):
    return {"type": kind, "metadata": metadata}


def cron(start, end):
    return trigger("cron", timezone="UTC", start=start, end=end, desiredReplicas="3")


def recommendation(spec, replicas, **metrics):
    state = {
        "spec": spec,
        "metrics": metrics,
        "current_replicas": replicas,
        "ready_replicas": replicas,
    }
    return json.loads(
        regent(
            "eval",
            "-I",
            "-f",
            "raw",
            "-d",
            TOP / "policies/scaling/scaling.rego",
            "data.scaling.desired_replicas",
            stdin=json.dumps(state),
        ).stdout
    )


def test_chart_has_the_generated_crds():
    path = "deploy/helm/regent/files/crds.yaml"
    current = regent("cluster", "crds").stdout == (TOP / path).read_text()
    assert current, f"run: regent cluster crds > {path}"


def test_manual_lists_each_field_that_exists_only_in_kubernetes():
    def listed(table):
        return {line.split("`")[1] for line in regent("help", "--table", table).stdout.splitlines()}

    common = listed("resource_status")
    assert "status.conditions[].reason" in common
    for crd in yaml.safe_load_all(regent("cluster", "crds").stdout):
        kind = crd["spec"]["names"]["kind"]
        parts = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]
        expected = {f"{part}.{name}" for part in parts for name in parts[part]["properties"]}
        if kind in ("ScalingTarget", "Circuit"):  # The other fields are those of Regent's specs.
            expected = {name for name in expected if name.startswith(("status", "spec.scaleTar"))}
        own = listed(kind)
        assert not own & common
        assert {name for name in own | common if name.count(".") == 1} == expected


def test_hpa_with_every_metric_type():
    (resource,), notes = run_import(manifest("hpa.yaml"))
    assert resource["metadata"] == {"name": "api", "labels": {"team": "no"}}
    assert resource["spec"] == {
        "labels": {"app.kubernetes.io/instance": "store"},
        "scaleTargetRef": manifest("hpa.yaml")["spec"]["scaleTargetRef"],
        "mode": "observe",
        "min": 2,
        "max": 50,
        "metrics": [
            {"resource": "memory", "container": "app", "average": 1536 << 20},
            {
                "name": "sessions",
                "average": 1.5,
                "pods": {"metric": "sessions", "selector": "state in (busy,idle)"},
            },
            {
                "name": "sessions_2",
                "value": 2000,
                "object": {
                    "apiVersion": "networking.k8s.io/v1",
                    "kind": "Ingress",
                    "name": "front",
                    "metric": "sessions",
                },
            },
            {
                "name": "cloud_backlog",
                "perReplica": 30,
                "external": {"metric": "cloud|backlog", "selector": "queue=mail"},
            },
            {"resource": "cpu", "utilization": 65},
        ],
        "settings": {
            "scaleUp": {
                "stabilization": "20s",
                "select": "min",
                "percent": 40,
                "replicas": 7,
                "period": "30s",
            },
            "scaleDown": {
                "select": "max",
                "percent": 0,
                "replicas": 1,
                "period": "90s",
            },
            "emulate": "hpa",
        },
    }
    assert "spec.behavior.scaleUp.policies" in notes and "scaleDown" not in notes


def test_hpa_defaults():
    spec = target_spec(hpa())
    assert spec == {
        "mode": "observe",
        "min": 1,
        "max": 9,
        "actuator": {"labels": {"failover": "kubernetes"}},
        "metrics": [{"resource": "cpu", "utilization": 80}],
        "settings": NO_BEHAVIOR,
    }
    assert recommendation(spec, 3, cpu_avg=1.6) == 6


@pytest.mark.parametrize(
    "behavior, stated",
    [
        ({}, {}),
        ({"scaleUp": {"policies": DEFAULT_POLICIES}}, {"scale_up": {"select": "max"}}),
        (
            {"scaleUp": {"policies": DEFAULT_POLICIES, "selectPolicy": "Min"}},
            {"scale_up": {"select": "min", "replicas": 4, "percent": 100, "period": "15s"}},
        ),
        (
            {"scaleUp": {"policies": DEFAULT_POLICIES[:1]}},
            {"scale_up": {"select": "max", "replicas": 4, "percent": 0, "period": "15s"}},
        ),
        (
            {"scaleDown": {"stabilizationWindowSeconds": 300}},
            {"scale_down": {"stabilization": "5m"}},
        ),
    ],
)
def test_only_what_a_user_has_stated_outlasts_emulate(behavior, stated):
    assert target_spec(hpa(behavior=behavior))["settings"] == {"emulate": "hpa", **stated}


@pytest.mark.parametrize(
    "source, step",
    [
        (hpa(), "delete settings.emulate."),
        (scaled_object(CPU), "delete settings.emulate."),
        (
            hpa(behavior={"scaleUp": {"stabilizationWindowSeconds": 30}}),
            "delete settings.emulate and settings.scaleUp.stabilization.",
        ),
        (scaled_object({**CPU, "type": "memory"}), None),
        (
            scaled_object({**CPU, "metadata": {"value": "50", "containerName": "app"}}),
            "delete settings.emulate.",
        ),
    ],
)
def test_step_to_a_surge_is_named_for_a_goal_for_cpu(source, step):
    result = regent("import", "-f", "-", stdin=yaml.safe_dump(source))
    assert step is None or step in result.stdout.replace("\n#", "")
    assert ("surge" in result.stdout) == ("nodeAgents.cpuCounters" in result.stderr) == bool(step)


def test_v1_annotations_in_a_typed_list():
    (resource,), notes = run_import(manifest("list.json"))
    assert resource["spec"]["metrics"] == [
        {"name": "jobs", "pods": {"metric": "jobs"}, "average": 4}
    ]
    assert resource["spec"]["settings"] == {
        "emulate": "hpa",
        "scaleDown": {"stabilization": "0s"},
    }
    assert "[0].pods.extra" in notes


@pytest.mark.parametrize("minimum,if_empty,note", [(0, 0, "counts as 0"), (2, None, "keeps the")])
def test_empty_result_is_zero_only_with_a_minimum_of_zero(minimum, if_empty, note):
    source = trigger("prometheus", serverAddress="http://p", query="sum(jobs)", threshold="5")
    (resource,), notes = run_import(scaled_object(source, minReplicaCount=minimum))
    assert resource["spec"]["metrics"][0].get("ifEmpty") == if_empty
    assert f"an empty query result {note}" in notes


def test_scaled_object():
    spec = target_spec(manifest("keda.yaml"))
    assert (spec["min"], spec["max"], spec["paused"]) == (0, 100, {"replicas": 0})
    assert "rabbitmq_queue_messages_ready" in spec["metrics"][1].pop("query")
    assert spec["metrics"] == [
        {
            "name": "age",
            "value": 0.5,
            "activation": 0.1,
            "if_empty": 0,
            "query": manifest("keda.yaml")["spec"]["triggers"][0]["metadata"]["query"].strip(),
        },
        {"name": "rabbitmq", "per_replica": 40, "activation": 0},
        {"resource": "cpu", "container": "app", "average": 0.25},
        {"name": "postgresql", "per_replica": 9, "activation": 0},
    ]
    assert spec["settings"] == {
        **NO_SCALE_IN,
        "scale_to_zero": True,
        "fallback_replicas": 3,
        "fallback_delay": "1m",
        "scale_up": {"tolerance": 5},
        "scale_to_zero_delay": "90s",
        "schedule": [
            {"time_zone": "Asia/Tokyo", "days": ["fri"], "from": "22:00", "to": "06:15", "min": 8}
        ],
    }


def test_activation_threshold_decides_between_zero_and_one():
    spec = target_spec(scaled_object(CPU, trigger("redis", listName="a", activationListLength="3")))
    assert [recommendation(spec, 0, redis=n) for n in (3, 4)] == [0, 1]
    spec = target_spec(scaled_object(CPU, trigger("redis", listName="a")))
    assert [recommendation(spec, 1, cpu_avg=0.1, redis=n) for n in (0, 1)] == [0, 1]
    assert target_spec(scaled_object(CPU))["min"] == 1


def test_rules_see_the_same_labels_in_both_formats():
    own, of_tools = {"tier": "critical", "example.com/empty": ""}, {"helm.sh/chart": "web-1.0"}
    source = hpa()
    source["metadata"]["labels"] = own | of_tools | {"applied-by": "shop"}
    (resource,), notes = run_import(source)
    assert (resource["metadata"]["labels"], resource["spec"]["labels"]) == (own, of_tools)
    assert target_spec(source)["labels"] == own | of_tools
    assert "applied-by" in notes
    source["metadata"]["labels"] = {f"label-{i}": "" for i in range(300)}
    assert "rules do not see the 44 longest" in run_import(source)[1]


def test_directory_as_targets():
    result = regent("import", "-f", MANIFESTS, "-n", "bank", "-o", "targets", "--region", "eu")
    file = yaml.safe_load(result.stdout)
    assert list(file["targets"]) == [
        "eu/bank/statefulset.apps.kruise.io/api",
        "eu/bank/deployment/mailer",
        "eu/bank/deployment/old",
    ]
    assert file["circuits"] == {
        "eu/bank/circuit/ledger-rule": {
            "service": "ledger",
            "mode": "observe",
            "each": "instance",
            "settings": {
                "consecutive_failures": 3,
                "open_duration": "90s",
                "max_open_duration": "5m",
                "max_ejection_percent": 10,
            },
        }
    }
    for text in (result.stdout, result.stderr):
        assert "spec.cooldownPeriod" in text and "spec.trafficPolicy.connectionPool" in text
        assert "hunter2" not in text


def walk(value, path=""):
    """Yields (collection, key, path) for everything below `value`."""
    if isinstance(value, (dict, list)):
        for key in list(value) if isinstance(value, dict) else range(len(value)):
            child = f"{path}[{key}]" if isinstance(key, int) else f"{path}.{key}"
            yield value, key, child
            yield from walk(value[key], child)


@pytest.mark.parametrize("name", ["hpa.yaml", "keda.yaml", "istio.yaml"])
def test_every_field_changes_the_result_or_is_named(name):
    source = manifest(name)
    (original,), notes = run_import(source)
    paths, variants = [], []
    for parent, key, path in walk(source["spec"], "spec"):
        old = parent[key]
        # The HPA infers the type of a target from its fields.
        if (
            isinstance(old, list)
            or path.endswith("target.type")
            or (path in notes and not isinstance(old, dict))
        ):
            continue
        parent[key] = (
            {**old, "novel": "x"}
            if isinstance(old, dict)
            else old + 1
            if isinstance(old, int)
            else "1" + old
        )
        source["metadata"]["namespace"] = f"n{len(paths)}"
        paths.append(path + ".novel" * isinstance(old, dict))
        variants.append(copy.deepcopy(source))
        parent[key] = old
    resources, notes = run_import(*variants, {"kind": "ScaledJob"}, status=1)
    assert len(resources) > len(paths) / 2
    for resource in resources:
        path = paths[int(resource["metadata"]["namespace"][1:])]
        assert resource["spec"] != original["spec"] or path in notes, path


@pytest.mark.parametrize(
    "source",
    [
        scaled_object(CPU, trigger("azure-queue", queueName="a")),
        scaled_object(CPU, trigger("kafka", consumerGroupFromEnv="GROUP")),
        scaled_object(CPU, trigger("redis", listName="a", listLengthFromEnv="LENGTH")),
        scaled_object(CPU, trigger("rabbitmq", queueName="a", mode="DeliverGetRate", value="2")),
        scaled_object(CPU, trigger("prometheus", query="x" * 5000, threshold="1")),
        scaled_object(CPU, cron("0 0 1 * *", "0 0 2 * *")),
        scaled_object(CPU, cron("0 0 24 12 *", "0 9 * * *")),
        scaled_object(CPU, cron("0 0 24 12 1", "0 0 27 12 *")),
        scaled_object(CPU, cron("0 0 28 2 *", "0 0 29 2 *")),
        scaled_object(CPU, cron("*/2 * * * *", "1/2 * * * *")),
        hpa(
            targetCPUUtilizationPercentage=50,
            metrics=[
                {
                    "type": "Resource",
                    "resource": {"name": "example.com/gpu", "targetAverageValue": 1},
                }
            ],
        ),
    ],
)
def test_untranslated_metric_blocks_scale_in_only(source):
    spec = target_spec(source)
    assert not any("query" in metric for metric in spec["metrics"])
    assert [recommendation(spec, 4, cpu_avg=cpu) for cpu in (0.1, 1)] == [4, 8]


def test_datadog_trigger_points_to_the_plugin():
    _, notes = run_import(scaled_object(CPU, trigger("datadog", query="a", queryValue="1")))
    assert "regent help datadog" in " ".join(notes.split())


@pytest.mark.parametrize(
    "start, end, rows",
    [
        ("0 8,14 * * *", "30 9,15 * * ?", ["08:00 09:30", "14:00 15:30"]),
        ("0 18 * * MON-wed", "0 0 * * 2-4", ["18:00 24:00 mon tue wed"]),
        ("0 18 * * 5", "0 6 * * 1", ["18:00 24:00 fri", "00:00 24:00 sat sun", "00:00 06:00 mon"]),
        ("30 18 24 DEC *", "0 6 2 1 ?", ["12-24 18:30 01-02 06:00"]),
    ],
)
def test_cron_becomes_a_schedule(start, end, rows):
    schedule = target_spec(scaled_object(CPU, cron(start, end)))["settings"]["schedule"]
    assert [" ".join([r["from"], r["to"], *r.get("days", [])]) for r in schedule] == rows


@pytest.mark.parametrize("replicas, periods", [("2", 1), ("3", 2)])
def test_yearly_cron_never_suspends_a_higher_weekly_one(replicas, periods):
    yearly = cron("0 0 24 12 *", "0 0 27 12 *")
    yearly["metadata"]["desiredReplicas"] = replicas
    spec = target_spec(scaled_object(yearly, cron("0 8 * * *", "0 9 * * *")))
    assert len(spec["settings"]["schedule"]) == periods


def test_query_that_may_reach_the_wrong_data_is_never_zero():
    first, second = target_spec(
        scaled_object(
            trigger("prometheus", serverAddress="http://p.a", query="x", threshold="1"),
            trigger(
                "prometheus",
                serverAddress="http://p.b",
                query="x",
                threshold="1",
                customHeaders="X-Scope-OrgID=b",
            ),
        )
    )["metrics"]
    assert first["server"] != second["server"] and "if_empty" not in second


SQS = 'aws_sqs_approximate_number_of_messages_%s_average{queue_name="q"}'
NATS = 'jetstream_consumer_num_%s{stream_name="s",consumer_name="c"}'
# Each trigger with the series for which its query must give 7.
BROKERS = [
    (
        trigger("kafka", consumerGroup="g"),
        {
            f'kafka_consumergroup_lag{{consumergroup="{group}",partition="{n}",pod="{pod}"}}': lag
            for n, lag in enumerate([3, 4, -1])
            for group in "gh"
            for pod in "ab"
        },
    ),
    (
        trigger("rabbitmq", host="http://b", queueName='a"\\\n@'),
        {r'rabbitmq_queue_messages{queue="a\"\\\n@",vhost="%s"}' % vhost: 7 for vhost in "/x"},
    ),
    (
        trigger(
            "rabbitmq",
            host="http://b/v",
            queueName=r"^a\.",
            useRegex="true",
            excludeUnacknowledged="true",
        ),
        {
            f'rabbitmq_queue_messages_ready{{queue="{q}",vhost="v"}}': 3.5
            for q in ("a.x", "a.y", "ab", "ba.")
        },
    ),
    (
        trigger("rabbitmq", hostFromEnv="URL", vhostName="v", queueName="q", mode="MessageRate"),
        {'rabbitmq_queue_messages_published_total{queue="q",vhost="v"}': "0+105"},
    ),
    (trigger("redis", listName="l", databaseIndex="2"), {'redis_key_size{db="db2",key="l"}': 7}),
    (trigger("redis-streams", stream="s"), {'redis_stream_length{db="db0",stream="s"}': 7}),
    (
        trigger("redis-streams", stream="s", consumerGroup="g", lagCount="2"),
        {'redis_stream_group_lag{db="db0",stream="s",group="g"}': 7},
    ),
    (
        trigger("aws-sqs-queue", queueURL="https://sqs.example/1/q"),
        {SQS % "visible": 3, SQS % "not_visible": 4, SQS % "delayed": 9},
    ),
    (
        trigger("aws-sqs-queue", queueURL="q", scaleOnInFlight="false", scaleOnDelayed="true"),
        {SQS % "visible": 3, SQS % "not_visible": 9, SQS % "delayed": 4},
    ),
    (trigger("azure-servicebus", queueName="q"), {'servicebus_queue_active_messages{name="q"}': 7}),
    (
        trigger("azure-servicebus", topicName="t", subscriptionName="s"),
        {'servicebus_subscription_active_messages{name="s",topic_name="t"}': 7},
    ),
    (
        trigger("gcp-pubsub", subscriptionName="projects/p/subscriptions/s"),
        {
            "stackdriver_pubsub_subscription_pubsub_googleapis_com_subscription_"
            'num_undelivered_messages{project_id="p",subscription_id="s"}': 7
        },
    ),
    (
        trigger("nats-jetstream", stream="s", consumer="c"),
        {NATS % "pending": 5, NATS % "ack_pending": 2},
    ),
    (
        trigger("pulsar", topic="t", subscription="s"),
        {'pulsar_subscription_back_log{topic="t",subscription="s"}': 7},
    ),
    (trigger("artemis-queue", queueName="q"), {'artemis_message_count{queue="q"}': 7}),
]


@pytest.mark.skipif(shutil.which("promtool") is None, reason="promtool is not installed")
def test_prometheus_evaluates_the_broker_queries(tmp_path):
    metrics = target_spec(scaled_object(*(source for source, _ in BROKERS)))["metrics"]
    assert not any("if_empty" in metric for metric in metrics)
    (tmp_path / "test.yaml").write_text(
        json.dumps(
            {
                "tests": [
                    {
                        "interval": "15s",
                        "input_series": [
                            {"series": name, "values": f"{v}x8"} for name, v in series.items()
                        ],
                        "promql_expr_test": [
                            {
                                "expr": f"round({metric['query']}, 0.5)",
                                "eval_time": "2m",
                                "exp_samples": [{"labels": "{}", "value": 7}],
                            }
                        ],
                    }
                    for metric, (_, series) in zip(metrics, BROKERS, strict=True)
                ]
            }
        )
    )
    subprocess.run(["promtool", "test", "rules", tmp_path / "test.yaml"], check=True, timeout=120)
    queries = [metric["query"] for metric in metrics if "=~" not in metric["query"]]
    assert_steady_in_rolling_update(queries, tmp_path)


# Complete triggers of every type that has a translation.
TRIGGERS = [source for source, _ in BROKERS] + [
    CPU,
    {**CPU, "type": "memory"},
    cron("0 8 * * *", "0 9 * * *"),
    trigger("prometheus", serverAddress="http://p", query="x", threshold="1"),
    trigger("apache-kafka", consumerGroup="g", topic="t", lagThreshold="3"),
    trigger("rabbitmq", host="amqp://b/v", queueName="q", value="3"),
    trigger("rabbitmq", host="amqp://b", vhostName="v", protocol="amqp", queueName="q"),
    trigger("redis-cluster", listName="l"),
    trigger("redis-sentinel-streams", stream="s", consumerGroup="g"),
    trigger("nats-jetstream", account="a", stream="s", consumer="c"),
]
# Fields that change the value or the threshold in some scaler of KEDA 2.20, and future ones.
OPTIONS = {
    "novel": "1",
    "activationNovel": "1",
    "partitionLimitation": "1-2",
    "operation": "max",
    "offsetResetPolicy": "earliest",
    "excludePersistentLag": "true",
    "aggregation": "mean",
    "limitToPartitionsWithLag": "true",
    "ensureEvenDistributionOfPartitions": "true",
    "scaleToZeroOnInvalidOffset": "true",
    "scaleOnInFlight": "0",
    "scaleOnDelayed": "T",
    "timeHorizon": "9m",
    "valueIfNull": "9",
    "accountID": "z",
    "isPartitionedTopic": "true",
    "restApiTemplate": "http://z",
    "queryParameters": "time=1",
    "customHeaders": "X-Scope-OrgID=z",
    "vhostName": "z",
    "topicName": "z",
    "databaseIndex": "9",
    "mode": "DeliverGetRate",
}
# The fields that KEDA also takes from a TriggerAuthentication, and that select the value.
FROM_AUTHENTICATION = {
    "rabbitmq": {"host", "protocol", "vhostName"},
    "nats-jetstream": {"account"},
    "prometheus": {"customAuthHeader"},
}


def translations(triggers):
    """Imports each trigger by itself. Returns its settings and metrics, or None if a metric is
    left without a source.
    """
    resources, _ = run_import(
        *(
            scaled_object(source, name=f"t{i}", minReplicaCount=0)
            for i, source in enumerate(triggers)
        )
    )
    specs = [(each["spec"].get("metrics", []), each["spec"]["settings"]) for each in resources]
    assert len(specs) == len(triggers)
    return [
        spec if all({"query", "resource"} & set(metric) for metric in spec[0]) else None
        for spec in specs
    ]


def mutations(source):
    """Yields (trigger, is_visible). An import cannot know the meaning of an invisible change."""
    kind, metadata = source["type"], source["metadata"]

    def changed(without=(), **fields):
        return {
            **source,
            "metadata": {
                **{key: value for key, value in metadata.items() if key not in without},
                **fields,
            },
        }

    yield {**source, "novel": "1"}, False
    for key, value in OPTIONS.items():
        if key not in metadata:
            yield changed(**{key: value}), True
            yield changed(**{key + "FromEnv": "NAME"}), False
    for key, value in metadata.items():
        if key not in ("hostFromEnv", "serverAddress") and "vhostName" not in metadata:
            yield changed([key], **{key + "FromEnv": "NAME"}), False
        if key in ("host", "serverAddress") and "vhostName" not in metadata:
            yield changed(**{key: value + ("/z" if key == "host" else "?tenant=z")}), True
        if value.startswith("projects/"):
            yield changed(**{key: value.replace("/p/", "/z/")}), True
    if kind in FROM_AUTHENTICATION:
        secret = changed(FROM_AUTHENTICATION[kind])
        yield {**secret, "authenticationRef": {"name": "a"}}, kind == "prometheus"


@pytest.mark.parametrize("source", TRIGGERS, ids=lambda source: source["type"])
def test_changed_trigger_changes_its_translation_or_loses_its_source(source):
    variants = list(mutations(source))
    original, *results = translations([source, *(variant for variant, _ in variants)])
    assert original is not None
    assert [
        variant
        for (variant, is_visible), result in zip(variants, results)
        if result is not None and (result == original or not is_visible)
    ] == []


def test_connection_fields_and_defaults_keep_the_query():
    rabbitmq = trigger("rabbitmq", queueName="q", vhostName="v", protocol="amqp")
    secret = {"authenticationRef": {"name": "a"}, "useCachedMetrics": True}
    for source, fields in [
        (rabbitmq, {"hostFromEnv": "URL", "operation": "sum", "useRegex": "false"}),
        (
            BROKERS[0][0],
            {
                "bootstrapServers": "k:9092",
                "sasl": "plaintext",
                "tls": "enable",
                "offsetResetPolicy": "latest",
                "allowIdleConsumers": "false",
            },
        ),
        (trigger("redis", listName="l"), {"addressFromEnv": "A", "passwordFromEnv": "P"}),
        (trigger("aws-sqs-queue", queueURL="q"), {"awsRegion": "r", "scaleOnInFlight": "true"}),
    ]:
        plain, full = translations(
            [source, {**source, **secret, "metadata": {**source["metadata"], **fields}}]
        )
        assert plain is not None and full == plain


@pytest.mark.parametrize(
    "host, vhost",
    [
        ("amqp://u:p@b:5672/staging", "staging"),
        ("amqps://b/a%2Fb?heartbeat=5", "a/b"),
        ("amqp://b/", "/"),
        ("amqp://b//", "/"),
        ("amqp://b/a/b", "a/b"),
        ("https://b/rabbit/a", "a"),
        ("http://b/rabbit/", "/"),
        ("amqp://u:hunter/2@b", None),
        ("amqp://b/%zz", None),
        ("b", None),
    ],
)
def test_rabbitmq_url_selects_the_virtual_host(host, vhost):
    (result,) = translations([trigger("rabbitmq", host=host, queueName="q")])
    assert result is None if vhost is None else f'vhost="{vhost}"' in result[0][0]["query"]


@pytest.mark.parametrize(
    "source",
    [
        {"kind": "ScaledJob", "metadata": {"name": "a"}},
        hpa("a", minReplicas=10),
        hpa("a", maxReplicas="many"),
        hpa("${NAME}"),
        scaled_object(CPU),
        scaled_object(
            trigger("redis", listName="a"), name="a", minReplicaCount=2, idleReplicaCount=0
        ),
        scaled_object(trigger("redis"), name="a", advanced={"scalingModifiers": {"formula": "a"}}),
        scaled_object(
            trigger("redis"),
            name="a",
            advanced={
                "scalingModifiers": {"formula": "a", "target": "1", "activationTarget": "-1"}
            },
        ),
        scaled_object(*[trigger("redis", listName="a")] * 17, name="a"),
    ],
)
def test_refused_object_fails_and_leaves_the_others(source):
    (resource,), notes = run_import(hpa(), source, status=1)
    assert resource["spec"]["max"] == 9 and "1 not imported" in notes


def test_generated_and_unrelated_objects_are_skipped():
    generated = hpa()
    generated["metadata"]["ownerReferences"] = [{"kind": "ScaledObject", "name": "web"}]
    resources, notes = run_import(
        None,
        {"kind": "List", "items": [generated, {"kind": "Service"}]},
        scaled_object(CPU),
        {"kind": "DestinationRule", "metadata": {"name": "a"}},
        hpa(scaleTargetRef={"name": "b"}),
    )
    assert [resource["metadata"]["name"] for resource in resources] == ["web", "web-b"]
    assert notes.count("skipped") == 2 and "Service" in notes


def test_unreadable_input_prints_nothing():
    result = regent("import", "-f", MANIFESTS, "-f", "-", stdin="a: 1\n---\nb: c: d\n", status=65)
    assert result.stdout == "" and "standard input:3:" in result.stderr
    assert (
        "without kubectl" in regent("import", "-A", env={"PATH": "/nonexistent"}, status=65).stderr
    )


@pytest.mark.parametrize(
    "source, note",
    [
        (hpa(), "steps fall at other times"),
        (hpa(behavior={"scaleDown": {"stabilizationWindowSeconds": 900}}), "to 30 s"),
        (scaled_object(trigger("redis", listName="a")), "spec.cooldownPeriod"),
        (scaled_object(CPU, cron("0 8 * * *", "0 9 * * *")), "cron trigger becomes a minimum"),
    ],
)
def test_remaining_difference_is_named(source, note):
    assert note in run_import(source)[1]


def test_paused_direction_gives_the_hpa_a_behavior():
    source = scaled_object(CPU)
    source["metadata"]["annotations"] = {"autoscaling.keda.sh/paused-scale-in": "true"}
    assert target_spec(source)["settings"] == NO_SCALE_IN


def with_generated_hpa(source, *metrics):
    """Returns a ScaledObject and KEDA's HPA for it. A metric is (name, target)."""
    generated = hpa(
        "keda-hpa-web",
        metrics=[
            {"type": "External", "external": {"metric": {"name": name}, "target": target}}
            for name, target in metrics
        ],
    )
    generated["metadata"]["ownerReferences"] = [{"kind": "ScaledObject", "name": "web"}]
    return source, generated


def from_keda(metric):
    return {"metric": metric, "selector": "scaledobject.keda.sh/name=web"}


def test_keda_serves_the_triggers_without_a_source_in_regent():
    source = scaled_object(
        trigger("prometheus", serverAddress="http://p", query="x", threshold="1"),
        trigger("redis", listName="a", activationListLength="3", activationValue="9"),
        {**trigger("postgresql", connectionFromEnv="URL"), "metricType": "Value", "name": "rows"},
        cron("0 0 1 * *", "0 0 2 * *"),
        trigger("github-runner"),
        *[CPU] * 6,
        trigger("artemis-queue"),
    )
    objects = with_generated_hpa(
        source,
        ("s11-artemis-q", {"averageValue": "10"}),
        ("s0-prometheus", {"averageValue": "1"}),
        ("s1-redis-a", {"averageValue": "5"}),
        ("s2-postgresql", {"value": "1500m"}),
        ("s3-cron-UTC", {"averageValue": "1"}),
        ("s4-github-runner-o", {"averageValue": "2"}),
    )
    (resource,), notes = run_import(*objects, flags=("-n", "shop"))
    assert resource["spec"]["metrics"] == [
        {"name": "prometheus", "query": "x", "ifEmpty": 0, "perReplica": 1, "activation": 0},
        {"name": "redis", "external": from_keda("s1-redis-a"), "perReplica": 5, "activation": 3},
        {"name": "rows", "external": from_keda("s2-postgresql"), "value": 1.5, "activation": 0},
        {"name": "cron", "external": from_keda("s3-cron-UTC"), "perReplica": 1, "activation": 0},
        {
            "name": "github-runner",
            "external": from_keda("s4-github-runner-o"),
            "perReplica": 2,
            "activation": 1,
        },
        {"resource": "cpu", "utilization": 50},
        {
            "name": "artemis-queue",
            "external": from_keda("s11-artemis-q"),
            "perReplica": 10,
            "activation": 10,
        },
    ]
    assert (
        "kubectl -n shop annotate --overwrite scaledobject web autoscaling.keda.sh/paused=regent"
        in notes
        and "exporter" not in notes
        and "no source" not in notes
    )

    objects[1]["metadata"]["namespace"] = "other"
    resources, notes = run_import(*objects)
    assert "external" not in str(resources) and "import from the cluster" in notes


def authentication(**spec):
    return {"kind": "TriggerAuthentication", "metadata": {"name": "a"}, "spec": spec}


def secrets(*parameters):
    return [{"parameter": parameter, "name": "s", "key": "k"} for parameter in parameters]


TOKEN = authentication(secretTargetRef=secrets("bearerToken"))


def authenticated(objects, **metadata):
    """Returns a trigger that refers to the authentication "a", unless `objects` is None."""
    source = trigger("prometheus", serverAddress="http://p", query="x", threshold="5", **metadata)
    if objects is not None:
        source["authenticationRef"] = {"name": "a", "kind": (objects or [TOKEN])[0]["kind"]}
    return source


@pytest.mark.parametrize("has_hpa", [True, False])
@pytest.mark.parametrize(
    "objects, metadata",
    [
        (None, {"awsRegion": "eu-west-1"}),
        (None, {"identityOwner": "operator"}),
        (None, {"credentialsFromEnv": "GOOGLE"}),
        ([TOKEN], {"cloud": "AzureUSGovernmentCloud"}),
        ([TOKEN], {"authModes": "tls, oauth"}),
        ([], {"authModes": "bearer"}),
        ([{**TOKEN, "metadata": {"name": "a", "namespace": "other"}}], {}),
        ([{**TOKEN, "kind": "ClusterTriggerAuthentication"}, TOKEN], {}),
        *(
            ([authentication(podIdentity={"provider": provider})], {})
            for provider in ("aws", "aws-eks", "azure-workload", "gcp", "novel")
        ),
        *(
            ([authentication(secretTargetRef=secrets("ca", parameter))], {})
            for parameter in ("awsAccessKeyID", "GoogleApplicationCredentials", "clientSecret")
        ),
        *(
            ([authentication(**TOKEN["spec"], **{source: secrets("bearerToken")})], {})
            for source in ("hashiCorpVault", "azureKeyVault", "boundServiceAccountToken", "novel")
        ),
    ],
)
def test_keda_keeps_a_query_whose_identity_regent_cannot_use(objects, metadata, has_hpa):
    other = trigger("prometheus", serverAddress="http://other", query="y", threshold="1")
    source, generated = with_generated_hpa(
        scaled_object(other, authenticated(objects, activationThreshold="2", **metadata)),
        ("s1-prometheus", {"averageValue": "5"}),
    )
    (resource,), notes = run_import(source, *[generated] * has_hpa, *(objects or ()))
    plain, kept = resource["spec"]["metrics"]
    assert plain["query"] == "y" and "server" not in plain
    assert kept == {
        "name": "prometheus_2",
        "external": from_keda("s1-prometheus"),
        "perReplica": 5,
        "activation": 2,
    }
    assert "KEDA keeps running" in notes and "pki= in prometheus-url" not in notes


@pytest.mark.parametrize(
    "credentials, modes",
    [
        (TOKEN, "bearer"),
        (
            authentication(
                podIdentity={"provider": "none"},
                env=secrets("username", "password"),
                secretTargetRef=secrets("ca", "cert", "key"),
            ),
            "tls, basic",
        ),
    ],
)
def test_fixed_credentials_keep_the_query(credentials, modes):
    source = scaled_object(authenticated([credentials], authModes=modes))
    objects = with_generated_hpa(source, ("s0-prometheus", {"averageValue": "5"}))
    (resource,), notes = run_import(*objects, credentials)
    assert resource["spec"]["metrics"][0]["query"] == "x" and "pki= in prometheus-url" in notes


@pytest.mark.parametrize("source", [source for source, _ in BROKERS], ids=lambda s: s["type"])
def test_keda_keeps_a_broker_with_a_pod_identity(source):
    source = scaled_object({**source, "authenticationRef": {"name": "a"}}, minReplicaCount=1)
    objects = with_generated_hpa(source, ("s0-a", {"averageValue": "5"}))
    (resource,), _ = run_import(*objects, authentication(podIdentity={"provider": "aws"}))
    assert resource["spec"]["metrics"][0]["external"] == from_keda("s0-a")


@pytest.mark.parametrize("may_list, field", [(True, "query"), (False, "external")])
def test_cluster_import_reads_authentications_if_it_may(tmp_path, may_list, field):
    (tmp_path / "scaledobjects.keda.sh").write_text(json.dumps(scaled_object(authenticated([]))))
    if may_list:
        (tmp_path / "triggerauthentications.keda.sh").write_text(json.dumps(TOKEN))
    (tmp_path / "kubectl").write_text(
        f'#!/bin/sh\n[ "$1" = get ] && exec cat "{tmp_path}/$2"\n'
        "printf '%s.keda.sh\\n' scaledobjects triggerauthentications\n"
    )
    (tmp_path / "kubectl").chmod(0o755)
    result = regent("import", env={"PATH": f"{tmp_path}:{os.environ['PATH']}"})
    assert field in yaml.safe_load(result.stdout)["spec"]["metrics"][0]


def test_formula_replaces_all_triggers_but_cpu_and_memory():
    spec = target_spec(
        scaled_object(
            CPU,
            trigger("redis", listName="a"),
            cron("0 8 * * *", "0 9 * * *"),
            advanced={
                "scalingModifiers": {"formula": "a + b", "target": "2", "activationTarget": "5"}
            },
        )
    )
    assert spec["metrics"] == [
        {"resource": "cpu", "utilization": 50},
        {
            "name": "formula",
            "external": from_keda("composite-metric"),
            "per_replica": 2,
            "activation": 5,
        },
    ]
    assert "schedule" not in spec["settings"]


@pytest.mark.parametrize(
    "source, spec, reason",
    [
        (trigger("external-push"), {}, "whether it is active"),
        (trigger("novel", activationValue="1"), {}, "whether it is active"),
        (trigger("rabbitmq", mode="MessageRate"), {}, "whether it is active"),
        (trigger("kafka", excludePersistentLag="true"), {}, "whether it is active"),
        (trigger("kafka", activationLagThreshold="5"), {}, "per partition"),
        (trigger("nsq", activationDepthThresholdFromEnv="N"), {}, "environment"),
        (
            trigger("redis", activationListLength="10"),
            {"fallback": {"failureThreshold": 1, "replicas": 2}},
            "stop all replicas",
        ),
    ],
)
def test_activation_that_would_change_refuses_only_scale_to_zero(source, spec, reason):
    def run(status, **bounds):
        return run_import(
            *with_generated_hpa(
                scaled_object(source, **spec, **bounds), ("s0-a", {"averageValue": "5"})
            ),
            status=status,
        )

    assert reason in run(1)[1] and reason in run(1, minReplicaCount=1, idleReplicaCount=0)[1]
    (resource,), _ = run(0, minReplicaCount=1)
    assert resource["spec"]["metrics"][0]["external"] == from_keda("s0-a")


def test_scaled_object_that_only_serves_metrics_is_not_imported_again():
    source = scaled_object(CPU)
    source["metadata"]["annotations"] = {"autoscaling.keda.sh/paused": "regent"}
    resources, notes = run_import(source)
    assert resources == [] and "skipped" in notes
