"""The simulated regions: their objects, active bundles, load and faults."""

import dataclasses
import math
import pathlib
import random

TOP = pathlib.Path(__file__).resolve().parents[3]
BUNDLE = TOP / "tests/lib/data/bundle"
MINUTE = 60
NOISE = {"normal": 0.03, "noisy": 0.12}

CALL_SETTINGS = """package circuit_breaker

settings := {"timeout": sprintf("%vms", [data.timeouts[input.service]])}
"""

RULES = """package rules.load

goal := data.tracked[input.deployment]

needs["requests"] := ceil(input.metrics.request_rate / rate) if rate := goal.request_rate

needs["CPU"] := ceil((input.ready_replicas * input.metrics.cpu_avg) / cpu) if cpu := goal.cpu

no_scale_in contains "calls are slow" if input.metrics.p99_latency_ms > 2000

at_least["a critical service"] := 4 if input.deployment == "cart"

at_most["the platform's limit"] := goal.max
"""


@dataclasses.dataclass
class Region:
    name: str
    objects: list
    bundle: dict

    def keys(self, kind=""):
        """Returns the keys of all objects, or those of kind "deployment" or "circuit"."""
        keys = [item["row"]["key"] for item in self.objects]
        return [key for key in keys if kind in key.split("/")[2]]


def _target(name, rate, cpu=True, **spec):
    row = {
        "key": f"eu/shop/deployment/{name}",
        "desired": math.ceil(rate / 30),
        "spec": {"min": 2, "max": 100, **spec},
    }
    return {"row": row, "rate": rate, "cpu": cpu, "latency_ms": 40, "errors": 0.001}


def _circuit(name, strategy, rate, latency_ms, errors):
    row = {"key": f"eu/shop/circuit/{name}", "spec": {"service": name, "strategy": strategy}}
    return {"row": row, "rate": rate, "latency_ms": latency_ms, "errors": errors}


def _region(name, policy, targets, data, strategy):
    modules = {
        name: policy,
        "thresholds": (BUNDLE / "lib/thresholds.rego").read_text(),
        "circuit_breaker": (BUNDLE / "circuit_breaker/circuit_breaker.rego").read_text(),
    }
    circuits = [
        _circuit("payments", strategy, 90, 120, 0.004),
        _circuit("stock", strategy, 300, 30, 0.001),
        _circuit("mail", strategy, 24, 250, 0.008),
    ]
    settings = {"targets": {"*": {}}, "circuits": {"*": {}}}
    return Region(
        name,
        targets + circuits,
        {
            "modules": {**modules, "call_settings": CALL_SETTINGS},
            "data": {
                "timeouts": {"payments": 1000, "stock": 300, "mail": 2000},
                "regent": settings,
                **data,
            },
            "scaling": "data.scaling",
            "circuit": "data.circuit_breaker",
        },
    )


def regions(seed):
    """Returns one region for each scaling policy. The seed varies the sizes of the targets."""
    rng = random.Random(seed)
    web, api, cart, search = (round(rate * rng.uniform(0.8, 1.25)) for rate in (500, 300, 200, 120))
    return [
        _region(
            "scaling",
            (TOP / "policies/scaling/scaling.rego").read_text(),
            [
                _target("web", web, metrics=[{"resource": "cpu", "utilization": 60}]),
                _target(
                    "api", api, cpu=False, metrics=[{"name": "request_rate", "per_replica": 30}]
                ),
                _target("cart", cart, concurrency=2, slo={"p99_latency": "1000ms"}),
                _target("search", search, concurrency=2),
            ],
            {"thresholds": {"circuit_error_rate": 0.05}},
            "adaptive",
        ),
        _region(
            "rules",
            RULES,
            [
                _target("web", web),
                _target("api", api, cpu=False),
                _target("cart", cart),
                _target("search", search, cpu=False),
            ],
            {
                "tracked": {
                    "web": {"cpu": 0.6, "max": 80},
                    "api": {"request_rate": 30},
                    "cart": {"cpu": 0.65, "request_rate": 32},
                    "search": {"request_rate": 28},
                }
            },
            "threshold",
        ),
        _region(
            "steps",
            (BUNDLE / "scaling/scaling.rego").read_text(),
            [
                _target("web", web),
                _target("api", api),
                _target("cart", cart),
                _target("search", search),
            ],
            {
                "thresholds": {
                    "latency_ms": 400,
                    "error_rate": 0.03,
                    "low_latency_ms": 300,
                    "low_cpu": 0.5,
                    "max_replicas": 80,
                }
            },
            "adaptive",
        ),
    ]


def _period(load, faults=()):
    return {
        "seconds": load[-1][0] * MINUTE,
        "faults": list(faults),
        "load": [[minute * MINUTE, factor] for minute, factor in load],
    }


def _fault(keys, minute, minutes, **effects):
    return {
        "keys": keys,
        "from_s": round(minute * MINUTE),
        "to_s": round((minute + minutes) * MINUTE),
        **effects,
    }


def history_period():
    """Returns a day without faults, compressed into an hour. Its peak is below the ground truth's."""
    return _period([(5, 1), (12, 0.5), (20, 0.5), (34, 2), (40, 2), (50, 1), (60, 1)])


def truth_period(region):
    """Returns two hours with a peak, a trough, a surge, and dependencies that fail in several ways."""
    circuits = region.keys("circuit")
    load = [
        (10, 1),
        (25, 3),
        (35, 3),
        (50, 0.3),
        (80, 0.3),
        (90, 1),
        (100, 1),
        (102, 1.8),
        (108, 1.8),
        (110, 1),
        (120, 1),
    ]
    return _period(
        load,
        [
            _fault(circuits, 5, 3, errors=1),
            _fault(circuits, 16, 3, errors=0.02),
            _fault(circuits, 27, 4, capacity=1.5),
            _fault(circuits, 42, 2, errors=1),
            _fault(circuits, 65, 3, errors=1),
            _fault(circuits, 92, 3, delay_ms=9000),
            _fault(region.keys("deployment"), 113, 3, errors=0.2, delay_ms=500),
        ],
    )


def live_period(rng, incident_keys=()):
    """Returns ordinary traffic that drifts by up to 20%, with one incident on the given objects."""
    load = [(minute, round(rng.uniform(0.8, 1.2), 3)) for minute in range(20, 121, 20)]
    effects = rng.choice([{"errors": 0.05}, {"errors": 0.3}, {"errors": 1}, {"delay_ms": 800}])
    return _period(
        load, [_fault(list(incident_keys), rng.uniform(2, 60), rng.uniform(2, 8), **effects)]
    )
