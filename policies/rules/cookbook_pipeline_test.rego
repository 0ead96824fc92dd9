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

test_floor_and_budget_leave_the_load_a_range if {
	documents := {"database": {"connections": 160}}
	size(critical, 20, documents) == 6
	size(critical, 70, documents) == 7
	size(critical, 300, documents) == 8
}

test_ceiling_overrules_a_floor_and_is_named if {
	result := outcome(critical, {"request_rate": 20}, {"platform": {"max_replicas": 5}})
	result.desired == 5
	contains(result.reason, "the platform's limit")
}

test_budget_does_not_cut_a_floor_of_its_bundle if size(critical, 20, {"database": {"connections": 100}}) == 6

test_budget_does_not_become_the_size_without_metrics if {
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

# Returns the sizes of several targets at each tick of a minute. `specs` are merged into `web`.
shared_sizes(specs, request_rates, documents) := [[result.desired | some result in tick] | some tick in results] if {
	targets := [object.union(web, spec) | some spec in specs]
	inputs := [{"metrics": {"request_rate": rate}} | some rate in request_rates]
	ticks := [{"time": friday_noon + (i * 10000000000), "input": inputs} | some i in numbers.range(0, 6)]
	results := regent.pipeline(targets, ticks) with data.external as documents with data.regent as {}
}

test_services_of_two_teams_share_the_connections if {
	orders := {"key": "eu/shop/deployment/orders", "desired": 2, "parameters": {"pool": 25}}
	posts := {"key": "eu/blog/deployment/posts", "desired": 10, "parameters": {"pool": 10}}
	shared_sizes([orders, posts], [300, 100], {"database": {"connections": 200}})[6] == [4, 10]
}

models := [
	{"key": "eu/ml/deployment/train", "desired": 9, "parameters": {"gpus": 1}},
	{"key": "eu/search/deployment/rank", "desired": 3, "parameters": {"gpus": 1}},
]

test_higher_priority_takes_gpus_once_they_are_free if {
	sizes := shared_sizes(models, [100, 70], {"gpus": {"max": 12, "priorities": {"search/rank": 1}}})
	sizes[0][1] == 3
	sizes[6] == [5, 7]
	every tick in sizes { sum(tick) <= 12 }
}

test_equal_priority_takes_no_gpus if shared_sizes(models, [100, 70], {"gpus": {"max": 12}})[6] == [9, 3]

test_each_team_stays_within_its_own_cost if {
	targets := [
		{"key": "eu/shop/deployment/web", "desired": 20, "labels": {"size": "small"}},
		{"key": "eu/shop/deployment/search", "desired": 2},
		{"key": "eu/blog/deployment/web", "desired": 1},
	]
	costs := {"limits": {"shop": 3, "blog": 1}, "prices": {"small": 0.05, "other": 0.4}}
	shared_sizes(targets, [200, 300, 300], {"costs": costs})[6] == [20, 5, 2]
}
