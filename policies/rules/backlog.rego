package rules.backlog

no_scale_in contains "the queue is not known to be empty" if {
	input.labels.scale_in == "when-drained"
	not input.metrics.queue_depth == 0
}
