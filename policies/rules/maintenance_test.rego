package rules.maintenance_test

import data.rules.maintenance

windows := {"billing": {"from": "2030-03-09T02:00:00Z", "until": "2030-03-09T05:00:00+01:00"}}

trips(service, utc) if {
	"planned maintenance" in maintenance.trip with input as {"service": service, "time": utc}
		with data.external.maintenance as windows
}

test_calls_stop_only_within_the_window if {
	not trips("billing", "2030-03-09T01:59:59Z")
	trips("billing", "2030-03-09T02:00:00Z")
	trips("billing", "2030-03-09T03:59:59Z")
	not trips("billing", "2030-03-09T04:00:00Z")
}

test_other_services_are_called if not trips("search", "2030-03-09T03:00:00Z")
