# Tests the queue policy together with the guards. Requires `regent test`.
package queue_depth_pipeline_test

start := time.parse_rfc3339_ns("2025-03-15T14:30:00Z")

workers := {"entry": "queue_depth", "min": 0, "max": 50, "desired": 10, "settings": {"scale_to_zero": true}}

# Returns the desired replicas for 15 minutes of constant metrics.
run(metrics) := [result.desired | some result in results] if {
	series := [{"time": start + (i * 10000000000), "input": {"deployment": "render", "metrics": metrics}} |
		some i in numbers.range(0, 90)
	]
	results := regent.pipeline(workers, series) with data.queues as {"*": {"rate": 0.001}} with data.regent as {}
}

test_workers_in_the_middle_of_a_job_stay if {
	every metrics in [{"queue_busy": 10}, {"cpu_avg": 0.95}, {"cpu_avg": 0.4}] {
		min(run(object.union(metrics, {"queue_depth": 0, "request_rate": 0}))) == 10
	}
}

test_idle_workers_are_removed if {
	run({"queue_depth": 0, "queue_busy": 3, "request_rate": 0})[90] == 3
	run({"queue_depth": 0, "queue_busy": 0, "request_rate": 0})[90] == 0
}

test_unknown_depth_blocks_scale_in if {
	every depth in [-1, null] {
		min(run({"queue_depth": depth, "request_rate": 0})) == 10
	}
}
