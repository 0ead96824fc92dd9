package queue_depth_test

import data.queue_depth

queues := {"*": {"rate": 2, "drain": "10s"}, "mailer": {"rate": 5, "drain": "100s"}}

request(name, metrics) := {"deployment": name, "current_replicas": 4, "metrics": metrics}

workers(metrics) := replicas if {
	replicas := queue_depth.desired_replicas with input as request("resizer", metrics) with data.queues as queues
}

test_backlog_is_drained_in_time if workers({"queue_depth": 200}) == 10

test_arrival_rate_adds_workers if {
	workers({"queue_depth": 100, "queue_in_rate": 6}) == 8
	workers({"queue_depth": 100, "request_rate": 6}) == 8
}

test_arrival_rate_takes_precedence_over_processing_rate if {
	workers({"queue_depth": 0, "queue_in_rate": 10, "request_rate": 100}) == 5
}

test_workers_that_keep_up_are_kept if workers({"queue_depth": 0, "request_rate": 8}) == 4

test_a_little_less_changes_nothing if workers({"queue_depth": 70}) == 4

test_small_backlog_removes_workers if workers({"queue_depth": 25}) == 2

test_empty_queue_needs_no_workers if workers({"queue_depth": 0, "request_rate": 0}) == 0

test_scales_from_zero if {
	replicas := queue_depth.desired_replicas with input as {
		"deployment": "resizer",
		"current_replicas": 0,
		"metrics": {"queue_depth": 1},
	}
		with data.queues as queues
	replicas == 1
}

test_busy_workers_are_kept if {
	workers({"queue_depth": 0, "queue_busy": 3}) == 3
	workers({"queue_depth": 0, "queue_busy": 40}) == 4
	workers({"queue_depth": 0, "queue_busy": -1}) == 4
	workers({"queue_depth": 200, "queue_busy": 4}) == 10
}

# Without queue_busy, CPU use that the message rate does not explain indicates
# long-running messages.
test_cpu_use_indicates_busy_workers if {
	workers({"queue_depth": 0, "cpu_avg": 0.5}) == 4
	workers({"queue_depth": 0, "cpu_avg": 0.05}) == 0
	workers({"queue_depth": 0, "request_rate": 2, "cpu_avg": 0.4}) == 2
}

test_unknown_depth_gives_no_result if {
	not workers({"queue_depth": -1, "request_rate": 0})
	not workers({"request_rate": 0})
	not workers({})
}

test_old_messages_add_one if {
	workers({"queue_depth": 70, "queue_age_s": 301}) == 5
	workers({"queue_depth": 70, "queue_age_s": 300}) == 4
}

# A poison message stays old forever.
test_poison_message_does_not_scale_out_forever if {
	workers({"queue_depth": 1, "queue_age_s": 9000}) == 4
	not workers({"queue_age_s": 9000})
}

test_queues_differ_by_data if {
	replicas := queue_depth.desired_replicas with input as request("mailer", {"queue_depth": 5000}) with data.queues as queues
	replicas == 10
}

test_reasons_give_depth_and_age if {
	reasons := queue_depth.reasons with input as request("resizer", {"queue_depth": 9, "queue_in_rate": 2, "queue_age_s": 400})
		with data.queues as queues
	reasons == {"9 messages queued, 2 arriving per second", "the oldest message is 400 s old"}
}

test_without_data_the_defaults_decide if {
	replicas := queue_depth.desired_replicas with input as request("mailer", {"queue_depth": 600}) with data.queues as null
	replicas == 10
}

test_entry_of_the_namespace_takes_precedence if {
	every namespace, expected in {"blog": 1, "shop": 2} {
		queue_depth.config.rate == expected with input as {"namespace": namespace, "deployment": "web"}
			with data.queues as {"web": {"rate": 1}, "shop/web": {"rate": 2}}
	}
}

# An unknown name or a duration without a unit would silently disable the policy.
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
