package rules.upstream_test

import data.rules.upstream

test_one_replica_for_every_two_upstream if {
	upstream.needs == {"the size of the upstream service": 5} with input.metrics.upstream_replicas as 9
		with input.spec.parameters.per_upstream_replica as 0.5
}

test_no_need_without_the_metric if {
	count(upstream.needs) == 0 with input.spec.parameters.per_upstream_replica as 0.5
}
