"""Metrics from SQS and CloudWatch, and total CPU use with dead-time compensation."""
import collections
import itertools
import re
import threading
import time

from ..protocol import Busy, Failure, attempt, attempt_all, describe

VISIBLE, IN_FLIGHT = "ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"
SQS_METRICS = {
    "sqs/visible": [VISIBLE],
    "sqs/in-flight": [IN_FLIGHT],
    "sqs/messages": [VISIBLE, IN_FLIGHT],
}

BATCH_SIZE = 500  # The most series that CloudWatch returns in one call.
DIMENSIONS_MAX = 30
PERIODS_S = {"1m": 60, "60s": 60, "5m": 300, "300s": 300}
CACHE_S = 55  # CloudWatch has one value a minute at best, and charges for each read.
CPU_PERIOD_MAX_S = 300  # that of EC2's basic monitoring
# An older value is reported as absent. This is enough for one that is ten minutes overdue.
LOOKBACK_S = 4 * CPU_PERIOD_MAX_S
# A value bears the time at which its period starts. It is normally the newest one until this
# long after the period's end, which includes the time in the plugin's cache.
PUBLISHING_DELAY_S = 300
WARMUP_S = 180  # A new replica's CPU use may be that of its start-up for this long.
# CloudWatch rejects a whole batch for one invalid query, so each is validated before.
TEXT = re.compile(r"(?![: ])[ -~]{1,255}")
STATISTIC = re.compile(r"Average|Sum|Minimum|Maximum|SampleCount|p\d\d?(\.\d\d?)?")

Series = collections.namedtuple("Series", "namespace name dimensions statistic period_s")


def parse_selector(selector):
    pairs = [part.strip().partition("=") for part in selector.split(",") if part.strip()]
    if not all(TEXT.fullmatch(key) and TEXT.fullmatch(value) for key, _, value in pairs):
        raise Failure(f"invalid selector {selector!r}: expected KEY=VALUE,KEY=VALUE in ASCII")
    return {key: value for key, _, value in pairs}


def parse_series(metric, labels):
    namespace, _, name = metric.removeprefix("cloudwatch/").rpartition("/")
    statistic, period = labels.pop("stat", "Average"), labels.pop("period", "1m")
    if not TEXT.fullmatch(namespace) or not TEXT.fullmatch(name):
        raise Failure(f"invalid metric {metric!r}: expected cloudwatch/NAMESPACE/NAME")
    if not STATISTIC.fullmatch(statistic):
        raise Failure("stat must be Average, Sum, Minimum, Maximum, SampleCount, or such as p99")
    if period not in PERIODS_S or len(labels) > DIMENSIONS_MAX:
        raise Failure(f"period must be 1m or 5m, with at most {DIMENSIONS_MAX} dimensions")
    return Series(namespace, name, tuple(sorted(labels.items())), statistic, PERIODS_S[period])


def dated(value, start, period_s):
    """Returns the result for a value of CloudWatch. Regent decides whether it is too old."""
    return {"value": value, "age_s": time.time() - start, "delay_s": period_s + PUBLISHING_DELAY_S}


def newest_value(series, points):
    values = [value for _, value in points]
    if not values:
        raise Failure(
            f"CloudWatch has no recent value of {series.namespace}/{series.name}; "
            "check that the selector has exactly the metric's dimensions"
        )
    # Samples of the newest period may still arrive, so its total can be too low.
    value = max(values[:2]) if series.statistic in ("Sum", "SampleCount") else values[0]
    return dated(value, points[0][0], series.period_s)


class CpuLoad:
    """Turns a resource's late average into a total, which scaling does not change.

    Multiplied by today's size, one overload would justify a step at every decision. The total
    lies between the average times the smallest and times the largest size around the time of the
    measurement. The estimate is the value in that range that is closest to the previous one.
    """

    def __init__(self):
        self.sizes = []  # [end, ready replicas]; the last ends at the latest observation.
        self.total = float("inf")

    def record(self, ready):
        now = time.time()
        if self.sizes:
            self.sizes[-1][0] = now
        if not self.sizes or self.sizes[-1][1] != ready:
            self.sizes.append([now, ready])
        self.sizes = [size for size in self.sizes if size[0] >= now - LOOKBACK_S - WARMUP_S]

    def estimate(self, start, average):
        sizes = []
        for end, ready in self.sizes:
            if end >= start - WARMUP_S:
                sizes.append(ready)
            if end >= start + CPU_PERIOD_MAX_S:
                break
        if not any(sizes):
            raise Failure("no ready replica was observed when the CPU was measured")
        self.total = min(max(self.total, average * max(min(sizes), 1)), average * max(sizes))
        return self.total


