package rules.timeouts

by_region := {
	"eu": {"timeout": "500ms", "retry_budget": 0.1},
	"us": {"timeout": "1500ms", "retry_budget": 0.2},
}

settings := by_region[input.region] if input.labels.traffic == "interactive"
