# Tests the size that the team's floor gives. It needs `regent test`.
package sale_pipeline_test

size(name) := results[0].desired if {
	target := {"key": $"eu/shop/deployment/{name}", "min": 1, "max": 40, "desired": 4}
	results := regent.pipeline(target, [{"time": "2025-03-14T12:00:00Z", "input": {}}]) with data.regent as {}
		with data.external as {"sale": {"active": true}}
}

test_only_web_grows_for_the_sale if {
	size("web") == 15
	size("mailer") == 4
}
