package rules.gpus_test

import data.rules.gpus

budgets(name, parameters, document) := result if {
	result := gpus.budget with input as {"namespace": "search", "deployment": name, "spec": {"parameters": parameters}}
		with data.external.gpus as document
}

quota := {"max": 12, "priorities": {"search/rank": 1}}

test_document_gives_the_priority if {
	budgets("rank", {"gpus": 2}, quota) == {"the GPUs": {"max": 12, "weight": 2, "priority": 1}}
}

test_unlisted_target_is_still_a_member if {
	budgets("train", {"gpus": 1}, quota)["the GPUs"].priority == 0
	budgets("train", {"gpus": 1}, {"max": 12})["the GPUs"].priority == 0
}

test_target_without_gpus_is_no_member if count(budgets("rank", {}, quota)) == 0
