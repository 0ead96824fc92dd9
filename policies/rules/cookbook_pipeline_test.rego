# Tests the size that results from all recipes together, with the default policy and the guards.
# Copy this file only with all of them. It needs `regent test`.
package cookbook_pipeline_test

friday_noon := time.parse_rfc3339_ns("2025-03-14T12:00:00Z")

web := {
	"key": "eu/shop/deployment/web",
	"min": 1,
	"max": 40,
	"desired": 4,
	"metrics": [{"name": "request_rate", "per_replica": 10}],
	"settings": {"scale_down": {"stabilization": "20s"}},
}

# Returns the result after one tick for each item of `series`. `spec` is merged into `web`.
last_result(spec, series, documents) := results[count(series) - 1] if {
	ticks := [{"time": friday_noon + (i * 10000000000), "input": {"metrics": metrics}} | some i, metrics in series]
	results := regent.pipeline(object.union(web, spec), ticks) with data.external as documents with data.regent as {}
}

a_minute_of(metrics) := [metrics | some _ in numbers.range(0, 6)]

outcome(spec, metrics, documents) := last_result(spec, a_minute_of(metrics), documents)

size(spec, request_rate, documents) := outcome(spec, {"request_rate": request_rate}, documents).desired

critical := {"labels": {"tier": "critical"}, "parameters": {"pool": 20}}

test_target_that_opts_into_nothing_follows_its_load if {
	size({}, 20, {}) == 2
	size({}, 80, {}) == 8
}

test_floor_and_ceiling_leave_the_load_a_range if {
	documents := {"database": {"connections": 160}}
	size(critical, 20, documents) == 6
	size(critical, 70, documents) == 7
	size(critical, 300, documents) == 8
}

test_ceiling_overrules_a_floor_and_is_named if {
	result := outcome(critical, {"request_rate": 20}, {"database": {"connections": 100}})
	result.desired == 5
	contains(result.reason, "database connections")
}

test_ceiling_does_not_become_the_size_without_metrics if {
	outcome({"parameters": {"pool": 20}}, {}, {"database": {"connections": 600}}).desired == 4
}

test_freeze_holds_the_size_but_yields_to_a_floor if {
	documents := {"freeze": {"active": true}}
	size({}, 10, documents) == 4
	size({}, 90, documents) == 4
	size(critical, 90, documents) == 6
}

test_highest_headroom_applies if {
	office := {"parameters": {"business_time_zone": "UTC"}}
	size(office, 50, {}) == 7
	size(office, 50, {"calendar": {"time_zone": "UTC", "busy": ["2025-03-14"]}}) == 10
}

by_cpu := {"labels": {"scaling": "hysteresis"}}

test_highest_need_applies if {
	outcome(by_cpu, {"request_rate": 20, "cpu_avg": 0.7}, {}).desired == 4
	outcome(by_cpu, {"request_rate": 50, "cpu_avg": 0.7}, {}).desired == 5
}

test_rule_that_loses_its_metric_blocks_a_scale_in if {
	series := array.concat([{"request_rate": 10, "cpu_avg": 0.7}], a_minute_of({"request_rate": 10}))
	last_result(by_cpu, series, {}).desired == 4
}

test_max_overrules_every_rule if size(object.union(critical, {"max": 5}), 20, {}) == 5

# Returns the state of a circuit at which 15% of the calls fail.
state(labels) := results[0].state if {
	tick := {"time": friday_noon, "input": {"metrics": {"error_rate": 0.15}}}
	documents := {"shared": {"thresholds": {"error_rate": 0.05}}}
	results := regent.pipeline({"kind": "circuit", "labels": labels}, [tick]) with data.external as documents
		with data.regent as {}
}

test_trip_opens_its_circuit_and_others_keep_the_default if {
	state({"errors": "strict"}) == "open"
	state({}) == "half_open"
}

test_spare_replicas_follow_the_load_and_its_headroom if {
	size({"parameters": {"spare": 2}}, 300, {}) == 32
	size({"parameters": {"spare": 2}}, 10, {}) == 3
	size({"parameters": {"spare": 2, "business_time_zone": "UTC"}}, 50, {}) == 9
}

test_circuit_without_calls_is_open_during_its_maintenance if {
	window := {"from": "2025-03-14T12:00:01Z", "until": "2025-03-14T12:00:03Z"}
	ticks := [{"time": friday_noon + (i * 1000000000), "input": {"window": {"samples": 0}}} | some i in [0, 1, 2, 3]]
	results := regent.pipeline({"kind": "circuit", "service": "billing"}, ticks) with data.external as {"maintenance": {"billing": window}}
		with data.regent as {}
	[result.state | some result in results] == ["closed", "open", "open", "closed"]
}
