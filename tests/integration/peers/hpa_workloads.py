"""Random autoscalers, and the workloads and loads that they scale in a closed loop."""
import dataclasses
import random

PERIOD_S = 15
START_S = 1_700_000_010
SYNCS = 100
KINDS = [
    (source, target)
    for source, targets in {
        "Resource": ["Utilization", "AverageValue"],
        "ContainerResource": ["Utilization", "AverageValue"],
        "Pods": ["AverageValue"],
        "Object": ["Value", "AverageValue"],
        "External": ["Value", "AverageValue"],
    }.items()
    for target in targets
]
SOURCES = {"resource": 1, "pods": 3, "object": 4, "external": 5}  # enum metric_from


@dataclasses.dataclass
class Metric:
    """One metric of an HPA. Values are in thousandths, and a container requests 1000."""

    source: str
    target_type: str
    name: str  # Of a resource, or of a custom metric.
    goal: int
    responds: bool  # More replicas lower it. The age of a message often ignores them.
    demand: float = 0  # The replicas that put it on target.
    absent: bool = False

    @property
    def per_pod(self):
        return self.source not in ("Object", "External")

    @property
    def series(self):
        return self.name + ".app" * (self.source == "ContainerResource")

    @property
    def request(self):
        return 2000 if self.source == "Resource" else 1000

    def target(self):
        if self.target_type == "Utilization":
            return {"averageUtilization": self.goal * 100 // self.request}
        return {"value" if self.target_type == "Value" else "averageValue": f"{self.goal}m"}

    def as_hpa_metric(self):
        source = {"target": {"type": self.target_type, **self.target()}}
        if "Resource" in self.source:
            source["name"] = self.name
        else:
            source["metric"] = {"name": self.name}
        if self.source == "ContainerResource":
            source["container"] = "app"
        if self.source == "Object":
            source["describedObject"] = {"apiVersion": "v1", "kind": "Service", "name": "front"}
        return {"type": self.source, self.source[0].lower() + self.source[1:]: source}

    def as_trigger(self):
        """Returns the trigger from which KEDA generates as_hpa_metric()."""
        if self.source == "External":
            return {
                "type": "prometheus",
                "name": self.name,
                "metricType": self.target_type,
                "metadata": {
                    "serverAddress": "http://prometheus",
                    "query": self.name,
                    "threshold": str(self.goal / 1000),
                    "ignoreNullValues": "false",
                },
            }
        container = {"containerName": "app"} if self.source == "ContainerResource" else {}
        return {
            "type": self.name,
            "metricType": self.target_type,
            "metadata": {"value": str(*self.target().values()), **container},
        }

    def value(self, ready, scale):
        if not self.per_pod and self.target_type == "AverageValue":
            return round(self.goal * self.demand)
        return round(self.goal * self.demand / (ready if self.responds else scale))


@dataclasses.dataclass
class Pod:
    start_s: int  # It is Pending until then.
    ready_s: int
    failed_s: int = 0  # When it stopped being ready, or 0.

    def is_ready(self, now_s):
        return self.ready_s <= now_s and not self.failed_s

    def changed_s(self, now_s):
        return self.failed_s or (self.ready_s if self.ready_s <= now_s else self.start_s)

    def is_starting(self, now_s):
        """Returns True if the HPA ignores the pod's CPU. test_metrics.py tests the agent's rule."""
        if now_s - self.start_s < 300:
            return not self.is_ready(now_s) or now_s < self.ready_s + 30
        return not self.is_ready(now_s) and self.changed_s(now_s) < self.start_s + 30


class Workload:
    """A Deployment with its autoscaler. The seed's remainder selects the first metric."""

    def __init__(self, seed):
        self.name, self.random, self.now_s = f"w{seed}", random.Random(seed), START_S
        pick = self.random.choice
        kinds = [KINDS[seed % len(KINDS)], *self.random.sample(KINDS, pick([0, 0, 1, 2]))]
        self.scale = pick([2, 5, 12, 30])
        self.metrics = list(
            {
                metric.series: metric
                for metric in reversed([self.metric(i, *kind) for i, kind in enumerate(kinds)])
            }.values()
        )
        self.is_keda = self.chance(0.4) and not {"Pods", "Object"} & {
            m.source for m in self.metrics
        }
        self.min, self.max = pick([1, 1, 2, 4]), self.scale * pick([2, 4, 6])
        self.behavior = {} if self.chance(0.35) else {"behavior": self.random_behavior()}
        self.startup_s, self.pending_s = pick([0, 10, 40, 200]), pick([0, 0, 20, 100])
        self.quota = max(self.max // pick([1, 1, 1, 2]), self.min)
        self.trouble = pick([0, 0, 0.03])  # The chance of each kind of failure, per sync.
        self.lag, self.recent = pick([0, 0, 2, 5]), []  # Syncs by which single values are late.
        self.reports_calls = self.chance(0.3)
        self.replicas = self.random.randint(self.min, self.quota)
        self.pods = [Pod(START_S - 3600, START_S - 3500) for _ in range(self.replicas)]

    def chance(self, probability):
        return self.random.random() < probability

    def metric(self, i, source, target_type):
        name = self.random.choice(["cpu", "cpu", "memory"]) if "Resource" in source else f"m{i}"
        return Metric(
            source,
            target_type,
            name,
            self.random.choice([300, 500, 700, 1400]),
            self.chance(0.7),
            self.scale,
        )

    def random_behavior(self):
        pick = self.random.choice
        usual = pick([15, 15, 30, 60, 100])
        behavior = {}
        for direction in ("scaleUp", "scaleDown"):
            period = usual if self.chance(0.8) else pick([15, 60, 300, 600])
            rules = {
                "stabilizationWindowSeconds": pick([0, 0, 0, 20, 60, 60, 120, 300, 300, 900]),
                "selectPolicy": pick(["Max", "Max", "Min", "Min", "Min", "Disabled"]),
                "tolerance": pick(["0", "50m", "200m"]),
                "policies": [
                    {
                        "type": kind,
                        "periodSeconds": period if self.chance(0.95) else 45,
                        "value": pick([1, 2, 4, 10] if kind == "Pods" else [10, 30, 50, 90, 100]),
                    }
                    for kind in self.random.choices(["Pods", "Percent"], k=pick([1, 2, 2, 3]))
                ],
            }
            behavior[direction] = {
                key: value
                for key, value in rules.items()
                if self.chance(0.2 if key == "tolerance" else 0.6)
            }
        return behavior

    def manifest(self, kind, version, **spec):
        return {
            "apiVersion": version,
            "kind": kind,
            "metadata": {"name": self.name},
            "spec": {
                "scaleTargetRef": {
                    "apiVersion": "apps/v1",
                    "kind": "Deployment",
                    "name": self.name,
                },
                **spec,
            },
        }

    def hpa(self):
        return self.manifest(
            "HorizontalPodAutoscaler",
            "autoscaling/v2",
            minReplicas=self.min,
            maxReplicas=self.max,
            **self.behavior,
            metrics=[metric.as_hpa_metric() for metric in self.metrics],
        )

    def original(self):
        """Returns the object to import: the HPA, or a ScaledObject that generates it."""
        return (
            self.hpa()
            if not self.is_keda
            else self.manifest(
                "ScaledObject",
                "keda.sh/v1alpha1",
                minReplicaCount=self.min,
                maxReplicaCount=self.max,
                triggers=[metric.as_trigger() for metric in self.metrics],
                advanced={"horizontalPodAutoscalerConfig": self.behavior},
            )
        )

    def advance(self, replicas):
        """Applies a size, and lets one sync period pass. The first pod always stays ready."""
        self.replicas = replicas
        del self.pods[replicas:]
        while len(self.pods) < min(replicas, self.quota):
            start_s = self.now_s + self.random.randint(0, self.pending_s)
            self.pods.append(Pod(start_s, start_s + self.random.randint(0, self.startup_s)))
        self.now_s += PERIOD_S
        for pod in self.pods[1:]:
            if pod.failed_s and self.chance(0.2):
                pod.failed_s, pod.ready_s = 0, self.now_s - 1
            elif pod.is_ready(self.now_s - 1) and self.chance(self.trouble):
                pod.failed_s = self.now_s - 1
        for metric in self.metrics:
            metric.absent = self.chance(0.7 if metric.absent else self.trouble)
            metric.demand *= self.random.uniform(0.95, 1.05)
            if self.chance(0.06):
                metric.demand = self.scale * self.random.choice([0, 0.1, 0.5, 1, 1, 1.3, 2, 5])

    def measure(self):
        """Returns the state that the HPA reads."""
        now_s = self.now_s
        ready = sum(pod.is_ready(now_s) for pod in self.pods)
        present = [metric for metric in self.metrics if not metric.absent]
        self.recent.append({m.name: m.value(ready, self.scale) for m in self.metrics})
        late = self.recent[max(len(self.recent) - 1 - self.lag, 0)]
        return {
            "time": now_s,
            "replicas": self.replicas,
            "values": {m.name: late[m.name] for m in present if not m.per_pod},
            "pods": [
                {
                    "phase": "Running" if pod.start_s <= now_s else "Pending",
                    "ready": str(pod.is_ready(now_s)),
                    "start": pod.start_s,
                    "changed": pod.changed_s(now_s),
                    "values": {
                        m.series: round(
                            m.value(ready, self.scale)
                            * (self.random.uniform(0.9, 1.1) if pod.is_ready(now_s) else 0.3)
                        )
                        for m in present
                        if m.per_pod and not self.chance(self.trouble)
                    },
                }
                for pod in self.pods
            ],
        }

    def pod_sample(self, metric, state):
        """Returns what an agent reports for a metric of the pods."""
        values, unready, missing = [], 0, 0
        for pod, seen in zip(self.pods, state["pods"]):
            value = seen["values"].get(metric.series)
            if seen["phase"] == "Running" and value is None:
                missing += 1
            elif seen["phase"] == "Pending" or (
                metric.name == "cpu" and pod.is_starting(self.now_s)
            ):
                unready += 1
            else:
                values.append(value)
        request = metric.request * (metric.target_type == "Utilization")
        return (
            {
                "sum": sum(values),
                "pods": len(values),
                "unready": unready,
                "missing": missing,
                "requests": request * len(values),
                "unready_requests": request * unready,
                "missing_requests": request * missing,
            }
            if values
            else {"error": "no pod has a value"}
        )

    def report(self, key, state):
        """Returns the same state as Regent's controller receives it."""
        ready = sum(pod["ready"] == "True" for pod in state["pods"])
        # Agents report the CPU usage of every workload.
        samples, queries = {
            "cpu_avg": {
                "source": SOURCES["resource"],
                "sum": 100 * ready,
                "pods": ready,
                "requests": 2000 * ready,
            }
        }, {}
        for metric in self.metrics:
            name, value = metric.name, state["values"].get(metric.name)
            if self.is_keda and not metric.per_pod:
                queries[name] = None if value is None else value / 1000
                continue
            if "Resource" in metric.source:
                name = metric.series.replace(
                    name, name + ("_avg" if metric.target_type == "Utilization" else "_usage")
                )
            samples[name] = {
                "source": SOURCES[metric.source.lower().removeprefix("container")],
                **(
                    self.pod_sample(metric, state)
                    if metric.per_pod
                    else {"error": "not found"}
                    if value is None
                    else {"sum": value, "pods": ready}
                ),
            }
        # An application that also reports calls and CPU to an agent stops after a while.
        calls = {"calls": 50} if self.reports_calls and self.now_s < START_S + 600 else {}
        return {
            "time": self.now_s,
            "period": PERIOD_S,
            "replicas": self.replicas,
            "ready": ready,
            "existing": len(self.pods),
            "samples": samples,
            "queries": {key: queries},
            **calls,
        }
