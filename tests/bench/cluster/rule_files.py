"""Generates a bundle of rules like those of the cookbook, for bench_growth.py.

Every file runs for every target. Each target matches ceilings, `needs` and a headroom, and a tenth
of them also floors. Copies of a rule differ in the number COPY.
"""

import pathlib

ZONES = ("Europe/Berlin", "America/New_York", "Asia/Tokyo", "Australia/Sydney")
DOCUMENTS = {
    "calendar": {"time_zone": ZONES[0], "busy": [f"2030-11-{day}" for day in range(10, 30)]},
    "critical": [f"shop/t{i}" for i in range(0, 1000, 10)],
    "database": {"connections": 400},
    "freeze": {"active": False},
}
RULES = {
    "critical": 'at_least["a critical service"] := 6 if input.labels.tier == "tier-COPY"',
    "critical_list": """
at_least["on the list of critical services"] := 5 if {
    concat("/", [input.namespace, input.deployment]) in data.external.critical
}""",
    # The five copies cover the whole day, so the cost does not depend on the time of the run.
    "shift": """
now := [time.parse_rfc3339_ns(input.time), input.spec.parameters.time_zone]

headroom["a busy shift"] := 1.4 if {
    time.weekday(now) != input.spec.parameters.closed_on
    time.clock(now)[0] in numbers.range(5 * COPY, 5 * COPY + 4)
}""",
    "calendar": """
now := [time.parse_rfc3339_ns(input.time), data.external.calendar.time_zone, "2006-01-02"]

headroom["a busy day"] := 2 if time.format(now) in data.external.calendar.busy""",
    "database": """
connections := data.external.database.connections + COPY

at_most["database connections"] := floor(connections / input.spec.parameters.pool)""",
    "freeze": """
no_scale_in contains "change freeze" if data.external.freeze.active == true

no_scale_out contains "change freeze" if data.external.freeze.active == true""",
    "rate": 'needs["the rate of calls"] := ceil(input.metrics.request_rate / (50 + COPY))',
    "latency": """
tolerated_ms := {"eu": 300 + COPY, "us": 800}

needs["calls are slow for this region"] := input.current_replicas + 1 if {
    input.metrics.p99_latency_ms > tolerated_ms[input.region]
}""",
    "errors": 'no_scale_in contains "calls fail" if input.metrics.error_rate > 0.05COPY',
    "unusual": """
warn contains "more than twice the usual size" if {
    input.current_replicas > 2 * input.spec.parameters.usual + COPY
}""",
}


def labels_and_parameters(i):
    """Returns the fields of the i-th target's spec that the rules read."""
    zone = ZONES[i % len(ZONES)]
    return {
        "labels": {"tier": f"tier-{i % 50}"},
        "parameters": {"time_zone": zone, "closed_on": "", "pool": 10, "usual": 4},
    }


def write(folder, count):
    """Writes `count` files, which is a multiple of the number of rules."""
    for copy in range(count // len(RULES)):
        for name, text in RULES.items():
            source = f"package rules.{name}_{copy}\n\n{text.strip().replace('COPY', str(copy))}\n"
            pathlib.Path(folder, f"{name}_{copy}.rego").write_text(source, encoding="utf-8")
