package queue_depth_test

import data.queue_depth

queues := {"*": {"rate": 2, "drain": "10s"}, "mailer": {"rate": 5, "drain": "100s"}}

request(name, metrics) := {"deployment": name, "current_replicas": 4, "metrics": metrics}

proposals(metrics) := p if {
	p := queue_depth.proposals with input as request("resizer", metrics) with data.queues as queues
}

test_backlog_is_drained_in_time if proposals({"queue_depth": 200}) == {"depth": 10}

test_arrival_rate_adds_workers if {
	proposals({"queue_depth": 100, "queue_in_rate": 6}) == {"depth": 8}
	proposals({"queue_depth": 100, "request_rate": 6}) == {"depth": 8}
}

test_arrival_rate_takes_precedence_over_processing_rate if {
	proposals({"queue_depth": 0, "queue_in_rate": 10, "request_rate": 100}) == {"depth": 5}
}

test_workers_that_keep_up_are_kept if proposals({"queue_depth": 0, "request_rate": 8}) == {"depth": 4}

test_a_little_less_changes_nothing if proposals({"queue_depth": 70}) == {"depth": 4}

test_small_backlog_removes_workers if proposals({"queue_depth": 25}) == {"depth": 2}

test_empty_queue_needs_no_workers if proposals({"queue_depth": 0, "request_rate": 0}) == {"depth": 0}

test_scales_from_zero if {
	p := queue_depth.proposals with input as {
		"deployment": "resizer",
		"current_replicas": 0,
		"metrics": {"queue_depth": 1},
	}
		with data.queues as queues
	p == {"depth": 1}
}

test_busy_workers_are_kept if {
	proposals({"queue_depth": 0, "queue_busy": 3}) == {"depth": 3}
	proposals({"queue_depth": 0, "queue_busy": 40}) == {"depth": 4}
	proposals({"queue_depth": 0, "queue_busy": -1}) == {"depth": 4}
	proposals({"queue_depth": 200, "queue_busy": 4}) == {"depth": 10}
}

# Without queue_busy, CPU use that the message rate does not explain indicates
# long-running messages.
test_cpu_use_indicates_busy_workers if {
	proposals({"queue_depth": 0, "cpu_avg": 0.5}) == {"depth": 4}
	proposals({"queue_depth": 0, "cpu_avg": 0.05}) == {"depth": 0}
	proposals({"queue_depth": 0, "request_rate": 2, "cpu_avg": 0.4}) == {"depth": 2}
}

test_unknown_depth_gives_no_proposal if {
	proposals({"queue_depth": -1, "request_rate": 0}) == {}
	proposals({"request_rate": 0}) == {}
	proposals({}) == {}
}

test_old_messages_add_one if {
	proposals({"queue_depth": 70, "queue_age_s": 301}) == {"depth": 4, "age": 5}
	proposals({"queue_depth": 70, "queue_age_s": 300}) == {"depth": 4}
}

# A poison message stays old forever.
test_poison_message_does_not_scale_out_forever if {
	proposals({"queue_depth": 1, "queue_age_s": 9000}) == {"depth": 1, "age": 4}
	proposals({"queue_age_s": 9000}) == {"age": 4}
}

test_queues_differ_by_data if {
	p := queue_depth.proposals with input as request("mailer", {"queue_depth": 5000}) with data.queues as queues
	p == {"depth": 10}
}

test_reasons_give_depth_and_age if {
	reasons := queue_depth.reasons with input as request("resizer", {"queue_depth": 9, "queue_in_rate": 2, "queue_age_s": 400})
		with data.queues as queues
	reasons == {"9 messages queued, 2 arriving per second", "the oldest message is 400 s old"}
}

test_without_data_the_defaults_decide if {
	p := queue_depth.proposals with input as request("mailer", {"queue_depth": 600}) with data.queues as null
	p == {"depth": 10}
}

test_entry_of_the_namespace_takes_precedence if {
	every namespace, expected in {"blog": 1, "shop": 2} {
		queue_depth.config.rate == expected with input as {"namespace": namespace, "deployment": "web"}
			with data.queues as {"web": {"rate": 1}, "shop/web": {"rate": 2}}
	}
}

# An unknown name or a duration without a unit would silently disable a proposal.
valid_queues if {
	every queue in queue_depth.queues {
		object.keys(queue) - object.keys(queue_depth.defaults) == set()
		config := object.union(queue_depth.defaults, queue)
		queue_depth.seconds(config.drain) > 0
		queue_depth.seconds(config.max_age) > 0
	}
}

test_queues_of_this_bundle_have_known_names_and_units if valid_queues

test_invalid_queue_is_detected if {
	not valid_queues with data.queues as {"*": {"drain": 120}}
	not valid_queues with data.queues as {"*": {"drian": "2m"}}
}
