package rules.freeze_test

import data.rules.freeze

test_freeze_holds_both_directions if {
	"change freeze" in (freeze.no_scale_in & freeze.no_scale_out) with data.external.freeze.active as true
}

test_nothing_is_held_afterward if {
	count(freeze.no_scale_in | freeze.no_scale_out) == 0 with data.external.freeze.active as false
}
