package rules.backlog_test

import data.rules.backlog

is_held(metrics) if {
	count(backlog.no_scale_in) == 1 with input as {"labels": {"scale_in": "when-drained"}, "metrics": metrics}
}

test_waiting_jobs_hold_the_size if is_held({"queue_depth": 3})

test_unknown_depth_holds_the_size if is_held({})

test_empty_queue_allows_a_scale_in if not is_held({"queue_depth": 0})
