# The document maintenance is like
# {"billing": {"from": "2030-03-09T02:00:00Z", "until": "2030-03-09T04:00:00Z"}}.
package rules.maintenance

window := data.external.maintenance[input.service]

trip contains "planned maintenance" if {
	time.parse_rfc3339_ns(input.time) >= time.parse_rfc3339_ns(window.from)
	time.parse_rfc3339_ns(input.time) < time.parse_rfc3339_ns(window.until)
}
