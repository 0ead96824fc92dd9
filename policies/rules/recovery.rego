package rules.recovery

exempt contains "high priority returns first" if {
	input.labels.recovery == "by-priority"
	input.circuit.state == "half_open"
	input.request.metadata.priority == "high"
}
