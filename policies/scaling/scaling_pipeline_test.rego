# Tests the policy together with the spec and the guards, tick by tick. The
# regent.pipeline builtin exists only in `regent test` and in the tests that a push runs.
# With OPA, use opa test --ignore '*_pipeline_test.rego'.
package scaling_pipeline_test

start := time.parse_rfc3339_ns("2025-03-15T14:30:00Z")

web := {"entry": "scaling", "min": 2, "max": 40, "desired": 6, "metrics": [
	{"resource": "cpu", "utilization": 70},
	{"name": "queue_depth", "per_replica": 100},
]}

# Returns the desired replicas after each of `n` ticks with the same metrics.
run(n, metrics) := [result.desired | some result in results] if {
	ticks := [{"time": start + (i * 10000000000), "input": {"metrics": metrics}} | some i in numbers.range(1, n)]
	results := regent.pipeline(web, ticks) with data.regent as {}
}

test_backlog_scales_out_to_the_specs_maximum if run(8, {"queue_depth": 9000})[7] == 40

test_low_load_scales_in_to_the_specs_minimum if run(40, {"cpu_avg": 0.01, "queue_depth": 0})[39] == 2

test_missing_metric_keeps_the_size if run(40, {"cpu_avg": 0.01})[39] == 6

waiting := {"name": "waiting", "per_replica": 100}

running := {"name": "running", "per_replica": 1, "running": true}

# Returns the size of six workers after 400 s, in which the backlog grows by `growth` per tick.
workers(entries, growth, more) := results[39].desired if {
	spec := {"entry": "scaling", "min": 0, "max": 40, "desired": 6, "metrics": entries}
	ticks := [{"time": start + (i * 10000000000), "input": {"metrics": object.union({"waiting": i * growth}, more)}} |
		some i in numbers.range(1, 40)
	]
	results := regent.pipeline(spec, ticks) with data.regent as {"targets": {"*": {"scale_to_zero": true}}}
}

# The formula of the HPA knows only the backlog's level, not how many workers keep it there.
test_backlog_alone_scales_busy_workers_in if workers([waiting], 2, {}) == 1

test_running_jobs_keep_busy_workers if workers([waiting, running], 2, {"running": 6}) == 6

test_last_worker_stops_only_when_no_job_is_known_to_run if {
	workers([waiting, running], 0, {"running": 1}) == 1
	workers([waiting, running], 0, {}) == 6
	workers([waiting, running], 0, {"running": 0}) == 0
}
