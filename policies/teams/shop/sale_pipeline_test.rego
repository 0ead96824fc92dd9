# Tests the team's floor under the ceiling of rules/platform.rego. It needs `regent test`.
package sale_pipeline_test

size(key, documents) := results[0].desired if {
	target := {"key": key, "min": 1, "max": 40, "desired": 4}
	results := regent.pipeline(target, [{"time": "2025-03-14T12:00:00Z", "input": {}}]) with data.regent as {}
		with data.external as object.union({"sale": {"active": true}}, documents)
}

test_floor_applies_only_in_the_teams_namespace if {
	size("eu/shop/deployment/web", {}) == 15
	size("eu/blog/deployment/web", {}) == 4
}

test_region_overrules_the_team if size("eu/shop/deployment/web", {"platform": {"max_replicas": 10}}) == 10