class Metrics:
    """Thread-safe."""

    def __init__(self, api, locate):
        self.api, self.locate = api, locate
        self.points = {}  # By Series: [(start, value)], newest first.
        self.points_expire = 0  # All at once, so that one call reads them again.
        self.queue_urls = {}
        self.loads, self.lock = collections.defaultdict(CpuLoad), threading.Lock()

    def record(self, resource, ready):
        with self.lock:
            self.loads[resource].record(ready)

    def read(self, queries):
        plans = [attempt(self.plan, query) for query in queries]
        sources = list(dict.fromkeys(plan[0] for plan in plans if isinstance(plan, tuple)))
        data = self.read_sources(sources)

        def value(plan):
            if isinstance(plan, Exception):
                return plan
            source, convert = plan
            return (
                data[source]
                if isinstance(data[source], Exception)
                else attempt(convert, data[source])
            )

        return [
            describe(result) if isinstance(result, Exception) else result
            for result in map(value, plans)
        ]

    def plan(self, query):
        """Returns a Series or a queue, and the function that makes the result from its data."""
        metric, selector = query["metric"], query.get("selector", "")
        if metric == "cpu":
            kind, name = self.locate(selector)
            return (
                Series(*kind.cpu_series(name), "Average", 60),
                lambda points: self.total_cpu(selector, points),
            )
        if metric.startswith("cloudwatch/"):
            series = parse_series(metric, parse_selector(selector))
            return series, lambda points: newest_value(series, points)
        if metric not in SQS_METRICS:
            raise Failure(
                f"unknown metric {metric!r}: expected cpu, "
                f"{', '.join(SQS_METRICS)} or cloudwatch/NAMESPACE/NAME"
            )
        labels = parse_selector(selector)
        if set(labels) - {"account"} != {"queue"}:
            raise Failure("the selector must be queue=NAME, or queue=NAME,account=ID")
        return (
            (labels["queue"], labels.get("account")),
            lambda counts: {"value": sum(int(counts[name]) for name in SQS_METRICS[metric])},
        )

    def total_cpu(self, resource, points):
        if not points:
            raise Failure(f"CloudWatch has no recent CPUUtilization of {resource}")
        with self.lock:
            if resource not in self.loads:
                raise Busy(f"{resource} was not observed yet; it must be a target's resource")
            total = self.loads[resource].estimate(*points[0])
        # Only the spacing of the values shows whether monitoring is basic or detailed.
        gaps_s = [newer[0] - older[0] for newer, older in zip(points, points[1:])]
        return dated(total, points[0][0], min([CPU_PERIOD_MAX_S, *gaps_s]))

    def read_queue(self, name, account):
        if (name, account) not in self.queue_urls:
            self.queue_urls[name, account] = self.api.call(
                "sqs:GetQueueUrl",
                QueueName=name,
                **({"QueueOwnerAWSAccountId": account} if account else {}),
            )["QueueUrl"]
        return self.api.call(
            "sqs:GetQueueAttributes",
            QueueUrl=self.queue_urls[name, account],
            AttributeNames=[VISIBLE, IN_FLIGHT],
        )["Attributes"]

    def read_sources(self, sources):
        """Returns the data or an exception for each Series and queue."""
        with self.lock:
            if time.monotonic() >= self.points_expire:
                self.points, self.points_expire = {}, time.monotonic() + CACHE_S
            points = self.points  # Another request may start a new cache meanwhile.
        queues = [source for source in sources if not isinstance(source, Series)]
        missing = [each for each in sources if isinstance(each, Series) and each not in points]
        batches = list(itertools.batched(missing, BATCH_SIZE))
        data = attempt_all(
            {queue: (self.read_queue, *queue) for queue in queues}
            | {batch: (self.get_metric_data, batch) for batch in batches}
        )
        for batch in batches:
            if isinstance(found := data.pop(batch), Exception):
                data |= dict.fromkeys(batch, found)
            else:
                points.update(zip(batch, found))
        return points | data

    def get_metric_data(self, batch):
        end = int(time.time()) // 60 * 60  # The current minute is incomplete.
        points = [[] for _ in batch]
        queries = [
            {
                "Id": f"m{i}",
                "MetricStat": {
                    "Period": series.period_s,
                    "Stat": series.statistic,
                    "Metric": {
                        "Namespace": series.namespace,
                        "MetricName": series.name,
                        "Dimensions": [
                            {"Name": key, "Value": value} for key, value in series.dimensions
                        ],
                    },
                },
            }
            for i, series in enumerate(batch)
        ]
        for result in self.api.items(
            "cloudwatch:GetMetricData",
            "MetricDataResults",
            MetricDataQueries=queries,
            StartTime=end - LOOKBACK_S,
            EndTime=end,
        ):
            if result["StatusCode"] in ("Complete", "PartialData"):
                points[int(result["Id"][1:])] += zip(
                    (start.timestamp() for start in result["Timestamps"]), result["Values"]
                )
        return [sorted(found, reverse=True) for found in points]
