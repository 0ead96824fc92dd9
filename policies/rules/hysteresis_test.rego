package rules.hysteresis_test

import data.rules.hysteresis

highest_need(cpu) := max([replicas | some replicas in result]) if {
	result := hysteresis.needs with input as {"labels": {"scaling": "hysteresis"}, "current_replicas": 5}
		with input.metrics.cpu_avg as cpu
}

test_high_cpu_adds_a_replica if highest_need(0.81) == 6

test_size_stays_between_the_thresholds if {
	highest_need(0.8) == 5
	highest_need(0.6) == 5
}

test_low_cpu_removes_a_replica if highest_need(0.59) == 4
