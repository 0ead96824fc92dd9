# Tests the recovery ramp: probes, then 5%, 25% and 50% of the calls, then all. Failures
# during the ramp reopen the circuit. Requires `regent test`.
package recovery_pipeline_test

import data.lib.thresholds

start := time.parse_rfc3339_ns("2025-03-15T14:30:00Z")

payments := {"kind": "circuit", "entry": "recovery", "settings": {"jitter_percent": 0, "open_duration": "5s", "max_open_duration": "1m", "ramp_step_duration": "5s"}}

failing := {"input": {"metrics": {"error_rate": 0.95}}}

# All admitted calls succeed.
recovering := {"input": {"metrics": {"error_rate": 0}}, "probes": {"ok": 5}}

repeat(n, item) := [item | some _ in numbers.range(1, n)]

run(items) := results if {
	timed := [object.union({"time": start + (i * 1000000000)}, item) | some i, item in items]
	results := regent.pipeline(payments, timed) with data.thresholds as thresholds.defaults with data.regent as {}
}

# Names a tick's state and admitted share.
phase(result) := sprintf("half_open %d %%", [result.share]) if {
	result.share
} else := result.state

phases(results) := [phase(result) |
	some i, result in results
	not same_as_before(results, i)
]

same_as_before(results, i) if phase(results[i]) == phase(results[i - 1])

test_ramp_admits_growing_shares if {
	results := run(array.concat([failing], repeat(30, recovering)))
	phases(results) == [
		"open", "half_open", "half_open 5 %", "half_open 25 %", "half_open 50 %",
		"closed",
	]
}

# Each step lasts five seconds.
test_each_step_lets_more_through if {
	results := run(array.concat([failing], repeat(30, recovering)))
	[10, 10, 41, 83] == [results[i].permits | some i in [5, 6, 11, 16]]
}

test_failure_during_the_ramp_reopens_for_longer if {
	relapse := {"input": {}, "probes": {"failed": 5}}
	results := run(array.concat(array.concat([failing], repeat(12, recovering)), [relapse]))
	results[12].share == 25
	results[13].state == "open"
	results[13].opens == 2
	results[13].open_until == "2025-03-15T14:30:23Z"
}

# A step without calls ends when its time is up.
test_an_idle_step_passes if {
	idle := {"input": {"window": {"samples": 0}}}
	results := run(array.concat(array.concat([failing], repeat(6, recovering)), repeat(20, idle)))
	results[6].share == 5
	results[count(results) - 1].state == "closed"
}

test_without_evidence_it_never_opens if {
	every result in run(repeat(30, {"input": {"window": {"samples": 3}}})) {
		result.state == "closed"
	}
}
